//! Converts the accounts of ACL 1.0 to users and policies. Does no I/O.
//!
//! **Invariant:** a normal user may send to and consume exactly what RocketMQ 4.9 allowed it;
//! every exception is a [`Difference`].

mod file;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use anyhow::Context as _;
use rmq_protocol::body::{PolicyEntryInfo, PolicyInfo, UserInfo};
use rmq_types::{GroupName, TopicName};
use serde::Serialize;

use super::{check_password, user::UserType};
use file::{PlainAccount, items};

/// ACL 1.0 lets every account send to it.
const TRACE_TOPIC: &str = "Topic:RMQ_SYS_TRACE_TOPIC";

pub(crate) struct Account {
    pub(crate) user: UserInfo,
    pub(crate) policies: Vec<PolicyInfo>,
}

/// Something that does not carry over exactly.
#[derive(Debug, Serialize)]
pub(crate) struct Difference {
    /// `None` if it concerns everybody.
    pub(crate) user: Option<String>,
    pub(crate) kind: Kind,
    pub(crate) detail: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Kind {
    Model,
    WhiteList,
    UnknownKey,
    SkippedAccount,
    SkippedPermission,
    UnknownPermission,
    RestrictedAdmin,
    NumericKey,
}

/// Collects the differences of one account, or those of everybody.
struct Notes<'a> {
    user: Option<&'a str>,
    differences: &'a mut Vec<Difference>,
}

impl Notes<'_> {
    fn add(&mut self, kind: Kind, detail: impl Into<String>) {
        self.differences.push(Difference {
            user: self.user.map(str::to_owned),
            kind,
            detail: detail.into(),
        });
    }
}

/// The result of the files that were added so far.
pub(crate) struct Conversion {
    pub(crate) accounts: BTreeMap<String, Account>,
    pub(crate) differences: Vec<Difference>,
}

impl Conversion {
    pub(crate) fn new() -> Self {
        let general = [
            "batch sends, look-ups by offset, statistics and administrative requests, most of which \
             ACL 1.0 did not check, now need a permission; grant monitoring tools Get and List",
            "a dead-letter topic that topicPerms does not name follows its group, not defaultTopicPerm",
        ];
        let general = general.map(|detail| Difference {
            user: None,
            kind: Kind::Model,
            detail: detail.to_owned(),
        });
        Self {
            accounts: BTreeMap::new(),
            differences: general.into(),
        }
    }

    pub(crate) fn add_file(&mut self, text: &str) -> anyhow::Result<()> {
        let file = file::parse(text)?;
        let mut notes = Notes {
            user: None,
            differences: &mut self.differences,
        };
        for address in items(file.global_white_remote_addresses.as_ref()) {
            let detail = format!(
                "the white list entry {address} is not imported; clients there now need credentials"
            );
            notes.add(Kind::WhiteList, detail);
        }
        for key in file.others.keys().filter(|key| *key != "dataVersion") {
            notes.add(
                Kind::UnknownKey,
                format!("the unknown key {key} is not imported"),
            );
        }
        for (index, account) in items(file.accounts.as_ref()).enumerate() {
            self.add_account(account)
                .with_context(|| format!("account {}", index + 1))?;
        }
        Ok(())
    }

    fn add_account(&mut self, plain: &PlainAccount) -> anyhow::Result<()> {
        let name = plain
            .access_key
            .as_deref()
            .context("accessKey is missing")?;
        let password = plain
            .secret_key
            .as_deref()
            .context("secretKey is missing")?;
        rmq_auth::check_username(name).context("accessKey")?;
        check_password(password).context("secretKey")?;
        let mut notes = Notes {
            user: Some(name),
            differences: &mut self.differences,
        };
        if self.accounts.contains_key(name) {
            notes.add(
                Kind::SkippedAccount,
                "a second account of this name is skipped, as in Java",
            );
            return Ok(());
        }
        for (key, value) in [("accessKey", name), ("secretKey", password)] {
            if is_reformatted_number(value) {
                let detail = format!(
                    "{key} is imported as written; unless it is quoted, Java may have read it as \
                     a number and expected another spelling from clients"
                );
                notes.add(Kind::NumericKey, detail);
            }
        }
        if let Some(address) = plain
            .white_remote_address
            .as_deref()
            .filter(|text| !text.trim().is_empty())
        {
            let detail = format!(
                "whiteRemoteAddress {address} is not imported; clients there now need the right \
                 secret key and permissions"
            );
            notes.add(Kind::WhiteList, detail);
        }
        let (kind, policies) = if is_admin(plain)? {
            if items(plain.topic_perms.as_ref())
                .chain(items(plain.group_perms.as_ref()))
                .next()
                .is_some()
            {
                notes.add(
                    Kind::RestrictedAdmin,
                    "becomes a Super user, which topicPerms and groupPerms no longer restrict",
                );
            }
            (UserType::Super, Vec::new())
        } else {
            (UserType::Normal, policies(plain, &mut notes)?)
        };
        let user = UserInfo {
            username: name.to_owned(),
            password: Some(password.to_owned()),
            user_type: Some(kind.wire_name()),
            ..UserInfo::default()
        };
        self.accounts
            .insert(name.to_owned(), Account { user, policies });
        Ok(())
    }
}

fn is_admin(plain: &PlainAccount) -> anyhow::Result<bool> {
    match plain
        .admin
        .as_deref()
        .unwrap_or_default()
        .to_ascii_lowercase()
        .as_str()
    {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" | "" => Ok(false),
        _ => anyhow::bail!("admin must be true or false"),
    }
}

/// Whether YAML 1.1 may read the text as a number that prints differently, like the octal `01234567`.
fn is_reformatted_number(text: &str) -> bool {
    let is_decimal = !text.starts_with('0') && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_number = text.starts_with("0x") || text.replace(['_', ':'], "").parse::<f64>().is_ok();
    is_number && !is_decimal
}

#[derive(Clone, Copy, Default)]
struct Permission {
    publish: bool,
    subscribe: bool,
}

impl Permission {
    fn parse(word: Option<&str>, place: &str, notes: &mut Notes<'_>) -> Self {
        let (publish, subscribe) = match word.unwrap_or_default().trim() {
            "PUB" => (true, false),
            "SUB" => (false, true),
            "PUB|SUB" | "SUB|PUB" => (true, true),
            "DENY" | "" => (false, false),
            _ => {
                let detail = format!(
                    "the permission of {place} is not PUB, SUB, PUB|SUB or DENY, and denies as in Java"
                );
                notes.add(Kind::UnknownPermission, detail);
                (false, false)
            }
        };
        Self { publish, subscribe }
    }

    /// The entry that allows what is granted, or the one that denies what is not.
    fn entry(self, resource: &str, allow: bool) -> Option<PolicyEntryInfo> {
        let mut actions = Vec::new();
        // ACL 1.0 never asks for PUB on a group.
        if self.publish == allow && resource.starts_with("Topic:") {
            actions.push("Pub".to_owned());
        }
        if self.subscribe == allow {
            actions.push("Sub".to_owned());
        }
        (!actions.is_empty()).then(|| PolicyEntryInfo {
            resource: resource.to_owned(),
            actions,
            source_ips: Vec::new(),
            decision: if allow { "Allow" } else { "Deny" }.to_owned(),
        })
    }
}

fn policies(plain: &PlainAccount, notes: &mut Notes<'_>) -> anyhow::Result<Vec<PolicyInfo>> {
    let mut parse = |word, key| Permission::parse(word, key, notes);
    let topics = parse(plain.default_topic_perm.as_deref(), "defaultTopicPerm");
    let groups = parse(plain.default_group_perm.as_deref(), "defaultGroupPerm");
    let mut named = named_permissions(plain, notes)?;
    named
        .entry(TRACE_TOPIC.to_owned())
        .or_insert(topics)
        .publish = true;
    // A named permission hides the default in ACL 1.0. In ACL 2.0, an action that no entry names
    // falls through to the default policy, so it must be denied explicitly.
    let custom = named.iter().flat_map(|(resource, permission)| {
        [true, false].map(|allow| permission.entry(resource, allow))
    });
    let defaults = [topics.entry("Topic:*", true), groups.entry("Group:*", true)];
    let policy = |kind: &str, entries| PolicyInfo {
        policy_type: Some(kind.to_owned()),
        entries,
    };
    let mut policies = vec![
        policy("Custom", custom.flatten().collect()),
        policy("Default", defaults.into_iter().flatten().collect()),
    ];
    policies.retain(|policy| !policy.entries.is_empty());
    Ok(rmq_auth::Acl::new(&policies)?.policies())
}

/// Permissions by resource. As in Java, groups are read first and the last item of a name wins.
fn named_permissions(
    plain: &PlainAccount,
    notes: &mut Notes<'_>,
) -> anyhow::Result<BTreeMap<String, Permission>> {
    let mut named = BTreeMap::new();
    // ACL 1.0 knows a group by its retry topic.
    for (key, prefix, list) in [
        ("groupPerms", "%RETRY%", &plain.group_perms),
        ("topicPerms", "", &plain.topic_perms),
    ] {
        for (index, item) in items(list.as_ref()).enumerate() {
            let parts: Vec<&str> = item
                .split('=')
                .filter(|part| !part.is_empty())
                .map(str::trim)
                .collect();
            let [name, word] = parts[..] else {
                anyhow::bail!(
                    "item {} of {key} must be NAME=PERMISSION, such as orders=SUB",
                    index + 1
                );
            };
            let place = format!("{name} in {key}");
            match resource(&format!("{prefix}{name}")) {
                Ok(resource) => {
                    if named
                        .insert(resource, Permission::parse(Some(word), &place, notes))
                        .is_some()
                    {
                        notes.add(
                            Kind::SkippedPermission,
                            format!("{place} is repeated; the last item counts, as in Java"),
                        );
                    }
                }
                Err(reason) => notes.add(
                    Kind::SkippedPermission,
                    format!("{place} is not imported: {reason}"),
                ),
            }
        }
    }
    Ok(named)
}

/// The resource of ACL 2.0 that stands for a topic, or why there is none.
fn resource(topic: &str) -> Result<String, &'static str> {
    match topic.strip_prefix("%RETRY%") {
        _ if topic.contains('*') => Err("ACL 1.0 has no wildcards, so it matched nothing"),
        Some(group) if GroupName::parse(group).is_ok() => Ok(format!("Group:{group}")),
        None if TopicName::parse(topic).is_ok() => Ok(format!("Topic:{topic}")),
        _ => Err("it is not a valid name, so it matched nothing"),
    }
}
