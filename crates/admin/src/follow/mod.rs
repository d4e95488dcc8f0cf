//! Following a topic: every readable queue is pulled with long polling, messages come out as they
//! arrive.
//!
//! **Invariant:** at most [`EVENTS_MAX`] batches wait for the reader; a slow reader slows the pulls.
//! Progress of a group is stored only for what the reader said it is done with, and for where it
//! began in queues that had no offset. A follower takes every queue for itself: it does not share
//! them with members of the group.

mod filter;
mod queue;
mod routes;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use rmq_types::{GroupName, QueueOffset, Timestamp, TopicName};
use tokio::{
    sync::{Semaphore, mpsc},
    task::JoinSet,
    time::{Interval, MissedTickBehavior, interval},
};

pub use self::filter::TagFilter;
use self::{
    queue::{Puller, Shared},
    routes::Routes,
};
use crate::{
    AdminClient, AskError, FollowError, Message, Queue, TopicRoute, answers::in_parallel,
    route::summary,
};

const EVENTS_MAX: usize = 16;
/// How often new queues are looked for.
const REFRESH: Duration = Duration::from_secs(30);

/// Where to begin on a queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StartAt {
    /// At the oldest message.
    First,
    /// After the newest message.
    #[default]
    Last,
    /// At the first message stored at this time or later.
    Timestamp(Timestamp),
    /// At this offset of each queue.
    Offset(QueueOffset),
    /// So many messages before the end of each queue.
    BeforeEnd(u64),
}

/// What to follow.
#[derive(Clone, Debug)]
pub struct FollowOptions {
    /// The topic.
    pub topic: TopicName,
    /// Only this broker group.
    pub broker: Option<String>,
    /// Only this queue.
    pub queue: Option<u32>,
    /// Where to begin; with a group, on queues where it has committed nothing.
    pub start: StartAt,
    /// Which messages.
    pub filter: TagFilter,
    /// Begin where this group has come to, and let [`Follower::commit`] store its progress.
    pub group: Option<GroupName>,
    /// End each queue where it ended when following began.
    pub stop_at_end: bool,
    /// Pull no more messages than these, in all queues together. Brokers count what a group has pulled as in flight.
    pub pulled_max: Option<u64>,
}

impl FollowOptions {
    /// All new messages of a topic.
    #[must_use]
    pub fn new(topic: TopicName) -> Self {
        Self {
            topic,
            broker: None,
            queue: None,
            start: StartAt::default(),
            filter: TagFilter::default(),
            group: None,
            stop_at_end: false,
            pulled_max: None,
        }
    }
}

/// Messages of one queue, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    /// The queue; the broker's name is not in the messages.
    pub queue: Queue,
    /// The messages; empty if the filter let none through.
    pub messages: Vec<Message>,
    /// Where the queue goes on after all of them.
    pub next: QueueOffset,
}

/// Something the reader should hear of; following goes on.
#[derive(Debug)]
pub enum Trouble {
    /// A pull failed and is tried again.
    Failed {
        /// The queue.
        queue: Queue,
        /// What happened.
        error: AskError,
    },
    /// The offset is not there any more (expired) or not yet.
    Moved {
        /// The queue.
        queue: Queue,
        /// Where it was to go on.
        from: QueueOffset,
        /// Where it goes on.
        to: QueueOffset,
    },
    /// This queue is refused for good; the others go on.
    Ended {
        /// The queue.
        queue: Queue,
        /// Why.
        error: AskError,
    },
}

/// What a follower gives.
#[derive(Debug)]
pub enum Event {
    /// Messages.
    Messages(Batch),
    /// Trouble.
    Trouble(Trouble),
}

/// A topic being followed. Dropping it ends all pulls.
#[derive(Debug)]
pub struct Follower {
    shared: Arc<Shared>,
    options: FollowOptions,
    known: BTreeSet<Queue>,
    done: BTreeMap<Queue, QueueOffset>,
    sender: mpsc::Sender<Event>,
    events: mpsc::Receiver<Event>,
    tasks: JoinSet<(Queue, Option<AskError>)>,
    refresh: Interval,
    /// The question for the route, at most one: a task, which goes on when [`Follower::next`] is dropped.
    refreshing: JoinSet<()>,
}

impl AdminClient {
    /// Begins to follow a topic. When this returns, the starting offsets of all queues whose broker
    /// answers are settled: what is sent from now on comes after them.
    pub async fn follow(&self, options: FollowOptions) -> Result<Follower, FollowError> {
        let route = self.route(&options.topic).await?;
        let queues = wanted(&route, &options);
        if queues.is_empty() {
            return Err(no_queue(&route, &options));
        }
        let (sender, events) = mpsc::channel(EVENTS_MAX);
        let shared = Arc::new(Shared {
            routes: Routes::new(self.clone(), route),
            topic: options.topic.clone(),
            group: options.group.clone(),
            filter: options.filter.clone(),
            stop_at_end: options.stop_at_end,
            starts: Mutex::default(),
            allowance: options.pulled_max.map(|max| {
                let max = usize::try_from(max).unwrap_or(usize::MAX);
                Semaphore::new(max.min(Semaphore::MAX_PERMITS))
            }),
        });
        let mut refresh = interval(REFRESH);
        refresh.set_missed_tick_behavior(MissedTickBehavior::Delay);
        refresh.reset();
        let mut follower = Follower {
            shared,
            options,
            known: BTreeSet::new(),
            done: BTreeMap::new(),
            sender,
            events,
            tasks: JoinSet::new(),
            refresh,
            refreshing: JoinSet::new(),
        };
        follower.start(queues).await?;
        Ok(follower)
    }
}

fn wanted(route: &TopicRoute, options: &FollowOptions) -> Vec<Queue> {
    let fits = |queue: &Queue| queue.is_at(options.broker.as_deref(), options.queue);
    route.read_queues().into_iter().filter(fits).collect()
}

fn no_queue(route: &TopicRoute, options: &FollowOptions) -> FollowError {
    FollowError::NoQueue {
        topic: options.topic.clone(),
        wanted: Queue::describe("readable", options.broker.as_deref(), options.queue),
        have: summary(&route.read_queues()),
    }
}

impl Follower {
    async fn start(&mut self, queues: Vec<Queue>) -> Result<(), FollowError> {
        let (shared, start) = (&*self.shared, self.options.start);
        let spans = in_parallel(queues, |queue| async move {
            let span = shared.span(&queue, start).await;
            (queue, span)
        })
        .await;
        let mut failed = None;
        let mut settled = Vec::new();
        for (queue, span) in spans {
            match span {
                Ok(span) => settled.push((queue, Some(span))),
                Err(error) if error.is_retryable() => {
                    settled.push((queue, None));
                    failed = Some(error);
                }
                Err(error) => return Err(FollowError::Start(error)),
            }
        }
        if let Some(error) = failed
            && settled.iter().all(|(_, span)| span.is_none())
        {
            return Err(FollowError::Start(error));
        }
        for (queue, span) in settled {
            self.spawn(queue, span, start);
        }
        Ok(())
    }

    fn spawn(&mut self, queue: Queue, span: Option<queue::Span>, start: StartAt) {
        self.known.insert(queue.clone());
        let puller = Puller::new(Arc::clone(&self.shared), queue.clone(), self.sender.clone());
        self.tasks
            .spawn(async move { (queue, puller.run(span, start).await) });
    }

    /// The next event; `None` when every queue has come to its end. May be dropped and called again.
    pub async fn next(&mut self) -> Result<Option<Event>, FollowError> {
        loop {
            if self.tasks.is_empty() {
                return Ok(self.events.try_recv().ok());
            }
            tokio::select! {
                biased;
                // Before the events, of which a busy topic always has one.
                _ = self.refresh.tick() => self.refresh_route(),
                Some(_) = self.refreshing.join_next() => self.take_added_queues(),
                Some(event) = self.events.recv() => return Ok(Some(event)),
                Some(ended) = self.tasks.join_next() => {
                    if let Some(trouble) = self.ended(ended)? {
                        return Ok(Some(Event::Trouble(trouble)));
                    }
                }
            }
        }
    }

    fn ended(
        &mut self,
        ended: Result<(Queue, Option<AskError>), tokio::task::JoinError>,
    ) -> Result<Option<Trouble>, FollowError> {
        match ended {
            Ok((queue, Some(error))) if !self.tasks.is_empty() => {
                Ok(Some(Trouble::Ended { queue, error }))
            }
            Ok((_, Some(error))) if self.events.is_empty() => Err(FollowError::AllEnded {
                topic: self.options.topic.clone(),
                last: error,
            }),
            // What the queue gave before it ended comes first.
            Ok((queue, Some(error))) => Ok(Some(Trouble::Ended { queue, error })),
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Ok((_, None)) | Err(_) => Ok(None),
        }
    }

    fn refresh_route(&mut self) {
        if self.options.stop_at_end || !self.refreshing.is_empty() {
            return;
        }
        let shared = Arc::clone(&self.shared);
        self.refreshing.spawn(async move {
            if let Err(error) = shared.routes.refresh().await {
                tracing::debug!(topic = %shared.topic, %error, "cannot refresh the route");
            }
        });
    }

    /// They are read from their first message.
    fn take_added_queues(&mut self) {
        for queue in wanted(&self.shared.routes.current(), &self.options) {
            if !self.known.contains(&queue) {
                self.spawn(queue, None, StartAt::First);
            }
        }
    }

    /// Says that everything of a queue before `next` is done with.
    pub fn consumed(&mut self, queue: &Queue, next: QueueOffset) {
        if self.options.group.is_some() {
            self.done.insert(queue.clone(), next);
        }
    }

    /// Stores the group's progress for what was consumed since the last time, and its start in queues
    /// where it had no offset. Queues that could not be stored are tried again the next time.
    pub async fn commit(&mut self) -> Result<(), FollowError> {
        let Some(group) = self.options.group.clone() else {
            return Ok(());
        };
        // Without an offset, the group's next reader would choose a start of its own, and skip what lies between.
        // A topic that keeps its order also holds a group back until it has an offset in each old queue.
        for (queue, start) in std::mem::take(&mut *self.shared.starts.lock()) {
            self.done.entry(queue).or_insert(start);
        }
        // Queues of one broker one after the other: a Java broker loses all but one of a group's first
        // commits if they come at once.
        let mut by_broker: BTreeMap<String, Vec<(Queue, QueueOffset)>> = BTreeMap::new();
        for (queue, next) in std::mem::take(&mut self.done) {
            let broker = queue.broker.clone();
            by_broker.entry(broker).or_default().push((queue, next));
        }
        let (shared, group) = (&*self.shared, &group);
        let stored = in_parallel(Vec::from_iter(by_broker), |(broker, queues)| async move {
            let (admin, route) = (shared.routes.admin(), shared.routes.current());
            let mut stored = Vec::with_capacity(queues.len());
            for (queue, next) in queues {
                let outcome = match route.master(&broker) {
                    Some(addr) => {
                        admin
                            .commit(addr, group, &shared.topic, queue.id, next)
                            .await
                    }
                    None => Err(AskError::no_master(&broker)),
                };
                stored.push((queue, next, outcome));
            }
            stored
        })
        .await;
        let mut failed = None;
        for (queue, next, outcome) in stored.into_iter().flatten() {
            if let Err(source) = outcome {
                self.done.entry(queue).or_insert(next);
                failed = Some(FollowError::Commit {
                    group: group.clone(),
                    source,
                });
            }
        }
        failed.map_or(Ok(()), Err)
    }
}
