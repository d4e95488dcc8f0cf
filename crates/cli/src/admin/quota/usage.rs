//! `admin quota usage`: who uses how much on each broker group, and which limit is slowing whom.
//!
//! **Invariant:** a replica that did not report is a gap, like a master that did not.

use rmq_admin::{AdminClient, Gap, Scope, text::duration};
use rmq_protocol::body::{LimitUsage, QuotaKind, QuotaUsage, QuotaUsageList};
use serde::Serialize;

use super::{SelectArgs, amount, subject};
use crate::admin::{
    advice::advise,
    outcome::require_all,
    output::{Output, Table, cell},
    search::require_no_gaps,
};

#[derive(Debug, clap::Args)]
pub(crate) struct UsageArgs {
    #[command(flatten)]
    select: SelectArgs,
    /// Show only those who are being slowed or refused
    #[arg(long)]
    throttled: bool,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct UsageView {
    usage: Vec<UsageRow>,
    held_bytes: u64,
    /// Entries that the brokers left out, because there are too many.
    omitted: u64,
}

#[derive(Debug, Serialize)]
struct UsageRow {
    broker: String,
    #[serde(flatten)]
    usage: QuotaUsage,
    /// Why it is being throttled.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
}

impl UsageView {
    fn add(&mut self, broker: &str, list: &QuotaUsageList, is_shown: impl Fn(&QuotaUsage) -> bool) {
        self.held_bytes = self.held_bytes.saturating_add(list.held_bytes);
        self.omitted = self.omitted.saturating_add(list.omitted);
        let shown = list.usage.iter().filter(|it| is_shown(it));
        self.usage.extend(shown.map(|usage| UsageRow {
            broker: broker.to_owned(),
            usage: usage.clone(),
            reason: usage.reason().map(|limit| reason(broker, usage, limit)),
        }));
    }

    fn text(&self) -> String {
        let rows = self.usage.iter();
        let limits =
            Table::of(rows.flat_map(|row| row.usage.limits.iter().map(move |it| (row, it))))
                .column("WHO", |(row, _)| subject(row.usage.kind, &row.usage.name))
                .column("BROKER", |(row, _)| &row.broker)
                .column("LIMIT", |(_, it)| it.limit)
                .column("USED", |(_, it)| amount(it.limit, it.used.round() as u64))
                .column("ALLOWED", |(_, it)| {
                    let default = if it.is_default { " (default)" } else { "" };
                    cell(it.allowed.map(|max| amount(it.limit, max) + default))
                })
                .column("THROTTLED", |(_, it)| {
                    cell((it.throttled_millis > 0).then(|| duration(it.throttled_millis)))
                })
                .column("REFUSED", |(_, it)| it.refused)
                .render();
        let mut lines = vec![limits];
        lines.extend(self.usage.iter().filter_map(|row| row.reason.clone()));
        if self.omitted > 0 {
            let omitted = self.omitted;
            lines.push(format!(
                "the brokers left out {omitted} entries with the least use"
            ));
        }
        lines.join("\n")
    }
}

fn reason(broker: &str, usage: &QuotaUsage, it: &LimitUsage) -> String {
    let effect = if it.limit.is_rate() {
        "slowed"
    } else {
        "refused"
    };
    let origin = if it.is_default {
        "the default quota of users"
    } else {
        "its quota"
    };
    format!(
        "{} is being {effect} on {broker}: {origin} allows {}={}",
        subject(usage.kind, &usage.name),
        it.limit,
        cell(it.allowed.map(|max| amount(it.limit, max)))
    )
}

pub(super) async fn run(admin: &AdminClient, args: &UsageArgs, out: Output) -> anyhow::Result<()> {
    let scope = args.select.scope.scope_or(Scope::AllClusters);
    let answers = admin.quota_usage(&scope).await.map_err(advise)?;
    let is_shown = |usage: &QuotaUsage| {
        let is_selected = match args.select.subject.key() {
            Some((QuotaKind::DefaultUser, _)) => usage.limits.iter().any(|it| it.is_default),
            key => key.is_none_or(|key| key == (usage.kind, usage.name.as_str())),
        };
        is_selected && (!args.throttled || usage.reason().is_some())
    };
    let (mut view, mut gaps) = (UsageView::default(), answers.gaps());
    for (target, list) in answers.successes() {
        view.add(target.label(), list, is_shown);
        gaps.extend(list.unreached.iter().map(|replica| Gap {
            broker: format!("a replica of {}", target.label()),
            reason: format!("{replica} did not report its reads").into(),
        }));
    }
    view.usage
        .sort_by(|a, b| (a.usage.kind, &a.usage.name).cmp(&(b.usage.kind, &b.usage.name)));
    out.answer_with_gaps(&view, &gaps, UsageView::text)?;
    require_all(&answers)?;
    require_no_gaps(&gaps)?;
    if view.usage.is_empty() {
        let kind = args.select.subject.key().map(|(kind, _)| kind);
        out.remark(why_empty(kind, args.throttled));
    }
    Ok(())
}

fn why_empty(selected: Option<QuotaKind>, only_throttled: bool) -> &'static str {
    match (selected, only_throttled) {
        (None, true) => "nobody was slowed or refused in the last ten seconds",
        (Some(_), true) => {
            "this quota has slowed or refused nothing in the last ten seconds; to see whether \
             another one has, run `rocketmq admin quota usage --throttled`"
        }
        (Some(QuotaKind::Topic | QuotaKind::ConsumerGroup), false) => {
            "usage is measured only where a quota applies; to measure without limiting, set a \
             very high one with `rocketmq admin quota set`"
        }
        (_, false) => {
            "usage is measured only where a quota applies; to measure users without limiting \
             them, run `rocketmq admin quota set --default-user --connections 1M`"
        }
    }
}

#[cfg(test)]
mod tests {
    use rmq_protocol::body::QuotaLimit;

    use super::*;

    #[test]
    fn an_empty_result_says_where_to_look_next() {
        let user = Some(QuotaKind::User);
        assert!(why_empty(None, true).starts_with("nobody was slowed"));
        assert!(why_empty(user, true).ends_with("usage --throttled`"));
        assert!(why_empty(user, false).contains("--default-user"));
        assert!(!why_empty(Some(QuotaKind::Topic), false).contains("--default-user"));
    }

    #[test]
    fn a_slowed_user_is_told_which_limit_of_whose_quota_does_it() {
        let slowing = LimitUsage {
            allowed: Some(1 << 20),
            is_default: true,
            is_throttling: true,
            limit: QuotaLimit::SendBytesPerSecond,
            throttled_millis: 42_000,
            used: 1_048_000.4,
            ..LimitUsage::default()
        };
        let usage = QuotaUsage {
            kind: QuotaKind::User,
            limits: vec![slowing],
            name: "app".to_owned(),
        };
        let list = QuotaUsageList {
            omitted: 3,
            usage: vec![usage],
            ..QuotaUsageList::default()
        };
        let mut view = UsageView::default();
        view.add("a", &list, |_| true);
        assert_eq!(
            view.text(),
            "WHO       BROKER  LIMIT               USED        ALLOWED            THROTTLED  REFUSED\n\
             user app  a       sendBytesPerSecond  1023.4 KiB  1.0 MiB (default)  42 s       0\n\
             user app is being slowed on a: the default quota of users allows sendBytesPerSecond=1.0 MiB\n\
             the brokers left out 3 entries with the least use"
        );
    }
}
