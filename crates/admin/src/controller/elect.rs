//! An election that somebody asks for.

use std::time::Duration;

use rmq_protocol::{
    header::{ElectMaster, ElectMasterResponse},
    remoting::request_code,
};
use rmq_types::BrokerName;

use super::{ControllerError, Controllers};
use crate::client::{fields, request};

/// A living master keeps its right until its lease is over: longer than any other request.
const ELECTION: Duration = Duration::from_secs(13);

/// Who shall be master, and on which conditions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Elect {
    /// This broker; without one, whoever fits.
    pub id: Option<i64>,
    /// Only if this epoch is in force: an election that was held already is not held again.
    pub expected_epoch: Option<i32>,
    /// Acknowledged messages may be lost by it.
    pub acknowledge_data_loss: bool,
}

/// The master after an election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Elected {
    /// Its id.
    pub id: i64,
    /// Its address.
    pub addr: String,
    /// Its epoch.
    pub epoch: i32,
}

impl Controllers {
    /// Has a master elected (code 1002). With an id nobody else is. That the present master stays is
    /// a refusal with code 2011.
    pub async fn elect(
        &self,
        group: &BrokerName,
        wanted: &Elect,
    ) -> Result<Elected, ControllerError> {
        self.elect_with(group, wanted, wanted.acknowledge_data_loss.then_some(true))
            .await
    }

    /// Without a `consent` to a loss or a denial of it, the controllers' `enableElectUncleanMaster` decides.
    pub(crate) async fn elect_with(
        &self,
        group: &BrokerName,
        wanted: &Elect,
        consent: Option<bool>,
    ) -> Result<Elected, ControllerError> {
        let header = ElectMaster {
            cluster_name: "".into(),
            broker_name: group.as_str().into(),
            broker_id: wanted.id.unwrap_or(-1),
            designate_elect: wanted.id.is_some(),
            invoke_time: self.admin.options.clock.now().millis(),
            expected_master_epoch: wanted.expected_epoch,
            acknowledge_data_loss: consent,
        };
        let code = request_code::CONTROLLER_ELECT_MASTER;
        let (leader, answer) = self.ask_leader(&request(code, &header), ELECTION).await?;
        let header: ElectMasterResponse<'_> =
            fields(&leader, code, &answer.ext).map_err(ControllerError::Leader)?;
        Ok(Elected {
            id: header.master_broker_id.unwrap_or(-1),
            addr: header.master_address.unwrap_or_default().into_owned(),
            epoch: header.master_epoch.unwrap_or_default(),
        })
    }
}
