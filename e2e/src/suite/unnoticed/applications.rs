//! Official clients with default settings that send and consume steadily while a cluster changes.
//!
//! **Invariant:** a client is given its topic and the address of the NameServers or the proxy, and nothing
//! else. An event ends only when every key of every topic flows again, so that the next one starts clean.

use super::figures::{EventReport, Figures, Window};
use super::journal::{History, Journal, now};
use crate::cluster::project_root;
use crate::java::{Release, SHORT_LIVED, path_text};
use crate::maven;
use crate::poll::until_every;
use crate::process::{Process, in_network_of};
use anyhow::Context as _;
use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::time::Duration;

/// How many keys the clients spread their messages over.
const KEYS: usize = 8;
/// Queues of each topic.
pub(super) const QUEUES: i32 = 4;
/// A topic whose consumers hold queue locks.
pub(super) const LOCKED_TOPIC: &str = "java5-ordered";
const START: Duration = Duration::from_mins(2);
/// Longer than a route refresh followed by the invisible time of a pop whose response was lost.
const FLOWING: Duration = Duration::from_secs(150);
const POLL: Duration = Duration::from_millis(250);

/// One process for each client library, and its topics. The end of a topic's name selects how it is used.
const CLIENTS: [(Library, &[&str]); 4] = [
    (Library::Java5, &["java5-plain", LOCKED_TOPIC, "java5-pop"]),
    (Library::Java4, &["java4-plain", "java4-ordered"]),
    (Library::Go, &["go-plain", "go-ordered"]),
    (Library::JavaGrpc, &["grpc-plain", "grpc-fifo"]),
];

/// Topics with 1,000 keys and one orderly consumer each. The keys of the last are lite topics.
pub(crate) const KEYED_TOPICS: [&str; 5] = [
    "java5-keyed",
    "java4-keyed",
    "go-keyed",
    "grpc-keyed",
    "lite-keyed",
];

/// The clients of [`Applications::start_signed`]: one for each protocol.
const SIGNING_CLIENTS: [(Library, &[&str]); 2] = [
    (Library::Java5, &["java5-plain"]),
    (Library::JavaGrpc, &["grpc-plain"]),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Library {
    Java5,
    Java4,
    Go,
    JavaGrpc,
    /// The remoting client that came with these servers.
    Of(Release),
}

fn topics() -> impl Iterator<Item = &'static str> {
    CLIENTS.iter().flat_map(|(_, topics)| *topics).copied()
}

fn has_two_consumers(topic: &str) -> bool {
    topic.ends_with("-ordered")
}

fn is_fifo(topic: &str) -> bool {
    topic.ends_with("-fifo")
}

impl Library {
    /// Builds the load program if necessary. Its logs and other files go to `home`.
    fn command(self, home: &Path) -> anyhow::Result<Command> {
        const REMOTING: &str = "rmq.e2e.steady.RemotingLoad";
        let project = |name: &str| project_root().join("e2e/clients").join(name);
        let (classpath, main) = match self {
            Self::Go => return build_go(&project("go"), &home.join("steady")),
            Self::Java5 => (maven::classpath(&project("java"), &[])?, REMOTING),
            Self::Java4 => {
                maven::classpath(&project("java"), &[])?;
                let classes = project("java").join("target/classes");
                let jars = maven::classpath(&project("java-4"), &[])?;
                (format!("{}:{jars}", classes.display()), REMOTING)
            }
            Self::Of(release) => (release.client_classpath()?, REMOTING),
            Self::JavaGrpc => {
                let classpath = maven::classpath(&project("java-grpc"), &[])?;
                (classpath, "rmq.e2e.grpc.GrpcLoad")
            }
        };
        let mut command = Command::new("java");
        if self == Self::Of(Release::V4_5) {
            // Its Netty is older than Java's modules.
            command.arg("--add-opens=java.base/java.nio=ALL-UNNAMED");
        }
        command
            .args(SHORT_LIVED)
            .arg(format!("-Duser.home={}", home.display()))
            .args(["-cp", &classpath, main]);
        Ok(command)
    }
}

fn build_go(module: &Path, binary: &Path) -> anyhow::Result<Command> {
    let output = Command::new("go")
        .args(["build", "-buildvcs=false", "-o", path_text(binary)?])
        .arg("./steady")
        .current_dir(module)
        .output()
        .context("cannot start go: install Go (Debian: apt-get install golang-go)")?;
    let errors = String::from_utf8_lossy(&output.stderr);
    anyhow::ensure!(output.status.success(), "go build failed: {errors}");
    Ok(Command::new(binary))
}

/// Where the applications connect.
#[derive(Debug)]
pub struct Endpoints {
    pub name_servers: String,
    pub proxy: String,
    /// A process in whose network namespace the applications run, if not in the runner's.
    pub network_of: Option<u32>,
}

/// The user that the applications sign as.
pub(crate) struct Login {
    pub(crate) user: String,
    pub(crate) password: String,
    /// Whether the remoting client uses TLS. The gRPC client always does.
    pub(crate) tls: bool,
}

/// One client process, and the part of its journal that has not been read.
#[derive(Debug)]
struct Client {
    process: Process,
    journal: BufReader<File>,
    partial_line: String,
}

/// The running load. The clients' logs and journals are kept unless [`Self::discard_logs`] is called.
#[derive(Debug)]
pub struct Applications {
    clients: Vec<Client>,
    topics: Vec<&'static str>,
    journal: Journal,
    windows: Vec<Window>,
    folder: PathBuf,
}

impl Applications {
    /// Creates the topics and consumer groups. `admin` runs `rocketmq admin` with the given arguments.
    pub fn create_topics(admin: impl Fn(&[&str]) -> anyhow::Result<()>) -> anyhow::Result<()> {
        let queues = QUEUES.to_string();
        for topic in topics() {
            let (kind, ordered) = if is_fifo(topic) {
                ("message.type=FIFO", "true")
            } else {
                ("message.type=NORMAL", "false")
            };
            admin(&["topic", "create", topic, "-q", &queues, "-a", kind])?;
            admin(&["group", "create", topic, "--ordered", ordered])?;
        }
        Ok(())
    }

    /// Starts the clients and waits until the consumers have divided the queues and messages flow.
    pub fn start(endpoints: &Endpoints) -> anyhow::Result<Self> {
        Self::start_clients(&CLIENTS, endpoints, None)
    }

    /// As [`Self::start`], with only the remoting client of Java 5.
    pub(crate) fn start_java5(endpoints: &Endpoints) -> anyhow::Result<Self> {
        Self::start_clients(&CLIENTS[..1], endpoints, None)
    }

    /// As [`Self::start`], with only the remoting client of one release, on topics that exist.
    pub(crate) fn start_of(
        release: Release,
        topics: &[&'static str],
        endpoints: &Endpoints,
        login: Option<&Login>,
    ) -> anyhow::Result<Self> {
        Self::start_clients(&[(Library::Of(release), topics)], endpoints, login)
    }

    /// As [`Self::start`], on topics that exist. The start of a topic's name selects its library, and those of one
    /// library must follow each other.
    pub fn start_on(topics: &[&'static str], endpoints: &Endpoints) -> anyhow::Result<Self> {
        let library_of = |topic: &str| match topic.split('-').next() {
            Some("java5") => Library::Java5,
            Some("java4") => Library::Java4,
            Some("go") => Library::Go,
            _ => Library::JavaGrpc,
        };
        let clients = topics.chunk_by(|one, next| library_of(one) == library_of(next));
        let clients: Vec<_> = clients.map(|it| (library_of(it[0]), it)).collect();
        Self::start_clients(&clients, endpoints, None)
    }

    /// Waits until each keyed topic has so many more acknowledged sends.
    pub(crate) fn await_sends(&mut self, count: usize) -> anyhow::Result<()> {
        let moment = now();
        self.await_all("more acknowledged sends", |topic, history| {
            let recent = history.acknowledged().filter(|it| it.began > moment);
            !KEYED_TOPICS.contains(&topic) || recent.count() >= count
        })
    }

    /// As [`Self::through`], while the consumers of keyed topics stall: from `sends` before `act` to as many after it.
    pub(crate) fn through_backlog(
        &mut self,
        event: &'static str,
        sends: usize,
        act: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        if self.windows.is_empty() {
            self.through("the start", Duration::ZERO, || Ok(None))?;
        }
        let mark = self.folder.join("crawl");
        std::fs::write(&mark, "")?;
        self.await_sends(sends)?;
        act().context(event)?;
        self.await_sends(sends)?;
        std::fs::remove_file(mark)?;
        self.through(event, Duration::ZERO, || Ok(None))
    }

    /// The topics in use. Each has a consumer group of its name.
    pub(crate) fn topics(&self) -> &[&'static str] {
        &self.topics
    }

    /// As [`Self::start`], with credentials and only the topics `java5-plain` and `grpc-plain`.
    pub(crate) fn start_signed(endpoints: &Endpoints, login: &Login) -> anyhow::Result<Self> {
        // Tests that run side by side also start their JVMs one at a time.
        static STARTING: Mutex<()> = Mutex::new(());
        let _alone = STARTING.lock();
        Self::start_clients(&SIGNING_CLIENTS, endpoints, Some(login))
    }

    fn start_clients(
        clients: &[(Library, &[&'static str])],
        endpoints: &Endpoints,
        login: Option<&Login>,
    ) -> anyhow::Result<Self> {
        let folder = tempfile::Builder::new().prefix("rmq-clients-").tempdir();
        let mut this = Self {
            clients: Vec::new(),
            topics: Vec::new(),
            journal: Journal::default(),
            windows: Vec::new(),
            folder: folder.context("no temporary folder")?.keep(),
        };
        // One at a time: JVMs that start together on a small host time out on their first route query.
        for &(library, topics) in clients {
            this.topics.extend(topics);
            let mut client = this.start_client(library, topics, endpoints, login)?;
            let started = |line: &str| (line == "started").then_some(());
            client.process.wait_for_line(START, "first line", started)?;
            this.clients.push(client);
        }
        this.await_all("both orderly consumers at work", |topic, history| {
            !has_two_consumers(topic) || history.consumers() == 2
        })?;
        this.await_flow()?;
        Ok(this)
    }

    fn start_client(
        &self,
        library: Library,
        topics: &[&str],
        endpoints: &Endpoints,
        login: Option<&Login>,
    ) -> anyhow::Result<Client> {
        let name = format!("{library:?}");
        let home = self.folder.join(&name);
        std::fs::create_dir(&home)?;
        let journal = home.join("journal.tsv");
        File::create(&journal)?;
        let address = match library {
            Library::JavaGrpc => &endpoints.proxy,
            _ => &endpoints.name_servers,
        };
        let mut command = library.command(&home)?;
        if let Some(pid) = endpoints.network_of {
            command = in_network_of(pid, &command);
        }
        command.arg(address).arg(&journal).arg(self.stop_file());
        command.args(topics).env("HOME", &home);
        if let Some(login) = login {
            command
                .env("ROCKETMQ_ACCESS_KEY", &login.user)
                .env("ROCKETMQ_SECRET_KEY", &login.password)
                .env("JDK_JAVA_OPTIONS", format!("-Dtls.enable={}", login.tls));
        }
        Ok(Client {
            process: Process::start(&name, command, &home.join("stderr.log"))?.disposable(),
            journal: BufReader::new(File::open(&journal)?),
            partial_line: String::new(),
        })
    }

    fn stop_file(&self) -> PathBuf {
        self.folder.join("stop")
    }

    /// From now on, the producers of topics that are not keyed wait 150 ms between two sends instead of 50.
    pub(crate) fn send_gently(&self) -> anyhow::Result<()> {
        Ok(std::fs::write(self.folder.join("gentle"), "")?)
    }

    /// Does `work` while the Java producers of these topics wait.
    pub(crate) fn while_paused(
        &mut self,
        topics: &[&str],
        work: impl FnOnce(&mut Self) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let mark = |topic| self.folder.join(format!("pause-{topic}"));
        let marks: Vec<_> = topics.iter().map(mark).collect();
        marks.iter().try_for_each(|it| std::fs::write(it, ""))?;
        work(self)?;
        Ok(marks.iter().try_for_each(std::fs::remove_file)?)
    }

    /// Waits for the delivery of every acknowledged message from the first event until now.
    pub(crate) fn await_deliveries(&mut self) -> anyhow::Result<()> {
        // A consumer that starts at the end of a queue skips what was sent while it started.
        let first = self.windows.first().map_or(0, |first| first.during.start);
        let judged = first..=now();
        self.await_all("every acknowledged message", |_, history| {
            let mut owed = history.acknowledged();
            owed.all(|sent| !judged.contains(&sent.began) || history.is_delivered(sent))
        })
    }

    /// Runs `act`, observes the clients for `watch` more, and then waits until messages flow. `act` returns the
    /// moment, in microseconds since 1970, from which sends could succeed again, if the event has one.
    pub fn through(
        &mut self,
        event: &'static str,
        watch: Duration,
        act: impl FnOnce() -> anyhow::Result<Option<u64>>,
    ) -> anyhow::Result<()> {
        let began = self.windows.last().map_or_else(now, |last| last.during.end);
        // A send belongs to the event in which it began, so `act` must not fail one that is still under way.
        self.await_all("the sends of the previous event", |_, history| {
            history.sent.last().is_some_and(|last| last.began >= began)
        })?;
        eprintln!("{}: {event}", jiff::Timestamp::now());
        let recovered = act().context(event)?;
        std::thread::park_timeout(watch);
        let flowing = self.await_flow().context(event);
        self.windows.push(Window {
            event,
            during: began..now(),
            recovered,
        });
        flowing
    }

    /// Waits until every key of every topic has a new message that was acknowledged and delivered.
    pub fn await_flow(&mut self) -> anyhow::Result<()> {
        let moment = now();
        self.await_all("new messages of every key", |_, history| {
            history.keys_flowing_since(moment) >= KEYS
        })
    }

    /// Stops the producers, lets the consumers catch up, and reports on each event.
    pub fn finish(&mut self) -> anyhow::Result<Vec<EventReport>> {
        std::fs::write(self.stop_file(), "")?;
        self.await_all("the last send", |_, history| history.stopped)?;
        // The reports count what is missing.
        if let Err(error) = self.await_deliveries() {
            eprintln!("{error:#}");
        }
        self.clients.clear();
        Ok(self.windows.iter().map(|one| self.report(one)).collect())
    }

    /// Keeps the time since the last event out of the next one.
    pub(crate) fn skip_to_now(&mut self) {
        let began = self.windows.last().map_or_else(now, |last| last.during.end);
        self.windows.push(Window {
            event: "between events",
            during: began..now(),
            recovered: None,
        });
    }

    /// The report on the latest event. Messages that are still on their way count as lost.
    pub(crate) fn last_report(&self) -> Option<EventReport> {
        self.windows.last().map(|window| self.report(window))
    }

    fn report(&self, window: &Window) -> EventReport {
        let figures = self.topics.iter().filter_map(|topic| {
            let is_ordered =
                has_two_consumers(topic) || is_fifo(topic) || KEYED_TOPICS.contains(topic);
            let history = self.journal.of(topic)?;
            Some(Figures::of(topic, is_ordered, history, window))
        });
        EventReport {
            event: window.event,
            clients: figures.collect(),
        }
    }

    /// Names the folder with the clients' logs, for an error message.
    pub(crate) fn logs(&self) -> String {
        format!("the clients' logs are in {}", self.folder.display())
    }

    pub fn discard_logs(mut self) -> anyhow::Result<()> {
        self.clients.clear();
        std::fs::remove_dir_all(&self.folder).context("cannot remove the clients' logs")
    }

    fn await_all(
        &mut self,
        what: &str,
        holds: impl Fn(&str, &History) -> bool,
    ) -> anyhow::Result<()> {
        let mut waiting = Vec::new();
        let waited = until_every(POLL, FLOWING, what, || {
            self.read_journals()?;
            let is_done = |topic| self.journal.of(topic).is_some_and(|one| holds(topic, one));
            waiting = self
                .topics
                .iter()
                .copied()
                .filter(|topic| !is_done(*topic))
                .collect();
            Ok(waiting.is_empty())
        });
        waited.with_context(|| format!("waiting for {}; {}", waiting.join(", "), self.logs()))
    }

    fn read_journals(&mut self) -> anyhow::Result<()> {
        for client in &mut self.clients {
            while client.journal.read_line(&mut client.partial_line)? > 0 {
                if let Some(line) = client.partial_line.strip_suffix('\n') {
                    self.journal.add(line)?;
                    client.partial_line.clear();
                }
            }
        }
        Ok(())
    }
}
