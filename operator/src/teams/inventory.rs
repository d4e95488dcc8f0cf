//! Reads what the masters hold under the teams' prefixes into the [`Ledger`].
//!
//! **Invariant:** nothing is admitted before a master has been read for every prefix, so a restart of the operator
//! frees no ceiling.

use super::{AdmissionError, Declared, Ledger, Usage, usage};
use crate::resources::brokers::Master;
use crate::resources::outcome::Outcome;
use rmq_admin::{AdminClient, AskError, Extract};
use rmq_operator_api::TeamGrant;
use rmq_protocol::body::{QuotaKind, TopicConfig};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

const REFRESH_AFTER: Duration = Duration::from_secs(30);
/// Applies instead while a master does not respond.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// What the operator remembers of one cluster's teams.
#[derive(Default)]
pub(crate) struct Inventory {
    ledger: Ledger,
    /// The prefixes under which topics and groups are counted.
    prefixes: BTreeSet<String>,
    /// By the address of their master, which sends a table again only if it has changed.
    tables: HashMap<String, Tables>,
    /// They belong to the cluster's owner, whatever their names.
    super_users: BTreeSet<String>,
    has_reading: bool,
    refresh_at: Option<Instant>,
    /// Why the last reading is incomplete.
    failure: Option<String>,
    /// By user, while somebody holds or awaits them.
    acl_locks: HashMap<String, Arc<Mutex<()>>>,
}

/// The teams' part of a master's tables.
#[derive(Clone, Default)]
struct Tables {
    topics: Extract<TopicRow>,
    groups: Extract<String>,
}

#[derive(Clone, Default)]
struct TopicRow {
    name: String,
    queues: i32,
}

/// What the masters report in one refresh.
#[derive(Default)]
struct Reading {
    tables: HashMap<String, Tables>,
    users: Vec<(String, Usage)>,
    super_users: BTreeSet<String>,
}

impl Inventory {
    /// Counts under the prefixes of these grants too. Earlier readings say nothing of a new prefix.
    pub(crate) fn track(&mut self, grants: &[TeamGrant]) {
        for grant in grants {
            if self.prefixes.insert(grant.prefix.clone()) {
                self.tables.clear();
                self.refresh_at = None;
                self.has_reading = false;
            }
        }
    }

    pub(crate) fn is_stale(&self) -> bool {
        self.refresh_at.is_none_or(|time| Instant::now() >= time)
    }

    /// Reads the masters. Only a cluster with access control `has_users`.
    pub(crate) async fn refresh(
        &mut self,
        admin: &AdminClient,
        masters: Vec<Master>,
        has_users: bool,
    ) {
        let mut reading = Reading::default();
        let mut outcome = Outcome::default();
        for master in masters {
            match master.address {
                Ok(address) => {
                    let read = Box::pin(self.read(admin, &address, has_users, &mut reading)).await;
                    outcome.record(master.broker, read.map(|()| true));
                }
                Err(why) => outcome.failed.push(format!("{}: {why}", master.broker)),
            }
        }
        let is_complete = outcome.failed.is_empty();
        let of_tables = reading.tables.values().flat_map(Tables::usage);
        self.ledger
            .record(of_tables.chain(reading.users), is_complete);
        self.tables = reading.tables;
        if !outcome.applied.is_empty() {
            self.super_users = reading.super_users;
            self.has_reading = true;
        }
        let wait = if is_complete {
            REFRESH_AFTER
        } else {
            RETRY_AFTER
        };
        self.refresh_at = Some(Instant::now() + wait);
        let silent = outcome.into_complete().err();
        self.failure = silent.map(|groups| format!("no figures from {groups:.200}"));
    }

    async fn read(
        &self,
        admin: &AdminClient,
        master: &str,
        has_users: bool,
        reading: &mut Reading,
    ) -> Result<(), AskError> {
        let is_tracked = |name: &str| self.prefixes.iter().any(|prefix| name.starts_with(prefix));
        let topic = |name: String, config: TopicConfig| {
            let queues = config.read_queue_nums.max(config.write_queue_nums);
            is_tracked(&name).then_some(TopicRow { name, queues })
        };
        let group = |name: String, _| is_tracked(&name).then_some(name);
        let mut tables = self.tables.get(master).cloned().unwrap_or_default();
        admin
            .refresh_topics(master, &mut tables.topics, topic)
            .await?;
        admin
            .refresh_groups(master, &mut tables.groups, group)
            .await?;
        reading.tables.insert(master.to_owned(), tables);
        if !has_users {
            return Ok(());
        }
        let mut quotas = admin.quotas_at(master).await?;
        for user in admin.users_at(master).await? {
            if user.user_type.as_deref() == Some("Super") {
                reading.super_users.insert(user.username.clone());
            }
            let quota = quotas.remove(&(QuotaKind::User, user.username.clone()));
            let usage = usage::of_user(quota.unwrap_or_default());
            reading.users.push((user.username, usage));
        }
        Ok(())
    }

    /// As [`Ledger::admit`], against what the masters hold.
    pub(crate) fn admit<K: Declared>(
        &mut self,
        grant: &TeamGrant,
        object: &K,
    ) -> Result<K, AdmissionError> {
        if !self.has_reading {
            let why = self.failure.clone().unwrap_or_default();
            return Err(AdmissionError::UsageUnknown(why));
        }
        if K::kind(&()) == "User" && self.is_super_user(object.stored_name()) {
            return Err(AdmissionError::NameOfSuperUser);
        }
        self.ledger.admit(grant, object)
    }

    pub(crate) fn is_super_user(&self, name: &str) -> bool {
        self.super_users.contains(name)
    }

    pub(crate) fn used(&self, grant: &TeamGrant) -> BTreeMap<String, i64> {
        self.ledger.used(grant)
    }

    pub(crate) fn failure(&self) -> Option<&String> {
        self.failure.as_ref()
    }

    /// The lock to hold while a team's part of an ACL is read and replaced.
    pub(crate) fn acl_lock(&mut self, username: &str) -> Arc<Mutex<()>> {
        self.acl_locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        Arc::clone(self.acl_locks.entry(username.to_owned()).or_default())
    }
}

impl Tables {
    fn usage(&self) -> impl Iterator<Item = (String, Usage)> {
        let topics = self.topics.rows().iter();
        let groups = self.groups.rows().iter();
        topics
            .map(|topic| (topic.name.clone(), usage::of_topic(topic.queues)))
            .chain(groups.map(|name| (name.clone(), usage::of_group())))
    }
}
