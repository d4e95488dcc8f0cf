//! The kinds of the operator as typed structs, their rules, and manifests as text.
//!
//! **Invariant:** pure: no files, clock, network or client. What a manifest means is decided here
//! once, for the operator in a cluster and for `rocketmq up` on one computer.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

#[expect(
    unreachable_pub,
    reason = "the schema derive copies each struct into a private scope"
)]
mod acl_policy;
mod archive_status;
#[expect(
    unreachable_pub,
    reason = "the schema derive copies each struct into a private scope"
)]
mod cluster;
mod condition;
mod config_values;
mod confirmation;
#[expect(
    unreachable_pub,
    reason = "the schema derive copies each struct into a private scope"
)]
mod consumer_group;
mod cpu;
pub mod crd;
pub mod defaults;
mod duration;
mod event;
#[expect(
    unreachable_pub,
    reason = "the schema derive copies each struct into a private scope"
)]
mod group;
pub mod keys;
mod manifest;
mod migration_status;
#[expect(
    unreachable_pub,
    reason = "the schema derive copies each struct into a private scope"
)]
mod operation;
mod problem;
mod quantity;
mod quota;
pub mod rules;
#[expect(
    unreachable_pub,
    reason = "the schema derive copies each struct into a private scope"
)]
mod status;
mod suggest;
mod team;
#[expect(
    unreachable_pub,
    reason = "the schema derive copies each struct into a private scope"
)]
mod topic;
#[expect(
    unreachable_pub,
    reason = "the schema derive copies each struct into a private scope"
)]
mod user;
mod validate;
mod words;

pub use acl_policy::{
    AclPolicy, AclPolicySpec, AclPolicyStatus, Permission, PermissionAction, PermissionDecision,
};
pub use archive_status::{
    ClusterArchiveStatus, ClusterRestorePhase, ClusterRestoreStatus, GapStatus, GroupRestoreStatus,
    Promotion,
};
pub use cluster::archive::{ArchiveSpec, BucketRef, CaBundleRef, RestoreFromSpec};
pub use cluster::brokers::{
    AckPolicy, AntiAffinity, AutoExpandSpec, BrokersSpec, Flush, GroupOverride, PlacementSpec,
    ReadFromReplicaSpec, ReadMode, ReplicationSpec, StorageSpec,
};
pub use cluster::console::{ConsoleSecretRef, ConsoleSpec, OidcGroup, OidcSpec};
pub use cluster::dashboard::DashboardSpec;
pub use cluster::listener::{AdvertisedFrom, AdvertisedSpec, IpFamily, ListenerSpec, ListenerType};
pub use cluster::migrate::MigrateFromSpec;
pub use cluster::pod::{
    ExtraContainer, ExtraSecurity, ExtraVolume, Identity, ImageSpec, PodTemplate, PullPolicy,
    ResourceAmounts, ResourcesSpec,
};
pub use cluster::policy::{
    CanarySpec, DeletionPolicySpec, Expendable, MaintenanceWindow, MasterUpdate, MonitoringSpec,
    NetworkPolicySpec, OperationModeSpec, PdbSpec, PeerSpec, RetainPolicy, ScaleInPolicy,
    ScaleInSpec, UpdateStrategySpec, UpdateType, Weekday,
};
pub use cluster::proxy::{
    AutoscalingSpec, GatewayRef, GrpcRouteSpec, ProxyMode, ProxySpec, ProxyTlsSpec, TlsMode,
    TlsSecretRef,
};
pub use cluster::security::{
    AccessControl, CertificatesSpec, ClientCertificatesSpec, ClientTlsSpec, IssuerRef, LinkStage,
    SecuritySpec, SecurityStage, SecurityStatus,
};
pub use cluster::volume_sources::{ProjectedVolume, Projection, TokenProjection};
pub use cluster::{
    ConfigFiles, ControllerSpec, ControllerStorageSpec, FailoverSpec, ImageCatalogRef,
    NameServerSpec, RocketMQCluster, RocketMQClusterSpec,
};
pub use condition::{ConditionReason, ConditionType, Phase};
pub use confirmation::PendingConfirmation;
pub use consumer_group::{
    ConsumeMode, ConsumerGroup, ConsumerGroupSpec, ConsumerGroupStatus, LiteMode, LiteSpec,
    TopicLag, TopicLoss,
};
pub use cpu::{CpuError, CpuQuantity};
pub use duration::{DurationError, DurationText, LongDurationText};
pub use event::{EventKind, EventReason};
pub use group::{
    BrokerGroup, BrokerGroupSpec, BrokerGroupStatus, DrainPhase, DrainStatus, GroupSummary,
    ImpairmentStatus, LogStatus, MasterStatus, MemberRole, MemberStatus, ReadCandidate,
    ReadRouting, RoutesStatus, SafetyStatus, Transition, Trust, WaitingStatus, ZoneReads,
};
pub use manifest::{
    MANIFEST_BYTES_MAX, Manifest, ManifestError, parse_manifest, read_manifest, read_manifest_or,
    write_manifest,
};
pub use migration_status::{
    ClusterMigrationStatus, GroupMigrationPhase, GroupMigrationStatus, MigrationConsumers,
};
pub use operation::{
    Operation, OperationPhase, OperationSpec, OperationStatus, OperationType, ResetPlace,
};
pub use problem::{Field, Problem, Reason};
pub use quantity::{ByteQuantity, QuantityError};
pub use quota::{ByteRate, ConsumerGroupQuota, DefaultUserQuotaStatus, TopicQuota, UserQuota};
pub use status::{
    ControllersStatus, Endpoints, FailoverRecord, GroupCounts, NameServerStatus, NameServersStatus,
    OutsideEndpoints, ProxiesStatus, RocketMQClusterStatus, RolloutStatus, VersionStatus,
    WaitingOn,
};
pub use suggest::nearest;
pub use team::{TeamGrant, TeamStatus, team_problems};
pub use topic::{
    LeavingGroup, ManagedMode, ManagedSetting, ObjectDeletionPolicy, StoredStatus, Topic,
    TopicOrderStatus, TopicPermission, TopicSpec, TopicStatus, TopicType,
};
pub use user::{PasswordSecretRef, User, UserSpec, UserStatus, UserType};
pub use validate::{
    OLDEST_VERSION, image_version, internal_tls_conflicts, is_downgrade, is_too_old,
    owned_broker_key, owned_name_server_key, too_old_problem, validate, validate_change,
};

/// The API group of every kind.
pub const GROUP: &str = "rocketmq.rs";
/// The version in which manifests are written.
pub const VERSION: &str = "v1alpha1";
/// `apiVersion` of a manifest.
pub const API_VERSION: &str = "rocketmq.rs/v1alpha1";
