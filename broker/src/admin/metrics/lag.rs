//! How far each group is behind in each topic, for the page.
//!
//! **Invariant:** a group that does not share messages (broadcasting) has no series, since its
//! members keep their own progress; neither has one that was deleted, nor what is left of a
//! subscription that was given up. Topic by topic: no table is copied whole, nor locked for long.

use std::collections::{BTreeSet, HashMap};

use rmq_protocol::body::MessageModel;
use rmq_types::{light::is_light, pop::popped_topic};

use super::super::progress::summed_lag;
use crate::{
    features::Features,
    lite,
    metadata::QueueProgress,
    metrics::{Generation, StoreTimes},
    shared::session::Subscribed,
};

/// One group in one topic.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Lag {
    /// The topic.
    pub(crate) topic: Box<str>,
    /// The group.
    pub(crate) group: Box<str>,
    /// Messages not yet committed.
    pub(crate) behind: i64,
    /// Age of the oldest of them in ms.
    pub(crate) behind_millis: i64,
    /// Messages that were given out and not yet committed.
    pub(crate) inflight: i64,
    /// Messages not yet given out.
    pub(crate) ready: i64,
    /// Age of the oldest of them in ms.
    pub(crate) ready_millis: i64,
}

/// Of every group that has progress or is online.
pub(crate) fn all(features: &Features) -> Vec<Lag> {
    let online: HashMap<String, Subscribed> =
        features.shared.sessions.consumers().subscribed().collect();
    let mut times = features.shared.stats.store_times.lock();
    times.begin_scrape(Generation {
        topic_deletions: features.shared.store.deletions(),
        epoch: features.shared.role.member().map(|it| it.epoch()),
    });
    let mut lags = Vec::new();
    let mut seen: BTreeSet<(Box<str>, Box<str>)> = BTreeSet::new();
    for config in features.shared.tables.groups().snapshot().1 {
        let (group, sums) = (
            &*config.group_name,
            lite::sums(&features.shared.tables, &config),
        );
        for topic in sums.filter(|it| features.shared.tables.topic(it).is_ok()) {
            let lag = summed_lag(features, topic, group);
            lags.extend(lag.map(|lag| of_lite_topics(topic, group, lag)));
            seen.insert((topic.into(), group.into()));
        }
    }
    for topic in features.shared.tables.offsets().topics() {
        if !features.shared.tables.topics().contains(&topic) {
            continue;
        }
        for (group, queues) in features.shared.tables.offsets().progress_in(&topic) {
            let wanted = match online.get(&*group) {
                Some(of) => {
                    of.model != MessageModel::Broadcasting
                        && (of.topics.is_empty()
                            || of.topics.contains(&*topic)
                            || is_light(popped_topic(&topic, &group))
                            || of.topics.contains(popped_topic(&topic, &group)))
                }
                None => features.shared.tables.groups().contains(&group),
            };
            if wanted && seen.insert((topic.clone(), group.clone())) {
                lags.push(of_queues(features, &mut times, &topic, &group, &queues));
            }
        }
    }
    for (group, of) in online {
        if of.model == MessageModel::Broadcasting {
            continue;
        }
        for topic in of.topics {
            let key = (topic.into_boxed_str(), group.clone().into_boxed_str());
            if features.shared.tables.topics().contains(&key.0) && !seen.contains(&key) {
                // As in Java a group that never committed is behind by nothing.
                lags.push(of_queues(features, &mut times, &key.0, &key.1, &[]));
            }
        }
    }
    times.end_scrape();
    lags.sort_by(|one, other| (&one.topic, &one.group).cmp(&(&other.topic, &other.group)));
    lags
}

fn of_lite_topics(parent: &str, group: &str, lag: lite::Lag) -> Lag {
    let ready = lag.messages - lag.in_flight;
    Lag {
        topic: parent.into(),
        group: group.into(),
        behind: lag.messages,
        behind_millis: lag.millis,
        inflight: lag.in_flight,
        ready,
        // An upper bound, since the oldest message may be in flight.
        ready_millis: if ready > 0 { lag.millis } else { 0 },
    }
}

fn of_queues(
    features: &Features,
    times: &mut StoreTimes,
    topic: &str,
    group: &str,
    queues: &[(i32, QueueProgress)],
) -> Lag {
    let shared = &features.shared;
    let mut lag = Lag {
        topic: topic.into(),
        group: group.into(),
        ..Lag::default()
    };
    let popped = features.pops.of_group(topic, group);
    for (queue, progress) in queues {
        let Ok(queue) = u32::try_from(*queue) else {
            continue;
        };
        let Some(end) = shared.store.max_queue_offset(topic, queue) else {
            continue;
        };
        let start = shared.queues().min(topic, queue);
        let place = Place::of(*progress, (start, end));
        let popped = popped.iter().find(|one| one.queue == queue);
        let (inflight, ready) = match popped {
            Some(one) => (one.in_flight, one.ready(progress.committed, end)),
            None => (place.given - place.committed, end - place.given),
        };
        lag.behind += inflight + ready;
        lag.inflight += inflight;
        lag.ready += ready;
        let place = match popped {
            Some(one) => Place {
                given: one.given(place.committed, end),
                ..place
            },
            None => place,
        };
        let mut age = |from: i64| {
            if from >= end {
                return 0;
            }
            let queues = shared.queues();
            let read = || queues.store_time_of(topic, queue, from);
            let oldest = queues.or_earliest(times.get_or_read(topic, (queue, from), read));
            oldest.map_or(0, |at| shared.now().since(at).max(0))
        };
        let behind_millis = age(place.committed);
        lag.behind_millis = lag.behind_millis.max(behind_millis);
        lag.ready_millis = lag.ready_millis.max(if place.given == place.committed {
            behind_millis
        } else {
            age(place.given)
        });
    }
    lag
}

/// Where a group stands in a queue: `committed` ≤ `given` ≤ the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    /// Consumed below this.
    pub(crate) committed: i64,
    /// Given out below this.
    pub(crate) given: i64,
}

impl Place {
    /// What was expired counts as consumed; a commit is also a pull, since the note of pulls does
    /// not live as long as that of commits.
    fn of(progress: QueueProgress, (start, end): (i64, i64)) -> Self {
        let inside = |offset: i64| offset.clamp(start.min(end), end);
        let committed = progress.committed.or(progress.pulled).map_or(end, inside);
        let given = progress.pulled.map_or(committed, inside).max(committed);
        Self { committed, given }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn place(committed: Option<i64>, pulled: Option<i64>) -> (i64, i64) {
        let place = Place::of(QueueProgress { committed, pulled }, (2, 10));
        (place.committed, place.given)
    }

    #[test]
    fn a_place_is_what_was_committed_and_what_was_given_out_since() {
        assert_eq!(place(Some(4), Some(6)), (4, 6));
        // After a restart only commits are known.
        assert_eq!(place(Some(4), None), (4, 4));
        // A group that never committed is behind by nothing, as in Java.
        assert_eq!(place(None, None), (10, 10));
        assert_eq!(place(None, Some(6)), (6, 6));
        // The retention took what it had not read.
        assert_eq!(place(Some(0), Some(0)), (2, 2));
        // A reset put it back behind what it had pulled: that is not in flight.
        assert_eq!(place(Some(9), Some(3)), (9, 9));
    }

    proptest! {
        #[test]
        fn no_figure_is_ever_below_zero(
            committed in proptest::option::of(-5i64..30), pulled in proptest::option::of(-5i64..30),
            start in 0i64..20, length in 0i64..20,
        ) {
            let end = start + length;
            let place = Place::of(QueueProgress { committed, pulled }, (start, end));
            prop_assert!(start <= place.committed);
            prop_assert!(place.committed <= place.given && place.given <= end);
        }
    }
}
