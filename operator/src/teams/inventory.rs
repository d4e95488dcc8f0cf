//! What the brokers hold of a cluster's teams.

use super::{Ledger, ledger};
use rmq_admin::{AdminClient, AskError, Extract};
use rmq_protocol::body::TopicConfig;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// What the operator remembers of one cluster's teams. A restart reads it from the brokers again.
#[derive(Default)]
pub(crate) struct Books {
    pub(crate) ledger: Ledger,
    pub(crate) due: Option<Instant>,
    /// The prefixes under which topics and groups are counted.
    pub(crate) prefixes: BTreeSet<String>,
    /// By the address of a master.
    pub(crate) tables: HashMap<String, TeamTables>,
    pub(crate) was_ever_read: bool,
    /// Super users are the owner's, whatever their names.
    pub(crate) supers: Vec<String>,
    pub(crate) failure: Option<String>,
    /// Held while a team's part of an ACL is read and replaced.
    pub(crate) acl_edit: Arc<Mutex<()>>,
}

/// The teams' part of a master's tables.
#[derive(Clone, Default)]
pub(crate) struct TeamTables {
    /// Each with its numbers of read and write queues.
    pub(crate) topics: Extract<(String, i32, i32)>,
    pub(crate) groups: Extract<String>,
}

impl TeamTables {
    pub(crate) async fn refresh(
        &mut self,
        admin: &AdminClient,
        master: &str,
        prefixes: &BTreeSet<String>,
    ) -> Result<(), AskError> {
        let of_team = |name: String| {
            prefixes
                .iter()
                .any(|it| name.starts_with(it))
                .then_some(name)
        };
        let topic =
            |name, it: TopicConfig| Some((of_team(name)?, it.read_queue_nums, it.write_queue_nums));
        admin
            .refresh_topics(master, &mut self.topics, topic)
            .await?;
        admin
            .refresh_groups(master, &mut self.groups, |name, _| of_team(name))
            .await
    }

    pub(crate) fn amounts(&self) -> impl Iterator<Item = (String, ledger::Amounts)> {
        let topics = self.topics.rows().iter();
        let topics =
            topics.map(|(name, read, write)| (name.clone(), ledger::of_topic(*read, *write)));
        let groups = self.groups.rows().iter();
        topics.chain(groups.map(|name| (name.clone(), ledger::of_group())))
    }
}
