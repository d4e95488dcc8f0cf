//! An immutable view of all users, with their passwords decrypted and their policies indexed.
//!
//! **Invariant:** a user from the configuration hides a stored user of the same name.

use std::{sync::Arc, time::Instant};

use rmq_auth::{Credentials, Denial, Keyring, Signed, StoredUser, User};
use rmq_types::Clock;
use rustc_hash::FxHashMap;

/// See the module.
#[derive(Debug)]
pub(crate) struct Directory {
    pub(crate) keys: Arc<Keyring>,
    users: FxHashMap<Box<str>, Entry>,
    /// Verified in place of an unknown user, so that the response time does not reveal which names exist.
    decoy: Credentials,
    /// When an existing user was last changed or deleted.
    pub(super) changed_at: Option<Instant>,
}

#[derive(Clone, Debug)]
struct Entry {
    user: Arc<User>,
    /// `None` for a user from the configuration.
    stored: Option<Arc<StoredUser>>,
}

/// A user, and which of its passwords signed a request.
pub(crate) struct Login<'a> {
    pub(crate) user: &'a Arc<User>,
    pub(super) credentials: &'a Credentials,
}

impl Directory {
    pub(super) fn new(keys: Keyring, configured: Vec<Credentials>) -> Self {
        let entries = configured.into_iter().map(|one| Entry {
            user: Arc::new(User::configured(one)),
            stored: None,
        });
        Self::from_entries(Arc::new(keys), entries)
    }

    fn from_entries(keys: Arc<Keyring>, entries: impl Iterator<Item = Entry>) -> Self {
        let users = entries
            .map(|entry| (entry.user.name().into(), entry))
            .collect();
        Self {
            keys,
            users,
            decoy: Credentials::new("", ""),
            changed_at: None,
        }
    }

    /// The view of `stored`. Users that have not changed are not indexed again.
    pub(super) fn rebuilt(&self, keys: Arc<Keyring>, stored: Vec<Arc<StoredUser>>) -> Self {
        let same_keys = Arc::ptr_eq(&keys, &self.keys);
        let open = |stored: Arc<StoredUser>| match self.users.get(stored.username.as_str()) {
            Some(known) if same_keys && known.stored.as_ref() == Some(&stored) => known.clone(),
            _ => Entry {
                user: Arc::new(stored.open(&keys)),
                stored: Some(stored),
            },
        };
        let mut entries: Vec<_> = stored
            .into_iter()
            .filter(|user| !user.revision().is_deleted())
            .map(open)
            .collect();
        entries.extend(
            self.users
                .values()
                .filter(|entry| entry.stored.is_none())
                .cloned(),
        );
        Self {
            changed_at: self.changed_at,
            ..Self::from_entries(keys, entries.into_iter())
        }
    }

    /// Whether every user of `older` is here unchanged.
    pub(super) fn keeps_users_of(&self, older: &Self) -> bool {
        older.users.iter().all(|(name, old)| {
            self.users
                .get(name)
                .is_some_and(|new| new.stored == old.stored)
        })
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Arc<User>> {
        self.users.get(name).map(|entry| &entry.user)
    }

    pub(crate) fn is_configured(&self, name: &str) -> bool {
        self.users
            .get(name)
            .is_some_and(|entry| entry.stored.is_none())
    }

    /// In no order.
    pub(crate) fn users(&self) -> impl Iterator<Item = &User> {
        self.users.values().map(|entry| entry.user.as_ref())
    }

    /// The users whose passwords no key decrypts.
    pub(crate) fn unreadable(&self) -> impl Iterator<Item = &str> {
        self.users()
            .filter(|user| !user.is_readable())
            .map(User::name)
    }

    pub(crate) fn authenticate(
        &self,
        signed: &Signed<'_>,
        clock: &dyn Clock,
    ) -> Result<Login<'_>, Denial> {
        let Some(user) = self.get(signed.access_key()) else {
            self.decoy.verifies(signed);
            return Err(Denial::BadCredentials);
        };
        let credentials = user.authenticate(signed, || clock.now())?;
        Ok(Login { user, credentials })
    }
}
