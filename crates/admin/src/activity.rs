//! Summaries of whole brokers: their topics and groups, their producers, and what a user may see.
//!
//! **Invariant:** no request is about a single topic or group.

use std::collections::BTreeMap;

use rmq_protocol::{
    body::{Activity, ConsumeStats, GroupActivity, ProducerTable, TopicBacklog, VisibleNames},
    header::GET_VISIBLE_NAMES,
    remoting::{Command, request_code, response_code::NO_PERMISSION},
};

use crate::{AdminClient, Answers, AskError, Scope, TargetError};

impl AdminClient {
    /// The topics and groups of the Java broker at `addr`, with the few figures that it reports.
    pub(crate) async fn activity_from_tables(&self, addr: &str) -> Result<Activity, AskError> {
        let topics = self.topic_configs_at(addr).await?;
        let mut backlogs: BTreeMap<String, Vec<TopicBacklog>> = BTreeMap::new();
        let add = |group, topics: Vec<ConsumeStats>| {
            let of_group = backlogs.entry(group).or_default();
            of_group.extend(topics.iter().filter_map(backlog));
        };
        self.each_consume_stats(addr, add).await?;
        let groups = self
            .groups_at(addr)
            .await?
            .into_iter()
            .map(|(name, config)| GroupActivity {
                topics: backlogs.remove(&name).unwrap_or_default(),
                name,
                enabled: config.consume_enable,
                ..GroupActivity::default()
            });
        Ok(Activity {
            groups: groups.collect(),
            topics: topics.values().map(Into::into).collect(),
            facts: None,
        })
    }

    /// What this client's user may see on the broker at `addr`. The broker refuses the request with
    /// `NO_PERMISSION` only if it cannot authenticate the user.
    pub async fn visible_names_at(&self, addr: &str) -> Result<VisibleNames, AskError> {
        match self.reported_names_at(addr).await {
            Err(error) if error.is_unsupported() => {}
            outcome => return outcome,
        }
        // A Java broker shows a user its whole tables or nothing.
        match self.activity_from_tables(addr).await {
            Ok(_) => Ok(VisibleNames {
                everything: true,
                ..VisibleNames::default()
            }),
            Err(error) if error.code() == Some(NO_PERMISSION) => Ok(VisibleNames::default()),
            Err(error) => Err(error),
        }
    }

    /// What each master of `scope` reports that this client's user may see. Java's brokers do not support the request.
    pub async fn reported_names(
        &self,
        scope: &Scope,
    ) -> Result<Answers<VisibleNames>, TargetError> {
        let work = |addr: String| async move { self.reported_names_at(&addr).await };
        self.ask_scope(scope, work).await
    }

    async fn reported_names_at(&self, addr: &str) -> Result<VisibleNames, AskError> {
        let request = Command::request(GET_VISIBLE_NAMES);
        self.fetch_pages(addr, request, VisibleNames::from_json, join_names)
            .await
    }

    /// The producers that are connected to the broker at `addr` (code 328).
    pub async fn producers_at(&self, addr: &str) -> Result<ProducerTable, AskError> {
        let request = Command::request(request_code::GET_ALL_PRODUCER_INFO);
        self.fetch(addr, request, ProducerTable::from_json).await
    }
}

pub(crate) fn join_activity(all: &mut Activity, page: Activity) {
    if let Some(facts) = page.facts {
        all.facts.get_or_insert_default().extend(facts);
    }
    all.topics.extend(page.topics);
    for group in page.groups {
        match all.groups.last_mut() {
            Some(last) if last.name == group.name => {
                last.pops |= group.pops;
                last.topics.extend(group.topics);
            }
            _ => all.groups.push(group),
        }
    }
}

fn join_names(all: &mut VisibleNames, page: VisibleNames) {
    all.topics.extend(page.topics);
    all.groups.extend(page.groups);
    for (action, resources) in page.changes.into_iter().flatten() {
        let changes = all.changes.get_or_insert_default();
        changes.entry(action).or_default().extend(resources);
    }
}

fn backlog(stats: &ConsumeStats) -> Option<TopicBacklog> {
    let mut backlog = TopicBacklog {
        topic: stats.offset_table.keys().next()?.topic.clone(),
        rate: stats.consume_tps,
        ..TopicBacklog::default()
    };
    for offsets in stats.offset_table.values() {
        let (ready, in_flight) = offsets.ready_and_in_flight(0);
        backlog.ready = backlog.ready.saturating_add(ready);
        backlog.in_flight = backlog.in_flight.saturating_add(in_flight);
    }
    Some(backlog)
}
