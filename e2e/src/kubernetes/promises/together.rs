//! The list of the tests that run side by side.

use super::{
    Promise, attach, confirmation, console, crash_noticed, deletion, disks, drift, drivers, edits,
    emptied, faults, fence, first_cluster, full_disk, gateway, image, install, labels, lifecycle,
    loss, many_edits, masters, minimum, moves, objects, on, operations, order, outside, overlap,
    promise, quorum, reads, recovery, refusals, refused_version, replicas, report, routes, scale,
    security, stage, two, undelivered,
};

/// Side by side; the short ones last, so that all lanes end together. None of them may require that no send fails
/// while pods restart: each thread of another test's client gets as much CPU as all nodes together.
pub(in crate::kubernetes) const TOGETHER: &[Promise] = &[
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
        "tutorial",
        "the commands of Getting started lead from a first cluster to the production manifest",
        install::tutorial,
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
        "scale-in-order",
        "the official gRPC client keeps the order of its keys while a group with a backlog is removed",
        order::scaled_in,
    ),
    promise(
        "driver-size-limits",
        "sizes that the driver refuses are named, and correcting them moves nothing",
        drivers::size_limits,
    ),
    promise(
        "driver-offline-expansion",
        "a volume that grows only under a new pod gets one",
        drivers::offline_expansion,
    ),
    promise(
        "driver-same-folder",
        "a move warns of an old volume that shares its folder with the new one",
        drivers::same_folder,
    ),
    promise(
        "driver-mutated-template",
        "a cluster becomes Stable although admission changes its claim templates",
        drivers::mutated_template,
    ),
    promise(
        "driver-quota",
        "a move that a quota refuses says so, and ends once it is confirmed",
        drivers::quota,
    ),
    promise(
        "move-applied-again",
        "a cluster that is deleted and applied again during a move keeps its only copy",
        recovery::applied_again,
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
    promise(
        "confirmation",
        "a token from the status or from a plan approves one change, and never a later one",
        confirmation::check,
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
        "a disk grows while its broker runs",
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
        "helm-wait",
        "helm's --wait ends when the cluster is stable, and fails for a version that is held back",
        super::platform::gitops::helm_wait,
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
        "minimum-in-outage",
        "with two of three members down, a lower minInSync brings sends back without a restart",
        minimum::lowered_in_an_outage,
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
        "proxy-one-name-server",
        "brokers that are proxies too stay in their Service when one of two NameServers is lost",
        gateway::within_brokers_and_one_name_server,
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
    promise(
        "report",
        "a report of a broken cluster has no secret, and lists what it lacks",
        report::check,
    ),
    promise(
        "crash-noticed",
        "an abort and a panic are found after their pods are gone, and a kill is not taken for one",
        crash_noticed::check,
    ),
];
