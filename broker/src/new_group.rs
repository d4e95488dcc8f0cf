//! Gives a broker group that is added to a cluster the consumer groups and the quotas of the others.
//!
//! A group counts as new if it has no topic, consumer group or quota of its own when it gets a master. These tables
//! record no times and no deletions, unlike that of users, so they are copied once. Tools send later changes to every
//! group.
//!
//! **Invariant:** a copy replaces only defaults, never what somebody has set here.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::future::join_all;
use rmq_protocol::{
    body::{SubscriptionGroupConfig, SubscriptionGroupWrapper},
    lite::Binding,
    remoting::{Command, request_code, response_code},
};
use rmq_requests::peer::GET_QUOTA_TABLE;
use rmq_types::{GroupName, system::is_system_group};
use tokio::sync::Notify;

use crate::{
    files::LoadError,
    metadata::{ConfigTable, StoredQuota, system_topics},
    new_queues::NewQueues,
    shared::{Capability, Failure, Promotion, Scheduler, Shared, Subsystem, change_log},
};

const RETRY: Duration = Duration::from_secs(1);
/// The pause of a master that may not write yet.
const SOON: Duration = Duration::from_millis(50);

pub(crate) struct NewGroup {
    shared: Arc<Shared>,
    cluster: Arc<NewQueues>,
    needs_copy: AtomicBool,
    scheduler: Scheduler,
    stopped: Notify,
}

/// What another broker group has.
struct Offer {
    groups: SubscriptionGroupWrapper,
    quotas: Vec<StoredQuota>,
}

impl Offer {
    fn is_empty(&self) -> bool {
        self.groups.subscription_group_table.is_empty() && self.quotas.is_empty()
    }
}

impl NewGroup {
    pub(crate) fn new(shared: Arc<Shared>, cluster: Arc<NewQueues>) -> Self {
        Self {
            shared,
            cluster,
            needs_copy: AtomicBool::new(false),
            scheduler: Scheduler::default(),
            stopped: Notify::new(),
        }
    }

    fn is_new(&self) -> bool {
        let shared = &self.shared;
        let built_in = system_topics(&shared.settings.get());
        let is_built_in = |name: &str| built_in.iter().any(|it| it.topic_name == name);
        let (_, topics) = shared.tables.topics().snapshot();
        let (_, groups) = shared.tables.groups().snapshot();
        topics.iter().all(|it| is_built_in(&it.topic_name))
            && groups.iter().all(|it| is_system_group(&it.group_name))
            && shared.access.limits.table.len() == 0
            // Lost tables are empty too, and come back from the other members.
            && !(shared.role.change_log()).is_some_and(change_log::ChangeLog::is_incomplete)
    }

    /// Asks every other group once. The copy is finished when one had something, or all have responded.
    fn copy(&self) {
        let responses = self.shared.process.block_on(async {
            tokio::select! {
                responses = self.ask_all() => responses,
                () = self.stopped.notified() => None,
            }
        });
        let Some(responses) = responses else {
            return;
        };
        let is_complete = responses.iter().all(Option::is_some);
        let mut offers: Vec<_> = responses.into_iter().flatten().collect();
        offers.retain(|it| !it.is_empty());
        let is_finished = is_complete || !offers.is_empty();
        match offers.into_iter().try_for_each(|it| self.store(it)) {
            Ok(()) => self.needs_copy.store(!is_finished, Ordering::Relaxed),
            Err(failure) => tracing::warn!(
                error = failure.remark,
                "cannot store the consumer groups and quotas of the other broker groups; will retry"
            ),
        }
    }

    /// `None` if no NameServer responds.
    async fn ask_all(&self) -> Option<Vec<Option<Offer>>> {
        let masters = self.cluster.masters().await?;
        let asked = masters.values().map(|master| self.ask(master.as_deref()));
        Some(join_all(asked).await)
    }

    async fn ask(&self, master: Option<&str>) -> Option<Offer> {
        let master = master?;
        let ask = |code| self.cluster.call(master, Command::request(code));
        let (groups, quotas) = tokio::join!(
            ask(request_code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG),
            ask(GET_QUOTA_TABLE)
        );
        let mut offer = Offer {
            groups: match body_of(master, groups?)? {
                Table::Absent => SubscriptionGroupWrapper::default(),
                Table::Whole(body) => SubscriptionGroupWrapper::from_json(&body).ok()?,
            },
            quotas: match body_of(master, quotas?)? {
                Table::Absent => Vec::new(),
                Table::Whole(body) => ConfigTable::quotas_in(&body).ok()?,
            },
        };
        offer.groups.subscription_group_table.retain(|_, it| {
            GroupName::check(&it.group_name).is_ok() && !is_system_group(&it.group_name)
        });
        Some(offer)
    }

    fn store(&self, offer: Offer) -> Result<(), Failure> {
        let shared = &self.shared;
        let table = shared.tables.groups();
        shared.role.check_leads()?;
        shared.role.check_tables_complete()?;
        // A consumer's heartbeat may have created its group meanwhile.
        let is_default = |name: &str| {
            (table.get(name)).is_none_or(|own| *own == SubscriptionGroupConfig::named(name))
        };
        let groups = offer.groups.subscription_group_table.into_values();
        let groups: Vec<_> = groups.filter(|it| is_default(&it.group_name)).collect();
        for group in &groups {
            if Binding::of(&group.attributes).is_some() {
                shared.role.require(Capability::Native, "lite topics")?;
            }
            if group.mode().is_some() {
                shared
                    .role
                    .require(Capability::Native, "a consumer group's mode")?;
            }
        }
        let count = groups.len();
        table.put(groups, shared.now())?;
        table.add_forbidden(offer.groups.forbidden_table, shared.now())?;
        let quotas = offer.quotas.iter().filter_map(|record| {
            let (kind, name) = record.subject()?;
            Some((kind, name, record))
        });
        shared.edit_quotas(quotas, |own, theirs| {
            if own.quota.is_empty() {
                own.quota = theirs.quota;
            }
            if own.creator.is_none() {
                own.creator.clone_from(&theirs.creator);
            }
        })?;
        change_log::replicate(shared);
        tracing::info!(
            consumer_groups = count,
            quotas = offer.quotas.len(),
            "copied the consumer groups and quotas of another broker group"
        );
        Ok(())
    }
}

/// A table in a response.
enum Table {
    /// The broker will never give it.
    Absent,
    Whole(bytes::Bytes),
}

/// `None` if the request may succeed later.
fn body_of(master: &str, response: Command) -> Option<Table> {
    match response.code {
        response_code::SUCCESS => Some(Table::Whole(response.body)),
        // Java's brokers have no quotas.
        response_code::REQUEST_CODE_NOT_SUPPORTED => Some(Table::Absent),
        response_code::NO_PERMISSION => {
            tracing::warn!(
                master,
                "another broker group refuses to give this new one its consumer groups or quotas; create them \
                 here, and set peerTlsMode or innerClientAuthenticationCredentials"
            );
            Some(Table::Absent)
        }
        _ => None,
    }
}

impl Subsystem for NewGroup {
    fn thread_name(&self) -> Option<&'static str> {
        Some("new-group")
    }

    fn run(&self) {
        while self.scheduler.wait() {
            if !self.needs_copy.load(Ordering::Relaxed) {
                continue;
            }
            if self.shared.role.leads() {
                self.copy();
                self.scheduler.wake_in(RETRY);
            } else if self.shared.role.elected().is_some() {
                self.scheduler.wake_in(SOON);
            }
        }
    }

    fn promote(&self, _promotion: &Promotion) -> Result<(), LoadError> {
        self.needs_copy.store(self.is_new(), Ordering::Relaxed);
        // A single broker's ports are still closed. An election must not wait for the other groups.
        if !self.shared.role.is_member() && self.needs_copy.load(Ordering::Relaxed) {
            self.copy();
        }
        self.scheduler.wake();
        Ok(())
    }

    fn wake(&self) {
        self.scheduler.wake();
    }

    fn stop(&self) {
        self.scheduler.stop();
        self.stopped.notify_one();
    }
}
