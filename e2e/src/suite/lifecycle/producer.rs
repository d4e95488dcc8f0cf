//! Sends of every kind.
//!
//! **Invariant:** nothing is sent twice, and the model hears of a message once it is acknowledged. A body is the
//! message's number.

use super::clients::{Clients, Routes};
use super::model::{Fate, Model, Queue, Source, Stage};
use super::step::{Consumer, Kind};
use crate::client::Receipt;
use crate::requests::{self, Batch, commit_header, send_header};
use anyhow::Context as _;
use rmq_protocol::header::SendMessageV2;
use rmq_protocol::message::sys_flag;
use rmq_protocol::order::STAMP;
use rmq_protocol::remoting::Command;
use std::ops::RangeFrom;

/// How long timers and unacknowledged pops wait: long enough for the next change to meet them.
pub(super) const WAIT_MILLIS: i64 = 2000;
const DELAY_LEVEL: i32 = 2;
const NO_MORE_RETRIES: i32 = -1;
/// Messages of a batch, and of one key.
const SEVERAL: usize = 2;
const PRODUCERS: &str = "producers";

impl Clients {
    pub(super) fn send(
        &self,
        (queue, master): (Queue, &str),
        kind: Kind,
        numbers: &mut RangeFrom<u64>,
        model: &mut Model,
    ) -> anyhow::Result<()> {
        let is_several = matches!(kind, Kind::Batch | Kind::Ordered | Kind::Lite);
        let numbers: Vec<u64> = numbers.take(if is_several { SEVERAL } else { 1 }).collect();
        // Stamped as by a proxy, which spares the life the pause of remoting producers.
        let order = (model.shape.keeps_order).then(|| self.order(master, queue.source.name()));
        let version = order.transpose()?.map(|it| it.version);
        let store = |send: Command| match version {
            Some(version) => self.store(master, send.with_ext(STAMP, version.to_string())),
            None => self.store(master, send),
        };
        if kind == Kind::Batch {
            let first = store(batch_of(queue, &numbers))?.queue_offset;
            for (number, offset) in numbers.into_iter().zip(first..) {
                model.acknowledge(number, queue, Stage::At(offset));
            }
            return Ok(());
        }
        for number in numbers {
            let receipt = store(single(queue, kind, number))?;
            let stage = match kind {
                Kind::Delayed | Kind::Timer => Stage::Due,
                Kind::Transactional => Stage::Open(receipt),
                _ => Stage::At(receipt.queue_offset),
            };
            model.acknowledge(number, queue, stage);
            let (source, delay_level) = match kind {
                Kind::Retried => (Source::Retries, DELAY_LEVEL),
                Kind::Dead => (Source::DeadLetters, NO_MORE_RETRIES),
                Kind::Lite => {
                    model.acknowledge(
                        number,
                        Queue {
                            source: Source::Lite,
                            ..queue
                        },
                        Stage::Stored,
                    );
                    continue;
                }
                _ => continue,
            };
            let group = Consumer::Pullers.name();
            let send_back = requests::send_back(
                group,
                queue.source.name(),
                receipt.log_offset,
                delay_level,
                None,
            );
            self.ask(master, send_back, &[])?;
            model.acknowledge(
                number,
                Queue {
                    source,
                    id: 0,
                    ..queue
                },
                Stage::Due,
            );
        }
        Ok(())
    }

    fn store(&self, master: &str, send: Command) -> anyhow::Result<Receipt> {
        Receipt::of(&self.ask(master, send, &[])?)
    }

    /// Commits the open transactions, with the offsets that their sends returned.
    pub(super) fn commit_transactions(
        &self,
        routes: &Routes,
        model: &mut Model,
    ) -> anyhow::Result<()> {
        for message in &mut model.messages {
            let Stage::Open(receipt) = message.stage else {
                continue;
            };
            if message.is_away || message.fate >= Fate::Released {
                continue;
            }
            let unique_id = format!("{:032X}", message.number);
            let header = commit_header(message.queue.source.name(), PRODUCERS, receipt, unique_id);
            let master = routes.get(&Queue {
                id: 0,
                ..message.queue
            });
            let master =
                master.with_context(|| format!("no route has the queue of {message:?}"))?;
            self.ask(master, requests::end_transaction(&header), &[])?;
            message.stage = Stage::Due;
        }
        Ok(())
    }
}

fn single(queue: Queue, kind: Kind, number: u64) -> Command {
    let more = match kind {
        Kind::Ordered => format!("__SHARDINGKEY\x01key-{}\x02", queue.id),
        Kind::Delayed => format!("DELAY\x01{DELAY_LEVEL}\x02"),
        Kind::Timer => format!("TIMER_DELAY_MS\x01{WAIT_MILLIS}\x02"),
        Kind::Transactional => format!("TRAN_MSG\x01true\x02PGROUP\x01{PRODUCERS}\x02"),
        Kind::Lite => format!("__LITE_TOPIC\x01{}\x02", queue.lite_name()),
        _ => String::new(),
    };
    let header = SendMessageV2 {
        producer_group: PRODUCERS.into(),
        sys_flag: if kind == Kind::Transactional {
            sys_flag::TRANSACTION_PREPARED
        } else {
            0
        },
        properties: Some(format!("UNIQ_KEY\x01{number:032X}\x02{more}").into()),
        ..send_header(queue.source.name(), queue.id.into())
    };
    requests::send(&header, number.to_string())
}

fn batch_of(queue: Queue, numbers: &[u64]) -> Command {
    let mut batch = Batch::default();
    for body in numbers.iter().map(u64::to_string) {
        batch.add(body.as_bytes(), b"");
    }
    batch.send(send_header(queue.source.name(), queue.id.into()))
}
