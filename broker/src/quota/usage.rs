//! Who uses what: the response to `GET_QUOTA_USAGE`, and the metrics.
//!
//! **Invariant:** both are bounded, and leave out the quotas that are furthest from being reached.

use rmq_protocol::body::{LimitUsage, QuotaKind, QuotaUsage, QuotaUsageList};

use super::Quotas;
use crate::metrics::{Page, counter, gauge};

/// So many entries with all limits fit into one frame.
pub(super) const LISTED_MAX: usize = 10_000;
/// The most users, topics and groups that have series in the metrics.
const SERIES_SUBJECTS_MAX: usize = 200;

/// Whether it is throttled, and else the fullest of its limits in thousandths.
fn pressure(usage: &QuotaUsage) -> (bool, u64) {
    let fill = |one: &LimitUsage| Some((one.used * 1000.0 / one.allowed?.max(1) as f64) as u64);
    let fullest = usage.limits.iter().filter_map(fill).max();
    (usage.reason().is_some(), fullest.unwrap_or(0))
}

impl Quotas {
    /// The usage of at most `most` of those that `is_visible` accepts.
    pub(super) fn usage(
        &self,
        most: usize,
        is_visible: impl Fn(QuotaKind, &str) -> bool,
    ) -> QuotaUsageList {
        let (shared, now) = (&self.shared, self.shared.now());
        let created = [QuotaKind::Topic, QuotaKind::ConsumerGroup].map(|it| shared.created(it));
        // After a restart, a creator under the default has no meter yet.
        for creator in created.iter().flat_map(|counts| counts.keys()) {
            shared.access.meter(QuotaKind::User, creator);
        }
        let meters = shared.access.limits.all_meters();
        let visible = meters.iter().filter(|it| is_visible(it.kind, &it.name));
        let mut usage: Vec<_> = visible
            .map(|meter| {
                let count = |at: usize| created[at].get(&*meter.name).copied().unwrap_or(0);
                QuotaUsage {
                    kind: meter.kind,
                    limits: meter.usage([count(0), count(1)], now),
                    name: meter.name.to_string(),
                }
            })
            .collect();
        let by_name = |a: &QuotaUsage, b: &QuotaUsage| (a.kind, &a.name).cmp(&(b.kind, &b.name));
        let omitted = usage.len().saturating_sub(most);
        if omitted > 0 {
            // Ties go by name, so that the same series stay.
            usage.select_nth_unstable_by(most, |a, b| {
                pressure(b).cmp(&pressure(a)).then_with(|| by_name(a, b))
            });
            usage.truncate(most);
        }
        usage.sort_by(by_name);
        QuotaUsageList {
            held_bytes: shared.access.limits.held_bytes() as u64,
            omitted: omitted as u64,
            unreached: self.unreached.lock().iter().cloned().collect(),
            usage,
        }
    }

    /// A master's series include the reads from its replicas, which therefore have none.
    pub(super) fn write_metrics(&self, page: &mut Page) {
        let is_master = self.shared.role.follower().is_none();
        let list = self.usage(SERIES_SUBJECTS_MAX, |_, _| is_master);
        let mut add = |about, value: fn(&LimitUsage) -> Option<f64>| {
            page.family(about, |family| {
                for usage in &list.usage {
                    for one in &usage.limits {
                        let labels = [
                            ("kind", usage.kind.name()),
                            ("name", usage.name.as_str()),
                            ("limit", one.limit.name()),
                        ];
                        if let Some(value) = value(one) {
                            family.sample(&labels, value);
                        }
                    }
                }
            });
        };
        add(
            gauge(
                "rocketmq_quota_limit",
                "The limit of a user, topic or consumer group in this broker group.",
            ),
            |one| one.allowed.map(|allowed| allowed as f64),
        );
        add(
            gauge(
                "rocketmq_quota_used",
                "The use of a limit: a rate over the last few seconds, or a count.",
            ),
            |one| Some(one.used),
        );
        add(
            counter(
                "rocketmq_quota_throttled_seconds_total",
                "Time during which a limit held at least one request.",
            ),
            |one| one.allowed.map(|_| one.throttled_millis as f64 / 1000.0),
        );
        add(
            counter(
                "rocketmq_quota_refused_total",
                "Requests that a limit refused.",
            ),
            |one| one.allowed.map(|_| one.refused as f64),
        );
        page.gauge(
            "rocketmq_quota_omitted",
            "Users, topics and consumer groups with a quota that have no series, because 200 others are nearer to theirs.",
            list.omitted,
        );
        page.gauge(
            "rocketmq_quota_held_bytes",
            "Bytes of the requests that quotas hold.",
            list.held_bytes,
        );
    }
}
