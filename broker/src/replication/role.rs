//! Becoming master or replica, and what starts and stops with the role.
//!
//! **Invariant:** runs on the replication thread, one change after the other, with every link closed
//! and nobody served; an epoch is on the disk before anything is appended or confirmed in it. A process never goes on
//! in an epoch that it had before it started.

use std::{collections::BTreeSet, sync::Arc};

use rmq_protocol::remoting::response_code;
use rmq_replica::{AckRule, EpochStart, Epochs, Master, Replica, ReplicaAction};
use rmq_store::CutError;
use rmq_types::{BrokerId, CommitLogOffset, MasterEpoch, member::Contact};

use super::{epoch_file, lock_log, metadata};
use crate::{
    files::{LoadError, PersistError},
    shared::{
        Promotion, Replication, Shared, Tables, change_log, commit,
        role::{Role, Stage, State, Unstored, View},
        session::QueueLocks,
    },
};

/// A master whose volume refused its epoch tries again this often.
const STORE_EVERY_MILLIS: u64 = 1000;

/// Why a broker cannot take its role.
#[derive(Debug, thiserror::Error)]
pub(super) enum RoleError {
    #[error(transparent)]
    Seal(#[from] CutError),
    #[error(transparent)]
    Persist(#[from] PersistError),
    #[error("the new epoch does not follow the epochs of the log: {0}")]
    Order(#[from] rmq_replica::EpochOrderError),
    #[error("the new epoch is not the last one in the epoch list")]
    NotLast,
    #[error(transparent)]
    Feature(#[from] LoadError),
}

enum Step {
    Stay,
    Lead(BrokerId),
    Follow(Option<BrokerId>),
}

/// Takes the role that the newest view gives.
pub(super) fn follow_view(shared: &Arc<Shared>, replication: &Replication) {
    let (step, view) = {
        let mut state = replication.state();
        let directive = state.membership.directive();
        let waits = directive.is_some_and(|one| one.rebuilding || one.history.is_none());
        let view = state
            .view
            .clone()
            .filter(|view| view.epoch > MasterEpoch::default());
        let Some(view) = view else {
            drop(state);
            // As a replica it is known to the NameServers, through which tools find the group that waits.
            if waits && shared.settings.get().expected_members.get() > 1 {
                become_replica(shared, replication);
            }
            return;
        };
        (next_step(&mut state, &view, replication.incarnation), view)
    };
    match step {
        Step::Stay => store_epoch_late(shared, replication),
        // The repair task asks the other members first, and then wakes this thread.
        Step::Lead(_)
            if shared.store.has_damage() && !shared.reads.damage.was_tried_in(view.epoch) => {}
        Step::Lead(me) => {
            leave(shared, replication);
            if let Err(error) = lead(shared, replication, &view, me) {
                tracing::error!(epoch = %view.epoch, %error, "cannot become master");
                if let RoleError::Persist(error) = &error {
                    shared.tables.health().note(error);
                }
                replication.state().declined = Some(view.epoch);
                follow(shared, replication, None, &view);
            }
        }
        Step::Follow(master) => follow(shared, replication, master, &view),
    }
}

fn next_step(state: &mut State, view: &View, incarnation: u64) -> Step {
    let Some(me) = state.id else {
        return Step::Stay;
    };
    if state.membership.is_foreign() {
        return Step::Follow(None);
    }
    if view.epoch < state.known_epoch() {
        return Step::Stay;
    }
    let master = view.master.as_ref().map(|(id, _)| *id);
    if master != Some(me) {
        return Step::Follow(master);
    }
    let gone_by = state.declined == Some(view.epoch)
        || state.stored_epoch() >= Some(view.epoch)
        || state.membership.has_fenced(view.epoch);
    // The election was based on a report. Only the process that made it knows that it still holds.
    let outdated = view.elected.map_or_else(
        // A log that lost its end no longer shows that an earlier process led this epoch, but the file does.
        || lacks_what_was_promised(state, view) || state.highest_stored == view.epoch,
        |elected| elected != incarnation,
    );
    match &state.role {
        Role::Master(master) if master.epoch() == view.epoch => Step::Stay,
        _ if gone_by || outdated => {
            if state.declined.replace(view.epoch) != Some(view.epoch) {
                tracing::warn!(epoch = %view.epoch,
                    "declining the master role: this broker has restarted since the election or \
                     may be missing messages");
            }
            // Readers are served meanwhile.
            Step::Follow(None)
        }
        _ => Step::Lead(me),
    }
}

/// What the controllers know may be older than the power cut that took bytes from this broker.
fn lacks_what_was_promised(state: &State, view: &View) -> bool {
    state.may_lack && !view.unclean && view.rule != AckRule::Async
}

/// Ends the present role; readers are served as by a replica that follows nobody.
pub(super) fn step_down(shared: &Arc<Shared>, replication: &Replication) {
    leave(shared, replication);
    become_replica(shared, replication);
}

/// Ends the present role: nobody is served, nothing is appended, no link is left.
fn leave(shared: &Arc<Shared>, replication: &Replication) {
    let led = replication.is_master();
    replication.install(Role::Nobody, AckRule::AllInSync);
    shared.store.take_appends(false);
    replication.close_links();
    if led {
        shared.each_subsystem(|it| it.demote());
        *shared.sessions.locks() = QueueLocks::default();
        let code = response_code::SERVICE_NOT_AVAILABLE;
        let reason = "this broker is not master any more: send again";
        commit::refuse_parked(&shared.stats, shared.writes.parked.drain(), code, reason);
    }
}

fn lead(
    shared: &Arc<Shared>,
    replication: &Replication,
    view: &View,
    me: BrokerId,
) -> Result<(), RoleError> {
    // What a former master said of the migration is stored by now, or is never taken.
    let _unchanged = shared.role.migration().changing();
    let follows = shared.role.migration().stage() == Stage::Following;
    let start = shared.store.seal()?;
    shared.store.cancel_cut();
    let (mut epochs, confirmed, members) = {
        let mut state = replication.state();
        let members: BTreeSet<BrokerId> = state.members.keys().copied().collect();
        state.followed = false;
        (state.epochs.clone(), state.confirmed, members)
    };
    let last = epochs.last().map(|last| last.epoch);
    begin_history(&mut epochs, shared.store.log_bounds().min, start);
    epochs.push(EpochStart {
        epoch: view.epoch,
        start,
    })?;
    replication.state().membership.adopt_history();
    let stored = is_written(&shared.tables, view, store_epoch(replication, &epochs))?;
    let promotion = rmq_replica::Promotion {
        me,
        registered: members.union(&view.set).copied().collect(),
        epoch: view.epoch,
        set: view.set.clone(),
        set_epoch: view.set_epoch,
        rule_at_least: view.rule,
    };
    let options = replication.options.master_now(&shared.settings.get());
    let rule = options.rule.at_least(view.rule);
    let now = replication.now();
    let master = Master::promote(options, promotion, epochs, confirmed, now);
    let mut master = master.ok_or(RoleError::NotLast)?;
    // What this broker holds is the truth now, also what was not acknowledged yet.
    shared.store.bound_reads(None);
    shared.store.take_appends(stored && !follows);
    let tables_stored = follows
        || is_written(
            &shared.tables,
            view,
            metadata::lead(shared, replication, view.epoch),
        )?;
    let unstored = (!stored || !tables_stored).then_some(Unstored {
        tables: !tables_stored,
        tried_at: now,
    });
    shared.store.take_appends(unstored.is_none() && !follows);
    master.set_epoch_stored(unstored.is_none());
    if !follows {
        lock_log::recover(shared, replication);
        shared.promote(&Promotion {
            previous_epoch: last,
            log_end: start,
        })?;
    }
    shared.role.set_migrating(follows);
    if rule != AckRule::Async {
        shared.store.bound_reads(Some(confirmed.min(start)));
    }
    replication.state().declined = None;
    replication.state().unstored = unstored;
    replication.install(Role::Master(Box::new(master)), rule);
    note_idle_end(shared, replication, view.epoch, start);
    replication.advance(shared);
    shared.peers.registrar.refresh();
    replication.beat.notify_one();
    replication.ask_members.notify_one();

    shared.each_subsystem(|it| it.wake());
    rouse_consumers(shared);
    tracing::info!(
        epoch = %view.epoch, %start, set = ?view.set, ?rule,
        "this broker is now the master of its group"
    );
    Ok(())
}

/// A lost node resets no connection, and Java's consumers wait 30 s for a pull. A rebalance makes them ask the former
/// master with a timeout of 3 s, after which they close the connection and pull again.
fn rouse_consumers(shared: &Shared) {
    let groups = shared.sessions.consumers().group_names();
    for group in groups {
        shared.notify_members(&group);
    }
}

/// Does what [`lead`] left out for a master that followed a Java master. It stays in its epoch.
pub(super) fn lead_after_migration(
    shared: &Shared,
    replication: &Replication,
) -> Result<(), RoleError> {
    let log_end = shared.store.max_offset();
    let led = replication.with_whole_log(&shared.store, || {
        // Changes in the copied log are older than the copied tables.
        metadata::mark(shared);
        metadata::lead(shared, replication, replication.epoch())?;
        shared.store.take_appends(true);
        Ok(shared.promote(&Promotion {
            previous_epoch: None,
            log_end,
        })?)
    });
    if led.is_err() {
        shared.store.take_appends(false);
        shared.each_subsystem(|it| it.demote());
        return led;
    }
    shared.role.set_migrating(false);
    change_log::replicate_progress(shared);
    shared.peers.registrar.refresh();
    shared.each_subsystem(|it| it.wake());
    tracing::info!(%log_end, "this broker group has taken over from the old master");
    Ok(())
}

fn store_epoch(replication: &Replication, epochs: &Epochs) -> Result<(), PersistError> {
    replication.save_membership()?;
    epoch_file::store(&replication.options.epoch_file, epochs)
}

/// Whether a write of a new master succeeded. After a failure it can still serve reads, provided that the
/// controllers name the elected process: they then hear of the failure, and elect a healthy member if they can.
fn is_written(
    tables: &Tables,
    view: &View,
    written: Result<(), PersistError>,
) -> Result<bool, PersistError> {
    match written {
        Err(error) if view.elected.is_some() => {
            tables.health().note(&error);
            tracing::error!(
                epoch = %view.epoch, %error,
                "this master serves only reads until it can write to its volume"
            );
            Ok(false)
        }
        other => other.map(|()| true),
    }
}

/// Tries again to write what this master could not when it took office.
fn store_epoch_late(shared: &Shared, replication: &Replication) {
    let now = replication.now();
    let (tables, epoch, epochs) = {
        let mut state = replication.state();
        let due = |one: &&mut Unstored| now.since(one.tried_at) >= STORE_EVERY_MILLIS;
        let Some(unstored) = state.unstored.as_mut().filter(due) else {
            return;
        };
        unstored.tried_at = now;
        let tables = unstored.tables;
        (tables, state.known_epoch(), state.stored_epochs().clone())
    };
    let mut written = store_epoch(replication, &epochs);
    if tables && written.is_ok() {
        written = metadata::lead(shared, replication, epoch);
    }
    if written.is_ok() {
        replication.note_epoch_stored();
        shared.peers.registrar.refresh();
        tracing::info!(%epoch, "this master can write to its volume again");
    }
}

/// Writes what every new master writes by itself, so that any later byte is known to come from a client.
fn note_idle_end(
    shared: &Shared,
    replication: &Replication,
    epoch: MasterEpoch,
    start: CommitLogOffset,
) {
    change_log::replicate_progress(shared);
    let end = shared.store.log_bounds().end;
    let leased = replication.with_master(|master, _| master.lease_until().is_some());
    let idle_end = if leased == Some(false) { end } else { start };
    let mut state = replication.state();
    state.membership.leads(epoch, idle_end);
    replication.publish_exclusion(&state);
}

/// A log that was written before there were controllers is epoch 0.
fn begin_history(epochs: &mut Epochs, min: CommitLogOffset, end: CommitLogOffset) {
    if epochs.last().is_none() && end > min {
        // The first entry of an empty list is always taken.
        let _ = epochs.push(EpochStart {
            epoch: MasterEpoch::default(),
            start: min,
        });
    }
}

fn become_replica(shared: &Arc<Shared>, replication: &Replication) {
    if matches!(replication.state().role, Role::Replica(_)) {
        return;
    }
    leave(shared, replication);
    let (java, epoch) = epoch_file::led_by_java(&replication.options.epoch_file);
    let replica = {
        let state = replication.state();
        let end = shared.store.log_bounds().end;
        let options = replication.options.replica;
        Replica::new(options, state.epochs.clone(), end, state.confirmed)
            .compared_with(java.map(|java| (java, epoch)))
    };
    shared.store.bound_reads(Some(replica.confirmed()));
    replication.install(Role::Replica(Box::new(replica)), AckRule::AllInSync);
    shared.peers.registrar.refresh();
    shared.each_subsystem(|it| it.wake());
}

fn follow(shared: &Arc<Shared>, replication: &Replication, master: Option<BrokerId>, view: &View) {
    if let Role::Master(machine) = &mut replication.state().role {
        machine.observe_epoch(view.epoch);
        if !machine.is_deposed() {
            return;
        }
    }
    become_replica(shared, replication);
    let Some(master) = master else {
        return;
    };
    let before = replication.epoch();
    let actions = replication.with_replica(|replica, _| replica.follow(master, view.epoch));
    let closes = actions.is_some_and(|actions| actions.contains(&ReplicaAction::Close));
    if closes || before != view.epoch {
        replication.close_links();
    }
    if before != view.epoch {
        replication.state().membership.set_contact(Contact::Unknown);
        tracing::info!(%master, epoch = %view.epoch, "this broker is now a replica in its group");
    }
}
