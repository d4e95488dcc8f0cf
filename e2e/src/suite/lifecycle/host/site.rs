//! One run of `rocketmq up` on a data folder.
//!
//! **Invariant:** each run has a manifest and a log of its own, which stay for whoever reads a failure.

use super::super::Clients;
use super::super::play::{LIMIT, Moment};
use super::manifest::PADDING;
use crate::access::ROOT;
use crate::cluster::{Cluster, await_json};
use crate::poll::until_done;
use crate::process::{End, Process};
use crate::report::ClusterReport;
use crate::requests::now;
use anyhow::Context as _;
use rmq_admin::{AdminClient, AdminOptions, ConfigMap};
use rmq_net::{ClientOptions, ClientSecurity};
use rmq_protocol::body::ArchiveStatus;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// `up` or `admin` has ended with an error of its own.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Refusal(pub(super) String);

/// What to run.
#[derive(Clone, Debug)]
pub(super) struct Launch {
    pub(super) binary: PathBuf,
    pub(super) folder: PathBuf,
    pub(super) objects: Vec<Value>,
    pub(super) is_secured: bool,
}

impl Launch {
    /// Runs `up` until it prints its line of JSON.
    pub(super) fn begin(&self, flags: &[&str]) -> anyhow::Result<(Process, String)> {
        let file = self.folder.with_extension(format!("{}.yaml", now()));
        let documents: Vec<_> = self.objects.iter().map(Value::to_string).collect();
        let mut up = Cluster::builder(documents.join("\n---\n"))
            .binary(&self.binary)
            .users(self.is_secured.then_some(ROOT.user))
            .arguments(flags)
            .without_console()
            .restart_within(1)
            .spawn(&self.folder, &file)?;
        match await_json(&mut up) {
            Ok(line) => Ok((up, line)),
            Err(error) => match fs::read_to_string(up.log())?.split_once("error: ") {
                Some((_, reason)) => Err(Refusal(reason.trim().to_owned()).into()),
                None => Err(error),
            },
        }
    }

    pub(super) fn start(self, flags: &[&str]) -> anyhow::Result<Site> {
        let (up, line) = self.begin(flags)?;
        let report = ClusterReport::parse(&line)?;
        let name_server = report
            .name_servers
            .first()
            .context("no NameServer")?
            .address
            .clone();
        let security = if self.is_secured {
            ROOT.security()
        } else {
            ClientSecurity::default()
        };
        let options = ClientOptions {
            security: security.clone(),
            ..ClientOptions::default()
        };
        let clients = Clients::new(&name_server, options)?;
        let admin = AdminClient::new(
            &[name_server],
            AdminOptions {
                security,
                timeout: LIMIT,
                ..AdminOptions::default()
            },
        );
        Ok(Site {
            admin,
            clients,
            up,
            report,
            launch: self,
        })
    }

    /// Leaves the choice of the incarnation to `up`, unless it asks.
    pub(super) fn restore(self, url: &str, moment: &Moment) -> anyhow::Result<Site> {
        let time = jiff::Timestamp::from_millisecond(moment.millis)?.to_string();
        let flags = [
            "--restore-from",
            url,
            "--restore-time",
            &time,
            "--incarnation",
            &moment.incarnation,
        ];
        match self.clone().start(&flags[..4]) {
            Err(error) if asks_for_incarnation(&error) => self.start(&flags),
            started => started,
        }
    }
}

pub(super) fn asks_for_incarnation(error: &anyhow::Error) -> bool {
    error
        .downcast_ref::<Refusal>()
        .is_some_and(|it| it.0.contains("--incarnation"))
}

/// A running cluster.
#[derive(Debug)]
pub(super) struct Site {
    // Before `up`: a member that stops waits for its clients to leave.
    pub(super) admin: AdminClient,
    pub(super) clients: Clients,
    up: Process,
    pub(super) report: ClusterReport,
    launch: Launch,
}

impl Site {
    pub(super) fn folder(&self) -> &Path {
        &self.launch.folder
    }

    pub(super) fn stop(&mut self) -> anyhow::Result<()> {
        // Closes the connections.
        self.clients = Clients::new(&self.admin.name_servers()[0], ClientOptions::default())?;
        self.up.end(End::Orderly)
    }

    /// The first line in which `up` has said all these words.
    pub(super) fn said(&self, words: &[&str]) -> anyhow::Result<Option<String>> {
        let log = fs::read_to_string(self.up.log())?;
        let line = log
            .lines()
            .find(|line| words.iter().all(|it| line.contains(it)));
        Ok(line.map(str::to_owned))
    }

    /// Runs `rocketmq admin` with the words of `line`, as a script does.
    pub(super) fn command(&self, line: &str) -> anyhow::Result<()> {
        self.output(line).map(drop)
    }

    /// The same, and returns what it has printed.
    pub(super) fn output(&self, line: &str) -> anyhow::Result<String> {
        let mut command = Command::new(&self.launch.binary);
        if self.launch.is_secured {
            command
                .env("ROCKETMQ_ACCESS_KEY", ROOT.user)
                .env("ROCKETMQ_SECRET_KEY", ROOT.password);
        }
        command.args(["admin", "--timeout=30", "-n", &self.admin.name_servers()[0]]);
        let output = command.args(line.split_whitespace()).output()?;
        let reason = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        match output.status.code() {
            Some(0) => Ok(String::from_utf8(output.stdout)?),
            Some(1) => Err(Refusal(reason).into()),
            _ => anyhow::bail!(
                "rocketmq admin {line} ended with {}: {reason}",
                output.status
            ),
        }
    }

    /// The settings of the first broker.
    pub(super) fn settings(&self) -> anyhow::Result<ConfigMap> {
        let first = self.report.brokers.first().context("no broker")?;
        // It may be a replica, which learns of a new cluster's users a moment after its master.
        until_done(LIMIT, "the first broker's settings", || {
            let asked = self.admin.broker_config(&first.address);
            Ok(self.clients.runtime.block_on(asked)?)
        })
    }

    /// Changes keys of every running broker.
    pub(super) fn configure(&self, keys: &ConfigMap) -> anyhow::Result<()> {
        for member in self.report.brokers.iter().filter(|_| !keys.is_empty()) {
            let set = self.admin.set_broker_config(&member.address, keys);
            self.clients.runtime.block_on(set)?;
        }
        Ok(())
    }

    /// The address of each group's master.
    pub(super) fn masters(&self) -> anyhow::Result<Vec<String>> {
        let groups = self
            .report
            .brokers
            .chunk_by(|a, b| a.group == b.group)
            .count();
        until_done(LIMIT, "a master for every group", || {
            let route = self.clients.route(PADDING)?;
            anyhow::ensure!(route.len() == groups, "the route is {route:?}");
            Ok(route.into_iter().map(|(_, master, _)| master).collect())
        })
    }

    /// Has every master upload now, and returns what each then reports.
    pub(super) fn flush(&self) -> anyhow::Result<Vec<ArchiveStatus>> {
        let flush = |master: &String| {
            Ok(self
                .clients
                .runtime
                .block_on(self.admin.flush_archive(master))?)
        };
        self.masters()?.iter().map(flush).collect()
    }

    /// Waits until the source of a restore is copied, and gives up what the status says has no retention here.
    pub(super) fn leave_unretained(&self, source: &str) -> anyhow::Result<()> {
        let give_up = ConfigMap::from([("archiveGiveUp".into(), source.into())]);
        until_done(LIMIT, "the copy of the source", || {
            for status in self.flush()? {
                let problem = status.problem.as_ref();
                if problem.is_some_and(|it| it.reason == "RetentionMissing") {
                    self.configure(&give_up)?;
                }
                let is_copied = status.source.as_ref().is_none_or(|it| it.may_be_deleted);
                anyhow::ensure!(is_copied, "{status:?}");
            }
            Ok(())
        })
    }

    /// Waits until every group calls the present recoverable.
    pub(super) fn mark(&self) -> anyhow::Result<Moment> {
        let recoverable = |millis: i64| {
            until_done(LIMIT, "a recoverable archive", || {
                let mut incarnation = String::new();
                for status in self.flush()? {
                    let reaches = status.window.is_some_and(|window| window.to >= millis);
                    anyhow::ensure!(reaches && status.problem.is_none(), "{status:?}");
                    incarnation = status.incarnation;
                }
                Ok(Moment {
                    millis,
                    incarnation,
                })
            })
        };
        // The first flush puts the consumers' offsets into the log, and begins the window of a new archive.
        recoverable(0)?;
        recoverable(now() + 1)
    }
}
