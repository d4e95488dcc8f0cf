//! A user's account on one master.

use rmq_admin::{AdminClient, AskError};
use rmq_protocol::body::UserInfo;
use rmq_protocol::remoting::response_code::REQUEST_CODE_NOT_SUPPORTED;

/// A broker that does not know users has nothing to delete.
pub(crate) fn unless_unsupported<T: Default>(result: Result<T, AskError>) -> Result<T, AskError> {
    match result {
        Err(error) if error.code() == Some(REQUEST_CODE_NOT_SUPPORTED) => Ok(T::default()),
        other => other,
    }
}

/// Disables the normal users that are meant on one master.
pub(crate) async fn disable_at(
    admin: &AdminClient,
    master: String,
    is_meant: &impl Fn(&str) -> bool,
) -> Result<(), AskError> {
    for user in unless_unsupported(admin.users_at(&master).await)? {
        if is_meant(&user.username) && user.user_type.as_deref() != Some("Super") {
            disable(admin, &master, user).await?;
        }
    }
    Ok(())
}

pub(crate) async fn disable(admin: &AdminClient, at: &str, it: UserInfo) -> Result<(), AskError> {
    let user_status = Some("disable".to_owned());
    let disabled = UserInfo { user_status, ..it };
    admin.put_user_at(at, &disabled).await.map(drop)
}
