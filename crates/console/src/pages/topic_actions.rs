//! Creating, editing and deleting a topic.

use rmq_admin::{LiteExpiry, Part, Remains, Target, TopicChange, TopicOutcome, TopicSettings};
use rmq_protocol::order::is_kept;
use rmq_types::{TopicName, limits::QUEUES_MAX};
use serde_json::json;

use super::{
    change::{Applied, Differences, Shortening, command, confirm_shortening, refuse_owned},
    retention,
    topic::{Topic, consumers},
};
use crate::frame::{CommandLine, Context, Error, Plan, Result};

pub(super) async fn create(cx: Context) -> Result<Plan> {
    let queues = queue_count(&cx, "queues")?.unwrap_or(8);
    let kind = cx
        .choice(
            "type",
            &["NORMAL", "FIFO", "DELAY", "TRANSACTION", "PRIORITY", "LITE"],
        )?
        .unwrap_or("NORMAL");
    let expiry = cx.parse::<LiteExpiry>("liteExpiry")?;
    if expiry.is_some() && kind != "LITE" {
        return Err(Error::invalid(
            "only a topic of type LITE has an expiry of lite topics",
        ));
    }
    let attributes = [
        Some(("message.type".to_owned(), kind.to_owned())),
        expiry.map(LiteExpiry::attribute),
    ];
    let targets = cx.admin().targets(&cx.scope()).await?;
    let brokers: Vec<_> = targets.iter().map(Target::label).collect();
    let plan = Plan::new(
        "topic.create",
        "topics/create.html",
        &json!({ "queues": queues, "type": kind, "brokers": brokers }),
    );
    let Some(name) = cx.param("name") else {
        return Ok(plan.refuse("the parameter name is required"));
    };
    let topic = TopicName::parse_for_client(name.trim()).map_err(Error::invalid)?;
    // Where only some brokers have the topic, creating it again adds it to the others.
    if let Ok(route) = cx.admin().route(&topic).await
        && brokers.iter().all(|broker| route.has(broker))
    {
        return Err(Error::invalid(format!("topic {topic} already exists")));
    }
    let settings = TopicSettings {
        read_queues: queues,
        write_queues: queues,
        attributes: attributes.into_iter().flatten().collect(),
        ..TopicSettings::default()
    };
    let command = command(&cx, "topic create", topic.as_str())
        .option("--queues", queues)
        .option("--attribute", format!("message.type={kind}"))
        .flag("--lite", expiry.is_some())
        .optional("--lite-expiry", expiry);
    Ok(plan.subject(&topic).command(command).apply(async move {
        let answers = cx
            .admin()
            .create_topic(&topic, &settings, &cx.scope())
            .await?;
        let mut applied = Applied::of(&answers)?;
        for (target, outcome) in answers.successes() {
            if matches!(outcome, TopicOutcome::Differs(_)) {
                applied.add(
                    target.label(),
                    Some("the topic exists with other settings and was left unchanged".to_owned()),
                );
            }
        }
        Ok(applied.outcome())
    }))
}

pub(super) async fn edit(cx: Context) -> Result<Plan> {
    let topic = Topic::read(&cx).await?;
    let mut changes = Differences::default();
    let permission = cx.choice("permission", &["ReadWrite", "ReadOnly", "WriteOnly"])?;
    let change = TopicChange {
        write_queues: changes.compare(
            "writeQueues",
            topic.config.write_queue_nums as u32,
            queue_count(&cx, "writeQueues")?,
        ),
        read_queues: changes.compare(
            "readQueues",
            topic.config.read_queue_nums as u32,
            queue_count(&cx, "readQueues")?,
        ),
        perm: changes
            .compare("permission", topic.permission(), permission)
            .map(|permission| match permission {
                "ReadOnly" => 4,
                "WriteOnly" => 2,
                _ => 6,
            }),
        ..TopicChange::default()
    };
    let owner = cx.owner(|owners| owners.topics.get(topic.name.as_str()));
    let scope = retention::scope(&cx, &topic.name);
    let hidden = if change.may_hide() {
        Remains::of_all(&cx.admin().hidden_by(&topic.name, &change, &scope).await?)
    } else {
        Remains::default()
    };
    let preview = json!({
        "settings": topic.settings(),
        "holdings": hidden.items,
        "changes": changes,
        "unreadableMessages": change.read_queues.map_or(0, |queues| topic.messages_from(queues)),
        "writesUnreadableQueues": change.write_queues.unwrap_or(topic.config.write_queue_nums as u32)
            > change.read_queues.unwrap_or(topic.config.read_queue_nums as u32),
        "owner": owner,
        "gaps": topic.brokers.gaps(),
    });
    let name = topic.name;
    let plan = Plan::new("topic.edit", "topics/edit.html", &preview).subject(&name);
    if let Some(owner) = owner {
        return Ok(refuse_owned(plan, &owner));
    }
    if changes.is_empty() {
        return Ok(plan);
    }
    match (change.write_queues, change.read_queues, change.perm) {
        (Some(count), None, None) if is_kept(&topic.config.attributes) => {
            scale(cx, plan, name, count).await
        }
        _ => alter(cx, plan, (name, change), &hidden),
    }
}

fn alter(
    cx: Context,
    plan: Plan,
    edit: (TopicName, TopicChange),
    hidden: &Remains,
) -> Result<Plan> {
    let (scope, (name, change)) = (retention::scope(&cx, &edit.0), edit);
    let command = command(&cx, "topic alter", name.as_str())
        .optional("--write-queues", change.write_queues)
        .optional("--read-queues", change.read_queues)
        .optional("--perm", change.perm);
    let hiding = Shortening {
        shortens: false,
        is_guarded: !hidden.is_clear(),
    };
    let plan = confirm_shortening(&cx, (plan, command), name.as_str(), hiding)?;
    Ok(plan.apply(async move {
        let answers = cx.admin().alter_topic(&name, &change, &scope).await?;
        let mut applied = Applied::of(&answers)?;
        if !hiding.is_guarded {
            for reopened in cx.admin().reopen_hidden(&name, &change, &answers).await {
                applied.add(&reopened.broker, Some(reopened.reason.to_string()));
            }
        }
        Ok(applied.outcome())
    }))
}

/// Changes the write queues of a topic that keeps its order. The topic's name confirms the pause.
async fn scale(cx: Context, plan: Plan, name: TopicName, queues: u32) -> Result<Plan> {
    let status = cx.admin().order_status(&name).await;
    let status = status.map_err(Error::unavailable)?.unwrap_or_default();
    let mut wanted = status.target().clone();
    for count in wanted.values_mut() {
        *count = queues;
    }
    let command = CommandLine::new("topic scale").arg(name.as_str());
    let plan = plan.command(command.option("--queues", queues).flag("--yes", true));
    Ok(plan.ask_for_name().apply(async move {
        let asked = cx.admin().change_order(&name, &wanted, true).await;
        asked.map_err(Error::unavailable)?;
        Ok(Applied::default().outcome())
    }))
}

pub(super) async fn delete(cx: Context) -> Result<Plan> {
    let topic = Topic::read(&cx).await?;
    let groups = consumers(&cx, topic.name.as_str()).await;
    let owner = cx.owner(|owners| owners.topics.get(topic.name.as_str()));
    let scope = retention::scope(&cx, &topic.name);
    let held = cx
        .admin()
        .holdings(Part::Topic(&topic.name), &scope)
        .await?;
    let preview = json!({
        "messages": topic.messages_from(0),
        "holdings": Remains::of_all(&held).items,
        "groups": groups,
        "owner": owner,
        "gaps": topic.brokers.gaps(),
    });
    let name = topic.name;
    let plan = Plan::new("topic.delete", "topics/delete.html", &preview)
        .subject(&name)
        .ask_for_name();
    if let Some(owner) = owner {
        return Ok(refuse_owned(plan, &owner));
    }
    Ok(plan
        .command(command(&cx, "topic delete", name.as_str()))
        .apply(async move {
            let deletion = cx.admin().delete_topic(&name, cx.cluster()).await?;
            let mut applied = Applied::of(&deletion.brokers)?;
            applied.add_deletion(&deletion);
            Ok(applied.outcome())
        }))
}

fn queue_count(cx: &Context, name: &str) -> Result<Option<u32>> {
    match cx.parse(name)? {
        Some(count) if !(1..=QUEUES_MAX).contains(&count) => Err(Error::invalid(format!(
            "{name} must be between 1 and {QUEUES_MAX}"
        ))),
        count => Ok(count),
    }
}
