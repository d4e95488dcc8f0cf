//! The kinds of traffic: what each topic's producers send, and how its consumer group reads.
//!
//! **Invariant:** pure. A label is unique within its topic, and says what the clients do with its message:
//! `FATE ROUND + DELAY - NUMBER`, without the spaces.

use super::ledger::ROLLED_BACK;
use crate::suite::fixtures::jobs::Library;
use std::time::Duration;

/// Listeners fail the first attempt at a message whose label begins with this.
const FAILS_ONCE: &str = "once";
/// Listeners fail every attempt at such a message.
const FAILS_ALWAYS: &str = "never";
const PLAIN: &str = "plain";
/// The seconds of the first delay levels.
const LEVELS: [u64; 4] = [1, 5, 10, 30];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Some are retried, and some become dead letters.
    Failing,
    /// The same in batches.
    Batch,
    Ordered,
    DelayLevel,
    Timer,
    Transaction,
    /// Each round has a new lite topic, and the old ones expire.
    Lite,
    /// Of a topic and a group that are deleted afterwards.
    Visit,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Stream {
    pub(super) topic: String,
    pub(super) group: String,
    pub(super) library: Library,
    pub(super) kind: Kind,
}

impl Stream {
    /// Those that last for the whole run. The first has the example's own topic and group.
    pub(super) fn lasting() -> Vec<Self> {
        let stream = |topic: &str, group: &str, library, kind| Self {
            topic: topic.to_owned(),
            group: group.to_owned(),
            library,
            kind,
        };
        vec![
            stream("orders", "billing", Library::Java, Kind::Failing),
            stream("events", "audit", Library::Grpc, Kind::Failing),
            stream("parcels", "shipping", Library::Java, Kind::Batch),
            stream("postings", "ledger", Library::Grpc, Kind::Ordered),
            stream("changes", "mirror", Library::Java, Kind::Ordered),
            stream("deadlines", "dunning", Library::Grpc, Kind::Timer),
            stream("reminders", "mail", Library::Java, Kind::Timer),
            stream("transfers", "bank", Library::Grpc, Kind::Transaction),
            stream("payments", "receipts", Library::Java, Kind::Transaction),
            stream("chats", "agents", Library::Grpc, Kind::Lite),
            stream("checks", "review", Library::Java, Kind::DelayLevel),
        ]
    }

    pub(super) fn visit(round: usize) -> Self {
        Self {
            topic: format!("visit-{round}"),
            group: format!("visitors-{round}"),
            library: [Library::Java, Library::Grpc][round % 2],
            kind: Kind::Visit,
        }
    }

    /// The name of its producers' job, and so of their producer group.
    pub(super) fn producer(&self) -> String {
        format!("{}-producer", self.topic)
    }

    pub(super) fn has_dead_letters(&self) -> bool {
        matches!(self.kind, Kind::Failing | Kind::Batch)
    }

    /// The options of `topic create`.
    pub(super) fn topic_options(&self) -> &'static str {
        match self.kind {
            // As the example has it.
            Kind::Failing => "",
            Kind::Batch | Kind::Visit => "-q 2",
            Kind::Ordered => "-q 2 --fifo",
            Kind::DelayLevel | Kind::Timer => "-q 2 -a message.type=DELAY",
            Kind::Transaction => "-q 2 -a message.type=TRANSACTION",
            Kind::Lite => "-q 2 --lite --lite-expiry 10m",
        }
    }

    /// The options of `group create`.
    pub(super) fn group_options(&self) -> String {
        match self.kind {
            Kind::Failing => "--retries 4 --retry-delays 1s".to_owned(),
            Kind::Batch => "--retries 1 --mode pop".to_owned(),
            Kind::Ordered => "--ordered true".to_owned(),
            Kind::Lite => format!("--lite-parent {} --lite-wildcard true", self.topic),
            Kind::DelayLevel | Kind::Timer | Kind::Transaction | Kind::Visit => String::new(),
        }
    }

    /// The kind of its consumers' job.
    pub(super) fn consumer(&self) -> &'static str {
        match self.kind {
            Kind::Batch => "pop",
            Kind::Ordered => "orderly",
            Kind::Lite => "wildcard",
            _ => "push",
        }
    }

    pub(super) fn consumer_options(&self) -> String {
        // If Java's client cannot return a failed message, it sends a copy whose delay grows with the attempts, up to
        // two hours. A run could not tell that wait from a loss.
        let attempts = if self.kind == Kind::Failing {
            "attempts=3"
        } else {
            ""
        };
        format!("declines={FAILS_ONCE} fails={FAILS_ALWAYS} {attempts}")
    }

    /// The options of a round's producer. Only timers use `delay`.
    pub(super) fn send_options(&self, round: usize, delay: Duration) -> String {
        let level = round % LEVELS.len();
        let seconds = match self.kind {
            Kind::DelayLevel => LEVELS[level],
            Kind::Timer => delay.as_secs(),
            _ => 0,
        };
        let option = match self.kind {
            Kind::Failing | Kind::Visit => String::new(),
            Kind::Batch => "batch".to_owned(),
            Kind::Ordered => "ordered".to_owned(),
            Kind::DelayLevel => format!("level={}", level + 1),
            Kind::Timer => format!("delay={seconds}"),
            Kind::Transaction => "transaction".to_owned(),
            Kind::Lite => format!("lite=chat-{round}"),
        };
        let rare: &[&str] = match self.kind {
            Kind::Failing | Kind::Batch => &[FAILS_ONCE, FAILS_ALWAYS],
            Kind::Transaction => &[ROLLED_BACK, "open"],
            _ => &[],
        };
        let fates = rare.iter().chain(&[PLAIN; 8]);
        let labels: Vec<String> = fates.map(|it| format!("{it}{round}+{seconds}-")).collect();
        format!("labels={} {option}", labels.join(","))
    }
}

/// How long after its acknowledgement the message with this label is due.
pub(super) fn delay_of(label: &str) -> Duration {
    let seconds = label
        .split(['+', '-'])
        .nth(1)
        .and_then(|it| it.parse().ok());
    Duration::from_secs(seconds.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_has_the_delay_that_its_producer_is_given() {
        let options = |kind| {
            let stream = Stream::lasting().into_iter().find(|it| it.kind == kind);
            stream.unwrap().send_options(7, Duration::from_secs(95))
        };
        assert!(options(Kind::Timer).ends_with(",plain7+95- delay=95"));
        assert!(options(Kind::DelayLevel).ends_with(",plain7+30- level=4"));
        assert_eq!(delay_of("plain7+95-12"), Duration::from_secs(95));
    }
}
