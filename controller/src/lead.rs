//! What a leader does without being asked: it follows its leadership, looks for lost masters,
//! proposes elections, and sets the configuration of its file where nobody has.
//!
//! **Invariant:** for each election, settling and rebuild that the detector wanted, the detector is told once
//! its fate is known; if the leadership ends before, that detector is gone with it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use rmq_controller_fsm::{
    Command, Election, Outcome,
    detector::{Action, Detector},
    settings_of,
};
use rmq_raft::{Leadership, ProposeError};
use rmq_types::BrokerName;
use tokio::time::{sleep, timeout};

use crate::{core::Core, format, notice};

const TICK: Duration = Duration::from_millis(50);
/// The longest time without a tick.
const REST: Duration = Duration::from_secs(2);

/// Runs until it is dropped.
pub(crate) async fn run(core: Arc<Core>) {
    let mut leaderships = core.node.leaderships();
    loop {
        format::upgrade(&core).await;
        if core.follow_leadership() {
            plant(&core);
        }
        look(&core);
        let until = core.now().plus_millis((REST + TICK).as_millis() as u64);
        let calm = core.leading(|detector, state| detector.is_calm_until(until, state));
        let rests = !matches!(calm, Ok((_, false)));
        let tick = async {
            if rests {
                let _ = timeout(REST, core.news.notified()).await;
            }
            sleep(TICK).await;
        };
        tokio::select! {
            Ok(()) = leaderships.changed() => {}
            () = tick => {}
            () = core.due.notified() => {}
        }
    }
}

/// Asks the detector what is due.
fn look(core: &Arc<Core>) {
    let (now, wall) = (core.now(), core.wall());
    let Ok((leadership, actions)) = core.leading(|detector, state| {
        let settings = settings_of(state);
        detector.set_settings(settings);
        // A leader that was paused or cut off must lose its detector before that takes the silence for a master's.
        core.node
            .limit_unconfirmed(Duration::from_millis(settings.detect_millis / 2));
        detector.tick(now, wall, state)
    }) else {
        return;
    };
    for action in actions {
        match action {
            Action::AskReports {
                group,
                brokers,
                round,
            } => notice::ask_reports(core, &group, &brokers, round),
            Action::Elect(election) => begin_election(core, leadership, election),
            Action::Settle(settle) => {
                let command = (settle.group.clone(), Command::Settle(settle));
                begin(core, leadership, command, Detector::settle_decided);
            }
            Action::Rebuild(clean) => {
                tracing::warn!(
                    group = %clean.group,
                    "the members know a later state of their group than the controllers do, as \
                     after a restore from a backup; rebuilding it from the members"
                );
                let command = (clean.group.clone(), Command::CleanBrokerData(clean));
                begin(core, leadership, command, Detector::rebuild_decided);
            }
            Action::Record(progress) => {
                let task = Arc::clone(core);
                core.tasks.run(async move {
                    // Each entry costs a flush, so on a slow volume they would queue up ahead of an election.
                    let Ok(_recording) = task.recording.try_acquire() else {
                        return;
                    };
                    if let Err(error) = task.node.propose(Command::Record(progress)).await {
                        tracing::debug!(%error, "cannot record the confirm offsets");
                    }
                });
            }
            Action::MasterLost {
                group,
                epoch,
                reason,
            } => tracing::warn!(%group, %epoch, ?reason, "master lost"),
        }
    }
}

fn begin_election(core: &Arc<Core>, leadership: Leadership, election: Election) {
    let (task, group) = (Arc::clone(core), election.group.clone());
    let begun = core.tasks.run(async move {
        if let Err(error) = elect(&task, leadership, election).await {
            tracing::warn!(%error, "cannot complete an election");
        }
    });
    if !begun {
        let _ = core.still_leading(leadership, |detector, _| detector.decided(&group));
    }
}

/// Has an election decided, tells the detector, and the brokers if there is a new master.
pub(crate) async fn elect(
    core: &Arc<Core>,
    leadership: Leadership,
    election: Election,
) -> Result<Outcome, ProposeError> {
    let group = election.group.clone();
    let cause = election
        .cause
        .map(|cause| cause.describe("the last master"));
    let result = core.node.propose(Command::ElectMaster(election)).await;
    let now = core.now();
    // A proposal whose fate is unknown ends with the leadership, and the detector with it.
    let decided = result != Err(ProposeError::Unknown);
    let alive = core.still_leading(leadership, |detector, state| {
        if decided {
            detector.decided(&group);
        }
        detector.alive(now, state, &group)
    });
    if let Ok(Outcome::Elected { view, unclean }) = &result {
        let master = view.master.as_ref().map(|master| master.broker.get());
        tracing::info!(%group, epoch = %view.epoch, master, unclean, cause, "master elected");
        let notify = core.node.state(|state| settings_of(state).notify);
        if notify {
            notice::tell_role(core, view, &alive.unwrap_or_default());
        }
    }
    core.due.notify_one();
    result
}

/// Proposes a command about `group`, and calls `decided` once its fate is known.
fn begin(
    core: &Arc<Core>,
    leadership: Leadership,
    (group, command): (BrokerName, Command),
    decided: fn(&mut Detector, &BrokerName),
) {
    let task = Arc::clone(core);
    let report = move |core: &Core| {
        let _ = core.still_leading(leadership, |detector, _| decided(detector, &group));
    };
    let report_later = report.clone();
    let begun = core.tasks.run(async move {
        if task.node.propose(command).await != Err(ProposeError::Unknown) {
            report_later(&task);
        }
    });
    if !begun {
        report(core);
    }
}

/// Sets the keys of this controller's file that nobody has set.
fn plant(core: &Arc<Core>) {
    let missing: BTreeMap<String, String> = core.node.state(|state| {
        let seeds = core.options.seeds.iter();
        let missing = seeds.filter(|(key, _)| !state.config().contains_key(*key));
        missing
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect()
    });
    if missing.is_empty() {
        return;
    }
    let task = Arc::clone(core);
    core.tasks.run(async move {
        match task.node.propose(Command::SetConfig(missing)).await {
            Ok(Outcome::Refused(refusal)) => {
                tracing::warn!(%refusal, "the settings from the configuration file were refused");
            }
            Ok(_) => {}
            Err(error) => {
                tracing::warn!(%error, "cannot apply the settings from the configuration file");
            }
        }
    });
}
