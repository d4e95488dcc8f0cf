//! What the leader makes of the members' reports before an election weighs them.

use std::collections::BTreeMap;

use rmq_types::BrokerId;

use crate::{command::ReplicaFacts, state::BrokerGroup};

type Members = BTreeMap<BrokerId, ReplicaFacts>;

/// See [`super::Detector::short_logs`].
pub(super) fn short_logs(group: &BrokerGroup, members: &Members) -> BTreeMap<BrokerId, u64> {
    let starts = members.iter().filter_map(|(id, facts)| {
        let report = facts.member?;
        let related = !facts.is_foreign(group) && !report.unrelated;
        Some((*id, report.start.filter(|_| related)?))
    });
    let earliest = starts.clone().map(|(_, start)| start).min().unwrap_or(0);
    starts
        .filter(|(_, start)| *start > earliest)
        .map(|(id, start)| (id, start - earliest))
        .collect()
}
