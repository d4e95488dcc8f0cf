//! The shell of `election`: stands for election, and leaves an office that has lapsed.
//!
//! A controller first asks its peers whether they would vote for it, which changes nothing on any volume. So one
//! that is cut off or was paused raises no term, and unseats no leader when it returns.
//!
//! **Invariant:** a controller that is catching up, has resigned or is waiting for its volume never stands.

use std::{
    collections::BTreeSet,
    hash::{BuildHasher as _, RandomState},
    time::{Duration, Instant},
};

use openraft::{CommittedLeaderId, ServerState, raft::VoteRequest};
use tokio::{
    task::JoinSet,
    time::{sleep, sleep_until},
};

use crate::{
    election::{Draw, is_majority},
    members,
    node::{Leadership, Node},
    types::{LogId, NodeId, Raft, Vote},
    volume::STALL_MAX,
    wire::PreVote,
};

pub(crate) fn draw() -> Draw {
    Draw(RandomState::new().hash_one(()) as u16)
}

impl Node {
    /// Stands whenever there is no leader. Never returns.
    pub(crate) async fn take_part(&self, raft: &Raft) {
        // Its metrics name the members once it has handled a request.
        let _ = raft.with_raft_state(|_| ()).await;
        loop {
            self.leave_lapsed_office(raft).await;
            let alone = members::is_alone(raft);
            if self.election.lock().is_due(Instant::now(), alone) {
                self.attempt(raft, alone).await;
            }
            let due = self.election.lock().due();
            tokio::select! {
                () = sleep_until(due.into()) => {}
                () = self.lapsed.notified() => {}
            }
        }
    }

    async fn attempt(&self, raft: &Raft, alone: bool) {
        // Peers may take a while to respond, and a leader may appear meanwhile.
        let stands = self.may_stand(raft, alone)
            && self.peers_consent(raft).await
            && self.may_stand(raft, alone);
        if !stands {
            self.election.lock().postpone(Instant::now(), draw());
            return;
        }
        tracing::info!("the controllers have no leader; standing for election");
        self.election.lock().stand(Instant::now(), draw());
        // An error says that Raft has stopped, which `follow` reports.
        let _ = raft.trigger().elect().await;
    }

    fn may_stand(&self, raft: &Raft, alone: bool) -> bool {
        // The last write may have been a vote, whose candidate needs a moment to announce that it has won.
        let quiet = if alone {
            Duration::ZERO
        } else {
            self.options().election
        };
        let voters = members::voters(raft);
        self.votes()
            && !self.has_resigned()
            && voters.iter().any(|set| set.contains(&self.options().id))
            && self.won().is_none()
            && self.voting.try_lock().is_ok()
            && self.disk.volume().is_quiet_for(Instant::now(), quiet)
            && !self.is_led()
    }

    /// Whether a majority would vote for this controller.
    async fn peers_consent(&self, raft: &Raft) -> bool {
        let me = self.options().id;
        let voters = members::voters(raft);
        let question = PreVote {
            last: self.disk.last_log_id(),
        };
        let peers = self.members().into_iter();
        let peers = peers.filter(|(id, member)| *id != me && member.votes);
        let mut calls: JoinSet<Option<NodeId>> = peers
            .map(|(id, member)| {
                let link = self.network().link(id, &member.address);
                async move { link.pre_vote(question).await.then_some(id) }
            })
            .collect();
        let mut agreed = BTreeSet::from([me]);
        while !is_majority(&voters, &agreed) {
            let Some(call) = calls.join_next().await else {
                return false;
            };
            agreed.extend(call.ok().flatten());
        }
        true
    }

    /// openraft has no call that makes a leader step down, but a leader follows any higher vote. One for nobody in
    /// the same term is above its own, and below that of every successor.
    async fn leave_lapsed_office(&self, raft: &Raft) {
        while let Some(vote) = self.won().filter(|_| self.office(raft).is_none()) {
            let term = vote.leader_id.term;
            let longest = LogId::new(CommittedLeaderId::new(term, NodeId::MAX), u64::MAX);
            let request = VoteRequest::new(Vote::new(term, NodeId::MAX), Some(longest));
            if raft.vote(request).await.is_ok_and(|it| it.vote_granted) {
                tracing::warn!(term, "this controller has stepped down as the leader");
            } else {
                // A leader refuses every vote for a moment after its election.
                sleep(self.options().heartbeat).await;
            }
        }
    }

    /// This controller's vote, if it is that of an election that it has won.
    fn won(&self) -> Option<Vote> {
        let is_won = |vote: &Vote| vote.committed && vote.leader_id.node_id == self.options().id;
        self.disk.vote().filter(is_won)
    }

    /// The vote with which this controller holds office. That begins before its first entry is stored.
    pub(crate) fn office(&self, raft: &Raft) -> Option<Vote> {
        let vote = self.won()?;
        let was_removed = {
            let metrics = raft.metrics();
            let now = metrics.borrow();
            now.vote == vote && now.state != ServerState::Leader
        };
        let hangs = self.volume_hangs();
        let mut election = self.election.lock();
        let now = Instant::now();
        election.take_office(now, vote);
        if hangs && election.give_way(now, vote) {
            tracing::warn!("this controller's volume does not respond; giving up the lead");
        }
        if was_removed {
            election.give_way(now, vote);
        }
        election.holds(now, vote).then_some(vote)
    }

    /// The vote of an office that this controller means to keep.
    pub(crate) fn defended_office(&self) -> Option<Vote> {
        self.office(self.raft().filter(|_| !self.has_resigned())?)
    }

    /// Whether this controller knows of a working leader, which may be itself.
    pub(crate) fn is_led(&self) -> bool {
        let own = self.disk.vote();
        self.defended_office().is_some() || self.election.lock().hears_leader(Instant::now(), own)
    }

    /// Notes a message that was sent with a leader's `vote`.
    pub(crate) fn hear_leader(&self, vote: Vote) {
        if Some(vote) >= self.disk.vote() {
            let pace = self.disk.volume().pace();
            let mut election = self.election.lock();
            election.hear(Instant::now(), vote, pace, draw());
        }
    }

    /// Whether a read or a write of its file is overdue. The controller then neither leads nor follows.
    #[must_use]
    pub fn volume_hangs(&self) -> bool {
        let volume = self.disk.volume();
        let now = Instant::now();
        // Nobody could do better than the only voter, so it has the most patience.
        let is_patient = || self.raft().is_some_and(members::is_alone);
        volume.is_stalled(now) && (volume.waited(now) > STALL_MAX || !is_patient())
    }

    /// Ends `leadership` because another controller would do better, and lets the others stand first.
    pub fn give_way(&self, leadership: Leadership) {
        let vote = self
            .won()
            .filter(|vote| Leadership::of(*vote) == leadership);
        if let Some((raft, vote)) = self.raft().zip(vote) {
            self.election.lock().give_way(Instant::now(), vote);
            self.publish(raft);
        }
    }

    /// Ends a leadership after about `time` without a majority's confirmation, within 1 to 2.5 s.
    pub fn limit_unconfirmed(&self, time: Duration) {
        self.election.lock().limit_unconfirmed(time);
    }

    /// Brings [`Node::leaderships`] up to date, and has a lapsed office left.
    pub(crate) fn publish(&self, raft: &Raft) {
        self.leaderships.send_if_modified(|published| {
            // Judged under the watch's lock, so that an older judgement cannot replace a newer one.
            let leadership = self.leadership();
            std::mem::replace(published, leadership) != leadership
        });
        if self.won().is_some() && self.office(raft).is_none() {
            self.lapsed.notify_one();
        }
    }
}
