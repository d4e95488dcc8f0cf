//! Texts of rules that stand twice: as a CEL rule of the schema and in `validate`.
//!
//! **Invariant:** admission and the operator refuse with the same words.

/// `metadata.name` with `brokers.namePrefix`.
pub const NAMES_TOGETHER: &str = "metadata.name and brokers.namePrefix must be at most 47 characters \
                                  together: names of StatefulSets are made from both";
/// `controller.replicas`.
pub const CONTROLLERS_ODD: &str = "controller.replicas must be odd";
/// `controller.storage`.
pub const CONTROLLER_DISK: &str = "controller.storage is immutable";
/// `controller.failover.masterLease`.
pub const LEASE_BOUNDS: &str = "failover.masterLease must be from 1s to 60s";
/// `controller.failover.detectTimeout`.
pub const DETECT_AFTER_LEASE: &str = "failover.detectTimeout must be at least masterLease + 1s, so that \
                                      no two masters take writes, and at most 120s";
/// `brokers.replication.minInSync`.
pub const MIN_IN_SYNC: &str =
    "replication.minInSync must be at most replicasPerGroup + 1: a group has no more members";
/// `brokers.replication.maxLagTime`.
pub const MAX_LAG_TIME: &str = "replication.maxLagTime must be from 2s to 10m";
/// `brokers.storage.autoExpand.limit`.
pub const EXPAND_LIMIT: &str = "autoExpand.limit must be at least storage.size";
/// `brokers.storage.size`.
pub const SIZE_NOT_ZERO: &str = "storage.size must be more than nothing";
/// `resources`.
pub const MEMORY_LIMIT: &str = "resources.limits.memory must be at least resources.requests.memory";
/// `resources` of a broker.
pub const BROKER_MEMORY: &str =
    "memory of a broker must be at least 128Mi: with less it is killed at its start";
/// `resources` of a NameServer.
pub const NAME_SERVER_MEMORY: &str =
    "memory of a NameServer must be at least 32Mi: with less it is killed at its start";
/// `resources` of a controller.
pub const CONTROLLER_MEMORY: &str =
    "memory of a controller must be at least 32Mi: with less it is killed at its start";
/// `resources` of a proxy.
pub const PROXY_MEMORY: &str =
    "memory of a proxy must be at least 32Mi: with less it is killed at its start";
/// `image`.
pub const TAG_OR_DIGEST: &str = "give image.tag or image.digest, not both";
/// `podTemplate.hostNetwork`.
pub const HOST_NETWORK: &str = "hostNetwork needs podTemplate.allowHostAccess: true";
/// `podTemplate.volumes`.
pub const HOST_PATH: &str = "a hostPath volume needs podTemplate.allowHostAccess: true";
/// `podTemplate.volumes[]`.
pub const ONE_VOLUME_SOURCE: &str =
    "give exactly one of configMap, secret, emptyDirSize and hostPath";
/// `listeners`.
pub const ONE_LISTENER: &str =
    "give one listener: a broker registers one address, which every client gets";
/// `listeners[].port` of a NodePort.
pub const NODE_PORT_RANGE: &str = "port of a NodePort listener must be from 30000 to 32767";
/// `listeners[].advertised`.
pub const TEMPLATE_GIVEN: &str =
    "advertised.template must be given with from: Template, and only then";
/// `listeners[].advertised`.
pub const ANNOTATION_GIVEN: &str =
    "advertised.annotation must be given with from: Annotation, and only then";
/// `listeners`.
pub const LISTENER_CHANGE: &str = "while replicas run, a listener's type or advertised.from changes only \
    together with its port, and not to LoadBalancer: give another port, or set operation.hibernated \
    and wait until the pods have stopped";
/// `networkPolicy.allowFrom[]`.
pub const ONE_PEER: &str = "give cidr or labels (namespaces, pods), not both and not neither";
/// `brokers.groups`.
pub const SHRINK_BY_ONE: &str =
    "groups may shrink by one at a time: a group drains first (scaleIn.policy Force lifts this)";
/// `scaleIn`.
pub const SCALE_IN_TIMEOUT: &str = "scaleIn.timeout must be at least 1m";
/// `updateStrategy.canary`.
pub const SOAK_TOO_LONG: &str = "updateStrategy.canary.soak must be at most 24h";
/// `operation.maintenanceWindows`.
pub const WINDOW_BOUNDS: &str = "duration of a maintenance window must be from 10m to 24h";
/// `operation.maintenanceWindows`.
pub const WINDOW_START: &str = "start of a maintenance window must be a time such as 02:30";
/// `proxy.autoscaling`.
pub const PROXIES_MOST: &str = "proxy.autoscaling.maxReplicas must be at least proxy.replicas";
/// `proxy.mode`.
pub const LOCAL_PROXY: &str =
    "proxy.mode: Local has no pods of its own: give no autoscaling, resources or podTemplate";
/// `imageCatalogRef`.
pub const IMAGE_OR_CATALOG: &str =
    "imageCatalogRef names the image: give no image.repository, tag or digest beside it";
/// `nameServer.storage`.
pub const NAME_SERVER_DISK: &str = "nameServer.storage is immutable: pods keep the disks they have";
/// `nameServer.port`.
pub const NAME_SERVER_PORT_TAKEN: &str =
    "nameServer.port cannot be 5557: metrics and health are there";
/// `nameServer.port`.
pub const NAME_SERVER_PORT_CHANGE: &str = "nameServer.port changes only while nothing runs: set \
    operation.hibernated and wait until the pods have stopped";
/// `resources` of the dashboard.
pub const DASHBOARD_MEMORY: &str =
    "memory of the dashboard must be at least 256Mi: it is a Java program";
/// `brokers.terminationGracePeriod`.
pub const GRACE_BOUNDS: &str = "terminationGracePeriod must be from 5s to 1h";
/// Topic: `readQueues`.
pub const READ_QUEUES: &str =
    "readQueues must be at least writeQueues: what is written to a queue must be read from it";
/// Topic: `type` with retries.
pub const NOT_A_SYSTEM_NAME: &str =
    "the name belongs to the system: names with %RETRY%, %DLQ% or rmq_sys_ are made by brokers";
/// Operation: what each type needs.
pub const SWITCHOVER_NEEDS_GROUP: &str = "a Switchover needs group";
/// Operation: what each type needs.
pub const DRAIN_NEEDS_GROUP: &str = "a DrainGroup needs group";
/// Operation: what each type needs.
pub const REPLACE_NEEDS_POD: &str = "a ReplaceReplica needs pod";
/// Operation: what each type needs.
pub const FORCE_ELECT_NEEDS: &str =
    "a ForceElect needs group, pod and acknowledgeDataLoss: true: messages may be lost";
/// Operation: what each type needs.
pub const RESET_NEEDS: &str =
    "a ResetOffsets needs consumerGroup, topic and to, and time with to: Time alone";
/// Operation.
pub const OPERATION_IMMUTABLE: &str = "an Operation cannot be changed: delete it and make another";
