//! The format of a log object.

use proptest::prelude::*;

use super::fixture::*;
use crate::{object::encode, *};

fn sample() -> Vec<u8> {
    let mut log = Vec::new();
    for (time, topic) in (1..).zip(["b", "a", "half", "b", "a"].repeat(3)) {
        push(&mut log, (topic, time % 2), b"body", time.into());
    }
    log
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(rmq_testing::effort(12, 32)))]

    #[test]
    fn any_log_comes_back_byte_for_byte(
        records in prop::collection::vec((0..3_usize, 0..4, prop::collection::vec(any::<u8>(), 0..300), any::<i64>()), 1..40),
    ) {
        let mut log = Vec::new();
        for (topic, queue, body, time) in &records {
            push(&mut log, (["a", "b", "half"][*topic], *queue), body, *time);
        }
        let object = Object::parse("key", encode(0, &log, 7, &[]).unwrap().bytes).unwrap();
        prop_assert_eq!(object.previous(), 7);
        prop_assert_eq!(object.log(0..u64::MAX).unwrap(), log);
        let found = object.records_of("a", 0..u64::MAX).unwrap();
        prop_assert_eq!(found.len(), records.iter().filter(|it| it.0 == 0).count());
        prop_assert!(found.is_sorted());
    }
}

#[test]
fn a_log_of_many_blocks_comes_back_and_a_topic_needs_only_its_own_blocks() {
    let mut log = Vec::new();
    for time in 1..1500 {
        push(
            &mut log,
            (["a", "z"][time as usize % 2], 0),
            &[time as u8; 400],
            time,
        );
    }
    let mut bytes = encode(0, &log, 0, &[]).unwrap().bytes.to_vec();
    assert!(bytes.len() < log.len() / 4);
    assert!(
        Object::parse("key", bytes.clone().into())
            .unwrap()
            .log(0..u64::MAX)
            .unwrap()
            == log
    );
    bytes[5] ^= 1;
    let object = Object::parse("key", bytes.into()).unwrap();
    assert!(object.log(0..u64::MAX).is_err());
    assert_eq!(object.records_of("z", 0..u64::MAX).unwrap().len(), 750);
}

#[test]
fn no_flipped_bit_and_no_truncation_goes_unnoticed() {
    let good = encode(0, &sample(), 0, &[]).unwrap().bytes;
    let read = |bytes: Vec<u8>| Object::parse("key", bytes.into())?.log(0..u64::MAX);
    for at in 0..good.len() {
        let mut flipped = good.to_vec();
        flipped[at] ^= 1 << (at % 8);
        for bytes in [flipped, good[..at].to_vec()] {
            assert!(
                matches!(read(bytes), Err(ArchiveError::Damaged { .. })),
                "{at}"
            );
        }
    }
}

#[test]
fn an_object_ends_before_a_record_that_is_incomplete_damaged_or_misplaced() {
    let mut log = sample();
    let length = |from, log: &[u8]| encode(from, log, 0, &[]).map(|it| it.length);
    assert_eq!(length(0, &log[..150]), Ok(96));
    assert_eq!(length(0, &log[..50]), Err(ArchiveError::Incomplete(96)));
    assert_eq!(length(1, &log), Err(ArchiveError::Unsound(1)));
    log[96 + 89] ^= 1;
    assert_eq!(length(0, &log), Ok(96));
    assert_eq!(length(96, &log[96..]), Err(ArchiveError::Unsound(96)));
}

#[test]
fn a_later_format_is_refused_by_name_and_not_taken_for_damage() {
    let mut bytes = [*b"RMQD", 3_u32.to_be_bytes()].concat();
    bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
    let error = Head::parse("key", &bytes).unwrap_err();
    assert_eq!(
        error,
        ArchiveError::NewerFormat {
            key: "key".into(),
            version: 3
        }
    );
}
