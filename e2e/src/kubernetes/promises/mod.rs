//! The promises, and which of them may be tried side by side.
//!
//! **Invariant:** a promise leaves nothing behind that the next one could see, but for the operator
//! and the [`stage`] that they share; one that touches more than its namespaces is alone meanwhile.

mod archive;
mod attach;
mod confirmation;
mod console;
mod consumer_modes;
mod crash_noticed;
mod crowd;
mod deletion;
mod disks;
mod drift;
mod drivers;
mod edits;
mod emptied;
mod evictions;
mod faults;
mod fence;
mod first_cluster;
pub(super) mod frozen_node;
mod full_disk;
mod gateway;
mod history;
mod image;
mod install;
mod isolation;
mod labels;
mod large;
mod lifecycle;
mod loss;
mod lost_node;
mod many_edits;
mod masters;
mod memory;
mod migration;
mod minimum;
mod mistakes;
mod moves;
mod objects;
mod operations;
mod operators;
mod order;
mod outside;
mod overlap;
mod platform;
mod quorum;
mod reads;
mod recovery;
mod refusals;
mod refused_version;
mod replicas;
mod report;
mod rest;
mod routes;
mod scale;
mod security;
mod stage;
mod storage;
mod teams;
mod together;
mod two;
mod undelivered;
mod under_load;
mod unnoticed;
mod upgrade;
mod watches;

use super::Found;
use super::cluster::KubeCluster;
use super::rocketmq::CHANGE;
use replicas::Group;
use stage::Stage;
pub(super) use together::TOGETHER;

/// How a promise is tried.
#[derive(Clone, Copy)]
enum Check {
    /// It makes what it needs.
    Own(fn(&KubeCluster) -> Found),
    /// On a cluster that it shares with its neighbours in the list.
    On(&'static Stage, fn(&Group<'_>) -> Found),
}

/// The cluster that one promise leaves to the next.
#[derive(Default)]
pub(super) struct Shared<'a>(Option<Group<'a>>);

/// Something that is promised.
pub(super) struct Promise {
    /// Selects the test and names its log. It stays the same when the sentence is reworded.
    pub(super) name: &'static str,
    sentence: &'static str,
    check: Check,
}

impl Promise {
    /// Whether both are tried on one cluster.
    pub(super) fn shares_with(&self, next: &Self) -> bool {
        matches!((self.check, next.check), (Check::On(one, _), Check::On(other, _)) if one.name == other.name)
    }

    /// Tries it. A shared cluster is made if there is none, and must be healthy afterwards.
    pub(super) fn check<'a>(&self, kube: &'a KubeCluster, shared: &mut Shared<'a>) -> Found {
        match self.check {
            Check::Own(check) => check(kube),
            Check::On(stage, check) => {
                let group = shared.0.take().map_or_else(|| stage.up(kube), Ok)?;
                let group = shared.0.insert(group);
                let found = check(group)?;
                group.cluster.until_ready(CHANGE)?;
                Ok(found)
            }
        }
    }

    /// Its name and sentence.
    pub(super) fn title(&self) -> String {
        format!("[{}] {}", self.name, self.sentence)
    }
}

/// In every run: the others stand on them.
pub(super) const FIRST: &[Promise] = &[
    promise(
        "node-isolation",
        "the host has a rule that drops packets from nodes to other networks",
        isolation::check,
    ),
    promise(
        "helm-install",
        "helm upgrades the kinds and installs an operator, and helm test finds it at work",
        install::check,
    ),
];

/// One at a time: they touch nodes or the operator, count what all do, or hold only where names are found and
/// sends are answered in time. The most telling come first, for a run whose time ends.
pub(super) const EARLY: &[Promise] = &[
    promise(
        "readme",
        "the lines of the README make a cluster and delete it",
        install::readme,
    ),
    promise(
        "operator-upgrade",
        "an upgrade of the operator restarts no pod of a cluster of the earlier version",
        upgrade::check,
    ),
    promise(
        "roll-from-last-release",
        "the official Java client goes on while every pod is rolled from the last release to this version",
        under_load::from_last_release,
    ),
    promise(
        "roll-under-load",
        "the official Java client goes on while every pod is rolled to another version",
        under_load::new_version,
    ),
    promise(
        "security-turned-on",
        "mutual TLS and access control are turned on under load, and no send fails",
        security::running::turned_on,
    ),
    promise(
        "minimum-with-replicas",
        "a group gives up its replicas and its minInSync in one edit, and no send fails",
        minimum::lowered_with_the_replicas,
    ),
    on(
        &stage::CALM,
        "replicas-ready",
        "three controllers and a group with a replica are Ready, and say who has what",
        replicas::made,
    ),
    on(
        &stage::CALM,
        "failover-without-operator",
        "a group whose master is killed goes on without an operator, and is told of afterwards",
        replicas::failed_over,
    ),
    on(
        &stage::CALM,
        "switchover",
        "an operation makes the replica master, and no message is lost",
        replicas::switched_over,
    ),
    on(
        &stage::CALM,
        "roll-controllers",
        "controllers are rolled one by one, the leader last",
        quorum::rolled,
    ),
    on(
        &stage::CALM,
        "switchover-operator-killed",
        "a switchover whose operator is killed is brought to its end by the next one",
        masters::switched_by_two_operators,
    ),
    on(
        &stage::CALM,
        "scale-controllers",
        "controllers become fewer and more, and no master changes",
        quorum::scaled,
    ),
    on(
        &stage::CALM,
        "operator-failover",
        "when the operator that works is killed, the other takes over",
        operators::leader_lost,
    ),
    on(
        &stage::CALM,
        "stale-status",
        "the plugin calls a status stale while no operator runs",
        operators::stale_status,
    ),
    on(
        &stage::CALM,
        "operator-reinstall",
        "an operator that is uninstalled and installed again disturbs no cluster",
        operators::reinstalled,
    ),
    on(
        &stage::CALM,
        "node-cordon",
        "a master hands over when its node is drained",
        replicas::drained,
    ),
    on(
        &stage::CALM,
        "evict-master",
        "an evicted master hands over without a cordon, and the last member in sync stays",
        evictions::master,
    ),
    on(
        &stage::CALM,
        "evict-after-taint",
        "an autoscaler that checks budgets before it taints gets a master's node",
        evictions::tainted,
    ),
    on(
        &stage::CALM,
        "impossible-targets",
        "operations with impossible targets fail at once",
        mistakes::impossible_targets,
    ),
    on(
        &stage::CALM,
        "config-unquoted",
        "numbers and booleans in config need no quotes",
        mistakes::unquoted_config,
    ),
    on(
        &stage::CALM,
        "roll-halts",
        "a roll that breaks the only NameServer touches no controller, and a lost one returns with its image",
        mistakes::missing_image,
    ),
    on(
        &stage::WHOLE,
        "large-cluster",
        "three NameServers, three controllers and two groups of three become Ready, and messages go through",
        first_cluster::whole,
    ),
    on(
        &stage::WHOLE,
        "no-writes-at-rest",
        "a cluster at rest is not written",
        rest::check,
    ),
];

/// One at a time, at the end: Kubernetes takes a while to get over an API server that was away.
pub(super) const LATE: &[Promise] = &[
    on(
        &stage::PLATFORM,
        "platform-ip-family",
        "all roles and message ids use the cluster's IP family",
        platform::network::ip_family,
    ),
    on(
        &stage::PLATFORM,
        "platform-listeners",
        "clients inside and outside each receive addresses of their own listener",
        platform::network::listeners,
    ),
    on(
        &stage::PLATFORM,
        "platform-zones",
        "the status shows zones, and consumers are sent to the member in theirs",
        platform::zones::check,
    ),
    on(
        &stage::PLATFORM,
        "platform-grpc-route",
        "a GRPCRoute is created and removed with its field",
        platform::network::grpc_route,
    ),
    on(
        &stage::PLATFORM,
        "platform-gitops",
        "nothing drifts, and the health check for Argo CD follows the cluster",
        platform::gitops::check,
    ),
    on(
        &stage::PLATFORM,
        "platform-monitoring",
        "dashboards, alerts and the KEDA example work with a real Prometheus",
        platform::monitoring::check,
    ),
    on(
        &stage::PLATFORM,
        "traefik",
        "an official gRPC client sends and receives through the GRPCRoute and a real Gateway",
        platform::traefik::check,
    ),
    // On a new cluster, because earlier switchovers would lengthen its waits.
    on(
        &stage::LIGHT,
        "master-zone",
        "the master moves to the preferred zone, and returns there after a failover",
        platform::zones::masters,
    ),
    promise(
        "platform-port-forward",
        "one port forward serves remoting and gRPC clients of the quickstart",
        platform::network::port_forward,
    ),
    promise(
        "platform-user-ids",
        "the operator and every role run with a user id that the platform chose",
        platform::user_ids::check,
    ),
    promise(
        "teams",
        "teams with only their own rights declare, use and share a topic, and leave no finalizer",
        teams::check,
    ),
    promise(
        "production-example",
        "official clients lose nothing when a master of the production example, with four I/O threads, is killed",
        security::running::production_example,
    ),
    promise(
        "default-clients",
        "default clients notice no switchover, roll or drain, and lose nothing with a node",
        unnoticed::check,
    ),
    promise(
        "consumer-modes",
        "a hung consumer is named, pop drains its backlog, and the way back to pull loses nothing",
        consumer_modes::check,
    ),
    promise(
        "archive",
        "an archive is turned on under load, restores a deleted namespace, and feeds a standby",
        archive::check,
    ),
    promise(
        "lifecycle-confirmations",
        "dead letters, history and topics without a reader go only when they are given up",
        lifecycle::confirmations,
    ),
    promise(
        "lifecycle-order",
        "official clients keep the order of 1,000 keys from two groups to three to one, while the operator is killed",
        order::under_load,
    ),
    promise(
        "lifecycle-reversals",
        "a scaling that is reversed at any stage ends cleanly, and any group can leave a fixed list",
        order::reversals,
    ),
    promise(
        "lifecycle-moves",
        "every kind of message survives a move to other volumes, and the move back",
        lifecycle::moves,
    ),
    promise(
        "move-class",
        "a pair moves to another class with its history, and no send fails",
        storage::class,
    ),
    promise(
        "move-replace",
        "replace copies a healthy master first, and no send fails",
        storage::replace,
    ),
    promise(
        "move-node",
        "a single broker moves to another node and to half the size, and no send fails",
        storage::node,
    ),
    promise(
        "move-kills",
        "a move resumes when the operator, the master and the new member are killed",
        storage::kills,
    ),
    promise(
        "move-operator-upgrade",
        "an upgrade of the operator in the middle of a move restarts no pod, and the move ends",
        upgrade::during_move,
    ),
    promise(
        "driver-immediate-binding",
        "a move stops after one volume in the wrong zone, and ends with another class",
        drivers::immediate_binding,
    ),
    promise(
        "move-zones",
        "three members keep their three zones, and none restarts twice",
        storage::zones,
    ),
    on(
        &stage::LIGHT,
        "restored-services",
        "a pair whose Services are restored with other addresses recovers by itself",
        recovery::new_addresses,
    ),
    promise(
        "move-servers",
        "the volumes of controllers and NameServers grow and move",
        storage::servers,
    ),
    promise(
        "lifecycle-history",
        "the Java client reads a topic from the bucket after new replicas, a failover and a new cluster on the volumes",
        history::check,
    ),
    promise(
        "migration",
        "a cluster from migrate manifests takes over from a Java 4.9 master and slave, through restarts of the operator",
        migration::check,
    ),
    promise(
        "clock-skew",
        "the official Java client loses nothing to masters that go while clocks differ",
        under_load::skewed_clocks,
    ),
    promise(
        "node-frozen",
        "a node that freezes with the master and the leading operator costs clients of both protocols 10 s at most",
        frozen_node::check,
    ),
    promise(
        "node-lost",
        "a lost node is named, and its broker, controller and NameServer are replaced once the manifest allows it",
        lost_node::check,
    ),
    on(
        &stage::UNRULED,
        "api-server-down",
        "an API server that was away changes no pod, and edits are carried out when it is back",
        faults::api_server_away,
    ),
    on(
        &stage::UNRULED,
        "control-plane-down",
        "a master is replaced while neither an operator nor an API server runs",
        under_load::no_control_plane,
    ),
    promise(
        "operator-watches",
        "an operator with a thousand objects misses none while its watches break, go silent and expire",
        watches::check,
    ),
];

/// Side by side, and in no run but their own.
pub(super) const SOAKS: &[Promise] = &[
    promise(
        "soak-operator",
        "an operator with the chart's limits looks after fifty clusters for half an hour",
        crowd::check,
    ),
    promise(
        "soak-broker-memory",
        "a broker with 512 MiB takes ten minutes of load, and one without a limit starts",
        memory::check,
    ),
    promise(
        "soak-large-cluster",
        "an operator with the chart's limits adds and drains a group of 10,000 topics",
        large::check,
    ),
    promise(
        "soak-at-rest",
        "a cluster at rest is not written for ten minutes",
        rest::among_others,
    ),
];

const fn promise(
    name: &'static str,
    sentence: &'static str,
    check: fn(&KubeCluster) -> Found,
) -> Promise {
    Promise {
        name,
        sentence,
        check: Check::Own(check),
    }
}

const fn on(
    stage: &'static Stage,
    name: &'static str,
    sentence: &'static str,
    check: fn(&Group<'_>) -> Found,
) -> Promise {
    Promise {
        name,
        sentence,
        check: Check::On(stage, check),
    }
}
