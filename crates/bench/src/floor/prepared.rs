//! What the floor has ready, so that a pull or a route query costs only a copy.
//!
//! Invariant: the records are valid, all alike, and fill as much memory as the log, so that no cache holds them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;

use anyhow::Result;
use bytes::BytesMut;
use rmq_protocol::body::{BrokerData, QueueData, TopicRouteData};
use rmq_protocol::message::{BatchItem, Record, body_crc};
use rmq_protocol::remoting::response_code::SUCCESS;

use super::queue::pull_response;

const PROPERTIES: &[u8] =
    b"UNIQ_KEY\x017F00000100010000000000000000ABCD\x02WAIT\x01true\x02TAGS\x01TagA\x02";

/// A queue without an end, which repeats its records.
pub(super) struct Backlog {
    record_bytes: usize,
    records: Vec<u8>,
}

impl Backlog {
    pub(super) fn new(host: SocketAddr, body_bytes: usize, area: usize) -> Result<Self> {
        let body = vec![b'f'; body_bytes];
        let message = BatchItem {
            flag: 0,
            body: &body,
            properties: PROPERTIES,
        };
        let record = record("bench", &message, host);
        let mut one = vec![0; record.encoded_len()];
        record.encode_into(&mut one)?;
        Ok(Self {
            record_bytes: one.len(),
            records: one.repeat((area / one.len()).max(1)),
        })
    }

    /// Responds to a pull of these offsets, with fewer records at the end of a lap.
    pub(super) fn respond(&self, opaque: i32, wanted: &Range<usize>, out: &mut BytesMut) {
        let lap = self.records.len() / self.record_bytes;
        let first = wanted.start % lap;
        let count = wanted.len().min(lap - first);
        let records = &self.records[first * self.record_bytes..][..count * self.record_bytes];
        let next = wanted.start + count;
        pull_response(out, opaque, SUCCESS, 0..next, next).finish(None, [records]);
    }
}

/// A message as the first record of queue 0.
pub(super) fn record<'a>(topic: &'a str, message: &BatchItem<'a>, host: SocketAddr) -> Record<'a> {
    Record {
        body_crc: body_crc(message.body),
        queue_id: 0,
        flag: message.flag,
        queue_offset: 0,
        physical_offset: 0,
        sys_flag: 0,
        born_at: 0,
        born_host: host,
        stored_at: 0,
        store_host: host,
        reconsume_times: 0,
        prepared_transaction_offset: 0,
        body: message.body,
        topic,
        properties: message.properties,
    }
}

/// The route of a topic with so many queues on the broker at `addr`.
pub(super) fn route(addr: SocketAddr, queues: i32) -> Vec<u8> {
    let route = TopicRouteData {
        broker_datas: vec![BrokerData {
            broker_addrs: BTreeMap::from([(0, addr.to_string())]),
            broker_name: "bench-broker".to_owned(),
            cluster: "bench-cluster".to_owned(),
            ..BrokerData::default()
        }],
        queue_datas: vec![QueueData {
            broker_name: "bench-broker".to_owned(),
            perm: 6,
            read_queue_nums: queues,
            write_queue_nums: queues,
            ..QueueData::default()
        }],
        ..TopicRouteData::default()
    };
    route.to_json()
}
