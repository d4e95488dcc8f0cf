//! One look at a cluster: objects, pods, disks, and what brokers and NameServers say.
//!
//! **Invariant:** an absent fact is told apart from an empty one. A plan made from an [`Observed`]
//! whose `fresh` is false takes no disruptive step.

use super::{Backlog, PodSeen, VolumeSeen};
use crate::build::config::PERMISSION_NEW;
use rmq_admin::{ControllerReport, Quorum, QuorumEvidence, ReplicaLag, Risk, Stance};
use rmq_operator_api::{DrainPhase, LogStatus, OutsideEndpoints};
use rmq_protocol::body::{LogTrust, MemberLog, WaitCause, Waiting};
use rmq_types::{Timestamp, health::Impairment};
use std::collections::{BTreeMap, BTreeSet};

/// What somebody said when asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer<T> {
    /// It was asked and answered.
    Known(T),
    /// It could not be asked, or did not answer; the text says why.
    Unknown(String),
}

impl<T> Answer<T> {
    /// The answer, if there is one.
    #[must_use]
    pub const fn known(&self) -> Option<&T> {
        match self {
            Self::Known(value) => Some(value),
            Self::Unknown(_) => None,
        }
    }
}

/// One look at a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observed {
    /// Whether every cache had synced, so that what is absent here is absent.
    pub fresh: bool,
    /// The `RocketMQCluster` itself.
    pub cluster: ClusterSeen,
    /// The NameServers.
    pub name_servers: NameServersSeen,
    /// The controllers.
    pub controllers: ControllersSeen,
    /// The gateways of gRPC clients.
    pub proxies: ProxiesSeen,
    /// Where clients outside Kubernetes begin, as far as Kubernetes has given addresses.
    pub outside: OutsideEndpoints,
    /// The same for each additional listener, by its name.
    pub listeners: BTreeMap<String, OutsideEndpoints>,
    /// TLS and access control.
    pub security: super::SecuritySeen,
    /// The archive and the restore.
    pub archive: super::ArchiveSeen,
    /// The migration, besides what each group says.
    pub migration: super::MigrationSeen,
    /// Records and accounts.
    pub upkeep: super::UpkeepSeen,
    /// The broker groups that exist in any form, by index.
    pub groups: BTreeMap<i32, GroupSeen>,
}

/// The `RocketMQCluster` object and what all parts share.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterSeen {
    /// `metadata.uid`.
    pub uid: String,
    /// The changes that its tokens approve.
    pub consent: super::Consent,
    /// Whether our finalizer is on it.
    pub has_finalizer: bool,
    /// Whether its namespace is being deleted. That is checked only while its own deletion is blocked.
    pub namespace_terminating: bool,
    /// Disks of controllers and NameServers.
    pub volumes: Vec<VolumeSeen>,
    /// PVCs that were never drained and that no group serves, each after the index of its group.
    pub undrained_volumes: BTreeSet<(i32, String)>,
    /// What a new pod of each component would lack.
    pub lacks: BTreeMap<super::Component, Vec<super::Lack>>,
    /// Kinds that the manifest needs and this Kubernetes does not have.
    pub missing_kinds: Vec<String>,
    /// Services whose load balancers have no address, each after its group if it has one.
    pub pending_balancers: BTreeSet<(Option<i32>, String)>,
    /// Whether brokers tell clients what their load balancers were given.
    pub tells_balancers: bool,
    /// The objects of no part: ServiceAccounts, policies.
    pub objects: ObjectsState,
}

/// The objects of a part compared with what is built for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObjectsState {
    /// Some are not there.
    #[default]
    Missing,
    /// All are there and some differ.
    Differ,
    /// Those that can be built are as they shall be; the others need an address that is not given yet.
    Waiting,
    /// All are there as they are built.
    Same,
}

impl ObjectsState {
    /// Whether applying them would write something.
    #[must_use]
    pub const fn needs_apply(self) -> bool {
        matches!(self, Self::Missing | Self::Differ)
    }
}

/// The NameServers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NameServersSeen {
    /// Their objects.
    pub objects: ObjectsState,
    /// Their StatefulSet.
    pub set: Option<SetSeen>,
    /// Their pods.
    pub pods: Vec<PodSeen>,
    /// What each of them says, by address; those of somebody else too.
    pub views: BTreeMap<String, Answer<NameServerView>>,
    /// The UID of a replaced pod whose successor lacks the KV entries.
    pub replaced: Option<String>,
}

impl NameServersSeen {
    /// Whether a NameServer's pod is ready and the NameServer has not failed to respond.
    #[must_use]
    pub fn responds(&self, pod: &PodSeen) -> bool {
        let mut silent = self.views.iter().filter(|(_, view)| view.known().is_none());
        pod.is_healthy() && !silent.any(|(address, _)| address.split('.').next() == Some(&pod.name))
    }

    /// The pods for which [`Self::responds`] holds.
    pub fn responding(&self) -> impl Iterator<Item = &PodSeen> {
        self.pods.iter().filter(|pod| self.responds(pod))
    }
}

/// What one NameServer says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NameServerView {
    /// Registered brokers: name to id to address.
    pub brokers: BTreeMap<String, BTreeMap<i64, String>>,
    /// Broker names that other clusters have there, with the cluster of each.
    pub foreign: BTreeMap<String, String>,
    /// Its configuration.
    pub config: BTreeMap<String, String>,
}

/// The controllers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ControllersSeen {
    /// Their objects.
    pub objects: ObjectsState,
    /// Their StatefulSet.
    pub set: Option<SetSeen>,
    /// Their pods.
    pub pods: Vec<PodSeen>,
    /// Which pod each of them takes for the leader, by the ordinal of its own.
    pub views: BTreeMap<i32, Answer<Option<i32>>>,
    /// Ordinals of those that started with an empty volume, and have not caught up yet.
    pub emptied: BTreeSet<i32>,
    /// Ordinals of those that belong to the group, as the leader says; empty when nobody does.
    pub members: BTreeSet<i32>,
    /// The term in which the leader leads.
    pub term: Option<i64>,
    /// The configuration that they share; none when nobody leads.
    pub config: Option<BTreeMap<String, String>>,
}

impl ControllersSeen {
    /// Whether a controller's pod is ready and the controller has not failed to respond.
    #[must_use]
    pub fn responds(&self, pod: &PodSeen) -> bool {
        pod.is_healthy() && !matches!(self.views.get(&pod.ordinal), Some(Answer::Unknown(_)))
    }

    /// The pods for which [`Self::responds`] holds.
    pub fn responding(&self) -> impl Iterator<Item = &PodSeen> {
        self.pods.iter().filter(|pod| self.responds(pod))
    }

    /// The controllers as a whole: the members, or `wanted` controllers while nobody says who the members are.
    #[must_use]
    pub fn quorum(&self, wanted: i32) -> Quorum {
        let stance = |ordinal| match self.views.get(&ordinal).and_then(Answer::known) {
            None => Stance::Silent,
            Some(None) if self.emptied.contains(&ordinal) => Stance::Emptied,
            Some(None) => Stance::Undecided,
            Some(Some(leader)) if *leader == ordinal => Stance::Leads,
            Some(Some(leader)) => Stance::Follows(self.name(*leader)),
        };
        let mut ordinals = self.members.clone();
        let size = match ordinals.len() {
            0 if wanted <= 0 && self.views.is_empty() => 0,
            0 => wanted.max(1) as usize,
            members => members,
        };
        if ordinals.is_empty() {
            ordinals.extend((0..wanted).chain(self.views.keys().copied()));
        }
        // A controller that is being removed may still lead.
        let asked = self.views.keys().copied();
        ordinals.extend(asked.filter(|ordinal| stance(*ordinal) == Stance::Leads));
        let report = |ordinal| ControllerReport {
            name: self.name(ordinal),
            stance: stance(ordinal),
        };
        let reports: Vec<_> = ordinals.into_iter().map(report).collect();
        Quorum::judge(&reports, size, QuorumEvidence::default())
    }

    /// Ordinal of the leader of [`Self::quorum`].
    #[must_use]
    pub fn leader(&self, wanted: i32) -> Option<i32> {
        let leader = self.quorum(wanted).leader?;
        let mut ordinals = self.views.keys().copied();
        ordinals.find(|ordinal| self.name(*ordinal) == leader)
    }

    fn name(&self, ordinal: i32) -> String {
        match self.pods.iter().find(|pod| pod.ordinal == ordinal) {
            Some(pod) => format!("pod {}", pod.name),
            None => format!("the pod with ordinal {ordinal}"),
        }
    }
}

/// The gateways of gRPC clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxiesSeen {
    /// Their objects.
    pub objects: ObjectsState,
    /// Whether their Deployment is there.
    pub exists: bool,
    /// Ready pods.
    pub ready: i32,
    /// Their pods.
    pub pods: Vec<PodSeen>,
    /// Why Kubernetes makes no more of them, in its words.
    pub refused: Option<String>,
}

/// A StatefulSet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SetSeen {
    /// `metadata.uid`.
    pub uid: String,
    /// `spec.replicas`.
    pub replicas: i32,
    /// `status.updateRevision`, once its controller has seen the newest template.
    pub update_revision: Option<String>,
    /// The earlier revision that it creates pods from, while the newest has halted a rollout.
    pub fallback: Option<String>,
    /// When it was created.
    pub created_at: Timestamp,
    /// Its claim template, as the operator sent it.
    pub storage: super::Storage,
    /// Its claim template, if admission has changed that.
    pub admitted: Option<super::Storage>,
    /// Why there can be no volume of the class that the manifest has changed to.
    pub class_problem: Option<String>,
    /// Whether it is being deleted.
    pub deleting: bool,
    /// Why Kubernetes does not make a pod that it lacks, in its words.
    pub refused: Option<String>,
    /// Whether that is only because the pod's former PVC was still being deleted.
    pub awaits_claim_deletion: bool,
}

impl SetSeen {
    /// Whether fewer pods are there than the set shall have.
    #[must_use]
    pub fn lacks_pods(&self, pods: &[PodSeen]) -> bool {
        pods.len() < self.replicas.max(0) as usize
    }
}

/// One broker group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupSeen {
    /// Its name in routes.
    pub broker_name: String,
    /// Its objects, the `BrokerGroup` among them. Those of a group that is drained are compared with
    /// what is built for a drained one.
    pub objects: ObjectsState,
    /// Whether clients are to send to it no more, although it stays (annotation of the `BrokerGroup`).
    pub cordoned: bool,
    /// A `Topic` that names this group, which is to go, and none that stays.
    pub last_home_of: Option<String>,
    /// Whether its `BrokerGroup` or its set is there; what else is left after them goes by itself.
    pub has_objects: bool,
    /// Its StatefulSet.
    pub set: Option<SetSeen>,
    /// Members that its set would have if its objects were applied now.
    pub members_next: Option<i32>,
    /// The minimum in force, which its files and its members are to have; none without controllers.
    pub minimum: Option<crate::spec::ha_keys::Minimum>,
    /// The extra member of a move.
    pub temporary: Option<super::Temporary>,
    /// Its pods.
    pub pods: Vec<PodSeen>,
    /// Its disks by the pod's ordinal.
    pub volumes: BTreeMap<i32, VolumeSeen>,
    /// What its brokers say by the pod's ordinal.
    pub brokers: BTreeMap<i32, Answer<BrokerSeen>>,
    /// The ids of the brokers that do not respond, by ordinal, where the controllers know their addresses.
    pub silent_ids: BTreeMap<i32, i64>,
    /// What it still holds, while it is drained.
    pub backlog: Option<Answer<Backlog>>,
    /// What the controllers say; none without controllers.
    pub sync: Option<SyncStateSeen>,
    /// Its migration; none unless it is one of those that `spec.migrateFrom` applies to.
    pub migration: Option<super::GroupMigrationSeen>,
    /// Ordinals whose volumes hold confirmed messages that the master lacks, as last reported.
    pub diverged: BTreeSet<i32>,
    /// `BrokerGroup.status.opened`: it may have taken sends.
    pub opened: bool,
    /// Whether its status has never called it writable.
    pub being_made: bool,
    /// Whether an undrained volume may have taken sends that `opened` does not know of: it says so itself, or it is
    /// older than its `BrokerGroup`, or there is none.
    pub older_disks: bool,
    /// `BrokerGroup.status.managedKeys`: live keys that the operator has set.
    pub managed_keys: BTreeSet<String>,
    /// `BrokerGroup.status.drain.phase`.
    pub drain_phase: Option<DrainPhase>,
    /// `BrokerGroup.status.drain.since`.
    pub drain_since: Option<Timestamp>,
    /// `BrokerGroup.status.drain.closedAt`.
    pub closed_at: Option<Timestamp>,
}

/// What a broker says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerSeen {
    /// Its id in the group: 0 without controllers, else the one that they gave it. [`NO_ID`] until
    /// then.
    pub broker_id: i64,
    /// The id that it reports itself, once the controllers have given it one.
    pub own_id: Option<i64>,
    /// The ids in sync as it reports them, while it is a master that takes sends.
    pub serving_set: Option<BTreeSet<i64>>,
    /// What it reports of damage and of its volume.
    pub store: LogStatus,
    /// The address it registers.
    pub address: String,
    /// The address it should register.
    pub intended_address: Option<String>,
    /// Whether it advertises a ClusterIP, to clients or to replicas, that no Service has.
    pub has_dead_address: bool,
    /// The version of its binary, if it reports one.
    pub version: Option<String>,
    /// The commit of its binary, if it reports one.
    pub commit: Option<String>,
    /// The keys in force.
    pub config: BTreeMap<String, String>,
    /// Its topics and consumer groups without the system's own, as [`rmq_admin::MetadataHashes`] gives
    /// them; none when they could not be read. Only one member of a group is asked: its master, if it has one.
    pub metadata: Option<BTreeMap<u64, Option<u64>>>,
    /// Topics of which a master holds messages beyond their read queues.
    pub hidden_topics: Vec<String>,
    /// Set if it has reached its bound on stored state.
    pub state_warning: Option<String>,
    /// Live keys that it refused, with the values.
    pub rejected: BTreeMap<String, String>,
    /// End of its log, bytes.
    pub max_offset: i64,
    /// Part of its disk in use, thousandths.
    pub disk_used_permille: u32,
    /// Whether it has read its files and serves.
    pub recovered: bool,
    /// Whether it takes no sends although it may: it has no lease, or no role.
    pub fenced: bool,
    /// Whether its store takes no messages: the disk is full, or a write failed.
    pub store_closed: bool,
    /// Whether clients may still take it for the master, so that it forwards their requests.
    pub serves_old_routes: bool,
    /// What a master says of its replicas, by broker id; empty when it does not say.
    pub replicas: BTreeMap<i64, ReplicaLag>,
    /// Why it should not be restarted now.
    pub risks: Vec<Risk>,
}

/// What the controllers say of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SyncStateSeen {
    /// Whether a majority of controllers agrees.
    pub quorum: bool,
    /// Broker id of the master.
    pub master: Option<i64>,
    /// Epoch of the master.
    pub epoch: i64,
    /// Broker ids of the members in sync.
    pub in_sync: BTreeSet<i64>,
    /// Epoch of that set.
    pub set_epoch: i64,
    /// Every member that the controllers know, by broker id.
    pub members: BTreeMap<i64, MemberKnown>,
    /// The last elections, oldest first.
    pub elections: Vec<ElectionSeen>,
    /// Why they elect no master.
    pub waiting: Option<Waiting>,
    /// When they rebuilt their record of the group from its members.
    pub rebuilt_at: Option<Timestamp>,
    /// The latest epoch whose election may have lost acknowledged messages.
    pub lossy_epoch: Option<i64>,
}

/// A member as the controllers know it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberKnown {
    /// Where it listens.
    pub address: String,
    /// Whether they heard of it lately.
    pub alive: bool,
    /// What it last reported about its log, while it is running.
    pub log: Option<MemberLog>,
    /// Whether another id has registered at its address since.
    pub replaced: bool,
}

/// An election that was held.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ElectionSeen {
    /// When.
    pub at: Timestamp,
    /// The epoch that began.
    pub epoch: i64,
    /// Broker id of the master; none if nobody could be elected.
    pub master: Option<i64>,
    /// Asked for while the master before it counted as alive: a switchover, not a failover.
    pub planned: bool,
    /// What was wrong with the master before it, if that was replaced while it ran.
    pub cause: Option<Impairment>,
}

/// Broker id of a member that has none yet.
pub const NO_ID: i64 = -1;

/// Part of a disk in use, thousandths, from which it is called full.
pub const DISK_FULL_PERMILLE: u32 = 900;
/// The permission bit that lets clients send.
pub const PERMISSION_WRITE: i32 = 2;
/// `brokerPermission`: 4 reads, 2 writes.
pub const KEY_PERMISSION: &str = "brokerPermission";
/// `namesrvAddr`: NameServers, separated by semicolons.
pub const KEY_NAME_SERVERS: &str = "namesrvAddr";

impl Observed {
    /// The volumes of all servers.
    pub fn volumes(&self) -> impl Iterator<Item = &VolumeSeen> {
        let of_brokers = self.groups.values().flat_map(|it| it.volumes.values());
        of_brokers.chain(&self.cluster.volumes)
    }

    /// Whether some group took sends once: the cluster is not made for the first time.
    #[must_use]
    pub fn opened_once(&self) -> bool {
        self.groups
            .values()
            .any(|group| group.opened || group.known_brokers().any(|(_, b)| b.takes_sends()))
    }

    /// Whether some broker gave no answer: no watch tells when it gives one again.
    #[must_use]
    pub fn has_silent_broker(&self) -> bool {
        let mut answers = self
            .groups
            .values()
            .flat_map(|group| group.brokers.values());
        answers.any(|answer| answer.known().is_none())
    }

    /// Whether Kubernetes has yet to read the newest template of some set: until then nobody can say
    /// which pods are outdated.
    #[must_use]
    pub fn has_unread_template(&self) -> bool {
        let sets = self.groups.values().map(|group| group.set.as_ref());
        sets.chain([
            self.name_servers.set.as_ref(),
            self.controllers.set.as_ref(),
        ])
        .flatten()
        .any(|set| !set.deleting && set.update_revision.is_none())
    }
}

impl SyncStateSeen {
    /// Whether the controllers have found that they cannot elect a member safely now.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        let waiting = self.waiting.as_ref();
        waiting.is_some_and(|waiting| waiting.cause != WaitCause::Electing)
    }

    /// The id of the member that listens at `address`: the newest, for an emptied disk makes a new
    /// member at an old address.
    #[must_use]
    pub fn id_at(&self, address: &str) -> Option<i64> {
        let mut newest_first = self.members.iter().rev();
        let found = newest_first.find(|(_, member)| member.address == address);
        found.map(|(id, _)| *id)
    }
}

impl BrokerSeen {
    /// Whether clients may send to it.
    #[must_use]
    pub fn takes_sends(&self) -> bool {
        self.permission() & PERMISSION_WRITE != 0
    }

    /// Whether clients may neither send to it nor read from it.
    #[must_use]
    pub fn is_shut(&self) -> bool {
        self.permission() == 0
    }

    fn permission(&self) -> i32 {
        let said = self.config.get(KEY_PERMISSION);
        said.and_then(|text| text.trim().parse().ok()).unwrap_or(6)
    }

    /// The NameServers it registers at.
    #[must_use]
    pub fn name_servers(&self) -> BTreeSet<&str> {
        self.config
            .get(KEY_NAME_SERVERS)
            .map(String::as_str)
            .unwrap_or_default()
            .split(';')
            .map(str::trim)
            .filter(|address| !address.is_empty())
            .collect()
    }
}

impl GroupSeen {
    /// What the broker of pod `ordinal` says.
    #[must_use]
    pub fn broker(&self, ordinal: i32) -> Option<&BrokerSeen> {
        self.brokers.get(&ordinal).and_then(Answer::known)
    }

    /// The brokers that answered, with their ordinals.
    pub fn known_brokers(&self) -> impl Iterator<Item = (i32, &BrokerSeen)> {
        self.brokers
            .iter()
            .filter_map(|(ordinal, answer)| Some((*ordinal, answer.known()?)))
    }

    /// The pod with `ordinal`.
    #[must_use]
    pub fn pod(&self, ordinal: i32) -> Option<&PodSeen> {
        self.pods.iter().find(|pod| pod.ordinal == ordinal)
    }

    /// The member that could be master instead of the one that is: it has everything, is in service on
    /// a node that stays, and passes `fits`. Of several the healthiest, then the one with the longest log,
    /// then the lowest ordinal.
    pub fn successor(&self, fits: impl Fn(&PodSeen) -> bool) -> Option<&PodSeen> {
        let master = self.master();
        self.pods
            .iter()
            .filter(|pod| Some(pod.ordinal) != master && pod.is_healthy() && !pod.node_closed)
            .filter(|pod| !pod.fence_asked && !self.is_hung(pod.ordinal))
            .filter(|pod| self.in_sync(pod.ordinal) && fits(pod))
            .min_by_key(|pod| {
                let end = self
                    .broker(pod.ordinal)
                    .map_or(0, |broker| broker.max_offset);
                let is_impaired = self.impairment(pod.ordinal).is_some();
                let was_slow = self.left_for_slowness_at(pod.ordinal).is_some();
                (is_impaired, was_slow, std::cmp::Reverse(end), pod.ordinal)
            })
    }

    /// Ordinal of the master: what the controllers say, else the member with id 0.
    #[must_use]
    pub fn master(&self) -> Option<i32> {
        let id = match &self.sync {
            Some(sync) => sync.master?,
            None => 0,
        };
        self.known_brokers()
            .find(|(_, broker)| broker.broker_id == id)
            .map(|(ordinal, _)| ordinal)
    }

    /// Whether clients can send: a master that answers, serves and may be sent to.
    #[must_use]
    pub fn is_writable(&self) -> bool {
        self.master()
            .filter(|ordinal| !self.is_fenced(*ordinal) && !self.follows())
            .and_then(|ordinal| self.broker(ordinal))
            .is_some_and(|broker| {
                broker.recovered && broker.takes_sends() && !broker.fenced && !broker.store_closed
            })
    }

    /// Whether it took sends on the disk that its master has now: then somebody may have chosen other
    /// settings for its topics and consumer groups than for those of other groups.
    #[must_use]
    pub fn has_own_settings(&self) -> bool {
        let master = self.master().and_then(|ordinal| self.broker(ordinal));
        self.opened && master.is_some_and(|master| master.permission() != PERMISSION_NEW)
    }

    /// Whether producers may still send to it: like Java's, a closed broker takes sends that come by a route
    /// from before. They have ended when nothing came for `quiet_millis` after it was closed.
    #[must_use]
    pub fn may_get_sends(&self, now: Timestamp, quiet_millis: i64) -> bool {
        let backlog = self.backlog.as_ref().and_then(Answer::known);
        let newest = backlog.and_then(|backlog| backlog.newest_at);
        let closed = self.closed_at.unwrap_or(now);
        now.since(newest.map_or(closed, |newest| newest.max(closed)))
            .max(0)
            < quiet_millis
    }

    /// Whether clients can read.
    #[must_use]
    pub fn is_readable(&self) -> bool {
        self.brokers
            .keys()
            .any(|ordinal| self.serves_reads(*ordinal))
    }

    /// Whether member `ordinal` answers pulls.
    #[must_use]
    pub fn serves_reads(&self, ordinal: i32) -> bool {
        self.broker(ordinal).is_some_and(|broker| broker.recovered)
            && !self.is_fenced(ordinal)
            && !self.stays_out(ordinal)
            && !self.follows()
    }

    /// Whether somebody took member `ordinal` out of service; a master is in service until it is shut or
    /// no NameServer has it.
    #[must_use]
    pub fn is_fenced(&self, ordinal: i32) -> bool {
        let serves = self.master() == Some(ordinal)
            && self
                .broker(ordinal)
                .is_some_and(|broker| !broker.is_shut() && !broker.name_servers().is_empty());
        self.pod(ordinal).is_some_and(|pod| pod.fence_asked) && !serves
    }

    /// Whether member `ordinal` has what its master has. Without controllers the only member has.
    #[must_use]
    pub fn in_sync(&self, ordinal: i32) -> bool {
        match (&self.sync, self.broker(ordinal)) {
            (Some(sync), Some(broker)) => {
                sync.in_sync.contains(&broker.broker_id) && !self.stays_out(ordinal)
            }
            (None, Some(broker)) => broker.broker_id == 0,
            (_, None) => false,
        }
    }

    /// What the controllers report about the log of member `ordinal`.
    #[must_use]
    pub fn log(&self, ordinal: i32) -> Option<MemberLog> {
        let members = &self.sync.as_ref()?.members;
        members.get(&self.broker(ordinal)?.broker_id)?.log
    }

    /// Whether member `ordinal` refuses to follow the master: its log has diverged, or is foreign.
    #[must_use]
    pub fn stays_out(&self, ordinal: i32) -> bool {
        let log = self.log(ordinal);
        self.diverged.contains(&ordinal) || log.is_some_and(|log| log.trust == LogTrust::Foreign)
    }

    /// Whether a forced election of member `ordinal` settles a divergence: it keeps the present master,
    /// or prefers a member that stays out.
    #[must_use]
    pub fn settles_divergence(&self, ordinal: i32) -> bool {
        self.stays_out(ordinal) || (!self.diverged.is_empty() && self.master() == Some(ordinal))
    }

    /// Members besides `ordinal` that have everything; none where nobody can say who has.
    #[must_use]
    pub fn others_in_sync(&self, ordinal: i32) -> usize {
        let others = self.pods.iter().filter(|pod| pod.ordinal != ordinal);
        let whole = others.filter(|pod| self.sync.is_some() && self.in_sync(pod.ordinal));
        whole.count()
    }

    /// Whether the pod of member `ordinal` may be deleted without its node's confirmation: the node is lost, the
    /// broker is silent, and the controllers' epochs keep it from writing should it still run.
    #[must_use]
    pub fn is_abandoned(&self, ordinal: i32) -> bool {
        let lost_since = self
            .pod(ordinal)
            .and_then(|pod| pod.lost_node.as_ref()?.since);
        lost_since.is_some() && self.sync.is_some() && self.broker(ordinal).is_none()
    }

    /// Whether the disk of member `ordinal` was deleted: it is there until the pod ends.
    #[must_use]
    pub fn disk_goes(&self, ordinal: i32) -> bool {
        let volume = self.volumes.get(&ordinal);
        volume.is_some_and(|volume| volume.deleting)
    }

    /// Whether it was writable once, so that it is broken when it is not.
    #[must_use]
    pub const fn has_served(&self) -> bool {
        self.opened && !self.being_made
    }

    /// Whether it never took a message for sure: one whose past nobody knows counts as used.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        let mut brokers = self.known_brokers();
        !self.opened && !self.older_disks && !brokers.any(|(_, broker)| broker.takes_sends())
    }

    /// Whether its set still is, and runs or shall run.
    #[must_use]
    pub fn has_set(&self) -> bool {
        self.set.as_ref().is_some_and(|set| !set.deleting)
    }

    /// Whether the removal of the group has come to where its pods may go.
    #[must_use]
    pub fn is_marked_drained(&self) -> bool {
        self.drain_phase
            .is_some_and(|phase| phase >= DrainPhase::Drained)
    }

    /// Members that are not ready, with what is missing entirely. A temporary one is not missed.
    #[must_use]
    pub fn unready(&self) -> usize {
        let wanted = self.set.as_ref().map_or(0, |set| set.replicas.max(0)) as usize;
        let ready = self.pods.iter().filter(|pod| pod.is_healthy()).count();
        let extra = self.temporary_ordinal().and_then(|at| self.pod(at));
        wanted.saturating_sub(ready + usize::from(extra.is_some_and(|pod| !pod.is_healthy())))
    }
}
