//! The shell of `standing`: how a controller with an empty volume joins its group, or founds one.
//!
//! **Invariant:** its rights are on the volume before it uses them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use openraft::{BasicNode, EntryPayload, Membership, raft::AppendEntriesRequest};
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::{
    disk::{STANDING, encode},
    node::{Node, StartError},
    office::draw,
    standing::{Rights, asked, begin, begin_again, is_first},
    types::{Entry, LogId, NodeId, Raft, Vote},
    wire::Standing,
};

/// Controllers that start together hear each other sooner.
const NAME_SILENT_AFTER: Duration = Duration::from_secs(15);
/// Between two questions whether a peer still has the entry that this controller waits for.
const REVIEW_EVERY: Duration = Duration::from_secs(1);
/// Responses that lie further apart are not judged together.
const REVIEW_MAX: Duration = Duration::from_secs(3);

impl Node {
    /// Finds out what this controller may do, and returns whether it founds the group.
    pub(crate) async fn join(&self) -> Result<bool, StartError> {
        if self.rights().is_some() {
            // A founder that ended before it wrote the list of members does it now.
            let is_empty = self.disk.last_log_id().is_none() && self.disk.vote().is_none();
            return Ok(is_empty && self.votes() && self.is_first());
        }
        let standings = self.hear().await;
        let beginning = begin(standings.values(), self.is_first());
        let rights = beginning.rights;
        self.store(move |disk| match beginning.vote {
            Some(vote) => disk.put_vote(vote, vec![(STANDING, encode(STANDING, &rights)?)]),
            None => disk.put(STANDING, &rights),
        })
        .await?;
        *self.rights.lock() = Some(rights);
        if let Rights::Following(target) = rights {
            tracing::warn!(
                %target,
                "this controller's volume is empty; until it has copied the log up to the target \
                 entry, it votes only for a controller that has that entry"
            );
        }
        Ok(beginning.founds)
    }

    fn is_first(&self) -> bool {
        is_first(self.options().id, self.options().peers.keys())
    }

    /// How far the other controllers are, once enough of them have said it (`standing`).
    async fn hear(&self) -> BTreeMap<NodeId, Standing> {
        let mut calls = JoinSet::new();
        let mut heard = BTreeMap::new();
        let mut called = BTreeSet::new();
        loop {
            let asked = asked(self.options().id, &self.options().peers, &heard);
            if asked.missing == 0 {
                return heard;
            }
            for (peer, address) in asked.peers.clone() {
                if called.insert(peer) {
                    // One that has entries knows the members a moment after its start.
                    let wanted = |peer: &Standing| peer.last.is_none() || peer.known.is_some();
                    calls.spawn(self.network().clone().ask(peer, address, wanted));
                }
            }
            match timeout(NAME_SILENT_AFTER, calls.join_next()).await {
                Ok(call) => heard.extend(call.and_then(Result::ok)),
                Err(_) => name_silent(asked.peers, &heard),
            }
        }
    }

    /// Waits until every other controller of a new group knows that it is new.
    async fn await_votes(&self) {
        let others = self.options().peers.iter();
        let others = others.filter(|(peer, _)| **peer != self.options().id);
        let asked = others.map(|(peer, address)| {
            let network = self.network().clone();
            network.ask(*peer, address.clone(), |peer| peer.votes)
        });
        asked.collect::<JoinSet<_>>().join_all().await;
    }

    /// The list of members that founds a group.
    fn founders(&self) -> BTreeMap<NodeId, BasicNode> {
        let peers = self.options().peers.iter();
        peers
            .map(|(id, address)| (*id, BasicNode::new(address.clone())))
            .collect()
    }

    /// Writes the first entry of a new group.
    pub(crate) async fn found(&self, raft: &Raft) {
        self.await_votes().await;
        // An error says that it was done before.
        if let Err(error) = raft.initialize(self.founders()).await {
            tracing::debug!(%error, "the Raft group is already initialized");
        }
        // openraft stands for election as it founds the group.
        self.election.lock().stand(Instant::now(), draw());
    }

    /// The same for a controller that has a vote, which openraft refuses to initialize. It takes the entry from
    /// a leader that does not exist, and whose vote is below that of the next election.
    async fn found_again(&self, raft: &Raft) {
        let term = self.disk.vote().map_or(0, |vote| vote.leader_id.term);
        let founders = self.founders();
        let members = Membership::new(vec![founders.keys().copied().collect()], founders);
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(term, NodeId::MAX),
            prev_log_id: None,
            entries: vec![Entry {
                log_id: LogId::default(),
                payload: EntryPayload::Membership(members),
            }],
            leader_commit: None,
        };
        // An error says that Raft has stopped, which `follow` reports.
        let _ = raft.append_entries(request).await;
    }

    /// Gives up waiting for entries that no peer has any more. Returns once this controller votes.
    pub(crate) async fn review_target(&self, raft: &Raft) -> Result<(), StartError> {
        loop {
            sleep(REVIEW_EVERY).await;
            let Some(Rights::Following(target)) = self.rights() else {
                return Ok(());
            };
            if self.leader().is_some() {
                continue;
            }
            let Ok(peers) = timeout(REVIEW_MAX, self.hear()).await else {
                continue;
            };
            let own = self.disk.last_log_id();
            match begin_again(target, own, peers.values(), self.is_first()) {
                _ if self.votes() => return Ok(()),
                None => {}
                // The next review finds the entry, and gives this controller its vote.
                Some(beginning) if beginning.founds => self.found_again(raft).await,
                Some(beginning) => {
                    tracing::warn!(
                        %target,
                        "no other controller has the entries that this one still waited for; going on \
                         without them. What they held is rebuilt from the brokers"
                    );
                    self.grant(beginning.rights).await?;
                }
            }
        }
    }

    pub(crate) async fn grant(&self, rights: Rights) -> Result<(), StartError> {
        self.store(move |disk| disk.put(STANDING, &rights)).await?;
        *self.rights.lock() = Some(rights);
        Ok(())
    }
}

fn name_silent(mut peers: BTreeMap<NodeId, String>, heard: &BTreeMap<NodeId, Standing>) {
    peers.retain(|id, _| !heard.contains_key(id));
    tracing::warn!(
        silent = peers.into_values().collect::<Vec<_>>().join(", "),
        "this controller's volume is empty, so it takes no part until it has heard from the others. Start \
         them; if one is gone for good and no leader is left, empty the volumes of all controllers"
    );
}
