//! One controller: opens its file, joins its group, leads or follows.
//!
//! **Invariant:** [`Node::leadership`] names a term only while a majority has lately confirmed this controller
//! *and* it has applied an entry of that term, so everything that earlier leaders committed is in the
//! state. That is still a belief: [`Node::confirm`] is proof.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use openraft::{
    Config, ServerState, SnapshotPolicy, StorageIOError,
    error::{ClientWriteError, Fatal, RaftError},
};
use parking_lot::Mutex;
use rmq_controller_fsm::{Command, Outcome, State};
use rmq_net::Client;
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, Semaphore, watch};

use crate::{
    disk::{Disk, DiskError, OWNER, STANDING},
    election::Election,
    log::{Log, on_disk},
    machine::{Machine, SharedState},
    members,
    network::Network,
    office::draw,
    rounds::{NotConfirmed, Rounds},
    standing::Rights,
    types::{NodeId, Raft, Vote},
    volume::WriteHook,
    wire::{Known, SNAPSHOT_PART_BYTES},
};

/// Proposals under way.
const PROPOSALS_MAX: usize = 1024;

/// How a controller runs.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// Name of the group of controllers.
    pub group: String,
    /// Its own number.
    pub id: NodeId,
    /// `host:port` of the controllers, its own too: all that found a group, later all that are known.
    pub peers: BTreeMap<NodeId, String>,
    /// Its folder, which exists.
    pub dir: PathBuf,
    /// Time between two signs of life of a leader.
    pub heartbeat: Duration,
    /// The shortest wait between two attempts to be elected. A follower makes its first after three to four
    /// times this of silence.
    pub election: Duration,
    /// Entries after which a snapshot is made.
    pub snapshot_after: u64,
    /// Entries that are kept after a snapshot has them.
    pub entries_kept: u64,
    /// Runs inside every write to its file.
    pub write_hook: WriteHook,
}

impl NodeOptions {
    /// With times for one network: a leader that dies is replaced within 1.5 s, before the lease of
    /// a master (3 s) is over.
    #[must_use]
    pub fn new(group: String, id: NodeId, peers: BTreeMap<NodeId, String>, dir: PathBuf) -> Self {
        Self {
            group,
            id,
            peers,
            dir,
            heartbeat: Duration::from_millis(100),
            election: Duration::from_millis(300),
            snapshot_after: 2000,
            entries_kept: 500,
            write_hook: WriteHook::default(),
        }
    }
}

/// Why a controller's file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Reading failed, or the content is broken.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The snapshot in it is broken or a newer program's.
    #[error("{path}: {problem}")]
    Snapshot {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        problem: String,
    },
    /// It is another controller's.
    #[error(
        "{path} belongs to controller {found} of {found_group}, but this is controller {id} of \
         {group}"
    )]
    Foreign {
        /// The file.
        path: PathBuf,
        /// Whose it is.
        found: NodeId,
        /// Of which group.
        found_group: String,
        /// Who wanted it.
        id: NodeId,
        /// Of which group.
        group: String,
    },
    /// The controller's own number is not in the list of peers.
    #[error("controller {id} is not among the peers")]
    NotAPeer {
        /// The number.
        id: NodeId,
    },
}

/// Why a controller does not run, or stopped.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The consensus stopped; the text is openraft's.
    #[error("Raft has stopped: {0}")]
    Fatal(String),
    /// It runs already, or did.
    #[error("the controller has already been started")]
    Twice,
}

/// Why a command was not decided.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Another controller leads, or none.
    #[error("this controller is not the leader")]
    NotLeader,
    /// It may or may not be applied.
    #[error("the command may or may not have been applied")]
    Unknown,
    /// Too many commands are under way; this one was not proposed.
    #[error("{PROPOSALS_MAX} commands are already in progress; try again")]
    Busy,
}

/// That this controller leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Leadership {
    /// Rises with every leader of the group, and is never the same for two.
    pub term: u64,
}

impl Leadership {
    pub(crate) const fn of(vote: Vote) -> Self {
        Self {
            term: (vote.leader_id.term << 8) | (vote.leader_id.node_id & 0xff),
        }
    }

    /// The number of its election, for people.
    #[must_use]
    pub const fn election(self) -> u64 {
        self.term >> 8
    }
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Owner {
    group: String,
    id: NodeId,
}

/// One controller.
pub struct Node {
    options: NodeOptions,
    pub(crate) disk: Arc<Disk>,
    machine: Mutex<Option<Machine>>,
    state: SharedState,
    network: Network,
    raft: OnceLock<Raft>,
    /// None until a controller with an empty volume has heard its peers.
    pub(crate) rights: Mutex<Option<Rights>>,
    /// It has given up leadership and is about to stop.
    resigned: AtomicBool,
    pub(crate) election: Mutex<Election>,
    /// Its office has lapsed, and openraft does not know yet.
    pub(crate) lapsed: Notify,
    /// Held while a request for its vote is handled.
    pub(crate) voting: tokio::sync::Mutex<()>,
    pub(crate) rounds: Rounds,
    proposals: Semaphore,
    pub(crate) leaderships: watch::Sender<Option<Leadership>>,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node")
            .field("id", &self.options.id)
            .field("leadership", &self.leadership())
            .finish_non_exhaustive()
    }
}

impl Node {
    /// Opens the file. The controller answers how far it is from now on, and takes part with
    /// [`Node::run`].
    pub fn open(options: NodeOptions, client: Client) -> Result<Self, OpenError> {
        let id = options.id;
        if !options.peers.contains_key(&id) {
            return Err(OpenError::NotAPeer { id });
        }
        let path = options.dir.join("raft.redb");
        let disk = Arc::new(Disk::open(&path, options.write_hook.clone())?);
        let me = Owner {
            group: options.group.clone(),
            id,
        };
        let found: Option<Owner> = disk.get(OWNER)?;
        if let Some(found) = found.filter(|found| *found != me) {
            return Err(OpenError::Foreign {
                path,
                found: found.id,
                found_group: found.group,
                id,
                group: me.group,
            });
        }
        disk.put(OWNER, &me)?;
        let rights: Option<Rights> = disk.get(STANDING)?;
        let machine = Machine::open(Arc::clone(&disk));
        let machine = machine.map_err(|error| OpenError::Snapshot {
            path,
            problem: error.to_string(),
        })?;
        let network = Network {
            group: options.group.as_str().into(),
            client,
            peers: Arc::new(options.peers.clone()),
        };
        Ok(Self {
            state: machine.state(),
            machine: Mutex::new(Some(machine)),
            rights: Mutex::new(rights),
            election: Mutex::new(Election::new(Instant::now(), options.election, draw())),
            lapsed: Notify::new(),
            voting: tokio::sync::Mutex::default(),
            resigned: AtomicBool::new(false),
            options,
            disk,
            network,
            raft: OnceLock::new(),
            rounds: Rounds::default(),
            proposals: Semaphore::new(PROPOSALS_MAX),
            leaderships: watch::Sender::new(None),
        })
    }

    /// Joins the group and takes part until it fails or is dropped. Call [`Node::stop`] for an orderly
    /// end.
    pub async fn run(&self) -> Result<(), StartError> {
        let founds = self.join().await?;
        let machine = self.machine.lock().take();
        let machine = machine.ok_or(StartError::Twice)?;
        self.stand_anew().await?;
        let log = Log::new(Arc::clone(&self.disk), machine.stored());
        let config = Arc::new(self.config());
        let raft = Raft::new(self.options.id, config, self.network.clone(), log, machine).await;
        let raft = raft.map_err(|error| StartError::Fatal(error.to_string()))?;
        if founds {
            self.found(&raft).await;
        }
        let raft = self.raft.get_or_init(|| raft);
        tokio::select! {
            result = Box::pin(self.follow(raft)) => result,
            Err(error) = Box::pin(self.review_target(raft)) => Err(error),
            () = Box::pin(self.hold_rounds(raft)) => Ok(()),
            () = Box::pin(self.take_part(raft)) => Ok(()),
        }
    }

    /// Writes on another thread, so that a volume that hangs does not keep this one from responding.
    pub(crate) async fn store(
        &self,
        write: impl FnOnce(&Disk) -> Result<(), DiskError> + Send + 'static,
    ) -> Result<(), StartError> {
        let written = on_disk(&self.disk, write, StorageIOError::write).await;
        written.map_err(|error| StartError::Fatal(error.to_string()))
    }

    /// A leader that is started again would lead on in its old term, before its log is in its state. It
    /// stands for election like everybody else: a leadership is one process' only.
    async fn stand_anew(&self) -> Result<(), StartError> {
        let vote = self.disk.vote();
        let led = vote.filter(|vote| vote.committed && vote.leader_id.node_id == self.options.id);
        let Some(vote) = led else {
            return Ok(());
        };
        let vote = Vote::new(vote.leader_id.term, vote.leader_id.node_id);
        self.store(move |disk| disk.put_vote(vote, Vec::new()))
            .await
    }

    fn config(&self) -> Config {
        let options = &self.options;
        let election = options.election.as_millis() as u64;
        Config {
            cluster_name: options.group.clone(),
            heartbeat_interval: options.heartbeat.as_millis() as u64,
            election_timeout_min: election,
            election_timeout_max: election * 2,
            install_snapshot_timeout: 5000,
            max_payload_entries: 64,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(options.snapshot_after),
            snapshot_max_chunk_size: SNAPSHOT_PART_BYTES,
            max_in_snapshot_log_to_keep: options.entries_kept,
            replication_lag_threshold: options.snapshot_after.saturating_mul(2),
            // `office` stands instead.
            enable_elect: false,
            ..Config::default()
        }
    }

    /// Keeps the leadership up to date, and gives a controller that has caught up its vote.
    async fn follow(&self, raft: &Raft) -> Result<(), StartError> {
        let mut metrics = raft.metrics();
        loop {
            let now = metrics.borrow_and_update().clone();
            if let Err(error) = &now.running_state {
                self.resign();
                return match error {
                    Fatal::Stopped => Ok(()),
                    _ => Err(StartError::Fatal(error.to_string())),
                };
            }
            self.publish(raft);
            if let Some(Rights::Following(target)) = self.rights()
                && now.last_applied >= Some(target)
            {
                self.grant(Rights::Full).await?;
                tracing::info!(
                    %target,
                    "this controller has caught up after losing its data and votes again"
                );
            }
            if metrics.changed().await.is_err() {
                self.resign();
                return Ok(());
            }
        }
    }

    /// Has a command decided by the group. Returns once its fate is known, or this controller's
    /// leadership is over.
    pub async fn propose(&self, command: Command) -> Result<Outcome, ProposeError> {
        let raft = self.raft.get().ok_or(ProposeError::NotLeader)?;
        // The watch must show the leadership under which this is proposed.
        self.publish(raft);
        let mut leaderships = self.leaderships();
        let led = *leaderships.borrow_and_update();
        if led.is_none() {
            return Err(ProposeError::NotLeader);
        }
        let _permit = self
            .proposals
            .try_acquire()
            .map_err(|_| ProposeError::Busy)?;
        tokio::select! {
            written = raft.client_write(command) => match written {
                Ok(written) => written.data.0.ok_or(ProposeError::Unknown),
                Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => {
                    Err(ProposeError::NotLeader)
                }
                Err(_) => Err(ProposeError::Unknown),
            },
            _ = leaderships.wait_for(|now| *now != led) => Err(ProposeError::Unknown),
        }
    }

    /// Waits for a round of messages, begun from now on, in which a majority shows that this
    /// controller leads; everything that was reported as decided before it is applied then.
    pub async fn confirm(&self) -> Result<(), NotConfirmed> {
        if self.leadership().is_none() {
            return Err(NotConfirmed::NotLeader);
        }
        self.rounds.next().await
    }

    /// The replicated state as this controller has it.
    pub fn state<T>(&self, look: impl FnOnce(&State) -> T) -> T {
        look(&self.state.read())
    }

    /// Whether this controller leads, as it believes. It is judged at each call, so it is right even at the first
    /// one after a pause of the process.
    #[must_use]
    pub fn leadership(&self) -> Option<Leadership> {
        let vote = self.defended_office()?;
        let metrics = self.raft()?.metrics();
        let now = metrics.borrow();
        let applied = now.last_applied.map(|id| id.leader_id);
        let leads = now.state == ServerState::Leader && applied == Some(vote.leader_id);
        leads.then_some(Leadership::of(vote))
    }

    /// Tells of every change of [`Node::leadership`].
    #[must_use]
    pub fn leaderships(&self) -> watch::Receiver<Option<Leadership>> {
        self.leaderships.subscribe()
    }

    /// Who leads: this controller, or one that it has heard lately and can follow.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        if self.leadership().is_some() {
            return Some(self.options.id);
        }
        let own = self.disk.vote();
        let heard = self.election.lock().leader(Instant::now(), own);
        heard.filter(|_| !self.volume_hangs())
    }

    /// Whether it votes: false after the loss of its disk, until it has caught up.
    #[must_use]
    pub fn votes(&self) -> bool {
        self.rights() == Some(Rights::Full)
    }

    /// How it runs.
    #[must_use]
    pub fn options(&self) -> &NodeOptions {
        &self.options
    }

    pub(crate) fn raft(&self) -> Option<&Raft> {
        self.raft.get()
    }

    pub(crate) fn network(&self) -> &Network {
        &self.network
    }

    /// Stops proposing and standing for election, so that the log ends where it is.
    pub(crate) fn resign(&self) {
        self.resigned.store(true, Ordering::Release);
        self.leaderships.send_replace(None);
    }

    pub(crate) fn has_resigned(&self) -> bool {
        self.resigned.load(Ordering::Acquire)
    }

    pub(crate) fn rights(&self) -> Option<Rights> {
        *self.rights.lock()
    }

    /// The members, once this controller takes part.
    pub(crate) fn known(&self) -> Option<Known> {
        self.raft().map(members::known)
    }

    /// Index of the last applied entry, and of the first one that is still in the log.
    #[must_use]
    pub fn log_range(&self) -> (u64, u64) {
        let Some(raft) = self.raft.get() else {
            return (0, 0);
        };
        let metrics = raft.metrics();
        let now = metrics.borrow();
        let purged = now.purged.map_or(0, |id| id.index + 1);
        (now.last_applied.map_or(0, |id| id.index), purged)
    }

    /// Stops taking part; [`Node::run`] returns.
    pub async fn stop(&self) {
        self.resign();
        if let Some(raft) = self.raft.get()
            && let Err(error) = raft.shutdown().await
        {
            tracing::warn!(%error, "Raft did not shut down cleanly");
        }
    }
}
