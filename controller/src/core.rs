//! What requests and the leader's own work share.
//!
//! **Invariant:** the lock of the lead is taken before that of what was heard, both before the state is
//! looked at, and neither is held while something is waited for. A lead is used only while the node still
//! has the leadership it was made for.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use parking_lot::Mutex;
use rmq_controller_fsm::{
    Detector, State,
    detector::{ConnectionId, Heartbeat, LastHeard},
    settings_of,
};
use rmq_net::{Client, Connection, admission::Admission};
use rmq_raft::{Leadership, Node, NotConfirmed};
use rmq_types::{AgreedClock, Clock, Moment, Timestamp};
use tokio::sync::{Notify, Semaphore};

use crate::{
    answer::Refusal,
    closures::Closures,
    config::{ControllerOptions, Peer},
    hearing::Hearing,
    peers::Others,
    tasks::Tasks,
};

/// What lives as long as a leadership.
pub(crate) struct Lead {
    pub(crate) leadership: Leadership,
    pub(crate) detector: Detector,
    pub(crate) began: Moment,
}

pub(crate) struct Core {
    pub(crate) options: ControllerOptions,
    pub(crate) node: Arc<Node>,
    pub(crate) client: Client,
    pub(crate) admission: Admission,
    pub(crate) tasks: Tasks,
    /// What the other controllers say.
    pub(crate) others: Others,
    pub(crate) hearing: Hearing,
    /// Held while confirm offsets are being recorded.
    pub(crate) recording: Semaphore,
    /// Wakes the leader's work before its next tick.
    pub(crate) due: Notify,
    /// Has the leader tick once more although all groups were calm.
    pub(crate) news: Notify,
    /// Brokers check their own clocks against it.
    pub(crate) clock: AgreedClock,
    started: Instant,
    lead: Mutex<Option<Lead>>,
    heard: Mutex<LastHeard>,
    closures: Closures,
}

impl std::fmt::Debug for Core {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Core")
            .field("node", &self.node)
            .finish_non_exhaustive()
    }
}

impl Core {
    pub(crate) fn new(
        options: ControllerOptions,
        node: Arc<Node>,
        client: Client,
        tasks: Tasks,
        clock: Arc<dyn Clock>,
        admission: Admission,
    ) -> Self {
        Self {
            options,
            node,
            client,
            admission,
            tasks,
            others: Others::default(),
            hearing: Hearing::default(),
            recording: Semaphore::new(1),
            closures: Closures::default(),
            due: Notify::new(),
            news: Notify::new(),
            clock: AgreedClock::trusting(clock),
            started: Instant::now(),
            lead: Mutex::default(),
            heard: Mutex::default(),
        }
    }

    /// The time of this process, which never steps.
    pub(crate) fn now(&self) -> Moment {
        Moment::from_millis(self.started.elapsed().as_millis() as u64)
    }

    /// The time for people.
    pub(crate) fn wall(&self) -> Timestamp {
        self.clock.review(&[]);
        self.clock.now()
    }

    /// A heartbeat came, which counts when this controller comes to lead.
    pub(crate) fn note(&self, received: Moment, heartbeat: &Heartbeat) {
        self.hearing.note(received);
        let mut heard = self.heard.lock();
        self.node.state(|state| {
            heard.note(received, state, heartbeat);
            self.closures.note(received, state, heartbeat);
        });
    }

    /// Tells the detector of a connection that its peer has closed.
    pub(crate) fn closed(&self, conn: &Connection) {
        if conn.ended_by_peer() {
            let now = self.now();
            let id = ConnectionId(conn.id().0);
            if let Some(group) = self.closures.closed(now, id)
                && let Some(lead) = self.lead.lock().as_mut()
            {
                self.node
                    .state(|state| self.closures.replay_unheard(now, state, &group, lead));
            }
            let _ = self.leading(|detector, state| detector.closed(now, state, id));
            self.due.notify_one();
        }
    }

    /// Begins or ends the lead as the node's leadership did; true if a new one began. None begins before the state
    /// is upgraded.
    pub(crate) fn follow_leadership(&self) -> bool {
        let mut lead = self.lead.lock();
        let is_upgraded = self.node.state(State::is_upgraded);
        let leadership = self.node.leadership().filter(|_| is_upgraded);
        if lead.as_ref().map(|lead| lead.leadership) == leadership {
            return false;
        }
        let now = self.now();
        let heard = self.heard.lock();
        *lead = leadership.map(|leadership| {
            let detector = self.node.state(|state| {
                let mut detector =
                    Detector::lead(settings_of(state), now, leadership.term, state, &heard);
                self.closures.replay(now, state, &mut detector);
                detector
            });
            Lead {
                leadership,
                detector,
                began: now,
            }
        });
        if let Some(Leadership { term }) = leadership {
            tracing::info!(term, "this controller is now the leader");
        } else {
            tracing::info!("this controller is no longer the leader");
        }
        leadership.is_some()
    }

    /// Looks at detector and state, if this controller leads.
    pub(crate) fn leading<T>(
        &self,
        act: impl FnOnce(&mut Detector, &State) -> T,
    ) -> Result<(Leadership, T), Refusal> {
        let leadership = self.node.leadership().ok_or_else(|| self.not_leader())?;
        Ok((leadership, self.still_leading(leadership, act)?))
    }

    /// The same, if the leadership is still that one.
    pub(crate) fn still_leading<T>(
        &self,
        leadership: Leadership,
        act: impl FnOnce(&mut Detector, &State) -> T,
    ) -> Result<T, Refusal> {
        let mut lead = self.lead.lock();
        let holds = self.node.leadership() == Some(leadership);
        match lead.as_mut() {
            Some(lead) if holds && lead.leadership == leadership => {
                Ok(self.node.state(|state| act(&mut lead.detector, state)))
            }
            _ => Err(self.not_leader()),
        }
    }

    /// Waits until a majority showed, from now on, that this controller leads.
    pub(crate) async fn confirm(&self) -> Result<(), Refusal> {
        self.node.confirm().await.map_err(|error| match error {
            NotConfirmed::NotLeader => self.not_leader(),
            NotConfirmed::NoMajority | NotConfirmed::Busy => Refusal::busy(&error),
        })
    }

    /// Address of the leader, as far as it is known.
    pub(crate) fn leader_address(&self) -> Option<String> {
        let leader = self.node.leader()?;
        self.peers().remove(&leader).map(|peer| peer.address)
    }

    /// All controllers as they are now.
    pub(crate) fn peers(&self) -> BTreeMap<u64, Peer> {
        let members = self.node.members().into_iter();
        let peers = members.map(|(id, member)| {
            let name = format!("n{id}");
            let address = member.address;
            (id, Peer { name, address })
        });
        peers.collect()
    }

    pub(crate) fn not_leader(&self) -> Refusal {
        Refusal::not_leader(self.leader_address().as_deref())
    }
}
