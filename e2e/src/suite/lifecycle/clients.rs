//! The connections of a life's applications, and all that they can see without consuming.
//!
//! **Invariant:** queues are found through the routes, as clients find them, so what no route names is hidden.

use super::judge::Sight;
use super::model::{Queue, Source};
use super::shape::{MOST, Shape};
use super::step::{Consumer, Topic};
use crate::client::{Caller, NOTHING_PULLED, field, records};
use crate::poll::patience;
use crate::requests;
use crate::suite::fixtures::history::Seen;
use anyhow::Context as _;
use rmq_admin::TOOLS_GROUP;
use rmq_net::{ClientOptions, ClientSecurity};
use rmq_protocol::body::{
    ConsumeStats, MessageModel, MessageRequestMode, QueryAssignmentRequest,
    QueryAssignmentResponse, TopicRouteData,
};
use rmq_protocol::header::GetConsumeStats;
use rmq_protocol::message::Record;
use rmq_protocol::message::properties::{self, names};
use rmq_protocol::order::{GET_ORDER, OrderPhase, OrderStatus};
use rmq_protocol::remoting::{Command, request_code, response_code};
use rmq_types::light;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

const REQUEST: Duration = Duration::from_secs(15);
const PULL_MESSAGES: i32 = 256;
const READABLE: i32 = 4;
const GROUP_PREFIX: &str = "broker-";

/// The address of the master of each readable queue.
pub(super) type Routes = BTreeMap<Queue, String>;

#[derive(Debug)]
pub(crate) struct Clients {
    caller: Caller,
    pub(super) name_server: String,
    pub(super) runtime: Runtime,
}

pub(super) fn group_name(group: u8) -> String {
    format!("{GROUP_PREFIX}{group}")
}

impl Source {
    /// The topic that has its route.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Topic(topic) => topic.name(),
            Self::Lite => Topic::Sessions.name(),
            Self::Retries => "%RETRY%pullers",
            Self::DeadLetters => "%DLQ%pullers",
            Self::PopRetries(topic) => [
                "%RETRY%poppers_orders",
                "%RETRY%poppers_audit",
                "%RETRY%poppers_sessions",
            ][topic as usize],
        }
    }
}

impl Queue {
    pub(super) fn lite_name(self) -> String {
        format!("chat-{}", self.id)
    }

    /// The topic and the queue id of a read.
    pub(super) fn on_wire(self) -> (String, i32) {
        match self.source {
            Source::Lite => (light::lite_queue(self.source.name(), &self.lite_name()), 0),
            source => (source.name().to_owned(), self.id.into()),
        }
    }
}

impl Clients {
    pub(crate) fn new(name_server: &str, options: ClientOptions) -> anyhow::Result<Self> {
        // A worker notices closed connections between requests.
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        Ok(Self {
            caller: Caller::with(options, REQUEST * patience()),
            name_server: name_server.to_owned(),
            runtime,
        })
    }

    pub(super) fn security(&self) -> &ClientSecurity {
        self.caller.security()
    }

    /// Fails unless the response is a success or has one of the codes in `also`.
    pub(super) fn ask(
        &self,
        server: &str,
        request: Command,
        also: &[i32],
    ) -> anyhow::Result<Command> {
        self.runtime
            .block_on(self.caller.ask_allowing(server, request, also))
    }

    /// Each broker group on which a topic is readable, with its master and its number of queues.
    pub(super) fn route(&self, topic: &str) -> anyhow::Result<Vec<(u8, String, u8)>> {
        let asked = requests::route(topic);
        let response = self.ask(&self.name_server, asked, &[response_code::TOPIC_NOT_EXIST])?;
        if response.code != response_code::SUCCESS {
            return Ok(Vec::new());
        }
        let (route, mut groups) = (TopicRouteData::from_json(&response.body)?, Vec::new());
        for queues in route
            .queue_datas
            .iter()
            .filter(|it| it.perm & READABLE != 0)
        {
            let name = &queues.broker_name;
            let members = route.broker_datas.iter().find(|it| it.broker_name == *name);
            let master = members.and_then(|it| it.broker_addrs.get(&0));
            let master = master.with_context(|| format!("{name} has no master"))?;
            let group = name.trim_start_matches(GROUP_PREFIX).parse()?;
            groups.push((group, master.clone(), queues.read_queue_nums as u8));
        }
        Ok(groups)
    }

    /// The state of a topic's fixed list of queues.
    pub(super) fn order(&self, master: &str, topic: &str) -> anyhow::Result<OrderStatus> {
        let asked = Command::request(GET_ORDER).with_ext("topic", topic);
        Ok(OrderStatus::from_json(&self.ask(master, asked, &[])?.body)?)
    }

    /// The queues that the NameServer knows now.
    pub(super) fn published_routes(&self) -> anyhow::Result<Routes> {
        let mut routes = Routes::new();
        for source in Source::ALL {
            for (group, master, queues) in self.route(source.name())? {
                let queues = if source == Source::Lite { MOST } else { queues };
                routes.extend((0..queues).map(|id| (Queue { source, group, id }, master.clone())));
            }
        }
        Ok(routes)
    }

    /// Fails while a queue of the shape is missing.
    pub(super) fn routes(&self, shape: &Shape) -> anyhow::Result<Routes> {
        let routes = self.published_routes()?;
        for queue in Topic::ALL
            .into_iter()
            .flat_map(|topic| queues_of(shape, topic))
        {
            anyhow::ensure!(routes.contains_key(&queue), "no route has {queue:?}");
            if let (true, 0, Some(topic)) = (shape.keeps_order, queue.id, queue.source.topic()) {
                let order = self.order(&routes[&queue], topic.name())?;
                let list = shape.list_of(topic).into_iter();
                let list = list.map(|(group, queues)| (group_name(group), u32::from(queues)));
                let is_open = matches!(order.phase, OrderPhase::Stable | OrderPhase::Draining);
                anyhow::ensure!(
                    is_open && list.eq(order.queues.clone()),
                    "{topic:?} has {order:?}"
                );
            }
        }
        Ok(routes)
    }

    pub(super) fn sight(&self, shape: &Shape) -> anyhow::Result<Sight> {
        let mut sight = Sight::default();
        for (&queue, master) in &self.routes(shape)? {
            let (stored, end) = self.pull(master, TOOLS_GROUP, queue, 0)?;
            for consumer in shape.consumers().filter(|it| queue.source.is_read_by(*it)) {
                if consumer != Consumer::Poppers && !stored.is_empty() {
                    let position = self.position(master, consumer, queue)?;
                    sight
                        .positions
                        .insert((consumer, queue), position.unwrap_or(end));
                }
                if let (Consumer::Poppers, 0, Some(mode)) = (consumer, queue.id, shape.mode) {
                    let assigned = self.assigned_mode(master, queue.source)?;
                    anyhow::ensure!(assigned == mode, "{queue:?} is assigned as {assigned}");
                }
                if queue.id == 0 {
                    let lag = self.lag(master, consumer, queue.source)?;
                    sight
                        .lags
                        .insert((consumer, queue.source, queue.group), lag);
                }
            }
            sight.queues.insert(queue, stored);
        }
        Ok(sight)
    }

    /// The messages from an offset on, and the offset after them.
    pub(super) fn pull(
        &self,
        master: &str,
        group: &str,
        queue: Queue,
        mut next: i64,
    ) -> anyhow::Result<(Vec<Seen>, i64)> {
        let ((topic, id), mut stored) = (queue.on_wire(), Vec::new());
        loop {
            let pull = requests::pull(group, &topic, id, next, PULL_MESSAGES);
            let response = self.ask(master, pull, &NOTHING_PULLED)?;
            for record in records(&response.body)? {
                stored.push(seen(queue, &record)?);
            }
            let named: i64 = field(&response, "nextBeginOffset")?;
            if named >= field::<i64>(&response, "maxOffset")? {
                return Ok((stored, named));
            }
            anyhow::ensure!(named != next, "{queue:?} gives nothing at offset {next}");
            next = named;
        }
    }

    /// Where a consumer with default settings goes on; `None` for the end of the queue.
    pub(super) fn position(
        &self,
        master: &str,
        consumer: Consumer,
        queue: Queue,
    ) -> anyhow::Result<Option<i64>> {
        let (topic, queue_id) = queue.on_wire();
        let asked = requests::query_offset(consumer.name(), &topic, queue_id, None);
        let response = self.ask(master, asked, &[response_code::QUERY_NOT_FOUND])?;
        if response.code == response_code::SUCCESS {
            return field(&response, "offset").map(Some);
        }
        Ok(matches!(
            queue.source,
            Source::Lite | Source::Retries | Source::PopRetries(_)
        )
        .then_some(0))
    }

    pub(super) fn commit(
        &self,
        master: &str,
        consumer: Consumer,
        queue: Queue,
        commit_offset: i64,
    ) -> anyhow::Result<()> {
        let (topic, queue_id) = queue.on_wire();
        let commit = requests::commit_offset(consumer.name(), &topic, queue_id, commit_offset);
        self.ask(master, commit, &[]).map(drop)
    }

    fn assigned_mode(&self, master: &str, source: Source) -> anyhow::Result<MessageRequestMode> {
        let body = QueryAssignmentRequest {
            client_id: "life".to_owned(),
            consumer_group: Consumer::Poppers.name().to_owned(),
            topic: source.name().to_owned(),
            // Otherwise only a client that sends heartbeats gets queues.
            message_model: MessageModel::Broadcasting,
            ..QueryAssignmentRequest::default()
        };
        let asked = Command::request(request_code::QUERY_ASSIGNMENT).with_body(body.to_json());
        let response = QueryAssignmentResponse::from_json(&self.ask(master, asked, &[])?.body)?;
        let queues = response.message_queue_assignments.unwrap_or_default();
        Ok(queues.first().context("no queue is assigned")?.mode)
    }

    fn lag(&self, master: &str, consumer: Consumer, source: Source) -> anyhow::Result<i64> {
        let header = GetConsumeStats {
            consumer_group: consumer.name().into(),
            topic: Some(source.name().into()),
            topic_list: None,
        };
        let asked = Command::request(request_code::GET_CONSUME_STATS).with_header(&header);
        let response = self.ask(master, asked, &[])?;
        let queues = ConsumeStats::from_json(&response.body)?
            .offset_table
            .into_iter();
        let own = queues.filter(|(queue, _)| queue.topic == source.name());
        Ok(own
            .map(|(_, it)| it.broker_offset - it.consumer_offset.max(0))
            .sum())
    }
}

/// The queues that take sends to a topic.
pub(super) fn queues_of(shape: &Shape, topic: Topic) -> Vec<Queue> {
    let (source, queues) = (
        Source::Topic(topic),
        shape.topic(topic).map_or(0, |it| it.queues),
    );
    let on = |group| (0..queues).map(move |id| Queue { source, group, id });
    shape.groups_of(topic).flat_map(on).collect()
}

fn seen(queue: Queue, record: &Record<'_>) -> anyhow::Result<Seen> {
    let offset = if queue.source == Source::Lite {
        let offset = properties::get_str(record.properties, names::INNER_MULTI_QUEUE_OFFSET);
        offset
            .context("a record has no offset in its lite topic")?
            .parse()?
    } else {
        record.queue_offset
    };
    let body = str::from_utf8(record.body)
        .ok()
        .filter(|_| record.verify_body().is_ok());
    Ok(Seen {
        queue: queue.id,
        offset,
        number: body.and_then(|body| body.parse().ok()),
    })
}
