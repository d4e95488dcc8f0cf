//! The home of a sharding key, which is a message group or a lite topic.
//!
//! **Invariant:** chooses the queue that Java's proxy chooses: Guava's consistent hash of Java's string hash,
//! over the writable queues in the order of broker name and queue id. Unlike in Java, the queues of a broker
//! group without a master count, so that a failover moves no key.

use rmq_types::{java_hash, limits::QUEUES_MAX};

use crate::body::{PERM_WRITE, TopicRouteData};

/// The position of the key's queue among `queues` writable ones; `None` if there are none.
#[must_use]
pub fn index(key: &str, queues: u32) -> Option<u32> {
    let queues = i32::try_from(queues).ok().filter(|count| *count > 0)?;
    Some(consistent_hash(i64::from(java_hash(key)), queues).unsigned_abs())
}

/// The broker group and queue id that take the key's messages; `None` if the topic has no writable queue.
#[must_use]
pub fn home<'a>(route: &'a TopicRouteData, key: &str) -> Option<(&'a str, i32)> {
    let exists = |name: &str| route.broker_datas.iter().any(|it| it.broker_name == name);
    let mut writable: Vec<_> = (route.queue_datas.iter())
        .filter(|it| it.perm & PERM_WRITE != 0 && exists(&it.broker_name))
        .map(|it| {
            let queues = u32::try_from(it.write_queue_nums).unwrap_or(0);
            (it.broker_name.as_str(), queues.min(QUEUES_MAX))
        })
        .collect();
    if let Some(list) = &route.queue_list {
        writable = list
            .queues
            .iter()
            .map(|it| (it.0.as_str(), *it.1))
            .collect();
    }
    writable.sort_unstable();
    let total = writable
        .iter()
        .fold(0_u32, |sum, it| sum.saturating_add(it.1));
    let mut position = index(key, total)?;
    for (broker, queues) in writable {
        if position < queues {
            return Some((broker, position.cast_signed()));
        }
        position -= queues;
    }
    None
}

/// `Hashing.consistentHash` of Guava.
fn consistent_hash(input: i64, buckets: i32) -> i32 {
    let mut state = input;
    let mut candidate = 0_i32;
    loop {
        state = state
            .wrapping_mul(2_862_933_555_777_941_757)
            .wrapping_add(1);
        let step = (state.cast_unsigned() >> 33) as i32;
        let random = (f64::from(step) + 1.0) / f64::from(1_u32 << 31);
        // A quotient beyond 32 bits becomes their greatest number, as in Java.
        let next = (f64::from(candidate + 1) / random) as i32;
        if !(0..buckets).contains(&next) {
            return candidate;
        }
        candidate = next;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_moves_only_to_queues_that_are_new() {
        for key in ["", "a", "session-1", "主题"] {
            let mut last = 0;
            for queues in 1..200 {
                let now = index(key, queues).unwrap();
                assert!(now == last || now == queues - 1, "{key} {queues}");
                last = now;
            }
        }
    }

    #[test]
    fn a_home_is_counted_over_writable_queues_in_the_order_of_broker_names() {
        let route = br#"{"brokerDatas":[{"brokerName":"a"},{"brokerName":"b"},{"brokerName":"c"}],
            "queueDatas":[{"brokerName":"c","perm":6,"writeQueueNums":3},
            {"brokerName":"b","perm":4,"writeQueueNums":9},{"brokerName":"a","perm":6,"writeQueueNums":1}]}"#;
        let route = TopicRouteData::from_json(route).unwrap();
        let queues = [("a", 0), ("c", 0), ("c", 1), ("c", 2)];
        for key in (0..50).map(|number| format!("key-{number}")) {
            let expected = queues[index(&key, 4).unwrap() as usize];
            assert_eq!(home(&route, &key), Some(expected));
        }
        assert_eq!(home(&TopicRouteData::default(), "key"), None);
    }
}
