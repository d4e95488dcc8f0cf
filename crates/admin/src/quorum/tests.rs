//! Responses in, a judgement and its words out.

use rmq_protocol::body::ReplicasInfo;

use super::*;
use crate::{AskError, ControllerBelief, ControllerSight, GroupSight, Survey};

/// The responses at `host:0`, `host:1` and so on. A digit is the controller that one takes for the leader, `?`
/// stands for none, `e` for none and an empty volume, and `-` for silence.
/// The controllers know each other as `c:0`, `c:1` and so on.
fn sights(host: &str, said: &str) -> Vec<ControllerSight> {
    let peer = |n: usize| (format!("n{n}"), format!("c:{n}"));
    let sight = |(own, said): (usize, char)| {
        let leader = said.to_digit(10).map(|n| n as usize);
        let belief = ControllerBelief {
            leads: leader == Some(own),
            leader: leader.map(peer),
            is_empty: said == 'e',
            ..ControllerBelief::default()
        };
        let broker = String::new();
        ControllerSight {
            addr: format!("{host}:{own}"),
            belief: (said != '-')
                .then_some(belief)
                .ok_or(AskError::NoMaster { broker }),
        }
    };
    let mut all: Vec<_> = said.chars().enumerate().map(sight).collect();
    for belief in all.iter_mut().flat_map(|it| &mut it.belief) {
        belief.peers = (0..said.len()).map(peer).collect();
    }
    all
}

fn judged(said: &str) -> Quorum {
    Quorum::of(&sights("c", said))
}

#[test]
fn a_leader_is_the_one_that_a_majority_follows() {
    use QuorumTrouble::{Minority, NoLeader, NoSpare, RivalLeaders, Silent, TooFew};
    for (said, leader, trouble) in [
        ("", None, None),
        ("111", Some("c:1"), None),
        ("0", Some("c:0"), Some(NoSpare)),
        ("00-", Some("c:0"), Some(Minority)),
        ("00?", Some("c:0"), Some(Minority)),
        ("011", Some("c:1"), Some(RivalLeaders)),
        ("01?", None, Some(RivalLeaders)),
        ("0--", None, Some(TooFew)),
        ("-0-", None, Some(TooFew)),
        ("00---", None, Some(TooFew)),
        ("???", None, Some(NoLeader)),
        ("0??", None, Some(NoLeader)),
        ("-00", None, Some(NoLeader)),
        ("---", None, Some(Silent)),
    ] {
        let quorum = judged(said);
        let found = (quorum.leader.as_deref(), quorum.trouble);
        assert_eq!(found, (leader, trouble), "{said}");
        let is_failure = trouble == Some(RivalLeaders) || (leader.is_none() && trouble.is_some());
        assert_eq!(quorum.has_failed(), is_failure, "{said}");
    }
}

#[test]
fn the_advice_fits_the_cause() {
    for (said, wanted, unwanted) in [
        ("0--", "1 of 3 can be reached: start c:1, c:2", "flushes"),
        ("???", "slow flushes, and the links", "start"),
        ("-??", "between them; start c:0", "c:1"),
        ("011", "not c:0: check c:0 for a slow or hung", "start"),
        ("01?", "the same list of peers", "start"),
        ("00?", "if one more fails: check c:2 for", "start"),
        ("0000-", "4 of 5 controllers agree", "one more"),
        ("000--", "if one more fails: start c:3, c:4", "hung"),
        ("?e-", "c:1 started with an empty volume", "flushes"),
        ("?e-", "gone for good, start all controllers", "hung"),
        ("000e-", "every other controller; start c:4", "for good"),
        ("?ee", "slow flushes", "empty"),
        ("0", "run three controllers", "start"),
    ] {
        let text = judged(said).explain().unwrap();
        assert!(text.contains(wanted) && !text.contains(unwanted), "{text}");
    }
    assert_eq!(judged("000").explain(), None);
}

#[test]
fn a_controller_that_was_asked_under_two_addresses_counts_once() {
    let both = |given: &str, own: &str| {
        let mut all = sights("alias", given);
        all.extend(sights("c", own));
        Quorum::of(&all)
    };
    assert_eq!(both("000", "000").trouble, None);
    assert_eq!(both("0--", "0--").trouble, Some(QuorumTrouble::TooFew));
    assert_eq!(both("-0-", "-0-").trouble, Some(QuorumTrouble::TooFew));
    let forwarded = both("000", "---");
    assert_eq!(forwarded.leader.as_deref(), Some("alias:0"));
    assert_eq!(forwarded.trouble, None);
}

#[test]
fn controllers_that_each_lead_a_quorum_of_their_own_have_no_leader() {
    let mut all = sights("c", "01");
    for belief in all.iter_mut().flat_map(|it| &mut it.belief) {
        belief.peers = belief.leader.iter().cloned().collect();
    }
    let quorum = Quorum::of(&all);
    assert_eq!(quorum.trouble, Some(QuorumTrouble::RivalLeaders));
    assert!(quorum.is_lost());
}

#[test]
fn a_report_on_the_groups_confirms_a_lone_leader_of_ours_but_not_javas() {
    let surveyed = |term| {
        let mut controllers = sights("c", "0--");
        controllers[0].belief.as_mut().unwrap().term = term;
        let group = GroupSight {
            decided: Some(ReplicasInfo::default()),
            ..GroupSight::default()
        };
        Quorum::of_survey(&Survey {
            name_servers: Vec::new(),
            groups: vec![group],
            controllers,
        })
    };
    assert_eq!(surveyed(None).trouble, Some(QuorumTrouble::TooFew));
    let ours = surveyed(Some(7));
    assert_eq!(ours.trouble, Some(QuorumTrouble::OutOfSight));
    assert!(!ours.is_lost() && !ours.has_failed());
}

#[test]
fn silent_controllers_that_the_brokers_reach_are_no_failure() {
    let evidence = QuorumEvidence {
        brokers_reach_leader: true,
        is_confirmed: false,
    };
    let quorum = Quorum::judge(&[], 3, evidence);
    assert_eq!(quorum.trouble, Some(QuorumTrouble::OutOfSight));
    assert!(!quorum.has_failed());
}
