//! The controllers of a cluster: who they are, who leads, and what they decide about broker groups.
//!
//! **Invariant:** the leader alone is asked for what a majority must know. A request whose fate is
//! unknown is not repeated: a second election is another one than the first.

mod config;
mod elect;
mod find;
mod format;
mod members;
mod waiting;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use rmq_protocol::{
    body::{BrokerReplicasInfo, ReplicasInfo},
    header::{CleanControllerBrokerData, GetControllerMetadataResponse, TERM_FIELD, VOTES_FIELD},
    remoting::{Command, request_code, response_code},
};
use rmq_types::BrokerName;
use tokio::time::{Instant, sleep};

use crate::{
    AdminClient, AskError, Quorum,
    answers::in_parallel,
    client::{accepted, body, fields, request},
    error::in_parentheses,
};

pub use elect::{Elect, Elected};
pub use find::split_addresses;

/// Between two looks for a leader.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// The controllers that some brokers or a person named.
#[derive(Clone, Debug)]
pub struct Controllers {
    admin: AdminClient,
    addresses: Arc<[String]>,
}

/// A controller as it was asked.
#[derive(Debug)]
pub struct ControllerSight {
    /// Its address.
    pub addr: String,
    /// What it believes.
    pub belief: Result<ControllerBelief, AskError>,
}

/// What a controller believes of its group (code 1005).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ControllerBelief {
    /// Name of the controllers' group.
    pub group: String,
    /// Whether it leads.
    pub leads: bool,
    /// Id and address of the leader.
    pub leader: Option<(String, String)>,
    /// Every controller: id and address.
    pub peers: Vec<(String, String)>,
    /// The term in which it leads; none from others and from a Java controller.
    pub term: Option<i64>,
    /// It started with an empty volume, and has not caught up yet. Java's controllers do not report that.
    pub is_empty: bool,
}

/// A question to the controllers that failed.
#[derive(Debug, thiserror::Error)]
pub enum ControllerError {
    /// None of them leads, or nobody knows who.
    #[error("no leader found among the controllers {}{}", addresses.join(", "), in_parentheses(&causes[..causes.len().min(1)]))]
    NoLeader {
        /// All that were asked.
        addresses: Vec<String>,
        /// What happened at those that did not answer.
        causes: Vec<AskError>,
    },
    /// The leader refused, or did not answer.
    #[error("leading controller: {0}")]
    Leader(#[source] AskError),
}

impl ControllerError {
    /// The response code, if the leader refused.
    #[must_use]
    pub fn code(&self) -> Option<i32> {
        match self {
            Self::Leader(error) => error.code(),
            Self::NoLeader { .. } => None,
        }
    }

    /// True when the request certainly had no effect.
    #[must_use]
    pub fn is_unsent(&self) -> bool {
        match self {
            Self::Leader(error) => error.is_unsent(),
            Self::NoLeader { .. } => true,
        }
    }
}

impl AdminClient {
    /// Controllers at these addresses (`host:port`).
    #[must_use]
    pub fn controllers_at(&self, addresses: &[String]) -> Controllers {
        Controllers {
            admin: self.clone(),
            addresses: addresses.into(),
        }
    }

    /// What the controller at `addr` believes (code 1005).
    pub async fn controller_belief(&self, addr: &str) -> Result<ControllerBelief, AskError> {
        let code = request_code::CONTROLLER_GET_METADATA_INFO;
        let answer = self.ask(addr, Command::request(code)).await?;
        let header: GetControllerMetadataResponse<'_> = fields(addr, code, &answer.ext)?;
        let leader = header.controller_leader_id.zip(
            header
                .controller_leader_address
                .filter(|address| !address.is_empty()),
        );
        Ok(ControllerBelief {
            group: header.group.unwrap_or_default().into_owned(),
            leads: header.is_leader,
            leader: leader.map(|(id, address)| (id.into_owned(), address.into_owned())),
            peers: peers(&header.peers.unwrap_or_default()),
            term: answer
                .ext
                .get(TERM_FIELD)
                .and_then(|term| term.parse().ok()),
            is_empty: answer.ext.get(VOTES_FIELD) == Some("false"),
        })
    }
}

/// Reads `n0:host:port;n1:host:port`, with `-` after the id as well.
fn peers(text: &str) -> Vec<(String, String)> {
    let parts = text.split(';').map(str::trim);
    let pair = |part: &str| {
        let (id, address) = part.split_once([':', '-'])?;
        Some((id.to_owned(), address.to_owned()))
    };
    parts.filter_map(pair).collect()
}

impl Controllers {
    /// Their addresses.
    #[must_use]
    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Asks each of them, and those that they name besides.
    pub async fn look(&self) -> Vec<ControllerSight> {
        let mut sights = self.look_at(self.addresses.to_vec()).await;
        let beliefs = sights.iter().filter_map(|sight| sight.belief.as_ref().ok());
        let leader = beliefs.max_by_key(|belief| (belief.leads, belief.leader.is_some()));
        let named = leader
            .map(|belief| belief.peers.clone())
            .unwrap_or_default();
        let named = named.into_iter().map(|(_, addr)| addr);
        let more = named.filter(|addr| !self.addresses.contains(addr));
        sights.extend(self.look_at(more.collect()).await);
        sights
    }

    async fn look_at(&self, addresses: Vec<String>) -> Vec<ControllerSight> {
        in_parallel(addresses, |addr| async move {
            let read = Box::pin(self.admin.controller_belief(&addr));
            let belief = self.admin.asker().check(&addr, read).await;
            ControllerSight { addr, belief }
        })
        .await
    }

    /// Address of the one that leads. Silent ones are not waited for once a majority agrees. Without a majority in
    /// sight, this is one that claims to lead or is named as leader, which may refuse requests.
    pub async fn leader(&self) -> Result<String, ControllerError> {
        let ask = |addr| self.admin.controller_belief(addr);
        let mut round = self.admin.asker().at_once(self.addresses(), ask);
        let mut claimant = None;
        let mut named = None;
        let mut sights = Vec::new();
        let mut causes = Vec::new();
        while let Some((addr, outcome)) = round.next().await {
            let belief = match outcome {
                Ok(belief) => belief,
                Err(error) => {
                    causes.push(error);
                    continue;
                }
            };
            if belief.leads {
                claimant = Some(addr.to_owned());
            } else {
                named = belief.leader.clone().map(|(_, addr)| addr).or(named);
            }
            sights.push(ControllerSight {
                addr: addr.to_owned(),
                belief: Ok(belief),
            });
            if let Some(leader) = Quorum::of(&sights).leader {
                return Ok(leader);
            }
        }
        claimant.or(named).ok_or_else(|| ControllerError::NoLeader {
            addresses: self.addresses.to_vec(),
            causes,
        })
    }

    /// Asks the leader; only success is an answer. While there is none, or it is another one by now,
    /// it is looked for until the time of a request is over.
    async fn ask_leader(
        &self,
        command: &Command,
        patience: Duration,
    ) -> Result<(String, Command), ControllerError> {
        let until = Instant::now() + self.admin.options.timeout;
        loop {
            let asked = self.ask_leader_once(command, patience).await;
            let again = match &asked {
                Ok(_) => false,
                Err(ControllerError::NoLeader { .. }) => true,
                Err(ControllerError::Leader(error)) => {
                    error.code() == Some(response_code::CONTROLLER_NOT_LEADER) || error.is_unsent()
                }
            };
            if !again || Instant::now() >= until {
                return asked;
            }
            sleep(LOOK_EVERY).await;
        }
    }

    async fn ask(&self, command: &Command) -> Result<(String, Command), ControllerError> {
        self.ask_leader(command, self.admin.options.timeout).await
    }

    async fn ask_leader_once(
        &self,
        command: &Command,
        patience: Duration,
    ) -> Result<(String, Command), ControllerError> {
        let leader = self.leader().await?;
        let client = self.admin.client();
        let answer = client.call(&leader, command.clone(), patience).await;
        let answer = answer.map_err(|error| ControllerError::Leader(error.into()))?;
        let answer = accepted(&leader, command.code, answer).map_err(ControllerError::Leader)?;
        Ok((leader, answer))
    }

    /// Master, members and sets of broker groups (code 1006). Unknown groups are left out. Without
    /// names, controllers of this release list every group.
    pub async fn groups(
        &self,
        names: &[BrokerName],
    ) -> Result<BTreeMap<String, ReplicasInfo>, ControllerError> {
        let code = request_code::CONTROLLER_GET_SYNC_STATE_DATA;
        let names: Vec<&str> = names.iter().map(BrokerName::as_str).collect();
        let command = Command::request(code).with_body(json_names(&names));
        let (leader, answer) = self.ask(&command).await?;
        let info = body(&leader, code, &answer, BrokerReplicasInfo::from_json);
        let mut groups = info.map_err(ControllerError::Leader)?.replicas_info_table;
        groups.values_mut().for_each(waiting::skip_replaced);
        Ok(groups)
    }

    /// Forgets brokers of a group that are gone for good (code 1011), or the whole group if no id is
    /// given. One that lives is refused.
    pub async fn forget(&self, group: &BrokerName, ids: &[i64]) -> Result<(), ControllerError> {
        let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
        let header = CleanControllerBrokerData {
            cluster_name: None,
            broker_name: group.as_str().into(),
            broker_controller_ids_to_clean: (!ids.is_empty()).then(|| ids.join(";").into()),
            is_clean_living_broker: false,
            invoke_time: self.admin.options.clock.now().millis(),
        };
        let command = request(request_code::CLEAN_BROKER_DATA, &header);
        self.ask(&command).await.map(drop)
    }
}

/// Names have no byte that JSON would escape.
fn json_names(names: &[&str]) -> String {
    let quoted: Vec<String> = names.iter().map(|name| format!("\"{name}\"")).collect();
    format!("[{}]", quoted.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_are_read_with_either_sign_after_the_id() {
        let wanted = [
            ("n0".to_owned(), "a-host:9878".to_owned()),
            ("n1".to_owned(), "127.0.0.1:9879".to_owned()),
        ];
        for text in [
            "n0:a-host:9878;n1:127.0.0.1:9879",
            "n0-a-host:9878;n1-127.0.0.1:9879;",
        ] {
            assert_eq!(peers(text), wanted, "{text}");
        }
        assert_eq!(peers(""), []);
    }

    #[test]
    fn names_go_as_an_array_of_json() {
        assert_eq!(json_names(&["a", "b"]), r#"["a","b"]"#);
        assert_eq!(json_names(&[]), "[]");
    }
}
