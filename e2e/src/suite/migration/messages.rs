//! Single messages whose bodies name them, sent to and read from one broker of any release.

use super::remote::Remote;
use crate::client::records;
use crate::requests::{self, now, pop_header, send_header};
use rmq_protocol::header::{PopMessage, SendMessageV2};
use rmq_protocol::remoting::{Command, response_code};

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
        self.0
            .call(self.1, requests::send(&header, body.to_owned()))
    }

    /// All of a queue that begins at 0.
    pub(super) fn read(self, topic: &str, queue: i32) -> anyhow::Result<Vec<String>> {
        let mut all = Vec::new();
        loop {
            let more = self.bodies(requests::pull(GROUP, topic, queue, all.len() as i64, 32))?;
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
            max_msg_nums: 1,
            // Java refuses a pop that is half a second old.
            born_time: now() + 60_000,
            order,
            ..pop_header(GROUP, topic, invisible_time)
        };
        Ok(self.bodies(requests::pop(&header))?.pop())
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
        let records = records(&response.body)?.into_iter();
        Ok(records
            .map(|it| String::from_utf8_lossy(it.body).into_owned())
            .collect())
    }
}
