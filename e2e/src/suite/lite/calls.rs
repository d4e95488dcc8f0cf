//! Single requests about lite topics.
//!
//! **Invariant:** a read is served by the member that gets it, so it shows what that member holds.

use crate::poll::until_done;
use crate::requests::lite_header;
use crate::suite::fixtures::group::Group;
use crate::suite::fixtures::wire::{body, field, number_of};
use anyhow::Context as _;
use rmq_protocol::header::{DIRECT_FIELD, PullMessage, QueryConsumerOffset, UpdateConsumerOffset};
use rmq_protocol::message::Record;
use rmq_protocol::message::properties::{self, names};
use rmq_protocol::remoting::{Command, request_code, response_code};
use rmq_types::light;
use std::time::Duration;

/// The longest wait for something that must happen.
pub(super) const LIMIT: Duration = Duration::from_secs(45);
const PULL_MESSAGES: i32 = 256;

/// A lite topic. Its parent has one consumer group, of the same name.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lite<'a> {
    pub(super) parent: &'a str,
    pub(super) name: &'a str,
}

/// A message of a lite topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) offset: i64,
    /// None if the body is damaged or not one of the load's.
    pub(super) number: Option<u64>,
}

impl Lite<'_> {
    fn queue(self) -> String {
        light::lite_queue(self.parent, self.name)
    }
}

impl Group {
    /// Creates a parent with four queues and more options of `topic create`, and its consumer group.
    pub(super) fn create_parent(&self, parent: &str, more: &[&str]) -> anyhow::Result<()> {
        let topic = [&["topic", "create", parent, "-q", "4", "--lite"], more].concat();
        let group = ["group", "create", parent, "--lite-parent", parent];
        for line in [&topic[..], &group] {
            until_done(LIMIT, "the parent and its group", || self.admin_verb(line))?;
        }
        Ok(())
    }

    /// Fails unless the response is a success.
    pub(super) fn ask(&self, broker: &str, request: Command) -> anyhow::Result<Command> {
        let asked = request.code;
        let response = self.runtime.block_on(self.wire.call(broker, request))?;
        anyhow::ensure!(
            response.code == response_code::SUCCESS,
            "{broker} responded to request {asked} with code {}: {}",
            response.code,
            response.remark.unwrap_or_default()
        );
        Ok(response)
    }

    /// A member that is not the master forwards this.
    pub(super) fn send_lite(
        &self,
        broker: &str,
        lite: Lite<'_>,
        number: u64,
    ) -> anyhow::Result<()> {
        let request = Command::request(request_code::SEND_MESSAGE_V2)
            .with_header(&lite_header(lite.parent, 0, lite.name))
            .with_body(body(number));
        self.ask(broker, request).map(drop)
    }

    /// Every message that a member has in a lite topic.
    pub(super) fn read_lite(&self, broker: &str, lite: Lite<'_>) -> anyhow::Result<Vec<Entry>> {
        let (queue, mut entries, mut next) = (lite.queue(), Vec::new(), 0);
        loop {
            let header = PullMessage::of_all("TOOLS_CONSUMER", &queue, 0, next, PULL_MESSAGES);
            let response = self.ask_member(
                broker,
                Command::request(request_code::PULL_MESSAGE).with_header(&header),
            )?;
            match response.code {
                response_code::SUCCESS => entries.extend(entries_of(&response.body)?),
                response_code::PULL_NOT_FOUND
                | response_code::PULL_RETRY_IMMEDIATELY
                | response_code::PULL_OFFSET_MOVED => {}
                code => anyhow::bail!(
                    "{broker} refused a pull of {queue} with code {code}: {:?}",
                    response.remark
                ),
            }
            let named: i64 = field(&response, "nextBeginOffset")?;
            if named <= next || named >= field::<i64>(&response, "maxOffset")? {
                return Ok(entries);
            }
            next = named;
        }
    }

    /// The offset of the parent's group as a member has it, or 0 without one.
    pub(super) fn lite_offset(&self, broker: &str, lite: Lite<'_>) -> anyhow::Result<i64> {
        let header = QueryConsumerOffset {
            consumer_group: lite.parent.into(),
            topic: lite.queue().into(),
            queue_id: 0,
            set_zero_if_not_found: Some(false),
        };
        let request = Command::request(request_code::QUERY_CONSUMER_OFFSET).with_header(&header);
        let response = self.ask_member(broker, request)?;
        match response.code {
            response_code::SUCCESS => field(&response, "offset"),
            // A replica that has none names its master instead.
            response_code::QUERY_NOT_FOUND | response_code::SERVICE_NOT_AVAILABLE => Ok(0),
            code => anyhow::bail!(
                "{broker} refused a query of an offset with code {code}: {:?}",
                response.remark
            ),
        }
    }

    pub(super) fn commit_lite(
        &self,
        broker: &str,
        lite: Lite<'_>,
        offset: i64,
    ) -> anyhow::Result<()> {
        let header = UpdateConsumerOffset {
            consumer_group: lite.parent.into(),
            topic: lite.queue().into(),
            queue_id: 0,
            commit_offset: offset,
        };
        let request = Command::request(request_code::UPDATE_CONSUMER_OFFSET).with_header(&header);
        self.ask(broker, request).map(drop)
    }

    fn ask_member(&self, broker: &str, request: Command) -> anyhow::Result<Command> {
        let request = request.with_ext(DIRECT_FIELD, "true");
        self.runtime.block_on(self.wire.call(broker, request))
    }
}

/// The records of a response, each at the offset that it has in its lite topic.
pub(super) fn entries_of(mut rest: &[u8]) -> anyhow::Result<Vec<Entry>> {
    let mut entries = Vec::new();
    while !rest.is_empty() {
        let (record, length) = Record::decode(rest)?;
        let offset = properties::get_str(record.properties, names::INNER_MULTI_QUEUE_OFFSET);
        entries.push(Entry {
            offset: offset
                .context("a record has no offset in its lite topic")?
                .parse()?,
            number: number_of(record.body).filter(|_| record.verify_body().is_ok()),
        });
        rest = &rest[length..];
    }
    Ok(entries)
}
