//! Names of objects that are to be looked at, on their way from watches to a loop.
//!
//! **Invariant:** a full queue holds up the watch that brings more. What waits is counted until it is taken
//! or dropped, so that the figure of a kind is that of all namespaces together, and 0 at rest.

use super::guarded::Guarded;
use super::metrics::{Counted, Metrics};
use super::scope::Watched;
use kube::runtime::reflector::ObjectRef;
use std::collections::{HashSet, VecDeque};
use tokio::sync::mpsc::{self, error::SendError};

/// Looks that may wait to be begun.
const MAX: usize = 1024;

struct Waiting<K: Watched> {
    name: ObjectRef<Guarded<K>>,
    _counted: Counted,
}

/// The end of a queue at which names come.
#[derive(Clone)]
pub(crate) struct Sender<K: Watched> {
    names: mpsc::Sender<Waiting<K>>,
    metrics: Metrics,
}

/// The end of a queue at which names are taken.
pub(crate) struct Queue<K: Watched> {
    names: mpsc::Receiver<Waiting<K>>,
    /// What came before the loop began: each name once, so no more than there are objects.
    early: VecDeque<Waiting<K>>,
}

/// An empty queue.
pub(crate) fn queue<K: Watched>(metrics: &Metrics) -> (Sender<K>, Queue<K>) {
    let (sender, receiver) = mpsc::channel(MAX);
    let sender = Sender {
        names: sender,
        metrics: metrics.clone(),
    };
    let queue = Queue {
        names: receiver,
        early: VecDeque::new(),
    };
    (sender, queue)
}

impl<K: Watched> Sender<K> {
    /// Asks for a look; the error is that nobody looks any more.
    pub(crate) async fn send(&self, name: ObjectRef<Guarded<K>>) -> Result<(), SendError<()>> {
        let waiting = Waiting {
            name,
            _counted: self.metrics.queued(&K::kind(&())),
        };
        let sent = self.names.send(waiting).await;
        sent.map_err(|_| SendError(()))
    }
}

impl<K: Watched> Queue<K> {
    /// Puts names aside until it is dropped or no watch is left. A loop begins when the watches have listed
    /// everything, which they never would if they were held up.
    pub(crate) async fn gather(&mut self) {
        let mut seen = HashSet::new();
        while let Some(waiting) = self.names.recv().await {
            if seen.insert(waiting.name.clone()) {
                self.early.push_back(waiting);
            }
        }
    }

    /// The next name; none once no watch is left.
    pub(crate) async fn recv(&mut self) -> Option<ObjectRef<Guarded<K>>> {
        let next = match self.early.pop_front() {
            Some(waiting) => waiting,
            None => self.names.recv().await?,
        };
        Some(next.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_operator_api::Topic;

    #[tokio::test]
    async fn more_names_than_it_holds_come_before_the_loop_begins_and_each_is_given_once() {
        let (sender, mut queue) = queue::<Topic>(&Metrics::new().unwrap());
        let list = async move {
            for number in 0..3 * MAX {
                let name = ObjectRef::new(&format!("t{}", number % (2 * MAX)));
                sender.send(name).await.unwrap();
            }
        };
        tokio::join!(list, queue.gather());
        let mut given = 0;
        while queue.recv().await.is_some() {
            given += 1;
        }
        assert_eq!(given, 2 * MAX);
    }

    #[tokio::test]
    async fn what_waits_is_counted_over_all_namespaces_and_nothing_is_left_at_rest() {
        let metrics = Metrics::new().unwrap();
        let depth = || {
            let mut text = String::new();
            metrics.text(&mut text);
            let name = "rocketmq_operator_queue_depth{kind=\"Topic\"} ";
            let mut lines = text.lines();
            lines.find_map(|line| line.strip_prefix(name).map(str::to_owned))
        };
        let (one, mut of_one) = queue::<Topic>(&metrics);
        let (other, mut of_other) = queue::<Topic>(&metrics);
        let name = |name: &str| ObjectRef::new(name).within("mq");
        one.send(name("a")).await.unwrap();
        one.send(name("b")).await.unwrap();
        other.send(name("c")).await.unwrap();
        assert_eq!(depth().as_deref(), Some("3"));
        assert_eq!(of_one.recv().await.unwrap().name, "a");
        of_one.recv().await.unwrap();
        of_other.recv().await.unwrap();
        assert_eq!(depth().as_deref(), Some("0"));
    }
}
