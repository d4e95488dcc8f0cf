//! Java keys that say where data is or what survives a failure, and that this broker accepts only
//! with the values that describe it.
//!
//! Ignoring such a key would start a broker that is empty or less durable than its file says.
//! **Invariant:** the refusal comes before anything is written, and says why and what to do.

use std::path::{Path, PathBuf};

use rmq_config::{
    Pinned,
    java::{EMPTY, OFF},
    pin,
};

/// The one key whose value is compared with another key's.
pub(super) const COMMIT_LOG_KEY: &str = "storePathCommitLog";

/// Checks that the commit log that `value` names is the one below `root`, also through links.
pub(super) fn check_commit_log(value: &str, root: &Path) -> Result<(), String> {
    let place = root.join("commitlog");
    if value.is_empty() || same(Path::new(value), &place) {
        return Ok(());
    }
    let place = place.display();
    Err(format!(
        "{COMMIT_LOG_KEY}: the commit log is read only from {place}, so this broker would start \
         without its messages; move or link the folder to {place} (if there are several folders, \
         move all their files into it) and remove the key"
    ))
}

/// Refuses the store of a DLedger broker, whose log is in `dledger-<id>` instead of `commitlog`.
pub(super) fn check_not_dledger(root: &Path) -> Result<(), String> {
    if root.join(rmq_store::dledger::INCOMPLETE).exists() {
        return Err(format!(
            "storePathRootDir: the conversion into {} has not ended; run `rocketmq migrate convert` again",
            root.display()
        ));
    }
    // A missing or unreadable folder is for the store to create or report.
    let entries = std::fs::read_dir(root).into_iter().flatten().flatten();
    let mut named = entries.filter(|entry| {
        let name = entry.file_name();
        name.as_encoded_bytes().starts_with(b"dledger-")
    });
    match named.find(|entry| entry.path().is_dir()) {
        None => Ok(()),
        Some(entry) => Err(format!(
            "storePathRootDir: {} is a DLedger log, which this broker cannot read; {DLEDGER_WAY}",
            entry.path().display()
        )),
    }
}

/// Refuses a Java store with compacted topics or batch queues, whose messages would go missing.
pub(super) fn check_queue_kinds(root: &Path) -> Result<(), String> {
    for (folder, feature) in [
        ("compaction/compactionLog", "compacted topics"),
        ("batchconsumequeue", "batch consume queues"),
    ] {
        let folder = root.join(folder);
        if std::fs::read_dir(&folder).is_ok_and(|mut topics| topics.next().is_some()) {
            return Err(format!(
                "storePathRootDir: {} holds {feature}, which are not supported; keep this broker on \
                 Java, or delete those topics there and move the folder away",
                folder.display()
            ));
        }
    }
    Ok(())
}

/// Refuses a Java store that has tables or popped messages in RocksDB. Consume queues there are rebuilt from the log.
pub(super) fn check_not_rocksdb(root: &Path) -> Result<(), String> {
    for (folder, what) in [
        ("config/topics", "topics"),
        ("config/subscriptionGroups", "consumer groups"),
        ("config/consumerOffsets", "consumer offsets"),
        ("config/metadata", "topics, groups and offsets"),
        ("config/rdb", "topics, groups and offsets"),
        ("kvStore", "popped messages"),
    ] {
        let folder = root.join(folder);
        if folder.join("CURRENT").exists() {
            return Err(format!(
                "storePathRootDir: {} holds {what}, and {ROCKS}; {ROCKS_WAY}. If the last broker on this \
                 store did not use RocksDB, move that folder away",
                folder.display()
            ));
        }
    }
    Ok(())
}

fn same(a: &Path, b: &Path) -> bool {
    let full = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| PathBuf::from(path));
    if full(a) == full(b) {
        return true;
    }
    match (a.canonicalize(), b.canonicalize()) {
        (Ok(a), Ok(b)) => a == b,
        _ => false,
    }
}

const STAY: &str = "remove the key, or keep this broker on Java";
const ROCKS: &str = "data stored in RocksDB cannot be read";
const ROCKS_WAY: &str = "keep this broker on Java, and take over from it while it runs; `rocketmq migrate check` names the route";
const CONTAINER: &str = "broker containers are not supported";
const CONTAINER_WAY: &str = "run one `rocketmq broker -c FILE` for each broker of the container, \
                             and remove the key";
const DLEDGER_WAY: &str = "convert the stopped leader's store with `rocketmq migrate convert` and remove \
                           the DLedger keys, or start a new group and keep this broker on Java until its \
                           messages are consumed; `rocketmq migrate check` compares the routes";

#[rustfmt::skip]
pub(super) const PINNED: &[Pinned] = &[
    // Several brokers in one process.
    pin("brokerConfigPaths", EMPTY, CONTAINER, CONTAINER_WAY),
    pin("isBrokerContainer", OFF, CONTAINER, CONTAINER_WAY),
    pin("isInBrokerContainer", OFF, CONTAINER, CONTAINER_WAY),
    pin("inBrokerContainer", OFF, CONTAINER, CONTAINER_WAY),
    // What survives a failure.
    pin("enableDLegerCommitLog", OFF, "DLedger brokers are not supported", DLEDGER_WAY),
    pin("duplicationEnable", OFF, "commit log duplication is not supported", STAY),
    pin("enableSlaveActingMaster", OFF, "a replica cannot act as master without an election", STAY),
    pin("cleanFileForciblyEnable", &["true"], "files are deleted before they expire when the disk is nearly full",
        "set diskSpaceCleanForciblyRatio=100 to keep them until it is full, and remove the key"),
    // Where data lies and in which form.
    pin(COMMIT_LOG_KEY, &[], "the log is read only from <storePathRootDir>/commitlog",
        "move or link the folder there and remove the key"),
    pin("storeType", &["default"], ROCKS, ROCKS_WAY),
    pin("configManagerVersion", &["v1"], ROCKS, ROCKS_WAY),
    pin("popConsumerKVServiceEnable", OFF, ROCKS, ROCKS_WAY),
    pin("timerRocksDBEnable", OFF, ROCKS, ROCKS_WAY),
    pin("transRocksDBEnable", OFF, ROCKS, ROCKS_WAY),
    pin("readOnlyCommitLogStorePaths", EMPTY, "only one commit log folder is supported, so these folders would not be read",
        "move their files into <storePathRootDir>/commitlog and remove the key"),
    pin("messageStorePlugIn", EMPTY, "store plug-ins are not supported, so the data that the plug-in manages would be missing",
        "for tiered storage, use the archive (archiveUrl) and a retention for each topic, \
         which does not read what Java has uploaded; remove the key, or keep this broker on Java"),
    pin("enableConsumeQueueExt", OFF, "queue entries that point into consumequeue_ext cannot be read", STAY),
    pin("fetchNamesrvAddrByAddressServer", OFF, "fetching NameServer addresses from an address server is not supported",
        "list the NameServers in namesrvAddr and remove the key"),
];
