//! A user as brokers store it, and as they check requests against it.
//!
//! **Invariant:** a password that cannot be decrypted admits nobody, and stays stored until it is replaced.

use ring::digest::{SHA256, digest};
use rmq_protocol::body::{AclInfo, Grants, PolicyInfo, UserInfo};
use rmq_types::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    Acl, Credentials, CredentialsError, Denial, Keyring, KeyringError, Revision, Sealed, Sealer,
    Signed, check_password, check_username, revision::NEVER_SET,
};

const TYPES: [&str; 2] = ["Normal", "Super"];
const STATUSES: [&str; 2] = ["enable", "disable"];

/// Why a user cannot be created or changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UserError {
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    #[error(transparent)]
    Keyring(#[from] KeyringError),
    #[error("userType must be Super or Normal")]
    Type,
    #[error("userStatus must be enable or disable")]
    Status,
    #[error("previousPassword needs previousPasswordExpiresAt")]
    EndlessOverlap,
}

/// The form on disk and in the replicated log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct StoredUser {
    pub username: String,
    is_super: bool,
    disabled: bool,
    password: Sealed,
    #[serde(skip_serializing_if = "Option::is_none")]
    previous: Option<Previous<Sealed>>,
    policies: Vec<PolicyInfo>,
    revision: Revision,
}

/// The password that still works during a rotation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Previous<T> {
    password: T,
    expires_at: i64,
}

/// Java's tools send an empty text for an option that was not given.
fn given(field: Option<&str>) -> Option<&str> {
    field.filter(|text| !text.is_empty())
}

fn parse_flag(text: &str, words: [&str; 2]) -> Option<bool> {
    words
        .iter()
        .position(|word| word.eq_ignore_ascii_case(text))
        .map(|at| at == 1)
}

impl StoredUser {
    /// A user without permissions; enabled and normal unless `info` says otherwise.
    pub fn create(info: &UserInfo, sealer: Sealer<'_>) -> Result<Self, UserError> {
        check_username(&info.username)?;
        check_password(info.password.as_deref().unwrap_or_default())?;
        Self {
            username: info.username.clone(),
            ..Self::default()
        }
        .updated(info, sealer)
    }

    /// Applies the fields that `info` has. Applying them again gives an equal value.
    pub fn updated(&self, info: &UserInfo, sealer: Sealer<'_>) -> Result<Self, UserError> {
        let mut next = self.clone();
        if let Some(text) = given(info.user_type.as_deref()) {
            next.is_super = parse_flag(text, TYPES).ok_or(UserError::Type)?;
        }
        if let Some(text) = given(info.user_status.as_deref()) {
            next.disabled = parse_flag(text, STATUSES).ok_or(UserError::Status)?;
        }
        let mut second = self.previous.as_ref().map(|one| one.password.clone());
        if let Some(password) = given(info.password.as_deref()) {
            check_password(password)?;
            let current = sealer.keys.open(&self.username, &self.password);
            if current.as_deref() != Some(password) {
                next.previous = None;
                second = current.map(|_| self.password.clone());
            }
            next.password = sealer.seal(&self.username, password, Some(&self.password))?;
        }
        if let Some(password) = given(info.previous_password.as_deref()) {
            check_password(password)?;
            info.previous_password_expires_at
                .ok_or(UserError::EndlessOverlap)?;
            second = Some(sealer.seal(&self.username, password, second.as_ref())?);
        }
        if let Some(expires_at) = info.previous_password_expires_at {
            next.previous = second.map(|password| Previous {
                password,
                expires_at,
            });
        }
        Ok(next)
    }

    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// The record that stays in place of a deleted user. `old` is the record that it replaces.
    pub fn deleted(name: &str, old: Option<&Self>, now: Timestamp) -> Self {
        let at = old.map(Self::revision).unwrap_or_default().next(now);
        Self {
            username: name.to_owned(),
            revision: Revision::deletion(at),
            ..Self::default()
        }
    }

    /// Dates the parts that differ from `old`, which may be the record of a deletion.
    pub fn revised(mut self, old: Option<&Self>, now: Timestamp) -> Self {
        let before = old.map(Self::revision).unwrap_or_default();
        let at = before.next(now);
        let date = |is_same: bool, before: i64| if is_same { before } else { at };
        self.revision = match old.filter(|_| !before.is_deleted()) {
            Some(old) => Revision {
                password: date(
                    self.password == old.password && self.previous == old.previous,
                    before.password,
                ),
                status: date(self.disabled == old.disabled, before.status),
                kind: date(self.is_super == old.is_super, before.kind),
                policies: date(self.policies == old.policies, before.policies),
                ..before
            },
            None => Revision {
                created: at,
                deleted: before.deleted,
                password: at,
                status: at,
                kind: at,
                policies: date(self.policies.is_empty(), NEVER_SET),
            },
        };
        self
    }

    /// The newer version of each part. Of two parts of the same age, this record's stays.
    pub fn merged(&self, other: &Self) -> Self {
        let revision = self.revision.merged(other.revision);
        let newest = |part: fn(Revision) -> i64| {
            let age = |user: &Self| {
                (
                    user.revision.survives(revision.deleted),
                    part(user.revision),
                )
            };
            if age(other) > age(self) { other } else { self }
        };
        let username = self.username.clone();
        if revision.is_deleted() {
            return Self {
                username,
                revision,
                ..Self::default()
            };
        }
        let with_password = newest(|it| it.password);
        Self {
            username,
            is_super: newest(|it| it.kind).is_super,
            disabled: newest(|it| it.status).disabled,
            password: with_password.password.clone(),
            previous: with_password.previous.clone(),
            policies: newest(|it| it.policies).policies.clone(),
            revision,
        }
    }

    /// Forgets a second password that has expired, so that no later update can revive it.
    pub fn without_expired(mut self, now: Timestamp) -> Self {
        self.previous
            .take_if(|previous| previous.expires_at <= now.millis());
        self
    }

    /// Encrypts the passwords with the first key, if another one encrypted them.
    pub fn resealed(&self, sealer: Sealer<'_>) -> Result<Self, KeyringError> {
        let mut next = self.clone();
        let second = next.previous.as_mut().map(|one| &mut one.password);
        for sealed in second.into_iter().chain([&mut next.password]) {
            if let Some(password) = sealer.keys.open(&self.username, sealed) {
                *sealed = sealer.seal(&self.username, &password, Some(&*sealed))?;
            }
        }
        Ok(next)
    }

    /// Policies that this release cannot read allow nothing.
    pub fn acl(&self) -> Acl {
        Acl::new(&self.policies).unwrap_or_default()
    }

    /// Replaces the policies.
    pub fn with_acl(&self, acl: &Acl) -> Self {
        Self {
            policies: acl.policies(),
            ..self.clone()
        }
    }

    /// Decrypts the passwords and indexes the policies.
    pub fn open(&self, keys: &Keyring) -> User {
        let open = |sealed: &Sealed| {
            Some(Credentials::new(
                &self.username,
                keys.open(&self.username, sealed)?,
            ))
        };
        let policies = AclInfo {
            policies: self.policies.clone(),
            subject: String::new(),
        };
        User {
            name: self.username.clone(),
            is_super: self.is_super,
            disabled: self.disabled,
            password: open(&self.password),
            previous: self.previous.as_ref().and_then(|one| {
                Some(Previous {
                    password: open(&one.password)?,
                    expires_at: one.expires_at,
                })
            }),
            acl: self.acl(),
            acl_version: hex::encode(digest(&SHA256, &policies.to_json())),
        }
    }
}

/// A user that is ready to check requests.
#[derive(Debug)]
pub struct User {
    name: String,
    is_super: bool,
    disabled: bool,
    password: Option<Credentials>,
    previous: Option<Previous<Credentials>>,
    acl: Acl,
    acl_version: String,
}

impl User {
    /// A Super user that the configuration defines.
    pub fn configured(credentials: Credentials) -> Self {
        Self {
            name: credentials.access_key().to_owned(),
            is_super: true,
            disabled: false,
            password: Some(credentials),
            previous: None,
            acl: Acl::default(),
            acl_version: "configured".to_owned(),
        }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn is_super(&self) -> bool {
        self.is_super
    }

    pub fn is_disabled(&self) -> bool {
        self.disabled
    }

    /// Whether one of the broker's keys decrypted the password.
    pub fn is_readable(&self) -> bool {
        self.password.is_some()
    }

    pub fn acl(&self) -> &Acl {
        &self.acl
    }

    fn previous_at(&self, now: impl FnOnce() -> Timestamp) -> Option<&Previous<Credentials>> {
        self.previous
            .as_ref()
            .filter(|previous| now().millis() < previous.expires_at)
    }

    /// Returns the credentials that made the signature. Asks for the time only during a rotation.
    pub fn authenticate(
        &self,
        signed: &Signed<'_>,
        now: impl FnOnce() -> Timestamp,
    ) -> Result<&Credentials, Denial> {
        self.find_password(|password| password.verifies(signed), now)
    }

    /// Whether credentials that once authenticated this user still would.
    pub fn accepts(&self, credentials: &Credentials, now: Timestamp) -> bool {
        self.find_password(|password| password == credentials, || now)
            .is_ok()
    }

    fn find_password(
        &self,
        matches: impl Fn(&Credentials) -> bool,
        now: impl FnOnce() -> Timestamp,
    ) -> Result<&Credentials, Denial> {
        let current = self.password.as_ref().filter(|one| matches(one));
        let previous = || {
            self.previous_at(now)
                .map(|one| &one.password)
                .filter(|one| matches(one))
        };
        let found = current.or_else(previous).ok_or(Denial::BadCredentials)?;
        if self.disabled {
            return Err(Denial::Disabled);
        }
        Ok(found)
    }

    /// The wire form, without passwords.
    pub fn info(&self, now: Timestamp) -> UserInfo {
        UserInfo {
            username: self.name.clone(),
            user_type: Some(TYPES[usize::from(self.is_super)].to_owned()),
            user_status: Some(STATUSES[usize::from(self.disabled)].to_owned()),
            previous_password_expires_at: self.previous_at(|| now).map(|one| one.expires_at),
            ..UserInfo::default()
        }
    }

    /// What a proxy needs to authorize this user's calls.
    pub fn grants(&self, known_version: Option<&str>) -> Grants {
        Grants {
            is_super: self.is_super,
            policies: (known_version != Some(self.acl_version.as_str()))
                .then(|| self.acl.policies()),
            username: self.name.clone(),
            version: self.acl_version.clone(),
        }
    }
}
