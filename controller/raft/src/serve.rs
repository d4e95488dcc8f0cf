//! Responses to the other controllers.
//!
//! **Invariant:** only a message that must be stored waits for the volume, and none does once the volume hangs.

use std::time::Instant;

use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, VoteRequest, VoteResponse};
use rmq_protocol::remoting::ExtFields;

use crate::{
    node::Node,
    types::{LogId, NodeId, Raft, Types},
    wire::{
        Address, PreVote, RAFT_APPEND, RAFT_CAMPAIGN, RAFT_PRE_VOTE, RAFT_SNAPSHOT, RAFT_STANDING,
        RAFT_VOTE, Standing, WireError, from_body, snapshot_from_body, to_body,
    },
};

#[derive(Debug, thiserror::Error)]
enum ServeError {
    #[error(transparent)]
    Wire(#[from] WireError),
    #[error("the controller has not started")]
    NotStarted,
    #[error("the controller lost its data and does not vote yet")]
    NoVote,
    #[error("the controller is stopping")]
    Resigned,
    #[error("the controller's volume does not respond")]
    VolumeHangs,
    #[error("{0} is not a request code used between controllers")]
    Code(i32),
}

impl Node {
    /// Answers a message of another controller ([`crate::is_raft_code`]). The error is for the remark.
    pub async fn serve(
        &self,
        code: i32,
        ext: &ExtFields<'_>,
        body: &[u8],
    ) -> Result<Vec<u8>, String> {
        self.answer(code, ext, body)
            .await
            .map_err(|error| error.to_string())
    }

    async fn answer(
        &self,
        code: i32,
        ext: &ExtFields<'_>,
        body: &[u8],
    ) -> Result<Vec<u8>, ServeError> {
        let address = Address {
            group: &self.options().group,
            to: self.options().id,
        };
        address.check(ext)?;
        if code == RAFT_STANDING {
            let standing = Standing {
                vote: self.disk.vote(),
                last: self.disk.last_log_id(),
                votes: self.votes(),
                known: self.known(),
            };
            return Ok(to_body(&standing)?);
        }
        let raft = self.raft().ok_or(ServeError::NotStarted)?;
        if self.volume_hangs() {
            return Err(ServeError::VolumeHangs);
        }
        Ok(match code {
            RAFT_APPEND => self.append(raft, from_body(body)?).await?,
            RAFT_SNAPSHOT => {
                let part = snapshot_from_body(body)?;
                self.hear_leader(part.vote);
                to_body(&raft.install_snapshot(part).await)?
            }
            RAFT_PRE_VOTE => to_body(&self.would_vote(from_body(body)?))?,
            RAFT_VOTE => self.vote(raft, from_body(body)?).await?,
            RAFT_CAMPAIGN if !self.votes() => return Err(ServeError::NoVote),
            RAFT_CAMPAIGN if self.has_resigned() => return Err(ServeError::Resigned),
            RAFT_CAMPAIGN => {
                let triggered = raft.trigger().elect().await;
                to_body(&triggered.map_err(|_| ServeError::NotStarted)?)?
            }
            _ => return Err(ServeError::Code(code)),
        })
    }

    async fn append(
        &self,
        raft: &Raft,
        request: AppendEntriesRequest<Types>,
    ) -> Result<Vec<u8>, WireError> {
        let vote = request.vote;
        self.hear_leader(vote);
        let is_round = request.entries.is_empty()
            && request.prev_log_id.is_none()
            && request.leader_commit.is_none();
        if is_round && self.disk.vote() == Some(vote) {
            // openraft would say the same, but only after the flush that it may be waiting for.
            return to_body(&Ok::<_, ()>(AppendEntriesResponse::<NodeId>::Success));
        }
        let response = raft.append_entries(request).await;
        // The leader sends no further entries before it has this response.
        self.hear_leader(vote);
        to_body(&response)
    }

    /// While this controller votes, or has just written what may be a vote, another attempt would only void an
    /// election that is about to be won.
    fn would_vote(&self, question: PreVote) -> bool {
        let volume = self.disk.volume();
        self.may_vote_for(question.last)
            && question.last >= self.disk.last_log_id()
            && self.voting.try_lock().is_ok()
            && volume.is_quiet_for(Instant::now(), self.options().election)
            && !self.is_led()
    }

    async fn vote(&self, raft: &Raft, request: VoteRequest<NodeId>) -> Result<Vec<u8>, ServeError> {
        if !self.may_vote_for(request.last_log_id) {
            return Err(ServeError::NoVote);
        }
        // A late request may reach a leader, and openraft's leader would vote for its own rival.
        if let Some(own) = self.defended_office() {
            let refusal = VoteResponse::new(own, self.disk.last_log_id(), false);
            return Ok(to_body(&Ok::<_, ()>(refusal))?);
        }
        let _voting = self.voting.lock().await;
        Ok(to_body(&raft.vote(request).await)?)
    }

    fn may_vote_for(&self, last: Option<LogId>) -> bool {
        self.rights().is_some_and(|it| it.may_vote_for(last))
    }
}
