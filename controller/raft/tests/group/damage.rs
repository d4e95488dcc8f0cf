//! Files that are damaged, and files as a crash leaves them.

use std::path::Path;

use redb::{ReadableDatabase, ReadableTable, TableDefinition};
use rmq_net::{Client, ClientOptions};
use rmq_raft::Node;
use rmq_testing::eventually;
use serde_json::Value;

use crate::rig::{Rig, apply_id, next_id};

const LOG: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("log");
const META: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("meta");

/// Every value in the file.
fn content(file: &Path) -> Vec<Vec<u8>> {
    let db = redb::Database::open(file).unwrap();
    let read = db.begin_read().unwrap();
    let log = read.open_table(LOG).unwrap();
    let meta = read.open_table(META).unwrap();
    let entries = log.iter().unwrap().map(|it| it.unwrap().1.value().to_vec());
    let keys = meta
        .iter()
        .unwrap()
        .map(|it| it.unwrap().1.value().to_vec());
    entries.chain(keys).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flipped_bit_either_changes_nothing_or_keeps_the_controller_out() {
    let mut rig = Rig::new(1);
    rig.start_all();
    for id in 1..=3 {
        rig.propose(apply_id("flipped", id)).await;
    }
    rig.stop(0).await;
    let file = rig.file(0);
    let intact = std::fs::read(&file).unwrap();
    let expected = content(&file);
    let windows = intact.windows(7).enumerate();
    let names = windows.filter_map(|(at, bytes)| (bytes == b"flipped").then_some(at));
    // The header of the file, with its two commit slots.
    let header = (0..32).chain((64..320).step_by(16));
    let open = || Node::open(rig.options(0), Client::new(ClientOptions::default()));
    let mut refusals = 0;
    for at in names.chain(header) {
        let mut damaged = intact.clone();
        damaged[at] ^= 1;
        std::fs::write(&file, damaged).unwrap();
        match open().map(drop) {
            Ok(()) => assert_eq!(content(&file), expected, "byte {at} changed the state"),
            Err(error) => {
                let text = error.to_string();
                assert!(text.contains("is damaged"), "byte {at}: {text}");
                assert!(text.contains("empty"), "byte {at}: {text}");
                assert!(open().is_err(), "byte {at} is accepted at the next start");
                refusals += 1;
            }
        }
    }
    assert!(refusals >= 3, "{refusals}");
}

/// The index of the log id at `pointer` in the value of `key`.
fn index(db: &redb::Database, key: &str, pointer: &str) -> Option<u64> {
    let read = db.begin_read().unwrap();
    let value = read.open_table(META).ok()?.get(key).unwrap()?;
    let value: Value = serde_json::from_slice(value.value()).unwrap();
    value.pointer(pointer)?.as_u64()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crash_while_a_snapshot_is_installed_leaves_the_snapshot_or_the_entries() {
    let mut rig = Rig::new(3);
    rig.snapshot_after = 10;
    rig.start_all();
    for id in 1..=30 {
        rig.propose(apply_id("a", id)).await;
    }
    let leader = rig.leader().await;
    eventually("the leader has purged entries", async || {
        rig.node(leader).log_range().1 > 10
    })
    .await;
    let follower = (leader + 1) % 3;
    let scratch = tempfile::NamedTempFile::new().unwrap();
    // The two writes race, so one installation could pass by luck.
    for _ in 0..3 {
        rig.stop(follower).await;
        rig.empty_disk(follower);
        *rig.faults[follower].crash_images.lock() = Some(Vec::new());
        rig.start(follower);
        eventually("it has installed the snapshot", async || {
            let node = rig.node(follower);
            next_id(node, "a") == 31 && node.log_range().1 > 10
        })
        .await;
        let images = rig.faults[follower].crash_images.lock().take().unwrap();
        for image in images {
            std::fs::write(scratch.path(), image).unwrap();
            let db = redb::Database::open(scratch.path()).unwrap();
            let purged = index(&db, "purged", "/index");
            let snapshot = index(&db, "snapshot-meta", "/last_log_id/index");
            assert!(purged <= snapshot, "{purged:?} is purged; {snapshot:?}");
        }
    }
}
