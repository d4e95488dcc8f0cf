//! The table of users with their policies. Java keeps these in RocksDB, so the file is our own.
//!
//! **Invariant:** the file lists the records of deletions apart from the users.

use std::sync::Arc;

use rmq_auth::StoredUser;
use rmq_protocol::{
    body::DataVersion,
    json::{self, JsonError},
};
use rmq_types::{AgreedTime, Timestamp, limits};
use serde::{Deserialize, Serialize};

use super::{ConfigTable, Content, Entry, Kind, bytes_of};
use crate::files::PersistError;

/// A replica fetches the table in one frame.
const BYTES_MAX: usize = limits::FRAME_BYTES_MAX - 1024 * 1024;
const USERS_MAX: usize = 10_000;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct File<U> {
    data_version: DataVersion,
    users: Vec<U>,
    #[serde(default = "Vec::new")]
    deleted_users: Vec<U>,
}

impl Kind for StoredUser {
    type Value = Self;
    type Extra = ();
    const FILE: &'static str = "users.json";
    const BYTES_MAX: Option<usize> = Some(BYTES_MAX);

    fn name(value: &Self) -> &str {
        &value.username
    }

    fn parse(text: &[u8]) -> Result<Content<Self>, JsonError> {
        let file: File<Self> = json::from_slice(text)?;
        Ok(Content {
            version: file.data_version,
            values: file.users.into_iter().chain(file.deleted_users).collect(),
            extra: (),
        })
    }

    fn render(data_version: DataVersion, values: &[Arc<Self>], (): &()) -> Vec<u8> {
        let (deleted_users, users): (Vec<&Self>, _) = values
            .iter()
            .map(Arc::as_ref)
            .partition(|user| user.revision().is_deleted());
        serde_json::to_vec(&File {
            data_version,
            users,
            deleted_users,
        })
        .expect("users have no maps")
    }
}

impl ConfigTable<StoredUser> {
    /// The records in another broker's [`Self::whole`].
    pub(crate) fn records_in(whole: &[u8]) -> Result<Vec<StoredUser>, JsonError> {
        Ok(StoredUser::parse(whole)?.values)
    }

    /// Puts users and records of deletions, and forgets expired ones; waits for the disk.
    pub(crate) fn store(&self, put: Vec<StoredUser>, now: AgreedTime) -> Result<(), PersistError> {
        let mut journal = self.journal.lock();
        let is_replaced = |name: &str| put.iter().any(|user| user.username == name);
        let all = self.snapshot().1;
        let certain = Timestamp::from_millis(now.cutoff(0));
        let expired = all
            .iter()
            .map(Arc::as_ref)
            .filter(|user| user.revision().is_expired(certain) && !is_replaced(&user.username));
        let remove = expired.map(|user| user.username.clone()).collect();
        let entry = Entry {
            version: self.next_version(Timestamp::from_millis(now.stamp())),
            put,
            remove,
            extra: None,
        };
        self.commit(&mut journal, entry)
    }

    /// Checks the limits. Unlike a topic, an existing user can grow a lot.
    pub(crate) fn check_fits(&self, user: &StoredUser) -> Result<(), String> {
        let old = self.get(&user.username);
        let is_user = |record: &StoredUser| !record.revision().is_deleted();
        let users = || {
            self.state
                .read()
                .map
                .values()
                .filter(|one| is_user(one))
                .count()
        };
        let is_new = is_user(user) && !old.as_deref().is_some_and(is_user);
        if is_new && self.len() >= USERS_MAX && users() >= USERS_MAX {
            return Err(format!(
                "a broker group holds at most {USERS_MAX} users; delete unused ones"
            ));
        }
        let old_bytes = old.map_or(0, |old| bytes_of::<StoredUser>(&old));
        let growth = bytes_of::<StoredUser>(user).saturating_sub(old_bytes);
        if growth > 0 && self.state.read().bytes + growth > BYTES_MAX {
            return Err(format!(
                "users and policies may take at most {BYTES_MAX} bytes; delete unused ones"
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_deletion_survives_a_restart_and_is_not_listed_as_a_user() {
        let folder = tempfile::tempdir().unwrap();
        let open = || ConfigTable::<StoredUser>::open(folder.path()).unwrap();
        let now = Timestamp::from_millis(1_000);
        let record = StoredUser::deleted("app", None, now);
        open()
            .store(vec![record.clone()], AgreedTime::assumed(now.millis()))
            .unwrap();
        let read = |name| {
            serde_json::from_slice::<Value>(&std::fs::read(folder.path().join(name)).unwrap())
                .unwrap()
        };
        assert_eq!(open().get("app").as_deref(), Some(&record));
        open().compact().unwrap();
        assert_eq!(read("users.json")["users"], json!([]));
        assert_eq!(open().get("app").as_deref(), Some(&record));

        let later = now.plus_millis(400 * 24 * 3_600_000);
        open()
            .store(
                vec![StoredUser::deleted("other", None, later)],
                AgreedTime::assumed(later.millis()),
            )
            .unwrap();
        assert!(!open().contains("app"));
    }
}
