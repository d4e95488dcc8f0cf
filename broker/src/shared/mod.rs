//! What every feature may use: settings, store, tables, clients and this broker's role.
//!
//! **Invariant:** nothing here names a feature. Features hear of events through [`Subsystem`] and
//! [`ReplicatedTable`].

pub(crate) mod access;
mod answer;
mod capabilities;
pub(crate) mod change_log;
pub(crate) mod commit;
pub(crate) mod copy;
mod cursor;
mod damage;
mod filter;
mod gate;
mod history;
pub(crate) mod namespace;
mod new_messages;
mod own_fields;
mod pulse;
pub(crate) mod registrar;
mod replicated;
mod request;
mod respond;
pub(crate) mod role;
mod scheduler;
pub(crate) mod session;
mod subsystem;
mod work;

use std::{
    path::PathBuf,
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, Ordering},
    },
};

use parking_lot::Mutex;
use rmq_net::{Client, Connection};
use rmq_protocol::{
    body::{SubscriptionGroupConfig, TopicConfig},
    message::UniqueIds,
    remoting::response_code,
};
use rmq_store::MessageStore;
use rmq_types::{Clock, CommitLogOffset, Timestamp, limits::GROUP_BYTES_MAX, system};

use crate::{
    config::{FlushDiskType, Identity, LiveSettings, Settings},
    files::PersistError,
    metadata::{Changed, ConfigTable, OffsetTable, RequestModes, WriteHealth},
    metrics::{CreateTimes, RpcLatency, Stats},
};
use commit::Parked;
use session::{Consumers, Producers, QueueLocks};

pub(crate) use answer::{Answer, Failure, success, write_failure};
pub(crate) use capabilities::{Capabilities, Capability};
pub(crate) use change_log::Stamp;
pub(crate) use cursor::{QueueCursor, Stop};
pub(crate) use damage::Damage;
pub(crate) use filter::Filter;
pub(crate) use gate::Gate;
pub(crate) use history::{History, HistoryUpkeep};
pub(crate) use new_messages::{NewMessage, NewMessages};
pub(crate) use own_fields::OwnFields;
pub(crate) use pulse::Pulse;
pub(crate) use registrar::Registrar;
pub(crate) use replicated::{FileState, ReplicatedTable};
pub(crate) use request::{Call, KeptCall};
pub(crate) use role::{Needs, Replication};
pub(crate) use scheduler::Scheduler;
pub(crate) use subsystem::{Promotion, Registry, Subsystem};
pub(crate) use work::Workers;

/// How a handler reaches a client.
pub(crate) type Channel = Arc<Connection>;

/// The broker as its handlers see it.
pub(crate) struct Shared {
    /// Settings in force.
    pub settings: LiveSettings,
    /// Keys changed over the wire are kept here, beside the user's own file.
    pub overrides_path: PathBuf,
    /// Who we are.
    pub identity: Identity,
    /// Users, and what they may do.
    pub access: access::Access,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Messages.
    pub store: MessageStore,
    /// What readers know about damage in the log.
    pub damage: Damage,
    /// Features that another member of the group lacks.
    pub capabilities: Capabilities,
    /// The features. They own this state, so the reference is weak.
    pub registry: OnceLock<Weak<Registry>>,
    /// Lets a fence or a stop begin between two requests.
    pub gate: Arc<Gate>,
    /// Topics.
    pub topics: ConfigTable<TopicConfig>,
    /// Subscription groups.
    pub groups: ConfigTable<SubscriptionGroupConfig>,
    /// Progress of groups.
    pub offsets: OffsetTable,
    /// What resets skipped, what was resent, and how members subscribe.
    pub history: History,
    /// Pull or pop.
    pub modes: Arc<RequestModes>,
    /// Whether the files of these tables can be written.
    pub write_health: Arc<WriteHealth>,
    /// Consumers online.
    pub consumers: Mutex<Consumers<Channel>>,
    /// Compiled SQL92 expressions.
    pub selectors: Mutex<filter::Selectors>,
    /// Producers online.
    pub producers: Mutex<Producers<Channel>>,
    /// The namespaces of clients and topics.
    pub namespaces: namespace::Namespaces,
    /// Queue locks.
    pub locks: Mutex<QueueLocks>,
    /// Sends that wait for their flush.
    pub parked: Parked,
    /// What answers to sends say of this broker.
    pub own_fields: OwnFields,
    /// Maker of message ids.
    pub unique_ids: UniqueIds,
    /// Counters.
    pub stats: Stats,
    /// How long requests take.
    pub rpc: RpcLatency,
    /// How long tools wait for topics.
    pub topic_creation: CreateTimes,
    /// How long tools wait for groups.
    pub group_creation: CreateTimes,
    /// Requests that may block.
    pub workers: Workers,
    /// Registration with the NameServers.
    pub registrar: Registrar,
    /// This broker in its group; none without controllers.
    pub replication: Option<Arc<Replication>>,
    /// Other brokers of the group.
    pub peers: Client,
    /// This broker's certificates and credentials.
    pub tls: rmq_net::tls::Tls,
    /// Bytes behind the end of the log within which a reader does not lag.
    pub memory_window: u64,
    /// When the broker started.
    pub started_at: Timestamp,
    /// Held while the tables are written, while a topic is deleted, and from a change of topics until the
    /// registrar has it.
    pub writing: Mutex<()>,
    /// Last sign of life of what happens by the clock.
    pub pulse: Pulse,
    /// Set first when stopping: sends are refused with a code that clients retry elsewhere.
    pub stopping: AtomicBool,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared")
            .field("identity", &self.identity)
            .finish_non_exhaustive()
    }
}

impl Shared {
    /// The time.
    pub(crate) fn now(&self) -> Timestamp {
        self.clock.now()
    }

    /// Whether the broker is going down.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    /// Why the volume cannot be written or read now, if it cannot. Waits for no disk.
    pub(crate) fn storage_fault(&self) -> Option<String> {
        self.store.io_fault().or_else(|| self.write_health.fault())
    }

    /// Whether the list of members is known and as long as `expectedMembers` says. While it is not, a member
    /// that is missing from it may hold what this one has lost.
    pub(crate) fn knows_all_members(&self) -> bool {
        let expected = self.settings.get().expected_members.get().max(1) as usize;
        (self.replication.as_ref()).is_some_and(|one| one.registered_members() >= expected)
    }

    /// Whether an answer waits after its message was appended: for the disk, or for replicas.
    pub(crate) fn answers_late(&self, settings: &Settings) -> bool {
        settings.flush_disk_type == FlushDiskType::Sync
            || self.replication.as_ref().is_some_and(|one| one.waits())
    }

    /// Counts the roles of this broker: what was stored under an earlier one may be gone.
    pub(crate) fn term(&self) -> u64 {
        self.replication.as_ref().map_or(0, |one| one.term())
    }

    /// Why a message that was just stored may not be answered with success, if it may not.
    pub(crate) fn may_not_answer(&self) -> Option<Failure> {
        let replication = self.replication.as_ref()?;
        (!replication.may_answer()).then(|| {
            Failure::new(
                response_code::SERVICE_NOT_AVAILABLE,
                "this broker is no longer confirmed as master by a controller; send the message \
                 again",
            )
        })
    }

    /// Below this, what was appended may be answered with success.
    pub(crate) fn kept_offset(&self) -> CommitLogOffset {
        match &self.replication {
            Some(replication) => replication.acknowledged(),
            None => self.store.durable_offset(),
        }
    }

    /// The settings of a topic, or code 17.
    pub(crate) fn topic(&self, topic: &str) -> Result<Arc<TopicConfig>, Failure> {
        self.topics
            .get(topic)
            .ok_or_else(|| Failure::no_topic(topic))
    }

    /// Puts topics and tells the NameServers; waits for both. Not on an io thread.
    pub(crate) fn put_topics(&self, topics: Vec<TopicConfig>) -> Result<(), PersistError> {
        self.change_topics(|| self.topics.put(topics, self.now()))
    }

    /// As [`Shared::put_topics`], of a topic that nobody gave settings: one of its name stays as it is.
    pub(crate) fn add_topic(&self, topic: TopicConfig) -> Result<(), Failure> {
        self.check_tables_complete()?;
        Ok(self.change_topics(|| self.topics.put_if_absent(topic, self.now()))?)
    }

    fn change_topics(
        &self,
        change: impl FnOnce() -> Result<Option<Changed>, PersistError>,
    ) -> Result<(), PersistError> {
        // One that is being deleted is made anew only when its messages are gone.
        let writing = self.writing.lock();
        let Some(changed) = change()? else {
            return Ok(());
        };
        // Before any message of these topics.
        change_log::replicate(self);
        let announcement = self.registrar.announce(changed.names, changed.version);
        drop(writing);
        announcement.wait();
        Ok(())
    }

    /// The group, made when the settings allow it. Not on an io thread unless it exists.
    pub(crate) fn find_group(&self, group: &str) -> Result<Arc<SubscriptionGroupConfig>, Failure> {
        if let Some(found) = self.groups.get(group) {
            return Ok(found);
        }
        let settings = self.settings.get();
        let own = system::is_system_group(group);
        let allowed = settings.auto_create_subscription_group || own;
        if !allowed || rmq_types::GroupName::check(group).is_err() {
            return Err(Failure::no_group(group));
        }
        if group.len() > GROUP_BYTES_MAX {
            let mut failure = Failure::no_group(group);
            failure.remark = format!(
                "{}; the name of a new group is limited to {GROUP_BYTES_MAX} bytes",
                failure.remark
            );
            return Err(failure);
        }
        let max = settings.groups_of_clients_max.get() as usize;
        if self.groups.len() >= max && !own {
            return Err(Failure::no_group(group).beyond(max));
        }
        self.check_leads()?;
        self.check_tables_complete()?;
        let made = SubscriptionGroupConfig::named(group);
        self.groups.put_if_absent(made, self.now())?;
        self.groups
            .get(group)
            .ok_or_else(|| Failure::no_group(group))
    }

    /// A topic that the broker itself needs (`%RETRY%`, `%DLQ%`): found or made.
    pub(crate) fn own_topic(
        &self,
        name: &str,
        queues: i32,
        perm: i32,
    ) -> Result<Arc<TopicConfig>, Failure> {
        if let Some(found) = self.topics.get(name) {
            return Ok(found);
        }
        rmq_types::TopicName::check(name)?;
        self.check_leads()?;
        let topic = TopicConfig {
            read_queue_nums: queues,
            write_queue_nums: queues,
            perm,
            ..TopicConfig::named(name)
        };
        self.add_topic(topic)?;
        self.topic(name)
    }

    /// Fails on a master that cannot tell a new topic, group or reader from one that it has lost.
    pub(crate) fn check_tables_complete(&self) -> Result<(), Failure> {
        match &self.replication {
            Some(member) if member.metadata.is_incomplete() && member.is_master() => {
                Err(Failure::new(
                    response_code::SERVICE_NOT_AVAILABLE,
                    "this master has lost topics, groups or offsets and is waiting for the \
                     tables of the other members: start them, then try again",
                ))
            }
            _ => Ok(()),
        }
    }

    /// Takes a closed connection out of every table.
    pub(crate) fn forget_connection(&self, connection: u64) {
        self.each_subsystem(|it| it.connection_closed(connection));
        self.producers.lock().leave_all(connection);
        self.namespaces.set_client(connection, None);
        let left = self.consumers.lock().leave_all(connection);
        for group in left {
            self.notify_members(&group);
        }
    }

    /// Tells the members of a group to rebalance.
    pub(crate) fn notify_members(&self, group: &str) {
        let enabled = self
            .groups
            .get(group)
            .is_none_or(|config| config.notify_consumer_ids_changed_enable);
        if !enabled {
            return;
        }
        // The time is read under the lock, or a slower thread would look like a clock that stepped back.
        let channels = self.consumers.lock().members_to_notify(group, self.now());
        let notice = rmq_protocol::remoting::Command::oneway(
            rmq_protocol::remoting::request_code::NOTIFY_CONSUMER_IDS_CHANGED,
        );
        for channel in channels {
            let namespace = self.namespaces.of_client(channel.id().0);
            let name = namespace::shown(namespace.as_deref(), group);
            let notice = notice.clone().with_ext("consumerGroup", name);
            if let Err(error) = channel.send(&notice) {
                tracing::debug!(
                    group, peer = %channel.peer_addr(), %error,
                    "cannot notify a consumer that its group has changed"
                );
            }
        }
    }
}
