//! Thousands of consumers that wait at the ends of their queues, with the timing of Java's default push consumer.
//!
//! **Invariant:** a consumer stays with the broker of its route until the next refresh, whatever that broker does.
//! Unlike Java's, it has no connection to the replicas, so each pull carries its subscription.

use super::link::{Frame, Link, Response};
use super::requests::commit;
use super::size::{self, QUEUE_END, Size, queues_of};
use crate::access::Login;
use crate::requests;
use crate::suite::fixtures::wire::Wire;
use rmq_protocol::body::{ConsumerData, HeartbeatData, SubscriptionData};
use rmq_protocol::header::{PULL_COMMIT_OFFSET, PULL_SUBSCRIPTION, PULL_SUSPEND, PullMessage};
use rmq_protocol::remoting::{request_code as code, response_code};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

const SUSPEND: Duration = Duration::from_secs(15);
const AFTER_ERROR: Duration = Duration::from_secs(3);
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);
/// Of routes, and of heartbeats.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);

/// What the consumers share.
#[derive(Debug, Default)]
pub(super) struct Tally {
    /// Until this is set, the consumers only send heartbeats.
    pub(super) is_pulling: AtomicBool,
    pub(super) heartbeats: AtomicU64,
    /// Pulls that ended without a message, as they should.
    pub(super) empty: AtomicU64,
    pub(super) refused: AtomicU64,
    /// Pulls that were told that their queue ends elsewhere.
    pub(super) misled: AtomicU64,
}

/// The consumers stop when this is dropped.
#[derive(Debug, Default)]
pub(super) struct Crowd {
    pub(super) tally: Arc<Tally>,
    consumers: JoinSet<()>,
}

impl Crowd {
    pub(super) fn start(
        runtime: &Handle,
        wire: &Wire,
        master: &str,
        size: Size,
        login: Option<Login>,
    ) -> Self {
        let mut crowd = Self::default();
        for number in 0..size.clients() {
            let phase = f64::from(number) / f64::from(size.clients());
            let consumer = Consumer {
                requests: Requests::of(size, number, login),
                tally: Arc::clone(&crowd.tally),
                wire: wire.clone(),
                broker: master.to_owned(),
                refresh_at: Instant::now() + REFRESH_INTERVAL.mul_f64(phase),
                commit_at: Instant::now() + COMMIT_INTERVAL.mul_f64(phase),
                turns_before_pulling: number
                    % (SUSPEND.as_secs() / COMMIT_INTERVAL.as_secs()) as u32,
                is_pulling: false,
            };
            crowd.consumers.spawn_on(consumer.run(), runtime);
        }
        crowd
    }
}

/// All that one consumer ever sends. The number of a pull is its index.
struct Requests {
    heartbeat: Frame,
    pulls: Vec<Vec<u8>>,
    commits: Vec<u8>,
}

impl Requests {
    fn of(size: Size, number: u32, login: Option<Login>) -> Self {
        let group = size::group(number);
        let mut pulls = Vec::new();
        let mut commits = Vec::new();
        for (topic, queue) in queues_of(size.topics_of(number)) {
            let mut pull = requests::pull_with(&PullMessage {
                sys_flag: PULL_COMMIT_OFFSET | PULL_SUSPEND | PULL_SUBSCRIPTION,
                commit_offset: QUEUE_END,
                suspend_timeout_millis: SUSPEND.as_millis() as i64,
                ..PullMessage::of_all(&group, &topic, queue, QUEUE_END, 32)
            });
            pull.opaque = pulls.len() as i32;
            pulls.push(Frame::new(pull, login).bytes);
            commits.extend(Frame::new(commit(&group, &topic, queue, QUEUE_END), login).bytes);
        }
        let subscriptions = size.topics_of(number).map(|topic| SubscriptionData {
            topic,
            sub_string: "*".to_owned(),
            ..SubscriptionData::default()
        });
        let heartbeat = HeartbeatData {
            client_id: format!("127.0.0.1@{number}"),
            consumer_data_set: vec![ConsumerData {
                group_name: group,
                subscription_data_set: subscriptions.collect(),
                ..ConsumerData::default()
            }],
            ..HeartbeatData::default()
        };
        let heartbeat = requests::heartbeat(&heartbeat);
        Self {
            heartbeat: Frame::new(heartbeat, login),
            pulls,
            commits,
        }
    }
}

struct Consumer {
    requests: Requests,
    tally: Arc<Tally>,
    wire: Wire,
    broker: String,
    refresh_at: Instant,
    commit_at: Instant,
    /// Commit intervals that pass first, so that the pulls of all consumers do not end together.
    turns_before_pulling: u32,
    is_pulling: bool,
}

impl Consumer {
    async fn run(mut self) {
        loop {
            if self.stay().await.is_err() {
                sleep(AFTER_ERROR).await;
                self.refresh_if_due().await;
            }
        }
    }

    async fn refresh_if_due(&mut self) -> bool {
        let is_due = passes(&mut self.refresh_at, REFRESH_INTERVAL);
        if is_due && let Some(master) = self.wire.broker(0).await {
            self.broker = master;
        }
        is_due
    }

    /// Works on one connection until it fails or the route changes.
    async fn stay(&mut self) -> anyhow::Result<()> {
        let broker = self.broker.clone();
        let mut link = Link::open(&broker).await?;
        let mut out = self.requests.heartbeat.bytes.clone();
        if self.is_pulling {
            out.extend(self.requests.pulls.concat());
        }
        let mut refused = Vec::new();
        let mut retry_at = None;
        while self.broker == broker {
            link.write(&out).await?;
            out.clear();
            let wake_at = self.commit_at.min(self.refresh_at);
            let wake_at = wake_at.min(retry_at.unwrap_or(wake_at));
            let read = link.read(|response| {
                self.take(response, &mut out, &mut refused);
                Ok(())
            });
            timeout_at(wake_at, read).await.unwrap_or(Ok(()))?;
            if retry_at.take_if(|at| *at <= Instant::now()).is_some() {
                out.append(&mut refused);
            } else if !refused.is_empty() {
                retry_at.get_or_insert(Instant::now() + AFTER_ERROR);
            }
            if passes(&mut self.commit_at, COMMIT_INTERVAL) && self.tally.is_pulling.load(Relaxed) {
                self.take_turn(&mut out);
            }
            if self.refresh_if_due().await {
                out.extend_from_slice(&self.requests.heartbeat.bytes);
            }
        }
        Ok(())
    }

    fn take_turn(&mut self, out: &mut Vec<u8>) {
        if self.is_pulling {
            out.extend_from_slice(&self.requests.commits);
        } else if self.turns_before_pulling > 0 {
            self.turns_before_pulling -= 1;
        } else {
            self.is_pulling = true;
            out.extend(self.requests.pulls.concat());
        }
    }

    /// Queues the pull again, for `now` or for `later`.
    fn take(&self, response: &Response<'_>, now: &mut Vec<u8>, later: &mut Vec<u8>) {
        let tally = &self.tally;
        let Some(pull) = self.requests.pulls.get(response.opaque as usize) else {
            let is_accepted = response.code == response_code::SUCCESS;
            tally.heartbeats.fetch_add(is_accepted.into(), Relaxed);
            return;
        };
        let (count, out) = match response.code {
            // A request, whose number is the broker's own.
            code::NOTIFY_CONSUMER_IDS_CHANGED => return,
            response_code::PULL_NOT_FOUND | response_code::PULL_RETRY_IMMEDIATELY => {
                (&tally.empty, now)
            }
            response_code::SUCCESS | response_code::PULL_OFFSET_MOVED => (&tally.misled, later),
            _ => (&tally.refused, later),
        };
        count.fetch_add(1, Relaxed);
        out.extend_from_slice(pull);
    }
}

/// Whether a moment has come. It then moves on by whole intervals, and so keeps its phase.
fn passes(moment: &mut Instant, interval: Duration) -> bool {
    let now = Instant::now();
    let has_come = *moment <= now;
    while *moment <= now {
        *moment += interval;
    }
    has_come
}
