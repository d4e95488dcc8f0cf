//! Flipped and overwritten bytes in the log: found, never served, survived by recovery, and repaired.

use std::{fs, path::Path};

use crate::common::{harm::*, *};
use proptest::prelude::*;
use rmq_store::*;

const BODY: u64 = 90;
const BORN_AT: u64 = 45;
const MAGIC: u64 = 5;

fn remove_derived(root: &Path) {
    for dir in ["consumequeue", "index"] {
        fs::remove_dir_all(root.join(dir)).unwrap();
    }
}

#[test]
fn a_bit_flipped_anywhere_in_a_record_costs_only_that_message_until_it_is_repaired() {
    let (dir, sent) = stopped(9);
    let good = crash_copy(dir.path());
    let (peer, _) = open(good.path());
    for offset in sent[4].offset.get()..sent[4].end.get() {
        let copy = crash_copy(dir.path());
        flip(copy.path(), offset);
        let rebuilt = offset % 2 == 0;
        if rebuilt {
            remove_derived(copy.path());
        }
        let (store, report) = open(copy.path());
        assert_eq!(report.damaged.len(), usize::from(rebuilt), "{offset}");
        assert_eq!(consumed(&store), all_but(9, &[4]), "{offset}");
        assert_eq!(store.damage().ranges, [range_of(&sent[4])], "{offset}");
        repair_all(&store, &peer);
        assert_eq!(consumed(&store), all_but(9, &[]), "{offset}");
        let damage = store.damage();
        assert_eq!((damage.found_total, damage.repaired_total), (1, 1));
    }
}

#[test]
fn a_damaged_first_or_last_record_keeps_its_queue_offset_when_queues_are_rebuilt() {
    let (dir, sent) = stopped(9);
    let good = crash_copy(dir.path());
    let (peer, _) = open(good.path());
    for (index, field) in [0, 8]
        .into_iter()
        .flat_map(|at| [BODY, MAGIC, 27].map(|f| (at, f)))
    {
        let what = format!("message {index}, byte {field}");
        let copy = crash_copy(dir.path());
        flip(copy.path(), sent[index].offset.get() + field);
        remove_derived(copy.path());
        let (store, report) = open(copy.path());
        assert!(!report.may_lack_acknowledged, "{what}");
        assert_eq!(send(&store, 9..10)[0].queue_offset.get(), 9, "{what}");
        assert_eq!(consumed(&store), all_but(10, &[index as i64]), "{what}");
        indexed(&store);
        repair_all(&store, &peer);
        assert_eq!(consumed(&store), all_but(10, &[]), "{what}");
        indexed(&store);
        for key in ["k0", "k8", "k9"] {
            assert_eq!(by_key(&store, "T", key).len(), 1, "{what}, {key}");
        }
        drop(store);
        let (store, report) = open(copy.path());
        assert_eq!(report.damaged, [], "{what}");
        assert_eq!(consumed(&store), all_but(10, &[]), "{what}");
    }
}

#[test]
fn look_ups_by_offset_and_key_refuse_a_damaged_record_and_report_it() {
    let (dir, sent) = stopped(9);
    flip(dir.path(), sent[2].offset.get() + BORN_AT);
    flip(dir.path(), sent[6].offset.get() + BODY);
    let (store, _) = open(dir.path());
    let refused = store.read_at(sent[2].offset).unwrap_err();
    assert_eq!(refused, ReadAtError::Damaged(sent[2].offset));
    assert!(by_key(&store, "T", "k6").is_empty());
    assert_eq!(by_key(&store, "T", "k7").len(), 1);
    assert_eq!(store.damage().ranges, [2, 6].map(|at| range_of(&sent[at])));
}

#[test]
fn a_body_that_imitates_a_damaged_record_is_not_reported_as_damage() {
    let (dir, sent) = stopped(1);
    let mut fake = fs::read(log_file(dir.path(), 0)).unwrap()[..sent[0].bytes as usize].to_vec();
    let inside = sent[0].end.get() + 88;
    fake[28..36].copy_from_slice(&inside.to_be_bytes());
    fake[BODY as usize] ^= 1;
    let (store, _) = open(dir.path());
    put(&store, "T", 0, &fake);
    let refused = store.read_at(at(inside)).unwrap_err();
    assert_eq!(refused, ReadAtError::NoRecord(at(inside)));
    assert!(store.verified_range(at(inside), at(inside + 99)).is_err());
    assert!(!store.has_damage());
}

#[test]
fn the_scrub_finds_damage_in_a_running_store_and_it_is_still_known_after_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path());
    let sent = send(&store, 0..1500);
    store.checkpoint().unwrap();
    assert_eq!((scrub_all(&store), store.has_damage()), (1500, false));
    flip(dir.path(), sent[3].offset.get() + BORN_AT);
    flip(dir.path(), sent[900].offset.get() + 3);
    assert_eq!(scrub_all(&store), 1498);
    assert_eq!(scrub_all(&store), 1498);
    let expected = [3, 900].map(|at| range_of(&sent[at]));
    assert_eq!(store.damage().ranges, expected);
    assert_eq!(store.damage().found_total, 2);
    assert_eq!(consumed(&store), all_but(1500, &[3, 900]));
    drop(store);
    assert_eq!(open(dir.path()).0.damage().ranges, expected);
}

#[test]
fn recent_records_are_verified_too_when_the_load_is_light_or_a_replica_catches_up() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [master, replica] = dirs.each_ref().map(|dir| open(dir.path()).0);
    let sent = send(&master, 0..9);
    master.checkpoint().unwrap();
    flip(dirs[0].path(), sent[2].offset.get() + BORN_AT);
    flip(dirs[0].path(), sent[6].offset.get() + BORN_AT);
    let stopped_at = replicate(&master, &replica);
    assert_eq!(stopped_at, Err(ReadAtError::Damaged(sent[2].offset)));
    assert_eq!(consumed(&master), all_but(9, &[2, 6]));
}

#[test]
fn older_records_that_java_left_behind_the_end_of_a_truncated_log_do_not_come_back() {
    let (old, _) = stopped(9);
    let dir = tempfile::tempdir().unwrap();
    let later = HandClock::at(1_800_000_000_000);
    let listener = std::sync::Arc::new(NoListener);
    let (store, _) = MessageStore::open(options(dir.path()), listener, later).unwrap();
    let end = put(&store, "T", 0, &[1; 200]).end.get();
    store.shutdown().unwrap();
    drop(store);
    let stale = fs::read(log_file(old.path(), 0)).unwrap();
    write_at(&log_file(dir.path(), 0), end, &stale[end as usize..]);
    flip_in(&dir.path().join("checkpoint"), 7);
    let (store, report) = open(dir.path());
    assert_eq!((report.log_end, store.has_damage()), (end, false));
}

#[test]
fn a_scrub_that_resumes_inside_a_record_finds_no_damage() {
    let (dir, sent) = stopped(9);
    let (store, _) = open(dir.path());
    let step = store.scrub(sent[4].offset.advance(7), u64::MAX).unwrap();
    assert_eq!((step.done, step.records), (true, 5));
    assert!(store.scrub(at(u64::MAX), 1).unwrap().done);
    assert!(!store.has_damage());
}

#[test]
fn held_readers_wait_in_front_of_damage_whatever_their_filter_until_it_is_skipped() {
    let (dir, sent) = stopped(9);
    flip(dir.path(), sent[4].offset.get() + MAGIC);
    let (store, _) = open(dir.path());
    store.hold_at_damage(true);
    assert_eq!(consumed(&store), [0, 1, 2, 3]);
    let nothing = ReadRequest {
        filter: &|_| false,
        ..request("T", 0, 0)
    };
    let outcome = store.read_in_memory(&nothing);
    assert_eq!((outcome.status, outcome.next), (ReadStatus::Damaged, 4));
    store.skip_damage(sent[4].offset);
    assert_eq!(consumed(&store), all_but(9, &[4]));
    assert!(store.has_damage());
}

#[test]
fn a_bit_flipped_after_the_checkpoint_does_not_erase_the_records_after_it() {
    for (field, with_checksums, rebooted) in [
        (BODY, true, false),
        (MAGIC, true, false),
        (BORN_AT, true, false),
        (BODY, false, false),
        (3, false, false),
        (BODY, false, true),
    ] {
        let what = format!("byte {field}, checksums: {with_checksums}, rebooted: {rebooted}");
        let dir = tempfile::tempdir().unwrap();
        let (store, _) = open(dir.path());
        let sent = send(&store, 0..9);
        store.flush().unwrap();
        drop(store);
        if !with_checksums {
            fs::remove_dir_all(dir.path().join("checksums")).unwrap();
        }
        if rebooted {
            fs::write(dir.path().join("boot"), "another sync whole\n").unwrap();
        }
        flip(dir.path(), sent[4].offset.get() + field);
        let (store, report) = open(dir.path());
        assert_eq!(report.log_end, sent[8].end.get(), "{what}");
        assert_eq!(store.damage().ranges, [range_of(&sent[4])], "{what}");
        assert_eq!(consumed(&store), all_but(9, &[4]), "{what}");
    }
}

#[test]
fn a_sector_that_a_power_cut_left_unwritten_ends_the_log_and_is_no_damage() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path());
    let sent = send(&store, 0..30);
    drop(store);
    fs::write(dir.path().join("boot"), "another sync whole\n").unwrap();
    write_at(&log_file(dir.path(), 0), 1024, &[0; 512]);
    let (store, report) = open(dir.path());
    let whole = sent.iter().filter(|one| one.end.get() <= 1024).count();
    assert_eq!(consumed(&store), all_but(whole as i64, &[]));
    assert!(report.torn_tail && report.may_lack_acknowledged && !store.has_damage());
}

#[test]
fn a_replica_is_sent_no_damage_and_gets_past_it_once_it_is_discarded() {
    let (dir, sent) = stopped(700);
    let last_of_file = sent.iter().rposition(|one| one.end.get() < FILE).unwrap();
    flip(dir.path(), sent[4].offset.get() + BORN_AT);
    let from = sent[last_of_file].offset.get();
    write_at(
        &log_file(dir.path(), 0),
        from,
        &vec![7; (FILE - from) as usize],
    );
    let other = tempfile::tempdir().unwrap();
    let (master, replica) = (open(dir.path()).0, open(other.path()).0);
    for index in [4, last_of_file] {
        let start = sent[index].offset;
        assert_eq!(
            replicate(&master, &replica),
            Err(ReadAtError::Damaged(start))
        );
        assert_eq!(replica.log_bounds().end, start);
        let copy = master.verified_range(start, sent[index].end);
        assert_eq!(copy, Err(ReadAtError::Damaged(start)));
        master.discard_damage(start).unwrap();
    }
    replicate(&master, &replica).unwrap();
    for store in [&master, &replica] {
        assert_eq!(consumed(store), all_but(700, &[4, last_of_file as i64]));
        scrub_all(store);
        assert!(!store.has_damage());
    }
    let [one, two] = [&dir, &other].map(|dir| fs::read(log_file(dir.path(), 0)).unwrap());
    assert!(one == two);
}

#[test]
fn a_repair_takes_only_the_record_that_stood_there() {
    let (dir, sent) = stopped(9);
    let log = fs::read(log_file(dir.path(), 0)).unwrap();
    let bytes = |one: &Appended| log[one.offset.get() as usize..one.end.get() as usize].to_vec();
    flip(dir.path(), sent[4].offset.get() + BODY);
    let (store, _) = open(dir.path());
    scrub_all(&store);
    let good = bytes(&sent[4]);
    let flipped = |field: u64| {
        let mut copy = good.clone();
        copy[field as usize] ^= 2;
        copy
    };
    let short = good[..50].to_vec();
    for bad in [
        flipped(BODY),
        flipped(BORN_AT),
        bytes(&sent[5]),
        short,
        vec![],
    ] {
        let refused = store.repair(sent[4].offset, &bad);
        assert!(matches!(refused, Err(RepairError::BadCopy(_))));
    }
    let sound = store.repair(sent[5].offset, &bytes(&sent[5]));
    assert!(matches!(sound, Err(RepairError::NotDamaged(_))));
    store.repair(sent[4].offset, &good).unwrap();
    assert!(fs::read(log_file(dir.path(), 0)).unwrap() == log);
}

#[test]
fn a_damaged_checksum_file_hides_no_message() {
    let (dir, _) = stopped(200);
    let name = "checksums/00000000000000000000";
    let len = fs::metadata(dir.path().join(name)).unwrap().len();
    let noise = (0..len).map(|at| (at.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 29) as u8);
    let noise: Vec<u8> = noise.collect();
    for case in 0..10 {
        let copy = crash_copy(dir.path());
        match case {
            8 => fs::write(copy.path().join(name), &noise).unwrap(),
            9 => resize(&copy.path().join(name), 13),
            _ => flip_in(&copy.path().join(name), case),
        }
        let (store, report) = open(copy.path());
        assert_eq!(consumed(&store), all_but(200, &[]), "{case}");
        assert_eq!((scrub_all(&store), report.lost), (200, vec![]), "{case}");
    }
}

#[test]
fn records_without_checksums_stay_valid_and_get_them_from_the_scrub() {
    let (dir, sent) = stopped(9);
    fs::remove_dir_all(dir.path().join("checksums")).unwrap();
    assert_eq!(verify_folder(dir.path(), |_, _| {}).unwrap().body_only, 9);
    let (store, _) = open(dir.path());
    assert_eq!(consumed(&store), all_but(9, &[]));
    scrub_all(&store);
    flip(dir.path(), sent[4].offset.get() + BORN_AT);
    assert_eq!(consumed(&store), all_but(9, &[4]));
}

#[test]
fn checksums_of_records_that_another_program_replaced_are_dropped_and_the_others_kept() {
    let (dir, sent) = stopped(9);
    let stale = crash_copy(dir.path());
    let (store, _) = open_with(StoreOptions {
        store_host: "127.0.0.2:10911".parse().unwrap(),
        ..options(dir.path())
    });
    store.cut(sent[5].offset).unwrap();
    send(&store, 5..8);
    store.shutdown().unwrap();
    drop(store);
    // Java updates its own part of the checkpoint and none of our files.
    for name in ["checksums/00000000000000000000", "queuetails"] {
        fs::copy(stale.path().join(name), dir.path().join(name)).unwrap();
    }
    flip_in(&dir.path().join("checkpoint"), 7);
    flip(dir.path(), sent[1].offset.get() + BORN_AT);
    let offline = verify_folder(dir.path(), |_, _| {}).unwrap();
    assert_eq!(offline.damaged, [range_of(&sent[1])]);
    let (store, report) = open(dir.path());
    assert_eq!(report.lost, []);
    assert_eq!(consumed(&store), all_but(8, &[1]));
}

#[test]
fn a_truncation_takes_damage_and_checksums_with_it() {
    let (dir, sent) = stopped(9);
    flip(dir.path(), sent[3].offset.get() + MAGIC);
    flip(dir.path(), sent[6].offset.get() + BODY);
    let (store, _) = open(dir.path());
    scrub_all(&store);
    store.cut(sent[4].offset).unwrap();
    put(&store, "U", 0, &[1; 400]);
    send(&store, 4..6);
    assert_eq!(scrub_all(&store), 6);
    assert_eq!(store.damage().ranges, [range_of(&sent[3])]);
    drop(store);
    let (store, report) = open(dir.path());
    assert_eq!((report.lost, consumed(&store)), (vec![], all_but(6, &[3])));
}

#[test]
fn the_offline_check_reports_damage_and_loss_and_changes_nothing() {
    let (dir, sent) = stopped(2000);
    let mut last = (0, 0);
    let report = verify_folder(dir.path(), |done, total| last = (done, total)).unwrap();
    let end = sent[1999].end;
    assert!(report.is_sound() && report.clean);
    assert_eq!(
        (report.records, report.body_only, report.log_end),
        (2000, 0, end)
    );
    assert_eq!(last, (end.get(), end.get()));
    flip(dir.path(), sent[7].offset.get() + BORN_AT);
    fs::remove_file(log_file(dir.path(), FILE)).unwrap();
    let names = || fs::read_dir(dir.path()).unwrap().count();
    let before = (names(), fs::read(dir.path().join("checkpoint")).unwrap());
    let report = verify_folder(dir.path(), |_, _| {}).unwrap();
    assert_eq!(report.damaged, [range_of(&sent[7])]);
    assert_eq!(report.lost, [DamagedRange::from(FILE..2 * FILE)]);
    assert!(before == (names(), fs::read(dir.path().join("checkpoint")).unwrap()));
    let _open = open(dir.path());
    let refused = verify_folder(dir.path(), |_, _| {});
    assert!(matches!(refused, Err(OpenError::InUse(_))));
    assert!(verify_folder(&dir.path().join("index"), |_, _| {}).is_err());
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: rmq_testing::effort(8, 24),
        failure_persistence: None,
        rng_seed: proptest::test_runner::RngSeed::Fixed(18),
        ..ProptestConfig::default()
    })]

    #[test]
    fn any_overwritten_ranges_cost_exactly_the_records_they_touch_and_are_repaired(
        harms in proptest::collection::vec((0u64..FILE + 9_000, 1usize..700, any::<u8>()), 1..5),
        rebuilt: bool,
    ) {
        let (dir, sent) = stopped(700);
        let good = crash_copy(dir.path());
        for (offset, len, byte) in harms {
            let len = len.min((FILE - offset % FILE) as usize);
            write_at(&log_file(dir.path(), offset), offset % FILE, &vec![byte; len]);
        }
        let log = |root| [0, FILE].map(|base| fs::read(log_file(root, base)).unwrap()).concat();
        let (now, was) = (log(dir.path()), log(good.path()));
        let intact = sent.iter().filter(|one| {
            let range = one.offset.get() as usize..one.end.get() as usize;
            now[range.clone()] == was[range]
        });
        let intact: Vec<i64> = intact.map(|one| one.queue_offset.get() as i64).collect();
        if rebuilt {
            remove_derived(dir.path());
        }
        let offline = verify_folder(dir.path(), |_, _| {}).unwrap();
        let (store, _) = open(dir.path());
        prop_assert_eq!(consumed(&store), intact);
        scrub_all(&store);
        prop_assert_eq!(store.damage().ranges, offline.damaged);
        repair_all(&store, &open(good.path()).0);
        prop_assert_eq!(consumed(&store), all_but(700, &[]));
        prop_assert_eq!(scrub_all(&store), 700);
    }

    #[test]
    fn no_noise_in_the_files_beside_the_log_panics_or_costs_a_message(
        name in proptest::sample::select(&[
            "checkpoint", "queuetails", "damage", "checksums/00000000000000000000",
            "truncated/00000000000000000001",
        ][..]),
        noise in proptest::collection::vec(any::<u8>(), 64..300),
    ) {
        let (dir, _) = stopped(9);
        fs::create_dir(dir.path().join("truncated")).unwrap();
        fs::write(dir.path().join(name), noise).unwrap();
        prop_assert_eq!(verify_folder(dir.path(), |_, _| {}).unwrap().records, 9);
        let (store, _) = open(dir.path());
        prop_assert_eq!(consumed(&store), all_but(9, &[]));
        prop_assert_eq!(store.saved_tails(), []);
        prop_assert!(store.read_saved(1, 0, 100).unwrap_or_default().is_empty());
    }
}
