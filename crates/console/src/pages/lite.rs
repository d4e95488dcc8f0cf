//! Lite topics: a parent's summary, one lite topic, and those in which a group lags most.
//!
//! **Invariant:** no page lists all lite topics, and none that refreshes itself makes a broker rank them.

use std::collections::BTreeSet;

use rmq_admin::{Found, LiteLags, LiteName, OnBroker};
use rmq_protocol::lite::is_parent;
use serde_json::{Value, json};

use super::{group::Group, topic::Topic};
use crate::{
    frame::{Context, Error, Result, View},
    messages::MessageRow,
};

const MESSAGES_MAX: u16 = 20;
const TOP: u16 = 50;
const SUBSCRIPTIONS_MAX: u16 = 200;

/// The lite topics of a parent; null for any other topic.
pub(super) async fn summary(cx: &Context, topic: &Topic) -> Result<Value> {
    if !is_parent(&topic.config.attributes) {
        return Ok(Value::Null);
    }
    let masters = cx.admin().lite_parent(&topic.name).await?;
    let reports = || masters.successes().map(|(_, report)| report);
    let groups = reports().flat_map(|it| &it.groups);
    let groups: BTreeSet<_> = groups.filter(|it| cx.may_see_group(it)).collect();
    Ok(json!({
        "count": reports().map(|it| it.lite_topics).reduce(i64::saturating_add),
        "expiry": reports().map(|it| it.expiry).min(),
        "groups": groups,
        "gaps": masters.gaps(),
    }))
}

/// The parent to which a group is bound, if a master says so.
pub(super) async fn parent_of(cx: &Context, group: &Group) -> Option<String> {
    let (master, _) = group.brokers.successes().next()?;
    let parent = cx
        .admin()
        .lite_parent_of(master.addr.as_deref()?, &group.name);
    parent.await.ok()?
}

pub(super) async fn show(cx: Context) -> Result<View> {
    let (topic, name): (_, LiteName) = (cx.topic()?, cx.require("name")?);
    let from = cx.parse::<u32>("offset")?.map(i64::from);
    let (masters, read) = tokio::join!(
        cx.admin().lite_topic(&topic, &name),
        cx.admin().lite_messages(&topic, &name, from, MESSAGES_MAX),
    );
    let (masters, read) = (masters?, read?);
    Error::unless_any(&masters)?;
    let mut brokers = OnBroker::all(&masters, Clone::clone);
    for broker in &mut brokers {
        broker
            .report
            .groups
            .retain(|it| cx.may_see_group(&it.group));
    }
    brokers.retain(|it| !it.report.is_unused());
    let mut messages = Vec::new();
    for (master, all) in read.successes() {
        messages.extend(all.iter().map(|it| {
            let found = Found::new(master.label(), it.message.clone());
            let mut row = json!(MessageRow::from(&found));
            row["liteOffset"] = it.offset.into();
            row
        }));
    }
    let data = json!({
        "topic": topic.as_str(),
        "name": name.as_str(),
        "brokers": brokers,
        "gaps": masters.gaps(),
        "messages": messages,
        "messageGaps": read.gaps(),
    });
    Ok(View::new("lite/show.html", &data))
}

pub(super) async fn lag(cx: Context) -> Result<View> {
    let (group, scope) = (cx.group()?, cx.scope());
    let by = cx.choice("by", &["count", "age"])?.unwrap_or("count");
    let masters = cx.admin().lite_lags(&group, TOP, &scope).await?;
    let Some(lags) = LiteLags::of(&masters, TOP, by == "age") else {
        return Err(match masters.failures().next() {
            Some((_, error)) => error.into(),
            None => Error::not_found(format!(
                "consumer group {group} or its parent topic does not exist"
            )),
        });
    };
    let data = json!({ "group": group.as_str(), "by": by, "lags": lags, "gaps": masters.gaps() });
    Ok(View::new("lite/lag.html", &data))
}

pub(super) async fn client(cx: Context) -> Result<View> {
    let (group, id): (_, String) = (cx.group()?, cx.require("id")?);
    let masters = (cx
        .admin()
        .lite_client(&group, &id, SUBSCRIPTIONS_MAX, &cx.scope()))
    .await?;
    Error::unless_any(&masters)?;
    let data = json!({
        "group": group.as_str(),
        "id": id,
        "brokers": OnBroker::all(&masters, Clone::clone),
        "gaps": masters.gaps(),
    });
    Ok(View::new("lite/client.html", &data))
}
