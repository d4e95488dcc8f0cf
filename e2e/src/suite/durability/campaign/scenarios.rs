//! Faults of several steps, each with a check of its own because the history would not show every wrong outcome.
//!
//! **Invariant:** each ends with the group's own members and settings, and none forces an election.

use super::super::rig::{LIMIT, Rig};
use super::super::volume;
use crate::poll::until_done;
use crate::ports;
use crate::process::{End, Process};
use crate::suite::fixtures::group::{Processes as _, Role};
use crate::suite::fixtures::nodes::spawn;
use crate::suite::fixtures::verdict::read_all;
use crate::suite::fixtures::wire::{LOCK_HOLDER, Sent, lock_request, send_request};
use anyhow::Context as _;
use rmq_net::{CLIENT_TIMEOUT, Client, ClientOptions};
use rmq_protocol::body::{LogTrust, ReplicasInfo};
use rmq_protocol::remoting::{Command, request_code};
use rustix::process::Signal;
use std::path::Path;
use std::thread::park_timeout;
use std::time::{Duration, Instant};

/// A message number that the load never reaches.
const STRAY: u64 = u64::MAX;
const RESTART_WAIT: &str = "restartWaitMillis";
/// How long a group that must wait is watched. `restartWaitMillis` is 0 meanwhile.
const WATCHED: Duration = Duration::from_secs(3);
const ORDERLY_GROUP: &str = "orderly";
/// A little less than the 60 s after which a queue lock expires.
const LOCK_HOLDS: Duration = Duration::from_secs(50);

/// The master acknowledges alone and is killed. Its replicas return and wait for it, and a new, empty broker
/// must not end that wait. `names` has the master first.
pub(super) fn empty_newcomer(rig: &Rig, names: &[String]) -> anyhow::Result<()> {
    let group = rig.group();
    let (master, replicas) = names.split_at(1);
    let settings = until_done(LIMIT, "the controllers' settings", || {
        Ok(group.runtime.block_on(group.controllers.config())?)
    })?;
    let usual = settings.get(RESTART_WAIT).context("no restartWaitMillis")?;
    let set_wait = |millis: &str| {
        let keys = [(RESTART_WAIT.to_owned(), millis.to_owned())].into();
        until_done(LIMIT, "a change of restartWaitMillis", || {
            Ok(group
                .runtime
                .block_on(group.controllers.set_config(&keys))?)
        })
    };
    let waits_with = |present: usize| {
        group.await_decided("a group that waits for its master", |decided| {
            let waiting = decided.waiting.as_ref();
            waiting.is_some_and(|waiting| waiting.present as usize == present)
        })
    };
    set_wait("0")?;
    rig.stop(replicas, Signal::KILL)?;
    rig.run.await_ack(rig.run.shared.now(), None)?;
    rig.stop(master, Signal::KILL)?;
    rig.resume(replicas)?;
    waits_with(replicas.len())?;

    let joins = format!(
        "namesrvAddr={}\ncontrollerAddr={}\nexpectedMembers={}\n",
        group.cluster.name_servers(),
        group.cluster.addresses(Role::Controller).join(";"),
        names.len()
    );
    let conf = conf_of(rig, &master[0])? + joins.as_str();
    let home = group.cluster.root().join("newcomer");
    let (mut newcomer, address) = start_broker(rig, &home, &conf)?;
    let waiting = waits_with(names.len())?;
    park_timeout(WATCHED);
    let later = group.await_decided("the controllers' answer", |_| true)?;
    anyhow::ensure!(
        later.waiting.is_some(),
        "an empty broker ended the wait for the only complete log: {later:?}"
    );

    newcomer.end(End::Kill)?;
    volume::remove(&home.join("data"))?;
    rig.resume(master)?;
    set_wait(usual)?;
    let mut outside = waiting.not_in_sync_replicas.iter();
    let known = outside.find(|member| member.broker_address == address);
    let ids = [known.context("the newcomer has no id")?.broker_id];
    until_done(LIMIT, "controllers that forget the newcomer", || {
        let forget = group.controllers.forget(&group.name, &ids);
        Ok(group.runtime.block_on(forget)?)
    })?;
    // Controllers that lose their volumes in the next round rebuild the list of members from the brokers' own.
    until_done(LIMIT, "members that forget the newcomer", || {
        for name in names {
            let record = std::fs::read_to_string(rig.data(name).join("membership.json"))?;
            anyhow::ensure!(!record.contains(&address), "{name} remembers it: {record}");
        }
        Ok(())
    })
}

/// A replica falls behind, takes sends without controllers, and rejoins. It must stay out as diverged, and then
/// gets an empty volume.
pub(super) fn run_alone(rig: &Rig, name: &str) -> anyhow::Result<()> {
    let group = rig.group();
    rig.stop(&[name], Signal::KILL)?;
    rig.run.await_ack(rig.run.shared.now(), None)?;

    let of_groups = ["enableControllerMode", "SyncReplicas", "allAckInSync"];
    let conf = conf_of(rig, name)?;
    let mut lines: Vec<&str> = conf.lines().collect();
    lines.retain(|line| !of_groups.iter().any(|key| line.contains(key)));
    lines.push("enableControllerMode=false\n");
    let home = group.cluster.data_dir().join(name);
    let (mut alone, address) = start_broker(rig, &home, &lines.join("\n"))?;
    until_done(LIMIT, "a send to the broker that runs alone", || {
        let send = group.wire.send(&address, STRAY, LIMIT);
        let sent = group.runtime.block_on(send)?;
        anyhow::ensure!(matches!(sent, Sent::Stored(..)), "{sent:?}");
        Ok(())
    })
    .with_context(|| alone.log_tail())?;
    alone.end(End::Orderly)?;

    rig.resume(&[name])?;
    let has_diverged = |decided: &ReplicasInfo| {
        let outside = decided.not_in_sync_replicas.iter();
        let mut logs = outside.filter_map(|member| member.log);
        logs.any(|log| log.trust == LogTrust::Diverged)
    };
    group.await_decided("a member that stays out as diverged", has_diverged)?;
    rig.stop(&[name], Signal::KILL)?;
    volume::wipe(&rig.data(name))?;
    rig.resume(&[name])
}

/// A send and an unlock wait at a frozen master until their client gives up and locks the queue again at the next
/// master. Neither may be executed when the former master wakes.
pub(super) fn abandoned_requests(rig: &Rig, client_closes: bool) -> anyhow::Result<()> {
    let group = rig.group();
    let (old, name) = (group.master()?, group.name.as_str());
    let locks = |client: &str| {
        until_done(LIMIT, "a response to a lock request", || {
            let master = group.master_address()?;
            let request = lock_request(name, ORDERLY_GROUP, client);
            let lock = group.wire.try_lock(&master, &request);
            group.runtime.block_on(lock)
        })
    };
    let client = Client::new(ClientOptions::default());
    let connection = group.runtime.block_on(client.connection(&old.addr))?;
    let locked_at = rig.while_frozen(&old.name, || {
        rig.run.await_ack(rig.run.shared.now(), Some(&old))?;
        let unlock = lock_request(name, ORDERLY_GROUP, LOCK_HOLDER).to_json();
        let unlock = Command::request(request_code::UNLOCK_BATCH_MQ).with_body(unlock);
        connection.send(&send_request(STRAY))?;
        connection.send(&unlock)?;
        park_timeout(CLIENT_TIMEOUT);
        if client_closes {
            connection.close();
        }
        let locked_at = Instant::now();
        anyhow::ensure!(locks(LOCK_HOLDER)?, "the next master refused the lock");
        Ok(locked_at)
    })?;
    rig.settle()?;

    anyhow::ensure!(
        !locks("second-consumer")? || locked_at.elapsed() > LOCK_HOLDS,
        "two consumers hold one queue: an unlock that was given up was executed"
    );
    let log = until_done(LIMIT, "the master's log", || {
        let master = group.master_address()?;
        let read = read_all(&group.admin, &group.wire, &master);
        group.runtime.block_on(read)
    })?;
    let stray = log.stored.iter().find(|seen| seen.number == Some(STRAY));
    anyhow::ensure!(
        stray.is_none(),
        "a send that was given up was stored: {stray:?}"
    );
    Ok(())
}

/// The `broker.conf` that `up` wrote for a member.
fn conf_of(rig: &Rig, name: &str) -> anyhow::Result<String> {
    let path = rig.data(name).with_file_name("broker.conf");
    Ok(std::fs::read_to_string(path)?)
}

/// Starts a broker that `up` does not know, and returns its address too.
fn start_broker(rig: &Rig, home: &Path, conf: &str) -> anyhow::Result<(Process, String)> {
    let address = format!("127.0.0.1:{}", ports::free()?);
    rig.note(&format!(
        "start a broker at {address} in {}",
        home.display()
    ));
    let command = std::process::Command::new(rig.launcher.binary());
    let process = spawn(command, Role::Broker, &address, home, conf)?;
    Ok((process, address))
}
