//! `admin group describe`. `admin group progress` has the rows of single queues.

use std::collections::BTreeMap;

use anyhow::bail;
use itertools::Itertools as _;
use rmq_admin::{
    AdminClient, Answers, CommandLine, Diagnosis, GroupBacklog, GroupLosses, GroupMode,
    GroupPatience, GroupState, LetterCounts, RetryDelays, Scope, Unchecked,
};
use rmq_protocol::body::{MessageModel, SubscriptionGroupConfig};
use rmq_types::GroupName;
use serde::Serialize;

use super::{fields, paragraphs};
use crate::admin::{
    advice::advise,
    losses,
    outcome::require_all,
    output::{Output, Table, cell},
    rates::RatesView,
    scope::ScopeArgs,
    top::age,
    trouble::{self, FindingView, StateView},
    watch::WatchArgs,
};

#[derive(Debug, clap::Args)]
pub(in crate::admin) struct DescribeArgs {
    /// Name of the consumer group
    #[arg(value_name = "GROUP")]
    group: GroupName,
    #[command(flatten)]
    watch: WatchArgs,
    #[command(flatten)]
    scope: ScopeArgs,
}

struct Read {
    config: SubscriptionGroupConfig,
    brokers: Answers<GroupBacklog>,
    diagnosis: Diagnosis,
    /// Also while no member is online.
    broadcasts: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct GroupView<'a> {
    group: &'a str,
    #[serde(flatten)]
    state: StateView,
    /// As the first broker group has them.
    settings: SettingsView,
    broadcasting: bool,
    lag: Option<i64>,
    rates: Option<RatesView>,
    dead_letters: Option<LetterCounts>,
    topics: Vec<TopicView<'a>>,
    members: Vec<MemberView<'a>>,
    #[serde(flatten)]
    lost: &'a GroupLosses,
    findings: Vec<FindingView>,
    unchecked: &'a [Unchecked],
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct SettingsView {
    enabled: bool,
    ordered: bool,
    mode: GroupMode,
    retries: i32,
    retry_delays: RetryDelays,
    patience: GroupPatience,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct TopicView<'a> {
    topic: &'a str,
    ready: i64,
    in_flight: i64,
    oldest_millis: Option<i64>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct MemberView<'a> {
    client_id: &'a str,
    address: &'a str,
    language: &'a str,
    version_name: String,
}

pub(in crate::admin) async fn run(
    admin: &AdminClient,
    args: &DescribeArgs,
    out: Output,
) -> anyhow::Result<()> {
    let scope = args.scope.scope_or(Scope::AllClusters);
    let read = async || Box::pin(read(admin, &args.group, &scope)).await;
    let show = |it: &Read| out.report(&view(args.group.as_str(), it), &it.brokers, text);
    args.watch.run(out, read, show).await
}

async fn read(admin: &AdminClient, group: &GroupName, scope: &Scope) -> anyhow::Result<Read> {
    let configs = admin.find_group(group, scope).await.map_err(advise)?;
    let Some(config) = configs.successes().find_map(|(_, it)| it.clone()) else {
        require_all(&configs)?;
        let list = trouble::command(&CommandLine::of("group list"));
        bail!("group {group} does not exist; to see those that do, run: {list}");
    };
    let brokers = admin.backlog(group, scope).await.map_err(advise)?;
    let history = admin.group_history(group, &brokers).await;
    let online = brokers
        .successes()
        .find_map(|(_, it)| it.members.how.as_ref());
    Ok(Read {
        config,
        broadcasts: online.map_or(history.last.broadcasting, |it| {
            it.message_model == MessageModel::Broadcasting
        }),
        diagnosis: admin.diagnose(group, &brokers).await,
        brokers,
    })
}

fn view<'a>(group: &'a str, read: &'a Read) -> GroupView<'a> {
    let Read {
        config, diagnosis, ..
    } = read;
    let backlogs = || read.brokers.successes().map(|it| it.1);
    let mut topics: BTreeMap<&str, TopicView<'_>> = BTreeMap::new();
    for queue in backlogs()
        .flat_map(|it| &it.queues)
        .filter(|_| !read.broadcasts)
    {
        let sum = topics.entry(&queue.topic).or_default();
        sum.topic = &queue.topic;
        sum.ready = sum.ready.saturating_add(queue.ready);
        sum.in_flight = sum.in_flight.saturating_add(queue.in_flight);
        sum.oldest_millis = sum.oldest_millis.max(queue.oldest_millis);
    }
    let counts = topics.values().flat_map(|it| [it.ready, it.in_flight]);
    let lag = Some(counts.fold(0, i64::saturating_add)).filter(|_| !read.broadcasts);
    let members = backlogs().flat_map(|it| &it.members.connections);
    let members = members.unique_by(|it| &it.client_id).map(|it| MemberView {
        client_id: &it.client_id,
        address: &it.client_addr,
        language: &it.language,
        version_name: rmq_admin::text::version(it.version),
    });
    GroupView {
        group,
        state: StateView::of(diagnosis),
        settings: SettingsView {
            enabled: config.consume_enable,
            ordered: config.consume_message_orderly,
            mode: GroupMode::of(config),
            retries: config.retry_max_times,
            retry_delays: RetryDelays::of(config),
            patience: GroupPatience::of(config),
        },
        broadcasting: read.broadcasts,
        lag,
        rates: diagnosis
            .rates()
            .zip(lag)
            .map(|(rates, lag)| RatesView::new(rates, lag)),
        dead_letters: backlogs().map(|it| it.dead.as_ref().ok().copied()).sum(),
        topics: topics.into_values().collect(),
        members: members.sorted_by_key(|it| it.client_id).collect(),
        lost: &diagnosis.lost,
        findings: diagnosis
            .findings
            .iter()
            .map(|it| FindingView::of(group, it))
            .collect(),
        unchecked: &diagnosis.unchecked,
    }
}

fn text(view: &GroupView<'_>) -> String {
    let yes = |flag: bool| if flag { "yes" } else { "no" }.to_owned();
    let settings = &view.settings;
    let lag = view.lag.map_or_else(
        || "unknown (broadcasting members keep their own offsets)".to_owned(),
        |lag| lag.to_string(),
    );
    let dead_letters = view.dead_letters.map(|it| {
        format!(
            "{} open, {} resent, {} dismissed",
            it.open, it.resent, it.dismissed
        )
    });
    let head = fields([
        ("group", view.group.to_owned()),
        ("state", view.state.to_string()),
        ("lag", lag),
        ("rates", cell(view.rates)),
        ("members", view.members.len().to_string()),
        ("dead letters", cell(dead_letters)),
        ("enabled", yes(settings.enabled)),
        ("ordered", yes(settings.ordered)),
        ("mode", settings.mode.to_string()),
        ("retries", settings.retries.to_string()),
        ("retry delays", settings.retry_delays.to_string()),
        ("patience", settings.patience.to_string()),
    ]);
    let topics = Table::of(&view.topics)
        .column("TOPIC", |it| it.topic)
        .column("READY", |it| it.ready)
        .column("IN FLIGHT", |it| it.in_flight)
        .column("OLDEST", |it| age(it.oldest_millis));
    let members = Table::of(&view.members)
        .column("MEMBER", |it| it.client_id)
        .column("ADDRESS", |it| it.address)
        .column("LANGUAGE", |it| it.language)
        .column("VERSION", |it| &it.version_name);
    let mut parts = vec![head];
    parts.extend((!view.topics.is_empty()).then(|| topics.render()));
    parts.extend((!view.members.is_empty()).then(|| members.render()));
    parts.extend(losses::paragraphs(view.lost));
    parts.extend(view.findings.iter().map(ToString::to_string));
    if view.findings.is_empty() && view.state.state == GroupState::Lagging {
        parts.push(format!("warning (Lagging): {}", GroupState::LAGGING_ADVICE));
    }
    parts.extend(falling_behind(
        view.state.state,
        view.rates,
        settings.patience,
    ));
    let unchecked = view.unchecked.iter();
    parts.push(
        unchecked
            .map(|it| format!("not checked for a stuck group: {it}"))
            .join("\n"),
    );
    paragraphs(parts)
}

/// Explains a healthy state beside rates at which the group does not catch up. A burst or a long job looks the same at first.
fn falling_behind(
    state: GroupState,
    rates: Option<RatesView>,
    patience: GroupPatience,
) -> Option<String> {
    let rates = rates
        .filter(|it| state == GroupState::Healthy && it.never_catches_up())?
        .rates;
    let wait = patience
        .millis()
        .map_or_else(|| "1m".to_owned(), |_| patience.to_string());
    (rates.arriving > rates.finished).then(|| {
        format!(
            "note: more arrives than the group finishes. That may be a burst, so it counts as lagging only once the \
             messages that it finishes have waited for {wait}."
        )
    })
}

#[cfg(test)]
mod tests {
    use rmq_admin::Rates;

    use super::*;

    #[test]
    fn a_healthy_group_that_falls_behind_is_told_when_it_will_count_as_lagging() {
        let note = |state, finished, patience: &str| {
            let arriving = 7.6;
            let rates = RatesView::new(Rates { arriving, finished }, 500);
            falling_behind(state, Some(rates), patience.parse().unwrap())
        };
        assert!(
            note(GroupState::Healthy, 5.0, "default")
                .unwrap()
                .ends_with("for 1m.")
        );
        assert!(
            note(GroupState::Healthy, 5.0, "2h")
                .unwrap()
                .ends_with("for 2h.")
        );
        assert_eq!(note(GroupState::Healthy, 9.0, "default"), None);
        assert_eq!(note(GroupState::Lagging, 5.0, "default"), None);
    }
}
