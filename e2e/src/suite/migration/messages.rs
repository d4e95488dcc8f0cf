//! Single messages whose bodies name them, sent to and read from one broker of any release.

use super::remote::Remote;
use crate::requests::send_header;
use rmq_protocol::header::{PopMessage, PullMessage, SendMessageV2};
use rmq_protocol::message::Record;
use rmq_protocol::remoting::{Command, request_code as code, response_code};

pub(super) const GROUP: &str = "reader";

/// One broker.
#[derive(Clone, Copy)]
pub(super) struct Messages<'a>(pub(super) &'a Remote, pub(super) &'a str);

impl Messages<'_> {
    /// `property` is empty or `NAME=VALUE`.
    pub(super) fn send(
        self,
        (topic, queue): (&str, i32),
        body: &str,
        property: &str,
    ) -> anyhow::Result<Command> {
        let text = format!("UNIQ_KEY={body}\u{2}{property}").replace('=', "\u{1}");
        let header = SendMessageV2 {
            properties: Some(text.into()),
            ..send_header(topic, queue)
        };
        let request = Command::request(code::SEND_MESSAGE_V2).with_header(&header);
        self.0.call(self.1, request.with_body(body.to_owned()))
    }

    /// All of a queue that begins at 0.
    pub(super) fn read(self, topic: &str, queue: i32) -> anyhow::Result<Vec<String>> {
        let mut all = Vec::new();
        loop {
            let header = PullMessage::of_all(GROUP, topic, queue, all.len() as i64, 32);
            let more = self.bodies(Command::request(code::PULL_MESSAGE).with_header(&header))?;
            if more.is_empty() {
                return Ok(all);
            }
            all.extend(more);
        }
    }

    /// At most one message, which is never acknowledged.
    pub(super) fn pop(
        self,
        topic: &str,
        invisible_time: i64,
        order: bool,
    ) -> anyhow::Result<Option<String>> {
        let header = PopMessage {
            consumer_group: GROUP.into(),
            topic: topic.into(),
            queue_id: -1,
            max_msg_nums: 1,
            invisible_time,
            poll_time: 0,
            // Java refuses a pop that is half a second old.
            born_time: jiff::Timestamp::now().as_millisecond() + 60_000,
            init_mode: 0,
            exp_type: None,
            exp: None,
            order,
            attempt_id: None,
        };
        Ok(self
            .bodies(Command::request(code::POP_MESSAGE).with_header(&header))?
            .pop())
    }

    fn bodies(self, request: Command) -> anyhow::Result<Vec<String>> {
        let response = self.0.exchange(self.1, request)?;
        let expected = [
            response_code::SUCCESS,
            response_code::PULL_NOT_FOUND,
            response_code::POLLING_TIMEOUT,
        ];
        anyhow::ensure!(
            expected.contains(&response.code),
            "a read failed: {response:?}"
        );
        let (mut rest, mut bodies) = (&response.body[..], Vec::new());
        while !rest.is_empty() {
            let (record, length) = Record::decode(rest)?;
            bodies.push(String::from_utf8_lossy(record.body).into_owned());
            rest = &rest[length..];
        }
        Ok(bodies)
    }
}
