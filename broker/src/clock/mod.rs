//! Keeping the broker's [`AgreedClock`] informed: of the host's clock, of other servers' clocks, and of the last run.
//!
//! **Invariant:** it decides nothing, and no request waits for it.

mod record;
mod witnesses;

use std::{sync::Arc, time::Duration};

use rmq_net::{Client, tls::Tls};
use rmq_types::{AgreedClock, Clock, agreed::ClockReport};

use crate::{config::Settings, metrics::Page, shared::Shared};
pub(crate) use record::RecordFile;

const ROUND: Duration = Duration::from_secs(1);
/// Rounds between two requests to the other servers.
const ROUNDS_CALM: u32 = 60;
/// The same after the start, and while the time is in doubt.
const ROUNDS_IN_DOUBT: u32 = 10;

/// Asks the other servers first, so that no stamp is wrong.
pub(crate) async fn start(
    host: Arc<dyn Clock>,
    settings: &Settings,
    tls: &Tls,
    members: Vec<String>,
) -> AgreedClock {
    let record = RecordFile::of(settings).read();
    let alone = AgreedClock::start(Arc::clone(&host), record, &[]);
    let client = Client::secured(tls.client_security());
    let witnesses = witnesses::ask(&client, &alone, settings, members).await;
    AgreedClock::start(host, record, &witnesses)
}

/// Ends when its task is cancelled.
pub(crate) async fn watch(shared: Arc<Shared>) {
    let clock = &shared.process.clock;
    let mut was_in_doubt = false;
    let mut rounds_left = ROUNDS_IN_DOUBT;
    loop {
        rmq_net::next_tick(ROUND).await;
        clock.review(&[]);
        rounds_left -= 1;
        let agreement = clock.agreement();
        if agreement.is_in_doubt() != was_in_doubt {
            was_in_doubt = agreement.is_in_doubt();
            rounds_left = 0;
            if was_in_doubt {
                tracing::warn!(
                    skew_millis = agreement.skew_millis(),
                    "the host's clock has stepped, or the broker was stopped for long; nothing expires by the \
                     new time until it is confirmed"
                );
            } else {
                tracing::info!("the broker goes by the host's clock again");
            }
        }
        if rounds_left == 0 {
            consult(&shared).await;
            let is_urgent = was_in_doubt || agreement.is_unchecked();
            rounds_left = if is_urgent {
                ROUNDS_IN_DOUBT
            } else {
                ROUNDS_CALM
            };
        }
    }
}

/// Reviews the time with the clocks of the controllers and the other members.
pub(crate) async fn consult(shared: &Shared) {
    let clock = &shared.process.clock;
    let settings = shared.settings.get();
    let members = shared.role.member().map(|it| it.other_addresses());
    let members = members.unwrap_or_default();
    clock.review(&witnesses::ask(&shared.peers.client, clock, &settings, members).await);
}

/// For the runtime table.
pub(crate) fn runtime(clock: &AgreedClock) -> Vec<(&'static str, String)> {
    let report = clock.report();
    let agreement = clock.agreement();
    let mut rows = vec![
        ("clockSkewMillis", agreement.skew_millis().to_string()),
        ("clockUnconfirmed", agreement.is_in_doubt().to_string()),
    ];
    rows.extend(report.map(|it| (ClockReport::KEY, it.to_string())));
    rows
}

pub(crate) fn metrics(clock: &AgreedClock, page: &mut Page) {
    let agreement = clock.agreement();
    page.gauge(
        "rocketmq_clock_skew_seconds",
        "How far the host's clock is ahead of the other servers' clocks, or of the broker's time after a step.",
        agreement.skew_millis() / 1000,
    );
    page.gauge(
        "rocketmq_clock_unconfirmed",
        "1 while nothing expires by the host's clock, because no other clock has confirmed it.",
        i64::from(agreement.is_in_doubt()),
    );
}
