//! What a member reports to the controllers, and what it accepts from their responses.
//!
//! **Invariant:** the epochs of the view never go back, unless the member joins another history or loses its id.

use std::collections::BTreeMap;

use rmq_types::{
    BrokerId, CommitLogOffset, MasterEpoch, Moment, SyncStateSetEpoch,
    health::HealthReport,
    member::{Claim, Directive, MemberReport, VolumeId},
};

use super::{Member, Role, View, Wake};

/// The length of a lease that a member assumes until a controller reports its own.
const LEASE_MILLIS: u64 = 3000;

/// What one process has exchanged with the controllers.
#[derive(Debug)]
pub(super) struct Session {
    /// A random number that tells this process from earlier ones on the same volume.
    pub(super) incarnation: u64,
    /// The broker id that the controllers assigned.
    pub(super) id: Option<BrokerId>,
    /// The controllers gave the broker id to another process, and the role held under that id has not ended yet.
    pub(super) has_lost_id: bool,
    /// Another broker has registered at this one's address since this one did.
    has_lost_address: bool,
    pub(super) members: BTreeMap<BrokerId, String>,
    pub(super) view: Option<View>,
    pub(super) lease_millis: u64,
    /// The number of the last heartbeat. It keeps rising through changes of role.
    pub(super) sequence: u64,
    /// The number of the last heartbeat before this process last became master.
    pub(super) promoted_after: u64,
    /// The newest round of reports that a controller has asked for. Heartbeats repeat it to show that they are recent.
    round: u64,
    /// When the controllers' leader last responded to a heartbeat.
    heard_at: Option<Moment>,
    /// When the view last went from one master's epoch to another's.
    master_changed_at: Option<Moment>,
    /// The number of the first heartbeat that announced this broker's shutdown.
    goodbye: Option<u64>,
}

impl Session {
    pub(super) fn new(incarnation: u64) -> Self {
        Self {
            incarnation,
            id: None,
            has_lost_id: false,
            has_lost_address: false,
            members: BTreeMap::new(),
            view: None,
            lease_millis: LEASE_MILLIS,
            sequence: 0,
            promoted_after: 0,
            round: 0,
            heard_at: None,
            master_changed_at: None,
            goodbye: None,
        }
    }
}

/// The facts about the store and the settings that go into a heartbeat.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Surroundings {
    /// The offset of the log's oldest byte.
    pub log_start: CommitLogOffset,
    /// The end of the log. Read it under the lock that guards the member, or it may be older than a reported fence.
    pub log_end: CommitLogOffset,
    /// The store cannot write, or has so little room that another member should be master.
    pub has_storage_failed: bool,
    /// The log has damaged records that are not repaired yet.
    pub is_damaged: bool,
    /// How many members the group's first election waits for.
    pub expected_members: u32,
    /// The broker is configured to fill an empty store from an archive.
    pub may_be_restored: bool,
    /// The controllers may replace this master when it is slow.
    pub moves_when_slow: bool,
}

/// What a broker says about itself in a heartbeat.
#[derive(Clone, Copy, Debug)]
pub struct Report {
    /// The broker's id.
    pub id: BrokerId,
    /// The number that identifies the broker's process.
    pub incarnation: u64,
    /// The number of this heartbeat.
    pub sequence: u64,
    /// The newest round of reports that a controller has asked for.
    pub round: u64,
    /// The newest epoch in the log.
    pub epoch: MasterEpoch,
    /// The offset up to which the group has acknowledged the log.
    pub confirmed: CommitLogOffset,
    /// This master has closed its log for a switchover, so `end` no longer moves.
    pub fenced: bool,
    /// The epochs of this master's SyncStateSet, once that set holds everything that earlier masters acknowledged.
    pub settled: Option<(MasterEpoch, SyncStateSetEpoch)>,
    /// The epoch for which this broker was elected, but which it refuses to lead.
    pub declined: Option<MasterEpoch>,
    /// The log may lack acknowledged records.
    pub may_lack: bool,
    /// The end of the part of the log that an election may count.
    pub end: CommitLogOffset,
    /// The facts that this project's controllers read, and Java's ignore.
    pub member: MemberReport,
}

/// The response of the controllers' leader to a heartbeat.
#[derive(Clone, Debug)]
pub struct Heard {
    /// The number of the heartbeat that it responds to.
    pub sequence: u64,
    /// For how long after sending that heartbeat this broker may accept writes; `None` if it got no lease.
    pub lease_millis: Option<u64>,
    /// The length of a lease, whoever holds it. Java's controllers report none.
    pub lease_length: Option<u64>,
    /// The group's history and the epoch to fence. Java's controllers send none.
    pub directive: Option<Directive>,
    /// The round of reports that the next heartbeat must repeat.
    pub round: u64,
    /// The group's master and SyncStateSet.
    pub view: View,
    /// The controller is Java's.
    pub java: bool,
}

impl Member {
    /// The broker id that the controllers assigned.
    #[must_use]
    pub fn id(&self) -> Option<BrokerId> {
        self.session.id
    }

    /// The newest view of the group that the controllers have sent.
    #[must_use]
    pub fn view(&self) -> Option<&View> {
        self.session.view.as_ref()
    }

    /// The address of the group's master, unless that is this broker.
    #[must_use]
    pub fn other_master(&self) -> Option<&str> {
        let (id, address) = self.view()?.master.as_ref()?;
        (Some(*id) != self.id()).then_some(address)
    }

    /// The length of a master's lease, as the controllers last reported it.
    #[must_use]
    pub fn lease_millis(&self) -> u64 {
        self.session.lease_millis
    }

    /// When the controllers' leader last responded to a heartbeat.
    #[must_use]
    pub fn heard_at(&self) -> Option<Moment> {
        self.session.heard_at
    }

    /// When this member learned that the group's master had changed.
    #[must_use]
    pub fn master_changed_at(&self) -> Option<Moment> {
        self.session.master_changed_at
    }

    /// Numbers a heartbeat and returns its content; `None` until the broker has an id. Call this before the heartbeat
    /// is sent, because the lease that it brings counts from `now`.
    pub fn heartbeat(&mut self, now: Moment, around: Surroundings) -> Option<Report> {
        let id = self.session.id?;
        self.session.sequence += 1;
        let sequence = self.session.sequence;
        let stamp = match &mut self.role {
            Role::Master(master) => {
                let mark = master.confirmed_mark();
                self.membership.confirmed(master.epoch(), mark);
                self.membership.learned(master.epoch(), master.set_epoch());
                Some(master.heartbeat(now, sequence))
            }
            Role::Nobody | Role::Replica(_) => None,
        };
        Some(Report {
            id,
            incarnation: self.session.incarnation,
            sequence,
            round: self.session.round,
            epoch: self.last_epoch().unwrap_or_default(),
            confirmed: self.confirmed(),
            fenced: self.is_log_fenced && stamp.is_some_and(|stamp| stamp.fenced),
            settled: stamp.and_then(|stamp| stamp.settled),
            declined: self.declined,
            may_lack: self.log.may_lack,
            end: self.membership.end_in_group(around.log_end),
            member: self.member_report(now, around),
        })
    }

    fn member_report(&self, now: Moment, around: Surroundings) -> MemberReport {
        let has_records = around.log_start < around.log_end;
        // After a restore, the other members wait until this one is master, so its election must not wait for them.
        let is_restored = around.may_be_restored
            && has_records
            && self.last_epoch().is_none()
            && self.membership.history().is_none();
        let expected_max = if is_restored { 1 } else { u32::MAX };
        MemberReport {
            storage_failed: around.has_storage_failed
                || self.has_membership_failed()
                || self.unstored.is_some(),
            damaged: around.is_damaged,
            expected: around.expected_members.min(expected_max),
            start: has_records.then_some(around.log_start.get()),
            health: Some(HealthReport {
                moves_when_slow: around.moves_when_slow,
                ..self.health(now)
            }),
            ..self.membership.report(now, around.log_end)
        }
    }

    /// Takes the response to a heartbeat. Returns this master's epoch if the controllers have withheld its lease in
    /// order to replace it; the caller should then [fence](Member::fence) writes, which shortens the election's wait.
    pub fn heard(&mut self, now: Moment, heard: Heard, is_log_empty: bool) -> Option<MasterEpoch> {
        let epoch = heard.view.epoch;
        let leads = self
            .master()
            .is_some_and(|master| master.epoch() == epoch && !master.is_deposed());
        let is_named = heard.view.master_id() == self.session.id;
        // A heartbeat that crossed the election may get no lease although nobody wants another master.
        let is_withheld =
            heard.lease_millis.is_none() && heard.sequence > self.session.promoted_after;
        let must_give_way = leads && is_named && is_withheld;

        let session = &mut self.session;
        session.round = session.round.max(heard.round);
        session.heard_at = Some(now);
        session.lease_millis = heard.lease_length.unwrap_or(session.lease_millis);
        if session.goodbye.is_some_and(|first| heard.sequence >= first) {
            self.wakes.add(Wake::GoodbyeHeard);
        }
        self.take_directive(&heard, is_log_empty);
        // Controllers that are rebuilding lost state do not know the group yet, so their view says nothing.
        if !heard.directive.is_some_and(|it| it.rebuilding) {
            self.take_view(now, heard);
        }
        must_give_way.then_some(epoch)
    }

    fn take_directive(&mut self, heard: &Heard, is_log_empty: bool) {
        let before = self.membership.directive();
        let was_foreign = self.membership.is_foreign();
        self.membership
            .directed(heard.sequence, heard.directive, is_log_empty);
        if self.membership.directive() != before {
            self.wakes.add(Wake::Pass);
        }
        if was_foreign && !self.membership.is_foreign() {
            // The old view has the epochs of another history, which may be higher than those of this history.
            self.session.view = None;
        }
    }

    fn take_view(&mut self, now: Moment, heard: Heard) {
        let view = heard.view;
        self.membership.learned(view.epoch, view.set_epoch);
        if view.set.iter().any(|id| !self.members().contains_key(id)) {
            // A new master accepts links only from members that it knows of.
            self.wakes.add(Wake::Members);
        }
        if let Some(master) = self.master_mut() {
            master.heartbeat_answered(heard.sequence, view.epoch, heard.lease_millis);
            master.set_learned(view.epoch, view.set.clone(), view.set_epoch);
        }
        if self.view().is_some_and(|known| !known.gives_way_to(&view)) {
            return;
        }
        let known_epoch = self.view().map(|known| known.epoch);
        debug_assert!(known_epoch <= Some(view.epoch), "the view must not go back");
        if known_epoch.is_some_and(|epoch| epoch > MasterEpoch::default() && epoch != view.epoch) {
            self.session.master_changed_at = Some(now);
        }
        self.session.view = Some(view);
        self.wakes.add(Wake::Pass);
    }

    /// Takes a controller's request for an immediate heartbeat, which must repeat `round`.
    pub fn report_requested(&mut self, round: u64) {
        self.session.round = self.session.round.max(round);
        self.wakes.add(Wake::Heartbeat);
    }

    /// Makes every further heartbeat announce that this broker is shutting down.
    pub fn say_goodbye(&mut self) {
        self.membership.leave();
        self.session.goodbye = Some(self.session.sequence + 1);
        self.wakes.add(Wake::Heartbeat);
    }

    /// What this broker presents when it registers with the controllers.
    #[must_use]
    pub fn claim(&self, now: Moment) -> Claim {
        let view = self.view().filter(|_| !self.membership.is_foreign());
        let viewed = view.map(|view| view.epoch);
        let known = viewed.max(self.last_epoch()).unwrap_or_default();
        let highest = known.max(self.log.highest_stored);
        let holds_id = self.session.id.is_some() && !self.membership.is_displaced();
        let directive = self.membership.directive();
        Claim {
            serving: self.master().and_then(|master| master.serving(now)),
            generation: holds_id.then(|| directive.map_or(0, |it| it.generation)),
            ..self.membership.claim(self.session.incarnation, highest)
        }
    }

    /// Records that the controllers have registered this broker under `id`.
    pub fn registered(&mut self, id: BrokerId) {
        self.session.id = Some(id);
        self.session.has_lost_address = false;
        // Controllers that lost their state number their rounds from the start again.
        self.session.round = 0;
    }

    /// Records that another process has taken the broker id. The next pass ends the role. If this process gets the id
    /// back, elections rely on its log only once it has caught up with a master again.
    pub fn displaced(&mut self) {
        if let Some(master) = self.master_mut() {
            master.resign();
        }
        self.session.has_lost_id = true;
        self.membership.displaced();
        self.wakes.add(Wake::Pass);
    }

    /// Records that the broker id belongs to another volume or process. The next pass ends the role, and the broker
    /// joins as a new member with `new_volume` as the random id of its volume.
    pub fn lose_id(&mut self, new_volume: VolumeId) {
        if let Some(master) = self.master_mut() {
            master.resign();
        }
        self.session.id = None;
        self.session.view = None;
        self.session.has_lost_id = true;
        self.membership.disowned(new_volume);
        self.wakes.add(Wake::Pass);
    }

    /// Records whether another broker has this one's address, and returns what was recorded before.
    pub fn set_address_lost(&mut self, is_lost: bool) -> bool {
        std::mem::replace(&mut self.session.has_lost_address, is_lost)
    }

    /// Whether this broker must leave its address to another. A master serves on until it is replaced.
    #[must_use]
    pub fn has_lost_address(&self) -> bool {
        self.session.has_lost_address && self.master().is_none()
    }

    /// Whether this broker, registered as a replica, would push another out of the routes. A NameServer keeps one
    /// member for each address.
    #[must_use]
    pub fn shares_address(&self) -> bool {
        self.has_lost_address() || self.other_master() == Some(self.membership.address())
    }

    /// Takes the controllers' list of the group's registered brokers.
    pub fn set_members(&mut self, members: BTreeMap<BrokerId, String>) {
        if let Some(master) = self.master_mut() {
            master.registered(members.keys().copied().collect());
        }
        self.membership.set_members(members.clone());
        self.session.members = members;
        // The pass saves the list in the membership file.
        self.wakes.add(Wake::Pass);
    }
}
