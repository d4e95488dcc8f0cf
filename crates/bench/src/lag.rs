//! How far a master's replicas are behind while it takes messages.
//!
//! Invariant: what is shown is the master's own count, asked for again and again during the run; a
//! broker without replicas gives nothing, not zeros.

use std::net::SocketAddr;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

use hdrhistogram::Histogram;
use rmq_protocol::body::KvTable;
use rmq_protocol::remoting::{Command, request_code};
use serde::Serialize;

use crate::control::Control;

/// Time between two questions: few enough to cost the broker nothing.
const EVERY: Duration = Duration::from_millis(20);
/// Longest lag that is told apart.
const MILLIS_MAX: u64 = 3_600_000;

/// For how long the replica that was furthest behind lacked something, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct ReplicaLag {
    /// Looks.
    pub looks: u64,
    /// In half of the looks it was at most this.
    pub p50_millis: u64,
    /// 99 %.
    pub p99_millis: u64,
    /// The longest.
    pub max_millis: u64,
}

/// A thread that asks a broker until it is told to stop.
#[derive(Debug)]
pub(crate) struct LagWatch {
    stop: SyncSender<()>,
    thread: JoinHandle<Histogram<u64>>,
}

impl LagWatch {
    /// Begins to ask; `None` where no replica follows.
    pub(crate) fn start(addr: SocketAddr) -> Option<Self> {
        let mut control = Control::connect(addr).ok()?;
        let mut seen = Histogram::new_with_bounds(1, MILLIS_MAX, 3).ok()?;
        ask(&mut control)?;
        let (stop, stopped) = sync_channel(1);
        let thread = std::thread::spawn(move || {
            while stopped.recv_timeout(EVERY) == Err(RecvTimeoutError::Timeout) {
                let Some(millis) = ask(&mut control) else {
                    break;
                };
                seen.saturating_record(millis);
            }
            seen
        });
        Some(Self { stop, thread })
    }

    /// Ends it; `None` if it never saw anything.
    pub(crate) fn finish(self) -> Option<ReplicaLag> {
        drop(self.stop);
        let seen = self.thread.join().ok()?;
        (!seen.is_empty()).then(|| ReplicaLag {
            looks: seen.len(),
            p50_millis: seen.value_at_quantile(0.5),
            p99_millis: seen.value_at_quantile(0.99),
            max_millis: seen.max(),
        })
    }
}

fn ask(control: &mut Control) -> Option<u64> {
    let answer = control.call(Command::request(request_code::GET_BROKER_RUNTIME_INFO));
    longest(&KvTable::from_json(&answer.ok()?.body).ok()?)
}

/// The lag of the slowest replica, in milliseconds.
fn longest(info: &KvTable) -> Option<u64> {
    let replicas = rmq_admin::BrokerRuntime::from(info).replicas.into_values();
    replicas
        .filter_map(|lag| lag.lag_millis.try_into().ok())
        .max()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info(lines: &[(&str, &str)]) -> KvTable {
        let line = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        KvTable {
            table: lines.iter().map(line).collect(),
        }
    }

    #[test]
    fn the_replica_furthest_behind_counts() {
        let both = info(&[
            ("replicaLag_2", "4096,3,true"),
            ("replicaLag_3", "0,0,true"),
            ("runtime", "1,99,2"),
        ]);
        assert_eq!(longest(&both), Some(3));
    }

    #[test]
    fn a_broker_without_replicas_has_no_lag() {
        assert_eq!(longest(&info(&[("runtime", "1,99,2")])), None);
    }
}
