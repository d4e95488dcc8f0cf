//! Which broker a reader that lags should ask next (`suggestWhichBrokerId`).
//!
//! Java names the id of the group's configuration, whether that broker lives or not. Here the master
//! names a replica only if it is linked, near enough and was caught up lately, and spreads groups
//! over all that are; the choice of a group does not change while its replica stays fit.
//!
//! **Invariant:** the answer is the master itself whenever no replica is fit; a reader that is not
//! slow is sent to the master, unless replicas are preferred or only a replica is in its zone.

use rmq_types::{BrokerId, CommitLogOffset, MASTER_ID, Moment};

use crate::{master::Master, replica::Replica};

/// Java's default of `whichBrokerWhenConsumeSlowly`: nobody chose it.
const JAVA_DEFAULT_SLOW: u64 = 1;

/// When readers are sent to replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoutingOptions {
    /// `slaveReadEnable`.
    pub enabled: bool,
    /// Not only readers that lag are sent to replicas.
    pub preferred: bool,
    /// A reader whose next message lies so far behind the end reads from the disk
    /// (`accessMessageInMemoryMaxRatio` of the memory).
    pub slow_bytes: u64,
    /// A replica that is further behind is not named.
    pub lag_bytes_max: u64,
    /// Nor one that was not caught up for so many milliseconds.
    pub lag_time_max: u64,
}

/// A read that the master answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reader<'a> {
    /// Its group.
    pub group: &'a str,
    /// Where its next message lies in the log.
    pub next: CommitLogOffset,
    /// The group's `whichBrokerWhenConsumeSlowly`.
    pub when_slow: u64,
}

/// The members that are in a reader's zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Nearby<'a> {
    /// Their ids.
    pub members: &'a [BrokerId],
    /// Whether the master is one of them.
    pub has_master: bool,
}

/// Why a broker is named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// Reading from replicas is off.
    Off,
    /// The reader is near the end.
    NotSlow,
    /// The group's own choice.
    Configured,
    /// The replica that this group is spread to.
    Spread,
    /// No replica is fit.
    NobodyFit,
    /// It is in the zone that the reader named.
    SameZone,
}

/// The answer to a reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Choice {
    /// Whom to ask next; [`MASTER_ID`] is the master.
    pub broker: BrokerId,
    /// Why.
    pub reason: Reason,
}

/// A replica for status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// Its id.
    pub broker: BrokerId,
    /// Bytes behind the master's end.
    pub lag_bytes: u64,
    /// Milliseconds since it was caught up.
    pub lag_millis: u64,
    /// Whether it may be named now.
    pub fit: bool,
    /// Whether it is in the set.
    pub in_sync: bool,
}

impl Master {
    /// Every replica with its lag.
    #[must_use]
    pub fn read_candidates(&self, now: Moment, options: &RoutingOptions) -> Vec<Candidate> {
        let kept = self.kept();
        let candidates = self.followers.iter().map(|(id, follower)| {
            let acked = follower.acked.unwrap_or_default();
            let lag_bytes = self.log_end.get().saturating_sub(acked.get());
            let lag_millis = self.lag_millis(now, follower);
            let near = lag_bytes <= options.lag_bytes_max && lag_millis <= options.lag_time_max;
            let in_sync = self.set().contains(id) && !kept.contains(id);
            let linked = follower.link.is_some() && follower.in_transfer;
            Candidate {
                broker: *id,
                lag_bytes,
                lag_millis,
                fit: linked && near && (in_sync || follower.learner),
                in_sync,
            }
        });
        candidates.collect()
    }

    /// Whom a reader should ask next.
    #[must_use]
    pub fn suggest(&self, now: Moment, options: &RoutingOptions, reader: Reader<'_>) -> Choice {
        let master = |reason| Choice {
            broker: MASTER_ID,
            reason,
        };
        if !options.enabled {
            return master(Reason::Off);
        }
        let behind = self.log_end.get().saturating_sub(reader.next.get());
        if behind <= options.slow_bytes && !options.preferred {
            return master(Reason::NotSlow);
        }
        if reader.when_slow == MASTER_ID.get() {
            return master(Reason::Configured);
        }
        let fit = self.fit_replicas(now, options, reader);
        let wanted = BrokerId::new(reader.when_slow);
        if reader.when_slow != JAVA_DEFAULT_SLOW && fit.contains(&wanted) {
            return Choice {
                broker: wanted,
                reason: Reason::Configured,
            };
        }
        let spread = fit.iter().max_by_key(|id| weight(reader.group, **id));
        spread.map_or(master(Reason::NobodyFit), |id| Choice {
            broker: *id,
            reason: Reason::Spread,
        })
    }

    /// As [`Self::suggest`], but a reader stays in its zone if a member there can serve it. The consumer
    /// group's own choice of a broker takes precedence.
    #[must_use]
    pub fn suggest_nearby(
        &self,
        now: Moment,
        options: &RoutingOptions,
        reader: Reader<'_>,
        nearby: Nearby<'_>,
    ) -> Choice {
        let usual = self.suggest(now, options, reader);
        if nearby.members.is_empty()
            || matches!(usual.reason, Reason::Off | Reason::Configured)
            || reader.when_slow == MASTER_ID.get()
            || (nearby.has_master && usual.broker == MASTER_ID)
        {
            return usual;
        }
        let fit = self.fit_replicas(now, options, reader).into_iter();
        fit.filter(|id| nearby.members.contains(id))
            .max_by_key(|id| weight(reader.group, *id))
            .or(nearby.has_master.then_some(MASTER_ID))
            .map_or(usual, |broker| Choice {
                broker,
                reason: Reason::SameZone,
            })
    }

    fn fit_replicas(
        &self,
        now: Moment,
        options: &RoutingOptions,
        reader: Reader<'_>,
    ) -> Vec<BrokerId> {
        let candidates = self.read_candidates(now, options);
        let fit = candidates.iter().filter(|candidate| candidate.fit);
        let reaches_back = |id: &BrokerId| {
            let follower = self.followers.get(id);
            follower.is_some_and(|follower| follower.base <= reader.next)
        };
        let fit = fit.map(|candidate| candidate.broker);
        fit.filter(reaches_back).collect()
    }
}

impl Replica {
    /// Whether this replica keeps a reader whose next message is at `next` (`None`), or names the master.
    /// `end` is the end of what it shows; `counts`: it is in the set, or a learner.
    #[must_use]
    pub fn suggest(
        &self,
        options: &RoutingOptions,
        counts: bool,
        (end, next): (CommitLogOffset, CommitLogOffset),
    ) -> Option<BrokerId> {
        if self.hears_master() {
            // Only the master knows a better one, and a reader that stays never asks it.
            if !counts || self.behind() > options.lag_bytes_max {
                return Some(MASTER_ID);
            }
            if options.preferred {
                return None;
            }
        }
        suggest_at_replica(options.slow_bytes, end, next)
    }
}

/// Whether a replica that answers a reader suggests itself again (`None`), or the master.
#[must_use]
pub fn suggest_at_replica(
    slow_bytes: u64,
    end: CommitLogOffset,
    next: CommitLogOffset,
) -> Option<BrokerId> {
    let behind = end.get().saturating_sub(next.get());
    // Half way: a reader at the border is not sent to and fro.
    (behind <= slow_bytes / 2).then_some(MASTER_ID)
}

/// Each group has its own order of brokers, in which a broker that goes moves only its own groups.
fn weight(group: &str, broker: BrokerId) -> u64 {
    let mut hash = 0xCBF2_9CE4_8422_2325_u64;
    let id = broker.get().to_be_bytes();
    for byte in group.bytes().chain(id) {
        hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01B3);
    }
    // The last bytes should reach all bits.
    hash ^= hash >> 32;
    hash = hash.wrapping_mul(0xD6E8_FEB8_6659_FD93);
    hash ^ (hash >> 32)
}
