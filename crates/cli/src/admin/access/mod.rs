//! `admin user` and `admin acl`, and what they share.
//!
//! **Invariant:** no password is taken from the command line or written to the output.

pub(super) mod acl;
pub(super) mod copies;
mod import;
pub(crate) mod plain_acl;
pub(super) mod user;

use std::{collections::BTreeMap, fs::File, io::Read, path::Path};

use anyhow::Context as _;
use rmq_admin::{AccessChange, AdminClient, Answers, AskError, Scope, Target};
use rmq_protocol::java_properties::TEXT_BYTES_MAX;
use serde::Serialize;

use super::{
    advice::advise,
    outcome::{ChangeView, Row, require_all},
    output::{Output, visible},
};
use crate::say::say;

/// A row of a list, with the broker groups that have it. Groups that disagree give several rows.
#[derive(Debug, Serialize)]
struct OnBrokers<T> {
    #[serde(flatten)]
    item: T,
    brokers: Vec<String>,
}

fn merged<A, T: Ord>(answers: &Answers<A>, items: impl Fn(&A) -> Vec<T>) -> Vec<OnBrokers<T>> {
    let mut found: BTreeMap<T, Vec<String>> = BTreeMap::new();
    for (target, answer) in answers.successes() {
        for item in items(answer) {
            found
                .entry(item)
                .or_default()
                .push(target.label().to_owned());
        }
    }
    found
        .into_iter()
        .map(|(item, brokers)| OnBrokers { item, brokers })
        .collect()
}

/// Makes a change and prints what each broker did.
async fn apply(
    admin: &AdminClient,
    change: &AccessChange,
    scope: &Scope,
    out: Output,
) -> anyhow::Result<()> {
    apply_with_details(admin, change, scope, out, |_| None).await
}

/// The same, with what `detail` says about each broker that made the change.
async fn apply_with_details(
    admin: &AdminClient,
    change: &AccessChange,
    scope: &Scope,
    out: Output,
    detail: impl Fn(&Target) -> Option<String>,
) -> anyhow::Result<()> {
    let (what, user, done) = match change {
        AccessChange::CreateUser(user) => ("user", &user.username, "created"),
        AccessChange::UpdateUser(user) => ("user", &user.username, "updated"),
        AccessChange::PutAccount { user, .. } => ("user", &user.username, "imported"),
        AccessChange::DeleteUser { user } => ("user", user, "deleted"),
        AccessChange::DeleteAcl { user } => ("ACL of", user, "deleted"),
        AccessChange::MergeAcl { user, .. } | AccessChange::DeleteAclEntries { user, .. } => {
            ("ACL of", user, "updated")
        }
    };
    let answers = admin.change_access(change, scope).await.map_err(advise)?;
    let view = ChangeView {
        subject: format!("{what} {user}"),
        servers: answers
            .iter()
            .map(|answer| Row::of(answer, |()| (done, detail(&answer.target))))
            .collect(),
    };
    view.print(out)?;
    let is_away =
        |error: &AskError| matches!(error, AskError::NoMaster { .. } | AskError::NoAnswer(_));
    let away = answers.failures().filter(|(_, error)| is_away(error));
    let away: Vec<_> = away.map(|(target, _)| target.label()).collect();
    if !away.is_empty() && answers.successes().next().is_some() {
        say!(
            "warning: the change has not reached {}, where the earlier version of the user still applies. A group \
             copies it from the others when it returns; `rocketmq admin status` warns until then",
            visible(&away.join(", "))
        );
    }
    require_all(&answers)
}

/// The text of a file, or of standard input for `-`.
pub(crate) fn read_text(path: &Path) -> anyhow::Result<String> {
    let failed = || format!("cannot read {}", path.display());
    let source: Box<dyn Read> = if path == Path::new("-") {
        Box::new(std::io::stdin())
    } else {
        Box::new(File::open(path).with_context(failed)?)
    };
    let mut bytes = Vec::new();
    source
        .take(TEXT_BYTES_MAX as u64 + 1)
        .read_to_end(&mut bytes)
        .with_context(failed)?;
    rmq_config::decode(&bytes).with_context(failed)
}

/// Refuses what brokers refuse, and a password that was damaged by decoding its file.
fn check_password(password: &str) -> anyhow::Result<()> {
    anyhow::ensure!(
        !password.contains(char::REPLACEMENT_CHARACTER),
        "the password is not valid UTF-8; save the file as UTF-8"
    );
    Ok(rmq_auth::check_password(password)?)
}
