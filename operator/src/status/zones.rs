//! What the zones of the pods mean: whether one can be lost, and where each zone's consumers read.
//!
//! **Invariant:** `ZoneRedundant` depends on placement alone, and never on which member is master.

use super::Facts;
use super::conditions::{Conditions, Truth, find};
use crate::model::{GroupSeen, PodSeen};
use rmq_operator_api::{
    ConditionReason as R, ConditionType as T, ReadCandidate, ReadMode, ZoneReads,
};
use std::collections::BTreeSet;

/// Pods of which some number must survive.
struct Tier<'a> {
    name: String,
    /// The known zones, one entry per pod.
    zones: Vec<&'a str>,
    size: i32,
    needed: i32,
}

impl<'a> Tier<'a> {
    fn new(name: String, pods: &'a [PodSeen], size: i32, needed: i32) -> Self {
        let counted = pods.iter().filter(|pod| pod.ordinal < size);
        let zones = counted.filter_map(|pod| pod.zone.as_deref()).collect();
        Self {
            name,
            zones,
            size,
            needed,
        }
    }

    fn weakness(&self) -> Option<String> {
        let Self {
            name, size, needed, ..
        } = self;
        self.zones.iter().find_map(|zone| {
            let left = self.zones.iter().filter(|other| *other != zone).count();
            (left < *needed as usize).then(|| {
                format!("losing zone {zone} would leave {left} of {size} {name} (needed: {needed})")
            })
        })
    }
}

fn tiers<'a>(facts: &Facts<'a>) -> Vec<Tier<'a>> {
    let (observed, desired) = (facts.observed, facts.desired);
    let groups = desired.groups.iter().map(|(index, wanted)| {
        let pods = observed
            .groups
            .get(index)
            .map_or(&[][..], |seen| &seen.pods);
        let name = format!("members of {}", wanted.broker_name);
        Tier::new(name, pods, wanted.candidates(), wanted.survivors_min)
    });
    let (voters, servers) = (desired.controllers.target, desired.name_servers.replicas);
    let others = [
        Tier::new(
            "controllers".to_owned(),
            &observed.controllers.pods,
            voters,
            voters / 2 + 1,
        ),
        Tier::new(
            "NameServers".to_owned(),
            &observed.name_servers.pods,
            servers,
            1,
        ),
    ];
    groups.chain(others).collect()
}

/// Sets `ZoneRedundant`.
pub(super) fn condition(facts: &Facts<'_>, all: &mut Conditions<'_>) {
    let tiers = tiers(facts);
    let mut set = |truth, reason, text: &str| all.set(T::ZoneRedundant, truth, reason, text);
    if tiers
        .iter()
        .any(|tier| tier.zones.len() < tier.size as usize)
    {
        // A warning outlasts the replacement of a pod, or every rollout would repeat its event.
        let before = facts
            .previous
            .and_then(|status| find(&status.conditions, T::ZoneRedundant));
        if let Some(before) = before.filter(|before| before.status == Truth::False.as_str()) {
            return set(Truth::False, R::ZoneLossStopsGroup, &before.message);
        }
        let text = "a pod is not scheduled, its node has no label topology.kubernetes.io/zone, or \
                    the operator may not read Nodes";
        return set(Truth::Unknown, R::ZonesUnknown, text);
    }
    let weaknesses: Vec<_> = tiers.iter().filter_map(Tier::weakness).collect();
    if weaknesses.is_empty() {
        let text = "every group would accept sends after the loss of any one zone";
        set(Truth::True, R::SurvivesZoneLoss, text);
    } else {
        let text = format!(
            "{}: add replicas or spread the pods over more zones",
            weaknesses.join("; ")
        );
        set(Truth::False, R::ZoneLossStopsGroup, &text);
    }
}

/// Where the consumers of each zone read; `candidates` are the replicas that can be read from.
pub(super) fn reads(
    facts: &Facts<'_>,
    group: &GroupSeen,
    candidates: &[ReadCandidate],
) -> Vec<ZoneReads> {
    let wanted = facts.desired.reads;
    if !wanted.same_zone || wanted.mode.is_off() {
        return Vec::new();
    }
    let master = group.master().and_then(|ordinal| group.pod(ordinal));
    let of_zone = |zone: &String| {
        let is_here = |pod: &&PodSeen| pod.zone.as_ref() == Some(zone);
        let replicas: Vec<_> = (group.pods.iter().filter(is_here))
            .filter(|pod| candidates.iter().any(|it| it.pod == pod.name))
            .map(|pod| pod.name.clone())
            .collect();
        let (pods, reason) = match master.filter(is_here) {
            Some(master) if replicas.is_empty() || wanted.mode != ReadMode::PreferReplica => {
                (vec![master.name.clone()], "the master is in this zone")
            }
            _ if replicas.is_empty() => (
                replicas,
                "the replicas in this zone are down or lag too far",
            ),
            _ => (replicas, "a readable replica is in this zone"),
        };
        ZoneReads {
            zone: zone.clone(),
            pods,
            reason: reason.to_owned(),
        }
    };
    let zones: BTreeSet<_> = group
        .pods
        .iter()
        .filter_map(|pod| pod.zone.as_ref())
        .collect();
    zones.into_iter().map(of_zone).collect()
}

/// Sets `MastersInZone`, if the manifest prefers a zone.
pub(super) fn masters(facts: &Facts<'_>, all: &mut Conditions<'_>) {
    let Some(zone) = &facts.desired.master_zone else {
        return;
    };
    let is_away =
        |it: &&GroupSeen| it.master().and_then(|at| it.pod(at)?.zone.as_ref()) != Some(zone);
    let groups = facts.observed.groups.values().filter(is_away);
    let away: Vec<_> = groups.map(|it| it.broker_name.as_str()).collect();
    if away.is_empty() {
        let text = format!("every master is in {zone}");
        return all.set(T::MastersInZone, Truth::True, R::AllInZone, &text);
    }
    let text = format!("no master in {zone}: {}", away.join(", "));
    all.set(T::MastersInZone, Truth::False, R::MasterElsewhere, &text);
}
