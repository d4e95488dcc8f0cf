//! A queue as readers see it: a consume queue or a light queue.
//!
//! **Invariant:** finding a queue never creates one. A consume queue hides a light queue of the same name.

use std::{io, sync::Arc};

use rmq_protocol::message::Record;
use rmq_types::light::is_light;

use crate::{
    core::Core,
    integrity::{entries, scan},
    light::Reader,
    queue::{Queue, unit::Unit},
    read::Patience,
};

#[derive(Debug)]
pub(crate) enum AnyQueue<'a> {
    Own(Arc<Queue>),
    Light(Reader<'a>),
}

impl<'a> AnyQueue<'a> {
    /// The queue for a caller that waits for the disk.
    pub(crate) fn get(core: &Core, topic: &'a str, id: u32) -> Option<Self> {
        Self::find(core, topic, id, Patience::Waits)
    }

    /// Without patience, the methods of a light queue may fail with [`io::ErrorKind::WouldBlock`].
    #[inline]
    pub(crate) fn find(core: &Core, topic: &'a str, id: u32, patience: Patience) -> Option<Self> {
        match core.table.get(topic, id) {
            Some(queue) => Some(Self::Own(queue)),
            None if id == 0 && is_light(topic) => {
                Reader::find(core.light.index(), topic, patience).map(Self::Light)
            }
            None => None,
        }
    }

    /// Index behind the last entry.
    pub(crate) fn next(&self) -> u64 {
        match self {
            Self::Own(queue) => queue.next(),
            Self::Light(queue) => queue.next(),
        }
    }

    /// Index behind the last entry whose record ends at or below `limit`.
    pub(crate) fn end_below(&self, core: &Core, limit: u64) -> io::Result<u64> {
        match self {
            Self::Own(queue) => queue.end_below(&core.table.files, limit),
            Self::Light(queue) => queue.end_below(limit),
        }
    }

    /// The same, or the first index if the queue cannot be read.
    pub(crate) fn visible(&self, core: &Core, limit: u64) -> u64 {
        match self {
            Self::Own(queue) => queue.visible(&core.table.files, limit),
            Self::Light(queue) => queue
                .end_below(limit)
                .unwrap_or_else(|_| self.min_or_less(core)),
        }
    }

    /// Index of the first entry whose record is still in the log.
    pub(crate) fn min(&self, core: &Core) -> io::Result<u64> {
        match self {
            Self::Own(queue) => queue.min(&core.table.files, core.chain.min()),
            Self::Light(queue) => queue.min(core.chain.min()),
        }
    }

    /// The same, or a lower index if it cannot be read now.
    pub(crate) fn min_or_less(&self, core: &Core) -> u64 {
        match self {
            Self::Own(_) => self.min(core).unwrap_or(0),
            Self::Light(queue) => queue.min_at_once(core.chain.min()),
        }
    }

    /// One entry.
    pub(crate) fn unit(&self, core: &Core, index: u64) -> io::Result<Option<Unit>> {
        if let Self::Own(queue) = self {
            return queue.unit(&core.table.files, index);
        }
        let mut units = Vec::with_capacity(1);
        self.units(core, index, 1, u64::MAX, &mut units)?;
        Ok(units.pop())
    }

    /// At most `count` entries from `first` on, which the caller has found to lie below `limit`.
    pub(crate) fn units(
        &self,
        core: &Core,
        first: u64,
        count: u64,
        limit: u64,
        out: &mut Vec<Unit>,
    ) -> io::Result<()> {
        match self {
            Self::Own(queue) => queue.units(&core.table.files, first, count, limit, out),
            Self::Light(queue) => {
                // Readers that are held at damage must not pass a message whose record could not name its queue.
                let damage = &core.integrity.damage;
                let missing = |log| damage.ranges().placeholder(log).unwrap_or(Unit::BLANK);
                queue.units(first..first + count, missing, out)
            }
        }
    }

    /// Whether `record` is message `index` of this queue.
    pub(crate) fn holds(&self, record: &Record<'_>, index: u64) -> bool {
        match self {
            Self::Own(queue) => entries::belongs(record, queue, index),
            Self::Light(queue) => queue.holds(record, index),
        }
    }

    /// Deals with entry `index`, which does not lead to its record. A light queue is rebuilt in the background.
    pub(crate) fn mend(&self, core: &Core, index: u64) -> io::Result<()> {
        let queue = match self {
            Self::Own(queue) => return entries::rebuild_around(core, queue, index),
            Self::Light(queue) => queue,
        };
        // If the record is at fault, this notes the damage.
        if let Ok(Some(unit)) = self.unit(core, index)
            && let Some(segment) = core.chain.find(unit.offset)
            && scan::sound_until(core, &segment, unit.offset..unit.offset + 1).is_ok()
        {
            queue.report_mismatch();
        }
        Ok(())
    }
}
