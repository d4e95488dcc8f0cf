//! A cluster of `rocketmq up` that enforces access control.
//!
//! **Invariant:** the cluster for TLS refuses plain connections, so a client that succeeds there used TLS.

use super::probe::Port;
use crate::access::{APPLICATION, Login, ROOT};
use crate::cluster::Cluster;
use crate::poll::until_done;
use crate::target::one_below;
use std::path::PathBuf;
use std::time::Duration;

/// A user with permissions on other topics.
pub(super) const NEIGHBOUR: Login = Login {
    user: "neighbour",
    password: "password-of-neighbour",
};
const LIMIT: Duration = Duration::from_secs(30);

pub(super) struct Secured {
    cluster: Cluster,
    pub(super) tls: bool,
}

impl Secured {
    pub(super) fn start(tls: bool) -> anyhow::Result<Self> {
        let mode = if tls { "Required" } else { "Permissive" };
        let cluster = Cluster::builder(include_str!("cluster.yaml").replace("Permissive", mode))
            .users([ROOT.user, APPLICATION.user, NEIGHBOUR.user])
            .start()?;
        let plain = ROOT.admin(&format!("user list -b {}", cluster.broker()));
        anyhow::ensure!(plain.is_err() == tls, "a request without TLS: {plain:?}");
        Ok(Self { cluster, tls })
    }

    pub(super) fn ca(&self) -> PathBuf {
        self.cluster.data_dir().join("security/ca.crt")
    }

    pub(super) fn address(&self, port: Port) -> String {
        match port {
            Port::NameServer => self.cluster.name_servers(),
            Port::ProxyRemoting => one_below(self.cluster.gateway()),
            Port::Grpc => self.cluster.gateway().to_owned(),
        }
    }

    fn admin(&self, line: &str) -> anyhow::Result<String> {
        ROOT.admin(&format!(
            "-n {} --tls-ca {} {line}",
            self.cluster.name_servers(),
            self.ca().display()
        ))
    }

    /// Creates a topic with one message for a consumer to find.
    pub(super) fn seed(&self, topic: &str) -> anyhow::Result<()> {
        self.admin(&format!("topic create {topic} -q 1 -a message.type=NORMAL"))?;
        until_done(LIMIT, "the first send", || {
            self.admin(&format!("send {topic} seed"))
        })
        .map(drop)
    }

    /// Whether a topic holds more than its first message.
    pub(super) fn has_grown(&self, topic: &str) -> anyhow::Result<bool> {
        let messages = self.admin(&format!("consume {topic} --from first --no-follow -o json"))?;
        Ok(messages.lines().count() > 1)
    }

    /// Clients only log a refused heartbeat or offset commit, so the audit log has to show that
    /// Pub and Sub were enough for them.
    pub(super) fn check_logs(&self) -> anyhow::Result<String> {
        let mut denials = 0;
        let processes = self.cluster.data_dir().read_dir()?.flatten();
        for log in processes
            .filter_map(|process| process.path().join("log").read_dir().ok())
            .flatten()
        {
            for line in std::fs::read_to_string(log?.path())?.lines() {
                anyhow::ensure!(
                    !line.contains("password-of-"),
                    "a password is logged: {line}"
                );
                let is_unexpected = line.contains("forbidden") && line.contains(APPLICATION.user);
                anyhow::ensure!(
                    !is_unexpected,
                    "the application lacked a permission: {line}"
                );
                denials += usize::from(line.contains("request denied"));
            }
        }
        anyhow::ensure!(denials > 0, "no denial is logged");
        Ok(String::new())
    }
}
