//! The suite `retention`: topics that outlive the volumes, and are read from MinIO.
//!
//! **Invariant:** a message counts as read from the bucket only after every member has deleted its log file.

pub mod aging;
pub mod feed;
mod readers;
mod uses;

use super::Test;
use crate::bucket::Store;
use std::time::Duration;

/// The size of log files in [`super::lab::Lab::manifest`].
const FILE_BYTES: u64 = 1 << 20;
/// Far longer than the volumes keep the log.
pub const LONG: [&str; 2] = ["--retention", "400d"];

/// The longest first: they run side by side.
pub(in crate::suite) const CORE: &[Test] = &[
    (
        "official clients read a topic in order through expiry, a failover, compaction and a short outage",
        Store::Minio,
        |lab| readers::through_faults(lab, Duration::from_secs(10)),
    ),
    (
        "a topic that mqadmin has retained is filtered, searched, retried and dead-lettered from the bucket",
        Store::Minio,
        uses::every_read,
    ),
    (
        "a replaced member copies only the local log, and serves the rest as master and as replica",
        Store::Minio,
        uses::replaced_member,
    ),
];

pub(in crate::suite) const OTHERS: &[Test] = &[(
    "official clients read a topic in order through expiry, a failover, compaction and an outage of a minute",
    Store::Minio,
    |lab| readers::through_faults(lab, Duration::from_mins(1)),
)];
