//! A group that migrates: replicas take the state of the migration from their master, and a promoted master begins
//! to serve without an election.
//!
//! **Invariant:** a replica has its master's state before it takes a byte of that master's log, so whoever holds
//! copied bytes knows that it must not serve them.

use std::{sync::Arc, time::Duration};

use rmq_protocol::remoting::{Command, request_code};
use rmq_types::MasterEpoch;

use super::{metadata, role::RoleError};
use crate::shared::{
    Promotion, Replication, Shared, change_log,
    role::{MigrationRecord, Stage},
};

const ASK_MAX: Duration = Duration::from_secs(3);

/// What a replica does with its master's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Take,
    Keep,
    Refuse(&'static str),
}

fn judge((own, masters): (Stage, Stage), is_empty: bool, has_served: bool) -> Verdict {
    match (own, masters) {
        // The master is a Java broker.
        (Stage::Promoted, Stage::None) => Verdict::Keep,
        (Stage::Promoted, Stage::Following) if has_served => Verdict::Refuse(
            "this broker holds messages from after the group's promotion, but its master copies the old cluster \
             again; stop that master, and make this broker the master",
        ),
        (Stage::None, Stage::Following) if !is_empty => Verdict::Refuse(
            "the master copies a Java master's log, but this broker has a log of its own; empty its store folder",
        ),
        (Stage::Following, Stage::None) if !is_empty => Verdict::Refuse(
            "this broker holds the copy of a Java master's log, but its master does not migrate; give all members \
             migrateNamesrvAddr and empty the master's store folder, or empty this one",
        ),
        _ => Verdict::Take,
    }
}

/// Takes the state in the response to 906 of the master of `epoch`. Waits for the disk.
pub(super) fn adopt(
    shared: &Shared,
    replication: &Replication,
    epoch: MasterEpoch,
    body: &[u8],
) -> Result<(), String> {
    let state = shared.role.migration();
    let masters: MigrationRecord = match body {
        [] if state.stage() == Stage::None => return Ok(()),
        [] => MigrationRecord::default(),
        text => serde_json::from_slice(text)
            .map_err(|error| format!("cannot parse the master's migration state: {error}"))?,
    };
    let mut taken = state.changing();
    if replication.is_master() || replication.epoch() != epoch {
        return Err("this broker follows another master by now".to_owned());
    }
    let version = (epoch, masters.revision);
    if version < *taken {
        return Ok(());
    }
    let is_empty = shared.store.log_bounds().end.get() == 0;
    let stages = (state.stage(), masters.stage);
    match judge(stages, is_empty, shared.has_served_since_promotion()) {
        Verdict::Refuse(reason) => return Err(reason.to_owned()),
        Verdict::Keep => {}
        Verdict::Take => {
            let stored = state.replace(&taken, masters);
            stored.map_err(|error| error.to_string())?;
            *taken = version;
        }
    }
    let follows = state.stage() == Stage::Following;
    if follows != shared.role.is_migrating() {
        shared.role.set_migrating(follows);
        replication.change_log().taking.lock().whole_of = None;
        shared.peers.registrar.refresh();
    }
    Ok(())
}

/// Asks the master of `epoch` for its state.
pub(super) async fn refresh(
    shared: &Arc<Shared>,
    replication: &Arc<Replication>,
    master: &str,
    epoch: MasterEpoch,
) -> Result<(), String> {
    let request = Command::request(request_code::EXCHANGE_BROKER_HA_INFO);
    let response = shared.peers.call(master, request, ASK_MAX).await;
    let response = response.map_err(|error| error.to_string())?;
    if response.ext.get("masterHaAddress").is_none() {
        return Err(format!("{master} does not respond as a master"));
    }
    let (shared, replication) = (Arc::clone(shared), Arc::clone(replication));
    let adopting = move || adopt(&shared, &replication, epoch, &response.body);
    let adopted = tokio::task::spawn_blocking(adopting).await;
    adopted.map_err(|error| error.to_string())?
}

/// Takes the state of the master of `epoch` now. With `end`, which this log must have reached, also its tables.
pub(crate) async fn copy_migration(
    shared: &Arc<Shared>,
    epoch: MasterEpoch,
    end: Option<u64>,
) -> Result<(), String> {
    let replication = shared.role.follower().filter(|it| it.epoch() == epoch);
    let following = replication.and_then(|it| Some((it, it.master_address()?)));
    let (replication, master) = following.ok_or("it does not follow this master yet")?;
    refresh(shared, replication, &master, epoch).await?;
    let Some(end) = end else {
        return Ok(());
    };
    if !replication.hears_master() || shared.store.max_offset().get() < end {
        return Err("it has not copied the whole log yet".to_owned());
    }
    let copied = metadata::take_all_now(shared, replication, &master, epoch).await;
    copied.map_err(|error| error.to_string())
}

/// Lets a master that has only followed so far serve, once its group knows of the promotion. On the replication
/// thread.
pub(super) fn serve_if_promoted(shared: &Arc<Shared>, replication: &Replication) {
    let state = shared.role.migration();
    let is_due = state.take_may_serve()
        && state.stage() == Stage::Promoted
        && shared.role.is_migrating()
        && replication.admits();
    if is_due && let Err(error) = lead_after_migration(shared, replication) {
        tracing::error!(%error, "cannot begin to serve after the migration; will retry");
    }
}

/// Takes the steps of a promotion that a master skips while it copies a Java master's log. Its epoch stays the same.
fn lead_after_migration(shared: &Shared, replication: &Replication) -> Result<(), RoleError> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_promotion_that_nothing_rests_on_is_taken_back() {
        let back = (Stage::Promoted, Stage::Following);
        assert_eq!(judge(back, false, false), Verdict::Take);
        assert!(matches!(judge(back, false, true), Verdict::Refuse(_)));
        assert_eq!(
            judge((Stage::Promoted, Stage::None), false, true),
            Verdict::Keep
        );
    }

    #[test]
    fn a_copied_log_and_a_log_of_its_own_never_change_their_kind() {
        for stages in [
            (Stage::None, Stage::Following),
            (Stage::Following, Stage::None),
        ] {
            assert_eq!(judge(stages, true, false), Verdict::Take);
            assert!(matches!(judge(stages, false, false), Verdict::Refuse(_)));
        }
    }
}
