//! The suite `large`: takes the group through its life.
//!
//! **Invariant:** times are printed and not judged. A group takes minutes to make, so a step that fails does not keep
//! the later ones from running.

use super::size::{self, QUEUE_END};
use super::{Large, Size, Witnesses, stage, store_keys, successful};
use crate::access::{ROOT, broker_keys};
use crate::cluster::program;
use crate::java::{broker_conf, path_text};
use crate::poll::until_done;
use crate::ports;
use crate::process::output;
use crate::server::{Server, await_port};
use crate::suite::fixtures::group::{Role, http_get_with};
use crate::suite::fixtures::nodes::spawn;
use crate::suite::fixtures::trio::{CLUSTER, Setup};
use crate::suite::{Case, Chosen};
use anyhow::Context as _;
use rmq_net::tls::{PeerMode, TestCluster};
use rmq_protocol::body::OtherReaders;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

/// Each with whether security is on.
pub(in crate::suite) const PASSES: &[(&str, bool)] = &[
    (
        "a plain group loses nothing in its life, and every tool responds",
        false,
    ),
    (
        "a secured group loses nothing in its life, and every tool responds",
        true,
    ),
];

type Step = fn(&mut Life) -> anyhow::Result<()>;
const STEPS: [(&str, Step); 8] = [
    ("a rolling restart", Life::roll),
    ("the tools", |life| life.ask_tools()),
    ("the console", |life| life.open_console()),
    ("a kill", Life::kill),
    ("a new replica", Life::replace),
    ("the clients' histories", Life::stop_clients),
    ("a restore", |life| life.restore()),
    ("a drain", |life| life.drain()),
];

/// The name and password of [`ROOT`].
const BASIC_LOGIN: &str = "Authorization: Basic cm9vdDpwYXNzd29yZC1vZi1yb290\r\n";

pub(in crate::suite) fn run(chosen: &Chosen) -> anyhow::Result<Vec<Case>> {
    let divisor = std::env::var("E2E_LARGE_DIVISOR").map_or(Ok(1), |it| it.parse::<u32>());
    let size = Size::divided_by(divisor.context("E2E_LARGE_DIVISOR is not a number")?)?;
    Ok(chosen.in_turn(PASSES, |(_, is_secured)| {
        let secrets = tempfile::tempdir()?;
        let mut life = Life::start(size, is_secured.then(|| secrets.path()))?;
        let mut failures = Vec::new();
        for (name, step) in STEPS {
            if let Err(error) = stage(name, || step(&mut life)) {
                eprintln!("FAILED: {error:#}");
                failures.push(format!("{error:#}"));
            }
        }
        anyhow::ensure!(
            failures.is_empty(),
            "{}\n{}",
            failures.join("\n"),
            life.large.save_logs()?
        );
        Ok(String::new())
    }))
}

struct Life {
    witnesses: Option<Witnesses>,
    _proxy: Server,
    large: Large,
    /// The keys that secure a broker.
    security: Vec<(&'static str, String)>,
}

impl Life {
    /// With a folder for secrets, servers use mutual TLS and every request needs a signature.
    fn start(size: Size, secrets: Option<&Path>) -> anyhow::Result<Self> {
        let mut setup = Setup {
            first_binary: std::env::var_os("E2E_LARGE_FIRST_BIN").map(PathBuf::from),
            ..Setup::default()
        };
        let mut proxy_keys = Vec::new();
        if let Some(folder) = secrets {
            let mut common = TestCluster::create(folder)?.keys(PeerMode::Require);
            setup.brokers = [common.clone(), broker_keys(folder)?].concat();
            common.push(("authenticationEnabled", "true".to_owned()));
            let admins = folder.join("admins.json");
            std::fs::write(&admins, format!("[{}]", ROOT.json()))?;
            setup.others.clone_from(&common);
            setup
                .others
                .push(("adminCredentialsFile", path_text(&admins)?.to_owned()));
            setup.login = Some(ROOT);
            proxy_keys = common;
            proxy_keys.push(("authorizationEnabled", "true".to_owned()));
        }
        let security = setup.brokers.clone();
        let large = Large::start_with(size, None, setup)?;
        proxy_keys.push(("rocketMQClusterName", CLUSTER.to_owned()));
        let proxy = Server::proxy(large.folder(), &large.name_server(), &proxy_keys)?;
        Ok(Self {
            witnesses: Some(Witnesses::start(&large, Some(&proxy.address))?),
            _proxy: proxy,
            large,
            security,
        })
    }

    /// Returns the number of sends that failed.
    fn through(
        &mut self,
        event: &'static str,
        act: impl FnOnce(&mut Large) -> anyhow::Result<()>,
    ) -> anyhow::Result<usize> {
        let witnesses = self
            .witnesses
            .as_mut()
            .context("the clients have stopped")?;
        let cost = witnesses.through(&mut self.large, event, act)?;
        self.large.check_contents(&self.large.trio.master()?)?;
        Ok(cost.failed_sends)
    }

    fn archive_url(&self) -> String {
        format!("file://{}/archive", self.large.folder().display())
    }

    /// Turns the archive on. Like the operator, it restarts the former master only when no route leads there.
    fn roll(&mut self) -> anyhow::Result<()> {
        std::fs::create_dir(self.large.folder().join("archive"))?;
        let url = self.archive_url();
        let lines = format!("archiveUrl={url}\narchiveIncarnation=20300131T090000Z-1a2b3c4d\n");
        let master = self.large.trio.master()?;
        let failed = self.through("rolling restart", |large| {
            for replica in large.members().iter().filter(|it| **it != master) {
                large.restart(replica, &lines)?;
            }
            large.switch_to(&large.replica()?)
        });
        self.large.restart(&master, &lines)?;
        none_failed(failed?)
    }

    fn kill(&mut self) -> anyhow::Result<()> {
        self.through("master killed", Large::kill_master).map(drop)
    }

    fn replace(&mut self) -> anyhow::Result<()> {
        none_failed(self.through("switchover to a new member", |large| {
            let replica = large.replica()?;
            large.replace(&replica)?;
            large.switch_to(&replica)
        })?)
    }

    fn stop_clients(&mut self) -> anyhow::Result<()> {
        let witnesses = self.witnesses.take().context("the clients have stopped")?;
        witnesses.finish(&self.large).map(drop)
    }

    /// The tested binary, with the administrator's credentials.
    fn tool(&self) -> anyhow::Result<Command> {
        match self.large.administrator {
            Some(login) => login.rocketmq(),
            None => Ok(Command::new(program()?)),
        }
    }

    /// The tools keep their default timeout.
    fn ask_tools(&self) -> anyhow::Result<()> {
        let size = self.large.size;
        let topic = size.topics().last().context("no topic")?;
        let group = size::group(size.groups() - 1);
        let broker = self.large.trio.group.name.as_str();
        let questions: [(&str, &str); _] = [
            ("status", broker),
            ("cluster", broker),
            ("topic list", &topic),
            (&format!("topic status {topic}"), broker),
            ("group list", &group),
            (&format!("group progress {group}"), &topic),
            ("holdings", size::POP_GROUP),
            ("timer status", size::TIMER_TOPIC),
            ("archive status", broker),
        ];
        eprintln!(
            "  the master's metrics: {} bytes",
            self.large.await_whole_metrics()?
        );
        ask_all(&questions, |line, _| {
            let name_server = self.large.name_server();
            output(
                self.tool()?
                    .args(["admin", "-n", &name_server])
                    .args(line.split(' ')),
            )
        })
    }

    fn open_console(&self) -> anyhow::Result<()> {
        let mut command = self.tool()?;
        command.args(["console", "-n", &self.large.name_server()]);
        let console = Server::start("console", command, self.large.folder())?;
        let login = self.large.administrator.map_or("", |_| BASIC_LOGIN);
        let topic = size::topic(0);
        let group = size::group(0);
        let questions: [(&str, &str); _] = [
            ("overview", self.large.trio.group.name.as_str()),
            ("topics?q=events", size::TOPIC_PREFIX),
            (&format!("topics/{topic}"), &group),
            ("groups", "service-"),
            (&format!("groups/{group}"), &topic),
            ("timers", size::TIMER_TOPIC),
        ];
        // The console collects its lists in the background.
        ask_all(&questions, |page, expected| {
            until_done(Duration::from_secs(30), "a complete page", || {
                let response = http_get_with(&console.address, &format!("/api/v1/{page}"), login)?;
                let has_gaps =
                    response.contains("\"gaps\":[{") || response.contains("\"gaps\":[\"");
                anyhow::ensure!(!has_gaps && response.contains(expected), "{response:.2000}");
                successful(page, response)
            })
        })
    }

    /// Into a single broker that no NameServer knows.
    fn restore(&self) -> anyhow::Result<()> {
        let group = &self.large.trio.group;
        group.admin_verb(&["archive", "flush"])?;
        let home = self.large.folder().join("restored");
        let store = home.join("data");
        let restore = [
            "archive",
            "restore",
            "--url",
            &self.archive_url(),
            "--store",
        ];
        output(Command::new(program()?).args(restore).arg(&store))?;
        let mut keys = self.security.clone();
        keys.extend([
            ("brokerClusterName", CLUSTER.to_owned()),
            ("brokerName", group.name.as_str().to_owned()),
            ("brokerIP2", "127.0.0.1".to_owned()),
        ]);
        keys.extend(store_keys());
        let port = ports::free()?;
        let address = format!("127.0.0.1:{port}");
        let conf = broker_conf(port, &store, &keys);
        let broker = spawn(
            Command::new(program()?),
            Role::Broker,
            &address,
            &home,
            &conf,
        )?;
        await_port(&address).with_context(|| broker.log_tail())?;
        // The broker listens before it has recovered everything.
        until_done(Duration::from_secs(30), "the restored contents", || {
            self.large.check_contents(&address)
        })
    }

    /// Closes the group for sends, and makes the operator's requests until the subscriptions have nothing left.
    fn drain(&self) -> anyhow::Result<()> {
        let large = &self.large;
        let group = &large.trio.group;
        let master = large.trio.master()?;
        let read_only = [("brokerPermission".to_owned(), "4".to_owned())].into();
        group
            .runtime
            .block_on(group.admin.set_broker_config(&master, &read_only))?;
        let listed = group
            .runtime
            .block_on(group.admin.topic_readers_at(&master))?;
        let mut others = OtherReaders::default();
        for (topic, reader) in listed
            .pairs()
            .filter(|it| it.0.starts_with(size::TOPIC_PREFIX))
        {
            others
                .readers
                .entry(topic.to_owned())
                .or_default()
                .insert(reader.to_owned());
        }
        let complete = others
            .readers
            .values()
            .filter(|it| it.len() == size::READERS as usize)
            .count();
        anyhow::ensure!(
            complete == large.size.topics().count(),
            "only {complete} topics are listed with all readers"
        );
        large.commit_all(large.size.offline_groups(), QUEUE_END)?;
        large.check_holdings(&master, &others, 0)
    }
}

fn none_failed(sends: usize) -> anyhow::Result<()> {
    anyhow::ensure!(sends == 0, "{sends} sends failed");
    Ok(())
}

/// Each question comes with a text that its response must contain.
fn ask_all(
    questions: &[(&str, &str)],
    ask: impl Fn(&str, &str) -> anyhow::Result<String>,
) -> anyhow::Result<()> {
    let mut failures = Vec::new();
    for (question, expected) in questions {
        let began = Instant::now();
        match ask(question, expected) {
            Ok(text) if text.contains(expected) => {
                eprintln!("  {question}: {:.0?}", began.elapsed());
            }
            Ok(text) => failures.push(format!("{question} lacks {expected}: {text:.1000}")),
            Err(error) => failures.push(format!("{question}: {error:#}")),
        }
    }
    anyhow::ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}
