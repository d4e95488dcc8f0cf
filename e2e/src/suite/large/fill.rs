//! Makes a group large and old.
//!
//! **Invariant:** the brokers write everything themselves, on requests that clients make. Only the modification time
//! of the first log files is set from outside.

use super::link::Frame;
use super::requests::{PAST, PAST_QUEUES, commit, commits, frames, messages, names};
use super::size::{self, POP_GROUP, POPS_OF_A_QUEUE, QUEUE_END, QUEUES, TIMER_TOPIC, queues_of};
use super::{LIMIT, LOG_FILE_BYTES, Large, stage};
use crate::poll::until_every;
use crate::requests::{self, Batch, pop_header, send, send_header};
use crate::suite::archive::retention::aging::backdate;
use anyhow::Context as _;
use rmq_protocol::header::{CloneGroupOffset, PopMessage, SendMessageV2};
use rmq_protocol::remoting::{Command, request_code as code};
use std::ops::Range;
use std::time::Duration;

const PAST_GROUPS: u32 = 256;
/// A master logs the offsets that have moved this often.
const CHANGE_INTERVAL: Duration = Duration::from_millis(100);
const BALLAST_BYTES: usize = 1 << 20;
const POP_MESSAGES: u32 = 25;
/// No pop or timer falls due during a run.
const FAR_SECONDS: i64 = 6 * 3600;

impl Large {
    pub(super) fn populate(&self) -> anyhow::Result<()> {
        let size = self.size;
        stage("topics and groups", || {
            names(size)
                .into_iter()
                .try_for_each(|it| self.request([it]))
        })?;
        stage("a message in every queue", || {
            self.request(messages(size.topics().chain(size.quiet_topics()), 0))
        })?;
        let first_kept = self.fill_log_file()?;
        stage("a second message in every queue", || {
            self.request(messages(size.topics(), 1))
        })?;
        stage("subscriptions", || {
            self.commit_all(0..size.clients(), QUEUE_END)?;
            self.commit_all(size.offline_groups(), QUEUE_END - 1)
        })?;
        if self.is_java {
            return Ok(());
        }
        stage("expiry", || self.expire(first_kept))?;
        stage("pops", || self.pop())?;
        stage("past offset changes", || self.change_offsets())?;
        stage("timers", || self.set_timers())
    }

    /// Moves these groups to one offset in all their queues.
    pub(super) fn commit_all(&self, groups: Range<u32>, offset: i64) -> anyhow::Result<()> {
        self.request(commits(self.size, groups, offset))
    }

    /// One subscription moves, and if `is_first`, another group makes its first commit in that topic.
    pub fn move_offset(&self, step: u32, is_first: bool) -> anyhow::Result<()> {
        let topic = size::topic(0);
        let mover = size::group(self.size.clients());
        let moved = commit(&mover, &topic, 0, QUEUE_END - i64::from(step % 2));
        let first = is_first.then(|| commit(&format!("new-{step}"), &topic, 0, QUEUE_END));
        if is_first {
            self.request([requests::create_group(&format!("new-{step}"))])?;
        }
        self.request(first.into_iter().chain([moved]))
    }

    /// The offset at which the master's log ends.
    pub fn log_end(&self) -> anyhow::Result<i64> {
        let group = &self.trio.group;
        let runtime = group
            .runtime
            .block_on(group.admin.runtime(&self.trio.master()?))?;
        runtime.log_end.context("the master has no log")
    }

    /// Returns where the next file begins.
    fn fill_log_file(&self) -> anyhow::Result<i64> {
        let end = self.log_end()?;
        let next = (end / LOG_FILE_BYTES + 1) * LOG_FILE_BYTES;
        for _ in (end..next).step_by(BALLAST_BYTES) {
            self.request([send(&send_header(PAST, 0), vec![0; BALLAST_BYTES])])?;
        }
        Ok(next)
    }

    fn expire(&self, first_kept: i64) -> anyhow::Result<()> {
        let group = &self.trio.group;
        for member in self.members() {
            until_every(Duration::from_secs(1), LIMIT, "expired log files", || {
                backdate(&group.cluster.data_of(&member), first_kept as u64)?;
                // The broker first writes a file for every queue, which outlasts an ordinary call.
                let delete = [Command::request(code::DELETE_EXPIRED_COMMITLOG)];
                self.call_all(&member, frames(delete, self.administrator), |_| Ok(()))?;
                let runtime = group.runtime.block_on(group.admin.runtime(&member))?;
                Ok(runtime.log_start == Some(first_kept))
            })?;
        }
        Ok(())
    }

    /// The log gets all of a group's offsets in a topic when one of them moves, so a wide topic needs few commits.
    fn change_offsets(&self) -> anyhow::Result<()> {
        let groups: Vec<_> = (0..self.size.groups().min(PAST_GROUPS))
            .map(size::group)
            .collect();
        let wanted = self.log_end()? + self.size.offset_change_bytes();
        let mut offset = 1_000_000_000;
        self.request((0..PAST_QUEUES).map(|queue| commit(&groups[0], PAST, queue, offset)))?;
        self.request(groups[1..].iter().map(|group| {
            Command::request(code::CLONE_GROUP_OFFSET).with_header(&CloneGroupOffset {
                src_group: groups[0].as_str().into(),
                dest_group: group.into(),
                topic: Some(PAST.into()),
                offline: true,
            })
        }))?;
        until_every(CHANGE_INTERVAL, 2 * LIMIT, "enough offset changes", || {
            offset += 1;
            self.request(groups.iter().map(|group| commit(group, PAST, 0, offset)))?;
            Ok(self.log_end()? >= wanted)
        })?;
        self.request([Command::request(code::DELETE_TOPIC_IN_BROKER).with_ext("topic", PAST)])
    }

    fn pop(&self) -> anyhow::Result<()> {
        let mut batch = Batch::default();
        for _ in 0..POPS_OF_A_QUEUE {
            batch.add(b"job", b"");
        }
        self.request(
            queues_of(self.size.pop_topics())
                .map(|(topic, queue)| batch.clone().send(send_header(&topic, queue))),
        )?;
        for _ in 0..POPS_OF_A_QUEUE / POP_MESSAGES {
            self.request(queues_of(self.size.pop_topics()).map(|(topic, queue_id)| {
                requests::pop(&PopMessage {
                    queue_id,
                    max_msg_nums: POP_MESSAGES as i32,
                    poll_time: 15_000,
                    ..pop_header(POP_GROUP, &topic, FAR_SECONDS * 1000)
                })
            }))?;
        }
        Ok(())
    }

    /// They are due in the course of an hour.
    fn set_timers(&self) -> anyhow::Result<()> {
        let timer = |second: i32| {
            let delay = FAR_SECONDS + i64::from(second);
            let header = SendMessageV2 {
                properties: Some(format!("TIMER_DELAY_SEC\u{1}{delay}\u{2}").into()),
                ..send_header(TIMER_TOPIC, second % QUEUES)
            };
            Frame::new(send(&header, "reminder"), self.administrator)
        };
        let frames: Vec<_> = (0..3600).map(timer).collect();
        let all = frames.iter().cycle().take(self.size.timers() as usize);
        self.call_all(&self.trio.master()?, all, |_| Ok(()))
    }

    /// Makes requests of the master, which must succeed.
    fn request(&self, requests: impl IntoIterator<Item = Command>) -> anyhow::Result<()> {
        let frames = frames(requests, self.administrator);
        self.call_all(&self.trio.master()?, frames, |_| Ok(()))
    }
}
