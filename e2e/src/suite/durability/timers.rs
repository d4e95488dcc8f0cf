//! Timer messages and recalls while masters change.
//!
//! **Invariant:** a switchover repeats no timer; only a kill may.

use super::controllers::fail_over;
use super::rig::Rig;
use crate::suite::fixtures::timers::TimerHistory;
use rustix::process::Signal;

pub(super) fn through_changes_of_master(rig: &mut Rig) -> anyhow::Result<String> {
    let mut history = TimerHistory::new(&rig.group().cluster.name_servers())?;
    history.during(|| {
        (0..4).try_for_each(|_| rig.fill(200).and_then(|()| rig.run.switch_over()).map(drop))
    })?;
    let verdict = history.verdict()?;
    anyhow::ensure!(verdict.repeated == 0, "after switchovers: {verdict}");
    history.during(|| {
        fail_over(rig)?;
        rig.stop(&rig.brokers, Signal::KILL)?;
        rig.resume(&rig.brokers)?;
        rig.settle()?;
        fail_over(rig)
    })?;
    Ok(history.verdict()?.to_string())
}
