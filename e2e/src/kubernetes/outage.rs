//! The loss of a node.
//!
//! **Invariant:** only one of the test's own node containers is changed, and it is restored on drop.

use super::docker::docker;

/// A node that drops every packet from and to other nodes, until this is dropped.
pub(super) struct Outage<'a> {
    node: &'a str,
}

impl<'a> Outage<'a> {
    pub(super) fn of(node: &'a str) -> anyhow::Result<Self> {
        let outage = Self { node };
        outage.iptables("-I")?;
        Ok(outage)
    }

    /// Adds or deletes all rules at once, in the node's own network.
    fn iptables(&self, verb: &str) -> anyhow::Result<()> {
        let chains = ["INPUT -i", "OUTPUT -o", "FORWARD -i", "FORWARD -o"];
        let rules = chains.map(|chain| format!("{verb} {chain} eth0 -j DROP"));
        let rules = rules.join("\n");
        let script = format!("echo '*filter\n{rules}\nCOMMIT' | iptables-restore -w --noflush");
        docker(&["exec", self.node, "sh", "-c", &script]).map(drop)
    }
}

impl Drop for Outage<'_> {
    fn drop(&mut self) {
        if let Err(error) = self.iptables("-D") {
            eprintln!("{error:#}");
        }
    }
}

/// A node whose processes stand still, until this is dropped. Its kernel still acknowledges packets.
pub(super) struct Frozen<'a> {
    node: &'a str,
}

impl<'a> Frozen<'a> {
    pub(super) fn of(node: &'a str) -> anyhow::Result<Self> {
        docker(&["pause", node])?;
        Ok(Self { node })
    }
}

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        if let Err(error) = docker(&["unpause", self.node]) {
            eprintln!("{error:#}");
        }
    }
}
