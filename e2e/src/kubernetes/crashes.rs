//! The containers that aborted or panicked, and the test that each of them fails.
//!
//! Kubernetes restarts such a container, and forgets it with its pod. So every node of our own records them, with
//! `e2e/kubernetes-node/start/crashes`.
//!
//! **Invariant:** a crash is reported once. It is left to the running test whose thread created its namespace. Any
//! other, such as the shared operator's, is reported by the next test that ends.

use super::docker::docker;
use anyhow::Context as _;
use std::collections::{HashMap, HashSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::ThreadId;

const LOGS: &str = "/var/log/crashes/pods";

/// One line of a node's list.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Crash {
    node: String,
    /// `NAMESPACE_POD_UID/CONTAINER/N.log`
    log: String,
    pub(super) what: String,
}

impl Crash {
    fn parse(node: &str, line: &str) -> anyhow::Result<Self> {
        let parts = line.split_once(' ');
        let (log, what) = parts.with_context(|| format!("{node} lists {line:?} as a crash"))?;
        Ok(Self {
            node: node.to_owned(),
            log: log.to_owned(),
            what: what.to_owned(),
        })
    }

    fn namespace(&self) -> &str {
        self.log.split('_').next().unwrap_or_default()
    }

    pub(super) fn pod(&self) -> &str {
        self.log.split('_').nth(1).unwrap_or_default()
    }

    /// With the part of the log that follows the first panic, or else with its end.
    fn describe(&self) -> String {
        let Self { node, log, what } = self;
        let script = r#"grep -F -m1 -A30 ' panicked at ' "$0" || tail -n 60 "$0""#;
        let path = format!("{LOGS}/{log}");
        let excerpt = docker(&["exec", node, "sh", "-c", script, &path]);
        let excerpt = excerpt.unwrap_or_else(|error| format!("{error:#}"));
        let (namespace, pod) = (self.namespace(), self.pod());
        format!("a container of {namespace}/{pod} on {node} {what}:\n{excerpt}")
    }
}

/// The crashes of a cluster. It has none if its nodes are not ours.
#[derive(Debug, Default)]
pub(super) struct Crashes {
    nodes: Vec<String>,
    ledger: Mutex<Ledger>,
}

#[derive(Debug, Default)]
struct Ledger {
    /// The thread that created each namespace.
    creators: HashMap<String, ThreadId>,
    /// The threads on which a test runs.
    testing: HashSet<ThreadId>,
    reported: HashSet<Crash>,
}

impl Ledger {
    /// Ends the test of a thread, and returns the crashes that fail it.
    fn end_test(&mut self, thread: ThreadId, mut crashes: Vec<Crash>) -> Vec<Crash> {
        self.testing.remove(&thread);
        crashes.retain(|crash| {
            let creator = self.creators.get(crash.namespace());
            let is_anothers = creator.is_some_and(|creator| self.testing.contains(creator));
            !is_anothers && self.reported.insert(crash.clone())
        });
        crashes
    }
}

impl Crashes {
    /// From now on: a kept cluster also has the crashes of earlier runs.
    pub(super) fn on(nodes: Vec<String>) -> anyhow::Result<Self> {
        let crashes = Self {
            nodes,
            ledger: Mutex::default(),
        };
        let earlier = crashes.list()?;
        crashes.ledger().reported.extend(earlier);
        Ok(crashes)
    }

    pub(super) fn begin_test(&self) {
        self.ledger().testing.insert(std::thread::current().id());
    }

    /// Notes that the test on this thread has created a namespace.
    pub(super) fn claim(&self, namespace: &str) {
        let thread = std::thread::current().id();
        self.ledger().creators.insert(namespace.to_owned(), thread);
    }

    /// Ends the test on this thread, if there is one, and fails with the crashes that are its to report.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        let listed = self.list()?;
        let crashes = self.ledger().end_test(std::thread::current().id(), listed);
        let reports: Vec<String> = crashes.iter().map(Crash::describe).collect();
        anyhow::ensure!(reports.is_empty(), "{}", reports.join("\n"));
        Ok(())
    }

    /// The crashes in a namespace, for a test that has caused them. They fail no test.
    pub(super) fn expected_in(&self, namespace: &str) -> anyhow::Result<Vec<Crash>> {
        let mut crashes = self.list()?;
        crashes.retain(|crash| crash.namespace() == namespace);
        self.ledger().reported.extend(crashes.iter().cloned());
        Ok(crashes)
    }

    /// The logs of all containers that ran in the namespaces that this thread has created, deleted ones too.
    pub(super) fn logs_of_thread(&self) -> anyhow::Result<String> {
        let thread = std::thread::current().id();
        let creators = self.ledger().creators.clone();
        let namespaces = creators.iter().filter(|(_, creator)| **creator == thread);
        let script = r#"tail -v -n 2000 "$0"_*/*/*.log 2>/dev/null || true"#;
        let mut text = String::new();
        for (namespace, _) in namespaces {
            let prefix = format!("{LOGS}/{namespace}");
            for node in &self.nodes {
                text += &docker(&["exec", node, "sh", "-c", script, &prefix])?;
                text.push('\n');
            }
        }
        Ok(text)
    }

    fn list(&self) -> anyhow::Result<Vec<Crash>> {
        let mut crashes = Vec::new();
        for node in &self.nodes {
            for line in docker(&["exec", node, "sh", "/kind/crashes", "list"])?.lines() {
                crashes.push(Crash::parse(node, line)?);
            }
        }
        Ok(crashes)
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_fails_the_test_of_its_namespace_or_else_the_next_that_ends_and_only_one() {
        let first = std::thread::current().id();
        let second = std::thread::spawn(|| ()).thread().id();
        let mut ledger = Ledger::default();
        ledger.testing.extend([first, second]);
        ledger.creators.insert("shop".to_owned(), second);
        let crash = |line| Crash::parse("node", line).unwrap();
        let broker = crash("shop_broker-0_1/broker/0.log panicked");
        let operator = crash("system_operator_2/operator/0.log ended with status 139");
        let both = vec![broker.clone(), operator.clone()];

        assert_eq!(ledger.end_test(first, both.clone()), [operator]);
        assert_eq!(ledger.end_test(second, both.clone()), [broker]);
        assert_eq!(ledger.end_test(first, both), []);
    }
}
