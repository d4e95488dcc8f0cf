//! Questions: who leads (1005), a group's master (1004), groups with their members (1006), the next
//! broker id (1012).
//!
//! **Invariant:** 1004, 1006 and 1012 are answered after a majority confirmed the leader; 1005 is any
//! controller's belief.

use std::sync::Arc;

use rmq_controller_fsm::{
    BrokerGroup, Detector, ElectionRecord, SNAPSHOT_VERSION, State, detector,
};
use rmq_protocol::{
    body::{BrokerReplicasInfo, MemberLog, PastElection, ReplicaIdentity, ReplicasInfo, Waiting},
    header::{
        APPLIED_FIELD, FORMAT_FIELD, GetControllerMetadataResponse, GetNextBrokerId,
        GetNextBrokerIdResponse, GetReplicaInfo, GetReplicaInfoResponse, STATE_FORMAT_FIELD,
        TERM_FIELD, VOTES_FIELD,
    },
    remoting::{Command, response_code},
};
use rmq_types::{BrokerName, Moment, agreed::ClockReport};

use crate::{
    answer::{Call, Handled, Refusal, names, set_of, wire_id},
    config::peers_text,
    core::Core,
    hearing::BROKER_SILENCE_FIELD,
};

/// Groups in one question.
const GROUPS_ASKED_MAX: usize = 10_000;

pub(super) fn metadata(core: &Core, call: &Call) -> Command {
    let peers = core.peers();
    let leader = core.node.leader().and_then(|id| peers.get(&id));
    let leadership = core.node.leadership();
    let header = GetControllerMetadataResponse {
        group: Some(core.options.group.as_str().into()),
        controller_leader_id: leader.map(|peer| peer.name.as_str().into()),
        controller_leader_address: leader.map(|peer| peer.address.as_str().into()),
        is_leader: leadership.is_some(),
        peers: Some(peers_text(&peers).into()),
    };
    let (applied, _) = core.node.log_range();
    // The operator starts no controller that cannot read this format.
    let state_format = core.node.state(State::format);
    let answer = call
        .success()
        .with_header(&header)
        .with_ext(STATE_FORMAT_FIELD, state_format.to_string())
        .with_ext(APPLIED_FIELD, applied.to_string())
        .with_ext(FORMAT_FIELD, SNAPSHOT_VERSION.to_string())
        .with_ext(VOTES_FIELD, core.node.votes().to_string())
        .with_ext(
            BROKER_SILENCE_FIELD,
            core.hearing.silence(core.now()).to_string(),
        );
    let answer = match core.clock.report() {
        Some(report) => answer.with_ext(ClockReport::KEY, report.to_string()),
        None => answer,
    };
    match leadership {
        Some(leadership) => answer.with_ext(TERM_FIELD, leadership.election().to_string()),
        None => answer,
    }
}

pub(super) async fn replica_info(core: &Arc<Core>, call: &Call) -> Handled {
    let header: GetReplicaInfo<'_> = call.fields()?;
    let group = BrokerName::parse(&header.broker_name)?;
    core.confirm().await?;
    let view = core.node.state(|state| state.view(&group)).ok_or_else(|| {
        Refusal::new(
            response_code::CONTROLLER_BROKER_METADATA_NOT_EXIST,
            format!("the group {group} is not known"),
        )
    })?;
    let master = view.master.as_ref();
    let header = GetReplicaInfoResponse {
        master_broker_id: master.map(|master| wire_id(master.broker)),
        master_address: master.map(|master| master.address.clone().into()),
        master_epoch: Some(view.epoch.get()),
    };
    let body = set_of(&view).to_json();
    Ok(call.success().with_header(&header).with_body(body))
}

pub(super) async fn sync_state_data(core: &Arc<Core>, call: &Call) -> Handled {
    let asked: Vec<String> = serde_json::from_slice(&call.body).map_err(|error| {
        Refusal::invalid(format!("the request body is not a list of groups: {error}"))
    })?;
    if asked.len() > GROUPS_ASKED_MAX {
        return Err(Refusal::invalid(format!(
            "a request may name at most {GROUPS_ASKED_MAX} groups"
        )));
    }
    core.await_lead().await?;
    core.confirm().await?;
    let now = core.now();
    let (_, info) = core.leading(|detector, state| {
        let named = asked.iter().filter_map(|name| BrokerName::parse(name).ok());
        // A group without a master is unknown to the NameServers, so tools cannot name it.
        let all = state.groups().take_while(|_| asked.is_empty());
        let known = named
            .chain(all.map(|(name, _)| name.clone()))
            .filter_map(|name| {
                let group = state.group(&name)?;
                Some((
                    name.to_string(),
                    replicas(now, detector, state, &name, group),
                ))
            });
        BrokerReplicasInfo {
            replicas_info_table: known.collect(),
        }
    })?;
    Ok(call.success().with_body(info.to_json()))
}

fn replicas(
    now: Moment,
    detector: &Detector,
    state: &State,
    name: &BrokerName,
    group: &BrokerGroup,
) -> ReplicasInfo {
    let alive = detector.alive(now, state, name);
    let logs = detector.logs(now, state, name);
    let short = detector.short_logs(now, state, name);
    let in_sync = detector.in_sync(name, group);
    let (mut inside, mut outside) = (Vec::new(), Vec::new());
    for (id, replica) in group.replicas() {
        let log = logs.get(id).map(|(facts, trust)| MemberLog {
            epoch: facts.epoch,
            end: facts.max_offset,
            trust: *trust,
            storage_failed: facts.member.is_some_and(|report| report.storage_failed),
            damaged: facts.member.is_some_and(|report| report.damaged),
            start: facts.member.and_then(|report| report.start),
            short_by: short.get(id).copied().unwrap_or(0),
            impairment: facts.impairment(),
        });
        let identity = ReplicaIdentity {
            alive: alive.contains(id),
            broker_address: replica.address.clone(),
            broker_id: wire_id(*id),
            broker_name: name.to_string(),
            log,
            replaced: replica.replaced,
        };
        if in_sync.contains(id) {
            inside.push(identity);
        } else {
            outside.push(identity);
        }
    }
    let master = group.master();
    ReplicasInfo {
        in_sync_replicas: inside,
        master_address: master
            .and_then(|id| group.replicas().get(&id))
            .map(|replica| replica.address.clone()),
        master_broker_id: master.map(wire_id),
        master_epoch: group.epoch().get(),
        not_in_sync_replicas: outside,
        sync_state_set_epoch: group.set_epoch().get(),
        elections: group.history().map(past).collect(),
        waiting: detector
            .waiting(now, state, name)
            .map(|found| waiting(now, &found)),
        rebuilt_at: group.log().rebuilt_at,
    }
}

fn waiting(now: Moment, found: &detector::Waiting) -> Waiting {
    Waiting {
        cause: found.cause,
        missing: found.missing.iter().copied().map(wire_id).collect(),
        present: found.present as u32,
        expected: found.expected as u32,
        best: found.best.map(wire_id),
        remaining_millis: found.until.map(|until| until.since(now)),
    }
}

fn past(election: &ElectionRecord) -> PastElection {
    PastElection {
        at: election.at.millis(),
        epoch: election.epoch.get(),
        master_broker_id: election.master.map(wire_id),
        unclean: election.unclean,
        planned: election.planned,
        incomplete: election.incomplete,
        cause: election.cause,
    }
}

pub(super) async fn next_broker_id(core: &Arc<Core>, call: &Call) -> Handled {
    let header: GetNextBrokerId<'_> = call.fields()?;
    let (cluster, group) = names(&header.cluster_name, &header.broker_name)?;
    core.confirm().await?;
    let next = core.node.state(|state| state.next_broker_id(&group));
    let header = GetNextBrokerIdResponse {
        cluster_name: Some(cluster.as_str().into()),
        broker_name: Some(group.as_str().into()),
        next_broker_id: Some(wire_id(next)),
    };
    Ok(call.success().with_header(&header))
}
