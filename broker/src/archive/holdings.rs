//! Retained history that may still exist where the group cannot count it.
//!
//! **Invariant:** history that is only out of reach is listed as unknown.

use rmq_protocol::body::HoldingKind;
use rmq_types::system::is_system_topic;

use super::{
    Archive,
    memory::{has_history, retained_topics},
};
use crate::shared::Tally;

/// What the newest head says about such history.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Unserved {
    /// A replaced log is set aside. Its topics may be unknown here.
    pub(super) has_earlier_log: bool,
    /// A catalogue that was not found had the messages up to this store time.
    pub(super) lost_until: Option<i64>,
}

impl Archive {
    pub(crate) fn add_holdings(&self, tally: &mut Tally<'_>) {
        let unserved = self.reports.unserved();
        let problem = if unserved.has_earlier_log {
            "the archive keeps an earlier log that the group does not serve"
        } else if unserved
            .lost_until
            .is_some_and(|time| self.retains(time, tally))
        {
            "the archive's earlier catalogue was not found"
        } else if self.needs_source(tally) {
            "older messages have not been copied from the source of the restore"
        } else {
            return;
        };
        tally.unknown(HoldingKind::History, problem);
    }

    /// Whether a listed topic has history, and still retains what was stored at `time`.
    fn retains(&self, time: i64, tally: &Tally<'_>) -> bool {
        let shared = &self.shared;
        let age = shared.agreed().age_of(time);
        let topics = retained_topics(&shared.tables, &shared.settings.get());
        topics.iter().any(|(topic, millis)| {
            tally.covers(topic) && age < *millis && has_history(shared, topic, *millis)
        })
    }

    /// Whether the source of the restore may retain messages of a listed topic that is not read from there.
    fn needs_source(&self, tally: &Tally<'_>) -> bool {
        let (shared, settings) = (&self.shared, self.shared.settings.get());
        let origin = self.table.origin();
        if origin.is_none_or(|it| !it.retains || settings.gives_up(&it.place.incarnation)) {
            return false;
        }
        // The source's default retention is not known here.
        let any_age = shared.now().millis();
        let (_, topics) = shared.tables.topics().snapshot();
        topics.iter().any(|it| {
            let topic = it.topic_name.as_str();
            tally.covers(topic)
                && !is_system_topic(topic)
                && !shared.reads_archive(topic)
                && has_history(shared, topic, any_age)
        })
    }
}
