//! What the fake brokers know of the lite subscriptions of one client.

use std::collections::{BTreeMap, BTreeSet};

use rmq_protocol::body::{LiteAction, LiteClientInfo, LiteSubscription, LiteSubscriptionCtl};
use rmq_protocol::header::{
    DecodeHeader as _, GetLiteClientInfo, PopLiteMessage, PopLiteMessageResponse,
};
use rmq_protocol::remoting::{Command, request_code as req, response_code as resp};
use rmq_types::light;
use rmq_types::pop::ORDER_REVIVE_QUEUE;

use super::State;

#[derive(Debug, Default)]
pub(crate) struct Brokers {
    /// By address: the set, and whether it is complete.
    pub sets: BTreeMap<String, (BTreeSet<String>, bool)>,
    pub changes: Vec<LiteSubscription>,
    /// The response to the next change, in place of success.
    pub code: Option<i32>,
    /// How often a whole set was read.
    pub reads: usize,
    /// The lite topics of acks and of changes of invisible time.
    pub settled: Vec<String>,
    /// No message is in flight any more.
    pub is_acked: bool,
}

pub(crate) fn answer(state: &mut State, addr: &str, cmd: &Command, now: i64) -> Command {
    let brokers = &mut state.lite;
    let (set, is_complete) = brokers.sets.entry(addr.to_owned()).or_default();
    match cmd.code {
        req::LITE_SUBSCRIPTION_CTL => {
            if let Some(code) = brokers.code.take() {
                return Command::response(0, code);
            }
            for change in LiteSubscriptionCtl::from_json(&cmd.body)
                .unwrap()
                .subscription_set
            {
                let names = change.lite_topic_set.clone();
                match change.action {
                    LiteAction::PartialAdd => set.extend(names),
                    LiteAction::PartialRemove => set.retain(|it| !names.contains(it)),
                    LiteAction::CompleteAdd => (*set, *is_complete) = (names, true),
                    LiteAction::CompleteRemove => (*set, *is_complete) = Default::default(),
                }
                brokers.changes.push(change);
            }
            Command::success(0)
        }
        req::GET_LITE_CLIENT_INFO => {
            let header = GetLiteClientInfo::decode(&cmd.ext).unwrap();
            brokers.reads += usize::from(header.max_count == i32::MAX);
            let names = set.iter().take(header.max_count as usize);
            let info = LiteClientInfo {
                lite_topic_count: set.len() as i32,
                lite_topic_set: names.map(|it| light::lite_queue("t", it)).collect(),
                ..LiteClientInfo::default()
            };
            let answer = Command::success(0).with_body(info.to_json());
            answer.with_ext("complete", is_complete.to_string())
        }
        _ => {
            let header = PopLiteMessage::decode(&cmd.ext).unwrap();
            if header.can_resubscribe && !*is_complete {
                return Command::response(0, resp::SUBSCRIPTION_NOT_EXIST);
            }
            let body: Vec<u8> = state.waiting.drain(..).flatten().collect();
            if body.is_empty() {
                return Command::response(0, resp::POLLING_TIMEOUT);
            }
            let answer = PopLiteMessageResponse {
                pop_time: now,
                invisible_time: header.invisible_time,
                revive_qid: ORDER_REVIVE_QUEUE,
                order_count_info: state.order_counts.clone().map(Into::into),
            };
            Command::success(0).with_header(&answer).with_body(body)
        }
    }
}
