//! For how long something has kept happening.
//!
//! **Invariant:** an episode lasts from its first event to its latest, so a single event never grows into a long one.

use rmq_types::Timestamp;

/// Clients repeat a heartbeat or a long poll within 30 s.
pub(crate) const PAUSE_MILLIS_MAX: i64 = 45_000;

/// Events without a long pause between them, by the steady clock.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Episode(Option<(Timestamp, Timestamp)>);

impl Episode {
    pub(crate) fn note(&mut self, now: Timestamp) {
        let ongoing = self.0.filter(|_| self.millis(now).is_some());
        self.0 = Some((ongoing.map_or(now, |(first, _)| first), now));
    }

    /// Its length, unless it is over.
    pub(crate) fn millis(self, now: Timestamp) -> Option<i64> {
        let (first, latest) = self.0?;
        (now.since(latest) <= PAUSE_MILLIS_MAX).then(|| latest.since(first))
    }
}
