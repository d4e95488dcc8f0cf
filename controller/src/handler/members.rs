//! Brokers of a group: take an id (1013), register (1003), change the SyncStateSet (1001), forget
//! brokers (1011).
//!
//! **Invariant:** who is alive is stamped by the leader when it proposes; a master that the leader
//! holds for lost is not, so its set is frozen.

use std::{collections::BTreeSet, sync::Arc};

use rmq_controller_fsm::{
    AlterSyncStateSet, ApplyBrokerId, BrokerGroup, Clean, CleanBrokerData, Command as Proposal,
    Detector, Enroll, Outcome, Refusal as Refused, RegisterBroker, State,
};
use rmq_protocol::{
    body::SyncStateSet,
    header::{
        AlterSyncStateSet as AlterHeader, AlterSyncStateSetResponse, ApplyBrokerId as ApplyHeader,
        ApplyBrokerIdResponse, CLAIM_FIELD, CleanControllerBrokerData, DISOWNED_FIELD,
        DISPLACED_FIELD, HOLDER_SILENT_FIELD, RegisterBrokerToController,
        RegisterBrokerToControllerResponse, broker_ids_to_clean,
    },
    remoting::{Command, response_code},
};
use rmq_types::{BrokerId, BrokerName, MasterEpoch, SyncStateSetEpoch, member::Claim};

use super::{decide, unexpected, within};
use crate::{
    answer::{Call, Handled, Refusal, broker_id, names, set_of, wire_id},
    core::Core,
};

pub(super) async fn apply_id(core: &Core, call: &Call) -> Handled {
    let header: ApplyHeader<'_> = call.fields()?;
    let (cluster, group) = names(&header.cluster_name, &header.broker_name)?;
    let answer = ApplyBrokerIdResponse {
        cluster_name: Some(cluster.as_str().to_owned().into()),
        broker_name: Some(group.as_str().to_owned().into()),
    };
    let command = ApplyBrokerId {
        cluster,
        group,
        broker: broker_id(header.applied_broker_id)?,
        check_code: header.register_check_code.into_owned(),
    };
    match decide(core, Proposal::ApplyBrokerId(command)).await? {
        Outcome::IdApplied { .. } => Ok(call.success().with_header(&answer)),
        other => Err(unexpected(&other)),
    }
}

pub(super) async fn register(core: &Core, call: &Call) -> Handled {
    let header: RegisterBrokerToController<'_> = call.fields()?;
    let (cluster, group) = names(&header.cluster_name, &header.broker_name)?;
    let claim: Option<Claim> = call.json_field(CLAIM_FIELD)?;
    core.await_lead().await?;
    let now = core.now();
    let (_, master_alive) = core.leading(|detector, state| {
        let master = state.group(&group).and_then(BrokerGroup::master);
        master.is_some_and(|master| detector.alive(now, state, &group).contains(&master))
    })?;
    let command = RegisterBroker {
        cluster,
        group,
        broker: broker_id(header.broker_id)?,
        address: header.broker_address.into_owned(),
        master_alive,
    };
    let outcome = match claim {
        // Java brokers present no claim.
        None => decide(core, Proposal::RegisterBroker(command)).await?,
        Some(claim) => {
            let is_displaced = |state: &State| Detector::is_displaced(state, &command, &claim);
            if core.node.state(is_displaced) {
                let refusal =
                    Command::response(call.opaque, response_code::CONTROLLER_BROKER_ID_INVALID);
                return Ok(refusal
                    .with_remark("another broker has taken this id; register again")
                    .with_ext(DISPLACED_FIELD, "true"));
            }
            let (_, silence) = core
                .leading(|detector, state| detector.holder_silence(now, state, &command, &claim))?;
            if let Some(millis) = silence {
                let refusal =
                    Command::response(call.opaque, response_code::CONTROLLER_BROKER_ID_INVALID);
                return Ok(refusal
                    .with_remark("a running broker at another address holds this id")
                    .with_ext(HOLDER_SILENT_FIELD, millis.to_string()));
            }
            let enroll = Enroll {
                registration: command,
                claim,
                at: core.wall(),
            };
            within(core.node.propose(Proposal::Enroll(enroll))).await??
        }
    };
    let view = match outcome {
        Outcome::Registered(view) => view,
        Outcome::Refused(refusal @ Refused::NotRegistered) => {
            let response = Command::response(call.opaque, refusal.code());
            return Ok(response
                .with_remark(refusal.to_string())
                .with_ext(DISOWNED_FIELD, "true"));
        }
        Outcome::Refused(refusal) => return Err(Refusal::from(&refusal)),
        other => return Err(unexpected(&other)),
    };
    let master = view.master.as_ref();
    let header = RegisterBrokerToControllerResponse {
        cluster_name: Some(view.cluster.as_str().into()),
        broker_name: Some(view.group.as_str().into()),
        master_broker_id: master.map(|master| wire_id(master.broker)),
        master_address: master.map(|master| master.address.as_str().into()),
        master_epoch: master.map(|_| view.epoch.get()),
        sync_state_set_epoch: master.map(|_| view.set_epoch.get()),
    };
    let body = set_of(&view).to_json();
    Ok(call.success().with_header(&header).with_body(body))
}

fn alive(core: &Core, group: &BrokerName) -> Result<BTreeSet<BrokerId>, Refusal> {
    let now = core.now();
    let (_, alive) = core.leading(|detector, state| detector.alive(now, state, group))?;
    Ok(alive)
}

pub(super) async fn alter_set(core: &Arc<Core>, call: &Call) -> Handled {
    let header: AlterHeader<'_> = call.fields()?;
    let group = BrokerName::parse(&header.broker_name)?;
    let wanted = SyncStateSet::from_json(&call.body)?;
    let set: Result<BTreeSet<BrokerId>, Refusal> = wanted
        .sync_state_set
        .iter()
        .map(|id| broker_id(*id))
        .collect();
    let now = core.now();
    let (_, alive) = core.leading(|detector, state| detector.eligible(now, state, &group))?;
    let command = AlterSyncStateSet {
        alive,
        group,
        master: broker_id(header.master_broker_id)?,
        master_epoch: MasterEpoch::new(header.master_epoch),
        set: set?,
        set_epoch: SyncStateSetEpoch::new(wanted.sync_state_set_epoch),
        renew: header.renew == Some(true),
    };
    let outcome = decide(core, Proposal::AlterSyncStateSet(command)).await?;
    let Outcome::SetAltered { set_epoch, view } = outcome else {
        return Err(unexpected(&outcome));
    };
    tracing::info!(group = %view.group, set = ?view.set, %set_epoch, "SyncStateSet changed");
    let header = AlterSyncStateSetResponse {
        new_sync_state_set_epoch: set_epoch.get(),
    };
    let body = set_of(&view).to_json();
    Ok(call.success().with_header(&header).with_body(body))
}

pub(super) async fn clean(core: &Arc<Core>, call: &Call) -> Handled {
    let header: CleanControllerBrokerData<'_> = call.fields()?;
    let group = BrokerName::parse(&header.broker_name)?;
    let invalid = |remark: &str| {
        Refusal::new(
            response_code::CONTROLLER_INVALID_CLEAN_BROKER_METADATA,
            remark,
        )
    };
    let text = header.broker_controller_ids_to_clean.unwrap_or_default();
    let what = if header.is_clean_living_broker {
        Clean::GroupEvenAlive
    } else if text.trim().is_empty() {
        Clean::Group
    } else {
        let ids = broker_ids_to_clean(&text);
        let ids = ids.ok_or_else(|| invalid("the broker ids are not a list of numbers"))?;
        let ids: Result<BTreeSet<BrokerId>, Refusal> = ids.into_iter().map(broker_id).collect();
        Clean::Ids(ids?)
    };
    if let Clean::Ids(ids) = &what {
        let now = core.now();
        let (_, release) =
            core.leading(|detector, state| detector.release(now, state, &group, ids))?;
        if let Some(release) = release {
            decide(core, Proposal::AlterSyncStateSet(release)).await?;
        }
    }
    let command = CleanBrokerData {
        alive: alive(core, &group)?,
        group,
        what,
    };
    match decide(core, Proposal::CleanBrokerData(command)).await? {
        Outcome::Cleaned => Ok(call.success()),
        other => Err(unexpected(&other)),
    }
}
