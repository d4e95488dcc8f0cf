//! The role machine: which actions it asks for, and in which order.

use std::collections::BTreeSet;

use rmq_types::{
    BrokerId, CommitLogOffset, MasterEpoch, Moment, SyncStateSetEpoch,
    member::{Continuity, Directive, HistoryId, VolumeId},
};

use crate::{
    AckRule, Action, EpochStart, Epochs, Heard, LinkEvent, LinkId, MasterLog, Member, Membership,
    NotWritable, Notice, Outcome, OwnLog, PassOptions, ReplicaAction, ReplicaOptions, Report,
    Surroundings, Transfer, View,
};

const ME: BrokerId = BrokerId::new(1);
const OTHER: BrokerId = BrokerId::new(2);
const INCARNATION: u64 = 7;

/// A member with an empty log, and a caller whose actions succeed unless they are listed in `failing`.
struct Rig {
    member: Member,
    now: Moment,
    failing: Vec<&'static str>,
    is_migrating: bool,
}

fn name_of(action: &Action) -> String {
    let text = match action {
        Action::TakeAppends(true) => "OpenLog".to_owned(),
        Action::TakeAppends(false) => "CloseLog".to_owned(),
        Action::BoundReads(None) => "ShowWholeLog".to_owned(),
        Action::Log(notice) => format!("{notice:?}"),
        other => format!("{other:?}"),
    };
    text.split([' ', '(']).next().unwrap().to_owned()
}

fn elects(master: BrokerId, epoch: i32) -> View {
    View {
        epoch: MasterEpoch::new(epoch),
        master: Some((master, "address".to_owned())),
        set: BTreeSet::from([master]),
        set_epoch: SyncStateSetEpoch::new(epoch),
        rule: AckRule::AllInSync,
        unclean: false,
        elected: Some(INCARNATION),
    }
}

impl Rig {
    fn new() -> Self {
        let membership = Membership::new(None, VolumeId(1), "address");
        let options = ReplicaOptions::default();
        let mut member = Member::new(INCARNATION, OwnLog::default(), membership, options);
        member.registered(ME);
        Self {
            member,
            now: Moment::from_millis(1),
            failing: Vec::new(),
            is_migrating: false,
        }
    }

    /// A master of epoch 1 that holds a lease.
    fn master() -> Self {
        let mut rig = Self::new();
        rig.hear(elects(ME, 1), None);
        rig.pass();
        rig.hear(elects(ME, 1), None);
        assert!(rig.member.admits(rig.now));
        rig
    }

    fn report(&mut self) -> Report {
        let around = Surroundings::default();
        self.member.heartbeat(self.now, around).unwrap()
    }

    /// Sends a heartbeat, and takes a response that grants a lease and may ask for the fence of an epoch.
    fn hear(&mut self, view: View, fence: Option<i32>) {
        let directive = Directive {
            history: Some(HistoryId(5)),
            fence: fence.map(MasterEpoch::new),
            ..Directive::default()
        };
        let heard = Heard {
            sequence: self.report().sequence,
            lease_millis: Some(3000),
            lease_length: Some(3000),
            directive: Some(directive),
            round: 0,
            view,
            java: false,
        };
        self.member.heard(self.now, heard, true);
    }

    fn perform(&mut self, action: &Action) {
        let end = CommitLogOffset::default();
        let is_failing = self.failing.contains(&name_of(action).as_str());
        if let (Action::SaveMembership, Some(record)) = (action, self.member.membership().unsaved())
        {
            self.member.membership_saved(self.now, record, !is_failing);
        }
        let outcome = match action {
            _ if is_failing => Outcome::Failed,
            Action::SealLog => Outcome::Sealed {
                log_start: end,
                log_end: end,
                is_migrating: self.is_migrating,
            },
            Action::AppendProgress => Outcome::LogEnd(end),
            Action::ReadReplicaLog => Outcome::ReplicaLog {
                log_end: end,
                java_master: None,
            },
            _ => Outcome::Done,
        };
        self.member.completed(self.now, outcome);
    }

    /// Runs a pass, and returns the names of its actions. `before` sees each action before it is performed.
    fn pass_with(&mut self, mut before: impl FnMut(&mut Self, &Action)) -> String {
        self.member.begin_pass(PassOptions::default());
        let mut names = Vec::new();
        while let Some(action) = self.member.next_action(self.now) {
            before(self, &action);
            self.perform(&action);
            names.push(name_of(&action));
        }
        names.join(" ")
    }

    fn pass(&mut self) -> String {
        self.pass_with(|_, _| {})
    }

    /// Links to the master of epoch 1, whose log is empty, and catches up with it.
    fn catch_up(&mut self, link: LinkId) {
        assert!(self.member.wants_link());
        let now = self.now;
        let end = CommitLogOffset::default();
        let epoch = EpochStart {
            epoch: MasterEpoch::new(1),
            start: end,
        };
        let mut epochs = Epochs::default();
        epochs.push(epoch).unwrap();
        self.member.replica_mut().unwrap().linked(now, link);
        let compared = self
            .member
            .handshake(now, link, MasterLog { epochs, end }, None);
        if let ReplicaAction::StoreEpochs(epochs) = compared.unwrap().unwrap().action {
            self.member.link_event(now, LinkEvent::EpochsStored(epochs));
        }
        let transfer = Transfer {
            offset: end,
            bytes: 0,
            epoch,
            confirm: end,
        };
        self.member
            .link_event(now, LinkEvent::Transfer(link, transfer));
        self.pass();
    }

    fn wait(&mut self, millis: u64) {
        self.now = self.now.plus_millis(millis);
    }
}

#[test]
fn a_promotion_ends_the_old_role_stores_the_epoch_recovers_and_only_then_serves() {
    let mut rig = Rig::new();
    rig.hear(elects(ME, 1), None);
    assert_eq!(
        rig.pass(),
        "SaveMembership CheckRepair ChangeRole CloseLog CloseLinks SealLog SaveMembership StoreEpochs \
         ShowWholeLog OpenLog ApplyTables OpenLog RecoverFeatures SetMigrating BoundReads ChangeRole \
         AppendProgress ReleaseCommitted Register WakeFeatures RebalanceConsumers Promoted"
    );
    assert_eq!(rig.member.refusal(rig.now), Some(NotWritable::NoLease));
    assert_eq!(rig.pass(), "SaveMembership");
}

#[test]
fn a_master_that_copies_a_java_master_never_opens_its_log_or_recovers_its_features() {
    let mut rig = Rig::new();
    rig.is_migrating = true;
    rig.hear(elects(ME, 1), None);
    let actions = rig.pass();
    assert!(actions.ends_with("Promoted"), "{actions}");
    for absent in ["OpenLog", "ApplyTables", "RecoverFeatures"] {
        assert!(!actions.contains(absent), "{actions}");
    }
}

#[test]
fn a_replaced_master_closes_its_log_and_its_links_before_it_follows() {
    let mut rig = Rig::master();
    rig.hear(elects(OTHER, 2), None);
    assert!(!rig.member.admits(rig.now));
    assert_eq!(
        rig.pass(),
        "SaveMembership ChangeRole CloseLog CloseLinks DemoteFeatures ReadReplicaLog BoundReads \
         ChangeRole Register WakeFeatures CloseLinks Following"
    );
    assert!(rig.member.wants_link());
}

#[test]
fn the_fence_of_an_epoch_is_reported_only_after_the_role_has_ended_and_the_fence_is_written() {
    let mut rig = Rig::master();
    rig.hear(elects(ME, 1), Some(1));
    let actions = rig.pass_with(|rig, action| {
        if *action == Action::SaveMembership {
            assert!(rig.member.master().is_none());
            assert_eq!(rig.report().member.fenced, MasterEpoch::default());
        }
    });
    assert!(
        actions.ends_with("SaveMembership EpochFenced Declined"),
        "{actions}"
    );
    assert_eq!(rig.report().member.fenced, MasterEpoch::new(1));
}

#[test]
fn a_fence_that_arrives_during_a_promotion_ends_the_new_role_before_it_is_reported() {
    let mut rig = Rig::new();
    rig.hear(elects(ME, 1), None);
    rig.pass_with(|rig, action| {
        if matches!(action, Action::StoreEpochs(_)) {
            rig.hear(elects(ME, 1), Some(1));
        }
    });
    assert_eq!(rig.report().member.fenced, MasterEpoch::default());
    rig.pass();
    assert!(rig.member.replica().is_some());
    assert_eq!(rig.report().member.fenced, MasterEpoch::new(1));
}

#[test]
fn an_election_of_an_earlier_process_is_declined_and_logged_once() {
    let mut rig = Rig::new();
    let view = View {
        elected: Some(INCARNATION + 1),
        ..elects(ME, 1)
    };
    rig.hear(view, None);
    assert!(rig.pass().contains("Declined"));
    assert_eq!(rig.pass(), "SaveMembership");
    assert!(rig.member.replica().is_some());
    assert_eq!(rig.report().declined, Some(MasterEpoch::new(1)));
}

#[test]
fn a_replica_with_unrepaired_damage_keeps_its_role_until_the_repair_was_tried() {
    let mut rig = Rig::new();
    rig.hear(elects(OTHER, 1), None);
    rig.pass();
    rig.hear(elects(ME, 2), None);
    rig.failing = vec!["CheckRepair"];
    assert_eq!(rig.pass(), "SaveMembership CheckRepair");
    assert_eq!(rig.report().declined, None);
    rig.failing.clear();
    assert!(rig.pass().ends_with("Promoted"));
}

#[test]
fn a_master_whose_volume_refuses_a_write_serves_only_reads_until_a_repetition_succeeds() {
    for (failing, repeated) in [
        ("StoreEpochs", "StoreEpochs"),
        ("ApplyTables", "StoreEpochs ApplyTables"),
    ] {
        let mut rig = Rig::new();
        rig.failing = vec![failing];
        rig.hear(elects(ME, 1), None);
        let actions = rig.pass();
        let (_, after_failure) = actions.split_once("ReadOnly").unwrap();
        assert!(!after_failure.contains("OpenLog"), "{actions}");
        rig.hear(elects(ME, 1), None);
        let refusal = rig.member.refusal(rig.now);
        assert_eq!(refusal, Some(NotWritable::EpochNotStored));
        assert!(rig.report().member.storage_failed);

        rig.failing.clear();
        assert_eq!(rig.pass(), "SaveMembership");
        rig.wait(1000);
        assert_eq!(
            rig.pass(),
            format!(
                "SaveMembership SaveMembership {repeated} Register Writable OpenLog FenceLifted"
            )
        );
        assert!(rig.member.admits(rig.now));
    }
}

#[test]
fn a_failed_step_abandons_the_promotion_where_a_read_only_master_would_not_help() {
    for (failing, elected) in [
        ("SealLog", Some(INCARNATION)),
        ("RecoverFeatures", Some(INCARNATION)),
        ("StoreEpochs", None),
    ] {
        let mut rig = Rig::new();
        rig.failing = vec![failing];
        let view = View {
            elected,
            ..elects(ME, 1)
        };
        rig.hear(view, None);
        let mut logged = Vec::new();
        let actions = rig.pass_with(|_, action| {
            if let Action::Log(notice) = action {
                logged.push(notice.clone());
            }
        });
        let epoch = MasterEpoch::new(1);
        assert_eq!(logged, [Notice::PromotionFailed(epoch)]);
        assert!(
            actions.contains("PromotionFailed ChangeRole CloseLog"),
            "{actions}"
        );
        assert!(rig.member.replica().is_some());
        assert_eq!(rig.report().declined, Some(epoch));
    }
}

#[test]
fn a_switchovers_fence_is_reported_once_the_log_is_closed_and_lifted_by_a_later_lease() {
    let mut rig = Rig::master();
    let fenced = rig.member.fence(rig.now, "move", MasterEpoch::new(1), 1000);
    assert_eq!(fenced, Some(Ok(())));
    assert!(!rig.member.admits(rig.now) && !rig.report().fenced);
    rig.member.log_fenced();
    assert!(rig.report().fenced);

    rig.wait(1001);
    assert_eq!(rig.pass(), "SaveMembership");
    rig.hear(elects(ME, 1), None);
    assert!(!rig.member.admits(rig.now));
    assert_eq!(rig.pass(), "SaveMembership OpenLog FenceLifted");
    assert!(rig.member.admits(rig.now));
}

#[test]
fn a_master_that_has_lost_its_id_stops_writing_at_once_and_steps_down_in_the_next_pass() {
    let mut rig = Rig::master();
    rig.member.lose_id(VolumeId(2));
    assert!(!rig.member.admits(rig.now));
    assert!(rig.pass().contains("DemoteFeatures"));
    assert!(rig.member.replica().is_some());
}

#[test]
fn a_displaced_replica_vouches_for_its_log_only_after_catching_up_under_its_next_registration() {
    let mut rig = Rig::new();
    rig.hear(elects(OTHER, 1), None);
    rig.pass();
    rig.catch_up(LinkId(1));
    assert_eq!(rig.report().member.continuity, Continuity::Unbroken);
    assert!(rig.member.claim(rig.now).generation.is_some());

    rig.member.displaced();
    assert_eq!(rig.member.claim(rig.now).generation, None);
    assert!(rig.pass().contains("CloseLinks"));
    rig.member.registered(ME);
    assert!(!rig.member.wants_link());
    rig.hear(elects(OTHER, 1), None);
    rig.pass();
    assert_eq!(rig.report().member.continuity, Continuity::Moved);

    rig.catch_up(LinkId(2));
    assert_eq!(rig.report().member.continuity, Continuity::Unbroken);
}

#[test]
fn a_member_that_is_displaced_before_or_during_its_promotion_does_not_vouch_for_its_log() {
    for is_during in [false, true] {
        let mut rig = Rig::new();
        rig.hear(elects(ME, 1), None);
        if !is_during {
            rig.member.displaced();
        }
        rig.pass_with(|rig, action| {
            if matches!(action, Action::StoreEpochs(_)) {
                rig.member.displaced();
            }
        });
        rig.hear(elects(ME, 1), None);
        rig.pass();
        assert!(rig.member.replica().is_some());
        let report = rig.report();
        assert_eq!(report.member.continuity, Continuity::Moved);
        assert_eq!(report.declined, Some(MasterEpoch::new(1)));
    }
}

#[test]
fn a_new_master_gives_way_only_if_a_heartbeat_since_its_promotion_gets_no_lease() {
    let mut rig = Rig::new();
    rig.hear(elects(ME, 1), None);
    let before = rig.report().sequence;
    rig.pass();
    let after = rig.report().sequence;
    for (sequence, gives_way) in [(before, false), (after, true)] {
        let heard = Heard {
            sequence,
            lease_millis: None,
            lease_length: Some(3000),
            directive: rig.member.membership().directive(),
            round: 0,
            view: elects(ME, 1),
            java: false,
        };
        assert_eq!(rig.member.heard(rig.now, heard, true).is_some(), gives_way);
    }
}
