//! How many members the StatefulSet of a group has while the group grows or shrinks.
//!
//! **Invariant:** the master is never removed or made a learner.

/// How many members the set of a group has, when `wanted` shall run and `running` do. `master` is
/// the ordinal of the last master that the controllers chose; `volumes` are the ordinals that have a volume.
#[must_use]
pub fn members_now(wanted: i32, running: i32, master: Option<i32>, volumes: &[i32]) -> i32 {
    // The only pod of a group may still run without controllers. Replicas would wait for it, and it would
    // not be restarted while they are not ready.
    let others_have_data = volumes.iter().any(|ordinal| (1..wanted).contains(ordinal));
    let single = !others_have_data && (running == 1 || (running == 0 && volumes.contains(&0)));
    match master {
        Some(master) if master < wanted => wanted,
        // Also after all pods were stopped: it may be the only one that has everything.
        Some(master) => running.max(master + 1),
        None if single => 1,
        None => running.max(wanted).max(1),
    }
}

/// How many members of a group are not told to be learners, when `wanted` shall not be and `told` are not.
/// Replicas become learners only under a `master` that stays none: one of them may alone have everything.
#[must_use]
pub fn candidates_now(wanted: i32, told: i32, master: Option<i32>) -> i32 {
    match master {
        Some(master) if master < wanted => wanted,
        Some(master) => told.max(master + 1),
        None => told.max(wanted),
    }
}

#[cfg(test)]
mod tests {
    use crate::model::members_now;
    use proptest::prelude::*;

    #[test]
    fn a_group_without_a_master_starts_every_member() {
        assert_eq!(members_now(3, 0, None, &[]), 3);
        assert_eq!(members_now(3, 0, None, &[0, 1, 2]), 3);
        assert_eq!(members_now(3, 1, None, &[0, 2]), 3);
        assert_eq!(members_now(1, 0, None, &[]), 1);
    }

    #[test]
    fn a_single_broker_gets_replicas_once_it_is_master() {
        assert_eq!(members_now(3, 0, None, &[0]), 1);
        assert_eq!(members_now(3, 1, None, &[0]), 1);
        assert_eq!(members_now(3, 1, Some(0), &[0]), 3);
    }

    #[test]
    fn a_group_shrinks_when_its_master_is_one_of_those_that_stay() {
        let now = |master| members_now(2, 3, master, &[0, 1, 2]);
        assert_eq!([Some(2), None, Some(1)].map(now), [3, 3, 2]);
    }

    proptest! {
        #[test]
        fn no_master_is_ever_taken_away(
            wanted in 1..9_i32, running in 0..9_i32, master in prop::option::of(0..9_i32),
            volumes in prop::collection::vec(0..9_i32, 0..3),
        ) {
            let now = members_now(wanted, running, master, &volumes);
            prop_assert!(now >= 1);
            if let Some(master) = master {
                prop_assert!(master < now, "{now}");
            }
            // And nothing goes back and forth.
            prop_assert_eq!(members_now(wanted, now, master, &volumes), now);
        }
    }
}
