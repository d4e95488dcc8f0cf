//! How strictly clients are checked.
//!
//! **Invariant:** a proxy that brokers trust as a peer enforces whatever a master enforces, whatever its own keys
//! say. Otherwise a forgotten key would leave its clients unverified, and brokers would refuse them all.

use std::sync::Arc;

use rmq_protocol::java_properties;
use rmq_protocol::remoting::{Command, request_code};

use crate::backend::Cluster;
use crate::config::AccessOptions;
use crate::rules::refusal::Refusal;

/// What happens to a request that fails a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    Off,
    Audit,
    Enforce,
}

/// The level of both checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Mode {
    pub(super) authentication: Level,
    pub(super) authorization: Level,
}

impl Mode {
    pub(super) fn of(options: &AccessOptions) -> Self {
        let level = |enabled| match (enabled, options.audit_only) {
            (false, _) => Level::Off,
            (true, true) => Level::Audit,
            (true, false) => Level::Enforce,
        };
        Self {
            authentication: level(options.authentication),
            authorization: level(options.authorization),
        }
    }

    /// The stricter of both modes. Following an audit means that users are already verified when enforcement begins.
    fn raised_to(self, broker: Self) -> Self {
        Self {
            authentication: self.authentication.max(broker.authentication),
            authorization: self.authorization.max(broker.authorization),
        }
    }
}

/// What follows from the masters' configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Survey {
    /// The mode in force at this proxy.
    pub(super) mode: Mode,
    /// Some master looks at no signature.
    pub(super) has_open_broker: bool,
}

impl Survey {
    /// Asks all masters. While one does not respond, nothing is relaxed from `previous`.
    pub(super) async fn take(
        cluster: &Arc<Cluster>,
        own: Mode,
        previous: Option<Self>,
    ) -> Result<Self, Refusal> {
        let masters = cluster.masters().await?;
        let mut round = cluster
            .asker
            .at_once(masters.iter(), |addr| mode_of(cluster, addr));
        let mut responses = Vec::new();
        // The slowest may be the strictest, and clients use the previous survey meanwhile.
        while let Some((_, response)) = round.next().await {
            responses.push(response);
        }
        let modes: Vec<Mode> = responses.iter().flatten().copied().collect();
        let mut least = own;
        if let Some(failure) = responses.into_iter().find_map(Result::err) {
            cluster.doubt_masters();
            if modes.is_empty() {
                let cause = failure.message;
                return Err(Refusal::internal(format!(
                    "the proxy cannot read the brokers' access settings: {cause}"
                )));
            }
            least = previous.map_or(own, |previous| previous.mode);
        }
        Ok(Self {
            has_open_broker: modes.iter().any(|mode| mode.authentication == Level::Off),
            mode: modes.into_iter().fold(least, Mode::raised_to),
        })
    }
}

async fn mode_of(cluster: &Cluster, addr: &str) -> Result<Mode, Refusal> {
    let request = Command::request(request_code::GET_BROKER_CONFIG);
    let response = cluster.ask(addr, request).await?;
    let entries = java_properties::parse(&response.body)
        .map_err(|_| Refusal::internal("a broker's configuration is malformed"))?;
    let is_on = |key: &str| entries.iter().any(|it| it.key == key && it.value == "true");
    Ok(Mode::of(&AccessOptions {
        authentication: is_on("authenticationEnabled") || is_on("aclEnable"),
        authorization: is_on("authorizationEnabled"),
        audit_only: is_on("authAuditOnly"),
        ..AccessOptions::default()
    }))
}
