//! What a member does whose volume has no room for all unexpired files.
//!
//! **Invariant:** consumers read from the master, so it deletes nothing that a successor could go on serving.

use std::ops::Range;

use rmq_types::CommitLogOffset;

/// Percent that a successor must be below its limit. The volumes of a group usually fill together, and then
/// a change of master gains nothing.
const MARGIN: u8 = 3;

/// What another member reports of its store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerLog {
    /// The part of the log that it holds.
    pub log: Range<CommitLogOffset>,
    /// Percent of its volume that it can fill before it deletes unexpired files.
    pub room: u8,
}

/// The response to a lack of room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortage {
    /// Files go when the clean-up needs room.
    Delete,
    /// It is not known yet whether another member can take over.
    Wait,
    /// The member reports a storage fault, so that the controllers elect another.
    HandOver,
}

impl Shortage {
    /// What a master does whose successor must hold the log at `needed`. `replicas` are those in sync, with
    /// `None` for one that does not answer.
    #[must_use]
    pub fn of_master(needed: CommitLogOffset, replicas: &[Option<PeerLog>]) -> Self {
        let fits = |peer: &PeerLog| peer.log.contains(&needed) && peer.room >= MARGIN;
        if replicas.iter().flatten().any(fits) {
            Self::HandOver
        } else if replicas.contains(&None) {
            Self::Wait
        } else {
            Self::Delete
        }
    }

    /// What any other member does. One that is handing over keeps its fault until the election is over, or it
    /// could win.
    #[must_use]
    pub fn of_replica(has_master: bool, hands_over: bool) -> Self {
        match (has_master, hands_over) {
            (true, _) => Self::Delete,
            (false, true) => Self::HandOver,
            (false, false) => Self::Wait,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_master_hands_over_only_to_a_replica_that_holds_the_file_and_has_room() {
        let at = CommitLogOffset::new;
        let peer = |start, room| {
            let log = at(start)..at(900);
            Some(PeerLog { log, room })
        };
        for (replicas, wanted) in [
            (vec![peer(100, 3)], Shortage::HandOver),
            (vec![None, peer(200, 10), peer(0, 10)], Shortage::HandOver),
            (vec![peer(100, 2)], Shortage::Delete),
            (vec![peer(200, 10)], Shortage::Delete),
            (vec![], Shortage::Delete),
            (vec![peer(100, 0), None], Shortage::Wait),
        ] {
            assert_eq!(
                Shortage::of_master(at(100), &replicas),
                wanted,
                "{replicas:?}"
            );
        }
    }
}
