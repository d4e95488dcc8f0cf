//! A user's account on one master.

use rmq_admin::{AdminClient, AskError};
use rmq_protocol::body::{PolicyInfo, UserInfo};

/// What the brokers should have of a user.
#[derive(Clone, Copy)]
pub struct Account<'a> {
    /// Its name, type, state and passwords.
    pub info: &'a UserInfo,
    /// Its whole ACL. None leaves the ACL as it is.
    pub acl: Option<&'a [PolicyInfo]>,
}

impl Account<'_> {
    /// Creates or updates the account on one master.
    pub async fn apply(self, admin: &AdminClient, master: &str) -> Result<(), AskError> {
        self.apply_if_granted(admin, master, || true).await
    }

    /// As [`Self::apply`], but leaves the user disabled if its grant is gone. That is checked after the write,
    /// because the write may have enabled a user that a concurrent withdrawal had just disabled.
    pub(crate) async fn apply_if_granted(
        self,
        admin: &AdminClient,
        master: &str,
        is_granted: impl FnOnce() -> bool,
    ) -> Result<(), AskError> {
        admin.put_user_at(master, self.info).await?;
        if !is_granted() {
            return set_enabled(admin, master, &self.info.username, false).await;
        }
        if let Some(acl) = self.acl {
            admin
                .replace_acl_at(master, &self.info.username, acl)
                .await?;
        }
        Ok(())
    }
}

impl std::fmt::Debug for Account<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Account")
            .field("username", &self.info.username)
            .finish_non_exhaustive()
    }
}

/// Disables the normal users that are meant on one master.
pub async fn disable_at(
    admin: &AdminClient,
    master: String,
    is_meant: &impl Fn(&str) -> bool,
) -> Result<(), AskError> {
    for user in admin.users_at(&master).await? {
        if is_meant(&user.username) && user.user_type.as_deref() != Some("Super") {
            set_enabled(admin, &master, &user.username, false).await?;
        }
    }
    Ok(())
}

pub(crate) fn is_enabled(user: &UserInfo) -> bool {
    user.user_status.as_deref() != Some("disable")
}

/// Changes only the status of an existing user.
pub(crate) async fn set_enabled(
    admin: &AdminClient,
    master: &str,
    username: &str,
    is_enabled: bool,
) -> Result<(), AskError> {
    let status = if is_enabled { "enable" } else { "disable" };
    let change = UserInfo {
        username: username.to_owned(),
        user_status: Some(status.to_owned()),
        ..UserInfo::default()
    };
    admin.put_user_at(master, &change).await.map(drop)
}
