//! Quotas, who uses how much of them, and who is being slowed and why.
//!
//! **Invariant:** the brokers are asked with the viewer's credentials, and report only what the viewer may see. A
//! limit holds for each broker group, so it is compared with the use on one group, never with a total.

use std::{cmp::Reverse, collections::BTreeMap};

use rmq_admin::{Answers, Gap, ListedQuota};
use rmq_protocol::body::{LimitUsage, QuotaKind, QuotaUsageList};
use serde::Serialize;
use serde_json::{Value, json};

use super::topic::ROWS_MAX;
use crate::{
    Owner,
    frame::{CommandLine, Context, Error, Result, View},
};

/// One limit of one user, topic or group, on one broker group.
#[derive(Serialize)]
struct UsageRow {
    kind: QuotaKind,
    name: String,
    broker: String,
    #[serde(flatten)]
    usage: LimitUsage,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Usage {
    /// Those that are being slowed come first.
    rows: Vec<UsageRow>,
    total: usize,
    /// Entries that the brokers left out of their responses.
    omitted: u64,
    held_bytes: u64,
    gaps: Vec<Gap>,
}

impl Usage {
    pub(super) fn of(
        masters: &Answers<QuotaUsageList>,
        selects: impl Fn(QuotaKind, &str) -> bool,
    ) -> Self {
        let mut all = Self {
            gaps: masters.gaps(),
            ..Self::default()
        };
        for (master, list) in masters.successes() {
            let broker = master.label();
            all.omitted = all.omitted.saturating_add(list.omitted);
            all.held_bytes = all.held_bytes.saturating_add(list.held_bytes);
            all.gaps.extend(list.unreached.iter().map(|addr| Gap {
                broker: broker.to_owned(),
                reason: format!("the replica at {addr} did not report its reads").into(),
            }));
            for one in list.usage.iter().filter(|it| selects(it.kind, &it.name)) {
                all.rows.extend(one.limits.iter().map(|usage| UsageRow {
                    kind: one.kind,
                    name: one.name.clone(),
                    broker: broker.to_owned(),
                    usage: usage.clone(),
                }));
            }
        }
        all.rows.sort_by_cached_key(|row| {
            let urgency = (row.usage.is_throttling, row.usage.throttled_millis > 0);
            (
                Reverse(urgency),
                row.kind,
                row.name.clone(),
                row.usage.limit,
            )
        });
        all.total = all.rows.len();
        all
    }

    /// The usage of one user, topic or group; `None` if no broker knows quotas or can be named.
    pub(super) async fn read(cx: &Context, kind: QuotaKind, name: &str) -> Option<Self> {
        let masters = cx.admin().quota_usage(&cx.scope()).await.ok()?;
        let unsupported = masters
            .failures()
            .filter(|(_, error)| error.is_unsupported());
        (unsupported.count() < masters.iter().count()).then(|| {
            Self::of(&masters, |its_kind, its_name| {
                its_kind == kind && its_name == name
            })
        })
    }
}

/// The object whose `spec.quota` decides a quota.
pub(super) fn owner(cx: &Context, kind: QuotaKind, name: &str) -> Option<Owner> {
    cx.owner(|owners| match kind {
        QuotaKind::DefaultUser => None,
        QuotaKind::User => owners.users.get(name),
        QuotaKind::Topic => owners.topics.get(name),
        QuotaKind::ConsumerGroup => owners.groups.get(name),
    })
}

/// One limit of one name: the broker group that is nearest to it, and the use of all groups.
fn bar(groups: &[&UsageRow]) -> Value {
    let fill = |it: &LimitUsage| Some((1000.0 * it.used / it.allowed?.max(1) as f64) as u64);
    let urgency = |it: &LimitUsage| (it.is_throttling, fill(it), it.used as u64);
    json!({
        "fullest": groups.iter().max_by_key(|it| urgency(&it.usage)),
        "total": groups.iter().map(|it| it.usage.used).sum::<f64>(),
        "brokers": groups.len(),
    })
}

/// One row for each name, the slowed ones first, and the totals of all of them.
async fn by_name(cx: &Context, listed: &[ListedQuota], usage: &Usage) -> (Vec<Value>, Value) {
    let mut users = None;
    if cx.may_see_cluster() {
        users = cx
            .admin()
            .quota_subjects(QuotaKind::User, &cx.scope())
            .await;
    }
    let mut names = BTreeMap::<_, (Option<&ListedQuota>, Vec<&UsageRow>)>::new();
    for it in listed {
        names.entry((it.entry.kind, &it.entry.name)).or_default().0 = Some(it);
    }
    for row in &usage.rows {
        names.entry((row.kind, &row.name)).or_default().1.push(row);
    }
    let is_slowed = |rows: &[&UsageRow]| rows.iter().any(|it| it.usage.is_throttling);
    let (slowed, others): (Vec<_>, Vec<_>) = names.into_iter().partition(|it| is_slowed(&it.1.1));
    let totals = json!({
        "names": slowed.len() + others.len(),
        "throttled": slowed.len(),
        "refused": usage.rows.iter().map(|it| it.usage.refused).fold(0, u64::saturating_add),
    });
    let shown = slowed.into_iter().chain(others).take(ROWS_MAX);
    let shown = shown.map(|((kind, name), (set, mut rows))| {
        rows.sort_by_key(|it| it.usage.limit);
        let bars = rows.chunk_by(|a, b| a.usage.limit == b.usage.limit).map(bar);
        json!({
            "kind": kind,
            "name": name,
            "quota": set.map(|it| it.entry.quota),
            "differs": set.is_some_and(|it| it.differs),
            "owner": owner(cx, kind, name),
            "unknown": kind == QuotaKind::User && users.as_ref().is_some_and(|it| !it.contains(name)),
            "limits": bars.collect::<Vec<_>>(),
            "isThrottling": is_slowed(&rows),
            "lastThrottledAt": rows.iter().filter_map(|it| it.usage.last_throttled_at).max(),
            "refused": rows.iter().map(|it| it.usage.refused).fold(0, u64::saturating_add),
        })
    });
    (shown.collect(), totals)
}

pub(super) async fn show(cx: Context) -> Result<View> {
    let part = cx.param("q").unwrap_or_default().trim().to_lowercase();
    let selects = |_: QuotaKind, name: &str| name.to_lowercase().contains(&part);
    let (admin, scope) = (cx.admin(), cx.scope());
    let (quotas, usage) = tokio::try_join!(admin.quotas(&scope), admin.quota_usage(&scope))?;
    Error::unless_any(&quotas)?;
    let mut listed = quotas.listed();
    listed.retain(|it| selects(it.entry.kind, &it.entry.name));
    let rows = listed.iter().take(ROWS_MAX).map(|it| {
        json!({
            "kind": it.entry.kind,
            "name": it.entry.name,
            "quota": it.entry.quota,
            "brokers": it.brokers,
            "differs": it.differs,
            "owner": owner(&cx, it.entry.kind, &it.entry.name),
        })
    });
    let mut usage = Usage::of(&usage, selects);
    let (names, totals) = by_name(&cx, &listed, &usage).await;
    usage.rows.truncate(ROWS_MAX);
    let data = json!({
        "names": names,
        "totals": totals,
        "quotas": rows.collect::<Vec<_>>(),
        "quotaCount": listed.len(),
        "usage": usage,
        "gaps": quotas.gaps(),
        "command": CommandLine::new("quota usage").optional("--cluster", cx.cluster()),
    });
    Ok(View::new("quotas/list.html", &data))
}
