//! Setting and listing quotas, and asking for their usage.
//!
//! **Invariant:** a user who may not read the cluster sees only its own quota, the default, and the quotas of the
//! topics and groups that it may use and of its team's applications.

use std::sync::Arc;

use rmq_auth::{Actions, Resource};
use rmq_protocol::body::{QuotaEntry, QuotaKind, QuotaList};
use rmq_types::{GroupName, TopicName};

use super::{Quotas, usage::LISTED_MAX};
use crate::shared::{
    Answer, Call, Failure, Shared,
    access::{Access, READ},
    success,
};

/// `SET_QUOTAS`.
pub(crate) fn set(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let list = QuotaList::from_json(call.body_of("quotas")?)?;
    for entry in &list.quotas {
        check(entry).map_err(|failure| failure.about(&entry.name))?;
    }
    let changes = list.quotas.iter();
    let changes = changes.map(|entry| (entry.kind, entry.name.as_str(), entry.quota));
    shared.edit_quotas(changes, |record, quota| record.quota = quota)?;
    Ok(success())
}

fn check(entry: &QuotaEntry) -> Result<(), Failure> {
    entry.check().map_err(Failure::parameter)?;
    match entry.kind {
        QuotaKind::DefaultUser => {}
        QuotaKind::User => rmq_auth::check_username(&entry.name)
            .map_err(|error| Failure::parameter(error.to_string()))?,
        QuotaKind::Topic => TopicName::check(&entry.name)?,
        QuotaKind::ConsumerGroup => GroupName::check(&entry.name)?,
    }
    Ok(())
}

/// `LIST_QUOTAS`.
#[expect(
    clippy::unnecessary_wraps,
    reason = "all handlers have one signature, also those that cannot fail"
)]
pub(crate) fn list(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let is_visible = visible_to(shared, call);
    let records = shared.access.limits.table.snapshot().1;
    let entries = records.iter().filter_map(|record| {
        let ((kind, name), quota) = (record.subject()?, record.quota);
        (!quota.is_empty() && is_visible(kind, name)).then(|| QuotaEntry {
            kind,
            name: name.to_owned(),
            quota,
        })
    });
    let mut quotas: Vec<_> = entries.collect();
    // The table is sorted by name within each kind.
    quotas.sort_by_key(|entry| entry.kind);
    Ok(success().with_body(QuotaList { quotas }.to_json()))
}

/// `GET_QUOTA_USAGE`.
#[expect(
    clippy::unnecessary_wraps,
    reason = "all handlers have one signature, also those that cannot fail"
)]
pub(crate) fn usage(quotas: &Arc<Quotas>, call: &Call<'_>) -> Answer {
    let usage = quotas.usage(LISTED_MAX, visible_to(&quotas.shared, call));
    Ok(success().with_body(usage.to_json()))
}

/// `GET_QUOTA_TABLE`.
#[expect(
    clippy::unnecessary_wraps,
    reason = "all handlers have one signature, also those that cannot fail"
)]
pub(crate) fn table(access: &Access, _call: &Call<'_>) -> Answer {
    Ok(success().with_body(access.limits.table.whole()))
}

fn visible_to(shared: &Shared, call: &Call<'_>) -> impl Fn(QuotaKind, &str) -> bool + use<> {
    let (caller, directory) = (shared.access.caller(call), shared.access.directory());
    let user = shared.access.user_name(call).map(str::to_owned);
    let cluster = Resource::Cluster(shared.identity.cluster.as_str());
    let sees_all = caller.may(cluster, Actions::GET | Actions::LIST);
    move |kind, name| match kind {
        _ if sees_all => true,
        QuotaKind::DefaultUser => user.is_some(),
        QuotaKind::User if user.as_deref() == Some(name) => true,
        QuotaKind::User => directory.get(name).is_some_and(|it| caller.oversees(it)),
        QuotaKind::Topic => caller.may(Resource::topic(name), READ | Actions::PUB),
        QuotaKind::ConsumerGroup => caller.may(Resource::Group(name), READ),
    }
}
