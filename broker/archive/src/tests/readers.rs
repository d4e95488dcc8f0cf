//! Reading queues across segments and log objects, and what that costs.

use super::{fixture::*, retaining::*};
use crate::*;

#[test]
fn offsets_times_and_ids_give_the_same_before_and_after_compaction() {
    let storage = Metered::default();
    let mut group = Group::new(&storage, &[("a", 1000), ("b", 1000)]);
    group.load(40);
    for is_compacted in [false, true] {
        group.assert_whole("a");
        let (reader, queue) = (group.reader(), Queue::new("b", 1));
        for sent in group.sent("b", 1) {
            let extents = done(reader.extents(&storage, &queue, sent.queue_offset)).unwrap();
            assert!(done(extents[0].fetch(&storage)).unwrap().contains(sent));
            let by_time = done(reader.offset_at(&storage, &queue, sent.stored_at));
            assert_eq!(by_time, Ok(Some(sent.queue_offset / 2 * 2)));
            let by_id = |offset| done(reader.record_at(&storage, offset)).unwrap();
            assert_eq!(by_id(sent.log_offset).as_ref(), Some(sent));
            assert_eq!(by_id(sent.log_offset + 1), None);
        }
        assert_eq!(done(reader.extents(&storage, &queue, 80)), Ok(Vec::new()));
        let late = done(reader.offset_at(&storage, &queue, group.now + 1));
        assert_eq!(late, Ok(None));
        let usage = done(reader.usage(&storage)).unwrap();
        let usage = usage.get("a").map(|it| (it.messages, it.oldest_at));
        assert_eq!(usage, is_compacted.then_some((39 * 4, 2 * HOUR)));
        let others = read(&reader, &storage, "c", 0).unwrap();
        assert_eq!(others.len(), if is_compacted { 2 } else { 80 });
        group.compact();
    }
}

#[test]
fn one_queue_of_a_thousand_costs_little_more_than_its_size_and_so_does_the_whole() {
    let storage = Metered::default();
    let mut group = Group::new(&storage, &[("a", 1000)]);
    group.retention.sizes = Sizes::default();
    for _ in 0..4 {
        for at in 0..4000 {
            group.send("a", at % 1000, 1024);
        }
        group.upload();
    }
    let plain = group.writer.head().line.stored_bytes();
    group.retention.volume_start = group.end();
    group.compact();
    assert!(group.compacted().stored_bytes() * 10 < plain * 11);

    let reader = group.reader();
    let stored = done(group.reader().queues(&storage)).unwrap()[500].bytes;
    storage.take();
    assert!(read(&reader, &storage, "a", 500).unwrap() == group.sent("a", 500));
    let (requests, fetched) = storage.take();
    assert_eq!(requests, 5);
    assert!(fetched < stored * 3 / 2, "{fetched} for {stored}");
}

#[test]
fn ten_times_the_history_adds_nothing_to_the_head_and_a_few_requests_to_a_read() {
    let storage = Metered::default();
    let mut group = Group::new(&storage, &[("a", 1000)]);
    let costs = [24, 216].map(|hours| {
        group.run(hours);
        storage.take();
        let reader = group.reader();
        let (opening, head) = storage.take();
        assert_eq!(opening, 2);
        done(reader.extents(&storage, &Queue::new("a", 0), 9)).unwrap();
        (head, storage.take().0)
    });
    assert!(costs[1].0 < costs[0].0 * 3 / 2, "{costs:?}");
    assert!(costs[1].1 <= costs[0].1 + 8, "{costs:?}");
    group.assert_whole("a");
}

#[test]
fn the_cache_keeps_the_indexes_that_were_used_last_within_its_size() {
    let cache = IndexCache::new(3500);
    for at in 0..10 {
        cache.put("key", at, std::sync::Arc::new(at), 1000);
        assert!(cache.get::<u64>("key", 0).is_some());
    }
    let kept = (0..10).filter(|at| cache.get::<u64>("key", *at).is_some());
    assert_eq!(kept.collect::<Vec<_>>(), [0, 8, 9]);
    assert!(cache.bytes() <= 3500);
}

#[test]
fn a_flipped_bit_in_a_segment_is_an_error_and_one_in_a_node_is_mended_by_its_copy() {
    let storage = Metered::default();
    let mut group = Group::new(&storage, &[("a", 1000)]);
    group.load(3);
    group.compact();
    for (ending, is_mended) in [(".seg", false), (".node", true)] {
        let key = keys(&storage.memory, ending).remove(0);
        let length = storage.memory.objects()[&key].len();
        for at in 4..length {
            storage.flip(&key, at);
            let segment = done(group.reader().segment_from(&storage, 0)).unwrap();
            assert_eq!(segment.unwrap().lost.is_empty(), is_mended, "{at}");
            match read(&group.reader(), &storage, "a", 0) {
                Ok(records) => assert!(records == group.sent("a", 0)),
                Err(error) => assert!(!is_mended && error.reason() == "DamagedObject"),
            }
            storage.flip(&key, at);
        }
    }
}
