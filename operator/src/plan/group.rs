//! A group that shall be: its objects, its live keys, and when it is opened for sends.
//!
//! **Invariant:** every broker starts read-only, and a group is opened only when it has each topic
//! and consumer group that an open one has; producers never meet a half-made group. Replicas of an
//! open group are opened too: a failover waits for no operator.

use super::name_servers::{different, same_value, some_ready};
use super::{
    Draft, controllers, cut_off, disruptions, drain, fence, labels, marks, members, minimum, moves,
    restore, volumes,
};
use crate::guard::{self, Metadata};
use crate::model::observed::KEY_NAME_SERVERS;
use crate::model::{BrokerSeen, Component, GroupSeen, GroupWanted, Observed, Step, WaitKind};
use crate::spec::ha_keys::EXPECTED_MEMBERS;
use rmq_protocol::body::{MigrationPhase, MigrationStatus};
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn plan(draft: &mut Draft<'_>, index: i32) {
    let (observed, desired) = (draft.observed, draft.desired);
    let Some(wanted) = desired.groups.get(&index) else {
        return;
    };
    let missing = GroupSeen::default();
    let seen = observed.groups.get(&index).unwrap_or(&missing);
    if seen.set.as_ref().is_some_and(|set| set.deleting) {
        let reason = "its StatefulSet is being deleted";
        draft.wait(
            Component::Group(index),
            None,
            WaitKind::Provisioning,
            reason,
        );
        return;
    }
    if seen.set.is_none() && !desired.hibernated && !some_ready(draft) {
        let reason = "no NameServer is ready for the brokers to register with";
        draft.wait(
            Component::Group(index),
            None,
            WaitKind::Provisioning,
            reason,
        );
        return;
    }
    if let (None, Some(other)) = (&seen.set, name_holder(observed, seen)) {
        let reason = format!(
            "cluster {other} already has a group {} on the same NameServers: recreate this \
                 cluster with a different brokers.namePrefix",
            seen.broker_name
        );
        let component = Component::Group(index);
        draft.wait(component, None, WaitKind::Provisioning, &reason);
        return;
    }
    if seen.set.is_none() && !desired.hibernated && !controllers::some_leads(draft) {
        let reason = "the controllers have no leader, so no master can be elected";
        let component = Component::Group(index);
        draft.wait(component, None, WaitKind::Provisioning, reason);
        return;
    }
    minimum::plan(draft, index, seen);
    let recreated = volumes::plan(draft, index, seen, wanted);
    disruptions::plan(draft, index, seen, wanted);
    if seen.objects.needs_apply() && !recreated {
        let component = Component::Group(index);
        draft.step(Step::Apply { component });
    }
    if desired.hibernated {
        return;
    }
    if desired.restores(index) {
        restore::plan(draft, index, seen);
        let is_stuck = seen.pods.iter().any(|pod| pod.stuck.is_some());
        if is_stuck || seen.pods.len() < wanted.members.max(0) as usize {
            waiting_for_pods(draft, index, seen, wanted);
        }
        return;
    }
    waiting_for_pods(draft, index, seen, wanted);
    labels::plan(draft, index, seen);
    marks::protect(draft, index, seen, wanted);
    push(draft, index, seen, wanted);
    open(draft, index, seen);
    cut_off::plan(draft, index, seen);
    members::plan(draft, index, seen, wanted);
    fence::plan(draft, index, seen, wanted);
    marks::release(draft, index, seen, wanted);
    if !draft.disturbs(index) {
        super::surplus::plan(draft, Component::Group(index), seen.objects);
    }
    moves::plan(draft, index, seen, wanted);
}

/// Another cluster that has the group's name: routes know groups by that alone.
fn name_holder<'a>(observed: &'a Observed, seen: &GroupSeen) -> Option<&'a String> {
    let mut views = observed.name_servers.views.values();
    views.find_map(|view| view.known()?.foreign.get(&seen.broker_name))
}

fn waiting_for_pods(draft: &mut Draft<'_>, index: i32, seen: &GroupSeen, wanted: &GroupWanted) {
    let component = Component::Group(index);
    let members = wanted.members.max(0) as usize;
    let ready = seen.pods.iter().filter(|pod| pod.is_healthy()).count();
    if ready >= members || seen.set.is_none() {
        return;
    }
    let pod = seen.pods.iter().find(|pod| !pod.is_healthy());
    let reason = match pod {
        Some(pod) => match &pod.stuck {
            Some(stuck) => format!("{:?}: {}", stuck.reason, stuck.message),
            None => format!("pod {} is not ready yet", pod.name),
        },
        None => match seen.set.as_ref().and_then(|set| set.refused.as_ref()) {
            Some(why) => format!("Kubernetes cannot create a pod: {why}"),
            None => format!("{ready} of {members} pods exist"),
        },
    };
    let name = pod.map(|pod| pod.name.clone());
    draft.wait(component, name, WaitKind::Provisioning, &reason);
}

/// A request to a member that hangs or cannot end would fail, and hold up the group's later steps, such as a switchover.
pub(super) fn takes_changes(seen: &GroupSeen, ordinal: i32) -> bool {
    !seen.is_hung(ordinal) && seen.pod(ordinal).is_none_or(|pod| !pod.deleting)
}

/// Live keys that differ, and those that were set once and are no longer asked for.
fn push(draft: &mut Draft<'_>, index: i32, seen: &GroupSeen, wanted: &GroupWanted) {
    // A temporary member that leaves is stopping, and would refuse them.
    let leaver = seen
        .temporary
        .filter(|_| seen.temporary_ordinal().is_none())
        .map(|it| it.ordinal);
    for (ordinal, broker) in seen.known_brokers().filter(|it| Some(it.0) != leaver) {
        if !takes_changes(seen, ordinal) {
            continue;
        }
        let mut keys = different(&wanted.live_config, &broker.config);
        for key in &seen.managed_keys {
            if let (false, Some(default)) = (
                wanted.live_config.contains_key(key),
                wanted.live_defaults.get(key),
            ) && !broker
                .config
                .get(key)
                .is_some_and(|has| same_value(has, default))
            {
                keys.insert(key.clone(), default.clone());
            }
        }
        let addresses: BTreeSet<&str> = draft
            .desired
            .name_servers
            .addresses
            .iter()
            .map(String::as_str)
            .collect();
        // One that had to become master serves until another member can.
        let hidden = broker.name_servers().is_empty()
            && seen.is_fenced(ordinal)
            && seen.master() != Some(ordinal);
        if broker.name_servers() != addresses && !addresses.is_empty() && !hidden {
            keys.insert(
                KEY_NAME_SERVERS.to_owned(),
                draft.desired.name_server_list(),
            );
        }
        keys.extend(changed_size(seen, broker));
        keys.extend(moves::copy_rate(seen, wanted, broker));
        keys.extend(super::placement::changed_keys(seen, ordinal, broker));
        report_refused(draft, index, ordinal, broker, &mut keys);
        if !keys.is_empty() {
            draft.step(Step::PushBrokerConfig {
                group: index,
                ordinal,
                keys,
            });
        }
    }
}

/// The size of a group that was scaled after this broker started.
fn changed_size(seen: &GroupSeen, broker: &BrokerSeen) -> Option<(String, String)> {
    let set = seen.set.as_ref().filter(|_| seen.sync.is_some())?;
    let (believed, size) = (
        broker.config.get(EXPECTED_MEMBERS)?,
        set.replicas.to_string(),
    );
    (set.replicas > 0 && !same_value(believed, &size)).then(|| (EXPECTED_MEMBERS.to_owned(), size))
}

/// Takes out and reports what the broker refused with this very value: it would refuse it again.
pub(super) fn report_refused(
    draft: &mut Draft<'_>,
    index: i32,
    ordinal: i32,
    broker: &BrokerSeen,
    keys: &mut BTreeMap<String, String>,
) {
    let refused: Vec<String> = keys
        .iter()
        .filter(|(key, value)| broker.rejected.get(*key) == Some(value))
        .map(|(key, _)| key.clone())
        .collect();
    for key in &refused {
        keys.remove(key);
    }
    if !refused.is_empty() {
        let reason = format!("member {ordinal} rejects {}", refused.join(", "));
        draft.wait(Component::Group(index), None, WaitKind::Config, &reason);
    }
}

/// Opens it; the guard looks at topics and consumer groups once more, right before.
fn open(draft: &mut Draft<'_>, index: i32, seen: &GroupSeen) {
    if seen.cordoned {
        drain::close(draft, index, seen);
        return;
    }
    let Some((ordinal, broker)) = seen
        .master()
        .and_then(|ordinal| Some((ordinal, seen.broker(ordinal)?)))
    else {
        return;
    };
    let group = index;
    if broker.takes_sends() {
        open_heirs(draft, index, seen);
        return;
    }
    if !broker.recovered || seen.is_fenced(ordinal) {
        return;
    }
    // A follower is opened beforehand, so that its promotion waits for no operator. An opened group keeps its file
    // size, so that must first have proved to be the old master's.
    let copies =
        |it: &MigrationStatus| it.copied_offset > 0 || it.phase >= MigrationPhase::Following;
    if seen.follows() && !seen.migration_status().is_some_and(copies) {
        return;
    }
    match guard::metadata(draft.observed, draft.desired, index) {
        Metadata::Complete => {
            draft.step(Step::OpenGroup { group, ordinal });
        }
        Metadata::MissingFrom(from) => {
            let reason = format!("topics and consumer groups are being copied from group {from}");
            draft.wait(Component::Group(group), None, WaitKind::Opening, &reason);
            draft.step(Step::CopyMetadata { from, to: group });
        }
        Metadata::Unknown(reason) => {
            draft.wait(Component::Group(group), None, WaitKind::Opening, reason);
        }
    }
}

/// Opens the other members of a group that takes sends: whoever becomes master takes them at once, whether
/// or not anybody watches.
pub(super) fn open_heirs(draft: &mut Draft<'_>, index: i32, seen: &GroupSeen) {
    let master = seen.master().and_then(|ordinal| seen.broker(ordinal));
    if seen.cordoned || !master.is_some_and(BrokerSeen::takes_sends) {
        return;
    }
    for (ordinal, other) in seen.known_brokers() {
        if !other.takes_sends() && other.recovered && takes_changes(seen, ordinal) {
            draft.step(Step::OpenGroup {
                group: index,
                ordinal,
            });
        }
    }
}
