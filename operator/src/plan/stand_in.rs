//! Which pod the address of a lost member leads to.
//!
//! Clients keep a lost member's address until they refresh their routes. For that long its Service selects the
//! master's pod.
//!
//! **Invariant:** pure. An address leads to another pod only while the controllers report its member as lost and
//! another one as master, and for a limited time. Connections outlast a change of the Service, so a member that
//! is restarted in order gets no stand-in: it forwards requests itself until its clients have moved.

use rmq_types::Timestamp;

/// Twice the time in which clients refresh their routes by default.
const STAND_IN_MILLIS: i64 = 60_000;

/// What is known of one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its ordinal.
    pub ordinal: i32,
    /// The controllers list it and do not hear from it.
    pub silent: bool,
    /// Its pod has had a role and is not being deleted.
    pub in_service: bool,
}

/// Since when a member has been lost, if it is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Loss(Option<Timestamp>);

impl Loss {
    /// The ordinal of the pod that answers at the member's address, if that is not its own. `master` is the
    /// ordinal of a master that the controllers hear from.
    pub fn stand_in(&mut self, member: Member, master: Option<i32>, now: Timestamp) -> Option<i32> {
        if !member.silent || !member.in_service {
            self.0 = None;
            return None;
        }
        // While there is no master, clients' new routes are of no use either.
        let master = master.filter(|master| *master != member.ordinal)?;
        let since = *self.0.get_or_insert(now);
        (now.since(since) < STAND_IN_MILLIS).then_some(master)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOST: Member = Member {
        ordinal: 0,
        silent: true,
        in_service: true,
    };

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_millis(seconds * 1000)
    }

    #[test]
    fn the_address_of_a_lost_member_follows_the_master_for_a_minute() {
        let mut loss = Loss::default();
        assert_eq!(loss.stand_in(LOST, None, at(0)), None);
        assert_eq!(loss.stand_in(LOST, Some(1), at(100)), Some(1));
        assert_eq!(loss.stand_in(LOST, Some(2), at(159)), Some(2));
        assert_eq!(loss.stand_in(LOST, Some(2), at(160)), None);
        assert_eq!(loss.stand_in(LOST, Some(2), at(500)), None);
    }

    #[test]
    fn a_member_that_returns_has_its_address_at_once_and_a_stand_in_when_it_is_lost_again() {
        let mut loss = Loss::default();
        assert_eq!(loss.stand_in(LOST, Some(1), at(0)), Some(1));
        let back = Member {
            silent: false,
            ..LOST
        };
        assert_eq!(loss.stand_in(back, Some(1), at(1)), None);
        assert_eq!(loss.stand_in(LOST, Some(1), at(100)), Some(1));
    }

    #[test]
    fn a_pod_that_is_being_replaced_has_no_stand_in() {
        let replaced = Member {
            in_service: false,
            ..LOST
        };
        assert_eq!(Loss::default().stand_in(replaced, Some(1), at(0)), None);
    }
}
