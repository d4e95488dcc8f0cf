//! Which topics, consumer groups and users are managed by objects: the file that the console reads.
//!
//! **Invariant:** the file fits in a ConfigMap. It is how the console learns of the objects, because no pod
//! of a cluster has access to the API server.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A ConfigMap holds 1 MiB.
const ENTRY_BYTES_MAX: usize = 900 << 10;
/// The quotes, colon and comma of an entry.
const PUNCTUATION_BYTES: usize = 6;

/// The name of the managing object, by the name on the brokers.
pub type ObjectNames = BTreeMap<String, String>;

/// The objects of one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OwnersFile {
    /// The cluster's namespace. An object in another is written as `namespace/name`.
    pub namespace: String,
    /// `Topic` objects.
    pub topics: ObjectNames,
    /// `ConsumerGroup` objects.
    pub groups: ObjectNames,
    /// `User` objects.
    pub users: ObjectNames,
    /// How many objects did not fit.
    pub omitted: usize,
}

impl OwnersFile {
    /// The name of the file.
    pub const NAME: &str = "owners.json";

    /// The text of the file. Entries past its size limit are only counted.
    #[must_use]
    pub fn into_json(mut self) -> String {
        let mut bytes = 0;
        for names in [&mut self.users, &mut self.groups, &mut self.topics] {
            let before = names.len();
            names.retain(|name, object| {
                bytes += name.len() + object.len() + PUNCTUATION_BYTES;
                bytes <= ENTRY_BYTES_MAX
            });
            self.omitted += before - names.len();
        }
        serde_json::json!(self).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_fits_in_a_config_map_and_counts_what_it_omits() {
        for (width, fits) in [(40, true), (127, false)] {
            let names = (0..10_000).map(|index| format!("{index:0width$}"));
            let owners = OwnersFile {
                topics: names.map(|name| (name.clone(), name)).collect(),
                ..OwnersFile::default()
            };
            let text = owners.into_json();
            assert!(text.len() < 1 << 20);
            let read: OwnersFile = serde_json::from_str(&text).unwrap();
            assert_eq!(read.topics.len() + read.omitted, 10_000);
            assert_eq!(read.omitted == 0, fits);
        }
    }
}
