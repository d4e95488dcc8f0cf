//! A leader that the brokers cannot reach gives way to a controller that they can.
//!
//! Brokers send each heartbeat to every controller. A leader that can call out but cannot be called, as behind a
//! stale DNS record, keeps its majority and would take every master for lost.
//!
//! **Invariant:** it gives way only while a peer that could lead hears brokers. If nobody does, they are down.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use rmq_protocol::{
    header::{DecodeHeader as _, GetControllerMetadataResponse, VOTES_FIELD},
    remoting::{Command, request_code},
};
use rmq_types::Moment;
use tokio::{task::JoinSet, time::sleep};

use crate::core::Core;

/// In the response to 1005: milliseconds since this controller last received a broker's heartbeat.
pub(crate) const BROKER_SILENCE_FIELD: &str = "rmqBrokerSilentMillis";
/// More than two heartbeats of our brokers, and more than one of Java's.
const SILENCE_MAX_MILLIS: u64 = 1200;
const ASK_EVERY: Duration = Duration::from_millis(250);
const ASK_MAX: Duration = Duration::from_millis(750);

/// When this controller last received a broker's heartbeat, in milliseconds; 0 if it never has.
#[derive(Debug, Default)]
pub(crate) struct Hearing(AtomicU64);

impl Hearing {
    pub(crate) fn note(&self, received: Moment) {
        self.0.fetch_max(received.millis(), Ordering::Relaxed);
    }

    /// Milliseconds since then.
    pub(crate) fn silence(&self, now: Moment) -> u64 {
        match self.0.load(Ordering::Relaxed) {
            0 => u64::MAX,
            heard => now.since(Moment::from_millis(heard)),
        }
    }
}

/// Runs until it is dropped.
pub(crate) async fn run(core: Arc<Core>) {
    let mut leaderships = core.node.leaderships();
    let silence = || core.hearing.silence(core.now());
    loop {
        let led = *leaderships.borrow_and_update();
        let Some(leadership) = led else {
            if leaderships.changed().await.is_err() {
                return;
            }
            continue;
        };
        let own = silence();
        if own < SILENCE_MAX_MILLIS {
            sleep(Duration::from_millis(SILENCE_MAX_MILLIS - own)).await;
            continue;
        }
        let has_groups = core.node.state(|state| state.groups().next().is_some());
        let better = if has_groups {
            better_peer(&core, own).await
        } else {
            None
        };
        // The heartbeat that the peer has received may still be on its way here.
        sleep(ASK_EVERY).await;
        if let Some(peer) = better.filter(|_| silence() >= SILENCE_MAX_MILLIS) {
            tracing::warn!(
                peer,
                "no broker reaches this controller, but they reach another; giving up the lead. Check \
                 this controller's DNS record and the network to it"
            );
            core.node.give_way(leadership);
        }
    }
}

/// A peer that hears brokers while this controller has not for `own` milliseconds.
async fn better_peer(core: &Core, own: u64) -> Option<u64> {
    let others = core.node.members().into_iter();
    let others = others.filter(|(id, other)| *id != core.options.id && other.votes);
    let mut calls: JoinSet<Option<u64>> = others
        .map(|(id, other)| {
            let client = core.client.clone();
            async move {
                let ask = Command::request(request_code::CONTROLLER_GET_METADATA_INFO);
                let response = client.call(&other.address, ask, ASK_MAX).await.ok()?;
                does_better(silence_of(&response)?, own).then_some(id)
            }
        })
        .collect();
    while let Some(call) = calls.join_next().await {
        if let Ok(Some(id)) = call {
            return Some(id);
        }
    }
    None
}

/// Nothing from a peer that could not lead.
fn silence_of(response: &Command) -> Option<u64> {
    let header = GetControllerMetadataResponse::decode(&response.ext).ok()?;
    let is_sound = response.ext.is_true(VOTES_FIELD) && header.controller_leader_address.is_some();
    let silence = response.ext.get(BROKER_SILENCE_FIELD)?.parse().ok();
    silence.filter(|_| is_sound)
}

/// When the last broker stops, all controllers fall silent at about the same time, and none does better.
fn does_better(theirs: u64, own: u64) -> bool {
    theirs < SILENCE_MAX_MILLIS && own.saturating_sub(theirs) >= SILENCE_MAX_MILLIS / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_does_better_only_if_it_hears_brokers_and_heard_one_clearly_later() {
        assert!(does_better(400, 1200));
        assert!(does_better(1000, u64::MAX));
        assert!(!does_better(1150, 1200));
        assert!(!does_better(5000, 60_000));
        assert!(!does_better(u64::MAX, u64::MAX));
    }
}
