//! Changing the expiry of lite topics, a group's binding to them, and its offset in one of them.
//!
//! **Invariant:** an expiry that may delete lite topics is confirmed like a deletion, also if a broker could not say.

use std::num::NonZeroU32;

use rmq_admin::{ExpiryPreview, LiteChange, LiteExpiry, LiteMove, LiteName, OnBroker, TopicChange};
use rmq_protocol::{body::SubscriptionGroupConfig, lite::Binding};
use serde_json::{Value, json};

use super::{
    change::{Applied, Differences, Shortening, command, confirm_shortening, refuse_owned},
    reset::destination,
    retention::scope,
    topic::Topic,
};
use crate::frame::{CommandLine, Context, Error, Plan, Result};

pub(super) async fn expiry(cx: Context) -> Result<Plan> {
    let topic = Topic::read(&cx).await?;
    let (name, current) = (topic.name, LiteExpiry::of(&topic.config.attributes));
    let owner = cx.owner(|owners| owners.topics.get(name.as_str()));
    let mut preview = json!({ "expiry": current, "owner": owner, "changes": [] });
    let plan =
        |preview: &Value| Plan::new("topic.expiry", "lite/expiry.html", preview).subject(&name);
    let Some(wanted) = cx.parse::<LiteExpiry>("expiry")? else {
        return Ok(plan(&preview).refuse("the parameter expiry is required"));
    };
    let (change, scope) = (
        TopicChange::default().with_lite_expiry(wanted),
        scope(&cx, &name),
    );
    let masters = cx
        .admin()
        .preview_lite_expiry(&name, &change, &scope)
        .await?;
    Error::unless_any(&masters)?;
    let effects: Vec<_> = masters.successes().filter_map(|(_, it)| *it).collect();
    preview["gaps"] = json!(masters.gaps());
    if effects.is_empty() {
        return Ok(plan(&preview));
    }
    let shortens = effects.iter().any(|it| it.next < it.current);
    let to = match wanted {
        LiteExpiry::Never => "null".to_owned(),
        LiteExpiry::Minutes(_) => wanted.to_string(),
    };
    preview["changes"] = json!([{ "setting": "liteTopicExpiry", "from": current, "to": to }]);
    preview["next"] = json!(wanted);
    preview["shortens"] = shortens.into();
    preview["liteTopics"] = effects.iter().map(|it| it.lite_topics).sum::<i64>().into();
    if let Some(owner) = owner {
        return Ok(refuse_owned(plan(&preview), &owner));
    }
    let shortening = Shortening {
        shortens,
        is_guarded: effects.iter().any(ExpiryPreview::needs_confirmation) || !masters.is_complete(),
    };
    let command = command(&cx, "topic alter", name.as_str()).option("--lite-expiry", wanted);
    let plan = confirm_shortening(&cx, (plan(&preview), command), name.as_str(), shortening)?;
    Ok(plan.apply(async move {
        Ok(Applied::of(&cx.admin().alter_topic(&name, &change, &scope).await?)?.outcome())
    }))
}

pub(super) async fn reset(cx: Context) -> Result<Plan> {
    let (group, lite): (_, LiteName) = (cx.group()?, cx.require("name")?);
    let plan =
        |preview: &Value| Plan::new("group.reset", "lite/reset.html", preview).subject(&group);
    let Some(target) = cx.choice("to", &["earliest", "latest", "time", "offset"])? else {
        return Ok(plan(&json!({})).refuse("the parameter to is required"));
    };
    let command = command(&cx, "lite reset", group.as_str()).arg(&lite);
    let (to, command) = destination(&cx, target, true, command)?;
    let masters = cx
        .admin()
        .preview_lite_reset(&group, &lite, to, &cx.scope())
        .await?;
    let moves = OnBroker::all(&masters, Clone::clone);
    if moves.is_empty() {
        return Err(match masters.failures().next() {
            Some((_, error)) => error.into(),
            None => Error::not_found(format!("group {group} has no lite topic {lite}")),
        });
    }
    LiteMove::check(&moves, to).map_err(Error::invalid)?;
    let sum =
        |count: fn(&LiteMove) -> i64| moves.iter().map(|it| count(&it.report).max(0)).sum::<i64>();
    let preview = json!({
        "skipped": sum(|it| it.to - it.from),
        "repeated": sum(|it| it.from - it.to),
        "brokers": moves,
        "gaps": masters.gaps(),
    });
    Ok(plan(&preview).command(command).apply(async move {
        let answers = cx
            .admin()
            .reset_lite_offset(&group, &lite, to, &cx.scope())
            .await?;
        Ok(Applied::of(&answers)?.outcome())
    }))
}

/// A group's binding, in the form of `lite` in a `ConsumerGroup`; null without one.
pub(super) fn binding(config: &SubscriptionGroupConfig) -> Value {
    Binding::of(&config.attributes).map_or(Value::Null, |it| {
        json!({
            "topic": it.parent,
            "mode": if it.exclusive { "Exclusive" } else { "Shared" },
            "resetOffsetOnTakeover": it.reset_on_takeover,
            "resetOffsetOnUnsubscribe": it.reset_on_unsubscribe,
            "maxSubscriptionsPerClient": it.client_quota,
            "wildcard": it.wildcard,
        })
    })
}

/// The change of the binding that a form asks for, noted in `changes`; empty if the binding stays.
pub(super) fn wanted_binding(
    cx: &Context,
    current: &SubscriptionGroupConfig,
    changes: &mut Differences,
) -> Result<LiteChange> {
    let mode = cx.choice("liteMode", &["Shared", "Exclusive"])?;
    let limit = cx.parse::<NonZeroU32>("liteMaxSubscriptions")?;
    let change = LiteChange {
        exclusive: mode.map(|mode| mode == "Exclusive"),
        reset_on_takeover: cx.parse("liteResetOnTakeover")?,
        reset_on_unsubscribe: cx.parse("liteResetOnUnsubscribe")?,
        wildcard: cx.parse("liteWildcard")?,
        max_subscriptions: limit.map(|it| i32::try_from(it.get()).unwrap_or(i32::MAX)),
        ..LiteChange::default()
    };
    let change = change.with_parent(cx.parse("liteParent")?.as_ref());
    let mut wanted = current.clone();
    change.apply(&mut wanted);
    let (from, to) = (binding(current).to_string(), binding(&wanted).to_string());
    Ok(
        match changes.compare("lite", from.as_str(), Some(to.as_str())) {
            None => LiteChange::default(),
            Some(_) if change.unbind => LiteChange {
                unbind: true,
                ..LiteChange::default()
            },
            Some(_) => change,
        },
    )
}

/// Adds the options of `group create` that make this change.
pub(super) fn binding_options(command: CommandLine, change: &LiteChange) -> CommandLine {
    let parent = change.unbind.then_some(LiteChange::NO_PARENT);
    command
        .optional("--lite-parent", parent.or(change.parent.as_deref()))
        .optional("--lite-exclusive", change.exclusive)
        .optional("--lite-reset-on-takeover", change.reset_on_takeover)
        .optional("--lite-reset-on-unsubscribe", change.reset_on_unsubscribe)
        .optional("--lite-max-subscriptions", change.max_subscriptions)
        .optional("--lite-wildcard", change.wildcard)
}
