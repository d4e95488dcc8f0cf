//! `migrate check`: what an old cluster is, what its migration needs, and each group's route.
//!
//! **Invariant:** the report is a pure function of the inventory, and holds no value of a secret key. Whatever
//! could not be read is in it, as a finding that blocks or as something unseen.

mod features;
mod groups;
#[cfg(test)]
mod tests;
mod text;

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools as _;
use rmq_admin::{Inventory, split_addresses};
use rmq_protocol::remoting::version_name;
use serde::Serialize;

use crate::admin::output::Output;
pub(super) use features::{has_namespace_conflict, user_topics};
use groups::GroupView;
pub(super) use groups::Route;

/// A sentence lists this many names at most.
const NAMES_MAX: usize = 10;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Report {
    cluster: String,
    pub(super) groups: Vec<GroupView>,
    clients: Vec<Clients>,
    ordered_topics: BTreeSet<String>,
    pub(super) findings: Vec<Finding>,
    unseen: Vec<String>,
    blocked: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) enum Level {
    Blocks,
    Step,
    Fine,
}

#[derive(Debug, Serialize)]
pub(super) struct Finding {
    pub(super) level: Level,
    id: &'static str,
    /// Empty if it concerns the whole cluster.
    pub(super) groups: Vec<String>,
    pub(super) message: String,
    /// The step, or the way forward.
    pub(super) action: Option<String>,
}

/// The clients of one group that have the same version.
#[derive(Debug, Serialize)]
struct Clients {
    role: &'static str,
    group: String,
    language: String,
    version: String,
    count: usize,
}

/// Collects findings, and joins those that several groups have.
#[derive(Default)]
struct Findings {
    all: Vec<Finding>,
    /// The group that is being judged.
    group: Option<String>,
}

impl Findings {
    fn fine(&mut self, id: &'static str, message: &str) {
        self.add(Level::Fine, id, message, None);
    }

    fn step(&mut self, id: &'static str, message: &str, action: &str) {
        self.add(Level::Step, id, message, Some(action));
    }

    fn blocks(&mut self, id: &'static str, message: &str, action: &str) {
        self.add(Level::Blocks, id, message, Some(action));
    }

    fn add(&mut self, level: Level, id: &'static str, message: &str, action: Option<&str>) {
        let mut known = self.all.iter_mut();
        if let Some(known) = known.find(|it| it.id == id && it.message == message) {
            known.groups.extend(self.group.clone());
            return;
        }
        self.all.push(Finding {
            level,
            id,
            groups: Vec::from_iter(self.group.clone()),
            message: message.to_owned(),
            action: action.map(str::to_owned),
        });
    }
}

pub(super) fn run(inventory: &Inventory, out: Output) -> anyhow::Result<()> {
    let report = judge(inventory);
    out.answer(&report, text::of)?;
    anyhow::ensure!(
        !report.blocked,
        "the migration is blocked; each finding that blocks it names the way forward"
    );
    Ok(())
}

pub(super) fn judge(inventory: &Inventory) -> Report {
    let mut found = Findings::default();
    let ordered_topics = features::ordered_topics(inventory);
    name_servers(inventory, &mut found);
    let mut groups = Vec::new();
    for group in &inventory.groups {
        found.group = Some(group.name.clone());
        groups.push(groups::judge(inventory, group, &ordered_topics, &mut found));
    }
    found.group = None;
    features::of_cluster(inventory, &ordered_topics, &mut found);
    let mut findings = found.all;
    findings.sort_by_key(|finding| finding.level);
    Report {
        cluster: inventory.cluster.clone(),
        clients: clients(inventory),
        ordered_topics,
        unseen: unseen(inventory, &groups),
        groups,
        blocked: findings.iter().any(|it| it.level == Level::Blocks),
        findings,
    }
}

fn name_servers(inventory: &Inventory, found: &mut Findings) {
    for server in &inventory.name_servers {
        match &server.groups {
            Err(why) => found.blocks(
                "nameserver-unreachable",
                &format!("NameServer {} does not respond: {why}", server.address),
                "a cut-over checks every NameServer; start it, or leave it out if it is gone for good",
            ),
            Ok(listed) => {
                let names = inventory.groups.iter().map(|group| &group.name);
                let lacking = names_of(names.filter(|name| !listed.contains(*name)));
                if !lacking.is_empty() {
                    found.blocks(
                        "nameserver-incomplete",
                        &format!("NameServer {} does not list {lacking}", server.address),
                        "add it to namesrvAddr of those brokers, or leave it out if it serves another cluster",
                    );
                }
            }
        }
    }
    // One server may have several names, so only the number is compared. A group that has moved
    // names the new NameServers.
    let lists = inventory
        .masters()
        .filter(|(_, it)| it.runtime.rmq_version.is_none())
        .map(|(_, it)| split_addresses(it.value("namesrvAddr")));
    let longest = lists.max_by_key(Vec::len).unwrap_or_default();
    if longest.len() > inventory.name_servers.len() {
        found.step(
            "nameserver-missing",
            &format!("the brokers register with more NameServers than were given: {}", longest.join(";")),
            "name all of them in --namesrv and spec.migrateFrom; clients of the others would lose their route",
        );
    }
    if inventory.name_servers.iter().any(|it| !it.order.is_empty()) {
        found.step(
            "kv-entries",
            "the NameServers hold an order configuration",
            "run `rocketmq migrate copy-kv` before applications use the new NameServers",
        );
    }
}

/// A client is connected to every group, and counts once.
fn clients(inventory: &Inventory) -> Vec<Clients> {
    let mut all: BTreeMap<_, BTreeSet<&String>> = BTreeMap::new();
    for (_, master) in inventory.masters() {
        for (group, consumers) in &master.consumers {
            for it in &consumers.connection.connection_set {
                let key = ("Consumer", group, &it.language, it.version);
                all.entry(key).or_default().insert(&it.client_id);
            }
        }
        let producers = master.producers.data.iter();
        for (group, producers) in producers.filter(|it| it.0 != "CLIENT_INNER_PRODUCER") {
            for it in producers {
                let key = ("Producer", group, &it.language, it.version);
                all.entry(key).or_default().insert(&it.client_id);
            }
        }
    }
    let rows = all
        .into_iter()
        .map(|((role, group, language, version), ids)| Clients {
            role,
            group: group.clone(),
            language: language.clone(),
            version: version_name(version)
                .trim_start_matches('V')
                .replace('_', "."),
            count: ids.len(),
        });
    rows.collect()
}

fn unseen(inventory: &Inventory, groups: &[GroupView]) -> Vec<String> {
    let mut lines = inventory.unseen.clone();
    let mut silent = BTreeSet::new();
    for (group, master) in inventory.masters() {
        lines.extend(
            master
                .unseen
                .iter()
                .map(|it| format!("{}: {it}", group.name)),
        );
        let consumers = master.consumers.iter();
        silent.extend(
            consumers
                .filter(|it| it.1.is_orderly.is_none())
                .map(|it| it.0),
        );
    }
    if !silent.is_empty() {
        lines.push(format!(
            "whether these groups consume in order: {}",
            names_of(silent)
        ));
    }
    let mut general = vec![
        "clients that are not connected now, and the versions of gRPC clients behind a proxy",
        "producers that choose their queue by a key; only you know all ordered topics",
        "how often clients refresh their routes; the pauses assume the default of 30 s",
        "whether you rely on settings of the NameServers or proxies; only orderMessageEnable carries over",
        "KV namespaces other than ORDER_TOPIC_CONFIG; see the NameServers' kvConfig.json",
    ];
    if groups.iter().any(|group| group.route == Route::Follow) {
        general.push("whether the new brokers can reach the old NameServers, and each master's client and replication ports without TLS");
        general.push("whether the old brokers can write their configuration files; if not, a restart undoes a cut-over's fence");
    }
    if inventory.masters().any(|(_, it)| it.is_on("aclEnable")) {
        general.push("the accounts of ACL 1.0, and whether this one is an administrator, as a cut-over needs");
    }
    lines.extend(general.into_iter().map(str::to_owned));
    lines
}

/// The first few names, for a sentence.
pub(super) fn names_of<T: AsRef<str>>(names: impl IntoIterator<Item = T>) -> String {
    let mut names = names.into_iter();
    let first = names.by_ref().take(NAMES_MAX);
    let text = first.map(|name| name.as_ref().to_owned()).join(", ");
    match names.count() {
        0 => text,
        more => format!("{text} and {more} more"),
    }
}

#[cfg(test)]
mod moved_groups {
    use super::*;
    use crate::migrate::fixture::{cluster, master, set};

    #[test]
    fn the_name_servers_of_a_group_that_has_moved_are_not_missed() {
        let misses = |it: &Inventory| {
            let findings = judge(it).findings;
            findings.iter().any(|it| it.id == "nameserver-missing")
        };
        let mut inventory = cluster(&["a"]);
        set(master(&mut inventory, 0), "namesrvAddr=x:9876;y:9876");
        assert!(misses(&inventory));
        master(&mut inventory, 0).runtime.rmq_version = Some("0.2.0".to_owned());
        assert!(!misses(&inventory));
    }
}
