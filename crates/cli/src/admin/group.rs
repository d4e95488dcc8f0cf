//! `admin group`: list, create, delete; progress is in its own file.

use std::collections::{BTreeMap, BTreeSet};
use std::io::IsTerminal as _;

use anyhow::bail;
use clap::Subcommand;
use rmq_admin::{
    AdminClient, Answers, GroupChange, GroupMode, GroupOutcome, GroupPatience, Groups, RetryDelays,
    Scope,
};
use rmq_protocol::{body::SubscriptionGroupConfig, lite::Binding};
use rmq_types::{GroupName, TopicName, system};
use serde::Serialize;

use super::{
    advice::advise,
    describe,
    holdings::DeletionArgs,
    lite::BindingArgs,
    outcome::{ChangeView, require_all},
    output::{Output, Table, cell},
    progress::{self, ProgressArgs, is_known},
    scope::ScopeArgs,
    suggest::Kind,
    top,
    topic::report_deletion,
    trouble::{self, StateView},
};

#[derive(Debug, Subcommand)]
pub(super) enum GroupVerb {
    /// List consumer groups, their settings and which are stuck; system groups are hidden without --all
    List(ListArgs),
    /// Show a consumer group's state, lag, rates, members and settings, and the remedy if it is stuck
    Describe(describe::group::DescribeArgs),
    /// Rank the consumer groups by their state, lag or rate
    Top(top::GroupsArgs),
    /// Create a consumer group, or change the given settings of an existing one
    Create(CreateArgs),
    /// Change the given settings of a consumer group, which must exist
    Alter(CreateArgs),
    /// Show a group's offsets and lag for each queue, and its online members
    Progress(ProgressArgs),
    /// Delete a consumer group with its retry and dead-letter topics
    Delete(DeleteArgs),
}

#[derive(Debug, clap::Args)]
pub(super) struct ListArgs {
    #[command(flatten)]
    scope: ScopeArgs,
    /// Include system groups
    #[arg(short = 'a', long)]
    all: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct CreateArgs {
    /// Name of the consumer group
    #[arg(value_name = "GROUP")]
    group: GroupName,
    #[command(flatten)]
    scope: ScopeArgs,
    /// Whether Java push consumers with setClientRebalance(false) pull or pop, on all their topics;
    /// `default` removes the setting
    #[arg(long, value_name = "pull|pop|default")]
    mode: Option<GroupMode>,
    /// Waits before the retries of gRPC push consumers, such as 10s,1m,10m; the last one repeats, and
    /// `default` removes the setting
    #[arg(long, value_name = "DURATIONS")]
    retry_delays: Option<RetryDelays>,
    /// How long a job, or a pause of the consumers, may take before the group is reported as stuck, from 1m to 365d,
    /// such as 30m or 26h; `default` is 5m, and 1m while no member is online
    #[arg(long, value_name = "DURATION")]
    patience: Option<GroupPatience>,
    /// Maximum retries before a message goes to the dead-letter topic [default: 16]
    #[arg(long, value_name = "N")]
    retries: Option<u32>,
    /// Number of queues in the retry topic [default: 1]
    #[arg(long, value_name = "N")]
    retry_queues: Option<u32>,
    /// Whether the group may consume [default: true]
    #[arg(long, value_name = "true|false")]
    enabled: Option<bool>,
    /// Whether the group may consume in broadcast mode [default: true]
    #[arg(long, value_name = "true|false")]
    broadcast: Option<bool>,
    /// Whether pop delivers messages to the group in order [default: false]
    #[arg(long, value_name = "true|false")]
    ordered: Option<bool>,
    #[command(flatten)]
    lite: BindingArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct DeleteArgs {
    /// Name of the consumer group
    #[arg(value_name = "GROUP")]
    group: GroupName,
    #[command(flatten)]
    scope: ScopeArgs,
    /// Also delete the committed offsets, so that a new group with this name starts from scratch
    #[arg(long)]
    clean_offsets: bool,
    /// Keep the group's dead-letter topic
    #[arg(long)]
    keep_dead_letters: bool,
    #[command(flatten)]
    deletion: DeletionArgs,
}

pub(super) async fn run(admin: &AdminClient, verb: &GroupVerb, out: Output) -> anyhow::Result<()> {
    match verb {
        GroupVerb::List(args) => list(admin, args, out).await,
        GroupVerb::Describe(args) => describe::group::run(admin, args, out).await,
        GroupVerb::Top(args) => top::groups(admin, args, out).await,
        GroupVerb::Create(args) => create(admin, args, out).await,
        GroupVerb::Alter(args) => alter(admin, args, out).await,
        GroupVerb::Progress(args) => progress::run(admin, args, out).await,
        GroupVerb::Delete(args) => delete(admin, args, out).await,
    }
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ListView {
    groups: Vec<GroupView>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    failures: Vec<String>,
}

/// Settings as the first broker has them; brokers may differ, which `differs` says.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct GroupView {
    group: String,
    brokers: Vec<String>,
    differs: bool,
    enabled: bool,
    broadcast: bool,
    ordered: bool,
    retries: i32,
    retry_queues: i32,
    mode: GroupMode,
    retry_delays: RetryDelays,
    patience: GroupPatience,
    #[serde(skip_serializing_if = "Option::is_none")]
    lite: Option<LiteView>,
    #[serde(skip)]
    state: Option<StateView>,
}

/// The binding of a group of lite consumers.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct LiteView {
    parent: String,
    exclusive: bool,
    reset_on_takeover: bool,
    reset_on_unsubscribe: bool,
    max_subscriptions: i32,
    wildcard: bool,
}

async fn list(admin: &AdminClient, args: &ListArgs, out: Output) -> anyhow::Result<()> {
    let scope = args.scope.scope_or(Scope::AllClusters);
    let answers = admin.groups(&scope).await.map_err(advise)?;
    let mut view = list_view(&answers, args.all);
    let mut trouble = Vec::new();
    // Scripts get the states from `group top`.
    if out == Output::Table && !view.groups.is_empty() {
        let diagnoses = trouble::diagnoses(admin, &scope).await?;
        for it in &mut view.groups {
            it.state = StateView::among(&diagnoses, &it.group);
        }
        let states = view.groups.iter().map(|it| (it.group.as_str(), it.state));
        trouble = trouble::lines(states, &diagnoses);
    }
    let shown = out.report(&view, &answers, list_text);
    for line in &trouble {
        out.remark(line);
    }
    shown?;
    if view.groups.is_empty() {
        out.remark(
            "there are no consumer groups yet: start a consumer, or create one with `rocketmq \
             admin group create NAME`",
        );
    }
    Ok(())
}

fn list_view(answers: &Answers<Groups>, all: bool) -> ListView {
    let mut found: BTreeMap<&str, Vec<(&str, &SubscriptionGroupConfig)>> = BTreeMap::new();
    for (target, groups) in answers.successes() {
        for (name, config) in groups {
            if all || !system::is_system_group(name) {
                found
                    .entry(name)
                    .or_default()
                    .push((target.label(), config));
            }
        }
    }
    let view = |(name, places): (&str, Vec<(&str, &SubscriptionGroupConfig)>)| {
        let config = places.first().map(|(_, config)| *config)?;
        Some(GroupView {
            group: name.to_owned(),
            brokers: places
                .iter()
                .map(|(broker, _)| (*broker).to_owned())
                .collect(),
            differs: places.iter().any(|(_, other)| *other != config),
            enabled: config.consume_enable,
            broadcast: config.consume_broadcast_enable,
            ordered: config.consume_message_orderly,
            retries: config.retry_max_times,
            retry_queues: config.retry_queue_nums,
            mode: GroupMode::of(config),
            retry_delays: RetryDelays::of(config),
            patience: GroupPatience::of(config),
            state: None,
            lite: Binding::of(&config.attributes).map(|it| LiteView {
                parent: it.parent.to_owned(),
                exclusive: it.exclusive,
                reset_on_takeover: it.reset_on_takeover,
                reset_on_unsubscribe: it.reset_on_unsubscribe,
                max_subscriptions: it.client_quota,
                wildcard: it.wildcard,
            }),
        })
    };
    ListView {
        groups: found.into_iter().filter_map(view).collect(),
        failures: answers.errors(),
    }
}

fn list_text(view: &ListView) -> String {
    let yes = |flag: bool| if flag { "yes" } else { "no" };
    let groups = Table::of(&view.groups)
        .column("GROUP", |it| &it.group)
        .column("BROKERS", |it| {
            let differs = if it.differs { " (differ)" } else { "" };
            format!("{}{differs}", it.brokers.join(","))
        })
        .column("ENABLED", |it| yes(it.enabled))
        .column("BROADCAST", |it| yes(it.broadcast))
        .column("ORDERED", |it| yes(it.ordered))
        .column("RETRIES", |it| it.retries)
        .column("RETRY QUEUES", |it| it.retry_queues)
        .column("MODE", |it| it.mode)
        .column("RETRY DELAYS", |it| &it.retry_delays)
        .column("PATIENCE", |it| it.patience)
        .column("STATE", |it| cell(it.state))
        .render();
    if view.groups.iter().all(|group| group.lite.is_none()) {
        return groups;
    }
    let rows = view.groups.iter();
    let lite = Table::of(rows.filter_map(|it| Some((&it.group, it.lite.as_ref()?))))
        .column("LITE GROUP", |(group, _)| group)
        .column("PARENT", |(_, it)| &it.parent)
        .column("EXCLUSIVE", |(_, it)| yes(it.exclusive))
        .column("RESET ON TAKEOVER", |(_, it)| yes(it.reset_on_takeover))
        .column("RESET ON UNSUBSCRIBE", |(_, it)| {
            yes(it.reset_on_unsubscribe)
        })
        .column("MAX SUBSCRIPTIONS", |(_, it)| it.max_subscriptions)
        .column("WILDCARD", |(_, it)| yes(it.wildcard))
        .render();
    format!("{groups}\n\n{lite}")
}

async fn alter(admin: &AdminClient, args: &CreateArgs, out: Output) -> anyhow::Result<()> {
    let group = &args.group;
    if !is_known(admin, group, &args.scope.scope_or(Scope::OnlyCluster)).await? {
        bail!("group {group} does not exist; create it with `rocketmq admin group create {group}`");
    }
    create(admin, args, out).await
}

async fn create(admin: &AdminClient, args: &CreateArgs, out: Output) -> anyhow::Result<()> {
    let scope = args.scope.scope_or(Scope::OnlyCluster);
    let change = GroupChange {
        consume_enable: args.enabled,
        broadcast_enable: args.broadcast,
        ordered: args.ordered,
        retry_max: args.retries,
        retry_queues: args.retry_queues,
        retry_delays: args.retry_delays.clone(),
        mode: args.mode,
        patience: args.patience,
        lite: args.lite.change(admin, &args.group, &scope).await?,
    };
    let answers = admin
        .put_group(&args.group, &change, &scope)
        .await
        .map_err(advise)?;
    let subject = format!("group {}", args.group);
    let view = ChangeView::of(subject, &answers, |outcome| match outcome {
        GroupOutcome::Created => ("created", None),
        GroupOutcome::Unchanged => ("unchanged", None),
        GroupOutcome::Changed(_) => ("changed", None),
    });
    view.print(out)?;
    let is_new = view.servers.iter().all(|it| it.outcome == "created");
    if is_new
        && std::io::stderr().is_terminal()
        && let Some(near) = Kind::ConsumerGroup
            .nearest(admin, args.group.as_str())
            .await
    {
        out.remark(&format!(
            "note: this is a new group; to change the existing {near}, use `rocketmq admin group alter {near}`"
        ));
    }
    require_all(&answers)
}

async fn delete(admin: &AdminClient, args: &DeleteArgs, out: Output) -> anyhow::Result<()> {
    let scope = args.scope.scope_or(Scope::OnlyCluster);
    let (group, keep) = (&args.group, args.keep_dead_letters);
    // What is left of a group that is gone can still be forgotten.
    if !args.clean_offsets && !is_known(admin, group, &scope).await? {
        bail!(
            "group {group} does not exist, so there is nothing to delete; see `rocketmq admin \
             group list`"
        );
    }
    if !args.deletion.yes {
        let held = admin.given_up_with_group(group, keep, &scope).await;
        let held = held.map_err(advise)?;
        if !args.deletion.proceeds(&held, &BTreeSet::new(), out)? {
            return Ok(());
        }
    }
    let deletion = admin
        .delete_group(group, args.clean_offsets, keep, &scope)
        .await
        .map_err(advise)?;
    let subject = format!("group {group}");
    ChangeView::of(subject, &deletion.brokers, |()| ("deleted", None)).print(out)?;
    require_all(&deletion.brokers)?;
    let topics = [
        (system::retry_topic(group.as_str()), &deletion.retry_topic),
        (system::dlq_topic(group.as_str()), &deletion.dead_letters),
    ];
    for (name, deletion) in topics {
        if let Some(deletion) = deletion {
            report_deletion(&TopicName::parse(&name)?, deletion, out)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::output::json_line;

    #[test]
    fn the_list_is_shown_as_documented() {
        let group = |group: &str, differs, ordered| GroupView {
            group: group.into(),
            brokers: vec!["a".into(), "b".into()],
            differs,
            enabled: true,
            broadcast: true,
            ordered,
            retries: 16,
            retry_queues: 1,
            mode: GroupMode::Pop,
            retry_delays: "10s,1m".parse().unwrap(),
            patience: "1560 min".parse().unwrap(),
            lite: None,
            state: Some(StateView::of(&rmq_admin::Diagnosis::default())),
        };
        let view = ListView {
            groups: vec![group("billing", false, true), group("mail", true, false)],
            failures: Vec::new(),
        };
        assert_eq!(
            list_text(&view),
            include_str!("goldens/groups.txt").trim_end()
        );
        assert_eq!(
            json_line(&view).unwrap(),
            include_str!("goldens/groups.json").trim_end()
        );
    }
}
