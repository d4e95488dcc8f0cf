//! What a controller with an empty disk may do: it is new, or it lost what it had.
//!
//! A controller that lost its disk may have voted and may have acknowledged entries. Were it to vote
//! as if it were new, two leaders of one term or a lost entry could follow. So it asks **all** its
//! peers how far they are before it takes part at all:
//!
//! - Nobody has an entry: the group is new, and nothing was ever promised. The first controller of
//!   the list writes the list of members, once every peer knows that the group is new: so none of
//!   them takes the first entries for something that it lost.
//! - Otherwise it follows, and votes again once it has applied the furthest entry that any peer had.
//!   Whatever it once acknowledged that was committed is on at least one peer, so it is below that.
//!   A vote that it may have given is not above the highest vote of its peers, for whoever it voted
//!   for had given itself the same one: that is the vote it begins with.
//! - Until then it votes as if it held that furthest entry. So a majority of emptied controllers
//!   elects the survivor with the longest log; what only they held is rebuilt from the brokers.
//! - The peer with that entry may lose its disk too. So while there is no leader it asks again, and waits
//!   only for what is left.
//!
//! Who the peers are, those say that know: a list in a configuration may be an old one. A controller
//! that the others do not count on, because it is new, has lost nothing: it waits for a majority of
//! them only, for it may come to replace one that is gone.
//!
//! **Invariant:** the first start of a group, and a start with an empty disk of one that voted, waits
//! until every peer was heard; any other start waits for a majority or for nobody.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    types::{LogId, NodeId, Vote},
    wire::{Known, Standing},
};

/// Whether this controller votes; stands on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Rights {
    /// Like any other.
    Full,
    /// Not before it has applied this entry.
    Following(LogId),
}

impl Rights {
    /// Whether a candidate whose log ends at `last` may be given a vote.
    pub(crate) fn may_vote_for(self, last: Option<LogId>) -> bool {
        match self {
            Self::Full => true,
            Self::Following(target) => last >= Some(target),
        }
    }
}

/// How a controller with an empty disk begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Beginning {
    /// What it may do.
    pub(crate) rights: Rights,
    /// The vote it takes for its own last one.
    pub(crate) vote: Option<Vote>,
    /// It writes the list of members.
    pub(crate) founds: bool,
}

/// Whom a controller with an empty disk asks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Asked {
    /// Everybody who may know something, with the address.
    pub(crate) peers: BTreeMap<NodeId, String>,
    /// So many of those who count have yet to answer.
    pub(crate) missing: usize,
}

/// Whom `me` asks, after what was heard until now.
pub(crate) fn asked(
    me: NodeId,
    configured: &BTreeMap<NodeId, String>,
    heard: &BTreeMap<NodeId, Standing>,
) -> Asked {
    let newest = heard.values().filter_map(|peer| peer.known.as_ref());
    let newest = newest.filter(|known| !known.nodes.is_empty());
    let newest: Option<&Known> = newest.max_by_key(|known| known.at);
    let mut peers = configured.clone();
    let counted: BTreeSet<NodeId> = match newest {
        None => configured.keys().copied().collect(),
        Some(known) => {
            for (id, address) in &known.nodes {
                peers.entry(*id).or_insert_with(|| address.clone());
            }
            known.voters.clone()
        }
    };
    peers.remove(&me);
    let others = counted.iter().filter(|id| **id != me);
    let silent = others.filter(|id| !heard.contains_key(id)).count();
    let is_new = newest.is_some_and(|known| !known.joint && !known.voters.contains(&me));
    // Of those who count a minority may be silent.
    let spared = if is_new {
        counted.len().saturating_sub(1) / 2
    } else {
        0
    };
    Asked {
        peers,
        missing: silent.saturating_sub(spared),
    }
}

/// Judges what all peers said. `first` is whether this is the first controller of the list.
pub(crate) fn begin<'a>(
    peers: impl Iterator<Item = &'a Standing> + Clone,
    first: bool,
) -> Beginning {
    let last: Option<LogId> = peers.clone().filter_map(|peer| peer.last).max();
    let Some(last) = last else {
        return Beginning {
            rights: Rights::Full,
            vote: None,
            founds: first,
        };
    };
    let highest = |a: Vote, b: Vote| if b > a { b } else { a };
    let vote = peers.filter_map(|peer| peer.vote).reduce(highest);
    // The list of members that founds a group is no leader's: nothing was promised yet.
    let promised = last.leader_id.term > 0;
    Beginning {
        rights: if promised {
            Rights::Following(last)
        } else {
            Rights::Full
        },
        vote: vote.map(|vote| Vote::new(vote.leader_id.term, vote.leader_id.node_id)),
        founds: false,
    }
}

/// How a controller goes on that waits for `target` and whose own log ends at `own`; `None` if it goes on waiting.
/// It is judged like one that lost its disk just now, except that it need not wait for what it has itself.
pub(crate) fn begin_again<'a>(
    target: LogId,
    own: Option<LogId>,
    mut peers: impl Iterator<Item = &'a Standing> + Clone,
    first: bool,
) -> Option<Beginning> {
    let mut beginning = begin(peers.clone(), first && own.is_none());
    match beginning.rights {
        Rights::Following(last) if own >= Some(last) => beginning.rights = Rights::Full,
        Rights::Following(last) if last >= target => return None,
        // Every peer must know that the group is new before it has an entry.
        Rights::Full if beginning.founds && !peers.all(|peer| peer.votes) => return None,
        Rights::Following(_) | Rights::Full => {}
    }
    Some(beginning)
}

/// Whether `id` is the first of the list.
pub(crate) fn is_first<'a>(id: NodeId, mut peers: impl Iterator<Item = &'a NodeId>) -> bool {
    peers.all(|peer| *peer >= id)
}

#[cfg(test)]
mod tests {
    use openraft::CommittedLeaderId;

    use super::*;

    fn peer(vote: Option<(u64, u64)>, last: Option<(u64, u64)>) -> Standing {
        Standing {
            vote: vote.map(|(term, node)| Vote::new_committed(term, node)),
            last: last.map(|(term, index)| LogId::new(CommittedLeaderId::new(term, 1), index)),
            votes: true,
            known: None,
        }
    }

    fn knows(index: u64, voters: &[u64], learners: &[u64]) -> Standing {
        let all = voters.iter().chain(learners);
        let known = Known {
            at: Some(LogId::new(CommittedLeaderId::new(1, 1), index)),
            nodes: all.map(|id| (*id, format!("host{id}:1"))).collect(),
            voters: voters.iter().copied().collect(),
            joint: false,
        };
        Standing {
            known: Some(known),
            ..peer(None, Some((1, index)))
        }
    }

    fn missing(me: u64, configured: &[u64], heard: &[(u64, Standing)]) -> usize {
        let configured = configured.iter().map(|id| (*id, format!("host{id}:1")));
        let heard = heard.iter().cloned().collect();
        asked(me, &configured.collect(), &heard).missing
    }

    #[test]
    fn before_there_is_a_group_and_after_the_loss_of_a_disk_everybody_is_heard() {
        assert_eq!(missing(0, &[0, 1, 2], &[]), 2);
        assert_eq!(missing(0, &[0, 1, 2], &[(1, peer(None, None))]), 1);
        let three = knows(5, &[0, 1, 2], &[]);
        assert_eq!(missing(0, &[0, 1, 2], &[(1, three.clone())]), 1);
        assert_eq!(missing(0, &[0, 1, 2], &[(1, three.clone()), (2, three)]), 0);
    }

    #[test]
    fn a_new_controller_hears_a_majority_so_that_it_can_replace_one_that_is_gone() {
        let three = knows(5, &[0, 1, 2], &[]);
        let one = [(0, three.clone())];
        assert_eq!(missing(3, &[0, 1, 3], &one), 1);
        assert_eq!(missing(3, &[0, 1, 3], &[(0, three.clone()), (1, three)]), 0);
        let invited = knows(9, &[0, 1, 2], &[3]);
        assert_eq!(
            missing(3, &[0, 1, 3], &[(0, invited.clone()), (1, invited)]),
            0
        );
    }

    #[test]
    fn the_newest_list_of_members_counts_and_not_the_configured_one() {
        // It voted in a group of five, and its configuration has three.
        let (old, new) = (knows(5, &[0, 1, 2], &[]), knows(9, &[0, 1, 2, 3, 4], &[]));
        let heard = [(0, old.clone()), (1, new.clone())];
        assert_eq!(missing(2, &[0, 1, 2], &heard), 2);
        let configured = [(0, "x:1".to_owned())].into();
        let asked = asked(2, &configured, &heard.into());
        assert_eq!(
            asked.peers.keys().copied().collect::<Vec<_>>(),
            [0, 1, 3, 4]
        );
        assert_eq!(asked.peers[&0], "x:1");
        // One that left is not waited for.
        let left = knows(9, &[0, 1], &[]);
        assert_eq!(missing(1, &[0, 1, 2], &[(0, left)]), 0);
    }

    #[test]
    fn where_nobody_has_an_entry_the_first_of_the_list_founds_the_group() {
        let peers = [peer(Some((1, 0)), None), peer(None, None)];
        let found = begin(peers.iter(), true);
        assert_eq!(
            (found.rights, found.vote, found.founds),
            (Rights::Full, None, true)
        );
        assert!(!begin(peers.iter(), false).founds);
    }

    #[test]
    fn a_list_of_members_that_no_leader_wrote_binds_nobody() {
        let peers = [peer(None, Some((0, 0))), peer(None, None)];
        let found = begin(peers.iter(), true);
        assert_eq!(found.rights, Rights::Full);
        assert!(!found.founds);
    }

    #[test]
    fn a_lost_disk_waits_for_the_furthest_entry_and_keeps_below_the_highest_vote() {
        let peers = [
            peer(Some((3, 1)), Some((3, 70))),
            peer(Some((4, 2)), Some((2, 90))),
        ];
        let found = begin(peers.iter(), true);
        let target = LogId::new(CommittedLeaderId::new(3, 1), 70);
        assert_eq!(found.rights, Rights::Following(target));
        assert_eq!(found.vote, Some(Vote::new(4, 2)));
        assert!(found.rights.may_vote_for(Some(target)));
        assert!(!found.rights.may_vote_for(peers[1].last));
        assert!(!found.rights.may_vote_for(None));
        assert!(!found.founds);
    }

    #[test]
    fn a_controller_waits_only_for_entries_that_a_peer_still_has() {
        let entry = |index| LogId::new(CommittedLeaderId::new(3, 1), index);
        let rights = |own: Option<u64>, theirs: Option<u64>| {
            let peers = [peer(None, theirs.map(|index| (3, index))), peer(None, None)];
            let found = begin_again(entry(70), own.map(entry), peers.iter(), false);
            found.map(|it| it.rights)
        };
        assert_eq!(rights(None, Some(70)), None);
        assert_eq!(rights(Some(70), Some(80)), None);
        assert_eq!(rights(None, Some(60)), Some(Rights::Following(entry(60))));
        assert_eq!(rights(Some(60), Some(60)), Some(Rights::Full));
        assert_eq!(rights(Some(60), None), Some(Rights::Full));
    }

    #[test]
    fn a_group_is_founded_again_only_when_nobody_has_an_entry_or_waits_for_one() {
        let target = LogId::new(CommittedLeaderId::new(3, 1), 70);
        let founds = |own, votes| {
            let peers = [Standing {
                votes,
                ..peer(None, None)
            }];
            begin_again(target, own, peers.iter(), true).map(|it| it.founds)
        };
        assert_eq!(founds(None, true), Some(true));
        assert_eq!(founds(None, false), None);
        assert_eq!(founds(Some(target), true), Some(false));
    }
}
