//! Clusters that archive to real stores, lose every volume, and are restored.
//!
//! **Invariant:** every test has a bucket of its own, and a restored cluster is given nothing but that bucket.

mod disaster;
pub mod lab;
pub mod lone;
mod problems;
mod restores;
pub mod retention;
mod site;
mod standby;
mod tools;

use super::unnoticed::Applications;
use crate::bucket::Store;
use crate::suite::{Case, Chosen};
use lab::Lab;

type Test = (&'static str, Store, fn(&Lab) -> anyhow::Result<String>);

/// The longest first: they run side by side.
pub(super) const CORE: &[Test] = &[
    (
        "every type of message comes back after bucket outages, a failover and the loss of all volumes",
        Store::Minio,
        |lab| disaster::every_type(lab, Applications::start_java5),
    ),
    (
        "wrong credentials, a denied write and a missing bucket are named, and sends go on",
        Store::Minio,
        problems::named,
    ),
    (
        "one archive is restored twice, and a restored cluster is restored again",
        Store::Minio,
        restores::twice_and_again,
    ),
    (
        "a restore to a time gives the messages, topics and offsets of that time",
        Store::Folder,
        restores::to_a_time,
    ),
    (
        "a store that ignores conditions on writes restores what was written with lost responses",
        Store::Garage,
        restores::after_lost_responses,
    ),
    (
        "a group that is lost under load keeps all that was acknowledged within the reported window",
        Store::Minio,
        restores::under_load,
    ),
    (
        "users come back with their key, and are named without it",
        Store::Folder,
        restores::users,
    ),
    (
        "a planned promotion of a standby loses nothing",
        Store::Minio,
        standby::planned,
    ),
    (
        "a standby without a seal is promoted only by force, also while the bucket is away",
        Store::Minio,
        standby::forced,
    ),
    (
        "a damaged object is named by verify, and restored around only on request",
        Store::Folder,
        problems::damaged,
    ),
    (
        "a replay brings back a time range of a deleted topic, once and in order",
        Store::Folder,
        tools::replay,
    ),
    (
        "the manual's restore drill passes as it is written",
        Store::Folder,
        tools::drill,
    ),
];

pub(super) const OTHERS: &[Test] = &[
    (
        "the messages and offsets of all official clients come back from Garage",
        Store::Garage,
        |lab| disaster::every_type(lab, Applications::start),
    ),
    (
        "a Java broker serves a folder that was restored from the archive",
        Store::Minio,
        tools::opened_by_java,
    ),
    (
        "a broker is restored from Azure Blob Storage",
        Store::Azurite,
        restores::once,
    ),
    (
        "a store with a private CA is used with that CA, and refused without it",
        Store::MinioWithTls,
        problems::private_ca,
    ),
];

pub(super) fn run(tests: &[Test], chosen: &Chosen) -> Vec<Case> {
    chosen.side_by_side(tests, |(_, store, play)| Lab::run(*store, play))
}
