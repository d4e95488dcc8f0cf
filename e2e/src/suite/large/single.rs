//! Gives a large group's tables to a broker that another test has started.
//!
//! **Invariant:** the connection is made on the calling thread, and so in its network namespace.

use super::link::Link;
use super::requests::{commits, frames, messages, names};
use super::size::{READERS, Size};
use rmq_protocol::remoting::Command;

/// A broker without access control.
#[derive(Debug)]
pub(crate) struct LargeBroker {
    pub(crate) address: String,
    pub(crate) size: Size,
}

impl LargeBroker {
    pub(crate) fn create_topics_and_groups(&self) -> anyhow::Result<()> {
        self.request(names(self.size))
    }

    /// Sends one message to every queue. Returns how many that leaves unread, once for each reader.
    pub(crate) fn send_to_every_queue(&self) -> anyhow::Result<u64> {
        self.request(messages(self.size.topics(), 0))?;
        Ok(self.size.queues() * u64::from(READERS))
    }

    /// Moves every subscription to this offset in all its queues.
    pub(crate) fn commit_all(&self, offset: i64) -> anyhow::Result<()> {
        self.request(commits(self.size, 0..self.size.groups(), offset))
    }

    fn request(&self, requests: impl IntoIterator<Item = Command>) -> anyhow::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        runtime.block_on(async {
            let mut link = Link::open(&self.address).await?;
            link.call_all(frames(requests, None), |_| Ok(())).await
        })
    }
}
