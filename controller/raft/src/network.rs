//! Raft messages to other controllers, over the project's client: one connection a peer.
//!
//! **Invariant:** every message has a time limit and a bound; a peer that cannot be reached is tried
//! again after 100 ms, doubling to 2 s. Nothing is queued for it: openraft keeps what is to be sent.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use openraft::{
    BasicNode, RaftNetwork, RaftNetworkFactory,
    error::{InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError, Unreachable},
    network::{Backoff, RPCOption},
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest,
        InstallSnapshotResponse, VoteRequest, VoteResponse,
    },
};
use rmq_net::{CallError, Client};
use rmq_protocol::remoting::{Command, response_code};
use serde::de::DeserializeOwned;
use tokio::time::sleep;

use crate::{
    runtime::CALL_LIMIT_MIN,
    types::{NodeId, Types, Vote},
    wire::{
        Address, PreVote, RAFT_APPEND, RAFT_CAMPAIGN, RAFT_PRE_VOTE, RAFT_SNAPSHOT, RAFT_STANDING,
        RAFT_VOTE, Standing, WireError, from_body, snapshot_to_body, to_body,
    },
};

const BACKOFF: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(2);
/// How long a peer may take for a response that needs no flush.
const ANSWER_MAX: Duration = Duration::from_secs(1);
/// The pause before a peer is asked again how far it is.
const ASK_EVERY: Duration = Duration::from_millis(200);

/// Why a peer gave no usable answer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AskError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("controller {peer} refused the request: {remark}")]
    Refused { peer: NodeId, remark: String },
    #[error(transparent)]
    Wire(#[from] WireError),
}

/// Makes the links to peers; clones share their connections.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    pub(crate) group: Arc<str>,
    pub(crate) client: Client,
    /// Addresses of the configuration, which win over those that the log remembers.
    pub(crate) peers: Arc<BTreeMap<NodeId, String>>,
}

impl Network {
    pub(crate) fn link(&self, target: NodeId, remembered: &str) -> Link {
        let address = self.peers.get(&target).map_or(remembered, String::as_str);
        Link {
            group: Arc::clone(&self.group),
            client: self.client.clone(),
            target,
            address: address.to_owned(),
        }
    }

    /// Asks a peer to stand for election now.
    pub(crate) async fn campaign(&self, peer: NodeId, address: &str) -> Result<(), AskError> {
        let link = self.link(peer, address);
        link.ask(RAFT_CAMPAIGN, Vec::new(), ANSWER_MAX).await
    }

    /// Asks a peer how far it is until it gives a `wanted` answer.
    pub(crate) async fn ask(
        self,
        peer: NodeId,
        address: String,
        wanted: fn(&Standing) -> bool,
    ) -> (NodeId, Standing) {
        let link = self.link(peer, &address);
        loop {
            match link.ask(RAFT_STANDING, Vec::new(), ANSWER_MAX).await {
                Ok(standing) if wanted(&standing) => return (peer, standing),
                Ok(_) => {}
                Err(error) => {
                    tracing::debug!(peer, %error, "cannot query a peer's log position; retrying");
                }
            }
            sleep(ASK_EVERY).await;
        }
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: NodeId, node: &BasicNode) -> Link {
        self.link(target, &node.addr)
    }
}

/// The way to one peer.
#[derive(Debug)]
pub(crate) struct Link {
    group: Arc<str>,
    client: Client,
    target: NodeId,
    address: String,
}

type Failure<E> = RPCError<NodeId, BasicNode, RaftError<NodeId, E>>;

impl Link {
    /// Whether the peer would vote for this controller. One that is silent would not.
    pub(crate) async fn pre_vote(&self, question: PreVote) -> bool {
        let asked = async {
            self.ask(RAFT_PRE_VOTE, to_body(&question)?, ANSWER_MAX)
                .await
        };
        match asked.await {
            Ok(consents) => consents,
            Err(error) => {
                tracing::debug!(peer = self.target, %error, "cannot ask a peer for its vote");
                false
            }
        }
    }

    /// Whether the peer still follows the leader of `vote`. An append of nothing asks that, and keeps
    /// the peer from standing.
    pub(crate) async fn follows(&self, vote: Vote) -> Result<bool, AskError> {
        let request = AppendEntriesRequest::<Types> {
            vote,
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        let response: Result<AppendEntriesResponse<NodeId>, RaftError<NodeId>> = self
            .ask(RAFT_APPEND, to_body(&request)?, ANSWER_MAX)
            .await?;
        Ok(matches!(response, Ok(AppendEntriesResponse::Success)))
    }

    async fn ask<T: DeserializeOwned>(
        &self,
        code: i32,
        body: impl Into<bytes::Bytes>,
        within: Duration,
    ) -> Result<T, AskError> {
        let address = Address {
            group: &self.group,
            to: self.target,
        };
        let request: Command = address.request(code).with_body(body);
        let answer = self.client.call(&self.address, request, within).await?;
        if answer.code != response_code::SUCCESS {
            return Err(AskError::Refused {
                peer: self.target,
                remark: answer.remark.unwrap_or_default(),
            });
        }
        Ok(from_body(&answer.body)?)
    }

    async fn send<T, E>(
        &self,
        code: i32,
        body: Result<bytes::Bytes, WireError>,
        within: Duration,
    ) -> Result<T, Failure<E>>
    where
        T: DeserializeOwned,
        E: std::error::Error + DeserializeOwned,
    {
        let body = body.map_err(|error| RPCError::Network(NetworkError::new(&error)))?;
        let answer: Result<Result<T, RaftError<NodeId, E>>, AskError> =
            self.ask(code, body, within).await;
        match answer {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) => Err(RPCError::RemoteError(RemoteError::new(self.target, error))),
            Err(AskError::Call(error)) if error.is_unsent() => {
                self.client.close(&self.address);
                Err(RPCError::Unreachable(Unreachable::new(&error)))
            }
            // A refusal is a peer that has not started or may not vote yet: no hurry.
            Err(error @ AskError::Refused { .. }) => {
                Err(RPCError::Unreachable(Unreachable::new(&error)))
            }
            Err(error) => Err(RPCError::Network(NetworkError::new(&error))),
        }
    }
}

impl RaftNetwork<Types> for Link {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<NodeId>, RPCError<NodeId, BasicNode, RaftError<NodeId>>> {
        let body = to_body(&rpc).map(bytes::Bytes::from);
        // Entries wait behind a heartbeat, so one that got lost is given up early.
        let within = if rpc.entries.is_empty() {
            ANSWER_MAX
        } else {
            CALL_LIMIT_MIN
        };
        self.send(RAFT_APPEND, body, within).await
    }

    async fn install_snapshot(
        &mut self,
        rpc: InstallSnapshotRequest<Types>,
        option: RPCOption,
    ) -> Result<InstallSnapshotResponse<NodeId>, Failure<InstallSnapshotError>> {
        let body = snapshot_to_body(rpc).map(bytes::BytesMut::freeze);
        self.send(RAFT_SNAPSHOT, body, option.hard_ttl()).await
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<NodeId>,
        _: RPCOption,
    ) -> Result<VoteResponse<NodeId>, RPCError<NodeId, BasicNode, RaftError<NodeId>>> {
        let body = to_body(&rpc).map(bytes::Bytes::from);
        self.send(RAFT_VOTE, body, CALL_LIMIT_MIN).await
    }

    fn backoff(&self) -> Backoff {
        let mut retry = rmq_types::Backoff::new(BACKOFF, BACKOFF_MAX);
        Backoff::new(std::iter::repeat_with(move || retry.fail()))
    }
}
