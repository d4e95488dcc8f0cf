//! What a manifest means for the configuration of the servers. The operator and `rocketmq up` share it.
//!
//! **Invariant:** everything here is a function of the manifest.

pub mod archive_keys;
pub mod config_files;
pub mod config_keys;
pub mod ha_keys;
pub mod migrate_keys;
