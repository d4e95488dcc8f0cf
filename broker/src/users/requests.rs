//! Requests about users (3001 to 3005), and those of proxies and replicas.
//!
//! **Invariant:** no response holds a readable password.

use rmq_auth::{LOGIN_REVISION, Signed, StoredUser, USER_REVISION};
use rmq_protocol::{
    body::{QuotaKind, UserInfo},
    header::{Authenticate, ListUsers, UserHeader},
    remoting::{Command, response_code},
};

use super::{Users, copy, invalid, no_user};
use crate::shared::{Answer, Call, Failure, Shared, success};

fn info_of(call: &Call<'_>) -> Result<UserInfo, Failure> {
    let header: UserHeader<'_> = call.decode()?;
    // The parser's error may quote the password.
    let info = UserInfo::from_json(call.body).map_err(|_| {
        Failure::parameter(
            "the body must be a JSON object in which password, userType and userStatus are strings",
        )
    })?;
    Ok(UserInfo {
        username: header.username.into_owned(),
        ..info
    })
}

/// Code 3001. Repeating it succeeds, because `mqadmin` sends it to every member of a group.
pub(crate) fn create(users: &Users, call: &Call<'_>) -> Answer {
    let (info, now) = (info_of(call)?, users.shared.now());
    users.edit(call, &info.username, |old, sealer| {
        let new = StoredUser::create(&info, sealer).map_err(invalid)?;
        match old {
            None => Ok(Some(new.without_expired(now))),
            Some(old) if old.updated(&info, sealer).as_ref() == Ok(old) => Ok(Some(old.clone())),
            Some(_) => Err(Failure::no_permission(format!(
                "the user {} already exists; update it instead",
                info.username
            ))),
        }
    })
}

/// Code 3002.
pub(crate) fn update(users: &Users, call: &Call<'_>) -> Answer {
    let (info, now) = (info_of(call)?, users.shared.now());
    users.edit(call, &info.username, |old, sealer| {
        let old = old
            .ok_or_else(|| no_user(&info.username))?
            .clone()
            .without_expired(now);
        Ok(Some(
            old.updated(&info, sealer)
                .map_err(invalid)?
                .without_expired(now),
        ))
    })
}

/// Code 3003.
pub(crate) fn delete(users: &Users, call: &Call<'_>) -> Answer {
    let header: UserHeader<'_> = call.decode()?;
    let response = users.edit(call, &header.username, |_, _| Ok(None))?;
    users.shared.forget_quota(QuotaKind::User, &header.username);
    Ok(response)
}

/// Code 3004. As in Java, a missing user is a success without a body.
pub(crate) fn get(shared: &Shared, call: &Call<'_>) -> Answer {
    let header: UserHeader<'_> = call.decode()?;
    let body = shared
        .access
        .directory()
        .get(&header.username)
        .map(|user| user.info(shared.now()).to_json());
    Ok(success().with_body(body.unwrap_or_default()))
}

/// Code 3005.
pub(crate) fn list(shared: &Shared, call: &Call<'_>) -> Answer {
    let filter = call.decode::<ListUsers<'_>>()?.filter.unwrap_or_default();
    let (directory, now) = (shared.access.directory(), shared.now());
    let found = directory
        .users()
        .filter(|user| user.name().contains(&*filter));
    let mut list: Vec<_> = found.map(|user| user.info(now)).collect();
    list.sort_unstable_by(|a, b| a.username.cmp(&b.username));
    Ok(success().with_body(UserInfo::list_to_json(&list)))
}

/// Verifies the signature of a gRPC call for a proxy, which writes the audit line. The response says how new
/// this group's version of the user is, so that the proxy can tell whom to believe.
pub(crate) fn authenticate(shared: &Shared, call: &Call<'_>) -> Answer {
    let header: Authenticate<'_> = call.decode()?;
    let signed = Signed::grpc(&header.authorization, &header.date_time);
    let record = signed
        .as_ref()
        .ok()
        .and_then(|it| shared.access.table.get(it.access_key()));
    let directory = shared.access.directory();
    let record = record.filter(|user| !directory.is_configured(&user.username));
    let revision = record.map(|user| user.revision()).unwrap_or_default();
    let dated = |response: Command| {
        Ok(response
            .with_ext(LOGIN_REVISION, revision.of_login().to_string())
            .with_ext(USER_REVISION, revision.latest().to_string()))
    };
    let is_behind = shared
        .role
        .member()
        .is_some_and(|one| !one.is_master() && !one.has_caught_up());
    match signed.and_then(|signed| directory.authenticate(&signed, shared.process.clock.as_ref())) {
        _ if is_behind => Err(Failure::new(
            response_code::SERVICE_NOT_AVAILABLE,
            "this replica may not have the latest users yet; ask the master",
        )),
        Ok(login) => {
            dated(success().with_body(login.user.grants(header.known_version.as_deref()).to_json()))
        }
        Err(denial) => dated(
            Command::response(0, response_code::NO_PERMISSION).with_remark(denial.to_string()),
        ),
    }
}

/// [`rmq_requests::peer::GET_USER_TABLE`].
pub(crate) fn table(shared: &Shared, call: &Call<'_>) -> Answer {
    shared.role.check_tables_complete()?;
    if let Some(known) = call.header.ext.get(copy::VERSION) {
        return copy::offer(shared, known);
    }
    Ok(success().with_body(shared.access.table.whole()))
}
