//! `admin lite lag`, `client` and `reset`, and the options that bind a group to a parent topic.

use anyhow::{bail, ensure};
use clap::{ValueEnum, value_parser};
use rmq_admin::{
    AdminClient, LiteChange, LiteClient, LiteLags, LiteMove, LiteName, OnBroker, Scope,
};
use rmq_protocol::lite::Binding;
use rmq_types::{GroupName, TopicName};

use super::ByBroker;
use crate::admin::{
    advice::advise,
    archive::text::moment,
    offset::Destination,
    outcome::require_all,
    output::{Output, Table, cell},
    scope::ScopeArgs,
};

#[derive(Debug, clap::Args)]
pub(in crate::admin) struct BindingArgs {
    /// Make it a group of lite consumers of this parent topic; none removes the binding
    #[arg(long, value_name = "TOPIC|none")]
    lite_parent: Option<TopicName>,
    /// Whether a new subscriber takes a lite topic over from the previous one [default: false]
    #[arg(long, value_name = "true|false")]
    lite_exclusive: Option<bool>,
    /// Whether a subscriber that takes a lite topic over starts at its first message [default: false]
    #[arg(long, value_name = "true|false")]
    lite_reset_on_takeover: Option<bool>,
    /// Whether unsubscribing moves the group back to the lite topic's first message [default: false]
    #[arg(long, value_name = "true|false")]
    lite_reset_on_unsubscribe: Option<bool>,
    /// Maximum number of lite topics that one client subscribes to [default: 2000]
    #[arg(long, value_name = "N", value_parser = value_parser!(i32).range(1..))]
    lite_max_subscriptions: Option<i32>,
    /// Whether clients receive every lite topic of the parent, without subscribing [default: false]
    #[arg(long, value_name = "true|false")]
    lite_wildcard: Option<bool>,
}

impl BindingArgs {
    /// Fails if a setting would have no effect, because the group has no parent afterwards.
    pub(in crate::admin) async fn change(
        &self,
        admin: &AdminClient,
        group: &GroupName,
        scope: &Scope,
    ) -> anyhow::Result<LiteChange> {
        let settings = LiteChange {
            exclusive: self.lite_exclusive,
            reset_on_takeover: self.lite_reset_on_takeover,
            reset_on_unsubscribe: self.lite_reset_on_unsubscribe,
            max_subscriptions: self.lite_max_subscriptions,
            wildcard: self.lite_wildcard,
            ..LiteChange::default()
        };
        let has_settings = settings != LiteChange::default();
        let change = settings.with_parent(self.lite_parent.as_ref());
        if has_settings && change.parent.is_none() {
            let tables = admin.find_group(group, scope).await.map_err(advise)?;
            let is_bound = tables.successes().all(|(_, config)| {
                config
                    .as_ref()
                    .is_some_and(|it| Binding::of(&it.attributes).is_some())
            });
            ensure!(
                is_bound && !change.unbind,
                "the --lite options need a group with a parent topic: pass --lite-parent TOPIC"
            );
        }
        Ok(change)
    }
}

#[derive(Debug, clap::Args)]
pub(in crate::admin) struct LagArgs {
    /// Name of the consumer group
    #[arg(value_name = "GROUP")]
    group: GroupName,
    /// Number of lite topics to show
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = value_parser!(u16).range(1..=1000))]
    top: u16,
    /// What makes a lite topic rank first
    #[arg(long, value_enum, default_value_t = By::Count)]
    by: By,
    #[command(flatten)]
    scope: ScopeArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum By {
    /// The most unconsumed messages
    Count,
    /// The oldest unconsumed message
    Age,
}

#[derive(Debug, clap::Args)]
pub(in crate::admin) struct ClientArgs {
    /// Name of the consumer group
    #[arg(value_name = "GROUP")]
    group: GroupName,
    /// ID of the client, as shown by `group progress`
    #[arg(value_name = "CLIENT_ID")]
    client_id: String,
    /// Maximum number of lite topics to show for each broker
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = value_parser!(u16).range(1..))]
    max: u16,
    #[command(flatten)]
    scope: ScopeArgs,
}

#[derive(Debug, clap::Args)]
pub(in crate::admin) struct ResetArgs {
    /// Name of the consumer group
    #[arg(value_name = "GROUP")]
    group: GroupName,
    /// Name of the lite topic
    #[arg(value_name = "LITE_TOPIC")]
    lite_topic: LiteName,
    #[command(flatten)]
    destination: Destination,
    /// Show the new offset without resetting
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    scope: ScopeArgs,
}

pub(super) async fn lag(admin: &AdminClient, args: &LagArgs, out: Output) -> anyhow::Result<()> {
    let (group, scope) = (&args.group, args.scope.scope_or(Scope::AllClusters));
    let answers = admin
        .lite_lags(group, args.top, &scope)
        .await
        .map_err(advise)?;
    let Some(view) = LiteLags::of(&answers, args.top, args.by == By::Age) else {
        require_all(&answers)?;
        bail!("group {group} or its parent topic does not exist; see `rocketmq admin group list`");
    };
    out.report(&view, &answers, lag_text)
}

fn lag_text(view: &LiteLags) -> String {
    let rows = Table::of(&view.lite_topics)
        .column("LITE TOPIC", |it| &it.lite_topic)
        .column("BROKER", |it| &it.broker)
        .column("LAG", |it| it.lag)
        .column("OLDEST UNCONSUMED", |it| {
            cell(it.oldest_unconsumed_at.map(moment))
        })
        .render();
    format!(
        "{rows}\n\nlag {} in all lite topics of {}",
        view.lag, view.parent
    )
}

pub(super) async fn client(
    admin: &AdminClient,
    args: &ClientArgs,
    out: Output,
) -> anyhow::Result<()> {
    let (group, scope) = (&args.group, args.scope.scope_or(Scope::AllClusters));
    let answers = admin
        .lite_client(group, &args.client_id, args.max, &scope)
        .await;
    let answers = answers.map_err(advise)?;
    let brokers = OnBroker::all(&answers, Clone::clone);
    if brokers.is_empty() {
        require_all(&answers)?;
        bail!(
            "group {group} has no lite consumer {:?}; `rocketmq admin group progress {group}` lists its members",
            args.client_id
        );
    }
    out.report(&ByBroker { brokers }, &answers, client_text)
}

fn client_text(view: &ByBroker<LiteClient>) -> String {
    Table::of(&view.brokers)
        .column("BROKER", |it| &it.broker)
        .column("LAST POLL", |it| cell(it.report.last_poll_at.map(moment)))
        .column("SUBSCRIPTIONS", |it| it.report.subscriptions)
        .column("LITE TOPICS", |it| {
            let shown = &it.report.lite_topics;
            let is_cut =
                usize::try_from(it.report.subscriptions).is_ok_and(|all| all > shown.len());
            shown.join(",") + if is_cut { ",..." } else { "" }
        })
        .render()
}

pub(super) async fn reset(
    admin: &AdminClient,
    args: &ResetArgs,
    out: Output,
) -> anyhow::Result<()> {
    let (group, lite) = (&args.group, &args.lite_topic);
    let scope = args.scope.scope_or(Scope::AllClusters);
    let to = args.destination.resolve()?;
    let mut answers = admin
        .preview_lite_reset(group, lite, to, &scope)
        .await
        .map_err(advise)?;
    let planned = OnBroker::all(&answers, Clone::clone);
    if planned.is_empty() {
        require_all(&answers)?;
        bail!(
            "group {group} does not exist, or its parent topic has no lite topic {lite}; see `rocketmq \
             admin group list`"
        );
    }
    LiteMove::check(&planned, to)?;
    if !args.dry_run {
        answers = admin
            .reset_lite_offset(group, lite, to, &scope)
            .await
            .map_err(advise)?;
    }
    let brokers = OnBroker::all(&answers, Clone::clone);
    out.report(&ByBroker { brokers }, &answers, reset_text)?;
    if args.dry_run {
        out.remark("nothing was changed");
    }
    Ok(())
}

fn reset_text(view: &ByBroker<LiteMove>) -> String {
    Table::of(&view.brokers)
        .column("BROKER", |it| &it.broker)
        .column("OLD OFFSET", |it| it.report.from)
        .column("NEW OFFSET", |it| it.report.to)
        .render()
}
