//! Keeping a topic's history for the grace period after its retention was shortened or lost.
//!
//! Compaction cannot be undone, but a mistyped attribute can, and so can a table of topics that was rebuilt without
//! attributes. Readers follow the new retention at once.
//!
//! **Invariant:** the compactor never gets a shorter retention than the topic has. Nothing is stored: a new master
//! waits again for a topic without a retention, and does not know that another once had a longer one.

use std::collections::BTreeMap;

/// For a topic whose earlier retention is not known.
const UNLIMITED: i64 = i64::MAX / 2;

/// The topics that have a history. A retention of 0 stands for none.
#[derive(Debug, Default)]
pub(super) struct Reprieves(BTreeMap<String, Kept>);

#[derive(Clone, Copy, Debug)]
struct Kept {
    /// What the compactor got.
    given: i64,
    /// What the topic has, and since when.
    asked: (i64, i64),
}

impl Kept {
    const fn is_due(&self, now: i64, grace: i64) -> bool {
        self.asked.0 < self.given && now - self.asked.1 >= grace
    }
}

impl Reprieves {
    /// Whether [`Self::apply`] would lower a retention now.
    pub(super) fn is_due(&self, now: i64, grace: i64) -> bool {
        self.0.values().any(|it| it.is_due(now, grace))
    }

    /// Raises the retentions in `topics`, in milliseconds, for the topics of `history` that are within the grace.
    pub(super) fn apply<'a>(
        &mut self,
        topics: &mut BTreeMap<String, i64>,
        history: impl Iterator<Item = &'a String>,
        (now, grace): (i64, i64),
    ) {
        let before = std::mem::take(&mut self.0);
        for topic in history {
            let asked = topics.get(topic).copied().unwrap_or(0);
            let mut kept = before.get(topic).copied().unwrap_or(Kept {
                given: if asked == 0 { UNLIMITED } else { asked },
                asked: (UNLIMITED, now),
            });
            if kept.asked.0 != asked {
                kept.asked = (asked, now);
                if asked < kept.given {
                    tracing::warn!(
                        topic,
                        "the retention was shortened or removed; after archiveGraceMillis the archive drops \
                         the messages beyond it"
                    );
                }
            }
            if asked > kept.given || kept.is_due(now, grace) {
                kept.given = asked;
            }
            if kept.given > asked {
                topics.insert(topic.clone(), kept.given);
            }
            self.0.insert(topic.clone(), kept);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_longer_retention_counts_at_once_and_a_shorter_or_missing_one_after_the_grace() {
        let (mut reprieves, topic) = (Reprieves::default(), "T".to_owned());
        for (now, asked, given) in [
            (0, None, Some(UNLIMITED)),
            (10, None, None),
            (11, None, None),
            (12, Some(500), Some(500)),
            (13, Some(300), Some(500)),
            (20, Some(200), Some(500)),
            (29, Some(200), Some(500)),
            (30, Some(200), Some(200)),
        ] {
            let mut topics = BTreeMap::from_iter(asked.map(|it| (topic.clone(), it)));
            reprieves.apply(&mut topics, std::iter::once(&topic), (now, 10));
            assert_eq!(topics.get(&topic).copied(), given, "at {now}");
            assert!(!reprieves.is_due(now, 10));
        }
    }
}
