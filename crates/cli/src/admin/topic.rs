//! `admin topic`: list, create, alter, delete, route, status, retention.

use std::{collections::BTreeSet, str::FromStr};

use anyhow::{anyhow, bail, ensure};
use clap::{Subcommand, builder::RangedU64ValueParser};
use rmq_admin::{
    AdminClient, Answers, LiteExpiry, NameServerError, Part, Remains, Scope, TargetError,
    TopicChange, TopicDeletion, TopicOutcome, TopicSettings,
};
use rmq_protocol::{
    body::{ClusterInfo, TopicConfig},
    lite::MESSAGE_TYPE,
    retention::{ATTRIBUTE, Retention},
};
use rmq_types::{ClusterName, NameError, TopicName, limits, system};
use serde::Serialize;

use super::{
    advice::advise,
    describe,
    holdings::{self, DeletionArgs},
    lite::expiry,
    outcome::{ChangeView, Row, require_all},
    output::{Output, table},
    retention::{self, OwnRetention, RetentionArgs},
    route::{self, StatusArgs},
    scope::ScopeArgs,
    top,
};
use crate::say::say;

#[derive(Debug, Subcommand)]
pub(super) enum TopicVerb {
    /// List topics; system topics are hidden without --all
    List(ListArgs),
    /// Show a topic's type, queues, retention, size, rate and readers
    Describe(describe::topic::DescribeArgs),
    /// Rank the topics by their rate or size
    Top(top::TopicsArgs),
    /// Create a topic; an existing topic with different settings is not changed
    Create(CreateArgs),
    /// Change the given settings of a topic and keep the others
    Alter(AlterArgs),
    /// Show or change the fixed list of queues of a topic, keeping the order of its messages
    Scale(super::scale::ScaleArgs),
    /// Delete a topic with its messages and its route
    Delete(DeleteArgs),
    /// Show which brokers host a topic, and their queue counts
    Route(StatusArgs),
    /// Show the minimum and maximum offset of each queue of a topic
    Status(StatusArgs),
    /// Show how long topics keep their messages, their archived bytes and their oldest message
    Retention(RetentionArgs),
}

#[derive(Debug, clap::Args)]
pub(super) struct ListArgs {
    /// List only the topics of this cluster
    #[arg(short = 'c', long, value_name = "NAME")]
    cluster: Option<ClusterName>,
    /// Include system, retry and dead-letter topics
    #[arg(short = 'a', long)]
    all: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct CreateArgs {
    /// Name of the topic
    #[arg(value_name = "TOPIC", value_parser = new_topic)]
    topic: TopicName,
    #[command(flatten)]
    scope: ScopeArgs,
    /// Number of queues on each broker
    #[arg(short = 'q', long, value_name = "N", default_value_t = 8, value_parser = queue_count())]
    queues: u32,
    /// Number of queues that producers write to [default: the value of --queues]
    #[arg(long, value_name = "N", value_parser = queue_count())]
    write_queues: Option<u32>,
    /// Permission: r (read), w (write) or rw
    #[arg(long, value_name = "PERM", default_value = "rw")]
    perm: Perm,
    /// Make it a FIFO topic (message.type=FIFO), for messages that are sent with a message group
    #[arg(long, conflicts_with = "lite")]
    fifo: bool,
    /// Fix the list of queues in the NameServers, as `mqadmin updateTopic -o` does; this does not make a FIFO topic
    #[arg(long)]
    ordered: bool,
    /// How long messages can be read, such as 36h or 400d; more than the log's retention needs an
    /// archive [default: the cluster's]
    #[arg(long, value_name = "DURATION")]
    retention: Option<Retention>,
    /// Make it a parent of lite topics (message.type=LITE)
    #[arg(long)]
    lite: bool,
    /// How long after its last message a lite topic is deleted, from 1m to 30d [default: never]
    #[arg(long, value_name = "DURATION|never", requires = "lite")]
    lite_expiry: Option<LiteExpiry>,
    /// Topic attribute, such as message.type=FIFO or keep.order=true; can be repeated
    #[arg(short = 'a', long = "attribute", value_name = "NAME=VALUE", value_parser = pair)]
    attributes: Vec<(String, String)>,
}

#[derive(Debug, clap::Args)]
pub(super) struct AlterArgs {
    /// Name of the topic
    #[arg(value_name = "TOPIC")]
    topic: TopicName,
    #[command(flatten)]
    scope: ScopeArgs,
    /// Number of read and write queues on each broker
    #[arg(short = 'q', long, value_name = "N", conflicts_with_all = ["read_queues", "write_queues"])]
    queues: Option<u32>,
    /// Number of queues that consumers read from
    #[arg(long, value_name = "N")]
    read_queues: Option<u32>,
    /// Number of queues that producers write to
    #[arg(long, value_name = "N")]
    write_queues: Option<u32>,
    /// Permission: r (read), w (write) or rw
    #[arg(long, value_name = "PERM")]
    perm: Option<Perm>,
    /// Whether the topic is ordered
    #[arg(long, value_name = "true|false")]
    ordered: Option<bool>,
    /// Set an attribute; can be repeated
    #[arg(short = 'a', long = "attribute", value_name = "NAME=VALUE", value_parser = pair)]
    attributes: Vec<(String, String)>,
    /// Remove an attribute; can be repeated
    #[arg(long, value_name = "NAME")]
    remove_attribute: Vec<String>,
    /// How long messages can be read, such as 36h or 400d, or default for the cluster's; more than
    /// the log's retention needs an archive
    #[arg(long, value_name = "DURATION|default")]
    retention: Option<OwnRetention>,
    /// How long after its last message a lite topic is deleted, from 1m to 30d, or never
    #[arg(long, value_name = "DURATION|never")]
    lite_expiry: Option<LiteExpiry>,
    /// Show the new settings and how many messages the change would remove, and change nothing
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Confirm a shorter retention or expiry, or fewer read queues, a permission or a type that would hide messages
    #[arg(long)]
    yes: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct DeleteArgs {
    /// Name of the topic
    #[arg(value_name = "TOPIC", value_parser = TopicName::parse_for_reader)]
    topic: TopicName,
    /// Delete only from this cluster [default: every cluster in the topic's route]
    #[arg(short = 'c', long, value_name = "NAME")]
    cluster: Option<ClusterName>,
    #[command(flatten)]
    deletion: DeletionArgs,
}

/// A permission as people write it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Perm(u8);

impl FromStr for Perm {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "r" | "4" => Ok(Self(4)),
            "w" | "2" => Ok(Self(2)),
            "rw" | "wr" | "6" => Ok(Self(6)),
            _ => Err("expected r, w or rw (or 4, 2, 6)".to_owned()),
        }
    }
}

/// `rw`, `r`, `w`, `rwx` where x lets new topics inherit.
pub(super) fn show_perm(perm: i32) -> String {
    let bits = [(4, 'r'), (2, 'w'), (1, 'x')];
    let text: String = bits
        .iter()
        .filter(|(bit, _)| perm & bit != 0)
        .map(|(_, c)| *c)
        .collect();
    if text.is_empty() {
        "none".to_owned()
    } else {
        text
    }
}

/// What a new topic may have; altering may also take all queues away.
pub(super) fn queue_count() -> RangedU64ValueParser<u32> {
    RangedU64ValueParser::new().range(1..=u64::from(limits::QUEUES_MAX))
}

fn new_topic(text: &str) -> Result<TopicName, NameError> {
    TopicName::parse_for_client(text)
}

pub(super) fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("expected NAME=VALUE".to_owned()),
    }
}

pub(super) async fn run(admin: &AdminClient, verb: &TopicVerb, out: Output) -> anyhow::Result<()> {
    match verb {
        TopicVerb::List(args) => list(admin, args, out).await,
        TopicVerb::Describe(args) => describe::topic::run(admin, args, out).await,
        TopicVerb::Top(args) => top::topics(admin, args, out).await,
        TopicVerb::Create(args) => create(admin, args, out).await,
        TopicVerb::Alter(args) => {
            let mut removed = args.remove_attribute.iter();
            if !args.yes && removed.any(|it| it == rmq_protocol::order::ATTRIBUTE) {
                super::scale::guard_removal(admin, &args.topic).await?;
            }
            alter(admin, args, out).await
        }
        TopicVerb::Scale(args) => super::scale::run(admin, args, out).await,
        TopicVerb::Delete(it) => {
            delete(admin, &it.topic, it.cluster.as_ref(), it.deletion, out).await
        }
        TopicVerb::Route(args) => route::show(admin, args, out).await,
        TopicVerb::Status(args) => route::status(admin, args, out).await,
        TopicVerb::Retention(args) => retention::list(admin, args, out).await,
    }
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ListView {
    topics: BTreeSet<String>,
}

async fn list(admin: &AdminClient, args: &ListArgs, out: Output) -> anyhow::Result<()> {
    let (_, info) = admin.expected_brokers().await.map_err(advise)?;
    let mut topics = match &args.cluster {
        Some(cluster) => {
            require_cluster(&info, cluster)?;
            admin.topics_of(cluster).await.map_err(advise)?
        }
        None => admin.topics().await.map_err(advise)?,
    };
    if !args.all {
        let (clusters, brokers) = (&info.cluster_addr_table, &info.broker_addr_table);
        topics.retain(|topic| {
            !is_of_system(topic) && !clusters.contains_key(topic) && !brokers.contains_key(topic)
        });
    }
    let view = ListView { topics };
    let gaps = admin.unlisted_groups(args.cluster.as_ref()).await;
    let gaps = gaps.map_err(advise)?;
    out.answer_with_gaps(&view, &gaps, |view| {
        table(["TOPIC"], view.topics.iter().map(|topic| [topic.clone()]))
    })?;
    super::search::require_no_gaps(&gaps)?;
    if view.topics.is_empty() {
        out.remark("there are no topics yet: create one with `rocketmq admin topic create NAME`");
    }
    Ok(())
}

/// A NameServer gives an empty list for a cluster that it does not know.
fn require_cluster(info: &ClusterInfo, cluster: &ClusterName) -> anyhow::Result<()> {
    if info.cluster_addr_table.contains_key(cluster.as_str()) {
        return Ok(());
    }
    Err(advise(TargetError::NoSuchCluster {
        name: cluster.to_string(),
        known: info.cluster_addr_table.keys().cloned().collect(),
    }))
}

fn is_of_system(topic: &str) -> bool {
    system::is_system_topic(topic)
        || topic.starts_with("RMQ_SYS_")
        || topic.starts_with(system::RETRY_PREFIX)
        || topic.starts_with(system::DLQ_PREFIX)
        || topic.ends_with(system::REPLY_TOPIC_SUFFIX)
}

async fn create(admin: &AdminClient, args: &CreateArgs, out: Output) -> anyhow::Result<()> {
    let retention = args
        .retention
        .map(|it| (ATTRIBUTE.to_owned(), it.to_string()));
    let kind = args
        .lite
        .then_some(MESSAGE_TYPE)
        .or(args.fifo.then_some("FIFO"));
    let kind = kind.map(|it| ("message.type".to_owned(), it.to_owned()));
    let options = [retention, kind, args.lite_expiry.map(LiteExpiry::attribute)];
    let settings = TopicSettings {
        read_queues: args.queues,
        write_queues: args.write_queues.unwrap_or(args.queues),
        perm: args.perm.0,
        ordered: args.ordered,
        attributes: args
            .attributes
            .iter()
            .cloned()
            .chain(options.into_iter().flatten())
            .collect(),
    };
    let (topic, scope) = (&args.topic, args.scope.scope_or(Scope::OnlyCluster));
    let answers = admin
        .create_topic(topic, &settings, &scope)
        .await
        .map_err(advise)?;
    change(topic, &answers).print(out)?;
    require_all(&answers)?;
    if answers
        .successes()
        .any(|(_, outcome)| matches!(outcome, TopicOutcome::Differs(_)))
    {
        bail!(
            "topic {topic} already exists with different settings, which were not changed: change \
             them with `rocketmq admin topic alter {topic}`"
        );
    }
    let brokers: Vec<_> = answers
        .successes()
        .filter_map(|(target, _)| target.broker.clone())
        .collect();
    // Brokers given by address alone are not looked for: nobody may know them.
    if !brokers.is_empty() && !admin.await_route(topic, &brokers).await.map_err(advise)? {
        bail!(
            "topic {topic} was created, but not every broker has registered it with the \
             NameServer yet: see `rocketmq admin topic route {topic}`"
        );
    }
    Ok(())
}

impl AlterArgs {
    fn change(&self) -> TopicChange {
        let mut change = TopicChange {
            read_queues: self.queues.or(self.read_queues),
            write_queues: self.queues.or(self.write_queues),
            perm: self.perm.map(|perm| perm.0),
            ordered: self.ordered,
            set: self.attributes.iter().cloned().collect(),
            remove: self.remove_attribute.iter().cloned().collect(),
        };
        if let Some(OwnRetention(retention)) = self.retention {
            change = change.with_retention(retention);
        }
        if let Some(expiry) = self.lite_expiry {
            change = change.with_lite_expiry(expiry);
        }
        change
    }
}

async fn alter(admin: &AdminClient, args: &AlterArgs, out: Output) -> anyhow::Result<()> {
    let change_of = args.change();
    ensure!(
        change_of != TopicChange::default(),
        "nothing to change: pass at least one setting (see --help)"
    );
    let (topic, scope) = (
        &args.topic,
        args.scope.scope_or(Scope::Having(args.topic.clone())),
    );
    if args.dry_run {
        plan(admin, topic, &change_of, &scope, out).await?;
    }
    let mut hidden = Remains::default();
    if change_of.may_hide() && !args.yes {
        let held = admin.hidden_by(topic, &change_of, &scope).await;
        let held = held.map_err(|error| nothing_to("alter", error))?;
        hidden = Remains::of_all(&held);
        let mut groups = bound_groups(admin, topic).await;
        let is_removed = change_of.remove.contains("message.type");
        let kind = change_of.set.get("message.type");
        groups.retain(|_| is_removed || kind.is_some_and(|it| it != MESSAGE_TYPE));
        holdings::guard(&held, &groups, args.dry_run, out)?;
    }
    if change_of.touches_lite_expiry() && !args.yes {
        let previews = admin.preview_lite_expiry(topic, &change_of, &scope).await;
        let previews = previews.map_err(|error| nothing_to("alter", error))?;
        if args.dry_run {
            expiry::preview(topic, &previews, out)?;
            if !change_of.touches_retention() && hidden.is_clear() {
                return Ok(());
            }
        } else {
            expiry::guard(topic, &previews, out)?;
        }
    }
    if args.dry_run || (change_of.touches_retention() && !args.yes) {
        let previews = admin.preview_topic_change(topic, &change_of, &scope).await;
        let previews = previews.map_err(|error| nothing_to("alter", error))?;
        if args.dry_run {
            return retention::preview(topic, &previews, hidden, out);
        }
        retention::guard(topic, &previews, out)?;
    }
    let answers = admin
        .alter_topic(topic, &change_of, &scope)
        .await
        .map_err(|error| nothing_to("alter", error))?;
    let view = match out {
        Output::Table => alteration(topic, &change_of, &answers, "changed"),
        // Scripts may compare the detail.
        Output::Json => change(topic, &answers),
    };
    view.print(out)?;
    if !args.yes
        && let Some(reopened) = admin
            .reopen_hidden(topic, &change_of, &answers)
            .await
            .first()
    {
        bail!("{reopened}");
    }
    require_all(&answers)?;
    if answers
        .successes()
        .all(|(_, outcome)| *outcome == TopicOutcome::Absent)
    {
        bail!(
            "topic {topic} is not on any of these brokers, so there is nothing to alter; see \
             `rocketmq admin topic route {topic}`"
        );
    }
    Ok(())
}

/// As [`advise`], for verbs that a topic must be there for: nobody wants to create it first.
fn nothing_to(verb: &str, error: TargetError) -> anyhow::Error {
    match error {
        TargetError::NameServer(absent @ NameServerError::NoSuchTopic { .. }) => {
            anyhow!("{absent}: there is nothing to {verb}; see `rocketmq admin topic list`")
        }
        other => advise(other),
    }
}

fn change(topic: &TopicName, answers: &Answers<TopicOutcome>) -> ChangeView {
    ChangeView::of(format!("topic {topic}"), answers, |outcome| match outcome {
        TopicOutcome::Created => ("created", None),
        TopicOutcome::Unchanged => ("unchanged", None),
        TopicOutcome::Changed(before) => ("changed", Some(format!("previously {}", brief(before)))),
        TopicOutcome::Differs(found) => ("differs", Some(format!("currently {}", brief(found)))),
        TopicOutcome::Absent => ("absent", None),
    })
}

/// As [`change`], with the new settings beside the old ones.
fn alteration(
    topic: &TopicName,
    change_of: &TopicChange,
    answers: &Answers<TopicOutcome>,
    verb: &'static str,
) -> ChangeView {
    let mut view = change(topic, answers);
    for (row, answer) in view.servers.iter_mut().zip(answers) {
        if let Ok(TopicOutcome::Changed(before)) = &answer.outcome {
            let after = change_of.apply(before);
            verb.clone_into(&mut row.outcome);
            row.detail = Some(format!("{}; previously {}", brief(&after), brief(before)));
        }
    }
    view
}

/// Warns of what brokers would refuse, and shows a person the settings that each would get. Scripts expect no such rows.
async fn plan(
    admin: &AdminClient,
    topic: &TopicName,
    change_of: &TopicChange,
    scope: &Scope,
    out: Output,
) -> anyhow::Result<()> {
    for objection in change_of.objections() {
        say!("warning: expect brokers to refuse this change: {objection}");
    }
    if out == Output::Json {
        return Ok(());
    }
    let answers = admin.preview_alter(topic, change_of, scope).await;
    let answers = answers.map_err(|error| nothing_to("alter", error))?;
    alteration(topic, change_of, &answers, "planned").print(out)
}

/// Settings in one line.
fn brief(config: &TopicConfig) -> String {
    let mut text = format!(
        "{} read and {} write queues, {}",
        config.read_queue_nums,
        config.write_queue_nums,
        show_perm(config.perm)
    );
    if config.order {
        text.push_str(", ordered");
    }
    for (name, value) in &config.attributes {
        text = format!("{text}, {name}={value}");
    }
    text
}

/// The lite groups that depend on a parent, even if they have read everything.
async fn bound_groups(admin: &AdminClient, topic: &TopicName) -> BTreeSet<String> {
    let masters = admin.lite_parent(topic).await;
    let reports = masters.iter().flat_map(Answers::successes);
    reports.flat_map(|(_, it)| it.groups.clone()).collect()
}

pub(super) async fn delete(
    admin: &AdminClient,
    topic: &TopicName,
    cluster: Option<&ClusterName>,
    args: DeletionArgs,
    out: Output,
) -> anyhow::Result<()> {
    if !args.yes {
        let scope = (cluster.cloned()).map_or_else(|| Scope::Having(topic.clone()), Scope::Cluster);
        let held = admin.holdings(Part::Topic(topic), &scope).await;
        let held = held.map_err(|error| nothing_to("delete", error))?;
        if !args.proceeds(&held, &bound_groups(admin, topic).await, out)? {
            return Ok(());
        }
    }
    let deletion = admin
        .delete_topic(topic, cluster)
        .await
        .map_err(|error| nothing_to("delete", error))?;
    report_deletion(topic, &deletion, out)
}

/// Prints what each server did, and fails unless the topic is gone everywhere.
pub(super) fn report_deletion(
    topic: &TopicName,
    deletion: &TopicDeletion,
    out: Output,
) -> anyhow::Result<()> {
    let subject = format!("topic {topic}");
    let mut view = ChangeView::of(subject, &deletion.brokers, |()| ("deleted", None));
    let row = |answer| Row::of_name_server(answer, "route removed");
    view.servers.extend(deletion.name_servers.iter().map(row));
    view.print(out)?;
    if let Err(error) = require_all(&deletion.brokers) {
        return Err(error.context(format!(
            "topic {topic} still exists on a broker, so its route was not removed"
        )));
    }
    let failed = deletion
        .name_servers
        .iter()
        .find_map(|answer| answer.outcome.as_ref().err());
    match failed {
        Some(error) => bail!("cannot remove the route of topic {topic} from a NameServer: {error}"),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permissions_are_written_with_letters_or_as_java_numbers() {
        for (text, perm) in [("r", 4), ("w", 2), ("rw", 6), ("6", 6)] {
            assert_eq!(text.parse(), Ok(Perm(perm)));
        }
        assert!("x".parse::<Perm>().is_err() && "7".parse::<Perm>().is_err());
        assert_eq!(
            [show_perm(7), show_perm(4), show_perm(0)],
            ["rwx", "r", "none"]
        );
    }

    #[test]
    fn topics_of_the_system_are_known_by_their_names() {
        for topic in [
            "%RETRY%g",
            "%DLQ%g",
            "TBW102",
            "rmq_sys_x",
            "RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC",
            "DefaultCluster_REPLY_TOPIC",
        ] {
            assert!(is_of_system(topic), "{topic}");
        }
        assert!(!is_of_system("orders"));
    }

    #[test]
    fn nobody_is_told_to_create_a_topic_that_is_to_be_deleted() {
        let absent = TargetError::NameServer(NameServerError::NoSuchTopic {
            topic: "nosuch".parse().unwrap(),
            addr: "ns:9876".to_owned(),
        });
        let said = nothing_to("delete", absent).to_string();
        assert!(
            said.contains("nothing to delete") && said.contains("topic list"),
            "{said}"
        );
        assert!(!said.contains("topic create"), "{said}");
        let other = TargetError::NoBroker {
            addr: "ns:9876".to_owned(),
        };
        let wanted = "no broker is registered with NameServer ns:9876";
        assert!(nothing_to("alter", other).to_string().starts_with(wanted));
    }

    #[test]
    fn settings_are_told_in_one_line() {
        let mut config = TopicConfig {
            order: true,
            ..TopicConfig::named("T")
        };
        config
            .attributes
            .insert("message.type".into(), "FIFO".into());
        assert_eq!(
            brief(&config),
            "16 read and 16 write queues, rw, ordered, message.type=FIFO"
        );
    }
}
