//! The `User` and `AclPolicy` objects for the accounts of ACL 1.0 and the users of ACL 2.0.
//!
//! **Invariant:** no user is allowed more than before. A cluster with access control gets its users or no
//! manifest, because it would lock every client out.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail};
use rmq_protocol::body::{PolicyEntryInfo, PolicyInfo};
use serde_json::{Value, json};

use super::{Draft, object_name};
use crate::{
    admin::access::plain_acl::{Account, Conversion},
    migrate::check::names_of,
};

/// The most names in a permission, and the most permissions in an object.
const LIST_MAX: usize = 64;
const SOURCES_MAX: usize = 32;

pub(super) fn add(draft: &mut Draft<'_>, plain: Option<Conversion>) -> anyhow::Result<()> {
    let wishes = draft.wishes;
    let secret = format!("{}-old-passwords", wishes.name);
    let (mut passwords, mut names) = (BTreeMap::new(), Vec::new());
    for (name, Account { user, policies }) in accounts(draft, plain)? {
        if let Err(error) = rmq_auth::check_username(&name) {
            draft
                .notes
                .push(format!("the user {name} is left out: {error}"));
            continue;
        }
        let is = |text: &Option<String>, word: &str| {
            text.as_ref()
                .is_some_and(|it| it.eq_ignore_ascii_case(word))
        };
        let object = object_name(&name);
        let mut spec = json!({
            "cluster": wishes.name,
            "username": name,
            "passwordSecretRef": {"name": secret, "key": object},
        });
        if is(&user.user_type, "Super") {
            spec["type"] = json!("Super");
        }
        if is(&user.user_status, "disable") {
            spec["enabled"] = json!(false);
        }
        let permissions = permissions(draft, &name, &policies)?;
        let mut parts = permissions.chunks(LIST_MAX);
        if let Some(first) = parts.next() {
            spec["permissions"] = json!(first);
        }
        draft.add("User", &object, spec);
        for (number, part) in (2..).zip(parts) {
            let spec = json!({"cluster": wishes.name, "user": name, "permissions": part});
            draft.add("AclPolicy", &format!("{object}.{number}"), spec);
        }
        match user.password.filter(|_| wishes.show_passwords) {
            Some(password) => drop(passwords.insert(object, password)),
            None => names.push(object),
        }
    }
    if !names.is_empty() {
        let way = if wishes.show_passwords {
            "the brokers did not return them"
        } else {
            "--show-passwords prints it"
        };
        draft.notes.push(format!(
            "the Secret {secret} needs each user's password under the name of its object ({}); {way}",
            names_of(names)
        ));
    }
    if !passwords.is_empty() {
        let metadata = draft.metadata(&secret);
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": passwords});
        draft.objects.push(secret);
    }
    Ok(())
}

fn accounts(
    draft: &mut Draft<'_>,
    plain: Option<Conversion>,
) -> anyhow::Result<BTreeMap<String, Account>> {
    let inventory = draft.inventory;
    let mut all: BTreeMap<String, Account> = BTreeMap::new();
    for (group, master) in inventory.masters().filter(|(_, it)| it.has_users()) {
        let Some((users, acls)) = &master.accounts else {
            bail!(
                "cannot read the users of {}; sign as a Super user, with --access-key and --secret-key-file",
                group.name
            );
        };
        let acls = acls
            .iter()
            .map(|acl| (acl.subject.trim_start_matches("User:"), &acl.policies));
        let acls: BTreeMap<_, _> = acls.collect();
        for user in users {
            let name = &user.username;
            let policies = acls.get(name.as_str()).map_or(&[][..], |it| it.as_slice());
            let first = all.entry(name.clone()).or_insert_with(|| Account {
                user: user.clone(),
                policies: policies.to_vec(),
            });
            if first.user != *user || first.policies != policies {
                let group = &group.name;
                draft.notes.push(format!(
                    "the user {name} differs on {group}; the first group's is taken"
                ));
            }
        }
    }
    let needs_file = inventory.masters().any(|(_, it)| it.is_on("aclEnable"));
    let Some(plain) = plain.filter(|it| !it.accounts.is_empty()) else {
        if needs_file {
            bail!(
                "the cluster uses ACL 1.0, whose accounts cannot be read from a broker; pass their files with --plain-acl"
            );
        }
        return Ok(all);
    };
    for difference in plain.differences {
        let user = difference.user.as_deref().unwrap_or("all users");
        draft.notes.push(format!("{user}: {}", difference.detail));
    }
    // As in Java's own migration, a user of ACL 2.0 stays as it is.
    for (name, account) in plain.accounts {
        all.entry(name).or_insert(account);
    }
    Ok(all)
}

/// An object has no default policy, so its entries join the others. Denials come first, so that they are in the
/// `User` if the rest needs further objects.
fn permissions(
    draft: &mut Draft<'_>,
    user: &str,
    policies: &[PolicyInfo],
) -> anyhow::Result<Vec<Value>> {
    let acl =
        rmq_auth::Acl::new(policies).with_context(|| format!("the permissions of user {user}"))?;
    let (mut custom, mut defaults) = (Vec::new(), Vec::new());
    for policy in acl.policies() {
        let is_default = policy.policy_type.as_deref() == Some("Default");
        let entries = if is_default {
            &mut defaults
        } else {
            &mut custom
        };
        entries.extend(policy.entries);
    }
    defaults.retain(|default| {
        let is_hidden = custom.iter().any(|entry| hides(entry, default));
        if is_hidden {
            draft.notes.push(format!(
                "{user}: the default entry for {} conflicts with another, and the stricter one counts; check it",
                default.resource
            ));
        }
        !is_hidden || default.decision == "Deny"
    });
    let mut joined: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for entry in custom.iter().chain(&defaults) {
        let is_allowed = entry.decision != "Deny";
        let fields: &[(&str, &str)] = match entry.resource.split_once(':') {
            None => &[("topics", "*"), ("groups", "*"), ("cluster", "")],
            Some(("Topic", name)) => &[("topics", name)],
            Some(("Group", name)) => &[("groups", name)],
            Some(("Cluster", name)) if matches(name, &draft.inventory.cluster) => {
                &[("cluster", "")]
            }
            Some(_) => &[],
        };
        let is_name = |name: &str| {
            let mut bytes = name.strip_suffix('*').unwrap_or(name).bytes();
            name.len() <= 128
                && bytes.all(|byte| byte.is_ascii_alphanumeric() || b"%|_-".contains(&byte))
        };
        if fields.is_empty() || !fields.iter().all(|(_, name)| is_name(name)) {
            let resource = &entry.resource;
            draft.notes.push(format!(
                "{user}: the entry for {resource} matches nothing here, and is left out"
            ));
            continue;
        }
        if entry.resource == "*" && !is_allowed {
            draft.notes.push(format!(
                "{user}: the denial of * now also wins over Topic:* and Group:*; check it"
            ));
        }
        let sources = entry.source_ips.chunks(SOURCES_MAX);
        for sources in sources.chain(entry.source_ips.is_empty().then_some(&[][..])) {
            for &(field, name) in fields {
                joined
                    .entry((is_allowed, field, &entry.actions, sources))
                    .or_default()
                    .push(name);
            }
        }
    }
    let mut permissions = Vec::new();
    for ((is_allowed, field, actions, sources), names) in joined {
        for names in names.chunks(LIST_MAX) {
            let mut permission = json!({"actions": actions});
            permission[field] = if field == "cluster" {
                json!(true)
            } else {
                json!(names)
            };
            if !is_allowed {
                permission["decision"] = json!("Deny");
            }
            if !sources.is_empty() {
                permission["sourceIps"] = json!(sources);
            }
            permissions.push(permission);
        }
    }
    Ok(permissions)
}

/// Whether `entry` decided against a default entry that would win, or tie, once both are in one policy.
fn hides(entry: &PolicyEntryInfo, default: &PolicyEntryInfo) -> bool {
    entry.decision != default.decision && matches(&entry.resource, &default.resource)
}

fn matches(pattern: &str, name: &str) -> bool {
    pattern
        .strip_suffix('*')
        .map_or(pattern == name, |prefix| name.starts_with(prefix))
}
