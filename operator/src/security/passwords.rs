//! A user's passwords during a rotation, as its Secret stores them.
//!
//! **Invariant:** a new password is stored before any broker gets it, and shown to applications only after all
//! brokers have it. So `secretKey` always works, wherever a reconcile ends.

use super::certificates::Files;
use rmq_operator_api::{User, UserType};
use serde_json::{Value, json};

const ACCESS_KEY: &str = "accessKey";
const SECRET_KEY: &str = "secretKey";
const NEXT: &str = "nextSecretKey";
const PREVIOUS: &str = "previousSecretKey";
const ROTATED_AT: &str = "rotatedAt";
const ROTATION: &str = "rotation";

/// Times are seconds since 1970.
#[derive(Default)]
pub struct Passwords {
    current: String,
    next: Option<String>,
    previous: Option<String>,
    /// When `previous` was replaced.
    rotated_at: Option<i64>,
    /// The last request for a rotation that was acted on.
    rotation: Option<String>,
}

/// A replaced password and the end of its overlap, which may have passed.
pub(crate) struct Overlap<'a> {
    pub(crate) password: &'a str,
    pub(crate) until: i64,
}

impl std::fmt::Debug for Passwords {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Passwords").finish_non_exhaustive()
    }
}

impl Passwords {
    /// A password that is not being rotated.
    pub fn only(current: String) -> Self {
        Self {
            current,
            ..Self::default()
        }
    }

    pub(crate) fn read(files: &Files) -> Option<Self> {
        Some(Self {
            current: files.get(SECRET_KEY)?.clone(),
            next: files.get(NEXT).cloned(),
            previous: files.get(PREVIOUS).cloned(),
            rotated_at: files.get(ROTATED_AT).and_then(|text| text.parse().ok()),
            rotation: files.get(ROTATION).cloned(),
        })
    }

    pub(crate) fn files(&self, user: &User) -> Files {
        let values = [
            (ACCESS_KEY, Some(user.username().to_owned())),
            (SECRET_KEY, Some(self.current.clone())),
            (NEXT, self.next.clone()),
            (PREVIOUS, self.previous.clone()),
            (ROTATED_AT, self.rotated_at.map(|at| at.to_string())),
            (ROTATION, self.rotation.clone()),
        ];
        values
            .into_iter()
            .filter_map(|(key, value)| Some((key.to_owned(), value?)))
            .collect()
    }

    /// The first password, or the start of a rotation if the `given` password or the `rotation` token is new.
    pub(crate) fn requested(
        stored: Option<Self>,
        given: Option<String>,
        rotation: Option<&String>,
    ) -> Self {
        let Some(mut passwords) = stored else {
            let first = Self::only(given.unwrap_or_else(super::random_password));
            return Self {
                rotation: rotation.cloned(),
                ..first
            };
        };
        if let Some(given) = given {
            passwords.next = (given != passwords.current).then_some(given);
        } else if rotation.is_some() && rotation != passwords.rotation.as_ref() {
            passwords.next = Some(super::random_password());
            passwords.rotation = rotation.cloned();
        }
        passwords
    }

    /// The password that brokers should have.
    pub(crate) fn newest(&self) -> &str {
        self.next.as_ref().unwrap_or(&self.current)
    }

    /// The overlap starts only when applications can see the new password.
    pub(crate) fn overlap(&self, user: &User, now: i64) -> Option<Overlap<'_>> {
        let (password, since) = match self.next {
            Some(_) => (&self.current, now),
            None => (self.previous.as_ref()?, self.rotated_at?),
        };
        let until = since.saturating_add_unsigned(user.spec.password_overlap.get().as_secs());
        Some(Overlap { password, until })
    }

    /// Records that all brokers have what was valid at `now`. Returns whether applications get a new password.
    pub(crate) fn confirm(&mut self, user: &User, now: i64) -> bool {
        let is_rotated = self.next.is_some();
        if let Some(next) = self.next.take() {
            self.previous = Some(std::mem::replace(&mut self.current, next));
            self.rotated_at = Some(now);
        }
        if self
            .overlap(user, now)
            .is_none_or(|overlap| overlap.until <= now)
        {
            (self.previous, self.rotated_at) = (None, None);
        }
        is_rotated
    }

    /// The user's entries in the `adminCredentialsFile` of NameServers and controllers.
    pub fn admin_entries(&self, user: &User, now: i64) -> Vec<Value> {
        let overlap = self
            .overlap(user, now)
            .filter(|overlap| now < overlap.until);
        let valid = std::iter::once(self.newest()).chain(overlap.map(|overlap| overlap.password));
        valid
            .map(|password| json!({ACCESS_KEY: user.username(), SECRET_KEY: password}))
            .collect()
    }
}

/// Whether NameServers and controllers accept administrative requests from this user.
pub fn is_admin(user: &User) -> bool {
    user.spec.enabled && user.spec.kind == UserType::Super
}
