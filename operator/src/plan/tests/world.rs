//! A cluster that obeys steps: what Kubernetes, brokers and NameServers would do, in a few lines.
//!
//! **Invariant:** the world never looks at a plan or a guard; it only carries out single steps and
//! says afterwards what can be observed.

mod fallback;
mod losses;

use super::replication::{Replication, address};
use crate::build::config::PERMISSION_NEW;
use crate::model::observed::{KEY_NAME_SERVERS, KEY_PERMISSION};
use crate::model::{
    Answer, Backlog, BrokerSeen, Component, Desired, GroupSeen, NameServerView, ObjectsState,
    Observed, PodSeen, SetSeen, Step, Storage, Stuck, StuckReason, VolumePhase, VolumeSeen,
    candidates_now, members_now,
};
use crate::spec::config_keys::KeyChange;
use rmq_operator_api::{DrainPhase, parse_manifest};
use rmq_types::Timestamp;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

/// What was applied of a part: everything that its objects are built from.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Applied {
    replicas: i32,
    revision: String,
    storage: Storage,
    drain: bool,
}

/// See the module.
#[derive(Clone, Debug)]
pub(crate) struct World {
    pub(crate) observed: Observed,
    pub(crate) now: Timestamp,
    /// The template that the manifest stands for now.
    pub(crate) template: String,
    /// The configuration hash in the brokers' template, where a test has one.
    pub(crate) broker_hash: Option<String>,
    /// The version in that template.
    pub(crate) version: String,
    /// Pods with this template cannot run.
    pub(crate) bad_template: Option<String>,
    /// Pods that no node takes.
    pub(crate) no_room: BTreeSet<String>,
    /// Groups whose brokers do not answer.
    pub(crate) silent: BTreeSet<i32>,
    /// Topics, by group, as hashes. They outlive pods, not disks.
    pub(crate) metadata: BTreeMap<i32, BTreeSet<u64>>,
    /// Messages that consumers have left, by group.
    pub(crate) backlog: BTreeMap<i32, i64>,
    /// Keys set over the wire, by group and member; they outlive pods.
    overrides: BTreeMap<(i32, i32), BTreeMap<String, String>>,
    /// What the controllers hold of each group.
    pub(crate) replication: BTreeMap<i32, Replication>,
    /// Controllers that belong to their group.
    pub(crate) controllers: BTreeSet<i32>,
    applied: BTreeMap<Component, Applied>,
    shared: bool,
    uids: u64,
    /// Writes since the world began.
    pub(crate) writes: usize,
}

/// `spec` as what shall be, with a few live keys known; without replicas unless it names them.
pub(crate) fn desired(spec: &str) -> Desired {
    thread_local! {
        /// Random lives ask in every pass, and reading takes longer than planning.
        static READ: RefCell<BTreeMap<String, Desired>> = const { RefCell::new(BTreeMap::new()) };
    }
    READ.with_borrow_mut(|all| {
        all.entry(spec.to_owned())
            .or_insert_with(|| read(spec))
            .clone()
    })
}

fn read(spec: &str) -> Desired {
    let text = format!(
        "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata: {{name: a}}\n\
         spec: {{version: 0.1.0, {spec}}}\n"
    );
    let mut cluster = parse_manifest(&text).unwrap();
    if !spec.contains("replicasPerGroup") {
        cluster.spec.brokers.replicas_per_group = 0;
    }
    assert_eq!(rmq_operator_api::validate(&cluster), [], "{spec}");
    let addresses = (0..cluster.spec.name_server.replicas)
        .map(name_server)
        .collect();
    let live = |key: &str| match key {
        "fileReservedTime" | "traceOn" | "orderMessageEnable" => KeyChange::Live,
        _ => KeyChange::Restart,
    };
    let defaults = BTreeMap::from([("fileReservedTime".to_owned(), "72".to_owned())]);
    Desired::of(
        &cluster,
        addresses,
        &live,
        &live,
        &defaults,
        &BTreeMap::new(),
    )
}

fn name_server(ordinal: i32) -> String {
    format!("a-namesrv-{ordinal}.a-namesrv-hl.ns.svc:9876")
}

fn first_learner(revision: &str) -> Option<i32> {
    revision.split_once('/')?.1.parse().ok()
}

/// Whether a pod was started as a learner.
pub(crate) fn is_learner(pod: &PodSeen) -> bool {
    let first = pod.revision.as_deref().and_then(first_learner);
    first.is_some_and(|first| pod.ordinal >= first)
}

impl World {
    pub(crate) fn new() -> Self {
        let mut world = Self {
            observed: Observed::default(),
            now: Timestamp::from_millis(1_000_000_000_000),
            template: "t1".to_owned(),
            broker_hash: None,
            version: "0.1.0".to_owned(),
            bad_template: None,
            no_room: BTreeSet::new(),
            silent: BTreeSet::new(),
            metadata: BTreeMap::new(),
            backlog: BTreeMap::new(),
            overrides: BTreeMap::new(),
            replication: BTreeMap::new(),
            controllers: BTreeSet::new(),
            applied: BTreeMap::new(),
            shared: false,
            uids: 0,
            writes: 0,
        };
        world.observed.fresh = true;
        world
    }

    fn uid(&mut self) -> String {
        self.uids += 1;
        format!("u{}", self.uids)
    }

    fn built(&self, desired: &Desired, component: Component) -> Applied {
        let none = Storage::default();
        let (replicas, storage, drain) = match component {
            Component::Shared => (0, &none, false),
            Component::NameServers => (
                desired.name_servers.replicas,
                &desired.name_servers.storage,
                false,
            ),
            Component::Controllers => (
                desired.controllers.replicas,
                &desired.controllers.storage,
                false,
            ),
            Component::Proxies => (desired.proxies, &none, false),
            Component::Group(index) => match desired.groups.get(&index) {
                Some(wanted) if desired.hibernated => (0, &wanted.storage, false),
                Some(wanted) => (self.members(index, wanted.members), &wanted.storage, false),
                // A group that drains is built as it is, but for the sign that it drains; one that
                // slept wakes with the others, since only a running one can be drained.
                None => {
                    let as_is = self.applied.get(&component);
                    let seen = self.observed.groups.get(&index);
                    let leaver = seen
                        .and_then(|it| it.temporary.filter(|_| it.temporary_ordinal().is_none()));
                    let replicas = match as_is {
                        _ if desired.hibernated => 0,
                        _ if let Some(leaver) = leaver => leaver.ordinal,
                        Some(applied) => applied.replicas.max(1),
                        None => 1,
                    };
                    (replicas, as_is.map_or(&none, |it| &it.storage), true)
                }
            },
        };
        Applied {
            replicas,
            revision: self.revision(desired, component),
            storage: storage.clone(),
            drain,
        }
    }

    /// The template, the brokers' hash, and after it the ordinal of the first learner where there are some.
    fn revision(&self, desired: &Desired, component: Component) -> String {
        let Component::Group(index) = component else {
            return self.template.clone();
        };
        let template = self.broker_template();
        let Some(wanted) = desired.groups.get(&index).filter(|w| w.learners > 0) else {
            return template;
        };
        let told = self.applied.get(&component).map_or(0, |applied| {
            first_learner(&applied.revision).unwrap_or(applied.replicas)
        });
        let ruled = self
            .replication
            .get(&index)
            .zip(self.observed.groups.get(&index));
        let master = ruled.and_then(|(replication, group)| replication.master_ordinal(group));
        let extra = ruled.and_then(|(_, group)| group.temporary);
        let master = master.filter(|at| extra.is_none_or(|it| it.ordinal != *at));
        let marks = ruled.map(|(_, group)| group.marks()).unwrap_or_default();
        let told = told.max(marks.candidates_min(extra.map(|it| it.ordinal)));
        let first = candidates_now(wanted.candidates(), told, master);
        format!("{template}/{first}")
    }

    /// As many members as the objects of a group would have now.
    fn members(&self, index: i32, wanted: i32) -> i32 {
        let Some(group) = self.observed.groups.get(&index) else {
            return members_now(wanted, 0, None, &[]);
        };
        let running = group.set.as_ref().map_or(0, |set| set.replicas);
        let replication = self.replication.get(&index);
        let master = replication.and_then(|replication| replication.master_ordinal(group));
        let volumes: Vec<i32> = group.volumes.keys().copied().collect();
        members_now(
            wanted + i32::from(group.temporary_ordinal().is_some()),
            running,
            master,
            &volumes,
        )
        .max(group.marks().members_min())
    }

    fn state(&self, desired: &Desired, component: Component) -> ObjectsState {
        let has_set = component == Component::Proxies || component.set(&self.observed).is_some();
        match self.applied.get(&component) {
            Some(applied) if *applied == self.built(desired, component) && has_set => {
                ObjectsState::Same
            }
            Some(_) if has_set => ObjectsState::Differ,
            _ => ObjectsState::Missing,
        }
    }

    /// Time passes, and everybody does what they do by themselves.
    pub(crate) fn settle(&mut self, desired: &Desired, millis: i64) {
        self.now = self.now.plus_millis(millis);
        self.run_name_servers();
        self.run_controllers();
        let indexes: Vec<i32> = self.observed.groups.keys().copied().collect();
        for index in indexes {
            self.run_group(index, desired);
        }
        self.register();
        self.observed.cluster.objects = if self.shared {
            ObjectsState::Same
        } else {
            ObjectsState::Missing
        };
        self.observed.name_servers.objects = self.state(desired, Component::NameServers);
        self.observed.controllers.objects = self.state_of_some(desired, Component::Controllers);
        self.observed.proxies.objects = self.state_of_some(desired, Component::Proxies);
        self.observed.proxies.ready = self
            .applied
            .get(&Component::Proxies)
            .map_or(0, |applied| applied.replicas);
        let states: Vec<_> = self
            .observed
            .groups
            .keys()
            .map(|index| (*index, self.state(desired, Component::Group(*index))))
            .collect();
        for (index, state) in states {
            let wanted = desired.groups.get(&index);
            let next = wanted.map(|wanted| self.members(index, wanted.members));
            if let Some(group) = self.observed.groups.get_mut(&index) {
                group.objects = state;
                group.members_next = next;
            }
        }
    }

    /// The state of a part that need not be there.
    fn state_of_some(&self, desired: &Desired, component: Component) -> ObjectsState {
        let none = self.built(desired, component).replicas == 0;
        if none && !self.applied.contains_key(&component) {
            return ObjectsState::Same;
        }
        self.state(desired, component)
    }

    fn run_controllers(&mut self) {
        let Some(set) = self.observed.controllers.set.clone() else {
            return;
        };
        let pods = std::mem::take(&mut self.observed.controllers.pods);
        let pods = self.run_pods(pods, &set, "a-controller");
        let up = pods.iter().filter(|pod| pod.ready);
        if self.controllers.is_empty() && up.clone().count() == set.replicas as usize {
            // All that are there at first found the group.
            self.controllers = (0..set.replicas).collect();
        }
        let members = self.controllers.clone();
        let mut voters = up.map(|pod| pod.ordinal).filter(|id| members.contains(id));
        let majority = voters.clone().count() * 2 > members.len();
        let leader = voters.next().filter(|_| majority);
        let views = pods.iter().map(|pod| {
            let view = if pod.ready {
                Answer::Known(leader)
            } else {
                Answer::Unknown("refused".to_owned())
            };
            (pod.ordinal, view)
        });
        self.observed.controllers.views = views.collect();
        self.observed.controllers.members = if leader.is_some() {
            members
        } else {
            BTreeSet::new()
        };
        self.observed.controllers.pods = pods;
    }

    fn run_name_servers(&mut self) {
        let Some(set) = self.observed.name_servers.set.clone() else {
            return;
        };
        let pods = std::mem::take(&mut self.observed.name_servers.pods);
        self.observed.name_servers.pods = self.run_pods(pods, &set, "a-namesrv");
        let views = self
            .observed
            .name_servers
            .pods
            .clone()
            .into_iter()
            .map(|pod| {
                let answer = if pod.ready {
                    let config =
                        BTreeMap::from([("orderMessageEnable".to_owned(), "false".to_owned())]);
                    Answer::Known(NameServerView {
                        config,
                        ..NameServerView::default()
                    })
                } else {
                    Answer::Unknown("refused".to_owned())
                };
                (name_server(pod.ordinal), answer)
            });
        let before = std::mem::take(&mut self.observed.name_servers.views);
        self.observed.name_servers.views = views
            .map(|(address, answer)| match (before.get(&address), answer) {
                // Live keys stay as long as the program runs.
                (Some(Answer::Known(view)), Answer::Known(_)) => {
                    let kept = Answer::Known(view.clone());
                    (address, kept)
                }
                (_, answer) => (address, answer),
            })
            .collect();
    }

    fn run_pods(&mut self, mut pods: Vec<PodSeen>, set: &SetSeen, name: &str) -> Vec<PodSeen> {
        pods.retain(|pod| !pod.deleting && pod.ordinal < set.replicas);
        for ordinal in 0..set.replicas {
            if !pods.iter().any(|pod| pod.ordinal == ordinal) {
                pods.push(PodSeen {
                    name: format!("{name}-{ordinal}"),
                    uid: self.uid(),
                    ordinal,
                    revision: set
                        .fallback
                        .as_ref()
                        .or(set.update_revision.as_ref())
                        .cloned(),
                    version: Some(self.version.clone()),
                    created_at: self.now,
                    ..PodSeen::default()
                });
            } else if let Some(pod) = pods.iter_mut().find(|pod| pod.ordinal == ordinal)
                && !pod.ready
            {
                if self.no_room.contains(&pod.name) {
                    pod.stuck = Some(Stuck {
                        reason: StuckReason::Unschedulable,
                        message: "0/2 nodes are available".to_owned(),
                    });
                } else if self.has_bad_template(pod) {
                    pod.stuck = Some(Stuck {
                        reason: StuckReason::CrashLoop,
                        message: "its container exited with code 1".to_owned(),
                    });
                } else {
                    pod.stuck = None;
                    pod.ready = true;
                    pod.ready_since = Some(self.now);
                }
            }
        }
        pods.sort_by_key(|pod| pod.ordinal);
        pods
    }

    fn run_group(&mut self, index: i32, desired: &Desired) {
        let Some(mut group) = self.observed.groups.remove(&index) else {
            return;
        };
        if let Some((extra, wanted)) = group.temporary.as_mut().zip(desired.groups.get(&index)) {
            extra.ordinal = wanted.members;
        }
        if let Some(set) = group.set.clone() {
            let name = format!("a-{}", group.broker_name);
            group.pods = self.run_pods(std::mem::take(&mut group.pods), &set, &name);
            for ordinal in 0..set.replicas {
                let uid = self.uid();
                let volume = group.volumes.entry(ordinal).or_insert_with(|| VolumeSeen {
                    name: format!("data-{name}-{ordinal}"),
                    uid,
                    phase: VolumePhase::Bound,
                    requested: set.storage.bytes,
                    class: set.storage.class.clone(),
                    expandable: Some(true),
                    ..VolumeSeen::default()
                });
                volume.capacity = volume.requested;
            }
        }
        self.run_replication(index, &mut group, desired);
        group.brokers = group
            .pods
            .iter()
            .map(|pod| {
                let answer = if pod.ready && !self.silent.contains(&index) {
                    Answer::Known(self.broker(index, pod.ordinal, &group, desired))
                } else {
                    Answer::Unknown("timed out".to_owned())
                };
                (pod.ordinal, answer)
            })
            .collect();
        group.backlog = Some(Answer::Known(Backlog {
            retention_hours: 72,
            ..super::unread(self.backlog.get(&index).copied().unwrap_or_default())
        }));
        let wanted = desired.groups.contains_key(&index);
        let open = group
            .known_brokers()
            .any(|(_, broker)| broker.takes_sends());
        group.opened |= open;
        // What the status writer would do.
        group.closed_at = (!wanted && !open).then(|| group.closed_at.unwrap_or(self.now));
        if wanted {
            group.drain_phase = None;
            group.drain_since = None;
            let keys = desired.groups[&index].live_config.keys().cloned();
            group.managed_keys.extend(keys);
        } else if group.drain_since.is_none() {
            group.drain_since = Some(self.now);
        }
        self.observed.groups.insert(index, group);
    }

    fn run_replication(&mut self, index: i32, group: &mut GroupSeen, desired: &Desired) {
        let controllers = desired.controllers.replicas;
        if controllers == 0 && !self.replication.contains_key(&index) {
            return;
        }
        let quorum = self.observed.controllers.leader(controllers).is_some();
        let replication = self.replication.entry(index).or_default();
        if quorum {
            let extra = group.temporary.map(|it| it.ordinal);
            let learns =
                |ordinal| group.pod(ordinal).is_some_and(is_learner) && extra != Some(ordinal);
            replication.settle(index, group, learns, self.now);
        }
        group.sync = Some(replication.seen(quorum));
    }

    fn broker(&self, index: i32, ordinal: i32, group: &GroupSeen, desired: &Desired) -> BrokerSeen {
        let mut config = BTreeMap::from([
            (KEY_PERMISSION.to_owned(), PERMISSION_NEW.to_string()),
            ("fileReservedTime".to_owned(), "72".to_owned()),
            ("traceOn".to_owned(), "TRUE".to_owned()),
            (KEY_NAME_SERVERS.to_owned(), desired.name_server_list()),
        ]);
        let overrides = self.overrides.get(&(index, ordinal));
        config.extend(overrides.cloned().unwrap_or_default());
        let replication = self.replication.get(&index);
        let names = self.metadata.get(&index).into_iter().flatten();
        BrokerSeen {
            config,
            broker_id: replication.map_or(0, |replication| replication.id(group, ordinal)),
            address: address(index, ordinal),
            metadata: Some(names.map(|name| (*name, Some(0))).collect()),
            recovered: true,
            ..BrokerSeen::default()
        }
    }

    /// Brokers register at every NameServer that they know.
    fn register(&mut self) {
        let running: Vec<(String, BTreeSet<String>)> = self
            .observed
            .groups
            .values()
            .map(|group| {
                let at = group
                    .known_brokers()
                    .flat_map(|(_, broker)| broker.name_servers())
                    .map(str::to_owned)
                    .collect();
                (group.broker_name.clone(), at)
            })
            .collect();
        for (address, view) in &mut self.observed.name_servers.views {
            if let Answer::Known(view) = view {
                view.brokers = running
                    .iter()
                    .filter(|(_, at)| at.contains(address))
                    .map(|(name, _)| (name.clone(), BTreeMap::new()))
                    .collect();
            }
        }
    }

    /// Carries out a step.
    pub(crate) fn apply(&mut self, step: &Step, desired: &Desired) {
        self.writes += 1;
        match step {
            Step::AddFinalizer => self.observed.cluster.has_finalizer = true,
            Step::RemoveFinalizer => self.observed.cluster.has_finalizer = false,
            Step::Apply { component } => self.apply_objects(*component, desired),
            Step::PushNameServerConfig { address, keys } => {
                if let Some(Answer::Known(view)) = self.observed.name_servers.views.get_mut(address)
                {
                    view.config.extend(keys.clone());
                }
            }
            Step::PushBrokerConfig {
                group,
                ordinal,
                keys,
            } => {
                let overrides = self.overrides.entry((*group, *ordinal)).or_default();
                overrides.extend(keys.clone());
            }
            Step::AddController { .. }
            | Step::RemoveController { .. }
            | Step::ShrinkControllers { .. } => self.apply_to_controllers(step, desired),
            Step::SwitchOver {
                group,
                ordinal,
                epoch,
                ..
            } => self.elect(*group, *ordinal, *epoch, false),
            Step::ForceMaster {
                group,
                ordinal,
                epoch,
                ..
            } => self.elect(*group, *ordinal, *epoch, true),
            Step::ForgetMember { group, broker_id } => {
                if let Some(replication) = self.replication.get_mut(group) {
                    replication.forget(*broker_id);
                }
            }
            Step::CopyMetadata { from, to } => self.copy_metadata(*from, *to),
            Step::OpenGroup { group, ordinal } => self.permit(*group, *ordinal, "6"),
            Step::CloseGroup { group, ordinal } => self.permit(*group, *ordinal, "4"),
            Step::FencePod { .. } => self.fence(step),
            Step::LabelPod {
                group,
                uid,
                role,
                in_sync,
                readable,
                epoch,
                ..
            } => {
                let pods = self
                    .observed
                    .groups
                    .get_mut(group)
                    .map(|group| &mut group.pods);
                if let Some(pod) = pods.into_iter().flatten().find(|pod| pod.uid == *uid) {
                    pod.labels.role = Some((*role).to_owned());
                    pod.labels.in_sync = *in_sync;
                    pod.labels.readable = *readable;
                    pod.labels.epoch = *epoch;
                }
            }
            Step::RestartPod { component, uid, .. } => self.restart(*component, uid),
            Step::RemovePod { component, pod } => self.restart(*component, &pod.uid),
            Step::SetFallback { .. } => self.fall_back(step),
            Step::StopGroup { group, uid } => {
                if let Some(group) = self.observed.groups.get_mut(group)
                    && group.set.as_ref().is_some_and(|set| set.uid == *uid)
                {
                    group.set = None;
                    group.pods.clear();
                }
            }
            Step::MarkDrained { group } => {
                if let Some(group) = self.observed.groups.get_mut(group) {
                    group.drain_phase = Some(DrainPhase::Drained);
                }
            }
            Step::PushControllerConfig { .. } | Step::Unregister { .. } => {}
            Step::DeleteOwnVolume { .. }
            | Step::GrowVolume { .. }
            | Step::RecreateSet { .. }
            | Step::SetTemporary { .. }
            | Step::MarkVolume { .. }
            | Step::ReplaceServer { .. }
            | Step::RefillNameServers => self.apply_to_claims(step, desired),
            Step::ApplySecrets | Step::SetSecurityStage(_) | Step::Upkeep(_) => unreachable!(),
            Step::ReplaceVolume { .. } | Step::DeleteVolume { .. } => self.apply_to_disks(step),
            Step::RemoveGroup { group } => {
                self.applied.remove(&Component::Group(*group));
                self.observed.groups.remove(group);
                self.metadata.remove(group);
                self.overrides.retain(|(of, _), _| of != group);
                self.replication.remove(group);
            }
        }
    }

    fn copy_metadata(&mut self, from: i32, to: i32) {
        let all = self.metadata.get(&from).cloned().unwrap_or_default();
        self.metadata.entry(to).or_default().extend(all);
    }

    fn apply_to_controllers(&mut self, step: &Step, desired: &Desired) {
        match step {
            Step::AddController { ordinal } => {
                self.controllers.insert(*ordinal);
            }
            Step::RemoveController { ordinal } => {
                self.controllers.remove(ordinal);
            }
            Step::ShrinkControllers { replicas } => {
                let mut smaller = desired.clone();
                smaller.controllers.replicas = *replicas;
                self.apply_objects(Component::Controllers, &smaller);
            }
            _ => {}
        }
    }

    fn apply_to_disks(&mut self, step: &Step) {
        match step {
            Step::ReplaceVolume { group, ordinal, .. } => {
                self.overrides.remove(&(*group, *ordinal));
                let seen = self.observed.groups.get_mut(group);
                if seen.as_ref().is_none_or(|seen| seen.pods.len() <= 1) {
                    self.metadata.remove(group);
                }
                if let Some(group) = seen {
                    group.volumes.remove(ordinal);
                    group.pods.retain(|pod| pod.ordinal != *ordinal);
                }
            }
            Step::DeleteVolume { group, uid, .. } => {
                if let Some(group) = self.observed.groups.get_mut(group) {
                    for volume in group.volumes.values_mut() {
                        volume.deleting |= volume.uid == *uid;
                    }
                    // A disk in use stays until its pod is gone.
                    let used: Vec<i32> = group.pods.iter().map(|pod| pod.ordinal).collect();
                    let stays = |ordinal: &i32| used.contains(ordinal);
                    group
                        .volumes
                        .retain(|ordinal, volume| stays(ordinal) || !volume.deleting);
                }
            }
            _ => {}
        }
    }

    fn elect(&mut self, group: i32, ordinal: i32, epoch: i64, lossy: bool) {
        let (Some(seen), Some(replication)) = (
            self.observed.groups.get(&group),
            self.replication.get_mut(&group),
        ) else {
            return;
        };
        let id = replication.id(seen, ordinal);
        assert!(
            lossy || replication.in_sync.contains(&id),
            "messages are lost"
        );
        if replication.epoch == epoch {
            replication.elect(Some(id), self.now);
        }
    }

    fn permit(&mut self, group: i32, ordinal: i32, permission: &str) {
        self.overrides
            .entry((group, ordinal))
            .or_default()
            .insert(KEY_PERMISSION.to_owned(), permission.to_owned());
        // Known at once: the broker answers with what it was told.
        let seen = self.observed.groups.get_mut(&group);
        if let Some(Answer::Known(broker)) = seen.and_then(|seen| seen.brokers.get_mut(&ordinal)) {
            broker
                .config
                .insert(KEY_PERMISSION.to_owned(), permission.to_owned());
        }
    }

    fn fence(&mut self, step: &Step) {
        let Step::FencePod {
            group,
            ordinal,
            alone,
            ..
        } = step
        else {
            return;
        };
        if *alone {
            return self.permit(*group, *ordinal, "0");
        }
        let overrides = self.overrides.entry((*group, *ordinal)).or_default();
        overrides.insert(KEY_NAME_SERVERS.to_owned(), String::new());
    }

    fn restart(&mut self, component: Component, uid: &str) {
        let pods = match component {
            Component::Group(index) => match self.observed.groups.get_mut(&index) {
                Some(group) => &mut group.pods,
                None => return,
            },
            Component::Controllers => &mut self.observed.controllers.pods,
            _ => &mut self.observed.name_servers.pods,
        };
        if let Some(pod) = pods.iter_mut().find(|pod| pod.uid == uid) {
            pod.deleting = true;
            pod.ready = false;
        }
    }

    fn apply_objects(&mut self, component: Component, desired: &Desired) {
        let built = self.built(desired, component);
        let set_uid = self.uid();
        let set = |before: Option<&SetSeen>| SetSeen {
            uid: before.map_or(set_uid, |before| before.uid.clone()),
            created_at: before.map_or(self.now, |before| before.created_at),
            replicas: built.replicas,
            update_revision: Some(built.revision.clone()),
            fallback: before.and_then(|it| fallback::kept(it, &built.revision)),
            storage: before.map_or(&built.storage, |it| &it.storage).clone(),
            ..SetSeen::default()
        };
        match component {
            Component::Shared => self.shared = true,
            Component::NameServers => {
                let before = self.observed.name_servers.set.take();
                self.observed.name_servers.set = Some(set(before.as_ref()));
            }
            Component::Controllers => {
                let before = self.observed.controllers.set.take();
                self.observed.controllers.set = Some(set(before.as_ref()));
            }
            Component::Proxies => self.observed.proxies.exists = true,
            Component::Group(index) => {
                let name = desired
                    .groups
                    .get(&index)
                    .map_or_else(|| format!("broker-{index}"), |g| g.broker_name.clone());
                let group = self
                    .observed
                    .groups
                    .entry(index)
                    .or_insert_with(|| GroupSeen {
                        broker_name: name,
                        ..GroupSeen::default()
                    });
                let before = group.set.take();
                group.set = Some(set(before.as_ref()));
                group.has_objects = true;
            }
        }
        self.applied.insert(component, built);
    }
}
