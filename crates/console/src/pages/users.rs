//! Users and their permissions. They are read with the viewer's credentials and never cached.
//!
//! **Invariant:** a password is asked for in the last step, so it is in no page, address or log.

use std::collections::BTreeMap;

use rmq_admin::{AccessChange, Gap};
use rmq_protocol::body::{PolicyEntryInfo, PolicyInfo, QuotaKind, UserInfo};
use serde::Serialize;
use serde_json::json;

use super::{
    change::{Applied, Differences, command, refuse_owned},
    quotas::Usage,
};
use crate::{
    Owner,
    frame::{CommandLine, Context, Error, Outcome, Plan, Result, View},
    monitor::{Row, Table},
};

const TYPES: &[&str] = &["Normal", "Super"];
const CUSTOM: &str = "Custom";

#[derive(Clone, Serialize)]
struct User {
    name: String,
    #[serde(rename = "type")]
    kind: String,
    enabled: bool,
    /// Whether every master that responded has the user, with the same type and status.
    consistent: bool,
    owner: Option<Owner>,
    /// A master that has the user.
    #[serde(skip)]
    addr: String,
}

impl Row for User {
    const COLUMNS: &'static [&'static str] = &["name"];

    fn name(&self) -> &str {
        &self.name
    }
}

#[derive(Serialize)]
struct Permission {
    policy: String,
    #[serde(flatten)]
    entry: PolicyEntryInfo,
}

async fn read_all(cx: &Context) -> Result<(Table<User>, Vec<Gap>)> {
    let masters = cx.admin().users(&cx.scope()).await?;
    Error::unless_any(&masters)?;
    let mut copies: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for (master, users) in masters.successes() {
        for user in users {
            copies
                .entry(&user.username)
                .or_default()
                .push((master, user));
        }
    }
    let users = copies.into_iter().filter_map(|(name, copies)| {
        let (master, first) = copies.first()?;
        let alike = copies.iter().filter(|(_, copy)| {
            copy.user_type == first.user_type && copy.user_status == first.user_status
        });
        Some(User {
            name: name.to_owned(),
            kind: first.user_type.as_deref().unwrap_or("Normal").to_owned(),
            enabled: first.user_status.as_deref() != Some("disable"),
            consistent: alike.count() == masters.successes().count(),
            owner: cx.owner(|owners| owners.users.get(name)),
            addr: master.addr.clone()?,
        })
    });
    Ok((Table::new(users.collect()), masters.gaps()))
}

impl User {
    async fn read(cx: &Context) -> Result<(Self, Vec<Gap>)> {
        let name: String = cx.require("user")?;
        let (users, gaps) = read_all(cx).await?;
        let user = users
            .get(&name)
            .ok_or_else(|| Error::not_found(format!("user {name} does not exist")))?;
        Ok((user.clone(), gaps))
    }

    async fn permissions(&self, cx: &Context) -> Result<Vec<Permission>> {
        let mut permissions = Vec::new();
        for policy in cx.admin().acl_at(&self.addr, &self.name).await? {
            let kind = policy.policy_type.as_deref().unwrap_or(CUSTOM);
            permissions.extend(policy.entries.into_iter().map(|entry| Permission {
                policy: kind.to_owned(),
                entry,
            }));
        }
        Ok(permissions)
    }

    /// Completes the plan of a change to this user.
    fn change(
        &self,
        cx: Context,
        plan: Plan,
        command: CommandLine,
        change: Result<AccessChange>,
    ) -> Plan {
        let plan = plan.subject(&self.name);
        match &self.owner {
            Some(owner) => refuse_owned(plan, owner),
            None => plan.command(command).apply(apply(cx, change)),
        }
    }
}

/// `change` is an error while the password is missing, which matters only once it is confirmed.
async fn apply(cx: Context, change: Result<AccessChange>) -> Result<Outcome> {
    let change = change?;
    Ok(Applied::of(&cx.admin().change_access(&change, &cx.scope()).await?)?.outcome())
}

fn password(cx: &Context) -> Result<String> {
    let password = cx.param("password").unwrap_or_default();
    rmq_auth::check_password(password).map_err(Error::invalid)?;
    Ok(password.to_owned())
}

pub(super) async fn list(cx: Context) -> Result<View> {
    let (users, gaps) = read_all(&cx).await?;
    let data = json!({ "list": users.page(&cx, |_| true)?, "aclEnabled": cx.is_acl_enabled(), "takenAt": cx.now().millis(), "gaps": gaps });
    Ok(View::new("users/list.html", &data))
}

pub(super) async fn show(cx: Context) -> Result<View> {
    let (user, gaps) = User::read(&cx).await?;
    let permissions = user.permissions(&cx).await?;
    let usage = Usage::read(&cx, QuotaKind::User, &user.name).await;
    Ok(View::new(
        "users/show.html",
        &json!({ "user": user, "permissions": permissions, "usage": usage, "gaps": gaps }),
    ))
}

pub(super) async fn create(cx: Context) -> Result<Plan> {
    let kind = cx.choice("type", TYPES)?.unwrap_or("Normal");
    let plan = Plan::new("user.create", "users/create.html", &json!({ "type": kind }));
    let Some(name) = cx.parse::<String>("name")? else {
        return Ok(plan.refuse("the parameter name is required"));
    };
    rmq_auth::check_username(&name).map_err(Error::invalid)?;
    if read_all(&cx)
        .await?
        .0
        .get(&name)
        .is_some_and(|user| user.consistent)
    {
        return Err(Error::invalid(format!("user {name} already exists")));
    }
    let command = command(&cx, "user create", &name)
        .option("--type", kind.to_lowercase())
        .option("--password-file", "FILE");
    let change = password(&cx).map(|password| {
        AccessChange::CreateUser(UserInfo {
            username: name.clone(),
            password: Some(password),
            user_type: Some(kind.to_owned()),
            ..UserInfo::default()
        })
    });
    Ok(plan.subject(name).command(command).apply(apply(cx, change)))
}

pub(super) async fn edit(cx: Context) -> Result<Plan> {
    let (user, _) = User::read(&cx).await?;
    let mut changes = Differences::default();
    let kind = changes.compare("type", user.kind.as_str(), cx.choice("type", TYPES)?);
    let enabled = changes.compare("enabled", user.enabled, cx.parse("enabled")?);
    let changes_password = cx.flag("changePassword") || cx.param("password").is_some();
    let plan = Plan::new(
        "user.edit",
        "users/edit.html",
        &json!({ "user": user, "changes": changes, "changePassword": changes_password }),
    );
    if changes.is_empty() && !changes_password {
        return Ok(plan.subject(&user.name));
    }
    let command = command(&cx, "user update", &user.name)
        .optional("--type", kind.map(str::to_lowercase))
        .optional("--enabled", enabled)
        .optional("--password-file", changes_password.then_some("FILE"));
    let change = changes_password
        .then(|| password(&cx))
        .transpose()
        .map(|password| {
            AccessChange::UpdateUser(UserInfo {
                username: user.name.clone(),
                password,
                user_type: kind.map(str::to_owned),
                user_status: enabled
                    .map(|enabled| if enabled { "enable" } else { "disable" }.to_owned()),
                ..UserInfo::default()
            })
        });
    Ok(user.change(cx, plan, command, change))
}

pub(super) async fn delete(cx: Context) -> Result<Plan> {
    let (user, _) = User::read(&cx).await?;
    let plan =
        Plan::new("user.delete", "users/delete.html", &json!({ "user": user })).ask_for_name();
    let command = command(&cx, "user delete", &user.name);
    Ok(user.change(
        cx,
        plan,
        command,
        Ok(AccessChange::DeleteUser {
            user: user.name.clone(),
        }),
    ))
}

pub(super) async fn grant(cx: Context) -> Result<Plan> {
    let (user, _) = User::read(&cx).await?;
    let plan = |preview| Plan::new("acl.grant", "users/grant.html", &preview).subject(&user.name);
    let Some(resource) = cx.parse::<String>("resource")? else {
        return Ok(plan(json!({ "user": user })).refuse("the parameter resource is required"));
    };
    let entry = PolicyEntryInfo {
        resource,
        actions: words(&cx, "actions"),
        source_ips: words(&cx, "sourceIps"),
        decision: cx
            .choice("decision", &["Allow", "Deny"])?
            .unwrap_or("Allow")
            .to_owned(),
    };
    let policies = vec![PolicyInfo {
        policy_type: Some(CUSTOM.to_owned()),
        entries: vec![entry.clone()],
    }];
    rmq_auth::Acl::new(&policies).map_err(Error::invalid)?;
    let mut removed = user.permissions(&cx).await?;
    removed.retain(|old| old.policy == CUSTOM && old.entry.resource == entry.resource);
    let command = command(&cx, "acl set", &user.name)
        .arg(&entry.resource)
        .option(
            &format!("--{}", entry.decision.to_lowercase()),
            entry.actions.join(","),
        );
    let command = entry.source_ips.iter().fold(command, |command, source| {
        command.option("--source-ip", source)
    });
    let plan = plan(json!({ "user": user, "permission": entry, "removed": removed }));
    Ok(user.change(
        cx,
        plan,
        command,
        Ok(AccessChange::MergeAcl {
            user: user.name.clone(),
            policies,
        }),
    ))
}

/// The values of a parameter that may be repeated or separated by commas.
fn words(cx: &Context, name: &str) -> Vec<String> {
    cx.params(name)
        .flat_map(|text| text.split([',', ' ']))
        .filter(|word| !word.is_empty())
        .map(str::to_owned)
        .collect()
}

pub(super) async fn revoke(cx: Context) -> Result<Plan> {
    let (user, _) = User::read(&cx).await?;
    let resource: String = cx.require("resource")?;
    let policy = cx.choice("policy", &[CUSTOM, "Default"])?.unwrap_or(CUSTOM);
    let mut removed = user.permissions(&cx).await?;
    removed.retain(|old| old.policy == policy && old.entry.resource == resource);
    if removed.is_empty() {
        return Err(Error::not_found(format!(
            "user {} has no permission on {resource}",
            user.name
        )));
    }
    let plan = Plan::new(
        "acl.revoke",
        "users/revoke.html",
        &json!({ "user": user, "removed": removed }),
    );
    let command = command(&cx, "acl delete", &user.name)
        .arg(&resource)
        .flag("--default", policy != CUSTOM);
    let change = AccessChange::DeleteAclEntries {
        user: user.name.clone(),
        policy_type: policy.to_owned(),
        resources: vec![resource],
    };
    Ok(user.change(cx, plan, command, Ok(change)))
}
