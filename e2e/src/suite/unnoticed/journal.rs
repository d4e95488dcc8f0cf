//! What the applications recorded: every send and every delivery, by topic.
//!
//! A journal has one line per record, with tabs between the fields. Times are microseconds since 1970.
//!
//! ```text
//! sent     TOPIC  NUMBER  KEY    BEGAN  ENDED  ERROR (empty if acknowledged)
//! handled  TOPIC  NUMBER  QUEUE  BEGAN  ENDED  CONSUMER
//! stopped  TOPIC
//! ```

use anyhow::Context as _;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::SystemTime;

/// The present, on the journals' clock.
pub fn now() -> u64 {
    let since = SystemTime::UNIX_EPOCH.elapsed();
    since.unwrap_or_default().as_micros() as u64
}

/// One call of a producer, with the client's own retries.
#[derive(Debug)]
pub(super) struct Sent {
    pub(super) number: u64,
    pub(super) key: u64,
    pub(super) began: u64,
    pub(super) ended: u64,
    pub(super) error: Option<String>,
}

/// One call of a consumer's listener.
#[derive(Debug)]
pub(super) struct Handled {
    pub(super) number: u64,
    pub(super) queue: u64,
    pub(super) began: u64,
    pub(super) ended: u64,
    pub(super) consumer: u64,
}

/// The records of one topic, which has one producer and one consumer group.
#[derive(Debug, Default)]
pub(super) struct History {
    /// In the order in which they were sent.
    pub(super) sent: Vec<Sent>,
    pub(super) handled: Vec<Handled>,
    /// When each message was first delivered.
    pub(super) first_delivery: HashMap<u64, u64>,
    /// Whether the producer has made its last send.
    pub(super) stopped: bool,
}

impl History {
    pub(super) fn acknowledged(&self) -> impl Iterator<Item = &Sent> {
        self.sent.iter().filter(|sent| sent.error.is_none())
    }

    pub(super) fn is_delivered(&self, sent: &Sent) -> bool {
        self.first_delivery.contains_key(&sent.number)
    }

    /// How many keys have a message that was sent after `moment`, acknowledged and delivered.
    pub(super) fn keys_flowing_since(&self, moment: u64) -> usize {
        let recent = self.acknowledged().filter(|sent| sent.began > moment);
        let delivered = recent.filter(|sent| self.is_delivered(sent));
        delivered.map(|sent| sent.key).collect::<HashSet<_>>().len()
    }

    /// How many consumers have handled a message.
    pub(super) fn consumers(&self) -> usize {
        let consumers = self.handled.iter().map(|handled| handled.consumer);
        consumers.collect::<HashSet<_>>().len()
    }
}

/// The records of all topics.
#[derive(Debug, Default)]
pub(super) struct Journal(BTreeMap<String, History>);

impl Journal {
    pub(super) fn of(&self, topic: &str) -> Option<&History> {
        self.0.get(topic)
    }

    /// Adds one line, which has no line break.
    pub(super) fn add(&mut self, line: &str) -> anyhow::Result<()> {
        self.parse(line)
            .with_context(|| format!("cannot read the journal line {line:?}"))
    }

    fn parse(&mut self, line: &str) -> anyhow::Result<()> {
        match *line.split('\t').collect::<Vec<_>>() {
            ["sent", topic, number, key, began, ended, error] => {
                self.history(topic).sent.push(Sent {
                    number: number.parse()?,
                    key: key.parse()?,
                    began: began.parse()?,
                    ended: ended.parse()?,
                    error: (!error.is_empty()).then(|| error.to_owned()),
                });
            }
            ["handled", topic, number, queue, began, ended, consumer] => {
                let handled = Handled {
                    number: number.parse()?,
                    queue: queue.parse()?,
                    began: began.parse()?,
                    ended: ended.parse()?,
                    consumer: consumer.parse()?,
                };
                let history = self.history(topic);
                let first = history.first_delivery.entry(handled.number);
                let first = first.or_insert(handled.began);
                *first = handled.began.min(*first);
                history.handled.push(handled);
            }
            ["stopped", topic] => self.history(topic).stopped = true,
            _ => anyhow::bail!("unknown record"),
        }
        Ok(())
    }

    fn history(&mut self, topic: &str) -> &mut History {
        self.0.entry(topic.to_owned()).or_default()
    }
}
