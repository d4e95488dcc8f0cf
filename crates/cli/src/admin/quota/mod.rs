//! `admin quota`: set, delete and list; usage is in its own file.

mod usage;

use std::str::FromStr;

use anyhow::{anyhow, ensure};
use clap::Subcommand;
use rmq_admin::{AdminClient, Answers, ListedQuota, QuotaChange, QuotaOutcome, Scope, text::size};
use rmq_protocol::body::{Quota, QuotaKind, QuotaLimit};
use rmq_types::units;
use serde::Serialize;

use super::{
    advice::advise,
    outcome::{ChangeView, require_all},
    output::{Output, table},
    scope::ScopeArgs,
};
use crate::say::say;

#[derive(Debug, Subcommand)]
pub(super) enum QuotaVerb {
    /// Set the given limits of a quota and keep the others; each limit holds for each broker group
    Set(SetArgs),
    /// Delete a quota with all its limits
    Delete(SelectArgs),
    /// List quotas
    List(SelectArgs),
    /// Show how much users, topics and consumer groups use, and which limit is slowing them
    Usage(usage::UsageArgs),
}

#[derive(Debug, clap::Args)]
#[group(multiple = false)]
struct SubjectArgs {
    /// The quota of this user
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// The default for each user, for the limits that its own quota leaves out
    #[arg(long)]
    default_user: bool,
    /// The quota of this topic
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// The quota of this consumer group
    #[arg(long = "consumer-group", visible_alias = "group", value_name = "GROUP")]
    group: Option<String>,
}

impl SubjectArgs {
    fn key(&self) -> Option<(QuotaKind, &str)> {
        let all = [
            (QuotaKind::User, self.user.as_deref()),
            (QuotaKind::DefaultUser, self.default_user.then_some("")),
            (QuotaKind::Topic, self.topic.as_deref()),
            (QuotaKind::ConsumerGroup, self.group.as_deref()),
        ];
        all.into_iter().find_map(|(kind, name)| Some((kind, name?)))
    }

    fn required(&self) -> anyhow::Result<(QuotaKind, &str)> {
        let missing =
            "say whose quota it is: pass --user, --default-user, --topic or --consumer-group";
        self.key().ok_or_else(|| anyhow!(missing))
    }
}

#[derive(Debug, clap::Args)]
pub(super) struct SelectArgs {
    #[command(flatten)]
    subject: SubjectArgs,
    #[command(flatten)]
    scope: ScopeArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct SetArgs {
    #[command(flatten)]
    select: SelectArgs,
    /// Messages that may be sent per second; none removes a limit
    #[arg(long, value_name = "N|none")]
    send_messages_per_second: Option<Amount>,
    /// Bytes that may be sent per second, such as 10Mi
    #[arg(long, value_name = "SIZE|none")]
    send_bytes_per_second: Option<Amount>,
    /// Messages that may be read per second
    #[arg(long, value_name = "N|none")]
    read_messages_per_second: Option<Amount>,
    /// Bytes that may be read per second, such as 10Mi
    #[arg(long, value_name = "SIZE|none")]
    read_bytes_per_second: Option<Amount>,
    /// Connections on which a user may send or read, on each member
    #[arg(long, value_name = "N|none")]
    connections: Option<Amount>,
    /// Topics that a user may have created
    #[arg(long, value_name = "N|none")]
    topics: Option<Amount>,
    /// Consumer groups that a user may have created
    #[arg(long, value_name = "N|none")]
    consumer_groups: Option<Amount>,
}

impl SetArgs {
    fn change(&self) -> anyhow::Result<QuotaChange> {
        let (kind, name) = self.select.subject.required()?;
        let given = [
            (
                QuotaLimit::SendMessagesPerSecond,
                self.send_messages_per_second,
            ),
            (QuotaLimit::SendBytesPerSecond, self.send_bytes_per_second),
            (
                QuotaLimit::ReadMessagesPerSecond,
                self.read_messages_per_second,
            ),
            (QuotaLimit::ReadBytesPerSecond, self.read_bytes_per_second),
            (QuotaLimit::Connections, self.connections),
            (QuotaLimit::Topics, self.topics),
            (QuotaLimit::ConsumerGroups, self.consumer_groups),
        ];
        let limits = given
            .into_iter()
            .filter_map(|(limit, it)| Some((limit, it?.0)));
        let limits: Vec<_> = limits.collect();
        ensure!(
            !limits.is_empty(),
            "nothing to set: pass at least one limit (see --help)"
        );
        let name = name.to_owned();
        Ok(QuotaChange { kind, name, limits })
    }
}

/// The value of a limit, or none to remove it.
#[derive(Clone, Copy, Debug)]
struct Amount(Option<u64>);

impl FromStr for Amount {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match units::rate(text) {
            Some(amount) => Ok(Self(Some(amount))),
            None if text.eq_ignore_ascii_case("none") => Ok(Self(None)),
            None => Err("expected a number such as 500, 10k or 10Mi, or none"),
        }
    }
}

pub(super) async fn run(admin: &AdminClient, verb: &QuotaVerb, out: Output) -> anyhow::Result<()> {
    match verb {
        QuotaVerb::Set(args) => apply(admin, &args.change()?, &args.select.scope, out)
            .await
            .map(drop),
        QuotaVerb::Delete(args) => delete(admin, args, out).await,
        QuotaVerb::List(args) => list(admin, args, out).await,
        QuotaVerb::Usage(args) => usage::run(admin, args, out).await,
    }
}

async fn apply(
    admin: &AdminClient,
    change: &QuotaChange,
    scope: &ScopeArgs,
    out: Output,
) -> anyhow::Result<Answers<QuotaOutcome>> {
    change.check().map_err(anyhow::Error::msg)?;
    let scope = scope.scope_or(Scope::OnlyCluster);
    let answers = admin.change_quota(change, &scope).await.map_err(advise)?;
    let subject = format!("quota of {}", subject(change.kind, &change.name));
    let view = ChangeView::of(subject, &answers, |QuotaOutcome { before, after }| {
        match (before.is_empty(), after.is_empty()) {
            (true, true) => ("absent", None),
            (true, false) => ("created", Some(brief(*after))),
            (false, true) => ("deleted", Some(format!("previously {}", brief(*before)))),
            (false, false) if before == after => ("unchanged", Some(brief(*after))),
            (false, false) => ("changed", Some(brief(*after))),
        }
    });
    view.print(out)?;
    require_all(&answers)?;
    let QuotaChange { kind, name, .. } = change;
    if answers.successes().any(|(_, it)| !it.after.is_empty())
        && let Some(known) = admin.quota_subjects(*kind, &scope).await
        && !known.contains(name)
    {
        say!("warning: there is no {kind} {name}; check the spelling, or create it");
    }
    Ok(answers)
}

async fn delete(admin: &AdminClient, args: &SelectArgs, out: Output) -> anyhow::Result<()> {
    let (kind, name) = args.subject.required()?;
    let change = QuotaChange::replace(kind, name, Quota::default());
    let answers = apply(admin, &change, &args.scope, out).await?;
    ensure!(
        answers.successes().any(|(_, it)| !it.before.is_empty()),
        "there is no such quota, so there is nothing to delete; see `rocketmq admin quota list`"
    );
    Ok(())
}

#[derive(Debug, Serialize)]
struct ListView {
    quotas: Vec<ListedQuota>,
}

async fn list(admin: &AdminClient, args: &SelectArgs, out: Output) -> anyhow::Result<()> {
    let scope = args.scope.scope_or(Scope::AllClusters);
    let answers = admin.quotas(&scope).await.map_err(advise)?;
    let (key, mut listed) = (args.subject.key(), answers.listed());
    listed.retain(|it| key.is_none_or(|key| key == (it.entry.kind, it.entry.name.as_str())));
    let view = ListView { quotas: listed };
    out.report(&view, &answers, list_text)?;
    if view.quotas.is_empty() {
        let whose = key.map(|(kind, name)| format!(" for {}", subject(kind, name)));
        out.remark(&format!(
            "there is no quota{}: set one with `rocketmq admin quota set`",
            whose.unwrap_or_default()
        ));
    }
    Ok(())
}

fn list_text(view: &ListView) -> String {
    let rows = view.quotas.iter().map(|row| {
        let differs = if row.differs { " (others differ)" } else { "" };
        [
            subject(row.entry.kind, &row.entry.name),
            format!("{}{differs}", row.brokers.join(",")),
            brief(row.entry.quota),
        ]
    });
    table(["QUOTA OF", "BROKERS", "LIMITS ON EACH"], rows)
}

fn subject(kind: QuotaKind, name: &str) -> String {
    match kind {
        QuotaKind::DefaultUser => "each user by default".to_owned(),
        _ => format!("{kind} {name}"),
    }
}

fn amount(limit: QuotaLimit, value: u64) -> String {
    match limit {
        QuotaLimit::SendBytesPerSecond | QuotaLimit::ReadBytesPerSecond => size(value),
        _ => value.to_string(),
    }
}

/// The limits in one line.
fn brief(quota: Quota) -> String {
    let each = quota
        .values()
        .map(|(limit, value)| format!("{limit}={}", amount(limit, value)));
    each.collect::<Vec<_>>().join(", ")
}
