//! A topic, or some of its queues, leaves a broker group: closed to sends, drained, closed to reads.
//!
//! **Invariant:** nothing is closed to reads while the broker lists something that was not given up, or while more may
//! come: brokers, like Java's, accept sends from a producer with an old route.

use crate::model::Backlog;
use crate::model::units::{time, timestamp};
use crate::resources::outcome::Outcome;
use crate::resources::topic::{Found, Place, Readers, shrinks, wanted};
use rmq_admin::{AdminClient, AskError, Part};
use rmq_operator_api::{
    Expendable, LeavingGroup, ManagedMode, ObjectDeletionPolicy, ScaleInSpec, Topic,
};
use rmq_protocol::body::{Holdings, OtherReaders, PERM_WRITE};
use rmq_types::{Clock as _, SystemClock, TopicName};
use std::time::Duration;

/// What is still waited for, if anything.
type Wait = Result<Option<String>, AskError>;

/// The removal of what a topic's spec no longer has.
#[derive(Clone, Copy)]
pub(super) struct Departure<'a> {
    pub(super) topic: &'a Topic,
    pub(super) name: &'a TopicName,
    pub(super) admin: &'a AdminClient,
    pub(super) scale_in: &'a ScaleInSpec,
    /// Whether the status may change for new figures alone; the same throughout one reconcile.
    pub(super) are_figures_due: &'a (dyn Fn() -> bool + Sync),
}

impl Departure<'_> {
    /// Removes drained queues from the topic's `homes`. Returns the groups that still have some to drain.
    pub(super) async fn shrink_all(
        self,
        homes: &[Place],
        readers: &Readers,
        outcome: &mut Outcome,
    ) -> Vec<LeavingGroup> {
        let mut shrinking = Vec::new();
        for Place { broker, found, .. } in homes {
            let mut told = told(self.topic.status.as_ref().map(|it| &it.shrinking), broker);
            if let Ok(home) = found {
                if !shrinks(self.topic, home.config.as_ref()) {
                    continue;
                }
                // Queues that were open until now get a quiet period of their own.
                let writes = home.config.as_ref().map(|it| it.write_queue_nums);
                told.take_if(|_| writes > Some(self.topic.spec.write_queues));
                if outcome.applied.contains(broker) {
                    let wait = self.shrink((broker, home), readers, &mut told).await;
                    let wait = wait.unwrap_or_else(|error| Some(error.to_string()));
                    outcome.pending.extend(wait.map(|why| {
                        format!("{broker} keeps serving the queues that the spec removes: {why}")
                    }));
                }
            }
            shrinking.extend(told);
        }
        shrinking
    }

    /// Takes the topic off the `others`. Returns the groups that it is still leaving.
    pub(super) async fn leave_all(
        self,
        others: Vec<Place>,
        may_close: bool,
        readers: &Readers,
        outcome: &mut Outcome,
    ) -> Vec<LeavingGroup> {
        let before = self.topic.status.as_ref().map(|status| &status.leaving);
        let mut leaving = Vec::new();
        for Place { broker, found, .. } in others {
            // The entry outlasts a failed request, so that its quiet period does not start again.
            let mut entry = told(before, &broker);
            let wait = match found {
                Ok(found) => {
                    let left = self.leave((&broker, found), may_close, readers, &mut entry);
                    left.await.unwrap_or_else(|error| Some(error.to_string()))
                }
                Err(reason) => Some(reason),
            };
            let wait = wait.map(|why| format!("the topic is leaving {broker}: {why}"));
            outcome.pending.extend(wait);
            leaving.extend(entry);
        }
        leaving
    }

    /// Applies the rest of the spec once that hides nothing.
    async fn shrink(
        self,
        (broker, home): (&str, &Found),
        readers: &Readers,
        told: &mut Option<LeavingGroup>,
    ) -> Wait {
        let (admin, at) = (self.admin, &home.address);
        // Read again, because this reconcile may have changed its attributes.
        let Some(has) = admin.topic_config(at, self.name).await? else {
            return Ok(Some("the topic was deleted meanwhile".to_owned()));
        };
        let group = told.get_or_insert_with(|| closed_now(broker));
        if readers.doubt.is_some() {
            return Ok(readers.doubt.clone());
        }
        let (wanted, others) = (wanted(self.topic, Some(&has)), self.others(readers));
        let hidden = admin
            .hidden_at(at, self.name, (&has, &wanted), &others)
            .await?;
        let wait = self.wait(group, &hidden, &self.scale_in.give_up);
        if wait.is_none() {
            admin.put_topic_config(at, &wanted).await?;
            *told = None;
        }
        Ok(wait)
    }

    /// The next step away from a broker; keeps what is `told` of it true.
    async fn leave(
        self,
        (broker, Found { address, config }): (&str, Found),
        may_close: bool,
        readers: &Readers,
        told: &mut Option<LeavingGroup>,
    ) -> Wait {
        let waits = |why: &str| Ok(Some(why.to_owned()));
        let Some(mut config) = config else {
            *told = None;
            return Ok(None);
        };
        if config.perm & PERM_WRITE != 0 {
            *told = None;
        }
        if self.topic.spec.managed == ManagedMode::AdoptOnly {
            return waits("the group still has the topic (managed: AdoptOnly)");
        }
        if !may_close {
            return waits("the target groups do not accept sends yet");
        }
        let closed = self.topic.spec.permission.bits() & !PERM_WRITE;
        if config.perm != closed {
            config.perm = closed;
            self.admin.put_topic_config(&address, &config).await?;
        }
        let group = told.get_or_insert_with(|| closed_now(broker));
        if let Some(doubt) = &readers.doubt {
            return waits(doubt);
        }
        let (part, others) = (Part::Topic(self.name), self.others(readers));
        let holdings = self.admin.holdings_at(&address, part, &others).await?;
        let deletes = self.topic.spec.deletion_policy == ObjectDeletionPolicy::Delete;
        let mut give_up = self.scale_in.give_up.clone();
        if !deletes {
            // The group goes on serving it.
            give_up.push(Expendable::History);
        }
        let wait = self.wait(group, &holdings, &give_up);
        if wait.is_none() && deletes {
            self.admin.delete_topic_of(&address, self.name).await?;
            tracing::info!(
                topic = self.name.as_str(),
                broker,
                "deleted the topic from a group that it has left"
            );
            *told = None;
        }
        Ok(wait)
    }

    fn others(self, readers: &Readers) -> OtherReaders {
        let groups = readers.groups.keys().cloned().collect();
        OtherReaders {
            readers: [(self.name.as_str().to_owned(), groups)].into(),
        }
    }

    /// Notes in `group` what is left, and says what is waited for. Old figures stay until new ones are due.
    fn wait(
        self,
        group: &mut LeavingGroup,
        holdings: &Holdings,
        give_up: &[Expendable],
    ) -> Option<String> {
        let left = Backlog::of(holdings, give_up);
        let still_waits = group.waiting_for.is_some() && left.waiting_for.is_some();
        let moved =
            (group.remaining_messages, &group.waiting_for) != (left.remaining, &left.waiting_for);
        if moved && (!still_waits || (self.are_figures_due)()) {
            (group.remaining_messages, group.waiting_for) = (left.remaining, left.waiting_for);
        }
        let closed_at = timestamp(&group.closed_at);
        let last = left
            .newest_at
            .map_or(closed_at, |newest| newest.max(closed_at));
        let quiet = Duration::from_millis(SystemClock.now().since(last).max(0).unsigned_abs());
        let may_get_sends = quiet < self.scale_in.quiet_period.get();
        let producers = may_get_sends.then(|| "producers may still have the old route".to_owned());
        group.waiting_for.clone().or(producers)
    }
}

fn closed_now(broker: &str) -> LeavingGroup {
    LeavingGroup {
        broker: broker.to_owned(),
        closed_at: time(SystemClock.now()),
        remaining_messages: 0,
        waiting_for: None,
    }
}

/// What a list in the status says of a broker.
fn told(groups: Option<&Vec<LeavingGroup>>, broker: &str) -> Option<LeavingGroup> {
    groups?.iter().find(|group| group.broker == broker).cloned()
}
