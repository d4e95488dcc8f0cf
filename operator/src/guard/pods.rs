//! What holds for pods: restarts, labels and configuration.
//!
//! **Invariant:** a pod is judged by what was seen of it and of every other member of its group.

use super::{Case, Invariant, Refusal};
use crate::model::observed::{KEY_NAME_SERVERS, KEY_PERMISSION};
use crate::model::{Component, GroupSeen, PodSeen, Step};
use crate::spec::ha_keys::MIN_IN_SYNC;
use std::collections::{BTreeMap, BTreeSet};

impl Case<'_> {
    pub(super) fn same_pod<'p>(
        &self,
        pods: &'p [PodSeen],
        pod: &str,
        uid: &str,
    ) -> Result<&'p PodSeen, Refusal> {
        match pods.iter().find(|seen| seen.name == pod) {
            Some(seen) if seen.uid == uid && !uid.is_empty() => Ok(seen),
            Some(_) => self.refuse(
                Invariant::I7,
                format!("pod {pod} has been replaced since it was observed"),
            ),
            None => self.refuse(Invariant::I7, format!("pod {pod} was not found")),
        }
    }

    pub(super) fn group(&self, index: i32) -> Result<&GroupSeen, Refusal> {
        match self.observed.groups.get(&index) {
            Some(group) => Ok(group),
            None => self.refuse(Invariant::I6, format!("group {index} was not found")),
        }
    }

    pub(super) fn restart(
        &self,
        component: Component,
        pod: &str,
        uid: &str,
        ordinal: i32,
    ) -> Result<(), Refusal> {
        match component {
            Component::Shared | Component::Proxies => self.refuse(
                Invariant::I7,
                "the operator does not restart pods of this component",
            ),
            Component::Controllers => self.restart_controller(pod, uid),
            Component::NameServers => self.restart_name_server(pod, uid),
            Component::Group(index) => self.restart_broker(index, pod, uid, ordinal),
        }
    }

    fn restart_name_server(&self, pod: &str, uid: &str) -> Result<(), Refusal> {
        let pods = &self.observed.name_servers.pods;
        let seen = self.same_pod(pods, pod, uid)?;
        if !seen.is_healthy() {
            return Ok(());
        }
        let wanted = self.desired.name_servers.replicas.max(0) as usize;
        let others = pods
            .iter()
            .filter(|p| p.name != pod && p.is_healthy())
            .count();
        self.ensure(
            others + 1 >= wanted,
            Invariant::I4,
            "another NameServer is not ready",
        )
    }

    /// The others alone must be a majority; the only controller may restart, for nothing is decided
    /// meanwhile.
    fn restart_controller(&self, pod: &str, uid: &str) -> Result<(), Refusal> {
        let pods = &self.observed.controllers.pods;
        let seen = self.same_pod(pods, pod, uid)?;
        if !seen.is_healthy() {
            return Ok(());
        }
        let wanted = self.desired.controllers.replicas.max(1) as usize;
        let others = pods.iter().filter(|p| p.name != pod && p.is_healthy());
        let others = others.count();
        self.ensure(
            wanted == 1 || others * 2 > wanted,
            Invariant::I5,
            format!("only {others} of {wanted} controllers would remain"),
        )
    }

    fn restart_broker(
        &self,
        index: i32,
        pod: &str,
        uid: &str,
        ordinal: i32,
    ) -> Result<(), Refusal> {
        let group = self.group(index)?;
        let seen = self.same_pod(&group.pods, pod, uid)?;
        self.ensure(
            !seen.fence_asked,
            Invariant::I4,
            "the member is fenced, so its pod is left in place",
        )?;
        if self.desired.restores(index) && !seen.ready && group.broker(ordinal).is_none() {
            // It serves nobody, and resumes where it was.
            return self.keeps_disk(group, seen);
        }
        if group.is_cut_off(seen) {
            // The others may be unready and out of sync for that very reason.
            self.none_restarts(group)?;
            return self.keeps_disk(group, seen);
        }
        self.others_run(group, seen)?;
        self.keeps_disk(group, seen)?;
        if seen.is_healthy() {
            self.ensure(
                !group.is_cutting_over(),
                Invariant::I4,
                "the group is cutting over",
            )?;
            let component = Component::Group(index);
            self.ensure(
                !self.before.contains(&Step::Apply { component }),
                Invariant::I6,
                "the group's objects have changed since it was observed",
            )?;
            self.room_for_one_more(index)?;
        }
        let Some(sync) = &group.sync else {
            // Nobody keeps a second copy, so nobody can say who has what.
            return self.ensure(
                group.pods.len() <= 1,
                Invariant::I6,
                "the group has several members, and no controller reports which are in sync",
            );
        };
        let Some(broker) = group.broker(ordinal) else {
            return self.ensure(
                !seen.is_healthy(),
                Invariant::I6,
                "the broker has not reported whether a restart is safe",
            );
        };
        if !sync.in_sync.contains(&broker.broker_id) {
            return Ok(());
        }
        let left = sync.in_sync.len().saturating_sub(1);
        let wanted = self.desired.groups.get(&index);
        let members = wanted.map_or(group.pods.len(), |wanted| wanted.may_be_in_sync(group));
        let min = group.required(wanted, |other| other != ordinal);
        self.ensure(
            left > 0 || members <= 1,
            Invariant::I2,
            "it is the last in-sync member",
        )?;
        self.ensure(
            // Members that are yet to come will be able to stand in for it.
            left >= min || members.max(wanted.map_or(0, |it| it.candidates() as usize)) <= min,
            Invariant::I3,
            format!("only {left} in-sync members would remain, but {min} are required"),
        )
    }

    /// Whether every member responds, or is known to be unable to.
    fn none_restarts(&self, group: &GroupSeen) -> Result<(), Refusal> {
        let mut ordinals = 0..group.set.as_ref().map_or(0, |set| set.replicas);
        let is_settled = |at| {
            let stays = group.pod(at).is_some_and(|pod| !pod.deleting);
            (stays && group.broker(at).is_some()) || group.why_not_running(at).is_some()
        };
        self.ensure(
            ordinals.all(is_settled),
            Invariant::I4,
            "another member of the group is restarting",
        )
    }

    /// Whether nobody else of the group is away. A member that does not run itself is missed by nobody: where
    /// several wait for a mended template, none would get it otherwise.
    fn others_run(&self, group: &GroupSeen, seen: &PodSeen) -> Result<(), Refusal> {
        if seen.is_stopped() && group.broker(seen.ordinal).is_none() {
            return Ok(());
        }
        // The others may be down or unready for as long as it is.
        if group.is_out_of_service(seen) && self.none_restarts(group).is_ok() {
            return Ok(());
        }
        let others_down = group
            .pods
            .iter()
            .any(|other| other.name != seen.name && !other.is_healthy());
        // One that was deleted a moment ago is in no list.
        let away = group
            .set
            .as_ref()
            .is_some_and(|set| set.lacks_pods(&group.pods));
        self.ensure(
            !others_down && !away,
            Invariant::I4,
            "another member of the group is not ready",
        )
    }

    /// Whether one more group may be disturbed.
    pub(super) fn room_for_one_more(&self, index: i32) -> Result<(), Refusal> {
        let mut disturbed: BTreeSet<i32> = self
            .observed
            .groups
            .iter()
            .filter(|(_, group)| group.unready() > 0)
            .map(|(index, _)| *index)
            .collect();
        for step in self.before {
            let stops = matches!(step, Step::RestartPod { .. } | Step::ReplaceVolume { .. });
            if let (true, Component::Group(earlier)) = (stops, step.component()) {
                disturbed.insert(earlier);
            }
        }
        disturbed.remove(&index);
        let most = self.desired.update.max_unavailable_groups;
        self.ensure(
            disturbed.len() < most,
            Invariant::I4,
            format!(
                "groups {disturbed:?} are not ready; at most {most} may be unavailable at a time"
            ),
        )
    }

    pub(super) fn label(
        &self,
        index: i32,
        pod: &str,
        uid: &str,
        (role, epoch): (&str, i64),
    ) -> Result<(), Refusal> {
        let group = self.group(index)?;
        let seen = self.same_pod(&group.pods, pod, uid)?;
        self.ensure(
            epoch >= seen.labels.epoch,
            Invariant::I10,
            format!("the pod's labels are from epoch {}", seen.labels.epoch),
        )?;
        if role != "master" {
            return Ok(());
        }
        let unlabelled: BTreeSet<&str> = self
            .before
            .iter()
            .filter_map(|step| match step {
                Step::LabelPod { pod, role, .. } if *role != "master" => Some(pod.as_str()),
                _ => None,
            })
            .collect();
        let newly = self.before.iter().any(|step| {
            matches!(step, Step::LabelPod { group, role, .. } if *group == index && *role == "master")
        });
        let still = group.pods.iter().any(|other| {
            other.name != pod
                && other.labels.role.as_deref() == Some("master")
                && !unlabelled.contains(other.name.as_str())
        });
        self.ensure(
            !still && !newly,
            Invariant::I11,
            "another pod is still labelled master",
        )
    }

    /// A set departs from the manifest only to a template that one of its pods has.
    pub(super) fn fall_back(
        &self,
        component: Component,
        revision: Option<&str>,
    ) -> Result<(), Refusal> {
        let mut pods = component.pods(self.observed).iter();
        self.ensure(
            revision.is_none() || pods.any(|pod| pod.revision.as_deref() == revision),
            Invariant::I7,
            "no pod has that template",
        )
    }

    pub(super) fn push(&self, index: i32, keys: &BTreeMap<String, String>) -> Result<(), Refusal> {
        if let Some(value) = keys.get(MIN_IN_SYNC) {
            let minimum = self.group(index)?.minimum;
            self.ensure(
                minimum.is_some_and(|it| it.in_sync.to_string() == *value),
                Invariant::I3,
                format!("a minimum of {value} is not in force"),
            )?;
        }
        self.ensure(
            !keys.contains_key(KEY_PERMISSION),
            Invariant::I1,
            "brokerPermission changes only when a group is opened or closed",
        )?;
        let Some(list) = keys.get(KEY_NAME_SERVERS) else {
            return Ok(());
        };
        self.ensure(
            !list.is_empty() && *list == self.desired.name_server_list(),
            Invariant::I12,
            "the list of NameServers does not match the manifest",
        )
    }
}
