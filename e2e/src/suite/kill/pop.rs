//! Many consumers that pop and acknowledge while their broker is killed again and again.
//!
//! **Invariant:** every message whose send was acknowledged is consumed; none is given out twice
//! within its invisible time. A message that comes again although its ack was answered is counted:
//! the group's offset and the acks of the last moments before a kill may be lost with it.

use super::rounds::up;
use crate::cluster::Cluster;
use crate::requests::now;
use crate::suite::fixtures::popping::{Popped, Popper};
use anyhow::Context as _;
use rmq_net::CallError;
use rmq_testing::Flush;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

pub(super) const NAME: &str =
    "64 pop consumers get every acknowledged message while their broker is killed";

const CONSUMERS: usize = 64;
const PRODUCERS: usize = 4;
/// Sends that a producer begins in a second at most: the load is to last, not to be high.
const SENDS_A_SECOND: u64 = 250;
const INVISIBLE: Duration = Duration::from_secs(10);
/// What a pop waits for messages.
const POLL: Duration = Duration::from_secs(2);
/// After a failed request, so that nobody asks a dead broker without end.
const AGAIN: Duration = Duration::from_millis(50);
/// Longest wait for a moment of the load, and for the last message.
const LIMIT: Duration = Duration::from_mins(3);
/// Messages between two kills of the short form.
const BETWEEN: u64 = 1_500;
/// Two clocks, and the way of an answer.
const SLACK_MILLIS: i64 = 100;
/// For so long after its invisible time a message is waited for whose ack may have been taken.
const DOUBT_MILLIS: i64 = 20_000;

/// What is known of a message.
#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    sent: bool,
    acked: bool,
    /// The ack of its last delivery went out and got no answer: the broker may have kept it.
    in_doubt: bool,
    visible_at: i64,
}

#[derive(Debug, Default)]
struct Ledger {
    messages: HashMap<usize, Seen>,
    /// Deliveries of messages whose ack had been answered.
    after_ack: u64,
    /// Deliveries after an invisible time was over.
    expired: u64,
    problem: Option<String>,
}

struct Shared {
    ledger: Mutex<Ledger>,
    consumed: watch::Sender<u64>,
    next: AtomicU64,
    stop_sends: AtomicBool,
    stop: AtomicBool,
}

impl Shared {
    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Messages that were sent and not consumed.
    fn owed(&self) -> usize {
        let ledger = self.ledger();
        let taken = |one: &Seen| one.in_doubt && now() > one.visible_at + DOUBT_MILLIS;
        let owed = |one: &&Seen| one.sent && !one.acked && !taken(one);
        ledger.messages.values().filter(owed).count()
    }

    fn came(&self, message: &Popped) {
        let mut ledger = self.ledger();
        let seen = ledger.messages.entry(message.number).or_default();
        let before = *seen;
        seen.visible_at = message.visible_at;
        seen.in_doubt = false;
        if before.acked {
            ledger.after_ack += 1;
        } else if before.visible_at > now() + SLACK_MILLIS {
            let early = before.visible_at - now();
            let text = format!("message {} came {early} ms early", message.number);
            ledger.problem.get_or_insert(text);
        } else if before.visible_at > 0 {
            ledger.expired += 1;
        }
    }
}

async fn produce(shared: Arc<Shared>, client: Popper) {
    let pause = Duration::from_secs(1) / SENDS_A_SECOND as u32;
    while !shared.stop_sends.load(Ordering::Acquire) {
        let number = shared.next.fetch_add(1, Ordering::Relaxed) as usize;
        if client.send(number).await.is_ok() {
            shared.ledger().messages.entry(number).or_default().sent = true;
            sleep(pause).await;
        } else {
            sleep(AGAIN).await;
        }
    }
}

async fn consume(shared: Arc<Shared>, client: Popper) {
    while !shared.stop.load(Ordering::Acquire) {
        let Ok(popped) = client.pop(POLL).await else {
            sleep(AGAIN).await;
            continue;
        };
        for message in popped {
            shared.came(&message);
            if let Err(error) = client.ack(&message).await {
                // One whose ack was refused or never left must come again.
                let call = error.downcast_ref::<CallError>();
                let in_doubt = call.is_some_and(|call| !call.is_unsent());
                let mut ledger = shared.ledger();
                ledger.messages.entry(message.number).or_default().in_doubt = in_doubt;
            } else {
                let mut ledger = shared.ledger();
                ledger.messages.entry(message.number).or_default().acked = true;
                drop(ledger);
                shared.consumed.send_modify(|count| *count += 1);
            }
        }
    }
}

/// Kills `kills` times, each after some more messages, or `every` so long; gives the figures.
pub(super) fn play(kills: u32, every: Option<Duration>) -> anyhow::Result<String> {
    let mut cluster = up(Flush::Async)?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .context("cannot start threads")?;
    let name = cluster.report().brokers.first();
    let name = name.map_or_else(String::new, |broker| broker.group.clone());
    let client = Popper::new(
        (cluster.broker(), name.as_str()),
        ("killed", "killed-group"),
        INVISIBLE,
    );
    runtime.block_on(client.prepare())?;
    let shared = Arc::new(Shared {
        ledger: Mutex::default(),
        consumed: watch::Sender::new(0),
        next: AtomicU64::new(0),
        stop_sends: AtomicBool::new(false),
        stop: AtomicBool::new(false),
    });
    let mut tasks = JoinSet::new();
    for _ in 0..PRODUCERS {
        tasks.spawn_on(
            produce(Arc::clone(&shared), client.another()),
            runtime.handle(),
        );
    }
    for _ in 0..CONSUMERS {
        tasks.spawn_on(
            consume(Arc::clone(&shared), client.another()),
            runtime.handle(),
        );
    }
    let played = kill_under_load(&mut cluster, &runtime, &shared, (kills, every));
    shared.stop.store(true, Ordering::Release);
    shared.stop_sends.store(true, Ordering::Release);
    runtime.block_on(async { while tasks.join_next().await.is_some() {} });
    if played.is_err() {
        cluster.keep_data();
    }
    played?;
    let ledger = shared.ledger();
    anyhow::ensure!(
        ledger.problem.is_none(),
        "{}",
        ledger.problem.as_deref().unwrap_or_default()
    );
    Ok(format!(
        "{kills} kills, {} messages consumed; {} came again after their invisible time, {} after an \
         ack that was answered; {} did not after an ack that was not",
        ledger.messages.values().filter(|one| one.acked).count(),
        ledger.expired,
        ledger.after_ack,
        ledger
            .messages
            .values()
            .filter(|one| one.in_doubt && !one.acked)
            .count()
    ))
}

fn kill_under_load(
    cluster: &mut Cluster,
    runtime: &tokio::runtime::Runtime,
    shared: &Shared,
    (kills, every): (u32, Option<Duration>),
) -> anyhow::Result<()> {
    let mut consumed = shared.consumed.subscribe();
    for kill in 1..=kills {
        let before = *consumed.borrow();
        let moment = async {
            if let Some(every) = every {
                sleep(every).await;
            }
            let more = consumed.wait_for(|count| *count >= before + BETWEEN);
            timeout(LIMIT, more).await.map(drop)
        };
        runtime
            .block_on(moment)
            .with_context(|| format!("kill {kill}: {BETWEEN} messages were not consumed"))?;
        cluster.kill_broker(&[])?;
    }
    shared.stop_sends.store(true, Ordering::Release);
    let all = async {
        // Also when nothing more comes: what is owed is looked at again and again.
        while shared.owed() > 0 {
            sleep(AGAIN).await;
        }
    };
    let done = runtime.block_on(async { timeout(LIMIT, all).await });
    anyhow::ensure!(
        done.is_ok(),
        "{} acknowledged messages were never consumed",
        shared.owed()
    );
    Ok(())
}
