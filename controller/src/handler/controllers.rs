//! The controllers themselves: let another one in, or let one go (codes of ours).
//!
//! **Invariant:** one goes only if those that stay, and are known to be sound, are a majority of what is
//! left: a change that nobody can decide would end the service of all.

use std::time::Duration;

use rmq_protocol::{
    header::{AddController, RemoveController},
    remoting::response_code,
};
use rmq_raft::MemberError;
use tokio::time::timeout;

use crate::{
    answer::{Call, Handled, Refusal},
    config::{parse_address, parse_name},
    core::Core,
    peers,
};

/// Two entries are decided, after a new controller had its time to copy the log.
const CHANGE_MAX: Duration = Duration::from_secs(6);

impl From<MemberError> for Refusal {
    fn from(error: MemberError) -> Self {
        let code = match error {
            MemberError::NotLeader => response_code::CONTROLLER_NOT_LEADER,
            MemberError::Copying { .. } | MemberError::Busy => response_code::SYSTEM_BUSY,
            MemberError::Taken { .. } | MemberError::Last(_) => {
                response_code::CONTROLLER_INVALID_REQUEST
            }
            MemberError::Unknown(_) => response_code::SYSTEM_ERROR,
        };
        Self::new(code, error.to_string())
    }
}

pub(super) async fn add(core: &Core, call: &Call) -> Handled {
    let header: AddController<'_> = call.fields()?;
    let id = parse_name(&header.controller_id).map_err(Refusal::invalid)?;
    let address = header.controller_address;
    parse_address(&address).map_err(Refusal::invalid)?;
    within(core.node.add_member(id, &address)).await?;
    Ok(call.success())
}

pub(super) async fn remove(core: &Core, call: &Call) -> Handled {
    let header: RemoveController<'_> = call.fields()?;
    let id = parse_name(&header.controller_id).map_err(Refusal::invalid)?;
    if core.node.leadership().is_none() {
        return Err(core.not_leader());
    }
    let spared = peers::can_do_without(core, id).await;
    spared.map_err(Refusal::invalid)?;
    within(core.node.remove_member(id)).await?;
    Ok(call.success())
}

async fn within(change: impl Future<Output = Result<(), MemberError>>) -> Result<(), Refusal> {
    let changed = timeout(CHANGE_MAX, change).await;
    let late = || MemberError::Unknown("a majority did not commit the change in time".to_owned());
    Ok(changed.unwrap_or_else(|_| Err(late()))?)
}
