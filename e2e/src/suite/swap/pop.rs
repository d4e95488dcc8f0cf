//! Messages in flight when a folder changes hands.
//!
//! **Invariant:** what was acknowledged does not come again; everything else does, once, and not
//! before its invisible time is over. The requests are our own, so that both brokers are asked the
//! same.

use super::{BROKER, By, Folder};
use crate::process::End;
use crate::requests::now;
use crate::suite::fixtures::popping::Popper;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Names of the scenarios, and how the Java broker ends.
pub(super) const SCENARIOS: &[(&str, End)] = &[
    (
        "messages in flight at a stopped Java broker come again here, and none that was acknowledged",
        End::Orderly,
    ),
    (
        "messages in flight at a killed Java broker come again here, and none that was acknowledged",
        End::Kill,
    ),
];

const TOPIC: &str = "in-flight";
const GROUP: &str = "in-flight-group";
const MESSAGES: usize = 200;
/// Long enough for the Java broker to end and ours to start.
const INVISIBLE: Duration = Duration::from_secs(35);
/// Longest wait for what is to come again.
const LIMIT: Duration = Duration::from_mins(2);

impl Folder<'_> {
    /// Java gives every message out and gets every second one acknowledged; ours takes over.
    pub(super) fn play_in_flight(&self, end: End) -> anyhow::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let client = Popper::new((self.address.as_str(), BROKER), (TOPIC, GROUP), INVISIBLE);
        let mut java = self.start_broker(By::Java)?;
        let (owed, visible_at) = runtime.block_on(take_half(&client))?;
        java.end(end)?;
        let _ours = self.start_broker(By::Ours)?;
        // The connection to the other broker went with it.
        runtime.block_on(take_rest(&client.another(), &owed, visible_at))
    }
}

/// What was not acknowledged, and when the first of it may come again.
async fn take_half(client: &Popper) -> anyhow::Result<(BTreeSet<usize>, i64)> {
    client.prepare().await?;
    for number in 0..MESSAGES {
        client.send(number).await?;
    }
    let began = now();
    let mut taken = BTreeSet::new();
    while taken.len() < MESSAGES {
        let popped = client.pop(Duration::from_secs(5)).await?;
        anyhow::ensure!(
            now() < began + i64::try_from(INVISIBLE.as_millis())? / 2,
            "{} of {MESSAGES} messages were popped in time",
            taken.len()
        );
        for message in &popped {
            taken.insert(message.number);
            if message.number.is_multiple_of(2) {
                client.ack(message).await?;
            }
        }
    }
    taken.retain(|body| !body.is_multiple_of(2));
    Ok((taken, began + i64::try_from(INVISIBLE.as_millis())?))
}

async fn take_rest(client: &Popper, owed: &BTreeSet<usize>, visible_at: i64) -> anyhow::Result<()> {
    let began = Instant::now();
    let mut came = BTreeSet::new();
    while came.len() < owed.len() {
        anyhow::ensure!(
            began.elapsed() < LIMIT,
            "{} of {} messages came again, the first missing are {:?}",
            came.len(),
            owed.len(),
            owed.difference(&came).take(5).collect::<Vec<_>>()
        );
        for message in client.pop(Duration::from_secs(2)).await? {
            let body = message.number;
            anyhow::ensure!(owed.contains(&body), "message {body} was acknowledged");
            anyhow::ensure!(came.insert(body), "message {body} came twice");
            // The timer of the Java broker counts in whole seconds.
            anyhow::ensure!(now() >= visible_at - 1_000, "message {body} came early");
            client.ack(&message).await?;
        }
    }
    let rest = client.pop(Duration::from_secs(1)).await?;
    anyhow::ensure!(rest.is_empty(), "message {} came late", rest[0].number);
    Ok(())
}
