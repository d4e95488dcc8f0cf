//! A topic's route: which broker has which queues, and at which address.
//!
//! **Invariant:** queue numbers taken from a route are bounded by [`limits::QUEUES_MAX`], whatever
//! the NameServer says. Keeps nothing: a route is asked for when it is needed.

use std::{collections::BTreeSet, time::Duration};

use itertools::Itertools as _;
use rmq_protocol::{
    body::{BrokerData, MessageQueue, PERM_READ, PERM_WRITE, QueueData, TopicRouteData},
    header::GetRoute,
    remoting::{Command, request_code, response_code},
    shard,
};
use rmq_types::{TopicName, light, limits};
use tokio::time::{Instant, sleep};

use crate::{
    AdminClient, Gap, NameServerError, Target,
    answers::ask_all,
    client::{body, refused, request},
};

/// Time between two looks for a route that is to appear.
const ROUTE_POLL: Duration = Duration::from_millis(50);

/// One queue of a topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Queue {
    /// The broker group.
    pub broker: String,
    /// The queue's number there.
    pub id: u32,
}

impl std::fmt::Display for Queue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.broker, self.id)
    }
}

impl From<MessageQueue> for Queue {
    fn from(queue: MessageQueue) -> Self {
        Self {
            broker: queue.broker_name,
            id: u32::try_from(queue.queue_id).unwrap_or(0),
        }
    }
}

impl Queue {
    /// Whether it is on `broker` and has the number `id`, as far as these are given.
    pub(crate) fn is_at(&self, broker: Option<&str>, id: Option<u32>) -> bool {
        broker.is_none_or(|broker| broker == self.broker) && id.is_none_or(|id| id == self.id)
    }

    /// What [`Self::is_at`] looks for, in words: `readable queue 1 on broker a`.
    pub(crate) fn describe(kind: &str, broker: Option<&str>, id: Option<u32>) -> String {
        let id = id.map(|id| format!(" {id}")).unwrap_or_default();
        let broker = broker
            .map(|broker| format!(" on broker {broker}"))
            .unwrap_or_default();
        format!("{kind} queue{id}{broker}")
    }
}

/// Where a topic is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicRoute {
    /// The topic.
    pub topic: TopicName,
    /// The NameServer that said so.
    pub name_server: String,
    /// What it said.
    pub data: TopicRouteData,
}

impl TopicRoute {
    /// The masters of the groups that have the topic, by name.
    #[must_use]
    pub fn masters(&self) -> Vec<Target> {
        let has = |data: &&BrokerData| {
            self.data
                .queue_datas
                .iter()
                .any(|queues| queues.broker_name == data.broker_name)
        };
        self.data
            .broker_datas
            .iter()
            .filter(has)
            .map(Target::master)
            .sorted_by(|a, b| a.broker.cmp(&b.broker))
            .collect()
    }

    /// The queues that take messages and whose group has a master, by broker and number.
    #[must_use]
    pub fn write_queues(&self) -> Vec<Queue> {
        self.queues(PERM_WRITE, |data| data.write_queue_nums, Self::master)
    }

    /// The queue to which proxies send the messages of a lite topic or a message group, also while its group has no master.
    #[must_use]
    pub fn home(&self, lite_topic: &str) -> Option<Queue> {
        let (broker, id) = shard::home(&self.data, lite_topic)?;
        Some(Queue {
            broker: broker.to_owned(),
            id: id.unsigned_abs(),
        })
    }

    /// A missing group whose queues [`Self::home`] cannot count, so that keys move. A fixed list of queues has none.
    pub(crate) fn moves_homes(&self) -> Option<String> {
        let gap = self.gaps().into_iter().next();
        gap.filter(|_| self.data.queue_list.is_none())
            .map(|gap| gap.broker)
    }

    /// The queues that can be read, by broker and number.
    #[must_use]
    pub fn read_queues(&self) -> Vec<Queue> {
        self.queues(PERM_READ, |data| data.read_queue_nums, Self::reader)
    }

    fn queues<'a>(
        &'a self,
        perm: i32,
        count: impl Fn(&QueueData) -> i32,
        addr: impl Fn(&'a Self, &'a str) -> Option<&'a str>,
    ) -> Vec<Queue> {
        let mut queues = Vec::new();
        for data in &self.data.queue_datas {
            if data.perm & perm != 0 && addr(self, &data.broker_name).is_some() {
                let count = u32::try_from(count(data))
                    .unwrap_or(0)
                    .min(limits::QUEUES_MAX);
                let queue = |id| Queue {
                    broker: data.broker_name.clone(),
                    id,
                };
                queues.extend((0..count).map(queue));
            }
        }
        queues.sort();
        queues
    }

    /// Whether a registered group has queues of the topic.
    #[must_use]
    pub fn has(&self, broker: &str) -> bool {
        let mut queues = self.data.queue_datas.iter();
        self.reader(broker).is_some() && queues.any(|queues| queues.broker_name == broker)
    }

    /// The groups that have or may have the topic, but cannot be reached at any address.
    #[must_use]
    pub fn gaps(&self) -> Vec<Gap> {
        let groups = self.data.broker_datas.iter();
        groups
            .filter(|group| group.broker_addrs.is_empty())
            .map(|group| Gap::no_master(&group.broker_name))
            .collect()
    }

    /// Moves a group out of this route.
    fn take(mut self, broker: &str) -> Option<(BrokerData, QueueData)> {
        let mut groups = self.data.broker_datas.drain(..);
        let mut queues = self.data.queue_datas.drain(..);
        groups
            .find(|group| group.broker_name == broker)
            .zip(queues.find(|queues| queues.broker_name == broker))
    }

    /// The address of a group's master.
    #[must_use]
    pub fn master(&self, broker: &str) -> Option<&str> {
        self.group(broker)?.broker_addrs.get(&0).map(String::as_str)
    }

    /// Where a group's queues are read: at the master, or at the first replica while there is none.
    #[must_use]
    pub fn reader(&self, broker: &str) -> Option<&str> {
        self.group(broker)?
            .broker_addrs
            .values()
            .next()
            .map(String::as_str)
    }

    fn group(&self, broker: &str) -> Option<&BrokerData> {
        self.data
            .broker_datas
            .iter()
            .find(|data| data.broker_name == broker)
    }
}

/// `broker (0-7)` for every broker of a list of queues.
pub(crate) fn summary(queues: &[Queue]) -> Vec<String> {
    queues
        .chunk_by(|a, b| a.broker == b.broker)
        .filter_map(|of_one| {
            let (first, last) = (of_one.first()?, of_one.last()?);
            Some(format!("{} ({}-{})", first.broker, first.id, last.id))
        })
        .collect()
}

fn route_request(topic: &TopicName) -> Command {
    let header = GetRoute {
        topic: topic.as_str().into(),
        accept_standard_json_only: Some(true),
    };
    request(request_code::GET_ROUTEINFO_BY_TOPIC, &header)
}

fn read_route(
    topic: &TopicName,
    addr: String,
    answer: Command,
) -> Result<TopicRoute, NameServerError> {
    let (topic, code) = (topic.clone(), request_code::GET_ROUTEINFO_BY_TOPIC);
    match answer.code {
        response_code::SUCCESS => {
            let data = body(&addr, code, &answer, TopicRouteData::from_json)
                .map_err(NameServerError::Refused)?;
            Ok(TopicRoute {
                topic,
                name_server: addr,
                data,
            })
        }
        response_code::TOPIC_NOT_EXIST => Err(NameServerError::NoSuchTopic { topic, addr }),
        _ => Err(NameServerError::Refused(refused(&addr, code, answer))),
    }
}

impl AdminClient {
    /// Where a topic is, including the missing groups that have or may have it. These have no
    /// addresses and no queues: see [`TopicRoute::gaps`].
    pub async fn route(&self, topic: &TopicName) -> Result<TopicRoute, NameServerError> {
        let (listed, roster) = tokio::join!(self.registered_route(topic), self.roster(Some(topic)));
        let mut route = match listed {
            Err(NameServerError::NoSuchTopic { topic, addr }) => TopicRoute {
                topic,
                name_server: addr,
                data: TopicRouteData::default(),
            },
            listed => listed?,
        };
        let groups = route.data.broker_datas.iter();
        let clusters: BTreeSet<String> = groups.map(|group| group.cluster.clone()).collect();
        for (name, group) in roster? {
            let is_likely = clusters.is_empty() || clusters.contains(&group.cluster);
            if route.group(&name).is_some() || !group.has_topic.unwrap_or(is_likely) {
                continue;
            }
            let mut found = None;
            if let (Some(other), Some(true)) = (&group.registered_at, group.has_topic)
                && let Ok(answer) = self.exchange(other, route_request(topic)).await
            {
                let other = read_route(topic, other.clone(), answer);
                found = other.ok().and_then(|other| other.take(&name));
                if found.is_none() {
                    // The topic is being deleted, or the group has only just left.
                    continue;
                }
            }
            let (data, queues) = found.unwrap_or_else(|| {
                let queues = QueueData {
                    broker_name: name.clone(),
                    ..QueueData::default()
                };
                (group.placeholder(&name), queues)
            });
            route.data.broker_datas.push(data);
            route.data.queue_datas.push(queues);
        }
        if route.data.queue_datas.is_empty() {
            return Err(NameServerError::NoSuchTopic {
                topic: route.topic,
                addr: route.name_server,
            });
        }
        Ok(route)
    }

    /// The route as clients get it, without missing groups (code 105). That of a light queue is made here.
    pub async fn registered_route(&self, topic: &TopicName) -> Result<TopicRoute, NameServerError> {
        let (addr, answer) = self.ask_name_servers(&route_request(topic)).await?;
        if answer.code != response_code::SUCCESS && light::is_light(topic.as_str()) {
            return Box::pin(self.light_route(topic.clone())).await;
        }
        read_route(topic, addr, answer)
    }

    /// NameServers know no light queue, so it is on each group whose master does not say that it lacks it.
    async fn light_route(&self, topic: TopicName) -> Result<TopicRoute, NameServerError> {
        let (addr, info) = self.expected_brokers().await?;
        let (groups, name) = (info.broker_addr_table, &topic);
        let work = |addr: String| async move { self.topic_status_at(&addr, name).await };
        let masters = groups.values().map(Target::master).collect();
        let (answers, mut data) = (ask_all(masters, work).await, TopicRouteData::default());
        for (answer, (broker_name, group)) in answers.into_iter().zip(groups) {
            match answer.outcome {
                Ok(queues) if queues.iter().all(|it| it.max <= 0) => continue,
                Err(error) if error.code() == Some(response_code::TOPIC_NOT_EXIST) => continue,
                _ => data.broker_datas.push(group),
            }
            data.queue_datas.push(QueueData {
                broker_name,
                perm: PERM_READ,
                read_queue_nums: 1,
                ..QueueData::default()
            });
        }
        if data.queue_datas.is_empty() {
            return Err(NameServerError::NoSuchTopic { topic, addr });
        }
        Ok(TopicRoute {
            topic,
            name_server: addr,
            data,
        })
    }

    /// Waits until the route of a topic holds all these broker groups; false if it did not within
    /// the time for an answer. Brokers register a new topic by themselves, a moment after they created it.
    pub async fn await_route(
        &self,
        topic: &TopicName,
        brokers: &[String],
    ) -> Result<bool, NameServerError> {
        let deadline = Instant::now() + self.options.timeout;
        loop {
            match self.registered_route(topic).await {
                Ok(route) if brokers.iter().all(|broker| route.has(broker)) => return Ok(true),
                Ok(_) | Err(NameServerError::NoSuchTopic { .. }) => {}
                Err(error) => return Err(error),
            }
            if Instant::now() + ROUTE_POLL > deadline {
                return Ok(false);
            }
            sleep(ROUTE_POLL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route() -> TopicRoute {
        let text = br#"{"brokerDatas":[
            {"brokerAddrs":{"0":"h:1","1":"h:2"},"brokerName":"b","cluster":"c"},
            {"brokerAddrs":{"1":"h:4"},"brokerName":"a","cluster":"c"}],
            "filterServerTable":{},"queueDatas":[
            {"brokerName":"b","perm":6,"readQueueNums":3,"writeQueueNums":2},
            {"brokerName":"a","perm":6,"readQueueNums":1,"writeQueueNums":1},
            {"brokerName":"gone","perm":6,"readQueueNums":1,"writeQueueNums":1}]}"#;
        TopicRoute {
            topic: TopicName::parse("T").unwrap(),
            name_server: "ns".into(),
            data: TopicRouteData::from_json(text).unwrap(),
        }
    }

    #[test]
    fn messages_go_to_masters_only_but_are_read_at_a_replica_as_well() {
        let route = route();
        assert_eq!(summary(&route.write_queues()), ["b (0-1)"]);
        assert_eq!(summary(&route.read_queues()), ["a (0-0)", "b (0-2)"]);
        assert_eq!(route.reader("a"), Some("h:4"));
        assert_eq!(route.reader("b"), Some("h:1"));
        let masters: Vec<_> = route
            .masters()
            .into_iter()
            .map(|target| (target.broker, target.addr))
            .collect();
        assert_eq!(
            masters,
            [
                (Some("a".into()), None),
                (Some("b".into()), Some("h:1".into()))
            ]
        );
    }

    #[test]
    fn permissions_and_absurd_counts_are_respected() {
        let mut route = route();
        route.data.queue_datas[0].perm = PERM_READ;
        route.data.queue_datas[1].read_queue_nums = i32::MAX;
        assert!(route.write_queues().is_empty());
        assert_eq!(route.read_queues().len(), limits::QUEUES_MAX as usize + 3);
        route.data.queue_datas[1].read_queue_nums = -1;
        assert_eq!(route.read_queues().len(), 3);
    }
}
