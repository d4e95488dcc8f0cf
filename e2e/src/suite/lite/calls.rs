//! Single requests about lite topics.
//!
//! **Invariant:** a read is served by the member that gets it, so it shows what that member holds.

use crate::client::{NOTHING_PULLED, field, records};
use crate::poll::until_done;
use crate::requests::{self, lite_header};
use crate::suite::fixtures::group::Group;
use crate::suite::fixtures::wire::{body, number_of};
use anyhow::Context as _;
use rmq_protocol::header::DIRECT_FIELD;
use rmq_protocol::message::properties::{self, names};
use rmq_protocol::remoting::{Command, response_code};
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
        self.runtime.block_on(self.wire.caller.ask(broker, request))
    }

    /// A member that is not the master forwards this.
    pub(super) fn send_lite(
        &self,
        broker: &str,
        lite: Lite<'_>,
        number: u64,
    ) -> anyhow::Result<()> {
        let request = requests::send(&lite_header(lite.parent, 0, lite.name), body(number));
        self.ask(broker, request).map(drop)
    }

    /// Every message that a member has in a lite topic.
    pub(super) fn read_lite(&self, broker: &str, lite: Lite<'_>) -> anyhow::Result<Vec<Entry>> {
        let (queue, mut entries, mut next) = (lite.queue(), Vec::new(), 0);
        loop {
            let pull = requests::pull("TOOLS_CONSUMER", &queue, 0, next, PULL_MESSAGES);
            let response = self.ask_member(broker, pull, &NOTHING_PULLED)?;
            if response.code == response_code::SUCCESS {
                entries.extend(entries_of(&response.body)?);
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
        let query = requests::query_offset(lite.parent, &lite.queue(), 0, Some(false));
        // A replica that has none names its master instead.
        let none = [
            response_code::QUERY_NOT_FOUND,
            response_code::SERVICE_NOT_AVAILABLE,
        ];
        let response = self.ask_member(broker, query, &none)?;
        match response.code {
            response_code::SUCCESS => field(&response, "offset"),
            _ => Ok(0),
        }
    }

    pub(super) fn commit_lite(
        &self,
        broker: &str,
        lite: Lite<'_>,
        offset: i64,
    ) -> anyhow::Result<()> {
        let request = requests::commit_offset(lite.parent, &lite.queue(), 0, offset);
        self.ask(broker, request).map(drop)
    }

    fn ask_member(&self, broker: &str, request: Command, also: &[i32]) -> anyhow::Result<Command> {
        let request = request.with_ext(DIRECT_FIELD, "true");
        self.runtime
            .block_on(self.wire.caller.ask_allowing(broker, request, also))
    }
}

/// The records of a response, each at the offset that it has in its lite topic.
pub(super) fn entries_of(body: &[u8]) -> anyhow::Result<Vec<Entry>> {
    let mut entries = Vec::new();
    for record in records(body)? {
        let offset = properties::get_str(record.properties, names::INNER_MULTI_QUEUE_OFFSET);
        entries.push(Entry {
            offset: offset
                .context("a record has no offset in its lite topic")?
                .parse()?,
            number: number_of(record.body).filter(|_| record.verify_body().is_ok()),
        });
    }
    Ok(entries)
}
