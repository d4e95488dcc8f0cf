//! A blocking connection for what happens around a measurement: topics, groups, offsets.
//!
//! Invariant: requests are answered in any order but every one is answered, or there is an error.

use std::collections::HashMap;
use std::io::Write as _;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs as _};

use anyhow::{Context as _, Result, bail};
use bytes::{Buf as _, BytesMut};
use rmq_protocol::remoting::{Command, Serializer, Split, request_code, split_frame};

use crate::conn::FRAME_BYTES_MAX;
use crate::security::{self, Link};

/// Requests sent ahead of their answers.
const AHEAD: usize = 64;

/// See the module.
#[derive(Debug)]
pub(crate) struct Control {
    stream: Link<TcpStream>,
    unread: BytesMut,
}

/// The first address a text resolves to.
pub(crate) fn resolve(addr: &str) -> Result<SocketAddr> {
    let mut found = addr
        .to_socket_addrs()
        .with_context(|| format!("{addr} is not a valid address"))?;
    found
        .next()
        .inspect(|found| security::remember_name(*found, addr))
        .with_context(|| format!("{addr} does not resolve to any address"))
}

/// The request that creates a topic, or changes its number of queues.
pub(crate) fn create_topic(name: &str, queues: u32) -> Command {
    Command::request(request_code::UPDATE_AND_CREATE_TOPIC)
        .with_ext("topic", name.to_owned())
        .with_ext("defaultTopic", "TBW102")
        .with_ext("readQueueNums", queues.to_string())
        .with_ext("writeQueueNums", queues.to_string())
        .with_ext("perm", "6")
        .with_ext("topicFilterType", "SINGLE_TAG")
        .with_ext("topicSysFlag", "0")
        .with_ext("order", "false")
}

impl Control {
    pub(crate) fn connect(addr: SocketAddr) -> Result<Self> {
        Ok(Self {
            stream: Link::connect(addr)?,
            unread: BytesMut::new(),
        })
    }

    fn receive(&mut self) -> Result<Command> {
        let mut chunk = vec![0; 64 * 1024];
        loop {
            if let Split::Frame { frame, consumed } = split_frame(&self.unread, FRAME_BYTES_MAX)? {
                let cmd = Command::decode(frame)?;
                self.unread.advance(consumed);
                return Ok(cmd);
            }
            let received = self
                .stream
                .receive(&mut chunk)
                .context("no response from the server")?;
            self.unread.extend_from_slice(received.bytes);
        }
    }

    /// One request and its answer; an answer other than success is an error.
    pub(crate) fn call(&mut self, cmd: Command) -> Result<Command> {
        let mut answers = self.call_all(vec![cmd], |_| {})?;
        answers.pop().context("no response from the server")
    }

    /// Many requests, their answers in the same order. `each` is told how many are answered.
    pub(crate) fn call_all(
        &mut self,
        commands: Vec<Command>,
        mut each: impl FnMut(usize),
    ) -> Result<Vec<Command>> {
        let mut places = HashMap::new();
        let mut answers: Vec<Option<Command>> = vec![None; commands.len()];
        let total = commands.len();
        let (mut commands, mut answered) = (commands.into_iter().enumerate(), 0);
        while answered < total {
            let mut out = BytesMut::new();
            for (place, mut cmd) in commands.by_ref().take(AHEAD - places.len()) {
                places.insert(cmd.opaque, (place, cmd.code));
                if let Some(credentials) = security::credentials() {
                    credentials.sign(&mut cmd);
                }
                cmd.encode(Serializer::Json, &mut out);
            }
            self.stream.write_all(&out)?;
            let answer = self.receive()?;
            let Some((place, code)) = places.remove(&answer.opaque) else {
                continue;
            };
            if answer.code != 0 {
                let remark = answer.remark.as_deref().unwrap_or("no remark");
                bail!("request {code} failed with code {}: {remark}", answer.code);
            }
            if let Some(slot) = answers.get_mut(place) {
                *slot = Some(answer);
            }
            answered += 1;
            each(answered);
        }
        Ok(answers.into_iter().flatten().collect())
    }

    /// Creates topics, or changes their number of queues.
    pub(crate) fn create_topics(
        &mut self,
        names: &[String],
        queues: u32,
        each: impl FnMut(usize),
    ) -> Result<()> {
        let commands = names.iter().map(|name| create_topic(name, queues));
        self.call_all(commands.collect(), each)
            .context("cannot create topics")?;
        Ok(())
    }

    /// Creates a consumer group.
    pub(crate) fn create_group(&mut self, group: &str) -> Result<()> {
        self.create_group_with(group, &[])
    }

    /// Creates a consumer group with attributes.
    pub(crate) fn create_group_with(
        &mut self,
        group: &str,
        attributes: &[(&str, &str)],
    ) -> Result<()> {
        let attributes = attributes
            .iter()
            .map(|(key, value)| (format!("+{key}"), *value));
        let config = serde_json::json!({
            "attributes": attributes.collect::<HashMap<_, _>>(),
            "groupName": group, "consumeEnable": true, "consumeFromMinEnable": true,
            "consumeBroadcastEnable": true, "retryQueueNums": 1, "retryMaxTimes": 16,
            "brokerId": 0, "whichBrokerWhenConsumeSlowly": 1, "notifyConsumerIdsChangedEnable": true,
        });
        let code = request_code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP;
        let cmd = Command::request(code).with_body(config.to_string());
        self.call(cmd).context("cannot create the consumer group")?;
        Ok(())
    }

    /// End offsets of the queues 0 to `queues` of every topic.
    pub(crate) fn max_offsets(&mut self, topics: &[String], queues: u32) -> Result<Vec<i64>> {
        let commands = topics.iter().flat_map(|topic| {
            (0..queues).map(move |queue| {
                Command::request(request_code::GET_MAX_OFFSET)
                    .with_ext("topic", topic.clone())
                    .with_ext("queueId", queue.to_string())
                    .with_ext("committed", "true")
            })
        });
        let answers = self
            .call_all(commands.collect(), |_| {})
            .context("cannot read offsets")?;
        answers
            .iter()
            .map(|answer| {
                let offset = answer
                    .ext
                    .get("offset")
                    .context("the response has no offset")?;
                offset
                    .parse()
                    .with_context(|| format!("offset {offset} is not a number"))
            })
            .collect()
    }

    /// The sum of the end offsets of all queues.
    pub(crate) fn stored(&mut self, topics: &[String], queues: u32) -> Result<i64> {
        Ok(self.max_offsets(topics, queues)?.iter().sum())
    }
}
