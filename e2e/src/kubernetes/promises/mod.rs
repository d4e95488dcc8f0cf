//! The promises, and which of them may be tried side by side.
//!
//! **Invariant:** a promise leaves nothing behind that the next one could see, but for the operator
//! and the [`stage`] that they share; one that touches more than its namespaces is alone meanwhile.

mod archive;
mod attach;
mod console;
mod crowd;
mod deletion;
mod disks;
mod drift;
mod edits;
mod emptied;
mod evictions;
mod faults;
mod fence;
mod first_cluster;
mod full_disk;
mod gateway;
mod history;
mod image;
mod install;
mod isolation;
mod labels;
mod lifecycle;
mod loss;
mod lost_node;
mod many_edits;
mod masters;
mod memory;
mod migration;
mod mistakes;
mod moves;
mod objects;
mod operations;
mod operators;
mod outside;
mod overlap;
mod platform;
mod quorum;
mod reads;
mod refusals;
mod refused_version;
mod replicas;
mod rest;
mod routes;
mod scale;
mod security;
mod stage;
mod two;
mod undelivered;
mod under_load;
mod unnoticed;
mod upgrade;

use super::Found;
use super::cluster::KubeCluster;
use super::rocketmq::CHANGE;
use replicas::Group;
use stage::Stage;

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

    /// Whether one of these words, which are separated by `|`, selects it. The name of a test selects only that
    /// test; other words select every test with them in its title.
    pub(super) fn is_meant_by(&self, words: &str) -> bool {
        let words = words.split('|').map(str::trim);
        words.filter(|word| !word.is_empty()).any(|word| {
            if all().any(|test| test.name == word) {
                self.name == word
            } else {
                self.title().contains(word)
            }
        })
    }

    /// Its name and sentence.
    pub(super) fn title(&self) -> String {
        format!("[{}] {}", self.name, self.sentence)
    }
}

fn all() -> impl Iterator<Item = &'static Promise> {
    [FIRST, EARLY, TOGETHER, LATE, SOAKS].into_iter().flatten()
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

/// One at a time: they touch nodes or the operator, count what all do, or hold only where names are found in
/// time. The most telling come first, for a run whose time ends.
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
        "a roll that breaks the only NameServer touches no controller",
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

/// Side by side; the short ones last, so that all lanes end together.
pub(super) const TOGETHER: &[Promise] = &[
    promise(
        "security-turned-on",
        "mutual TLS and access control are turned on under load, and no send fails",
        security::running::turned_on,
    ),
    on(
        &stage::SECURED,
        "security-ca-rotation",
        "the CA is replaced under load without a restart or a failed send",
        security::running::ca_rotated,
    ),
    on(
        &stage::SECURED,
        "security-failover",
        "a new master has the users, permissions and revocations of the old one",
        security::running::failed_over,
    ),
    promise(
        "production-example",
        "official clients lose nothing when a master of the production example is killed",
        security::running::production_example,
    ),
    promise(
        "security-manifest",
        "one manifest makes a secured cluster, whose users are rotated and revoked",
        security::manifest::check,
    ),
    promise(
        "security-own-certificates",
        "the user's certificates serve and admit clients, and the PodMonitor's settings reach HTTPS metrics",
        security::certificates::check,
    ),
    promise(
        "roll-under-load",
        "the official Java client goes on while every pod is rolled from the earlier version to this one",
        under_load::new_version,
    ),
    promise(
        "lifecycle-topics",
        "topics move and lose queues only when they are drained",
        lifecycle::topics,
    ),
    promise(
        "lifecycle-groups",
        "a group takes nothing with it, and brings nothing deleted back",
        lifecycle::groups,
    ),
    promise(
        "lifecycle-adoptions",
        "objects that are applied again with less wait, or name what they leave unserved",
        lifecycle::adoptions,
    ),
    on(
        &stage::PENDING,
        "undelivered-topic-move",
        "a topic move waits for timer messages and open transactions, and says so",
        undelivered::topic_move,
    ),
    on(
        &stage::PENDING,
        "undelivered-scale-in",
        "a scale-in waits for timer messages and open transactions, and says so",
        undelivered::scale_in,
    ),
    on(
        &stage::MOVED,
        "master-partitioned",
        "a master whose network is gone is replaced, and follows when it is back",
        masters::cut_off,
    ),
    on(
        &stage::MOVED,
        "roll-order",
        "a roll takes the replica first, and the master after the replica has its place",
        replicas::rolled,
    ),
    on(
        &stage::MOVED,
        "member-fenced",
        "a member that is taken out of service is found by nobody, and its pod stays",
        fence::check,
    ),
    on(
        &stage::MOVED,
        "scale-replicas",
        "replicas come and go, and no master with them; a learner copies and is never in sync",
        replicas::scaled,
    ),
    on(
        &stage::HURT,
        "two-leading-operators",
        "two operators that both lead roll a cluster as one would",
        overlap::check,
    ),
    on(
        &stage::HURT,
        "controllers-down",
        "controllers that are away are told, and change nothing that runs",
        quorum::lost,
    ),
    on(
        &stage::HURT,
        "force-elect",
        "a member that lacks messages becomes master when the user takes the loss, and not before",
        loss::accepted,
    ),
    promise(
        "controller-volumes-deleted",
        "deleted volumes of all controllers are rebuilt from the brokers, and nothing is lost",
        emptied::controllers,
    ),
    promise(
        "master-volume-emptied",
        "a master whose volume is emptied returns as a new member, and nothing is lost",
        emptied::master,
    ),
    promise(
        "double-failover",
        "a master and its successor are killed, and nothing that was acknowledged is lost",
        masters::two_in_a_row,
    ),
    promise(
        "replica-reads",
        "consumers that lag read from a replica, and never from a member that is away",
        reads::check,
    ),
    on(
        &stage::EDITED,
        "config-change",
        "a live key is applied in ten seconds without a restart, another one by a roll",
        edits::configuration,
    ),
    on(
        &stage::EDITED,
        "volume-growth",
        "a disk grows while its broker runs, and never shrinks",
        edits::disk,
    ),
    on(
        &stage::EDITED,
        "operation-restart",
        "kubectl rmq restarts the pod of a group, or every pod",
        operations::restarted,
    ),
    on(
        &stage::EDITED,
        "operation-drain",
        "kubectl rmq lets consumers read again, and empties a group and opens it",
        operations::drained,
    ),
    on(
        &stage::EDITED,
        "cluster-paused",
        "a paused cluster is not written",
        edits::pause,
    ),
    on(
        &stage::EDITED,
        "pod-additions",
        "a sidecar, an init container and a whole broker.conf are rolled out",
        edits::additions,
    ),
    on(
        &stage::LIGHT,
        "hibernation",
        "a cluster that hibernated wakes up with every message",
        edits::hibernated,
    ),
    on(
        &stage::LIGHT,
        "member-volumes-lost",
        "a replica and a master whose disks are lost get others, and no message is lost",
        disks::of_pair,
    ),
    on(
        &stage::LIGHT,
        "listener-added",
        "a group that runs is given a listener for clients outside",
        outside::added,
    ),
    on(
        &stage::GROWN,
        "scale-name-servers",
        "NameServers grow from three to five and back, and no other pod changes",
        scale::name_servers,
    ),
    on(
        &stage::GROWN,
        "name-server-partitioned",
        "a NameServer that is cut off is named, and clients go on",
        routes::cut_off,
    ),
    on(
        &stage::GROWN,
        "group-added",
        "a group that is added knows every topic before it takes a send",
        scale::groups_out,
    ),
    on(
        &stage::BROKEN,
        "roll-missing-image",
        "an image that is missing is told within half a minute and stops the roll at one pod",
        edits::broken_image,
    ),
    on(
        &stage::BROKEN,
        "roll-volume-attached",
        "a disk that another node holds is told within half a minute and stops the roll at one pod",
        attach::check,
    ),
    on(
        &stage::BROKEN,
        "roll-pod-down",
        "a roll waits for a pod that is down, says so, and goes on by itself",
        faults::pod_down,
    ),
    on(
        &stage::BROKEN,
        "single-volume-lost",
        "a lost disk is told, and replaced when the user says so and not before",
        faults::disk_lost,
    ),
    promise(
        "listener-node-port",
        "a client outside reaches a broker at the address it is told",
        outside::check,
    ),
    promise(
        "proxy-certificate",
        "a gateway waits for the Secret with its certificate, and greets with it",
        gateway::with_certificate,
    ),
    promise(
        "rapid-edits",
        "edits that come faster than they can be carried out end in the last manifest",
        many_edits::check,
    ),
    promise(
        "volume-full",
        "a master leaves a full disk once, and where no disk has room sends are refused",
        full_disk::check,
    ),
    promise(
        "helm-cluster",
        "helm makes a cluster that passes its test, and whose disk stays for the next of its name",
        install::cluster,
    ),
    promise(
        "name-server-port",
        "NameServers listen at another port, and a dashboard follows them",
        moves::name_servers,
    ),
    promise(
        "console-open",
        "kubectl rmq opens a console that shows owners and needs a login for changes",
        console::open,
    ),
    promise(
        "console-secured",
        "the console of a secured cluster works without further settings and needs a login",
        console::secured,
    ),
    on(
        &stage::SHRUNK,
        "topic-moved",
        "a topic moves to another group, and leaves the old one when it is consumed",
        moves::topic,
    ),
    on(
        &stage::SHRUNK,
        "group-removal-undone",
        "a group that is asked for again while it drains takes sends and has lost nothing",
        scale::groups_stay,
    ),
    on(
        &stage::SHRUNK,
        "group-removed",
        "a group that is taken away is emptied by its consumers first, and its disk stays",
        scale::groups_in,
    ),
    on(
        &stage::ONE,
        "drift-corrected",
        "what others delete or edit is put right within five seconds",
        drift::check,
    ),
    on(
        &stage::ONE,
        "downgrade-refused",
        "an older or unknown version is refused with its reason, and nothing is restarted",
        refused_version::check,
    ),
    on(
        &stage::ONE,
        "topics-and-groups",
        "topics and consumer groups follow their objects, on later groups too",
        objects::check,
    ),
    promise(
        "roll-without-spare",
        "a roll comes to its end also where no member can be missed",
        quorum::never_safe,
    ),
    promise(
        "operation-rebalance",
        "kubectl rmq spreads masters that are on one node",
        operations::rebalanced,
    ),
    promise(
        "cluster-deletion",
        "deleting a cluster is refused until confirmed, keeps disks or not, and leaves nothing else",
        deletion::check,
    ),
    promise(
        "external-name-servers",
        "a cluster registers at the NameServers of another one, and kubectl scale adds a group",
        first_cluster::with_foreign_name_servers,
    ),
    promise(
        "user-labels",
        "labels that a user writes ten times a second are all kept, and disturb nothing",
        labels::check,
    ),
    promise(
        "minimal-manifest",
        "a manifest with nothing but a version becomes a cluster",
        first_cluster::minimal,
    ),
    promise(
        "listener-load-balancer",
        "clients are told the addresses that load balancers get, and send through them",
        outside::balanced,
    ),
    promise(
        "listener-bypassed",
        "a proxy reaches a broker whose advertised address is useless inside Kubernetes",
        outside::bypassed,
    ),
    promise(
        "operation-replace",
        "an operation gives a member an empty disk once, and it copies everything anew",
        operations::replaced,
    ),
    promise(
        "image-catalog",
        "a cluster waits for the ConfigMap that names its image, and says so",
        first_cluster::from_catalog,
    ),
    promise(
        "two-namespaces",
        "two clusters of one name in two namespaces do not see each other",
        two::check,
    ),
    promise(
        "proxy-service",
        "clients of gRPC send and receive through the gateways' Service",
        gateway::check,
    ),
    promise(
        "proxy-in-broker",
        "clients of gRPC send and receive through brokers that are gateways too",
        gateway::within_brokers,
    ),
    promise(
        "invalid-specs",
        "every wrong spec is refused with our words",
        refusals::check,
    ),
    promise(
        "image-unprivileged",
        "the image runs as a NameServer without any right, and a client finds it by its name",
        image::check,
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
        "default-clients",
        "default clients notice no switchover, roll or drain, and lose nothing with a node",
        unnoticed::check,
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
        "node-lost",
        "a lost node is named, and its member is replaced once the manifest allows it",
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

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(words: &str) -> Vec<&'static str> {
        let tests = all().filter(|test| test.is_meant_by(words));
        tests.map(|test| test.name).collect()
    }

    #[test]
    fn every_name_selects_exactly_one_test() {
        for test in all() {
            assert_eq!(selected(test.name), [test.name]);
        }
    }

    #[test]
    fn other_words_select_by_title() {
        assert_eq!(
            selected(" readme | image that is missing"),
            ["readme", "roll-missing-image"]
        );
        assert!(selected("|").is_empty());
    }
}
