//! A Java master, its slave and two 4.x NameServers, with the behaviour that makes a cut-over hard.

use std::collections::BTreeMap;

use crate::migrate::{
    cutover::{
        keys::{self, Keys},
        machine::{Action, DIFFERS, Routes, Seen, UNREACHABLE},
        record::{Mark, Record, Sight, Survey, Topic},
    },
    follow::Problem,
};

const TICK: u64 = 50;
const SLAVE: &str = "slave:1";

/// Who has id 0 at a NameServer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    Nobody,
    Old,
    New,
}

type Perms = BTreeMap<String, i32>;

#[derive(Clone, Debug)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent facts of a model"
)]
pub(super) struct World {
    pub(super) now: u64,
    pub(super) saved: Record,
    pub(super) has_other_group: bool,
    pub(super) loses_response: bool,
    pub(super) is_away: bool,
    pub(super) differs: bool,
    /// A restart takes long enough for the next request to fail.
    has_restarted: bool,

    pub(super) original: Keys,
    pub(super) config: Keys,
    booted_at: i64,
    pub(super) log_end: u64,
    old_perms: Perms,
    /// A put that passed the fence lands then.
    late_put_at: Option<u64>,
    /// A scan for revivals may run until then.
    revives_until: u64,
    pub(super) slave_id: i64,

    pub(super) routes: [Place; 2],
    pub(super) route_perms: Perms,

    pub(super) copied: u64,
    new_perms: Perms,
    pub(super) is_promoted: bool,

    pub(super) dropped: u32,
    /// Delayed messages were skipped behind the fence, and nothing has made up for them.
    pub(super) has_skipped: bool,
    pub(super) reopened_at: u64,
    pub(super) has_moved_keys: bool,
    pub(super) has_merged_strays: bool,
    pub(super) drained_at: Option<u64>,
    pub(super) fenced_at: Option<u64>,
    pub(super) routed_at: Option<u64>,
    pub(super) merged_at: u64,
}

impl World {
    pub(super) fn new(is_v5: bool, has_other_group: bool) -> Self {
        let mut config = vec![
            (keys::ROLE, "SYNC_MASTER"),
            (keys::ID, "0"),
            (keys::PERMISSION, "6"),
            ("forceRegister", "true"),
        ];
        if is_v5 {
            config.push(("timerEnableRetryUntilSuccess", "false"));
            config.push((keys::REVIVE_SCAN, "10000"));
            config.push(("timerWheelEnable", "true"));
        }
        let config = config
            .into_iter()
            .map(|(key, it)| (key.to_owned(), it.to_owned()));
        let config: Keys = config.collect();
        let perms: Perms = ["plain", "ordered"].map(|it| (it.to_owned(), 6)).into();
        Self {
            now: 0,
            saved: Record::default(),
            has_other_group,
            loses_response: false,
            is_away: false,
            differs: false,
            has_restarted: false,
            original: config.clone(),
            config,
            booted_at: 1,
            log_end: 0,
            old_perms: perms.clone(),
            late_put_at: None,
            revives_until: 0,
            slave_id: 1,
            routes: [Place::Old; 2],
            route_perms: perms.clone(),
            copied: 0,
            new_perms: perms,
            is_promoted: false,
            dropped: 0,
            has_skipped: false,
            reopened_at: 0,
            has_moved_keys: false,
            has_merged_strays: false,
            drained_at: None,
            fenced_at: None,
            routed_at: None,
            merged_at: 0,
        }
    }

    pub(super) fn survey(&self) -> Survey {
        let topics = self.old_perms.iter().map(|(name, perm)| Topic {
            name: name.clone(),
            perm: *perm,
            is_ordered: false,
            has_other_writer: self.has_other_group,
        });
        Survey {
            source: "master:1".to_owned(),
            sight: self.sight(),
            slaves: [(SLAVE.to_owned(), 1)].into(),
            topics: topics.collect(),
            unknown: Vec::new(),
        }
    }

    fn sight(&self) -> Sight {
        Sight {
            config: self.config.clone(),
            booted_at: self.booted_at,
            log_end: self.log_end,
        }
    }

    fn is(&self, key: &str, value: &str) -> bool {
        self.config.get(key).is_some_and(|it| it == value)
    }

    pub(super) fn takes_writes(&self) -> bool {
        !self.is(keys::ROLE, "SLAVE")
    }

    /// Stops cleanly, which unregisters by id, and starts with the rewritten file or the original one.
    pub(super) fn restart(&mut self, keeps_file: bool) {
        if self.is(keys::ID, "0") {
            self.routes = [Place::Nobody; 2];
        }
        if !keeps_file {
            self.config = self.original.clone();
        }
        assert!(
            self.takes_writes() || !self.is(keys::ID, "0"),
            "it cannot start"
        );
        (self.booted_at, self.late_put_at) = (self.booted_at + 1, None);
        self.has_restarted = true;
        self.register_old();
    }

    fn register_old(&mut self) {
        if self.is(keys::ID, "0") {
            self.routes = [Place::Old; 2];
            self.route_perms = self.old_perms.clone();
        } else {
            let vacate = |it| if it == Place::Old { Place::Nobody } else { it };
            self.routes = self.routes.map(vacate);
        }
    }

    fn register_new(&mut self) {
        self.routes = [Place::New; 2];
        self.route_perms = self.new_perms.clone();
        self.routed_at.get_or_insert(self.now);
    }

    fn tick(&mut self) {
        self.now += TICK;
        if self.is(keys::REVIVE_SCAN, "10000") {
            self.revives_until = self.now + 4500;
        }
        if self.takes_writes() || self.late_put_at.take_if(|at| *at <= self.now).is_some() {
            self.log_end += 10;
        }
        // After the promotion, its timers and revivals are the new master's.
        let drops =
            self.now < self.revives_until || self.is("timerEnableRetryUntilSuccess", "false");
        if drops && !self.takes_writes() && !self.is_promoted {
            self.dropped += 1;
        }
        self.has_skipped |= !self.takes_writes() && !self.is_promoted;
        // More often than Java does, so that every window is hit.
        if self.is("forceRegister", "true") && self.now.is_multiple_of(1000) {
            self.register_old();
        }
        if self.route_perms["plain"] == 4 {
            self.drained_at.get_or_insert(self.now);
        }
        self.has_moved_keys |=
            self.routes.contains(&Place::Nobody) || self.route_perms["ordered"] != 6;
    }

    fn configure(&mut self, wanted: &Keys) {
        let took_writes = self.takes_writes();
        assert!(wanted.keys().all(|key| self.config.contains_key(key)));
        self.config.extend(wanted.clone());
        if took_writes && !self.takes_writes() {
            self.fenced_at.get_or_insert(self.now);
            self.late_put_at = Some(self.now + 300);
        }
        if !took_writes && self.takes_writes() {
            self.reopened_at = self.now;
        }
        if wanted.contains_key(keys::PERMISSION) {
            self.register_old();
        }
    }

    pub(super) fn perform(&mut self, action: &Action, record: &Record) -> Result<Seen, Problem> {
        self.tick();
        let needs_master = matches!(
            action,
            Action::Look
                | Action::Configure(_)
                | Action::Permit(_)
                | Action::Compare
                | Action::Merge
        );
        if needs_master && (std::mem::take(&mut self.has_restarted) || self.is_away) {
            return Err(Problem::new(UNREACHABLE, "away"));
        }
        let outcome = self.apply(action, record);
        if self.loses_response {
            return Err(Problem::new(UNREACHABLE, "timed out"));
        }
        outcome
    }

    fn apply(&mut self, action: &Action, record: &Record) -> Result<Seen, Problem> {
        match action {
            Action::Save => self.saved = record.clone(),
            Action::Wait(until) => {
                while self.now < *until {
                    self.tick();
                }
            }
            Action::Look => return Ok(Seen::Source(self.sight(), self.copied)),
            Action::Configure(wanted) => self.configure(wanted),
            Action::Permit(_) if !self.takes_writes() => {
                return Err(Problem::new("Refused", "a slave changes no topics"));
            }
            Action::Permit(wanted) => self.old_perms.extend(wanted.clone()),
            Action::ReadDrain => {
                return Ok(Seen::Drain {
                    still_writable: (self.route_perms["plain"] == 6).then(|| "plain".to_owned()),
                    has_closed_topic: false,
                });
            }
            Action::Mark => {
                assert!(!self.has_skipped, "its progress counts skipped messages");
                return Ok(Seen::Marked(Mark::default()));
            }
            Action::Resend(_) => {
                self.has_skipped = !self.takes_writes();
                return Ok(Seen::Resent(Vec::new()));
            }
            Action::Compare if self.differs => return Err(Problem::new(DIFFERS, "queue 0")),
            Action::Compare => {
                (self.copied, self.new_perms) = (self.log_end, self.old_perms.clone());
                return Ok(Seen::Compared(self.copied));
            }
            Action::Promote => {
                assert_eq!((self.saved.phase, record.end), (record.phase, self.copied));
                self.is_promoted = true;
                self.has_skipped &= self.saved.mark.is_none();
                self.register_new();
            }
            Action::Reopen => {
                self.new_perms.extend(record.drained.clone());
                self.register_new();
            }
            Action::ReadRoutes => {
                let lacking = self.routes.iter().filter(|it| **it != Place::New);
                return Ok(Seen::Routes(Routes {
                    lacking: lacking.map(|_| "server".to_owned()).collect(),
                    members: [(self.slave_id, SLAVE.to_owned())].into(),
                    ..Routes::default()
                }));
            }
            Action::Register => self.register_new(),
            Action::Renumber { id, .. } => self.slave_id = *id,
            Action::ListStrays => return Ok(Seen::Strays(vec![record.end.to_string()])),
            Action::Merge => {
                self.has_merged_strays |= record.stray_bytes > 0;
                self.merged_at = self.now;
            }
        }
        Ok(Seen::Done)
    }
}
