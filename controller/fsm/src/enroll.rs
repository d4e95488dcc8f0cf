//! Registration with a claim: who holds a broker id, and rebuilding a group that the controllers forgot.
//!
//! **Invariant:** the epoch of a group is never below one that a member of its history knows of. A record
//! that was behind its members has lost its set: it names no master until one that still serves is adopted
//! or all members have been heard.

use std::collections::BTreeSet;

use rmq_types::{
    BrokerId, MasterEpoch,
    member::{Claim, Serving},
};

use crate::{
    command::{AckPolicy, Enroll},
    members,
    outcome::{Outcome, Refusal},
    state::{
        BrokerGroup, Electorate, FIRST_BROKER_ID, GROUPS_MAX, GroupLog, Holder, REPLICAS_MAX,
        Replica, State, TEXT_BYTES_MAX,
    },
};

/// More than a time in milliseconds since 1970.
const GENERATIONS_PER_ERA: u64 = 1 << 42;

pub(crate) fn enroll(state: &mut State, command: &Enroll) -> Result<Outcome, Refusal> {
    let (registration, claim) = (&command.registration, &command.claim);
    let name = &registration.group;
    let mut addresses = claim.members.values().chain([&registration.address]);
    if addresses.any(|address| address.len() > TEXT_BYTES_MAX) {
        return Err(Refusal::TooMany("bytes in the address"));
    }
    // The changes are made to a copy, because a refused command must leave the state as it was.
    let mut group = match state.groups.get(name) {
        Some(group) if group.cluster == registration.cluster => group.clone(),
        Some(_) => {
            let why = "a group of this name belongs to another cluster; check brokerClusterName";
            return Err(Refusal::ConfigInvalid(why.to_owned()));
        }
        None if state.groups.len() >= GROUPS_MAX => return Err(Refusal::TooMany("groups")),
        None => BrokerGroup::new(registration.cluster.clone(), state.next_broker_id(name)),
    };
    if is_behind(&group, claim) {
        forget_roles(&mut group, command);
    }
    if group.log.rebuilding && has_served(claim) {
        adopt_members(&mut group, registration.broker, claim)?;
    }
    take_id(&mut group, command)?;
    if let Some(serving) = &claim.serving
        && group.log.rebuilding
    {
        adopt_master(&mut group, registration.broker, claim, serving);
    }
    if group.replicas.len() > REPLICAS_MAX {
        return Err(Refusal::TooMany("brokers in the group"));
    }
    let outcome = members::registered(&group, registration);
    state.dropped.remove(name);
    state.groups.insert(name.clone(), group);
    Ok(outcome)
}

fn has_served(claim: &Claim) -> bool {
    claim.epoch > MasterEpoch::default()
}

/// Whether the member knows a later state of this group than the controllers do.
fn is_behind(group: &BrokerGroup, claim: &Claim) -> bool {
    let related = group.log.history.is_none() || group.log.history == claim.history;
    related && claim.epoch > group.epoch
}

fn forget_roles(group: &mut BrokerGroup, command: &Enroll) {
    group.epoch = command.claim.epoch;
    group.master = None;
    group.set.clear();
    group.unsettled = None;
    group.log = GroupLog {
        rebuilding: true,
        rebuilt_at: Some(command.at.millis()),
        history: group.log.history,
        discard: group.log.discard,
        ..GroupLog::default()
    };
}

/// Reserves the ids that the member knows of. One that these controllers gave to an empty volume in the
/// meantime goes back to its earlier holder; the empty volume loses nothing by taking another.
fn adopt_members(
    group: &mut BrokerGroup,
    claimant: BrokerId,
    claim: &Claim,
) -> Result<(), Refusal> {
    if claim.members.len() > REPLICAS_MAX {
        return Err(Refusal::TooMany("brokers in the group"));
    }
    let others = claim.members.iter().filter(|(id, _)| **id != claimant);
    let others = others.map(|(id, address)| (*id, address.clone()));
    for (id, address) in others.chain([(claimant, String::new())]) {
        let after = id.get().checked_add(1).filter(|_| id >= FIRST_BROKER_ID);
        let after = after.ok_or(Refusal::InvalidReplica(id))?;
        group.next_id = group.next_id.max(BrokerId::new(after));
        let known = group.replicas.get(&id);
        if known.is_some_and(|known| known.check_code.is_empty()) {
            continue;
        }
        let mut others = group.replicas.iter().filter(|(other, _)| **other != id);
        let replaced = others.any(|(_, other)| other.holder.is_some() && other.address == address);
        let reserved = Replica {
            address,
            replaced,
            ..Replica::default()
        };
        group.replicas.insert(id, reserved);
    }
    group.log.discard = group.log.discard.merged(claim.discard);
    Ok(())
}

/// Makes the claimant the holder of its id, unless the id belongs to another volume.
fn take_id(group: &mut BrokerGroup, command: &Enroll) -> Result<(), Refusal> {
    let (id, address) = (command.registration.broker, &command.registration.address);
    let claim = &command.claim;
    let holders = group.replicas.values().filter_map(|replica| replica.holder);
    let earlier = holders.map(|holder| holder.generation).max().unwrap_or(0);
    let replica = group.replicas.get_mut(&id).ok_or(Refusal::NotRegistered)?;
    let entitled = match replica.holder {
        Some(holder) => holder.volume == claim.volume,
        None => has_served(claim) || !replica.check_code.is_empty(),
    };
    if !entitled {
        return Err(Refusal::NotRegistered);
    }
    // The time keeps generations rising while controllers that lost their state have adopted no master.
    let now = u64::try_from(command.at.millis()).unwrap_or(0);
    replica.holder = Some(Holder {
        volume: claim.volume,
        incarnation: claim.incarnation,
        generation: earlier.saturating_add(1).max(now),
    });
    replica.address.clone_from(address);
    replica.replaced = false;
    if group.master.is_some() && group.unsettled.is_none() {
        let set = &group.set;
        let needed = |id: &BrokerId, replica: &mut Replica| !replica.replaced || set.contains(id);
        group.replicas.retain(needed);
    }
    for (other, replica) in &mut group.replicas {
        replica.replaced |= *other != id && replica.address == *address;
    }
    Ok(())
}

/// A master whose replicas still confirm it has not been succeeded, so its set is the last one there was.
fn adopt_master(group: &mut BrokerGroup, master: BrokerId, claim: &Claim, serving: &Serving) {
    let known = serving.set.iter().all(|id| group.replicas.contains_key(id));
    let current = serving.epoch == group.epoch && serving.set.contains(&master);
    // The next epoch of the set voids a change that the former controllers may have decided.
    let Some(set_epoch) = serving.set_epoch.next().filter(|_| known && current) else {
        return;
    };
    // The master remembers generations from the former controllers, whose clock may have been ahead of ours.
    let era = u64::from(set_epoch.get().unsigned_abs()).saturating_mul(GENERATIONS_PER_ERA);
    for holder in group
        .replicas
        .values_mut()
        .filter_map(|one| one.holder.as_mut())
    {
        holder.generation = holder.generation.saturating_add(era);
    }
    group.master = Some(master);
    group.set.clone_from(&serving.set);
    group.set_epoch = set_epoch;
    group.ack = AckPolicy::from_acks(serving.acks);
    group.unsettled = (!serving.settled).then(|| Electorate {
        members: BTreeSet::from([master]),
        needed: 1,
    });
    group.log.history = claim.history;
    group.log.elected = Some(claim.incarnation);
    group.log.rebuilding = false;
}
