//! The task that writes the queue of traces to the masters, in turn.
//!
//! **Invariant:** one request is under way at a time, and its outcome changes nothing about where clients' messages go.
//! A master creates the trace topic for its first trace, so every group and every new master can take one.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use rmq_net::Asker;
use rmq_protocol::header::SendMessageV2;
use rmq_protocol::message::trace::PROXY_GROUP;
use rmq_protocol::remoting::{Command, request_code};
use rmq_types::system::TRACE_TOPIC;
use tokio::time::{sleep, timeout};

use super::Loss;
use crate::backend::{SILENT_FOR, request};
use crate::proto::v2::Code;
use crate::rpc::Proxy;
use crate::rules::refusal::Refusal;
use crate::rules::trace_queue::Packet;

/// How long a record waits for others.
const LINGER: Duration = Duration::from_millis(500);
/// The pause after no master took a request.
const AGAIN: Duration = Duration::from_millis(500);
/// Enough to outlast a failover.
const ROUNDS_MAX: u32 = 120;
/// How long a stop waits for traces.
const STOP_WITHIN: Duration = Duration::from_secs(2);

/// Runs until the traces are closed and written.
pub(crate) async fn write(proxy: Arc<Proxy>) {
    let mut closed = proxy.traces.closed.subscribe();
    let late = async {
        let _ = closed.wait_for(|it| *it).await;
        sleep(STOP_WITHIN).await;
    };
    let mut writer = Writer {
        proxy: &proxy,
        failing: Asker::new(SILENT_FOR),
        turn: 0,
        is_dropping: false,
    };
    tokio::select! {
        () = writer.run() => {}
        () = late => tracing::warn!("no master took the last traces before the stop, so they are lost"),
    }
}

struct Writer<'a> {
    proxy: &'a Proxy,
    /// The masters that did not take a request lately.
    failing: Asker,
    turn: usize,
    is_dropping: bool,
}

impl Writer<'_> {
    async fn run(&mut self) {
        let traces = &self.proxy.traces;
        let mut closed = traces.closed.subscribe();
        loop {
            let due = async {
                traces.begun.notified().await;
                let _ = timeout(LINGER, traces.filled.notified()).await;
            };
            let is_last = tokio::select! {
                biased;
                _ = closed.wait_for(|it| *it) => true,
                () = due => false,
            };
            let taken = traces.queue.lock().take();
            for packet in taken.into_packets() {
                self.write(packet).await;
            }
            if is_last {
                return;
            }
        }
    }

    async fn write(&mut self, packet: Packet) {
        let traces = &self.proxy.traces;
        let command = self.command(packet.body.into());
        let mut outcome = self.offer(&command).await;
        for _ in 1..ROUNDS_MAX {
            if !outcome.as_ref().is_err_and(may_pass) {
                break;
            }
            sleep(AGAIN).await;
            outcome = self.offer(&command).await;
        }
        let was_dropping = std::mem::replace(&mut self.is_dropping, outcome.is_err());
        let Err(refusal) = outcome else {
            traces.written.fetch_add(packet.records, Ordering::Relaxed);
            return;
        };
        if may_pass(&refusal) {
            traces.lose(Loss::Unavailable, packet.records);
        } else {
            traces.lose(Loss::Refused, packet.records);
        }
        if !was_dropping {
            tracing::warn!(
                %refusal,
                "dropping traces until a master takes them; Java brokers need traceTopicEnable=true"
            );
        }
    }

    fn command(&self, body: Bytes) -> Command {
        let header = SendMessageV2 {
            producer_group: PROXY_GROUP.into(),
            topic: TRACE_TOPIC.into(),
            // It is no template, so a broker that does not know this request creates no ordinary topic.
            default_topic: TRACE_TOPIC.into(),
            default_topic_queue_nums: 1,
            queue_id: 0,
            sys_flag: 0,
            born_timestamp: self.proxy.now().millis(),
            flag: 0,
            properties: Some("".into()),
            reconsume_times: Some(0),
            unit_mode: false,
            max_reconsume_times: None,
            batch: true,
            broker_name: None,
        };
        request(request_code::SEND_BATCH_MESSAGE, &header).with_body(body)
    }

    /// Tries one master after the other. A failure that may pass counts over one that will not.
    async fn offer(&mut self, command: &Command) -> Result<(), Refusal> {
        let cluster = &self.proxy.cluster;
        let mut masters = cluster.masters().await?.to_vec();
        self.turn = self.turn.wrapping_add(1);
        let first = self.turn % masters.len().max(1);
        masters.rotate_left(first);
        // A group that is closed to sends is about to be removed, and its traces with it.
        let route = cluster.route(TRACE_TOPIC).await.ok();
        masters.sort_by_cached_key(|addr| {
            let is_closed = route.as_ref().is_some_and(|it| it.is_closed(addr));
            (self.failing.is_silent(addr), is_closed)
        });
        let mut failure = None;
        for addr in &masters {
            let Err(refusal) = cluster.ask(addr, command.clone()).await else {
                return Ok(());
            };
            self.failing.note_silence(addr);
            if may_pass(&refusal) {
                cluster.doubt_masters();
                failure = Some(refusal);
            } else {
                failure.get_or_insert(refusal);
            }
        }
        Err(failure.unwrap_or_else(Refusal::no_master))
    }
}

fn may_pass(refusal: &Refusal) -> bool {
    matches!(
        refusal.code,
        Code::InternalServerError
            | Code::ProxyTimeout
            | Code::TooManyRequests
            | Code::HaNotAvailable
    )
}
