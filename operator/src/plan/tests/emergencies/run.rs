//! One group under an operator and a user, and the two invariants.

use super::super::world::{World, desired};
use super::servers::{self, Servers};
use crate::build::{Build, GroupFacts, KeyClass, KeyTable, Site};
use crate::model::{Component, Desired, GroupSeen, Observed, PodSeen, Step};
use crate::plan::{Plan, plan};
use crate::spec::ha_keys::{HOLDERS, MIN_IN_SYNC, Minimum};
use crate::status::{self, Facts};
use rmq_operator_api::{AckPolicy, RocketMQCluster, parse_manifest};
use std::collections::BTreeMap;

pub(super) const BAD_IMAGE: &str = "mistyped";
const PASS_MILLIS: i64 = 5_000;

/// The fields that are edited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Manifest {
    pub(super) replicas: i32,
    pub(super) learners: i32,
    pub(super) min_in_sync: i32,
    pub(super) ack: AckPolicy,
    pub(super) image: &'static str,
}

impl Manifest {
    fn text(self) -> String {
        format!(
            "nameServer: {{replicas: 2}}, controller: {{replicas: 3}}, updateStrategy: {{canary: {{soak: 5s}}}}, \
             brokers: {{groups: 1, replicasPerGroup: {}, learnersPerGroup: {}, \
             replication: {{ack: {:?}, minInSync: {}}}}}",
            self.replicas, self.learners, self.ack, self.min_in_sync
        )
    }

    fn cluster(self) -> RocketMQCluster {
        let text = format!(
            "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata: {{name: a}}\n\
             spec: {{version: 0.1.0, {}}}\n",
            self.text()
        );
        parse_manifest(&text).unwrap()
    }
}

/// A fault that the simulation must catch: `minInSync` is in the pod template, and reaches no running broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Planted {
    /// The key needs a restart, and the rollout waits for every pod to be ready.
    NeedsRestart,
    /// The plan and the guard take the manifest's minimum for the one that runs.
    JudgesByManifest,
}

/// What must not happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Violation {
    /// An edit made a writable group refuse sends.
    EditStoppedSends,
    /// An outage outlasted the remedies that were advised.
    AdviceFailed,
    /// With every pod back, the cluster does not come to rest as its manifest has it.
    NoRest,
}

pub(super) type Verdict = Result<(), Violation>;

/// What has happened since sends were last tried.
#[derive(Clone, Copy, Debug, Default)]
struct Lately {
    lost_pod: bool,
    /// A restart that the group cannot spare, and that no other order of steps would have made it spare.
    needed_restart: bool,
    took_member: bool,
}

#[derive(Clone)]
pub(super) struct Run {
    pub(super) world: World,
    pub(super) manifest: Manifest,
    pub(super) planted: Option<Planted>,
    pub(super) servers: Servers,
    /// The edits, faults, advice and steps so far.
    pub(super) story: Vec<String>,
    pub(super) is_writable: bool,
    /// In how many passes sends were refused, for whatever reason.
    pub(super) refusals: usize,
    /// `status.minInSync`.
    pub(super) recorded: i32,
    pub(super) plan: Plan,
    cluster: RocketMQCluster,
    desired: Desired,
    observed: Observed,
    lately: Lately,
    /// Whether a pod was lost after the minimum in force last rose.
    lost_since_raise: bool,
}

impl Run {
    pub(super) fn at_rest(manifest: Manifest) -> Self {
        let mut run = Self {
            world: World::new(),
            manifest,
            planted: None,
            servers: Servers::default(),
            story: Vec::new(),
            is_writable: false,
            refusals: 0,
            recorded: 0,
            plan: Plan::default(),
            cluster: manifest.cluster(),
            desired: desired(&manifest.text()),
            observed: Observed::default(),
            lately: Lately::default(),
            lost_since_raise: false,
        };
        run.world.bad_template = Some(BAD_IMAGE.to_owned());
        run.edit(manifest);
        run.rest().unwrap();
        run.world.replication.get_mut(&0).unwrap().copy_passes = 3;
        run.story.truncate(1);
        run.refusals = 0;
        run
    }

    pub(super) fn group(&self) -> &GroupSeen {
        &self.world.observed.groups[&0]
    }

    pub(super) fn edit(&mut self, manifest: Manifest) {
        self.story.push(format!("{manifest:?}"));
        self.manifest = manifest;
        self.cluster = manifest.cluster();
        self.desired = desired(&manifest.text());
        manifest.image.clone_into(&mut self.world.template);
        self.world.broker_hash = Some(self.broker_hash());
    }

    fn broker_hash(&self) -> String {
        let classes = [
            (HOLDERS, KeyClass::Live),
            (MIN_IN_SYNC, KeyClass::Live),
            ("allAckInSyncStateSet", KeyClass::Restart),
        ];
        let classes = classes.map(|(key, class)| (key.to_owned(), class));
        let site = Site {
            image_repository: String::new(),
            operator_namespace: String::new(),
            keys: KeyTable::new(classes.into(), BTreeMap::new(), BTreeMap::new()),
            platform_user_ids: false,
        };
        let brokers = Component::Group(0);
        let set = brokers.set(&self.world.observed);
        let pods = brokers.pods(&self.world.observed).iter();
        let revisions = set
            .map(|set| &set.update_revision)
            .into_iter()
            .chain(pods.map(|pod| &pod.revision));
        let hashes = revisions.filter_map(|it| it.as_ref()?.split(['+', '/']).nth(1));
        let facts = GroupFacts {
            config_hashes: hashes
                .filter(|_| self.planted.is_none())
                .map(str::to_owned)
                .collect(),
            ..GroupFacts::default()
        };
        let cluster = &self.cluster;
        Build {
            cluster,
            site: &site,
        }
        .broker_hash(0, &facts)
    }

    /// A pod ends. With `stays_down`, no node takes its successor.
    pub(super) fn lose(&mut self, ordinal: i32, stays_down: bool) {
        let pods = &mut self.world.observed.groups.get_mut(&0).unwrap().pods;
        let Some(pod) = pods.iter_mut().find(|pod| pod.ordinal == ordinal) else {
            return;
        };
        self.story
            .push(format!("{} is lost; stays down: {stays_down}", pod.name));
        pod.deleting = true;
        pod.ready = false;
        self.world
            .no_room
            .extend(stays_down.then(|| pod.name.clone()));
        self.lately.lost_pod = true;
        self.lost_since_raise = true;
    }

    /// Clients keep their routes meanwhile, so this is no cause for a refused send.
    pub(super) fn lose_name_server(&mut self, ordinal: i32) {
        let pods = &mut self.world.observed.name_servers.pods;
        let Some(pod) = pods.iter_mut().find(|pod| pod.ordinal == ordinal) else {
            return;
        };
        self.story.push(format!("{} is lost", pod.name));
        pod.deleting = true;
        pod.ready = false;
        self.world.no_room.insert(pod.name.clone());
    }

    pub(super) fn minimum(&self) -> Minimum {
        Minimum::in_force(&self.cluster.spec, self.recorded)
    }

    pub(super) fn passes(&mut self, count: usize) -> Verdict {
        (0..count).try_for_each(|_| self.pass(PASS_MILLIS, usize::MAX))
    }

    /// One reconcile after `millis`, of an operator that dies after `steps_max` steps.
    pub(super) fn pass(&mut self, millis: i64, steps_max: usize) -> Verdict {
        self.settle(millis);
        self.try_sends()?;
        self.observed = self.servers.observe(&self.world, self.minimum());
        self.plant();
        self.plan = plan(&self.observed, &self.desired, self.world.now);
        let steps = self.plan.steps.clone();
        for step in steps.iter().take(steps_max) {
            self.take(step);
        }
        if steps.len() > steps_max {
            return Ok(());
        }
        if let Some(group) = self.observed.groups.get(&0) {
            let next = group.next_minimum(&self.desired.groups[&0]);
            self.lost_since_raise &= next <= self.recorded || self.lately.lost_pod;
            self.recorded = next;
        }
        Ok(())
    }

    fn settle(&mut self, millis: i64) {
        let replication = &self.cluster.spec.brokers.replication;
        let holders = Minimum::of(&self.cluster.spec, replication.min_in_sync).holders;
        let running = servers::master(&self.world).map(|pod| self.servers.minimum_of(pod));
        if let Some(ruled) = self.world.replication.get_mut(&0) {
            ruled.quorum = (holders > 1).then_some(holders as usize);
            let keeps = replication.ack != AckPolicy::Async;
            ruled.set_min = running.unwrap_or(ruled.set_min) * usize::from(keeps);
        }
        self.world.settle(&self.desired, millis);
        self.servers.start(&self.world);
    }

    fn plant(&mut self) {
        let Some((planted, group)) = self.planted.zip(self.observed.groups.get_mut(&0)) else {
            return;
        };
        if planted == Planted::JudgesByManifest {
            for answer in group.brokers.values_mut() {
                if let crate::model::Answer::Known(broker) = answer {
                    broker.config.remove(MIN_IN_SYNC);
                    broker.config.remove(HOLDERS);
                }
            }
        }
    }

    /// The first invariant.
    fn try_sends(&mut self) -> Verdict {
        let was_writable = self.is_writable;
        let lately = std::mem::take(&mut self.lately);
        self.is_writable = self.servers.admits(&self.world) && self.group().opened;
        if self.is_writable {
            return Ok(());
        }
        self.refusals += 1;
        if !was_writable {
            return Ok(());
        }
        self.story.push("sends are refused".to_owned());
        // A member that was away meanwhile learns of a higher minimum only when it is back, and may be master by then.
        let is_late_raise = self.lost_since_raise && !lately.took_member;
        let has_cause = lately.lost_pod || lately.needed_restart || is_late_raise;
        has_cause.then_some(()).ok_or(Violation::EditStoppedSends)
    }

    fn take(&mut self, step: &Step) {
        if !matches!(step, Step::LabelPod { .. }) {
            self.story.push(format!("  {step}"));
        }
        match step {
            Step::PushBrokerConfig { ordinal, keys, .. }
                if keys.contains_key(MIN_IN_SYNC) || keys.contains_key(HOLDERS) =>
            {
                let group = &self.world.observed.groups[&0];
                if self.planted.is_none() {
                    self.servers.push(group, *ordinal, keys);
                }
                return;
            }
            Step::Apply {
                component: Component::Group(_),
            } => {
                self.servers.file = Some(self.minimum());
                let group = self.observed.groups.get(&0);
                self.lately.took_member |= group.is_some_and(|group| {
                    let leaves = |pod: &&PodSeen| Some(pod.ordinal) >= group.members_next;
                    group
                        .pods
                        .iter()
                        .filter(leaves)
                        .any(|pod| group.in_sync(pod.ordinal))
                });
            }
            Step::RestartPod {
                component: Component::Group(_),
                ordinal,
                ..
            } => {
                self.lately.took_member |= self.group().in_sync(*ordinal);
                self.lately.needed_restart = self.is_needed(self.group().pod(*ordinal).unwrap());
            }
            _ => {}
        }
        self.world.apply(step, &self.desired);
    }

    /// A group whose minimum is its size refuses sends while a pod restarts. That is the user's choice if the manifest has
    /// both that minimum and a new template.
    fn is_needed(&self, pod: &PodSeen) -> bool {
        let group = self.group();
        let newest = group
            .set
            .as_ref()
            .and_then(|set| set.update_revision.as_deref());
        let needs_all = self.minimum().in_sync > self.manifest.replicas;
        let stay = 0..self.desired.groups[&0].members.max(pod.ordinal + 1);
        let in_sync = stay.filter(|ordinal| group.in_sync(*ordinal)).count();
        let master = servers::master(&self.world);
        let has_spare = master.is_some_and(|master| in_sync > self.servers.minimum_of(master));
        !has_spare && needs_all && pod.is_outdated(newest)
    }

    /// `status.unwritableReason`.
    pub(super) fn advice(&self) -> String {
        let facts = Facts {
            observed: &self.observed,
            desired: &self.desired,
            plan: &self.plan,
            problems: &[],
            previous: None,
            operator_version: "0.1.0",
            selector: "",
            proxy_host: None,
            now: self.world.now,
        };
        let status = status::group(&facts, 0, None, None);
        status.unwritable_reason.unwrap_or_default()
    }

    /// Runs until nothing is left to do. Every member then runs the manifest's minimum.
    pub(super) fn rest(&mut self) -> Verdict {
        let mut idle = 0;
        for _ in 0..200 {
            self.passes(1)?;
            idle = if self.plan.is_idle() { idle + 1 } else { 0 };
            if idle == 2 {
                break;
            }
        }
        let wanted = Minimum::of(&self.cluster.spec, self.manifest.min_in_sync);
        let is_current = |pod: &PodSeen| {
            pod.ready
                && self.servers.minimum_of(pod) == wanted.in_sync as usize
                && self.servers.holders_of(pod) >= wanted.holders
        };
        let pods = &self.group().pods;
        let is_whole =
            pods.len() as i32 == self.desired.groups[&0].members && pods.iter().all(is_current);
        (idle == 2 && self.is_writable && is_whole)
            .then_some(())
            .ok_or(Violation::NoRest)
    }
}
