//! What shall be, with every default and override resolved.
//!
//! **Invariant:** a function of the manifest, its annotations and the programs' key tables.

use super::window::{self, Window};
use super::{Change, Consent, GroupSeen, OldServer, Storage};
use crate::build::archive::incarnation;
use crate::build::migrate;
use crate::spec::{archive_keys, ha_keys, migrate_keys};
use rmq_operator_api::keys::{
    ANNOTATION_ALLOW_DELETION, ANNOTATION_MOVE_IN_PLACE, ANNOTATION_RESUME_ROLLOUT,
    ANNOTATION_SKIP_DRAIN_CHECK,
};
use rmq_operator_api::{
    AckPolicy, AutoExpandSpec, BrokersSpec, ClusterRestoreStatus, ControllerStorageSpec,
    GroupRestoreStatus, MasterUpdate, ReadMode, RetainPolicy, RocketMQCluster, RocketMQClusterSpec,
    ScaleInPolicy, TeamGrant, UpdateType, team_problems,
};
use std::collections::{BTreeMap, BTreeSet};

/// What a change of a configuration key takes. See [`crate::spec::config_keys`].
pub type Classify<'a> = &'a dyn Fn(&str) -> crate::spec::config_keys::KeyChange;

/// What shall be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Desired {
    /// `metadata.name`.
    pub name: String,
    /// `metadata.namespace`.
    pub namespace: String,
    /// `metadata.generation`.
    pub generation: i64,
    /// Version of the programs.
    pub version: String,
    /// Version of whoever carries it out, where that is known.
    pub operator_version: Option<String>,
    /// `status.version.current`: the version that ran everywhere last.
    pub last_version: Option<String>,
    /// A server that is too old for the operator. While there is one, the cluster is left as it runs, or stopped.
    pub old_server: Option<OldServer>,
    /// Why the version or the image of the manifest is too old for the operator, if so.
    pub old_manifest: Option<String>,
    /// Why its image cannot read the controllers' state, if that is known.
    pub unreadable_state: Option<String>,
    /// The manifest cannot be carried out: nothing else of it counts while the cluster stays.
    pub faulty: bool,
    /// The NameServers.
    pub name_servers: NameServersWanted,
    /// The controllers.
    pub controllers: ControllersWanted,
    /// How many gateways run.
    pub proxies: i32,
    /// The broker groups by index.
    pub groups: BTreeMap<i32, GroupWanted>,
    /// How pods are replaced.
    pub update: UpdateWanted,
    /// How groups are removed.
    pub scale_in: ScaleInWanted,
    /// Nothing but the status is written.
    pub paused: bool,
    /// All pods are stopped.
    pub hibernated: bool,
    /// The object is being deleted.
    pub deleting: bool,
    /// A deletion waits for a word of the user.
    pub deletion_blocked: bool,
    /// Whether disks go with the cluster.
    pub delete_volumes_with_cluster: bool,
    /// Whether and from which replicas consumers read.
    pub reads: ReadsWanted,
    /// The zone that masters return to.
    pub master_zone: Option<String>,
    /// The id under which the cluster archives; none without an archive.
    pub incarnation: Option<String>,
    /// `status.restore`: which groups are or were restored.
    pub restore: Option<Box<ClusterRestoreStatus>>,
    /// The Secret that the migrating groups mount.
    pub migration_secret: Option<String>,
    /// The cluster's name in routes.
    pub cluster_name: String,
    /// The manifest for the archive. It names the running groups, so it is known only once they are observed.
    pub archive_manifest: Option<String>,
    /// Whether the spec has `defaultUserQuota`.
    pub has_default_quota: bool,
    /// `spec.teams`; none if it is invalid.
    pub teams: Option<Vec<TeamGrant>>,
}

/// The controllers that shall be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ControllersWanted {
    /// How many run: as many as shall be, and those that are about to leave.
    pub replicas: i32,
    /// How many shall be.
    pub target: i32,
    /// The volume of each.
    pub storage: Storage,
    /// Keys that they share.
    pub config: BTreeMap<String, String>,
}

/// Whether and from which replicas consumers read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadsWanted {
    /// When.
    pub mode: ReadMode,
    /// A replica that is more bytes behind is not read from.
    pub lag_bytes_max: u64,
    /// Whether consumers that name their zone read there.
    pub same_zone: bool,
}

/// The NameServers that shall be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NameServersWanted {
    /// How many run here.
    pub replicas: i32,
    /// Where brokers and clients find them, those of somebody else too. Never empty.
    pub addresses: Vec<String>,
    /// The volume of each.
    pub storage: Storage,
    /// Their live keys.
    pub live_config: BTreeMap<String, String>,
    /// Live keys that were set once, with the values that they have when nobody asks for them.
    pub managed_defaults: BTreeMap<String, String>,
}

/// A broker group that shall be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupWanted {
    /// Its name in routes.
    pub broker_name: String,
    /// Members, the master counted.
    pub members: i32,
    /// How many of them only follow: those with the highest ordinals.
    pub learners: i32,
    /// Fewest members in sync with which it takes sends, within what can run.
    pub min_in_sync: i32,
    /// Fewest members that must be left for a safe election and for sends.
    pub survivors_min: i32,
    /// Its live keys.
    pub live_config: BTreeMap<String, String>,
    /// What the live keys are that were set once and are no longer asked for.
    pub live_defaults: BTreeMap<String, String>,
    /// The volume of each member.
    pub storage: Storage,
    /// Whether `rocketmq.rs/move-in-place` lets all its moves go without a temporary member.
    pub moves_in_place: bool,
    /// Growing by itself.
    pub expand: Option<ExpandWanted>,
    /// After how many milliseconds a member on a lost node is replaced; never if none.
    pub replace_lost_after_millis: Option<i64>,
    /// Whether the master acknowledges messages that no replica has yet.
    pub acks_alone: bool,
}

/// A disk that grows by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExpandWanted {
    /// Thousandths of the disk in use at which it grows.
    pub threshold_permille: u32,
    /// By how much, bytes.
    pub step_bytes: u64,
    /// Up to which size, bytes.
    pub limit_bytes: u64,
}

/// How pods are replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateWanted {
    /// By whom.
    pub kind: UpdateType,
    /// How many groups may be disturbed at the same time.
    pub max_unavailable_groups: usize,
    /// How long the first updated pod must be healthy, milliseconds.
    pub soak_millis: i64,
    /// Whether a roll stops when an updated pod does not become healthy.
    pub auto_pause: bool,
    /// Whether a master restarts as it is, instead of after another member has taken its place.
    pub master_in_place: bool,
    /// Whether the user lets a halted roll go on.
    pub approved: bool,
    /// When working pods may be replaced; any time when empty.
    pub windows: Vec<Window>,
    /// The restart token; pods with another one are rolled under `Supervised`.
    pub restart_token: Option<String>,
}

/// How groups are removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScaleInWanted {
    /// What is waited for.
    pub policy: ScaleInPolicy,
    /// After which time draining is called late, milliseconds.
    pub timeout_millis: i64,
    /// How long nothing must have come to a closed group, milliseconds.
    pub quiet_millis: i64,
    /// Groups that are not waited for, by index.
    pub skip: BTreeSet<i32>,
    /// Whether disks of removed groups go.
    pub delete_volumes: bool,
}

impl GroupWanted {
    /// How many members may be master.
    #[must_use]
    pub const fn candidates(&self) -> i32 {
        self.members - self.learners
    }

    /// How many of the pods that are there are in sync or may come to be, as no learner does.
    #[must_use]
    pub fn may_be_in_sync(&self, seen: &GroupSeen) -> usize {
        let ordinals = seen.pods.iter().map(|pod| pod.ordinal);
        ordinals
            .filter(|at| !self.learns(*at) || seen.in_sync(*at))
            .count()
    }

    /// Whether the member with `ordinal` only follows.
    #[must_use]
    pub const fn learns(&self, ordinal: i32) -> bool {
        self.learners > 0 && ordinal >= self.candidates()
    }

    /// Whether another member may ever take the master's place.
    #[must_use]
    pub const fn has_heirs(&self, seen: &GroupSeen) -> bool {
        seen.sync.is_some() && self.candidates() > 1
    }
}

impl Desired {
    /// What the claim template of a component should ask for.
    pub(crate) fn storage(&self, component: super::Component) -> Option<&Storage> {
        match component {
            super::Component::Group(index) => Some(&self.groups.get(&index)?.storage),
            super::Component::Controllers => Some(&self.controllers.storage),
            super::Component::NameServers => Some(&self.name_servers.storage),
            super::Component::Shared | super::Component::Proxies => None,
        }
    }

    /// What `cluster` asks for. `addresses` are those of its NameServers; `broker` and
    /// `name_server` say what a change of a key takes; `defaults` are the live keys' own values, and
    /// `replication` those that follow from the manifest's other fields.
    #[must_use]
    pub fn of(
        cluster: &RocketMQCluster,
        addresses: Vec<String>,
        broker: Classify<'_>,
        name_server: Classify<'_>,
        defaults: &BTreeMap<String, String>,
        replication: &BTreeMap<String, String>,
    ) -> Self {
        let spec = &cluster.spec;
        let annotation = |key: &str| {
            let all = cluster.metadata.annotations.as_ref();
            all.and_then(|all| all.get(key)).map(String::as_str)
        };
        let name = cluster.metadata.name.clone().unwrap_or_default();
        let deleting = cluster.metadata.deletion_timestamp.is_some();
        let allowed = annotation(ANNOTATION_ALLOW_DELETION) == Some(name.as_str())
            || Consent::of_cluster(cluster).approves(&Change::DeleteCluster);
        let groups = (0..spec.brokers.groups)
            .map(|index| {
                let mut wanted = group(cluster, index, broker, defaults);
                wanted.live_config.extend(replication.clone());
                (index, wanted)
            })
            .collect();
        Self {
            name_servers: name_servers(spec, addresses, name_server),
            controllers: controllers(spec),
            proxies: spec
                .proxy
                .as_ref()
                .filter(|proxy| !spec.operation.hibernated && !proxy.is_local())
                .map_or(0, |proxy| proxy.replicas),
            groups,
            update: UpdateWanted {
                kind: spec.update_strategy.kind,
                max_unavailable_groups: usize::try_from(
                    spec.update_strategy.max_unavailable_groups,
                )
                .unwrap_or(1)
                .max(1),
                soak_millis: whole_millis(spec.update_strategy.canary.soak.get()),
                auto_pause: spec.update_strategy.auto_pause_on_degraded,
                master_in_place: spec.update_strategy.master_update == MasterUpdate::InPlace,
                approved: annotation(ANNOTATION_RESUME_ROLLOUT) == Some("true"),
                windows: window::windows(&spec.operation.maintenance_windows),
                restart_token: cluster.restart_token(),
            },
            scale_in: ScaleInWanted {
                policy: spec.scale_in.policy,
                quiet_millis: whole_millis(spec.scale_in.quiet_period.get()),
                timeout_millis: whole_millis(spec.scale_in.timeout.get()),
                skip: skipped(annotation(ANNOTATION_SKIP_DRAIN_CHECK), &spec.brokers),
                delete_volumes: spec.brokers.storage.retain_policy == RetainPolicy::Delete,
            },
            generation: cluster.metadata.generation.unwrap_or_default(),
            version: spec.version.clone(),
            operator_version: None,
            last_version: cluster
                .status
                .as_ref()
                .and_then(|status| status.version.as_ref()?.current.clone()),
            old_server: None,
            old_manifest: None,
            unreadable_state: None,
            faulty: false,
            paused: cluster.is_paused(),
            hibernated: spec.operation.hibernated,
            deleting,
            deletion_blocked: deleting && spec.deletion_policy.protect && !allowed,
            delete_volumes_with_cluster: spec.deletion_policy.pvc == RetainPolicy::Delete,
            reads: ReadsWanted {
                mode: spec.brokers.read_from_replica.mode,
                lag_bytes_max: spec.brokers.read_from_replica.max_lag.bytes(),
                same_zone: spec.brokers.read_from_replica.prefer_same_zone == Some(true),
            },
            master_zone: spec.brokers.placement.master_zone.clone(),
            incarnation: spec.archive.as_ref().map(|_| incarnation(cluster)),
            restore: cluster.status.as_ref().and_then(|it| it.restore.clone()),
            cluster_name: cluster.cluster_name().to_owned(),
            archive_manifest: None,
            has_default_quota: spec.default_user_quota.is_some(),
            teams: team_problems(cluster)
                .is_empty()
                .then(|| spec.teams.clone()),
            migration_secret: migrate::secret(cluster).map(str::to_owned),
            name,
            namespace: (cluster.metadata.namespace.as_deref().unwrap_or("default")).to_owned(),
        }
    }

    /// The record of group `index`, if it gets or got its data from an archive.
    #[must_use]
    pub fn restored(&self, index: i32) -> Option<&GroupRestoreStatus> {
        let name = &self.groups.get(&index)?.broker_name;
        self.restore.as_ref()?.group(name)
    }

    /// Whether group `index` is still being restored, or follows as a standby.
    #[must_use]
    pub fn restores(&self, index: i32) -> bool {
        let group = self.restored(index);
        group.is_some_and(|group| group.completed_at.is_none())
    }

    /// The brokers' delay applies to controllers and NameServers too.
    #[must_use]
    pub fn replace_lost_after_millis(&self) -> Option<i64> {
        self.groups.values().next()?.replace_lost_after_millis
    }

    /// Whether the cluster is a standby that is not promoted.
    #[must_use]
    pub fn stands_by(&self) -> bool {
        let record = self.restore.as_ref();
        record.is_some_and(|it| it.standby && it.promotion.is_none())
    }

    /// Whether the cluster is being deleted and nothing protects it.
    #[must_use]
    pub const fn is_let_go(&self) -> bool {
        self.deleting && !self.deletion_blocked
    }

    /// Whether the manifest stops a cluster that is too old, which is the only change that such a cluster gets.
    #[must_use]
    pub const fn stops_old_servers(&self) -> bool {
        self.old_server.is_some() && self.hibernated && !self.faulty
    }

    /// Whether the NameServers' lists of expected groups are kept current.
    #[must_use]
    pub const fn updates_rosters(&self) -> bool {
        !self.paused && !self.faulty && !self.hibernated
    }

    /// The grants to put in force; none while those in the status stay as they are.
    #[must_use]
    pub fn grants(&self) -> Option<&[TeamGrant]> {
        let applies = !self.paused && !self.is_let_go();
        self.teams.as_deref().filter(|_| applies)
    }

    /// The list that brokers get, in the form they take.
    #[must_use]
    pub fn name_server_list(&self) -> String {
        self.name_servers.addresses.join(";")
    }
}

impl From<ControllerStorageSpec> for Storage {
    fn from(ControllerStorageSpec { class, size, .. }: ControllerStorageSpec) -> Self {
        let bytes = size.bytes();
        Self { class, bytes }
    }
}

fn name_servers(
    spec: &RocketMQClusterSpec,
    addresses: Vec<String>,
    classify: Classify<'_>,
) -> NameServersWanted {
    NameServersWanted {
        replicas: if spec.operation.hibernated {
            0
        } else {
            spec.own_name_servers()
        },
        addresses,
        live_config: live(&spec.name_server.config, classify),
        managed_defaults: BTreeMap::new(),
        storage: spec
            .name_server
            .storage
            .clone()
            .map(Storage::from)
            .unwrap_or_default(),
    }
}

fn controllers(spec: &RocketMQClusterSpec) -> ControllersWanted {
    let replicas = ha_keys::controllers(spec);
    let storage = spec.controller.as_ref().map(|it| it.storage.clone());
    let keys = ha_keys::controller(spec).into_iter();
    let config = keys.map(|(key, value)| (key.to_owned(), value));
    ControllersWanted {
        replicas: if spec.operation.hibernated {
            0
        } else {
            replicas
        },
        target: replicas,
        storage: storage.unwrap_or_default().into(),
        config: config.filter(|_| replicas > 0).collect(),
    }
}

fn group(
    cluster: &RocketMQCluster,
    index: i32,
    classify: Classify<'_>,
    defaults: &BTreeMap<String, String>,
) -> GroupWanted {
    let brokers = &cluster.spec.brokers;
    let members = ha_keys::members(&cluster.spec);
    let in_place = kube::ResourceExt::annotations(cluster).get(ANNOTATION_MOVE_IN_PLACE);
    // Brokers archive until they restart, and a default window that is shorter would delete objects.
    let mut live_defaults = defaults.clone();
    live_defaults.retain(|key, _| !archive_keys::LIVE.contains(&key.as_str()));
    if cluster.spec.archive.is_none() {
        live_defaults.remove(archive_keys::RETENTION);
    }
    let mut live_config = live(&brokers.config_of(index), classify);
    let of_migration = migrate_keys::live(&cluster.spec, index).into_iter();
    live_config.extend(of_migration.map(|(key, value)| (key.to_owned(), value)));
    GroupWanted {
        broker_name: brokers.broker_name(index),
        members,
        learners: brokers.learners_per_group.max(0),
        min_in_sync: brokers.replication.min_in_sync.clamp(1, members.max(1)),
        survivors_min: ha_keys::survivors_min(&cluster.spec),
        live_config,
        live_defaults,
        replace_lost_after_millis: brokers
            .replace_on_lost_node_after
            .as_ref()
            .map(|after| whole_millis(after.get())),
        acks_alone: brokers.replication.ack == AckPolicy::Async,
        storage: Storage {
            class: brokers.storage.class.clone(),
            bytes: brokers.storage_size(index).bytes(),
        },
        moves_in_place: brokers.replicas_per_group > 0 && in_place.is_some_and(|it| it == "true"),
        expand: brokers.storage.auto_expand.as_ref().map(expand),
    }
}

fn expand(spec: &AutoExpandSpec) -> ExpandWanted {
    ExpandWanted {
        threshold_permille: u32::try_from(spec.threshold_percent).unwrap_or(100) * 10,
        step_bytes: spec.step.bytes(),
        limit_bytes: spec.limit.bytes(),
    }
}

fn live(config: &BTreeMap<String, String>, classify: Classify<'_>) -> BTreeMap<String, String> {
    config
        .iter()
        .filter(|(key, _)| classify(key) == crate::spec::config_keys::KeyChange::Live)
        .map(|(key, value)| (key.clone(), value.trim().to_owned()))
        .collect()
}

/// Broker names, separated by commas, as indexes.
fn skipped(text: Option<&str>, brokers: &BrokersSpec) -> BTreeSet<i32> {
    text.unwrap_or_default()
        .split(',')
        .filter_map(|name| brokers.index_of(name.trim()))
        .collect()
}

fn whole_millis(duration: std::time::Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
