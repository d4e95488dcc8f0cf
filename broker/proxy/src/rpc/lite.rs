//! SyncLiteSubscription, and how a client's lite subscriptions reach a master that does not have them.
//!
//! A change goes to every readable broker of the parent topic. A master that lacks a client's set says so to the next
//! pop, and gets the proxy's copy. The copy follows the brokers, because the client's changes may pass through other
//! proxies, and because this one may have restarted.
//!
//! **Invariant:** while a whole set is sent or read, no other change of that client passes this proxy. A partial
//! change also waits until the requests for a whole set have ended, because a broker may serve requests in any order.
//! There are at most `max` copies; a client beyond that is served without one.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rmq_protocol::body::{LiteAction, LiteClientInfo, LiteSubscription, LiteSubscriptionCtl};
use rmq_protocol::header::{GetLiteClientInfo, NotifyUnsubscribeLite};
use rmq_protocol::remoting::{Command, request_code, response_code};
use rmq_types::Moment;
use tokio::sync::{RwLock, oneshot};

use super::members::telling;
use crate::access::Caller;
use crate::backend::{fields, request};
use crate::proto::v2::telemetry_command::Command as Told;
use crate::proto::v2::{
    NotifyUnsubscribeLiteCommand, SyncLiteSubscriptionRequest, SyncLiteSubscriptionResponse,
};
use crate::rpc::{Context, Proxy};
use crate::rules::lite::{self, LiteTerms, Rate};
use crate::rules::lite_set::{self, LiteSet};
use crate::rules::refusal::{self, Refusal};
use crate::rules::renewal::Owner;

/// Time between comparisons of a copy with a broker's set.
const REFRESH_MILLIS: u64 = 5_000;
/// A copy is dropped when its client has been silent for as long as brokers wait by default.
const UNUSED_MILLIS: u64 = 180_000;
/// Names that a comparison reads. The whole set is read only if these or the count differ.
const SAMPLE: i32 = 64;
/// A broker that hangs must not hold up the client's changes for longer.
const READ_WITHIN: Duration = Duration::from_millis(500);

/// A client of a lite group.
#[derive(Debug)]
pub(crate) struct Subscriber {
    owner: Owner,
    terms: LiteTerms,
    set: Mutex<LiteSet>,
    /// Shared by partial changes, and exclusive for whole sets.
    gate: RwLock<()>,
    /// Shared by the requests for whole sets, which may outlast the client's call.
    unanswered_sets: Arc<RwLock<()>>,
}

#[derive(Debug)]
struct Entry {
    subscriber: Arc<Subscriber>,
    used: Moment,
    refresh_at: Moment,
}

/// The clients of lite groups that have used this proxy lately.
#[derive(Debug)]
pub(crate) struct Subscribers {
    table: Mutex<HashMap<Owner, Entry>>,
    rate: Mutex<Rate>,
    max: usize,
}

impl Subscribers {
    pub(crate) fn new(max: usize) -> Self {
        Self {
            table: Mutex::default(),
            rate: Mutex::default(),
            max,
        }
    }

    /// The subscriber of a client that is making a call.
    pub(super) fn get(&self, owner: &Owner, terms: &LiteTerms, now: Moment) -> Arc<Subscriber> {
        let mut table = self.table.lock();
        if let Some(entry) = table.get_mut(owner)
            && entry.subscriber.terms.parent == terms.parent
        {
            entry.used = now;
            return Arc::clone(&entry.subscriber);
        }
        let subscriber = Arc::new(Subscriber {
            owner: owner.clone(),
            terms: terms.clone(),
            set: Mutex::default(),
            gate: RwLock::default(),
            unanswered_sets: Arc::default(),
        });
        if table.len() < self.max {
            let entry = Entry {
                subscriber: Arc::clone(&subscriber),
                used: now,
                refresh_at: now,
            };
            table.insert(owner.clone(), entry);
        }
        subscriber
    }

    /// Drops unused copies, and returns those that are to be compared with a broker's now.
    pub(crate) fn due(&self, now: Moment) -> Vec<Arc<Subscriber>> {
        let mut due = Vec::new();
        self.table.lock().retain(|_, entry| {
            let is_used = now.since(entry.used) < UNUSED_MILLIS;
            if is_used && entry.refresh_at <= now {
                entry.refresh_at = now.plus_millis(REFRESH_MILLIS);
                due.push(Arc::clone(&entry.subscriber));
            }
            is_used
        });
        due
    }
}

impl Subscriber {
    fn change(&self, action: LiteAction, names: BTreeSet<String>) -> LiteSubscription {
        LiteSubscription {
            action,
            client_id: self.owner.client.clone(),
            group: self.owner.group.clone(),
            lite_topic_set: names,
            topic: self.terms.parent.clone(),
            ..LiteSubscription::default()
        }
    }
}

fn control(caller: &Caller, change: &LiteSubscription) -> Command {
    let body = LiteSubscriptionCtl {
        subscription_set: vec![change.clone()],
    };
    caller.restrict(Command::request(request_code::LITE_SUBSCRIPTION_CTL).with_body(body.to_json()))
}

pub(super) async fn sync(
    proxy: Arc<Proxy>,
    context: Context,
    request: SyncLiteSubscriptionRequest,
) -> Result<SyncLiteSubscriptionResponse, Refusal> {
    let limits = &proxy.options.limits;
    let now = proxy.steady();
    let change = lite::change(context.client, request, limits.lite_topic_bytes_max)?;
    let terms = (proxy.cluster)
        .group_that(
            &change.group,
            std::slice::from_ref(&change.topic),
            |terms| {
                let lite = terms.bound_to(&change.group, &change.topic)?;
                lite.check_quota(&change).map(|()| lite.clone())
            },
        )
        .await?;
    if change.action == LiteAction::PartialAdd {
        let mut rate = proxy.subscribers.rate.lock();
        rate.admit(now, limits.lite_subscription_rate_max)?;
    }
    let owner = Owner {
        client: change.client_id.clone(),
        group: change.group.clone(),
    };
    let subscriber = proxy.subscribers.get(&owner, &terms, now);
    proxy
        .subscribe(&context.caller, &subscriber, change)
        .await?;
    Ok(SyncLiteSubscriptionResponse {
        status: Some(refusal::ok()),
    })
}

impl Proxy {
    /// Makes a change at every readable broker. A group without a master gets it from the copy later.
    async fn subscribe(
        self: &Arc<Self>,
        caller: &Caller,
        subscriber: &Subscriber,
        mut change: LiteSubscription,
    ) -> Result<(), Refusal> {
        let route = self.cluster.route(&change.topic).await?;
        // The copy has no offsets, and the lite topic may be in the group that has no master.
        if route.readers().next().is_none()
            || change.offset_option.is_some() && route.lacks_master()
        {
            return Err(route.no_queue("readable"));
        }
        let is_whole = matches!(
            change.action,
            LiteAction::CompleteAdd | LiteAction::CompleteRemove
        );
        let _gate = if is_whole {
            (None, Some(subscriber.gate.write().await))
        } else {
            (Some(subscriber.gate.read().await), None)
        };
        if change.action == LiteAction::CompleteAdd {
            (subscriber.set.lock()).amend(&mut change.lite_topic_set, self.steady());
        }
        let masters = route.readers().map(|(_, addr)| addr).collect();
        let answers = self.send_change(caller, subscriber, &change, masters).await;
        // A client drops a partial change that failed, but its whole set is true in any case.
        let is_accepted = if is_whole {
            answers.iter().any(Result::is_ok)
        } else {
            answers.iter().all(Result::is_ok)
        };
        if is_accepted {
            subscriber.set.lock().apply(change, self.steady());
        }
        answers.into_iter().try_for_each(|answer| answer.map(drop))
    }

    /// Sends a change to the masters, and returns the responses that the client has to wait for.
    ///
    /// Java's client sends its whole set while it starts, and never receives if that takes a second. So a master that
    /// hangs does not hold up a whole set: it asks for the set at the next pop, and clients repeat theirs.
    async fn send_change(
        self: &Arc<Self>,
        caller: &Caller,
        subscriber: &Subscriber,
        change: &LiteSubscription,
        masters: Vec<&str>,
    ) -> Vec<Result<Command, Refusal>> {
        let is_repeated = change.action == LiteAction::CompleteAdd;
        if !is_repeated {
            drop(subscriber.unanswered_sets.write().await);
        }
        let cmd = &control(caller, change);
        let ask = |addr| async move {
            if is_repeated {
                self.send_set(subscriber, addr, cmd.clone()).await
            } else {
                self.cluster.ask_of(&change.topic, addr, cmd.clone()).await
            }
        };
        let mut round = self.cluster.asker.at_once(masters, ask);
        // The set of a client that starts has no name that a master must accept.
        if is_repeated && change.lite_topic_set.is_empty() {
            round.have_enough();
        }
        let mut answers = Vec::new();
        while let Some((_, answer)) = round.next().await {
            if is_repeated && answer.is_ok() {
                round.have_enough();
            }
            answers.push(answer);
        }
        answers
    }

    /// Sends a whole set to one master. The request counts as unanswered until it ends, even if the caller stops waiting.
    async fn send_set(
        self: &Arc<Self>,
        subscriber: &Subscriber,
        addr: &str,
        cmd: Command,
    ) -> Result<Command, Refusal> {
        let unanswered = Arc::clone(&subscriber.unanswered_sets).read_owned().await;
        let proxy = Arc::clone(self);
        let topic = subscriber.terms.parent.clone();
        let addr = addr.to_owned();
        let (sender, receiver) = oneshot::channel();
        self.tasks.spawn(async move {
            let _ = sender.send(proxy.cluster.ask_of(&topic, &addr, cmd).await);
            drop(unanswered);
        });
        let stopped = |_| Err(Refusal::internal("the proxy is shutting down"));
        receiver.await.unwrap_or_else(stopped)
    }

    /// Gives a client's set to the master at `addr`, which has asked for it.
    pub(super) async fn resubscribe(
        self: &Arc<Self>,
        caller: &Caller,
        subscriber: &Subscriber,
        addr: &str,
    ) -> Result<(), Refusal> {
        let _gate = subscriber.gate.write().await;
        if !subscriber.set.lock().is_whole() {
            self.read_set(subscriber).await;
        }
        // Another proxy may have added to the set since this master took over.
        let added = self.lite_client(subscriber, addr, i32::MAX).await;
        let (mut names, is_whole) = {
            let set = subscriber.set.lock();
            (set.names().clone(), set.is_whole())
        };
        if names.is_empty() && !is_whole && !subscriber.terms.wildcard {
            // The master is to go on asking, since another proxy may know more.
            return Ok(());
        }
        if let Some((info, _)) = &added {
            names.extend(lite_set::reported(info).map(str::to_owned));
        }
        // Notices of displacement come over the connection of the client's heartbeat.
        self.register(&subscriber.owner.client);
        let change = subscriber.change(LiteAction::CompleteAdd, names);
        let cmd = control(caller, &change);
        self.cluster
            .ask_of(&change.topic, addr, cmd)
            .await
            .map(drop)
    }

    /// Brings a copy up to date with the changes that did not pass through this proxy.
    pub(crate) async fn refresh(&self, subscriber: &Subscriber) {
        let _gate = subscriber.gate.write().await;
        subscriber.set.lock().forget_changes(self.steady());
        self.read_set(subscriber).await;
    }

    /// Takes the set of the first master that has all of it.
    async fn read_set(&self, subscriber: &Subscriber) {
        let Ok(route) = self.cluster.route(&subscriber.terms.parent).await else {
            return;
        };
        let masters: Vec<_> = route.readers().map(|(_, addr)| addr).collect();
        let ask = |addr| async move { self.lite_client(subscriber, addr, SAMPLE).await.ok_or(()) };
        let mut round = self.cluster.asker.in_turn(masters, ask);
        while let Some((addr, outcome)) = round.next().await {
            let Ok((sample, true)) = outcome else {
                continue;
            };
            if subscriber.set.lock().matches(&sample) {
                return;
            }
            if let Some((all, true)) = self.lite_client(subscriber, addr, i32::MAX).await {
                let names = lite_set::reported(&all).map(str::to_owned).collect();
                return subscriber.set.lock().replace(names);
            }
        }
    }

    /// What a master knows of a client, and whether it has had the client's whole set.
    async fn lite_client(
        &self,
        subscriber: &Subscriber,
        addr: &str,
        max_count: i32,
    ) -> Option<(LiteClientInfo, bool)> {
        let header = GetLiteClientInfo {
            parent_topic: subscriber.terms.parent.as_str().into(),
            group: subscriber.owner.group.as_str().into(),
            client_id: subscriber.owner.client.as_str().into(),
            max_count,
        };
        let cmd = request(request_code::GET_LITE_CLIENT_INFO, &header);
        let answer = self.cluster.exchange(addr, cmd, READ_WITHIN).await.ok();
        let answer = answer.filter(|it| it.code == response_code::SUCCESS)?;
        let info = LiteClientInfo::from_json(&answer.body).ok()?;
        Some((info, answer.ext.is_true("complete")))
    }

    /// Removes the subscriptions of a client that has ended, if its group is a lite group. A client that is merely
    /// silent may have moved to another proxy, so its subscriptions are left to the brokers' timeout.
    pub(super) async fn unsubscribe(
        self: &Arc<Self>,
        caller: &Caller,
        owner: &Owner,
    ) -> Result<(), Refusal> {
        let terms = self.cluster.group(&owner.group, &[]).await?;
        let Some(terms) = &terms.lite else {
            return Ok(());
        };
        let subscriber = self.subscribers.get(owner, terms, self.steady());
        self.subscribers.table.lock().remove(owner);
        let change = subscriber.change(LiteAction::CompleteRemove, BTreeSet::new());
        self.subscribe(caller, &subscriber, change).await
    }

    /// Passes on a broker's notice that another client has taken over a lite topic (code 200073).
    pub(super) fn displaced(&self, client: &str, notice: &Command) {
        let Ok(header) = fields::<NotifyUnsubscribeLite<'_>>(notice) else {
            return tracing::warn!(
                client,
                "cannot decode a notice to unsubscribe from a lite topic"
            );
        };
        let owner = Owner {
            client: client.to_owned(),
            group: header.consumer_group.into_owned(),
        };
        if let Some(entry) = self.subscribers.table.lock().get(&owner) {
            (entry.subscriber.set.lock()).remove(&header.lite_topic, self.steady());
        }
        let command = NotifyUnsubscribeLiteCommand {
            lite_topic: header.lite_topic.into_owned(),
        };
        // A client that misses this is told again when it next sends its whole set.
        (self.sessions).tell(client, telling(Told::NotifyUnsubscribeLiteCommand(command)));
    }
}
