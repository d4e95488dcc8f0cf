//! Tests in which the controllers are down, wiped, or behind a proxy.
//!
//! **Invariant:** no test gives a command to recover; the group must do it by itself.

use super::rig::{LIMIT, Rig, Shape};
use super::volume;
use crate::cluster::program;
use crate::poll::until_done;
use crate::suite::fixtures::pause::longest_pause;
use crate::suite::fixtures::popping::Popper;
use crate::suite::fixtures::progress;
use crate::suite::fixtures::wire::TOPIC;
use anyhow::Context as _;
use rustix::process::Signal;
use std::thread::park_timeout;
use std::time::Duration;

/// Longer than a master's lease and the controllers' detection time.
const OUTAGE: Duration = Duration::from_secs(6);
const CLOSES: usize = 12;
/// Long enough for everybody to connect again.
const BETWEEN_CLOSES: Duration = Duration::from_millis(700);

pub(super) fn all_down(rig: &mut Rig) -> anyhow::Result<String> {
    let group = rig.group();
    let (master, epoch) = (group.master()?, group.decided_soon()?.master_epoch);
    let at = (master.addr.as_str(), group.name.as_str());
    let popper = Popper::new(at, ("popped", "poppers"), LIMIT);
    group.runtime.block_on(popper.prepare())?;
    group.admin_verb(progress::CREATE)?;

    rig.stop(&rig.controllers, Signal::KILL)?;
    let began = rig.run.shared.now();
    park_timeout(OUTAGE);
    group.runtime.block_on(async {
        popper.send(7).await.context("a send")?;
        let popped = popper.pop(Duration::from_secs(5)).await.context("a pop")?;
        let message = popped.iter().find(|message| message.number == 7);
        let message = message.context("the pop did not return the message")?;
        popper.ack(message).await.context("an ack")?;
        let offset = progress::commit_end(&group.admin, at.0, TOPIC).await;
        let offset = offset.context("a commit")?;
        let kept = progress::committed(&group.admin, at.0, TOPIC).await?;
        anyhow::ensure!(kept == Some(offset), "committed {offset:?}, read {kept:?}");
        group.wire.lock(at.0, at.1, "poppers").await
    })?;
    rig.run.await_ack(rig.run.shared.now(), None)?;
    let during = began..rig.run.shared.now();
    let pause = longest_pause(&rig.run.shared.history().acks, &during);

    rig.resume(&rig.controllers)?;
    rig.settle()?;
    let now = group.decided_soon()?.master_epoch;
    anyhow::ensure!(
        now == epoch,
        "the controllers came back and replaced the master"
    );
    Ok(format!("longest pause of sends: {} ms", pause.as_millis()))
}

pub(super) fn wiped_while_running(rig: &mut Rig) -> anyhow::Result<String> {
    rig.fill(500)?;
    wipe_all(rig)?;
    fail_over(rig)
}

/// Replaces every controller's volume with an empty one, and waits for the group.
pub(super) fn wipe_all(rig: &Rig) -> anyhow::Result<()> {
    let before = rig.group().decided_soon()?.master_epoch;
    rig.stop(&rig.controllers, Signal::KILL)?;
    for name in &rig.controllers {
        volume::wipe(&rig.data(name))?;
    }
    rig.resume(&rig.controllers)?;
    rig.settle()?;
    let after = rig.group().decided_soon()?.master_epoch;
    anyhow::ensure!(after >= before, "the epoch went from {before} to {after}");
    Ok(())
}

/// Kills the master, and starts it again once another member takes sends.
pub(in crate::suite) fn fail_over(rig: &Rig) -> anyhow::Result<String> {
    let master = rig.group().master()?;
    let moment = rig.run.shared.now();
    rig.stop(&[&master.name], Signal::KILL)?;
    let time = rig.run.await_ack(moment, Some(&master))?;
    rig.resume(&[&master.name])?;
    rig.settle()?;
    Ok(format!(
        "killed → first accepted send: {} ms",
        time.as_millis()
    ))
}

pub(super) fn wiped_with_first_broker() -> anyhow::Result<String> {
    Rig::start(Shape::THREE, &program()?)?.judge(|rig| {
        rig.fill(500)?;
        let first = rig.group().member(1)?.name;
        // It returns at its address. At another one it would be a newcomer, which cannot stand in for it.
        let everybody = [rig.controllers.clone(), rig.brokers.clone()].concat();
        rig.stop(&everybody, Signal::KILL)?;
        for name in rig.controllers.iter().chain([&first]) {
            volume::wipe(&rig.data(name))?;
        }
        rig.resume(&everybody)?;
        rig.settle()?;
        let master = rig.group().master()?.name;
        anyhow::ensure!(master != first, "the wiped broker {first} is master");
        Ok(format!("{first} was wiped, {master} is master"))
    })
}

pub(super) fn clean_closes(rig: &mut Rig) -> anyhow::Result<String> {
    rig.put_behind_relays(&rig.controllers.clone())?;
    let before = rig.group().decided_soon()?.master_epoch;
    let mut closed = 0;
    for _ in 0..CLOSES {
        closed += rig.close_links(|| true);
        park_timeout(BETWEEN_CLOSES);
        rig.run.await_ack(rig.run.shared.now(), None)?;
    }
    anyhow::ensure!(
        closed >= CLOSES * rig.brokers.len(),
        "only {closed} connections went through the relays"
    );
    let elections = rig.group().decided_soon()?.master_epoch - before;
    anyhow::ensure!(
        elections == 0,
        "{CLOSES} closes caused {elections} elections"
    );
    Ok(format!("{closed} connections closed"))
}

pub(super) fn status_fails(rig: &mut Rig) -> anyhow::Result<String> {
    let status = || rig.group().admin_verb(&["status"]);
    until_done(LIMIT, "a good status of a healthy cluster", status)?;
    // The master stays up and registered, but can neither reach its replica nor drop it from the set.
    let replica = rig.group().replica()?.name;
    let down = [rig.controllers.clone(), vec![replica]].concat();
    rig.stop(&down, Signal::KILL)?;
    park_timeout(OUTAGE);
    let code = failing_status(rig)?;
    rig.resume(&down)?;
    rig.settle()?;
    until_done(LIMIT, "a good status after the recovery", status)?;
    Ok(format!("exit code {code}"))
}

/// The exit code of `admin status`, which must print its report and fail.
pub(super) fn failing_status(rig: &Rig) -> anyhow::Result<i32> {
    let output = rig.group().admin_output(&["status"])?;
    let said = String::from_utf8_lossy(&output.stdout);
    anyhow::ensure!(
        !output.status.success(),
        "admin status exits with 0 while the group takes no sends: {said}"
    );
    anyhow::ensure!(
        said.contains(rig.group().name.as_str()),
        "admin status does not name the group: {said}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    output.status.code().context("admin status was killed")
}
