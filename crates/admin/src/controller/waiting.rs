//! Why a group has no master, in words, and the command that ends the wait.
//!
//! **Invariant:** only members that are not running are named as ones to start.

use rmq_protocol::body::{ReplicasInfo, WaitCause, Waiting};

use super::Controllers;

impl Controllers {
    /// The cause of a wait with the next step, and the forced election that loses the least, if one is
    /// possible. `name` names the member with an id; `elect` gives the command that forces its election.
    ///
    /// The text holds no countdown, so it stays the same while the wait lasts.
    #[must_use]
    pub fn explain_wait(
        waiting: &Waiting,
        name: &dyn Fn(i64) -> String,
        elect: &dyn Fn(i64) -> String,
    ) -> (String, Option<String>) {
        let (present, expected) = (waiting.present, waiting.expected);
        let mut parts = vec![match waiting.cause {
            WaitCause::Electing => return ("an election is in progress".to_owned(), None),
            WaitCause::FirstElection => {
                format!("the first election is waiting for all members ({present} of {expected} \
                     running)")
            }
            WaitCause::Rebuilding => format!(
                "the controllers lost their state and need all members to rebuild it ({present} \
                 of {expected} running)"
            ),
            WaitCause::RestartedMembers => {
                "the running members have restarted and may lack messages, so the election waits for \
                 the rest of the in-sync set"
                    .to_owned()
            }
            WaitCause::MembersDown => "too few members of the in-sync set are running".to_owned(),
            WaitCause::UntrustedMembers => {
                "too few running members are trusted to hold every acknowledged message".to_owned()
            }
            WaitCause::ConflictingLogs => {
                "the members hold logs that cannot be compared, so one of them must be chosen"
                    .to_owned()
            }
        }];
        if !waiting.missing.is_empty() {
            let names: Vec<String> = waiting.missing.iter().map(|id| name(*id)).collect();
            parts.push(format!("start {}", names.join(", ")));
            if matches!(
                waiting.cause,
                WaitCause::Rebuilding | WaitCause::MembersDown | WaitCause::UntrustedMembers
            ) {
                let forget =
                    "remove one whose volume is gone with `rocketmq admin controller forget`";
                parts.push(forget.to_owned());
            }
        } else if present < expected {
            parts.push("start the members that are not running".to_owned());
        }
        if waiting.remaining_millis.is_some() {
            parts.push("the election proceeds automatically after restartWaitMillis".to_owned());
        }
        (parts.join("; "), waiting.best.map(elect))
    }
}

/// A replaced id cannot be started: its volume is gone, and another member runs at its address.
pub(super) fn skip_replaced(group: &mut ReplicasInfo) {
    let members = group.in_sync_replicas.iter();
    let members = members.chain(&group.not_in_sync_replicas);
    let replaced: Vec<i64> = members
        .filter_map(|member| member.replaced.then_some(member.broker_id))
        .collect();
    if let Some(waiting) = &mut group.waiting {
        waiting.missing.retain(|id| !replaced.contains(id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_protocol::body::ReplicaIdentity;

    fn explained(waiting: &Waiting) -> (String, Option<String>) {
        Controllers::explain_wait(waiting, &|id| format!("broker {id}"), &|id| {
            format!("elect {id}")
        })
    }

    fn waiting(cause: WaitCause, missing: &[i64]) -> Waiting {
        Waiting {
            cause,
            missing: missing.to_vec(),
            present: 3 - u32::try_from(missing.len()).unwrap(),
            expected: 3,
            best: Some(2),
            remaining_millis: None,
        }
    }

    #[test]
    fn a_wait_names_the_members_to_start_and_the_election_that_loses_the_least() {
        let (text, command) = explained(&waiting(WaitCause::MembersDown, &[1, 3]));
        assert_eq!(
            text,
            "too few members of the in-sync set are running; start broker 1, broker 3; remove one whose volume is \
             gone with `rocketmq admin controller forget`"
        );
        assert_eq!(command.as_deref(), Some("elect 2"));
    }

    #[test]
    fn a_wait_for_all_members_names_the_command_for_one_that_cannot_return() {
        for cause in [WaitCause::Rebuilding, WaitCause::UntrustedMembers] {
            let (text, _) = explained(&waiting(cause, &[1]));
            assert!(text.contains("start broker 1; remove one"), "{text}");
            assert!(text.contains("controller forget"), "{text}");
        }
    }

    #[test]
    fn nobody_is_to_be_started_when_every_member_runs() {
        for cause in [WaitCause::UntrustedMembers, WaitCause::ConflictingLogs] {
            let (text, command) = explained(&waiting(cause, &[]));
            assert!(!text.contains("start") && command.is_some(), "{text}");
        }
    }

    #[test]
    fn the_text_of_a_limited_wait_does_not_change_while_it_runs_out() {
        let after = |millis| {
            explained(&Waiting {
                remaining_millis: Some(millis),
                ..waiting(WaitCause::RestartedMembers, &[1])
            })
        };
        assert_eq!(after(30_000), after(5));
        assert!(after(5).0.contains("proceeds automatically"));
    }

    #[test]
    fn no_command_is_offered_while_the_election_is_under_way() {
        assert_eq!(explained(&waiting(WaitCause::Electing, &[1])).1, None);
    }

    #[test]
    fn a_replaced_id_is_not_a_member_to_start() {
        let mut group = ReplicasInfo {
            in_sync_replicas: vec![ReplicaIdentity {
                broker_id: 1,
                replaced: true,
                ..ReplicaIdentity::default()
            }],
            waiting: Some(waiting(WaitCause::MembersDown, &[1, 3])),
            ..ReplicasInfo::default()
        };
        skip_replaced(&mut group);
        assert_eq!(group.waiting.unwrap().missing, [3]);
    }
}
