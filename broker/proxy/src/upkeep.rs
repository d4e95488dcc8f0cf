//! What the gateway does by itself: renewals, heartbeats of its clients to brokers, streams that
//! stand still, clients that are gone, copies of lite subscriptions.
//!
//! **Invariant:** one loop, one beat a second; what asks brokers runs beside it, at most
//! [`AT_A_TIME`] questions of each beat's share at once, and every one ends.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::stream::{StreamExt as _, iter};

use crate::access::Caller;
use crate::proto::v2::Code;
use crate::rpc::{Gateway, Subscriber};
use crate::rules::handle;
use crate::rules::renewal::{Due, Step};

const BEAT: Duration = Duration::from_secs(1);
/// Renewals that are at brokers at a time.
const AT_A_TIME: usize = 256;

/// Runs until the gateway is stopping.
pub(crate) async fn run(gateway: Arc<Gateway>) {
    let mut stopping = gateway.stopping.subscribe();
    loop {
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => return,
            () = tokio::time::sleep(BEAT) => beat(&gateway),
        }
    }
}

/// Looks for brokers and follows their access settings until the gateway is stopping.
pub(crate) async fn look(gateway: Arc<Gateway>) {
    let mut stopping = gateway.stopping.subscribe();
    let looks = async {
        loop {
            gateway.look().await;
            tokio::time::sleep(BEAT).await;
        }
    };
    tokio::select! {
        biased;
        _ = stopping.wait_for(|stop| *stop) => {}
        _ = futures::future::join(looks, gateway.access.follow_brokers()) => {}
    }
}

/// One beat.
pub(crate) fn beat(gateway: &Arc<Gateway>) {
    let now = gateway.steady();
    for (owner, parcels) in gateway.deliveries.stalled(now) {
        tracing::info!(
            client = owner.client,
            group = owner.group,
            messages = parcels.len(),
            "a client stopped reading a receive stream; making its messages visible again"
        );
        gateway.give_back(owner, parcels);
    }
    gateway.attempts().expire(now);
    for client in gateway.sessions.gone(now) {
        tracing::info!(client, "a client has disconnected");
    }
    // Not only those that went just now: a pop that waited may bring messages after its client's end.
    let holders = gateway.renewals().clients();
    for client in holders {
        if gateway.sessions.get(&client).is_none() {
            gateway.release(&client);
        }
    }
    let members = gateway.sessions.due(now);
    if !members.is_empty() {
        let beating = Arc::clone(gateway);
        gateway.tasks.spawn(async move {
            let beating = &beating;
            let beat = |client: String| async move { beating.beat(&client).await };
            iter(members).for_each_concurrent(AT_A_TIME, beat).await;
        });
    }
    let subscribers = gateway.subscribers.due(now);
    if !subscribers.is_empty() {
        let reading = Arc::clone(gateway);
        gateway.tasks.spawn(async move {
            let reading = &reading;
            let refresh = |one: Arc<Subscriber>| async move { reading.refresh(&one).await };
            iter(subscribers)
                .for_each_concurrent(AT_A_TIME, refresh)
                .await;
        });
    }
    let due = gateway.renewals().due(gateway.now());
    if !due.is_empty() {
        let renewing = Arc::clone(gateway);
        gateway.tasks.spawn(async move {
            let renewal = |due| renew(&renewing, due);
            iter(due).for_each_concurrent(AT_A_TIME, renewal).await;
        });
    }
}

async fn renew(gateway: &Gateway, due: Due) {
    let kept = &due.kept;
    let time = match due.step {
        Step::Renew(time) => time,
        Step::GiveUp => match gateway.cluster.group(&due.owner.group).await {
            Ok(terms) => terms.delay(kept.consumed),
            Err(_) => Duration::from_secs(1),
        },
    };
    let outcome = gateway
        .change(
            &Caller::Unrestricted,
            &due.owner.group,
            &kept.topic,
            &kept.handle,
            time,
        )
        .await;
    let outcome = match outcome {
        Ok(renewed) => {
            gateway.metrics.renewed.fetch_add(1, Ordering::Relaxed);
            Some(renewed)
        }
        Err(refusal) => {
            tracing::debug!(
                topic = kept.topic, %refusal,
                "cannot renew the invisible time of a message"
            );
            if refusal.code == Code::InvalidReceiptHandle
                && handle::lite_topic(&kept.handle).is_some()
            {
                // Its client has settled it through another proxy.
                gateway.renewals().remove(&due.owner, &due.first);
            }
            None
        }
    };
    let now = gateway.now();
    gateway.renewals().done(&due, outcome, now);
    gateway.renewed.notify_waiters();
}
