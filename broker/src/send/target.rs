//! Where a message is stored first.
//!
//! **Invariant:** pure; only the message and its time decide.

use rmq_protocol::{message::sys_flag, remoting::response_code, timer::Slot};
use rmq_types::system;

use super::scan::Scan;
use crate::{delay, shared::Failure, timer, transaction};

/// The queue that a message goes to when it is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// The queue that the producer named.
    Direct,
    /// That of a delay level, from 1 on.
    Delay(i32),
    /// That of the timers.
    Timer(Slot),
    /// That of the transactions that are not decided yet.
    Half,
}

impl Target {
    /// A delay level takes precedence over a timer.
    pub(super) fn of(
        found: &Scan<'_>,
        flags: i32,
        slot: impl FnOnce() -> Result<Option<Slot>, Failure>,
    ) -> Result<Self, Failure> {
        let level = found.delay.map(parse_level).transpose()?;
        if found.transaction || sys_flag::transaction(flags) != 0 {
            let remark = match (found.transaction, found.timer || level > Some(0)) {
                (true, false) => return Ok(Self::Half),
                (true, true) => "a transactional message cannot be delayed",
                (false, _) => "sysFlag marks a transaction, but the property TRAN_MSG is not true",
            };
            return Err(Failure::new(response_code::MESSAGE_ILLEGAL, remark));
        }
        Ok(match level {
            Some(level @ 1..) => Self::Delay(level),
            _ if found.timer => slot()?.map_or(Self::Direct, Self::Timer),
            _ => Self::Direct,
        })
    }

    /// The topic in which the message waits.
    pub(super) const fn system_topic(self) -> Option<&'static str> {
        match self {
            Self::Direct => None,
            Self::Delay(_) => Some(system::SCHEDULE_TOPIC),
            Self::Timer(_) => Some(system::TIMER_TOPIC),
            Self::Half => Some(system::TRANS_HALF_TOPIC),
        }
    }

    /// Room for the properties that are added after the message was stored.
    pub(super) const fn reserved_bytes(self) -> usize {
        match self {
            Self::Delay(_) => delay::ADDED_BYTES,
            Self::Timer(_) => timer::request::ADDED_BYTES,
            Self::Half => transaction::ADDED_BYTES,
            Self::Direct => 0,
        }
    }
}

fn parse_level(text: &[u8]) -> Result<i32, Failure> {
    let level = str::from_utf8(text)
        .ok()
        .and_then(|text| text.trim().parse().ok());
    level.ok_or_else(|| {
        Failure::new(
            response_code::MESSAGE_ILLEGAL,
            "the delay level is not a number",
        )
    })
}

/// The queue of a priority, in a topic with so many write queues.
pub(super) fn queue_of_priority(priority: &[u8], queues: i32) -> Result<u32, Failure> {
    let priority: Option<u32> = str::from_utf8(priority)
        .ok()
        .and_then(|text| text.parse().ok());
    let remark = "the priority must be a whole number that is not negative";
    let priority = priority.ok_or_else(|| Failure::new(response_code::MESSAGE_ILLEGAL, remark))?;
    Ok(priority.min(queues.max(1).unsigned_abs() - 1))
}
