//! What keeps the tests' brokers independent of their host: of its cores, limits, file systems and load.

use std::{
    fs::{File, TryLockError},
    path::Path,
};

use rmq_testing::{Variant, eventually};
use rustix::process::{Resource, getrlimit, setrlimit};
use tempfile::TempDir;

/// Small files; nobody is refused because the host stood still for some seconds.
const SMALL: &str = "brokerClusterName=c\nbrokerName=b\nbindAddress=127.0.0.1\nbrokerIP1=127.0.0.1\n\
    listenPort=0\nmappedFileSizeCommitLog=4194304\nmappedFileSizeConsumeQueue=20000\n\
    maxHashSlotNum=1000\nmaxIndexNum=4000\n\
    diskMaxUsedSpaceRatio=99\ndiskSpaceCleanForciblyRatio=99\ndiskSpaceWarningLevelRatio=99\n\
    waitTimeMillsInAdminBrokerQueue=30000\nsyncFlushTimeout=30000\nosPageCacheBusyTimeOutMills=30000\n\
    waitTimeMillsInSendQueue=30000\n";

/// The first lines of every `broker.conf`, with the variant that the running test draws. Later lines override them.
pub(super) fn base_settings(store: &Path) -> String {
    let variant = Variant::of_this_test();
    println!("this test drew {variant}");
    let drawn = variant.broker_conf();
    format!("{SMALL}{drawn}storePathRootDir={}\n", store.display())
}

/// Does what `rocketmq` does at its start. Under `cargo test`, the brokers of many tests share one process.
pub(super) fn raise_limit_of_open_files() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum.or(limit.current);
    setrlimit(Resource::Nofile, limit).unwrap();
}

pub(super) fn is_held(store: &Path) -> bool {
    let file = File::open(store.join("lock"));
    file.is_ok_and(|file| matches!(file.try_lock(), Err(TryLockError::WouldBlock)))
}

/// Stands for the exit of a stopped broker's process. Until then, work that it began on a blocking thread,
/// such as a checkpoint, holds the store's lock and can write files.
pub(super) async fn released(store: &Path) {
    eventually("the stopped broker releases its folder", async || {
        !is_held(store)
    })
    .await;
}

/// A folder beside the test binary, since the folder for temporary files may live in memory.
pub(super) fn folder_on_disk() -> TempDir {
    let binary = std::env::current_exe().unwrap();
    TempDir::new_in(binary.parent().unwrap()).unwrap()
}
