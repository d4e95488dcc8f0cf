//! How long a topic keeps its messages, what it holds, and changing that time.
//!
//! **Invariant:** a change that may remove messages is confirmed like a deletion, also if a broker could not say.

use rmq_admin::{AskError, RetentionSummary, Scope, TopicChange, needs_confirmation};
use rmq_protocol::{body::RetentionPreview, retention::Retention};
use rmq_types::{Timestamp, TopicName, system};
use serde_json::{Value, json};

use super::{
    change::{Applied, Shortening, command, confirm_shortening, refuse_owned},
    topic::Topic,
};
use crate::frame::{Context, Error, Plan, Result};

/// Stands for no retention of the topic's own.
const DEFAULT: &str = "default";

pub(super) fn scope(cx: &Context, topic: &TopicName) -> Scope {
    let cluster = cx.cluster().cloned();
    cluster.map_or_else(|| Scope::Having(topic.clone()), Scope::Cluster)
}

/// What the masters report about a topic; null if none of them knows retentions.
pub(super) async fn summary(cx: &Context, topic: &TopicName) -> Value {
    let masters = match cx.admin().retention(Some(topic), &scope(cx, topic)).await {
        Ok(masters) => masters,
        Err(error) => return json!({ "problem": error.to_string() }),
    };
    let mut failures = masters.failures();
    let reports = || masters.successes().map(|(_, report)| report);
    let Some(sum) = RetentionSummary::by_topic(reports()).remove(topic.as_str()) else {
        let problem = failures.find(|(_, error)| !AskError::is_unsupported(error));
        return problem.map_or(Value::Null, |(_, it)| json!({ "problem": it.to_string() }));
    };
    let problem = failures
        .next()
        .map(|(master, error)| format!("{}: {error}", master.label()));
    let problem =
        problem.or_else(|| reports().find_map(|it| Some(it.problem.as_ref()?.message.clone())));
    json!({
        "millis": sum.retention_millis,
        "source": sum.source,
        "liteMillis": reports().flat_map(|it| &it.topics).filter_map(|it| it.lite_millis).min(),
        "differs": sum.differs,
        "hasArchive": reports().any(|report| report.has_archive),
        "archivedBytes": sum.archived_bytes,
        "oldestMessageAt": sum.oldest_message_at.map(Timestamp::millis),
        "problem": problem,
    })
}

pub(super) async fn plan(cx: Context) -> Result<Plan> {
    let topic = Topic::read(&cx).await?;
    let (name, own) = (topic.name, Retention::of(&topic.config.attributes));
    let text = |it: Option<Retention>| it.map_or_else(|| DEFAULT.to_owned(), |it| it.to_string());
    let group = name.as_str().strip_prefix(system::DLQ_PREFIX);
    let owner = cx.owner(|owners| match group {
        Some(group) => owners.groups.get(group),
        None => owners.topics.get(name.as_str()),
    });
    let mut preview = json!({
        "own": text(own),
        "retention": summary(&cx, &name).await,
        "owner": owner,
        "ownerKind": if group.is_some() { "ConsumerGroup" } else { "Topic" },
        "changes": [],
    });
    let plan = |preview: &Value| {
        Plan::new("topic.retention", "topics/retention.html", preview).subject(&name)
    };
    let wanted = match cx.param("retention").map(str::trim) {
        None => return Ok(plan(&preview).refuse("the parameter retention is required")),
        Some(DEFAULT) => None,
        Some(_) => cx.parse::<Retention>("retention")?,
    };
    let change = TopicChange::default().with_retention(wanted);
    let scope = scope(&cx, &name);
    let masters = cx
        .admin()
        .preview_topic_change(&name, &change, &scope)
        .await?;
    Error::unless_any(&masters)?;
    let effects: Vec<_> = masters.successes().filter_map(|(_, it)| *it).collect();
    let gaps = masters.gaps();
    preview["gaps"] = json!(gaps);
    if effects.is_empty() {
        preview["unchanged"] = true.into();
        return Ok(plan(&preview));
    }
    let setting = if group.is_some() {
        "deadLetterRetention"
    } else {
        "retention"
    };
    let to = wanted.map_or_else(|| "null".to_owned(), |it| it.to_string());
    preview["changes"] = json!([{ "setting": setting, "from": text(own), "to": to }]);
    preview["effect"] = total(&effects);
    if let Some(owner) = owner {
        return Ok(refuse_owned(plan(&preview), &owner));
    }
    let shortening = Shortening {
        shortens: effects.iter().any(RetentionPreview::shortens),
        is_guarded: effects.iter().any(needs_confirmation) || !gaps.is_empty(),
    };
    let command = command(&cx, "topic alter", name.as_str()).option("--retention", text(wanted));
    let plan = confirm_shortening(&cx, (plan(&preview), command), name.as_str(), shortening)?;
    Ok(plan.apply(async move {
        Ok(Applied::of(&cx.admin().alter_topic(&name, &change, &scope).await?)?.outcome())
    }))
}

fn total(effects: &[RetentionPreview]) -> Value {
    let sum = |count: fn(&RetentionPreview) -> u64| {
        effects.iter().map(count).fold(0, u64::saturating_add)
    };
    json!({
        "currentMillis": effects.iter().map(|it| it.current_millis).max(),
        "nextMillis": effects.iter().map(|it| it.next_millis).min(),
        "shortens": effects.iter().any(RetentionPreview::shortens),
        "removedMessages": sum(|it| it.removed_messages),
        "keptMessages": sum(|it| it.kept_messages),
        "freesSpace": effects.iter().any(|it| it.frees_space),
    })
}
