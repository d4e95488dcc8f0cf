//! Key queries while the index is behind the log.

use std::sync::Arc;

use crate::common::*;
use rmq_store::*;

/// Keeps the thread that builds the index from making progress, as a busy host does.
struct StarvedIndexer(std::thread::ThreadId);

impl FaultHook for StarvedIndexer {
    fn before(&self, action: DiskAction) -> std::io::Result<()> {
        if action == DiskAction::WriteIndex && std::thread::current().id() != self.0 {
            return Err(std::io::ErrorKind::TimedOut.into());
        }
        Ok(())
    }
}

#[test]
fn a_message_is_found_although_the_thread_of_the_index_makes_no_progress() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open_with(StoreOptions {
        faults: Some(Arc::new(StarvedIndexer(std::thread::current().id()))),
        ..options(dir.path())
    });
    store
        .append_one(&message("T", 0, b"1", &keys("k")))
        .unwrap();
    assert_eq!(by_key(&store, "T", "k"), [b"1"]);
}
