//! How this broker stands in its group, for people and tools.

use itertools::Itertools as _;
use rmq_protocol::body::{HaClientInfo, HaConnectionInfo, HaRuntimeInfo};
use rmq_replica::{AckRule, Candidate, Choice, Nearby, Reader, Reason};
use rmq_types::{BrokerId, CommitLogOffset, MasterEpoch, Moment, SyncStateSetEpoch};

use crate::{
    config::Settings,
    shared::{
        Replication, Shared,
        role::{EXCLUDED, Role},
    },
};

/// A member's standing.
#[derive(Clone, Debug)]
pub(crate) struct Standing {
    /// `master`, `replica` or `nobody`.
    pub(crate) role: &'static str,
    /// Its own id.
    pub(crate) id: Option<BrokerId>,
    /// The master's id.
    pub(crate) master: Option<BrokerId>,
    /// The epoch of the master.
    pub(crate) epoch: MasterEpoch,
    /// The members of the set that keep up, and the epoch of the set.
    pub(crate) set: Vec<BrokerId>,
    pub(crate) set_epoch: SyncStateSetEpoch,
    /// Up to where the log is acknowledged.
    pub(crate) confirmed: CommitLogOffset,
    /// Its end.
    pub(crate) end: CommitLogOffset,
    /// Whether it takes writes.
    pub(crate) writable: bool,
    /// On a master: its replicas.
    pub(crate) replicas: Vec<Candidate>,
    /// On a replica: whether it gets the log now.
    pub(crate) linked: bool,
    /// On a replica: bytes of its master's log that it lacks.
    pub(crate) behind: u64,
    /// Which readers are sent to replicas, in the words of the manifest.
    pub(crate) reads: &'static str,
    /// Brokers of the group.
    pub(crate) members: usize,
    /// Fewer in sync refuse writes.
    pub(crate) min_in_sync: usize,
    /// It only ever follows.
    pub(crate) learner: bool,
    /// When a message is acknowledged.
    pub(crate) rule: AckRule,
    /// It has been master or has caught up since it started, and has lost no bytes since.
    pub(crate) trusted: bool,
    /// Its log has diverged from the group's or belongs to another history.
    pub(crate) excluded: bool,
    /// A controller that leads has answered within the length of a lease.
    pub(crate) controllers_reachable: bool,
}

/// How this broker stands; `None` if it has no controllers.
pub(crate) fn standing(shared: &Shared) -> Option<Standing> {
    let replication = shared.role.member()?;
    let settings = shared.settings.get();
    let reads = match (settings.slave_read_enable, settings.slave_read_preferred) {
        (false, _) => "Off",
        (true, false) => "OnSlowConsume",
        (true, true) => "PreferReplica",
    };
    let routing = replication
        .options
        .routing(&settings, shared.reads.memory_window);
    let end = shared.store.log_bounds().end;
    let writable = replication.admits();
    let controllers_reachable = replication.hears_controllers();
    let now = replication.now();
    let state = replication.state();
    let view = state.view.as_ref();
    let master = view.and_then(|view| view.master.as_ref());
    let (role, linked, behind, replicas) = match &state.role {
        Role::Nobody => ("nobody", false, 0, Vec::new()),
        Role::Master(master) => {
            let mut replicas = master.read_candidates(now, &routing);
            replication.time_lags(now, master.log_end(), &mut replicas);
            ("master", true, 0, replicas)
        }
        Role::Replica(replica) => {
            let linked = replica.is_streaming();
            ("replica", linked, replica.behind(), Vec::new())
        }
    };
    let options = replication.options.master_now(&settings);
    let rule = view.map_or(AckRule::Async, |view| view.rule);
    let lagging = state.membership.directive().and_then(|one| one.lagging);
    let lagging = lagging.unwrap_or_default();
    let in_sync = view.map(|view| lagging.complement(&view.set, view.set_epoch));
    Some(Standing {
        trusted: state.membership.is_unbroken() && !state.may_lack && !replication.is_excluded(),
        excluded: replication.is_excluded(),
        controllers_reachable,
        role,
        id: state.id,
        master: master.map(|(id, _)| *id),
        epoch: state.known_epoch(),
        set: in_sync.into_iter().flatten().collect(),
        set_epoch: view.map_or_else(SyncStateSetEpoch::default, |view| view.set_epoch),
        confirmed: state.confirmed(),
        end,
        writable,
        replicas,
        linked,
        behind,
        reads,
        members: state.members.len().max(1),
        min_in_sync: options.min_in_sync,
        learner: replication.options.learner,
        rule: options.rule.at_least(rule),
    })
}

impl Standing {
    /// `1,2,3`.
    pub(crate) fn set_text(&self) -> String {
        self.set.iter().join(",")
    }

    /// `2 lag 0 B 3 ms fit; 3 lag …`.
    pub(crate) fn replicas_text(&self) -> String {
        let each = self.replicas.iter().map(|replica| {
            let sync = if replica.in_sync { "in sync" } else { "behind" };
            let fit = if replica.fit { ", readable" } else { "" };
            format!(
                "{} {sync}, lag {} B {} ms{fit}",
                replica.broker, replica.lag_bytes, replica.lag_millis
            )
        });
        each.collect::<Vec<_>>().join("; ")
    }
}

/// Groups whose last choice is remembered.
const CHOICES_MAX: usize = 256;

impl Replication {
    /// Makes each lag the age of the oldest byte that the replica has not acknowledged. The machine's own
    /// count begins when it hears of an append, and may be twice the truth while the log keeps growing.
    fn time_lags(&self, now: Moment, end: CommitLogOffset, replicas: &mut [Candidate]) {
        let growth = self.growth.lock();
        for replica in replicas {
            let acked = CommitLogOffset::new(end.get().saturating_sub(replica.lag_bytes));
            replica.lag_millis = growth.age(now, acked).unwrap_or(replica.lag_millis);
        }
    }

    /// Remembers where a reader that lags was sent, for people who ask.
    fn note_choice(&self, group: &str, broker: BrokerId, reason: Reason) {
        let mut choices = self.choices.lock();
        if matches!(reason, Reason::Off | Reason::NotSlow) {
            if !choices.is_empty() {
                choices.remove(group);
            }
        } else if let Some(known) = choices.get_mut(group) {
            *known = (broker, reason);
        } else if choices.len() < CHOICES_MAX {
            choices.insert(group.to_owned(), (broker, reason));
        }
    }

    /// `group: 2 (Spread); …` of readers that lag.
    pub(crate) fn choices_text(&self) -> String {
        let choices = self.choices.lock();
        choices
            .iter()
            .map(|(group, (broker, reason))| format!("{group}: {broker} ({reason:?})"))
            .join("; ")
    }

    /// Whether this broker does its part in the group.
    pub(crate) fn ready(&self) -> Result<(), String> {
        let state = self.state();
        let now = self.now();
        match &state.role {
            Role::Nobody => Err(
                "the controllers have not assigned a role to this broker yet; try again".to_owned(),
            ),
            Role::Master(master) => master.admit(now).map_err(|reason| reason.to_string()),
            Role::Replica(replica) if replica.is_streaming() => Ok(()),
            Role::Replica(_) if self.is_excluded() => Err(EXCLUDED.to_owned()),
            Role::Replica(_) => {
                Err("this replica is not receiving data from its master".to_owned())
            }
        }
    }

    /// Whom a reader should ask next.
    pub(crate) fn suggest(
        &self,
        shared: &Shared,
        reader: Reader<'_>,
        zone: Option<&str>,
    ) -> BrokerId {
        let settings = shared.settings.get();
        let mut routing = self.options.routing(&settings, shared.reads.memory_window);
        let zone = zone.filter(|_| settings.slave_read_same_zone);
        let members = zone.map_or_else(Vec::new, |zone| members_in(&settings, zone));
        let (now, end) = (self.now(), shared.store.max_offset());
        let state = self.state();
        let is_nearby = state.id.is_some_and(|id| members.contains(&id));
        let back = match &state.role {
            Role::Master(master) => {
                let nearby = Nearby {
                    members: &members,
                    has_master: is_nearby,
                };
                let Choice { broker, reason } =
                    master.suggest_nearby(now, &routing, reader, nearby);
                self.note_choice(reader.group, broker, reason);
                return broker;
            }
            Role::Replica(replica) => {
                // A replica keeps the readers of its own zone, and returns those that have a closer member.
                if !members.is_empty() {
                    routing.preferred = is_nearby;
                }
                let known = state.view.as_ref().zip(state.id);
                let in_set = known.is_some_and(|(view, id)| view.set.contains(&id));
                replica.suggest(&routing, in_set || self.options.learner, (end, reader.next))
            }
            Role::Nobody => {
                rmq_replica::suggest_at_replica(shared.reads.memory_window, end, reader.next)
            }
        };
        // `None`: it may stay here.
        back.or(state.id).unwrap_or_default()
    }

    /// Whether this is a replica whose master is there.
    pub(crate) fn hears_master(&self) -> bool {
        self.with_replica(|replica, _| replica.hears_master()) == Some(true)
    }
}

fn members_in(settings: &Settings, zone: &str) -> Vec<BrokerId> {
    let members = settings.member_zones.iter();
    members
        .filter(|(_, own)| own.eq_ignore_ascii_case(zone))
        .map(|(id, _)| BrokerId::new(id.get().unsigned_abs()))
        .collect()
}

/// The answer to 907.
pub(super) fn ha_info(shared: &Shared, replication: &Replication) -> HaRuntimeInfo {
    let end = shared.store.log_bounds().end.get() as i64;
    let master_addr = replication.master_address().unwrap_or_default();
    let Some(standing) = standing(shared) else {
        return HaRuntimeInfo::default();
    };
    let members = replication.state().members.clone();
    if !replication.is_master() {
        let flushed = shared.store.durable_offset().get() as i64;
        return HaRuntimeInfo {
            ha_client_runtime_info: Some(HaClientInfo {
                master_addr,
                max_offset: end,
                master_flush_offset: flushed,
                ..HaClientInfo::default()
            }),
            ..HaRuntimeInfo::default()
        };
    }
    let connections = standing.replicas.iter().map(|replica| {
        let acked = end - replica.lag_bytes as i64;
        HaConnectionInfo {
            addr: members.get(&replica.broker).cloned().unwrap_or_default(),
            diff: replica.lag_bytes as i64,
            in_sync: replica.in_sync,
            slave_ack_offset: acked,
            transfer_from_where: acked,
            transferred_byte_in_second: 0,
        }
    });
    let others = standing.replicas.iter().filter(|replica| replica.in_sync);
    HaRuntimeInfo {
        ha_client_runtime_info: None,
        in_sync_slave_nums: others.count() as i32,
        ha_connection_info: connections.collect(),
        master: true,
        master_commit_log_max_offset: end,
    }
}
