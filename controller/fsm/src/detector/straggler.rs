//! Names a replica that is much slower than its healthy master, so that the master can remove it from the set.

use rmq_types::{
    Moment,
    health::{Impairment, Straggler},
};

use super::{
    health::{BETTER_FACTOR, SLOW_PATIENCE_MILLIS},
    watch::{Step, Watch},
};

/// The only replica that is much slower than the master.
#[derive(Clone, Copy, Debug)]
pub(super) struct SlowReplica {
    replica: Straggler,
    since: Moment,
    /// Whether the slowness has lasted long enough for the master to be told.
    is_named: bool,
}

impl Watch {
    /// The slow replica that the responses to heartbeats name.
    pub(super) fn straggler(&self) -> Option<Straggler> {
        let named = self.epoch.slow_replica.filter(|slow| slow.is_named);
        named.map(|slow| slow.replica)
    }

    /// Names a replica once it has been slow for as long as it takes to replace a slow master.
    pub(super) fn review_replicas(&mut self, step: &Step<'_>) {
        let known = self.epoch.slow_replica;
        self.epoch.slow_replica = self.find_slow_replica(step).map(|replica| {
            let same = known.filter(|known| known.replica.id == replica.id);
            let since = same.map_or(step.now, |known| known.since);
            SlowReplica {
                replica,
                since,
                is_named: step.now.since(since) >= SLOW_PATIENCE_MILLIS,
            }
        });
    }

    /// The replica that is much slower than a healthy master, if it is the only one. Several hint at a common cause.
    fn find_slow_replica(&self, step: &Step<'_>) -> Option<Straggler> {
        let own = self.master_health()?;
        if own.impairment.is_some() || !own.moves_when_slow {
            return None;
        }
        let connected = self.members.iter().filter(|(_, member)| member.connected);
        let mut slow = connected.filter_map(|(id, member)| {
            let cause = member.health()?.impairment?;
            cause.kind.is_slowness().then_some((*id, cause))
        });
        let (id, Impairment { kind, millis }) = slow.next()?;
        // One long flush of the master must not bring the replica back.
        let is_named = self.straggler().is_some_and(|it| it.id == id);
        let is_worse = is_named || own.delay_millis.saturating_mul(BETTER_FACTOR) <= millis;
        let stands_out = is_worse && slow.next().is_none() && self.is_supervised(step.group);
        stands_out.then_some(Straggler { id, kind })
    }
}
