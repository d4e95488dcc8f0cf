//! The configuration that all controllers share.

use rmq_protocol::{
    java_properties,
    remoting::{Command, request_code},
};

use super::{ControllerError, Controllers};
use crate::{AskError, ConfigMap};

impl Controllers {
    /// The configuration in force at the leader (code 1010).
    pub async fn config(&self) -> Result<ConfigMap, ControllerError> {
        let code = request_code::GET_CONTROLLER_CONFIG;
        let command = Command::request(code);
        let (leader, answer) = self.ask(&command).await?;
        java_properties::parse_map(&answer.body).map_err(|source| {
            ControllerError::Leader(AskError::Properties {
                addr: leader,
                request: code,
                source,
            })
        })
    }

    /// Changes keys at all controllers (code 1009): all of them or none.
    pub async fn set_config(&self, keys: &ConfigMap) -> Result<(), ControllerError> {
        let command = Command::request(request_code::UPDATE_CONTROLLER_CONFIG)
            .with_body(java_properties::write(keys));
        self.ask(&command).await.map(drop)
    }
}
