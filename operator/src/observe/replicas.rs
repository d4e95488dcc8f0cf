//! What controllers say of broker groups, in the operator's own terms.
//!
//! **Invariant:** when they cannot be asked, what was known last stands in for it, marked as such: a
//! label or a status never changes because nobody answered.

use super::ask::ControllersSaid;
use crate::model::{
    Answer, BrokerSeen, ElectionSeen, GroupSeen, MemberKnown, NO_ID, SyncStateSeen,
};
use rmq_operator_api::BrokerGroupStatus;
use rmq_protocol::body::{LogTrust, ReplicasInfo, WaitCause};
use rmq_types::Timestamp;
use std::collections::{BTreeMap, BTreeSet};

const CONTROLLER_MODE: &str = "enableControllerMode";

/// Adds to a group what controllers say of it, and gives its brokers the ids that they have there.
pub(super) fn add(group: &mut GroupSeen, said: &ControllersSaid, status: &BrokerGroupStatus) {
    let known = said
        .groups
        .as_ref()
        .map(|groups| groups.get(&group.broker_name));
    let ruled = status.epoch > 0
        || matches!(known, Some(Some(_)))
        || group.known_brokers().any(|(_, broker)| {
            let mode = broker.config.get(CONTROLLER_MODE);
            mode.is_some_and(|mode| mode.eq_ignore_ascii_case("true"))
        });
    if !ruled {
        // Its broker was started before there were controllers, and is master by itself.
        return;
    }
    let mut sync = match known {
        // They have lost their state and have not heard from the group yet.
        Some(None) if serving(group).is_some() => known_last(status),
        Some(info) => state(info),
        None => known_last(status),
    };
    let cause = sync.waiting.as_ref().map(|waiting| waiting.cause);
    let rebuilding = sync.master.is_none() && cause == Some(WaitCause::Rebuilding);
    if let Some((id, set)) = serving(group).filter(|_| !sync.quorum || rebuilding) {
        // A master serves without controllers. Nothing is disturbed until they know the group again.
        (sync.quorum, sync.master, sync.in_sync) = (false, Some(id), set.clone());
    }
    let last: BTreeMap<i32, i64> = status
        .members
        .iter()
        .filter_map(|member| Some((member.ordinal, member.broker_id?)))
        .collect();
    for (ordinal, answer) in &mut group.brokers {
        if let Answer::Known(broker) = answer {
            broker.broker_id = id(&sync, broker, last.get(ordinal).copied());
        }
    }
    group.sync = Some(sync);
    group.diverged = diverged(group, status);
}

/// The id of a master that takes sends, and its own in-sync set.
fn serving(group: &GroupSeen) -> Option<(i64, &BTreeSet<i64>)> {
    let mut brokers = group.known_brokers();
    brokers.find_map(|(_, broker)| broker.own_id.zip(broker.serving_set.as_ref()))
}

/// Only a running member reports that it has diverged, and it finds that out again after each restart. Its
/// volume stays marked until the member has caught up, or the volume is gone.
fn diverged(group: &GroupSeen, status: &BrokerGroupStatus) -> BTreeSet<i32> {
    let trust = |ordinal: i32| group.log(ordinal).map(|log| log.trust);
    let reported = group.brokers.keys().copied();
    let reported = reported.filter(|ordinal| trust(*ordinal) == Some(LogTrust::Diverged));
    let remembered = status.diverged.iter().copied().filter(|ordinal| {
        group.volumes.contains_key(ordinal) && trust(*ordinal) != Some(LogTrust::Trusted)
    });
    reported.chain(remembered).collect()
}

fn id(sync: &SyncStateSeen, broker: &BrokerSeen, last: Option<i64>) -> i64 {
    let id = if sync.quorum {
        let is_here = |id: &i64| sync.members.get(id).map(|m| &m.address) == Some(&broker.address);
        let own = broker.own_id.filter(is_here);
        own.or_else(|| sync.id_at(&broker.address))
    } else {
        broker.own_id.or(last)
    };
    id.unwrap_or(NO_ID)
}

fn state(info: Option<&ReplicasInfo>) -> SyncStateSeen {
    let Some(info) = info else {
        return SyncStateSeen {
            quorum: true,
            ..SyncStateSeen::default()
        };
    };
    let all = info
        .in_sync_replicas
        .iter()
        .chain(&info.not_in_sync_replicas);
    SyncStateSeen {
        quorum: true,
        master: info.master_broker_id,
        epoch: info.master_epoch.into(),
        in_sync: info.in_sync_replicas.iter().map(|r| r.broker_id).collect(),
        set_epoch: info.sync_state_set_epoch.into(),
        members: all
            .map(|replica| {
                let member = MemberKnown {
                    address: replica.broker_address.clone(),
                    alive: replica.alive,
                    log: replica.log,
                    replaced: replica.replaced,
                };
                (replica.broker_id, member)
            })
            .collect(),
        elections: info
            .elections
            .iter()
            .map(|election| ElectionSeen {
                at: Timestamp::from_millis(election.at),
                epoch: election.epoch.into(),
                master: election.master_broker_id,
                planned: election.planned,
                cause: election.cause,
            })
            .collect(),
        waiting: info.waiting.clone(),
        rebuilt_at: info.rebuilt_at.map(Timestamp::from_millis),
        lossy_epoch: crate::model::logs::lossy_epoch(info),
    }
}

fn known_last(status: &BrokerGroupStatus) -> SyncStateSeen {
    SyncStateSeen {
        quorum: false,
        master: status
            .current_master
            .as_ref()
            .map(|master| master.broker_id),
        epoch: status.epoch,
        in_sync: status.in_sync.iter().copied().collect(),
        set_epoch: status.sync_state_set_epoch,
        ..SyncStateSeen::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_operator_api::{MasterStatus, MemberRole, MemberStatus};
    use rmq_protocol::body::ReplicaIdentity;

    fn group(mode: &str) -> GroupSeen {
        let broker = |ordinal: i32| BrokerSeen {
            address: format!("10.0.0.{ordinal}:10911"),
            config: BTreeMap::from([(CONTROLLER_MODE.to_owned(), mode.to_owned())]),
            ..BrokerSeen::default()
        };
        GroupSeen {
            broker_name: "broker-0".to_owned(),
            brokers: [0, 1]
                .map(|ordinal| (ordinal, Answer::Known(broker(ordinal))))
                .into(),
            ..GroupSeen::default()
        }
    }

    fn replica(id: i64, ordinal: i32) -> ReplicaIdentity {
        ReplicaIdentity {
            alive: true,
            broker_address: format!("10.0.0.{ordinal}:10911"),
            broker_id: id,
            broker_name: "broker-0".to_owned(),
            ..ReplicaIdentity::default()
        }
    }

    fn said(groups: Option<ReplicasInfo>) -> ControllersSaid {
        let table = groups.map(|info| BTreeMap::from([("broker-0".to_owned(), info)]));
        ControllersSaid {
            groups: table,
            ..ControllersSaid::default()
        }
    }

    #[test]
    fn brokers_get_the_ids_that_the_controllers_gave_them_by_their_addresses() {
        let info = ReplicasInfo {
            in_sync_replicas: vec![replica(2, 0)],
            // An older member at the same address: its disk was replaced.
            not_in_sync_replicas: vec![replica(1, 1), replica(5, 1)],
            master_broker_id: Some(2),
            master_epoch: 7,
            ..ReplicasInfo::default()
        };
        let mut seen = group("true");
        add(&mut seen, &said(Some(info)), &BrokerGroupStatus::default());
        let ids: Vec<_> = seen.known_brokers().map(|(_, b)| b.broker_id).collect();
        assert_eq!(ids, [2, 5]);
        assert_eq!((seen.master(), seen.in_sync(1)), (Some(0), false));
    }

    #[test]
    fn what_was_known_last_stands_in_while_nobody_answers() {
        let member = |ordinal: i32, id: i64| MemberStatus {
            pod: format!("a-{ordinal}"),
            ordinal,
            broker_id: Some(id),
            role: MemberRole::Replica,
            in_sync: true,
            readable: true,
            lag_bytes: 0,
            lag_millis: None,
            version: None,
            commit: None,
            revision: None,
            node: None,
            zone: None,
            pvc: None,
            restarts: 0,
            safety: rmq_operator_api::SafetyStatus::default(),
            log: None,
        };
        let status = BrokerGroupStatus {
            epoch: 3,
            in_sync: vec![1, 2],
            members: vec![member(0, 2), member(1, 1)],
            current_master: Some(MasterStatus {
                pod: "a-1".to_owned(),
                broker_id: 1,
                address: String::new(),
                since: crate::model::units::time(Timestamp::default()),
            }),
            ..BrokerGroupStatus::default()
        };
        let mut seen = group("true");
        add(&mut seen, &said(None), &status);
        assert_eq!((seen.master(), seen.in_sync(0)), (Some(1), true));
        assert!(!seen.sync.unwrap().quorum);
    }

    #[test]
    fn a_broker_from_before_the_controllers_is_master_by_itself() {
        let mut seen = group("false");
        seen.brokers.remove(&1);
        let nobody = ControllersSaid {
            groups: Some(BTreeMap::new()),
            ..ControllersSaid::default()
        };
        add(&mut seen, &nobody, &BrokerGroupStatus::default());
        assert_eq!((seen.sync.is_none(), seen.master()), (true, Some(0)));
    }

    fn serve(seen: &mut GroupSeen) {
        for (ordinal, answer) in &mut seen.brokers {
            if let Answer::Known(broker) = answer {
                broker.own_id = Some(i64::from(*ordinal) + 1);
                broker.recovered = true;
                broker.serving_set = (*ordinal == 1).then(|| [1, 2].into());
            }
        }
    }

    #[test]
    fn a_serving_master_keeps_its_group_writable_while_controllers_are_away_or_rebuild() {
        let emptied = ControllersSaid {
            groups: Some(BTreeMap::new()),
            ..ControllersSaid::default()
        };
        let rebuilding = ReplicasInfo {
            not_in_sync_replicas: vec![replica(2, 1)],
            waiting: Some(rmq_protocol::body::Waiting {
                cause: WaitCause::Rebuilding,
                ..Default::default()
            }),
            ..ReplicasInfo::default()
        };
        for controllers in [said(None), emptied, said(Some(rebuilding))] {
            let mut seen = group("true");
            serve(&mut seen);
            add(&mut seen, &controllers, &BrokerGroupStatus::default());
            assert!(seen.is_writable() && seen.in_sync(0), "{controllers:?}");
            assert_eq!(seen.master(), Some(1));
            assert!(!seen.sync.unwrap().quorum);
        }
    }

    #[test]
    fn a_volume_stays_marked_as_diverged_until_its_member_has_caught_up() {
        let marked = |trust: Option<LogTrust>, before: &[i32]| {
            let mut member = replica(1, 0);
            member.log = trust.map(|trust| rmq_protocol::body::MemberLog {
                trust,
                ..Default::default()
            });
            let info = ReplicasInfo {
                not_in_sync_replicas: vec![member],
                ..ReplicasInfo::default()
            };
            let status = BrokerGroupStatus {
                diverged: before.to_vec(),
                ..BrokerGroupStatus::default()
            };
            let mut seen = group("true");
            seen.volumes.insert(0, crate::model::VolumeSeen::default());
            add(&mut seen, &said(Some(info)), &status);
            seen.diverged.contains(&0)
        };
        assert!(marked(Some(LogTrust::Diverged), &[]));
        assert!(marked(None, &[0]) && marked(Some(LogTrust::Restarted), &[0]));
        assert!(!marked(Some(LogTrust::Trusted), &[0]) && !marked(None, &[]));
    }
}
