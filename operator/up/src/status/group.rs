//! The status of one broker group: its members, who of them is master and who is in sync.
//!
//! **Invariant:** a function of what NameServers, controllers and brokers said. What the controllers
//! decided wins over what a broker says of itself.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use rmq_admin::{GroupSight, MemberSight};
use rmq_operator::model::logs::{self, Remedies};
use rmq_operator::model::units::sized;
use rmq_operator_api::{
    BrokerGroupStatus, FailoverRecord, GroupSummary, LogStatus, MasterStatus, MemberRole,
    MemberStatus, ReadCandidate, ReadRouting, RoutesStatus, SafetyStatus, Trust,
};
use rmq_protocol::body::ReplicaIdentity;

/// Elections in `history`.
const HISTORY_MAX: usize = 10;
/// Id of a master as clients know it.
const MASTER: i64 = 0;

/// The `rocketmq admin` commands for one group.
struct Admin<'a> {
    group: &'a GroupSight,
    called: &'a dyn Fn(&str) -> Option<String>,
}

impl Remedies for Admin<'_> {
    fn name(&self, id: i64) -> String {
        let mut members = self.group.replicas().into_iter();
        match members.find(|(member, _)| member.broker_id == id) {
            Some((ReplicaIdentity { broker_address, .. }, _)) => {
                let place = (self.called)(&broker_address).unwrap_or(broker_address);
                format!("broker {id} ({place})")
            }
            None => format!("broker {id}"),
        }
    }

    fn elect(&self, id: i64) -> String {
        let group = &self.group.broker;
        format!("rocketmq admin elect --group {group} --to {id} --acknowledge-data-loss")
    }

    fn log_end(&self, id: i64) -> Option<i64> {
        let mut members = self.group.replicas().into_iter();
        let (member, _) = members.find(|(member, _)| member.broker_id == id)?;
        Some(member.log?.end)
    }

    fn replace(&self, _: i64) -> String {
        "stop the broker, move its data directory aside and restart it".to_owned()
    }
}

/// A group's status; `called` gives a broker's address its name, if it has one.
#[must_use]
pub fn group_status(
    group: &GroupSight,
    now: Timestamp,
    called: &dyn Fn(&str) -> Option<String>,
) -> BrokerGroupStatus {
    let name = |member: &MemberSight| called(&member.addr).unwrap_or_else(|| member.addr.clone());
    let all = group.members.len();
    let is_readable = group.is_readable() == Some(true);
    let writable = group.is_writable() == Some(true);
    let decided = group.decided.as_ref();
    let epoch = decided.map(|decided| decided.master_epoch).or(group.epoch);
    let admin = Admin { group, called };
    let members = members(&admin);
    let readable = members.iter().filter(|member| member.readable).count();
    let waiting = decided.and_then(|decided| decided.waiting.as_ref());
    let waiting = waiting.map(|waiting| logs::waiting(waiting, &admin));
    let why = match &waiting {
        Some(waiting) => format!("it has no master: {waiting}"),
        None => stall(&admin).unwrap_or_else(|| unwritable(group)),
    };
    let in_sync = group.replicas().into_iter().filter(|(_, in_sync)| *in_sync);
    let rebuilt_at =
        decided.and_then(|decided| Timestamp::from_millisecond(decided.rebuilt_at?).ok());
    BrokerGroupStatus {
        epoch: epoch.unwrap_or_default().into(),
        sync_state_set_epoch: decided.map_or(0, |decided| decided.sync_state_set_epoch.into()),
        in_sync: in_sync.map(|(member, _)| member.broker_id).collect(),
        waiting,
        rebuilt_at: rebuilt_at.map(Time),
        lossy_epoch: decided.and_then(logs::lossy_epoch),
        history: history(group, called),
        current_master: group.master().map(|master| MasterStatus {
            pod: name(master),
            broker_id: master.id,
            address: master.addr.clone(),
            since: Time(started(master).unwrap_or(now)),
        }),
        writable,
        unwritable_reason: (!writable).then_some(why),
        opened: writable,
        read_routing: read_routing(group, &members),
        members,
        routes: Some(RoutesStatus {
            name_servers_agree: group.missing_on.is_empty(),
            missing_on: group.missing_on.clone(),
        }),
        summary: GroupSummary {
            in_sync: group
                .in_sync()
                .map(|(now, all)| format!("{now}/{all}"))
                .unwrap_or_default(),
            readable: format!("{}/{all}", if is_readable { readable } else { 0 }),
            lag: match group.lag_bytes() {
                Some(lag) => sized(lag),
                None if all <= 1 => "0".to_owned(),
                None => String::new(),
            },
            step: "Idle".to_owned(),
        },
        ..BrokerGroupStatus::default()
    }
}

/// Where readers go that lag; none without controllers.
fn read_routing(group: &GroupSight, members: &[MemberStatus]) -> Option<ReadRouting> {
    let runtime = group.master_runtime()?;
    let decided = group.decided.as_ref()?;
    let replicas = decided.in_sync_replicas.len().saturating_sub(1);
    let mut candidates: Vec<_> = members
        .iter()
        .filter(|member| member.role == MemberRole::Replica && member.in_sync && member.readable)
        .filter_map(|member| {
            Some(ReadCandidate {
                pod: member.pod.clone(),
                broker_id: member.broker_id?,
                lag_bytes: member.lag_bytes,
            })
        })
        .collect();
    candidates.sort_by_key(|candidate| (candidate.lag_bytes, candidate.broker_id));
    Some(ReadRouting {
        zones: Vec::new(),
        candidates,
        mode: runtime.read_routing.clone()?,
        suggested_broker_id: None,
        fallback_to_master: replicas == 0,
        reason: runtime.read_choices.clone(),
    })
}

/// The last moves of mastership, newest first.
pub(super) fn history(
    group: &GroupSight,
    called: &dyn Fn(&str) -> Option<String>,
) -> Vec<FailoverRecord> {
    let members = group.replicas();
    let name = |id: i64| match members.iter().find(|(member, _)| member.broker_id == id) {
        Some((member, _)) => {
            called(&member.broker_address).unwrap_or_else(|| member.broker_address.clone())
        }
        None => format!("broker {id}"),
    };
    let changes = group.master_changes().into_iter().rev().take(HISTORY_MAX);
    let records = changes.map(|(from, to, election)| FailoverRecord {
        group: group.broker.clone(),
        from: Some(name(from)),
        to: name(to),
        epoch: election.epoch.into(),
        reason: match election.cause {
            _ if election.unclean => "Unclean".to_owned(),
            Some(cause) => cause.describe(&name(from)),
            None => "Elected".to_owned(),
        },
        cause: election.cause.map(|cause| cause.kind.name().to_owned()),
        detected_at: Time(Timestamp::from_millisecond(election.at).unwrap_or_default()),
        writable_at: None,
        rto_millis: None,
        planned: election.planned && election.cause.is_none(),
    });
    records.collect()
}

/// The registered members, then those that only the controllers know: they have no role yet, or stay out.
fn members(admin: &Admin<'_>) -> Vec<MemberStatus> {
    let group = admin.group;
    let mut known = group.replicas();
    known.retain(|(member, _)| !member.replaced);
    let registered = group
        .members
        .iter()
        .map(|one| (one.addr.as_str(), Some(one)));
    let others = known.iter().map(|(member, _)| member).filter(|member| {
        member.alive
            && group
                .members
                .iter()
                .all(|one| one.addr != member.broker_address)
    });
    let all = registered.chain(others.map(|member| (member.broker_address.as_str(), None)));
    all.zip(0..)
        .map(|((addr, sight), ordinal)| {
            let known = known
                .iter()
                .rfind(|(member, _)| member.broker_address == addr);
            let pod = (admin.called)(addr).unwrap_or_else(|| addr.to_owned());
            member_status(admin, (pod, ordinal), sight, known)
        })
        .collect()
}

fn member_status(
    admin: &Admin<'_>,
    (pod, ordinal): (String, i32),
    sight: Option<&MemberSight>,
    known: Option<&(ReplicaIdentity, bool)>,
) -> MemberStatus {
    let group = admin.group;
    let runtime = sight.and_then(|sight| sight.runtime.as_ref().ok());
    let role = match (sight, runtime) {
        (None, _) => MemberRole::Joining,
        (Some(_), None) => MemberRole::Unknown,
        (Some(sight), _) if sight.id == MASTER => MemberRole::Master,
        _ => MemberRole::Replica,
    };
    let broker_id = known
        .map(|(member, _)| member.broker_id)
        .or(sight.map(|sight| sight.id));
    let own = runtime.map(logs::of_runtime).unwrap_or_default();
    let mut log = logs::merged(own, known.and_then(|(member, _)| member.log));
    log.problem = logs::problem(
        &log,
        broker_id.unwrap_or_default(),
        group.master_id(),
        admin,
    );
    let impairment = known.and_then(|(member, _)| member.log?.impairment);
    log.impairment = impairment.map(|it| logs::impairment(it, &pod));
    let master_end = group.master_runtime().and_then(|master| master.log_end);
    MemberStatus {
        pod,
        ordinal,
        broker_id,
        role,
        in_sync: known.map_or(role == MemberRole::Master, |(_, in_sync)| *in_sync),
        readable: sight.is_some_and(MemberSight::is_active)
            && !matches!(log.trust, Some(Trust::Diverged | Trust::Foreign)),
        lag_bytes: (master_end.zip(log.end))
            .map_or(0, |(master, own)| master.saturating_sub(own).max(0)),
        lag_millis: None,
        version: runtime.and_then(|it| it.rmq_version.clone()),
        commit: runtime.and_then(|it| it.rmq_commit.clone()),
        revision: None,
        node: None,
        zone: None,
        pvc: None,
        restarts: 0,
        safety: SafetyStatus::default(),
        log: (log != LogStatus::default()).then_some(log),
    }
}

/// Why the master makes no progress, if the controllers know.
fn stall(admin: &Admin<'_>) -> Option<String> {
    let id = admin.group.master_id()?;
    let mut members = admin.group.replicas().into_iter();
    let (master, _) = members.find(|(member, _)| member.broker_id == id)?;
    let stall = master.log?.impairment.filter(|it| it.kind.is_stall())?;
    Some(stall.describe(&admin.name(id)))
}

fn unwritable(group: &GroupSight) -> String {
    let master = group.master_runtime().map(logs::of_runtime);
    if let Some(fault) = master.and_then(|log| log.storage_fault) {
        return format!("its master cannot use its volume: {fault}");
    }
    match (group.master(), group.perm) {
        (None, _) => "it has no master",
        (Some(master), _)
            if master
                .runtime
                .as_ref()
                .is_err_and(rmq_admin::AskError::is_denial) =>
        {
            "its master denies this user the permission to read its state"
        }
        (Some(master), _) if master.runtime.is_err() => "its master is not responding",
        (Some(master), _) if !master.is_active() => "its master is stopping",
        _ if group.is_sealed => {
            "it is sealed; unless a standby was promoted, run `rocketmq admin archive unseal`"
        }
        (Some(master), _) if !master.takes_writes() => {
            "its master does not accept writes: see its log"
        }
        (_, None) => "no NameServer reports its permissions",
        (_, Some(_)) => "it does not have write permission",
    }
    .to_owned()
}

/// When a broker was started, as it says.
fn started(member: &MemberSight) -> Option<Timestamp> {
    let millis = member.runtime.as_ref().ok()?.started_at?;
    Timestamp::from_millisecond(millis).ok()
}
