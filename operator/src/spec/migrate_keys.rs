//! What a manifest says about its migration, as broker keys.
//!
//! **Invariant:** pods and processes of this host get the same keys, from here alone. No key holds a secret.

use super::ha_keys::Key;
use rmq_operator_api::RocketMQClusterSpec;

/// The key that makes a broker migrate.
pub const NAME_SERVERS: &str = "migrateNamesrvAddr";
/// The key that names the folder with [`CREDENTIAL_FILES`].
pub const CREDENTIALS_DIR: &str = "migrateCredentialsDir";
/// What `migrateFrom.credentialsSecret` must hold.
pub const CREDENTIAL_FILES: [&str; 2] = ["accessKey", "secretKey"];

/// The keys of group `index` that a running broker takes; none if the group does not migrate.
#[must_use]
pub fn live(spec: &RocketMQClusterSpec, index: i32) -> Vec<Key> {
    let Some(source) = spec.source_of(index) else {
        return Vec::new();
    };
    let mut keys = vec![(NAME_SERVERS, source.name_servers.join(";"))];
    if let Some(rate) = &source.max_bytes_per_second {
        keys.push(("migrateMaxBytesPerSecond", rate.bytes().to_string()));
    }
    keys
}
