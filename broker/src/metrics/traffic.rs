//! What one topic takes in, by type of message (`rocketmq_messages_in_total` and its kin).
//!
//! **Invariant:** a topic is looked up once for all its figures; what a type needs is made with its
//! first message. Topics that groups are retried through are not shown here, as in Java.

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicU64, Ordering},
};

use super::{Counter, Histogram, Snapshot};

/// Bounds of the buckets, in bytes, as in Java.
static SIZES: [u64; 6] = [1 << 10, 4 << 10, 512 << 10, 1 << 20, 2 << 20, 4 << 20];

/// Type of a message, told from its properties.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MessageType {
    /// None of the others.
    Normal,
    /// With a sharding key.
    Fifo,
    /// To be delivered later.
    Delay,
    /// Of a transaction.
    Transaction,
    /// With a priority.
    Priority,
    /// For a lite topic.
    Lite,
}

impl MessageType {
    const ALL: [Self; 6] = [
        Self::Normal,
        Self::Fifo,
        Self::Delay,
        Self::Transaction,
        Self::Priority,
        Self::Lite,
    ];

    /// The label's value.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Normal => "normal",
            Self::Fifo => "fifo",
            Self::Delay => "delay",
            Self::Transaction => "transaction",
            Self::Priority => "priority",
            Self::Lite => "lite",
        }
    }
}

/// What some sends brought whose messages are of one bucket of sizes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Intake {
    pub(crate) sends: u64,
    pub(crate) messages: u64,
    /// Of their records.
    pub(crate) bytes: u64,
    /// Mean bytes of a message of the first send.
    size: u64,
    /// The sum of those of all.
    sizes: u64,
}

impl Intake {
    /// One send of some messages that take `bytes` in the log together.
    pub(crate) fn of_send(messages: u64, bytes: u64) -> Self {
        let size = if messages > 1 {
            bytes / messages
        } else {
            bytes
        };
        Self {
            sends: 1,
            messages,
            bytes,
            size,
            sizes: size,
        }
    }

    /// Adds `other` unless it is of another bucket; says whether it did.
    pub(crate) fn take(&mut self, other: Self) -> bool {
        let bucket = |size| SIZES.iter().position(|bound| size <= *bound);
        let is_alike = bucket(self.size) == bucket(other.size);
        if is_alike {
            self.sends += other.sends;
            self.messages += other.messages;
            self.bytes += other.bytes;
            self.sizes += other.sizes;
        }
        is_alike
    }
}

#[derive(Debug)]
struct OfType {
    messages: AtomicU64,
    bytes: AtomicU64,
    sizes: Histogram<6>,
}

/// Figures of one topic.
#[derive(Debug)]
pub(crate) struct TopicTraffic {
    topic: Box<str>,
    nums: Arc<Counter>,
    size: Arc<Counter>,
    types: [OnceLock<Box<OfType>>; 6],
}

/// What came of one type.
#[derive(Debug)]
pub(crate) struct View {
    /// The type.
    pub(crate) kind: MessageType,
    /// Messages.
    pub(crate) messages: u64,
    /// Bytes of their records.
    pub(crate) bytes: u64,
    /// Bytes of a message; a batch counts once, with its mean.
    pub(crate) sizes: Snapshot,
}

impl TopicTraffic {
    /// Of a topic whose counters of messages and bytes are these.
    pub(crate) fn new(topic: &str, nums: Arc<Counter>, size: Arc<Counter>) -> Self {
        Self {
            topic: topic.into(),
            nums,
            size,
            types: Default::default(),
        }
    }

    /// The topic.
    pub(crate) fn topic(&self) -> &str {
        &self.topic
    }

    /// Adds what sends of one type brought.
    pub(crate) fn add(&self, kind: MessageType, intake: Intake) {
        self.nums.add(intake.messages, intake.sends);
        self.size.add(intake.bytes, intake.sends);
        let Some(place) = self.types.get(kind as usize) else {
            return;
        };
        let of = place.get_or_init(|| {
            Box::new(OfType {
                messages: AtomicU64::new(0),
                bytes: AtomicU64::new(0),
                sizes: Histogram::new(&SIZES),
            })
        });
        of.messages.fetch_add(intake.messages, Ordering::Relaxed);
        of.bytes.fetch_add(intake.bytes, Ordering::Relaxed);
        of.sizes
            .record_like(intake.size, intake.sends, intake.sizes);
    }

    /// Each type that came.
    pub(crate) fn views(&self) -> impl Iterator<Item = View> {
        let types = self.types.iter().zip(MessageType::ALL);
        types.filter_map(|(place, kind)| {
            let of = place.get()?;
            Some(View {
                kind,
                messages: of.messages.load(Ordering::Relaxed),
                bytes: of.bytes.load(Ordering::Relaxed),
                sizes: of.sizes.snapshot(),
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_counts_its_messages_and_once_its_mean_size() {
        let traffic = TopicTraffic::new("T", Arc::default(), Arc::default());
        traffic.add(MessageType::Normal, Intake::of_send(3, 6_000));
        traffic.add(MessageType::Fifo, Intake::of_send(1, 100));
        let views: Vec<View> = traffic.views().collect();
        assert_eq!(views.len(), 2);
        assert_eq!((views[0].messages, views[0].bytes), (3, 6_000));
        assert_eq!(views[0].sizes.upto[..2], [(1 << 10, 0), (4 << 10, 1)]);
        assert_eq!((views[0].sizes.count, views[0].sizes.sum), (1, 2_000));
        assert_eq!(views[1].kind.name(), "fifo");
    }

    #[test]
    fn sends_of_one_bucket_count_together_as_they_would_one_by_one() {
        let mut intake = Intake::of_send(1, 1_100);
        assert!(intake.take(Intake::of_send(2, 6_000)));
        assert!(!intake.take(Intake::of_send(1, 1_024)));
        let traffic = TopicTraffic::new("T", Arc::default(), Arc::default());
        traffic.add(MessageType::Normal, intake);
        let view = traffic.views().next().unwrap();
        assert_eq!((view.messages, view.bytes), (3, 7_100));
        assert_eq!(view.sizes.upto[..2], [(1 << 10, 0), (4 << 10, 2)]);
        assert_eq!((view.sizes.count, view.sizes.sum), (2, 4_100));
    }
}
