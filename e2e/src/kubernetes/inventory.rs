//! What a cluster of our own has on this host: containers, volumes, a network and iptables rules.
//!
//! **Invariant:** it asks Docker and the kernel, never the fixture, and changes nothing.

use super::docker::docker;

#[derive(Clone, Copy, Debug)]
pub(super) struct Inventory<'a> {
    /// The name of the cluster, and of its bridge.
    pub(super) cluster: &'a str,
    /// The node image.
    pub(super) image: &'a str,
}

impl Inventory<'_> {
    /// Everything, each as its kind and its name, such as `container rmq-e2e-7-0`.
    pub(super) fn list(self) -> anyhow::Result<Vec<String>> {
        let mut all = self.labelled(&["ps", "--all", "--format=container {{.Names}}"])?;
        all.extend(self.labelled(&["volume", "ls", "--format=volume {{.Name}}"])?);
        all.extend(self.labelled(&["network", "ls", "--format=network {{.Name}}"])?);
        all.extend(self.rules()?.iter().map(|rule| format!("rule {rule}")));
        Ok(all)
    }

    /// The number of nodes that run, and have this image.
    pub(super) fn running_nodes(self) -> anyhow::Result<usize> {
        let image = format!("--filter=ancestor={}", self.image);
        Ok(self.labelled(&["ps", "--quiet", &image])?.len())
    }

    /// The host's filter rules that name the bridge, as `iptables -S` prints them.
    pub(super) fn rules(self) -> anyhow::Result<Vec<String>> {
        let mut words = vec!["run", "--rm", "--privileged", "--network", "host"];
        // Otherwise Docker would copy what the image has there into a volume.
        words.extend(["--tmpfs", "/var"]);
        words.extend(["--entrypoint", "/usr/sbin/iptables", self.image, "-w", "-S"]);
        let text = docker(&words)?;
        let names_bridge = |rule: &&str| rule.split(' ').any(|word| word == self.cluster);
        Ok(text
            .lines()
            .filter(names_bridge)
            .map(str::to_owned)
            .collect())
    }

    fn labelled(self, listing: &[&str]) -> anyhow::Result<Vec<String>> {
        let filter = format!("--filter=label=rocketmq-e2e-cluster={}", self.cluster);
        let text = docker(&[listing, &[&filter]].concat())?;
        Ok(text.lines().map(str::to_owned).collect())
    }
}
