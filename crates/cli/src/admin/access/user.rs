//! `admin user`: list, create, update and delete.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::{ArgGroup, Subcommand, ValueEnum};
use rmq_admin::{AccessChange, AdminClient, Scope};
use rmq_protocol::body::UserInfo;
use rmq_types::{Clock as _, SystemClock, Timestamp};
use serde::Serialize;

use super::{OnBrokers, apply, check_password, merged, read_text};
use crate::admin::{
    advice::advise,
    output::{Output, Table, cell},
    scope::ScopeArgs,
    time,
};

#[derive(Debug, Subcommand)]
pub(in crate::admin) enum UserVerb {
    /// List users
    List(ScopeArgs),
    /// Create a user; a normal user has no permissions until `acl set` grants some
    Create {
        #[command(flatten)]
        subject: Subject,
        /// File with the password (the clients' secret key), or - for standard input
        #[arg(long, value_name = "FILE")]
        password_file: PathBuf,
        /// Type of the user
        #[arg(long = "type", value_name = "TYPE", value_enum, default_value_t = UserType::Normal)]
        kind: UserType,
    },
    /// Change the password, type or status of a user
    Update(UpdateArgs),
    /// Delete a user with its permissions, and close its connections
    Delete(Subject),
}

/// A user, and the brokers to which its change is sent. The other groups copy it from them.
#[derive(Debug, clap::Args)]
pub(in crate::admin) struct Subject {
    /// Name of the user (the clients' access key)
    #[arg(value_name = "USER")]
    pub(super) user: String,
    #[command(flatten)]
    scope: ScopeArgs,
}

impl Subject {
    pub(super) fn scope(&self) -> Scope {
        self.scope.scope_or(Scope::OnlyCluster)
    }
}

#[derive(Debug, clap::Args)]
#[command(group(ArgGroup::new("changes").required(true).multiple(true)))]
pub(in crate::admin) struct UpdateArgs {
    #[command(flatten)]
    subject: Subject,
    /// File with the new password, or - for standard input
    #[arg(long, value_name = "FILE", group = "changes")]
    password_file: Option<PathBuf>,
    /// Accept the old password for this long as well, such as 30m or 24h; Java brokers cannot
    #[arg(long, value_name = "DURATION", requires = "password_file", value_parser = time::delay_millis)]
    overlap: Option<i64>,
    /// Type of the user
    #[arg(long = "type", value_name = "TYPE", value_enum, group = "changes")]
    kind: Option<UserType>,
    /// Whether the user may connect
    #[arg(long, value_name = "true|false", group = "changes")]
    enabled: Option<bool>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(in crate::admin) enum UserType {
    /// May do what its ACL allows
    Normal,
    /// May do everything, and manages users
    Super,
}

impl UserType {
    pub(super) fn wire_name(self) -> String {
        match self {
            Self::Normal => "Normal".to_owned(),
            Self::Super => "Super".to_owned(),
        }
    }
}

pub(in crate::admin) async fn run(
    admin: &AdminClient,
    verb: &UserVerb,
    out: Output,
) -> anyhow::Result<()> {
    let (subject, change) = match verb {
        UserVerb::List(scope) => return list(admin, scope, out).await,
        UserVerb::Create {
            subject,
            password_file,
            kind,
        } => {
            let user = UserInfo {
                username: subject.user.clone(),
                password: Some(read_password(password_file)?),
                user_type: Some(kind.wire_name()),
                ..UserInfo::default()
            };
            (subject, AccessChange::CreateUser(user))
        }
        UserVerb::Update(args) => (&args.subject, AccessChange::UpdateUser(args.changes()?)),
        UserVerb::Delete(subject) => {
            require_existing(admin, subject).await?;
            let user = subject.user.clone();
            (subject, AccessChange::DeleteUser { user })
        }
    };
    apply(admin, &change, &subject.scope(), out).await
}

impl UpdateArgs {
    fn changes(&self) -> anyhow::Result<UserInfo> {
        let expiry = self
            .overlap
            .map(|overlap| SystemClock.now().plus_millis(overlap));
        let status = |enabled| if enabled { "enable" } else { "disable" }.to_owned();
        Ok(UserInfo {
            username: self.subject.user.clone(),
            password: self
                .password_file
                .as_deref()
                .map(read_password)
                .transpose()?,
            user_type: self.kind.map(UserType::wire_name),
            user_status: self.enabled.map(status),
            previous_password_expires_at: expiry.map(Timestamp::millis),
            ..UserInfo::default()
        })
    }
}

fn read_password(path: &Path) -> anyhow::Result<String> {
    let text = read_text(path)?;
    let password =
        crate::security::password_line(&text).with_context(|| path.display().to_string())?;
    // Nobody sees such a space, and clients that are given the visible password would be refused.
    anyhow::ensure!(
        password == password.trim(),
        "the password in {} begins or ends with a space; remove it",
        path.display()
    );
    check_password(password).with_context(|| path.display().to_string())?;
    Ok(password.to_owned())
}

/// Brokers delete a missing user without complaint, so a typo would look like a revocation.
async fn require_existing(admin: &AdminClient, subject: &Subject) -> anyhow::Result<()> {
    let answers = admin.users(&subject.scope()).await.map_err(advise)?;
    let mut users = answers.successes().flat_map(|(_, users)| users);
    anyhow::ensure!(
        users.any(|user| user.username == subject.user) || !answers.is_complete(),
        "there is no user {}; see `rocketmq admin user list`",
        subject.user
    );
    Ok(())
}

#[derive(Debug, Serialize)]
struct ListView {
    users: Vec<OnBrokers<UserView>>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
struct UserView {
    user: String,
    #[serde(rename = "type")]
    kind: String,
    enabled: bool,
    old_password_until: Option<String>,
}

impl UserView {
    fn of(user: &UserInfo) -> Self {
        let until = user
            .previous_password_expires_at
            .map(Timestamp::from_millis);
        Self {
            user: user.username.clone(),
            kind: user.user_type.clone().unwrap_or_default(),
            enabled: user.user_status.as_deref() != Some("disable"),
            old_password_until: until.map(time::show),
        }
    }
}

async fn list(admin: &AdminClient, scope: &ScopeArgs, out: Output) -> anyhow::Result<()> {
    let answers = admin
        .users(&scope.scope_or(Scope::AllClusters))
        .await
        .map_err(advise)?;
    let users = merged(&answers, |users| users.iter().map(UserView::of).collect());
    out.report(&ListView { users }, &answers, |view| {
        Table::of(&view.users)
            .column("USER", |it| &it.item.user)
            .column("TYPE", |it| &it.item.kind)
            .column("ENABLED", |it| if it.item.enabled { "yes" } else { "no" })
            .column("OLD PASSWORD UNTIL", |it| {
                cell(it.item.old_password_until.as_ref())
            })
            .column("BROKERS", |it| it.brokers.join(","))
            .render()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_file_may_have_blank_lines_but_no_invisible_spaces() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |text: &str| {
            std::fs::write(&file, text).unwrap();
            read_password(file.path()).map_err(|error| format!("{error:#}"))
        };
        assert_eq!(
            read("\u{feff}\r\ntwo words\r\n  \r\n").unwrap(),
            "two words"
        );
        assert!(read("secret \r\n").unwrap_err().contains("a space"));
        assert!(read("one\ntwo\n").unwrap_err().contains("one line"));
    }
}
