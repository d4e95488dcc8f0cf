//! Labels, annotations, finalizers and field managers that the operator reads and writes.
//!
//! **Invariant:** every name that more than one module or a user spells stands here once.

/// Label: name of the `RocketMQCluster`.
pub const LABEL_CLUSTER: &str = "rocketmq.rs/cluster";
/// Label: index of the broker group.
pub const LABEL_GROUP: &str = "rocketmq.rs/group";
/// Label of a broker's pod: `master`, `replica`, `joining`, `fenced` or `unhealthy`.
pub const LABEL_ROLE: &str = "rocketmq.rs/role";
/// Label of a broker's pod: whether it is in the set of members in sync.
pub const LABEL_IN_SYNC: &str = "rocketmq.rs/in-sync";
/// Label of a broker's pod: whether consumers may read from it.
pub const LABEL_READABLE: &str = "rocketmq.rs/readable";
/// Kubernetes' own label for the part of an application.
pub const LABEL_COMPONENT: &str = "app.kubernetes.io/component";

/// Annotation of a pod: the epoch that its role label belongs to.
pub const ANNOTATION_ROLE_EPOCH: &str = "rocketmq.rs/role-epoch";
/// Annotation of an object with `status.pendingConfirmations`: the approved tokens, separated by commas.
pub const ANNOTATION_CONFIRM: &str = "rocketmq.rs/confirm";
/// Annotation of the cluster: a new value restarts every pod in order.
pub const ANNOTATION_RESTART: &str = "rocketmq.rs/restart";
/// Annotation of the cluster, written by a `Restart` operation: its UID.
pub const ANNOTATION_RESTART_OPERATION: &str = "rocketmq.rs/restart-operation";
/// Annotation of an Operation, written by the operator: the phase in which it ended.
pub const ANNOTATION_OUTCOME: &str = "rocketmq.rs/outcome";
/// Annotation of a PVC and its template, written by the operator: the manifest's labels and annotations, as JSON.
pub const ANNOTATION_CLAIM_METADATA: &str = "rocketmq.rs/claim-metadata";
/// Annotation of the cluster: `true` does what `operation.paused` does.
pub const ANNOTATION_PAUSE: &str = "rocketmq.rs/pause";
/// Annotation of the cluster: `true` lets a halted roll go on.
pub const ANNOTATION_RESUME_ROLLOUT: &str = "rocketmq.rs/resume-rollout";
/// Annotation of the cluster: names a group whose draining is not waited for.
pub const ANNOTATION_SKIP_DRAIN_CHECK: &str = "rocketmq.rs/skip-drain-check";
/// Annotation of a broker's PVC: `true` says that its messages were drained or given up.
pub const ANNOTATION_DRAINED: &str = "rocketmq.rs/drained";
/// Annotation of the cluster: `true` lets groups with replicas move without a temporary member.
pub const ANNOTATION_MOVE_IN_PLACE: &str = "rocketmq.rs/move-in-place";
/// Annotation of a BrokerGroup, written by the operator: the temporary member of a move, as JSON.
pub const ANNOTATION_TEMPORARY: &str = "rocketmq.rs/temporary-member";
/// Annotation of a broker's PVC, written by the operator: why it may hold messages that no other volume has.
pub const ANNOTATION_VOLUME_USE: &str = "rocketmq.rs/volume-use";
/// Annotation of a retained PersistentVolume, written by the operator: a warning that a live volume may have its folder.
pub const ANNOTATION_SHARED_FOLDER: &str = "rocketmq.rs/shared-folder";
/// Annotation of a pod template during a move, written by the operator: the revision that it stands for, as JSON.
pub const ANNOTATION_BASE_REVISION: &str = "rocketmq.rs/base-revision";
/// Annotation of a StatefulSet that creates its pods from an earlier template while a rollout has halted.
pub const ANNOTATION_FALLBACK: &str = "rocketmq.rs/fallback";
/// Annotation of a PVC, written by the operator: the class and size that the manifest had for it, as JSON.
pub const ANNOTATION_MADE_FOR: &str = "rocketmq.rs/made-for";
/// Annotation of the NameServers' Service, written by the operator: the UID of a pod that it has replaced.
pub const ANNOTATION_REPLACED_POD: &str = "rocketmq.rs/replaced-pod";
/// Annotation of the operator's Lease, written by its holder: the namespaces that it watches, or nothing for all.
pub const ANNOTATION_NAMESPACES: &str = "rocketmq.rs/namespaces";
/// Annotation of a lost member's Service, written by the operator: the pod that answers in its place.
pub const ANNOTATION_STAND_IN: &str = "rocketmq.rs/stand-in";
/// Annotation of a BrokerGroup: `true` lets clients send to it no more.
pub const ANNOTATION_CORDON: &str = "rocketmq.rs/cordon";
/// Annotation of a broker's pod: `true` takes it out of service; it runs on.
pub const ANNOTATION_FENCE: &str = "rocketmq.rs/fence";
/// Annotation of a broker's pod: [`REPLACE_DISK`] or [`REPLACE_ONLY_COPY`] give it an empty disk.
pub const ANNOTATION_REPLACE: &str = "rocketmq.rs/replace";
/// Once other members have everything, or when the disk is lost.
pub const REPLACE_DISK: &str = "pvc";
/// Also when nobody else has its messages.
pub const REPLACE_ONLY_COPY: &str = "only-copy";
/// Annotation of a pod: the epoch of its group's master, in which this pod shall take its place.
pub const ANNOTATION_PROMOTE: &str = "rocketmq.rs/promote";
/// Annotation of a pod: the epoch of its group's last master, after which this pod becomes master
/// although it may lack acknowledged messages.
pub const ANNOTATION_ALLOW_DATA_LOSS: &str = "rocketmq.rs/allow-data-loss";
/// Annotation of a pod: `true` has it restarted in its turn.
pub const ANNOTATION_RESTART_POD: &str = "rocketmq.rs/restart-pod";
/// Annotation of the cluster: its own name lets a protected deletion go on.
pub const ANNOTATION_ALLOW_DELETION: &str = "rocketmq.rs/allow-deletion";
/// Annotation of a Topic, a ConsumerGroup or the cluster: confirms a shorter retention by repeating it.
pub const ANNOTATION_ALLOW_RETENTION: &str = "rocketmq.rs/allow-retention";
/// Annotation of the cluster: the URLs of archives whose retained history may become unreadable.
pub const ANNOTATION_GIVE_UP_ARCHIVE: &str = "rocketmq.rs/give-up-archive";
/// Annotation of a Topic: the version of its list of queues, whose change may pause remoting producers.
pub const ANNOTATION_ALLOW_PAUSE: &str = "rocketmq.rs/allow-pause";
/// Annotation of a Topic: confirms a shorter expiry of its lite topics by repeating it.
pub const ANNOTATION_ALLOW_LITE_TOPIC_EXPIRY: &str = "rocketmq.rs/allow-lite-topic-expiry";
/// Annotation of a Topic or ConsumerGroup: `true` lets it go although brokers still have what it means.
pub const ANNOTATION_SKIP_CLEANUP: &str = "rocketmq.rs/skip-cleanup";
/// Annotation of a Topic or ConsumerGroup: the broker groups, separated by commas, that get it from a migration.
pub const ANNOTATION_COPIED_ON: &str = "rocketmq.rs/copied-on";
/// Annotation of the cluster: a new value replaces the operator's CA.
pub const ANNOTATION_ROTATE_CA: &str = "rocketmq.rs/rotate-ca";
/// Annotation of a User: a new value replaces its generated password.
pub const ANNOTATION_ROTATE_PASSWORD: &str = "rocketmq.rs/rotate-password";
/// Annotation of the cluster, written by a `Promote` operation: how its standby is promoted, and its UID.
pub const ANNOTATION_PROMOTE_STANDBY: &str = "rocketmq.rs/promote-standby";
/// Annotation of a pod template: hash of the settings with which its group is or was restored.
pub const ANNOTATION_RESTORE: &str = "rocketmq.rs/restore";
/// Annotation of a pod template: its `status.security.stage`, as JSON.
pub const ANNOTATION_SECURITY_STAGE: &str = "rocketmq.rs/security-stage";
/// Annotation of a pod: the version of the certificates that it should load.
pub const ANNOTATION_CERTIFICATES: &str = "rocketmq.rs/certificates";
/// Annotation of objects: hash of what was applied, to see drift without a write.
pub const ANNOTATION_APPLIED_HASH: &str = "rocketmq.rs/applied-hash";
/// Annotation of a pod template: hash of the configuration keys that need a restart.
pub const ANNOTATION_CONFIG_HASH: &str = "rocketmq.rs/config-hash";
/// Hash of what a gateway was configured with when its pod was built, its own or a broker's.
pub const ANNOTATION_PROXY_CONFIG_HASH: &str = "rocketmq.rs/proxy-config-hash";

/// Finalizer of the cluster: deletion protection and the disks' policy.
pub const FINALIZER_CLUSTER: &str = "rocketmq.rs/cluster-cleanup";
/// Finalizer of a Topic or ConsumerGroup: what brokers have goes first.
pub const FINALIZER_BROKER_OBJECT: &str = "rocketmq.rs/broker-cleanup";

/// Field manager of objects.
pub const MANAGER_OBJECTS: &str = "rmq-operator";
/// Field manager of status.
pub const MANAGER_STATUS: &str = "rmq-operator-status";
/// Field manager of role labels.
pub const MANAGER_ROUTING: &str = "rmq-operator-routing";
/// Label of a node: its availability zone.
pub const LABEL_ZONE: &str = "topology.kubernetes.io/zone";
