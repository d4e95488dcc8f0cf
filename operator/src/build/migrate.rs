//! What a migration adds to the brokers' files and pods.
//!
//! **Invariant:** without one, nothing is added. Removing `migrateFrom` afterwards leaves the template as it is, so it
//! restarts no pod. A Secret that is missing keeps no pod from starting.

use super::Build;
use super::archive::optional_secret;
use super::pod::attach;
use crate::spec::ha_keys::Key;
use crate::spec::migrate_keys::{self, CREDENTIALS_DIR};
use k8s_openapi::api::core::v1::PodSpec;
use rmq_operator_api::{ClusterMigrationStatus, GroupMigrationStatus, RocketMQCluster};

const VOLUME: &str = "rocketmq-migrate-credentials";
const FOLDER: &str = "/etc/rocketmq-migrate-credentials";

/// What is known of the migration of a cluster.
pub(crate) fn record(cluster: &RocketMQCluster) -> Option<&ClusterMigrationStatus> {
    cluster.status.as_ref()?.migration.as_deref()
}

/// The entry of group `index` in [`record`].
pub(crate) fn entry(cluster: &RocketMQCluster, index: i32) -> Option<&GroupMigrationStatus> {
    record(cluster)?.group(cluster.spec.brokers.given_name(index)?)
}

/// The Secret that the migrating groups mount.
pub(crate) fn secret(cluster: &RocketMQCluster) -> Option<&str> {
    match &cluster.spec.migrate_from {
        Some(source) => source.credentials_secret.as_deref(),
        None => record(cluster)?.credentials_secret.as_deref(),
    }
}

impl<'a> Build<'a> {
    fn migration_secret(&self, index: i32) -> Option<&'a str> {
        let name = self.cluster.spec.brokers.given_name(index);
        name.and(secret(self.cluster))
    }

    pub(super) fn migrate_keys(&self, index: i32) -> Vec<Key> {
        let mut keys = migrate_keys::live(&self.cluster.spec, index);
        if self.migration_secret(index).is_some() {
            keys.push((CREDENTIALS_DIR, FOLDER.to_owned()));
        }
        keys
    }

    pub(super) fn add_old_credentials(&self, index: i32, pod: &mut PodSpec) {
        if let Some(name) = self.migration_secret(index) {
            attach(
                pod,
                optional_secret(VOLUME.to_owned(), name, None),
                FOLDER,
                &[],
            );
        }
    }
}
