//! A cluster as its NameServers tell it: routes, kinds of topics, terms of groups, calls to masters.
//!
//! **Invariant:** no lookup waits for a silent server if another one knows; a route is read again when a
//! broker of it does not answer or does not serve, and while a group of it has no master.
//! Nothing here knows gRPC but the codes of refusals.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rmq_net::{Asker, CallError, SendError};
use rmq_protocol::body::{
    ClusterInfo, SubscriptionGroupConfig, TopicConfig, TopicRouteData, knows_no_route,
};
use rmq_protocol::header::{DecodeHeader, EncodeHeader, GetRoute, GroupHeader, TopicHeader};
use rmq_protocol::remoting::{Command, request_code, response_code};
use rmq_types::system::in_namespace;
use tokio::sync::watch;

use super::cache::Cache;
use super::{Peer, Upstream, watched};
use crate::proto::v2::Code;
use crate::rules::kind::{ATTRIBUTE, TopicKind};
use crate::rules::refusal::Refusal;
use crate::rules::route::Route;
use crate::rules::settings::GroupTerms;

/// A request to a broker or NameServer that does not wait for messages.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a server that did not respond is avoided.
pub(crate) const SILENT_FOR: Duration = Duration::from_secs(10);
/// How long after a master's failure an election is expected.
const ELECTION_WITHIN: Duration = Duration::from_secs(30);
/// Names kept of each kind.
const NAMES_MAX: usize = 20_000;
const FRESH: Duration = Duration::from_secs(20);
/// How long clients with a namespace go on using a bare topic after the prefixed one was created.
const PREFIXED_FRESH: Duration = Duration::from_secs(1);
const STALE: Duration = Duration::from_mins(5);
/// Brokers asked for a group's settings before it counts as unknown.
const GROUP_ASKS_MAX: usize = 8;

/// See the module.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(super) upstream: Arc<dyn Upstream>,
    name_servers: Vec<String>,
    routes: Cache<Arc<Route>>,
    prefixed: Cache<bool>,
    kinds: Cache<TopicKind>,
    groups: Cache<Arc<GroupTerms>>,
    masters: Cache<Masters>,
    pub(crate) asker: Asker,
    latest_masters: watch::Sender<MasterTable>,
    master_failed_at: Mutex<Option<Instant>>,
    /// Each poll that waits at a broker holds a clone.
    pub(super) waiting_polls: Arc<()>,
}

/// The address of each broker group's master.
pub(crate) type MasterTable = BTreeMap<String, String>;

/// The masters of all broker groups.
#[derive(Clone, Debug)]
struct Masters {
    addrs: Arc<Vec<String>>,
    /// The masters and their replicas.
    members: Arc<Vec<String>>,
    /// Of some group only replicas are there.
    lacking: bool,
}

/// How long to wait for the other servers once one has reported that a topic or group does not exist.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wait {
    Briefly,
    ForAll,
}

impl Cluster {
    pub(crate) fn new(upstream: Arc<dyn Upstream>, name_servers: Vec<String>) -> Self {
        Self {
            upstream,
            name_servers,
            routes: Cache::<Arc<Route>>::new(NAMES_MAX, FRESH, STALE)
                .with_passing(|route| route.lacks_master()),
            prefixed: Cache::new(NAMES_MAX, PREFIXED_FRESH, STALE),
            kinds: Cache::new(NAMES_MAX, FRESH, STALE),
            groups: Cache::new(NAMES_MAX, FRESH, STALE),
            masters: Cache::<Masters>::new(1, FRESH, STALE).with_passing(|all| all.lacking),
            asker: Asker::new(SILENT_FOR),
            latest_masters: watch::Sender::default(),
            master_failed_at: Mutex::default(),
            waiting_polls: Arc::default(),
        }
    }

    /// A way to the same brokers for one client alone.
    pub(crate) fn line(&self, peer: Arc<dyn Peer>) -> Arc<dyn Upstream> {
        self.upstream.line(peer)
    }

    /// See [`Upstream::relay`].
    pub(crate) fn relay(&self, peer: Arc<dyn Peer>) -> Arc<dyn Upstream> {
        self.upstream.relay(peer)
    }

    /// Asks `addr`; any code is an answer.
    pub(crate) async fn exchange(
        &self,
        addr: &str,
        cmd: Command,
        within: Duration,
    ) -> Result<Command, CallError> {
        let code = cmd.code;
        let answer = self.upstream.call(addr, cmd, within).await;
        if let Err(error) = &answer {
            tracing::debug!(
                addr, request = code, %error,
                "a request to a broker or NameServer failed"
            );
        }
        answer
    }

    /// Asks `addr`; only success is an answer.
    pub(crate) async fn ask(&self, addr: &str, cmd: Command) -> Result<Command, Refusal> {
        succeeded(self.exchange(addr, cmd, REQUEST_TIMEOUT).await)
    }

    /// Asks a master of the topic's route; only success is an answer.
    pub(crate) async fn ask_of(
        &self,
        topic: &str,
        addr: &str,
        cmd: Command,
    ) -> Result<Command, Refusal> {
        let call = pin!(self.exchange(addr, cmd, REQUEST_TIMEOUT));
        let answer = watched(call, || self.doubt_route(topic)).await;
        self.heard(topic, &answer);
        succeeded(answer)
    }

    async fn ask_name_servers(&self, cmd: &Command, wait: Wait) -> Result<Command, Refusal> {
        let mut last = Refusal::internal("no NameServer is known");
        let mut empty = None;
        let mut unavailable = None;
        let ask = |addr| self.exchange(addr, cmd.clone(), REQUEST_TIMEOUT);
        let mut round = self.asker.in_turn(&self.name_servers, ask);
        while let Some((_, outcome)) = round.next().await {
            match outcome {
                Ok(answer) if knows_no_route(cmd.code, &answer) => {
                    if wait == Wait::Briefly {
                        round.have_enough();
                    }
                    empty = Some(answer);
                }
                Ok(answer) if answer.code == response_code::SUCCESS => return Ok(answer),
                Ok(answer) if answer.code == response_code::SERVICE_NOT_AVAILABLE => {
                    round.have_enough();
                    unavailable = Some(Refusal::internal(answer.remark.unwrap_or_default()));
                }
                Ok(answer) => last = Refusal::of_answer(answer.code, answer.remark.as_deref()),
                Err(error) => last = Refusal::of_call(&error),
            }
        }
        // One NameServer that remembers a topic counts over those that have never seen it.
        if let Some(refusal) = unavailable {
            return Err(refusal);
        }
        let silence = || Refusal::no_name_server(&last.message);
        succeeded(Ok(empty.ok_or_else(silence)?))
    }

    /// Where a topic is.
    pub(crate) async fn route(self: &Arc<Self>, topic: &str) -> Result<Arc<Route>, Refusal> {
        let ask = || Arc::clone(self).ask_route(topic.to_owned());
        self.routes.get(topic, Instant::now(), ask).await
    }

    /// The route for a remoting client. Brokers allow for the client's own 30 s with a fixed list, but not for this cache.
    pub(crate) async fn route_to_pass_on(
        self: &Arc<Self>,
        topic: &str,
    ) -> Result<Arc<Route>, Refusal> {
        self.routes.doubt(topic);
        let route = self.route(topic).await?;
        if route.list_version().is_none() {
            return Ok(route);
        }
        Arc::clone(self).ask_route(topic.to_owned()).await
    }

    /// Whether a namespace has its own topic of the name `bare`. Unlike a missing route, a "no" outlasts an outage of
    /// the NameServers, so that clients can go on using the bare topic. A topic whose brokers are away is never a "no".
    pub(crate) async fn has_prefixed(
        self: &Arc<Self>,
        namespace: &str,
        bare: &str,
    ) -> Result<bool, Refusal> {
        let Some(prefixed) = in_namespace(namespace, bare) else {
            return Ok(false);
        };
        let ask = || {
            Arc::clone(self).ask_prefixed(namespace.to_owned(), prefixed.clone(), bare.to_owned())
        };
        match self.prefixed.get(&prefixed, Instant::now(), ask).await {
            Err(refusal) if refusal.code == Code::TopicNotFound => Ok(false),
            known => known,
        }
    }

    async fn ask_prefixed(
        self: Arc<Self>,
        namespace: String,
        prefixed: String,
        bare: String,
    ) -> Result<bool, Refusal> {
        if self.routes.latest(&prefixed).is_some() && self.route(&prefixed).await.is_ok() {
            return Ok(true);
        }
        match self.check_in_namespace(&namespace, &prefixed).await {
            Err(refusal) if refusal.code == Code::TopicNotFound => {
                self.route(&bare).await.map(|_| false)
            }
            found => found.map(|()| true),
        }
    }

    /// Asks for a route as a client of the namespace does. NameServers then tell a topic whose brokers are away from
    /// one that does not exist.
    pub(crate) async fn check_in_namespace(
        &self,
        namespace: &str,
        topic: &str,
    ) -> Result<(), Refusal> {
        let cmd = Command::request(request_code::GET_ROUTEINFO_BY_TOPIC)
            .with_ext("topic", topic.to_owned())
            .with_ext("ns", namespace.to_owned())
            .with_ext("nsd", "true");
        self.ask_name_servers(&cmd, Wait::Briefly).await.map(drop)
    }

    async fn ask_route(self: Arc<Self>, topic: String) -> Result<Arc<Route>, Refusal> {
        let header = GetRoute {
            topic: topic.as_str().into(),
            accept_standard_json_only: Some(true),
        };
        let cmd = request(request_code::GET_ROUTEINFO_BY_TOPIC, &header);
        let wait = match self.routes.latest(&topic) {
            Some(_) => Wait::ForAll,
            None => Wait::Briefly,
        };
        let answer = self.ask_name_servers(&cmd, wait).await?;
        let data = TopicRouteData::from_json(&answer.body).map_err(broken)?;
        if data.queue_datas.is_empty() {
            let text = format!("topic {topic} has no queues");
            return Err(Refusal::new(Code::TopicNotFound, text));
        }
        let mut route = Route::new(data);
        if let Some(previous) = self.routes.latest(&topic) {
            route.continue_from(&previous);
        }
        if differs(&route, &self.latest_masters.borrow()) {
            self.masters.doubt("");
        }
        Ok(Arc::new(route))
    }

    /// Hears what a master of the topic's route said: if nothing, or that it does not serve, another
    /// one may be master now, and the route is asked anew next time. It still serves while no
    /// NameServer answers.
    pub(crate) fn heard(&self, topic: &str, answer: &Result<Command, CallError>) {
        let may_be_old = match answer {
            Ok(answer) => matches!(
                answer.code,
                response_code::SYSTEM_ERROR
                    | response_code::SERVICE_NOT_AVAILABLE
                    | response_code::SLAVE_NOT_AVAILABLE
            ),
            // A broker that is behind with reading is still the right one.
            Err(CallError::Send {
                source: SendError::NoRoom { .. },
                ..
            }) => false,
            Err(_) => true,
        };
        if may_be_old {
            self.doubt_route(topic);
        }
    }

    /// A master of the topic has failed or is late: its route is read again next time.
    pub(crate) fn doubt_route(&self, topic: &str) {
        self.routes.doubt(topic);
        self.doubt_masters();
    }

    /// One of the masters has failed, and another may be in its place: they are asked anew next time.
    pub(crate) fn doubt_masters(&self) {
        *self.master_failed_at.lock() = Some(Instant::now());
        self.masters.doubt("");
    }

    /// Which messages a topic takes, as one of its brokers says.
    pub(crate) async fn kind(
        self: &Arc<Self>,
        topic: &str,
        route: &Arc<Route>,
    ) -> Result<TopicKind, Refusal> {
        let ask = || Arc::clone(self).ask_kind(topic.to_owned(), Arc::clone(route));
        self.kinds.get(topic, Instant::now(), ask).await
    }

    async fn ask_kind(
        self: Arc<Self>,
        topic: String,
        route: Arc<Route>,
    ) -> Result<TopicKind, Refusal> {
        let header = TopicHeader {
            topic: topic.as_str().into(),
        };
        let mut last = Refusal::internal("no broker group of the topic has a master; try again");
        let cmd = request(request_code::GET_TOPIC_CONFIG, &header);
        let masters: Vec<_> = route.masters().map(|(_, addr)| addr).collect();
        let mut round = self
            .asker
            .in_turn(masters, |addr| self.ask_of(&topic, addr, cmd.clone()));
        while let Some((_, outcome)) = round.next().await {
            match outcome {
                Ok(answer) => {
                    let config = TopicConfig::from_json(&answer.body).map_err(broken)?;
                    let kind = config.attributes.get(ATTRIBUTE);
                    return Ok(TopicKind::parse(kind.map(String::as_str)));
                }
                Err(refusal) => last = refusal,
            }
        }
        Err(last)
    }

    /// What a group's configuration means to its consumers; Java's defaults while there is none,
    /// since brokers make a group when it first consumes.
    /// While some master is silent, the masters of the consumer's `topics` decide, if any are given.
    pub(crate) async fn group(
        self: &Arc<Self>,
        group: &str,
        topics: &[String],
    ) -> Result<Arc<GroupTerms>, Refusal> {
        let ask = || Arc::clone(self).ask_group(group.to_owned());
        let mut found = self.groups.get(group, Instant::now(), ask).await;
        if !topics.is_empty()
            && found
                .as_ref()
                .is_err_and(|it| it.code != Code::ConsumerGroupNotFound)
        {
            found = Box::pin(self.ask_group_of_topics(group, topics)).await;
        }
        match found {
            Err(refusal) if refusal.code == Code::ConsumerGroupNotFound => {
                let config = SubscriptionGroupConfig::named(group);
                Ok(Arc::new(GroupTerms::new(&config)))
            }
            known => known,
        }
    }

    /// Applies `check` to a group's terms. They are read again before a refusal, since the group may just have changed.
    pub(crate) async fn group_that<T>(
        self: &Arc<Self>,
        group: &str,
        topics: &[String],
        check: impl Fn(&GroupTerms) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let terms = self.group(group, topics).await?;
        if let Ok(passed) = check(&terms) {
            return Ok(passed);
        }
        self.groups.doubt(group);
        let terms = self.group(group, topics).await?;
        check(&terms)
    }

    /// Whether a consumer group exists.
    pub(crate) async fn has_group(self: &Arc<Self>, group: &str) -> Result<bool, Refusal> {
        let ask = || Arc::clone(self).ask_group(group.to_owned());
        match self.groups.get(group, Instant::now(), ask).await {
            Err(refusal) if refusal.code == Code::ConsumerGroupNotFound => Ok(false),
            known => known.map(|_| true),
        }
    }

    async fn ask_group(self: Arc<Self>, group: String) -> Result<Arc<GroupTerms>, Refusal> {
        let masters = self.masters().await?;
        self.ask_group_at(&group, &masters, Wait::Briefly).await
    }

    async fn ask_group_of_topics(
        self: &Arc<Self>,
        group: &str,
        topics: &[String],
    ) -> Result<Arc<GroupTerms>, Refusal> {
        let mut masters = BTreeSet::new();
        for topic in topics {
            let route = self.route(topic).await?;
            if route.lacks_master() {
                return Err(Refusal::no_master());
            }
            masters.extend(route.masters().map(|(_, addr)| addr.to_owned()));
        }
        let masters: Vec<_> = masters.into_iter().collect();
        self.ask_group_at(group, &masters, Wait::ForAll).await
    }

    /// A group does not exist only if every master that is asked says so: with the defaults an ordered
    /// group would lose its order.
    async fn ask_group_at(
        &self,
        group: &str,
        masters: &[String],
        wait: Wait,
    ) -> Result<Arc<GroupTerms>, Refusal> {
        let header = GroupHeader {
            group: group.into(),
        };
        let cmd = request(request_code::GET_SUBSCRIPTIONGROUP_CONFIG, &header);
        let ask = |addr| self.exchange(addr, cmd.clone(), REQUEST_TIMEOUT);
        let mut round = self.asker.in_turn(masters.iter().take(GROUP_ASKS_MAX), ask);
        let mut failure = None;
        while let Some((_, outcome)) = round.next().await {
            match succeeded(outcome) {
                Ok(answer) => {
                    let config =
                        SubscriptionGroupConfig::from_json(&answer.body).map_err(broken)?;
                    return Ok(Arc::new(GroupTerms::new(&config)));
                }
                Err(refusal) if refusal.code == Code::ConsumerGroupNotFound => {
                    if wait == Wait::Briefly {
                        round.have_enough();
                    }
                }
                Err(refusal) => failure = Some(refusal.message),
            }
        }
        if failure.is_none() && round.is_complete() {
            let text = format!("group {group} does not exist");
            return Err(Refusal::new(Code::ConsumerGroupNotFound, text));
        }
        self.doubt_masters();
        let cause = failure
            .as_deref()
            .unwrap_or("a broker did not respond in time");
        Err(Refusal::internal(format!(
            "cannot read the settings of group {group}: {cause}"
        )))
    }

    /// Reports each change of the masters.
    pub(crate) fn watch_masters(&self) -> watch::Receiver<MasterTable> {
        self.latest_masters.subscribe()
    }

    /// The masters of a route, and their successors if the route is behind.
    pub(crate) fn masters_of(&self, route: &Route) -> BTreeSet<String> {
        let latest = self.latest_masters.borrow();
        let successors = latest.iter().filter(|(name, _)| route.has(name));
        let known = route.masters().map(|(_, addr)| addr.to_owned());
        known
            .chain(successors.map(|(_, addr)| addr.clone()))
            .collect()
    }

    fn note_masters(&self, masters: MasterTable) {
        if *self.latest_masters.borrow() == masters {
            return;
        }
        self.routes.doubt_where(|route| differs(route, &masters));
        // The first table is no change.
        self.latest_masters
            .send_if_modified(|latest| !std::mem::replace(latest, masters).is_empty());
    }

    /// Addresses of all masters.
    pub(crate) async fn masters(self: &Arc<Self>) -> Result<Arc<Vec<String>>, Refusal> {
        let ask = || Arc::clone(self).ask_masters();
        Ok(self.masters.get("", Instant::now(), ask).await?.addrs)
    }

    /// Addresses of all masters and replicas.
    pub(crate) async fn members(self: &Arc<Self>) -> Result<Arc<Vec<String>>, Refusal> {
        let ask = || Arc::clone(self).ask_masters();
        Ok(self.masters.get("", Instant::now(), ask).await?.members)
    }

    async fn ask_masters(self: Arc<Self>) -> Result<Masters, Refusal> {
        let cmd = Command::request(request_code::GET_BROKER_CLUSTER_INFO);
        let answer = self.ask_name_servers(&cmd, Wait::ForAll).await?;
        let info = ClusterInfo::from_json(&answer.body).map_err(broken)?;
        let groups = info.broker_addr_table.len();
        let members = info.broker_addr_table.values();
        let members = members.flat_map(|broker| broker.broker_addrs.values().cloned());
        let members = Arc::new(members.collect());
        let table: MasterTable = info
            .broker_addr_table
            .into_iter()
            .filter_map(|(name, mut broker)| Some((name, broker.broker_addrs.remove(&0)?)))
            .collect();
        let masters: Vec<_> = table.values().cloned().collect();
        if masters.is_empty() {
            return Err(Refusal::internal(
                "no master broker is registered with the NameServers",
            ));
        }
        self.note_masters(table);
        Ok(Masters {
            lacking: masters.len() < groups,
            addrs: Arc::new(masters),
            members,
        })
    }

    /// Whether the NameServers respond and know a master. While polls wait or an election is expected, each call
    /// asks them.
    pub(crate) async fn is_reachable(self: &Arc<Self>) -> Result<(), String> {
        let failed_at = *self.master_failed_at.lock();
        let has_polls = Arc::strong_count(&self.waiting_polls) > 1;
        if has_polls || failed_at.is_some_and(|at| at.elapsed() < ELECTION_WITHIN) {
            self.masters.doubt("");
        }
        let found = self.masters().await;
        found.map(drop).map_err(|refusal| refusal.message)
    }

    /// The address of a broker's master: by the topic's route, or by that of the topic that every
    /// broker has under its own name.
    pub(crate) async fn master(
        self: &Arc<Self>,
        topic: &str,
        broker: &str,
    ) -> Result<String, Refusal> {
        let mut failure = None;
        for name in [topic, broker] {
            let route = match self.route(name).await {
                Ok(route) => route,
                Err(refusal) if refusal.code == Code::TopicNotFound => continue,
                // Nobody has said that there is no such broker: the client is to try again.
                Err(refusal) => {
                    failure = Some(refusal);
                    continue;
                }
            };
            if let Some(addr) = route.master(broker) {
                return Ok(addr.to_owned());
            }
            if route.has(broker) {
                return Err(Refusal::no_master());
            }
        }
        let text = format!("broker {broker} is not registered with the NameServers");
        Err(failure.unwrap_or_else(|| Refusal::new(Code::BadRequest, text)))
    }
}

/// Whether the route has a master that the table does not.
fn differs(route: &Route, masters: &MasterTable) -> bool {
    route
        .masters()
        .any(|(name, addr)| masters.get(name).is_none_or(|known| known != addr))
}

fn succeeded(answer: Result<Command, CallError>) -> Result<Command, Refusal> {
    let answer = answer.map_err(|error| Refusal::of_call(&error))?;
    if answer.code == response_code::SUCCESS {
        return Ok(answer);
    }
    Err(Refusal::of_answer(answer.code, answer.remark.as_deref()))
}

/// A request with a typed header.
pub(crate) fn request(code: i32, header: &impl EncodeHeader) -> Command {
    Command::request(code).with_header(header)
}

/// The typed header of a broker's answer.
pub(crate) fn fields<'a, T: DecodeHeader<'a>>(answer: &'a Command) -> Result<T, Refusal> {
    T::decode(&answer.ext).map_err(broken)
}

fn broken(error: impl std::fmt::Display) -> Refusal {
    Refusal::internal(format!(
        "cannot decode a response from a broker or NameServer: {error}"
    ))
}
