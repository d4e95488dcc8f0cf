//! The requests that register the whole topic table. They are rendered once for all NameServers.
//!
//! A small table is one request, as in Java. A large one must not delay a change of master, nor exceed a frame.
//!
//! **Invariant:** no two requests of a registration carry the same version, because a NameServer skips the topics
//! that it knows in a version that it has. The last one carries the table's own.

use std::{ops::Range, sync::Arc, time::Duration};

use rmq_protocol::{
    body::{DataVersion, TopicConfig},
    remoting::Command,
};
use rmq_types::limits::FRAME_BYTES_MAX;
use tokio::{sync::OnceCell, task::JoinError};

use super::wire::{COMPLETE_FIELD, registration};
use crate::shared::Shared;

/// A NameServer reads about so many topics without queueing the request behind others.
const SMALL_TOPICS_MAX: usize = 256;
const BODY_BYTES_MAX: usize = FRAME_BYTES_MAX - 64 * 1024;
/// Every deletion and every retry topic of pops asks for the whole table, so a series of them must share one.
const REST_PER_TOPIC: Duration = Duration::from_micros(20);

/// The topics as they were while the broker had this id.
pub(super) struct WholeTable {
    shared: Arc<Shared>,
    id: i64,
    version: DataVersion,
    topics: Vec<Arc<TopicConfig>>,
    requests: OnceCell<Vec<Command>>,
}

impl WholeTable {
    pub(super) fn new(shared: &Arc<Shared>, id: i64) -> Arc<Self> {
        let (version, topics) = shared.tables.topics().snapshot();
        Arc::new(Self {
            shared: Arc::clone(shared),
            id,
            version,
            topics,
            requests: OnceCell::new(),
        })
    }

    fn is_small(&self) -> bool {
        self.topics.len() <= SMALL_TOPICS_MAX
    }

    fn is_costly(&self) -> bool {
        self.id == 0 && !self.is_small()
    }

    /// How long the next registration of the whole table should wait.
    pub(super) fn rest(&self) -> Duration {
        if !self.is_costly() {
            return Duration::ZERO;
        }
        REST_PER_TOPIC * self.topics.len() as u32
    }

    /// A request without topics, which puts a new master into the routes that its predecessor has left.
    pub(super) fn claim(&self) -> Option<Command> {
        self.is_costly().then(|| self.page(0..0))
    }

    pub(super) async fn requests(self: Arc<Self>) -> Result<Vec<Command>, JoinError> {
        let all = 0..self.topics.len();
        if self.is_small() {
            return Ok(self.pages(all));
        }
        if self.id != 0 {
            // NameServers take no topics from a replica.
            return Ok(vec![self.page(all.end..all.end)]);
        }
        // This runtime also sends the heartbeats to the controllers.
        let table = Arc::clone(&self);
        let render = move || tokio::task::spawn_blocking(move || table.pages(all));
        self.requests.get_or_try_init(render).await.cloned()
    }

    fn pages(&self, range: Range<usize>) -> Vec<Command> {
        let page = self.page(range.clone());
        if page.body.len() <= BODY_BYTES_MAX || range.len() < 2 {
            return vec![page];
        }
        drop(page);
        let middle = range.start.midpoint(range.end);
        let mut pages = self.pages(range.start..middle);
        pages.extend(self.pages(middle..range.end));
        pages
    }

    fn page(&self, range: Range<usize>) -> Command {
        let following = (self.topics.len() - range.end) as i64;
        let version = DataVersion {
            timestamp: self.version.timestamp.saturating_sub(following),
            ..self.version
        };
        let topics = &self.topics[range];
        let is_complete = topics.len() == self.topics.len();
        registration(&self.shared, self.id, version, topics)
            .with_ext(COMPLETE_FIELD, is_complete.to_string())
    }
}
