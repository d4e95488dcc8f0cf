//! Transactions while masters change.

use super::controllers::fail_over;
use super::rig::Rig;
use crate::suite::fixtures::transactions::TransactionHistory;
use rustix::process::Signal;

pub(super) fn through_changes_of_master(rig: &mut Rig) -> anyhow::Result<String> {
    let history = TransactionHistory::new(&rig.group().cluster.name_servers())?;
    history.add(20)?;
    history.during(|| {
        for _ in 0..3 {
            rig.fill(200)?;
            rig.run.switch_over()?;
        }
        fail_over(rig)?;
        rig.stop(&rig.brokers, Signal::KILL)?;
        rig.resume(&rig.brokers)?;
        rig.settle()?;
        fail_over(rig)
    })?;
    history.verdict()
}
