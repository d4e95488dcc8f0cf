//! The users and policies of a manifest, applied once to the masters of a cluster on this host.
//!
//! **Invariant:** brokers get what the operator would give them. No user is deleted.

use super::LocalCluster;
use crate::archive::{Contents, values};
use crate::{SecurityPlan, security};
use rmq_admin::AskError;
use rmq_operator::resources::user::{Account, disable_at};
use rmq_operator::security::accounts::{acl, user_info};
use rmq_operator::teams::Declared as _;
use rmq_operator_api::{AclPolicy, User};
use rmq_types::{Clock as _, SystemClock};
use std::error::Error;
use std::io;
use std::slice::from_ref;

/// Checks a user and its permissions before anything starts.
pub fn check_user(user: &User, policies: &[AclPolicy]) -> Result<(), String> {
    rmq_auth::check_username(user.username()).map_err(|error| error.to_string())?;
    acl(user.username(), from_ref(user), policies).map(drop)
}

impl LocalCluster {
    /// The certificates and passwords, if the manifest has `spec.security`.
    #[must_use]
    pub fn security(&self) -> Option<&SecurityPlan> {
        self.plan.security.as_ref()
    }

    /// Writes the files that the servers need, and returns notes for the user. Call it before [`Self::start`].
    pub fn provide_secrets(
        &mut self,
        users: &[User],
        contents: &Contents,
    ) -> io::Result<Vec<String>> {
        let Some(plan) = &self.plan.security else {
            return Ok(Vec::new());
        };
        let mut notes = Vec::new();
        for user in users {
            let Some(source) = &user.spec.password_secret_ref else {
                continue;
            };
            let secret = values(contents, "Secret", &source.name).map_err(io::Error::other)?;
            match secret.and_then(|mut secret| secret.remove(&source.key)) {
                Some(password) => security::write(&plan.password_path(user), &password)?,
                None => notes.push(format!(
                    "User {}: the manifest has no Secret {} with the key {}, so the password is generated",
                    user.username(),
                    source.name,
                    source.key
                )),
            }
        }
        self.security = plan.provide(users, now())?;
        Ok(notes)
    }

    /// Gives the user and its permissions to the masters at these addresses.
    pub async fn apply_user(
        &self,
        security: &SecurityPlan,
        (user, policies): (&User, &[AclPolicy]),
        masters: &[String],
    ) -> Result<(), Box<dyn Error>> {
        let info = user_info(user, &security.passwords(user)?, now());
        let acl = acl(user.username(), from_ref(user), policies)?;
        if user.needs_grant() {
            security::write(&security.team_users_dir().join(user.username()), "")?;
        }
        let admin = self.admin();
        let account = Account {
            info: &info,
            acl: Some(&acl),
        };
        for master in masters {
            account.apply(&admin, master).await?;
        }
        Ok(())
    }

    /// Disables the users that a team once declared and that are not among `users`, as after a withdrawn grant.
    pub async fn disable_former(&self, users: &[User], master: String) -> Result<(), AskError> {
        let dir = self.security().map(SecurityPlan::team_users_dir);
        let was_teams = |name: &str| dir.iter().any(|it| it.join(name).is_file());
        let is_former =
            |name: &str| was_teams(name) && users.iter().all(|it| it.username() != name);
        disable_at(&self.admin(), master, &is_former).await
    }

    /// The master of every group. This reads the state of the whole cluster.
    pub async fn master_addresses(&self) -> Result<Vec<String>, Box<dyn Error>> {
        let views = self.views().await?;
        let address = |group: String| {
            let status = views.statuses.get(&group);
            match status.and_then(|status| status.current_master.as_ref()) {
                Some(master) => Ok(master.address.clone()),
                None => Err(format!("{group} has no master").into()),
            }
        };
        self.plan.groups().into_iter().map(address).collect()
    }
}

/// Seconds since 1970, as certificates count them.
fn now() -> i64 {
    SystemClock.now().millis() / 1000
}
