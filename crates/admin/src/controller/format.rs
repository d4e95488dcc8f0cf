//! The formats of a controller's replicated state.
//!
//! **Invariant:** a controller that names no format reads only format 1.

use rmq_protocol::{
    header::{FORMAT_FIELD, STATE_FORMAT_FIELD},
    remoting::{Command, request_code},
};

use crate::{AdminClient, AskError};

impl AdminClient {
    /// The newest format that the controller at `addr` reads, and the format of its state, which older
    /// releases do not report (code 1005).
    pub async fn controller_formats(&self, addr: &str) -> Result<(u32, Option<u32>), AskError> {
        let request = Command::request(request_code::CONTROLLER_GET_METADATA_INFO);
        let answer = self.ask(addr, request).await?;
        let number = |field: &str| answer.ext.get(field)?.parse::<u32>().ok();
        Ok((
            number(FORMAT_FIELD).unwrap_or(1),
            number(STATE_FORMAT_FIELD),
        ))
    }
}
