//! Messages that a broker holds in a system topic: timers, delay levels and transactions.

use std::{cmp::Reverse, collections::BTreeSet};

use rmq_protocol::{
    message::{OffsetId, properties::names},
    remoting::response_code,
};
use rmq_types::{TopicName, system};

use super::{Found, Search, SearchError, SearchPage};
use crate::{
    AdminClient, AskError, Message, NameServerError, Scope, Target, TimerQuery, TransactionQuery,
    answers::{ask_all, in_parallel},
};

/// The most timers or transactions that a broker lists.
const LISTED_MAX: u16 = 1000;
const HOLDING_TOPICS: [&str; 4] = [
    system::TIMER_TOPIC,
    system::SCHEDULE_TOPIC,
    system::TRANS_HALF_TOPIC,
    system::TRANS_CHECK_MAX_TIME_TOPIC,
];

impl Message {
    /// The topic for which this record is bound, if it is in a system topic that holds messages back.
    #[must_use]
    pub fn held_for(&self) -> Option<&str> {
        self.property(names::REAL_TOPIC)
            .filter(|_| HOLDING_TOPICS.contains(&self.topic.as_str()))
    }

    /// Why a broker holds this record back, in the words of the CLI.
    #[must_use]
    pub fn held_as(&self) -> Option<&'static str> {
        self.held_for().map(|_| match self.topic.as_str() {
            system::TIMER_TOPIC => "timer",
            system::SCHEDULE_TOPIC => "delay level",
            system::TRANS_HALF_TOPIC => "transaction",
            _ => "abandoned transaction",
        })
    }
}

impl AdminClient {
    /// The newest held records that have this key or unique ID, are bound for `topic` and have not reached it.
    /// This only supplements a search, which names the brokers that fail, so they are left out here.
    pub async fn find_held(&self, topic: &TopicName, key: &str) -> Result<Vec<Found>, SearchError> {
        let masters = self.route(topic).await?.masters();
        Ok(self.held_on(masters, Some(topic), key).await)
    }

    /// As [`Self::find_held`], for every topic.
    pub async fn find_held_anywhere(&self, scope: &Scope, key: &str) -> Vec<Found> {
        let masters = self.targets(scope).await.unwrap_or_default();
        self.held_on(masters, None, key).await
    }

    /// The held records that a search by key selects. They come before its first page.
    pub async fn held_matches(&self, search: &Search) -> Vec<Found> {
        let Some(key) = &search.key else {
            return Vec::new();
        };
        let mut held = self.find_held(&search.topic, key).await.unwrap_or_default();
        let broker = search.broker.as_deref();
        held.retain(|found| found.queue.is_at(broker, None) && search.selects(&found.message));
        held
    }

    /// The messages to which a producer gave this ID, oldest first, in one topic or in all but the system's.
    pub async fn find_by_unique_id(
        &self,
        topic: Option<&TopicName>,
        id: &str,
    ) -> Result<SearchPage, SearchError> {
        let topics = if let Some(topic) = topic {
            vec![topic.clone()]
        } else {
            let names = self.topics().await?;
            let own = names.iter().filter(|name| holds_originals(name));
            own.filter_map(|name| name.parse().ok()).collect()
        };
        let pages = in_parallel(topics, |topic: TopicName| async move {
            let mut search = Search::new(topic);
            search.key = Some(id.to_owned());
            self.search(&search, None).await
        });
        let mut all = SearchPage::default();
        for page in pages.await {
            match page {
                // The topic was deleted after it was listed.
                Err(SearchError::NameServer(NameServerError::NoSuchTopic { .. }))
                    if topic.is_none() => {}
                page => {
                    let page = page?;
                    all.found.extend(page.found);
                    all.coverage.gaps.extend(page.coverage.gaps);
                }
            }
        }
        if all.found.is_empty() {
            all.found = match topic {
                Some(topic) => self.find_held(topic, id).await.unwrap_or_default(),
                None => self.find_held_anywhere(&Scope::AllClusters, id).await,
            };
        }
        all.found
            .retain(|found| found.message.unique_id() == Some(id));
        all.found.sort_by_key(|found| found.message.stored_at);
        Ok(all)
    }

    async fn held_on(
        &self,
        masters: Vec<Target>,
        topic: Option<&TopicName>,
        key: &str,
    ) -> Vec<Found> {
        let answers = ask_all(masters, |addr| async move {
            self.held_at(&addr, topic, key).await
        });
        let mut found = Vec::new();
        for answer in answers.await {
            let records = answer.outcome.unwrap_or_default().into_iter();
            found.extend(records.map(|record| Found::new(answer.target.label(), record)));
        }
        found.sort_by_key(|found| Reverse(found.message.stored_at));
        found
    }

    async fn held_at(
        &self,
        addr: &str,
        topic: Option<&TopicName>,
        key: &str,
    ) -> Result<Vec<Message>, AskError> {
        let mut records = Vec::new();
        for holding in HOLDING_TOPICS {
            match self.indexed(addr, holding, key).await {
                Err(error) if error.code() == Some(response_code::NO_PERMISSION) => {
                    records = self.listed_at(addr, topic, key).await?;
                    break;
                }
                found => records.extend(found?),
            }
        }
        records.sort_by_key(|record| Reverse(record.commit_log_offset));
        let (mut held, mut seen) = (Vec::new(), BTreeSet::new());
        for record in records {
            let is_wanted =
                |name: &&str| topic.map_or(holds_originals(name), |it| it.as_str() == *name);
            let is_recall = record.property(names::TIMER_DEL_UNIQKEY).is_some();
            let Some(real_topic) = record.held_for().filter(is_wanted).filter(|_| !is_recall)
            else {
                continue;
            };
            if let Some(id) = record.unique_id() {
                // A broker copies a record that is about to expire, and keeps it after the delivery.
                if !seen.insert(id.to_owned())
                    || !self.indexed(addr, real_topic, id).await?.is_empty()
                {
                    continue;
                }
            }
            held.push(record);
        }
        Ok(held)
    }

    /// Only a super user may search the system topics. Others may list what waits for their own topics.
    async fn listed_at(
        &self,
        addr: &str,
        topic: Option<&TopicName>,
        key: &str,
    ) -> Result<Vec<Message>, AskError> {
        let query = TimerQuery {
            topic: topic.cloned(),
            due_from: None,
            max: LISTED_MAX,
        };
        let timers = self.pending_timers_at(addr, &query).await?.messages;
        let mut listed: Vec<_> = timers
            .into_iter()
            .map(|it| (it.offset_id, it.unique_id, it.keys))
            .collect();
        for abandoned in [false, true] {
            let query = TransactionQuery {
                topic: topic.cloned(),
                abandoned,
                max: LISTED_MAX,
            };
            let transactions = self
                .transactions_at(addr, &query)
                .await?
                .transactions
                .into_iter();
            listed.extend(transactions.map(|it| (it.offset_id, it.transaction_id, it.keys)));
        }
        listed.retain(|(_, id, keys)| {
            id == key || keys.iter().any(|keys| keys.split(' ').any(|it| it == key))
        });
        let mut records = Vec::new();
        for (id, ..) in listed.iter().take(rmq_types::limits::QUERY_MESSAGES_MAX) {
            if let Ok(id) = OffsetId::parse(id) {
                records.extend(self.message_in_log(addr, id.offset).await?);
            }
        }
        Ok(records)
    }
}

/// Whether producers send to a topic. Retries and dead letters are copies of a message in another one.
#[must_use]
pub fn holds_originals(topic: &str) -> bool {
    let is_copy = topic.starts_with(system::RETRY_PREFIX) || topic.starts_with(system::DLQ_PREFIX);
    !is_copy && !system::is_system_topic(topic)
}
