//! The official mqadmin asks about a group with controllers, moves its master and forgets a member.
//!
//! **Invariant:** what it prints is judged by addresses and numbers that the controllers told us
//! themselves; the group is whole before and after.

use crate::java::JavaTools;
use crate::poll::until_done;
use crate::suite::fixtures::run::Run;
use anyhow::Context as _;
use rmq_protocol::body::ReplicaIdentity;
use rustix::process::Signal;
use std::path::Path;
use std::time::Duration;

/// The one refusal that is asked for; mqadmin prints those to standard error.
const REFUSED: &str = "a broker to be removed is still alive";
const GONE: Duration = Duration::from_mins(1);
const ANSWERED: Duration = Duration::from_mins(1);
const MAIN: &str = "org.apache.rocketmq.tools.command.MQAdminStartup";

pub(super) fn play(tools: &JavaTools) -> anyhow::Result<String> {
    let mut run = Run::start()?;
    let home = tempfile::tempdir().context("no temporary folder")?;
    let mut asked = 0;
    let mut ask = |arguments: &[&str], wanted: &[String]| {
        asked += 1;
        mqadmin(tools, home.path(), arguments, wanted)
    };
    let group = &run.group;
    let name = group.name.clone();
    let name = name.as_str();
    let name_servers = group.cluster.name_servers();
    let leader = group.leader()?;
    let (master, replica) = (group.master()?, group.replica()?);
    let decided = group.decided_soon()?;
    let members = decided.in_sync_replicas.iter();
    let addresses: Vec<String> = members.map(|one| one.broker_address.clone()).collect();

    ask(
        &["getControllerMetaData", "-a", &leader],
        std::slice::from_ref(&leader),
    )?;
    let key = "masterLeaseMillis".to_owned();
    ask(&["getControllerConfig", "-a", &leader], &[key])?;
    ask(&["getSyncStateSet", "-a", &leader, "-b", name], &addresses)?;
    let epoch = decided.master_epoch.to_string();
    ask(
        &["getBrokerEpoch", "-n", &name_servers, "-b", name],
        &[epoch],
    )?;
    let healthy = ["#InSyncSlaveNum\t2".to_owned(), master.addr.clone()];
    // Four JVMs have started since the group was whole: a replica may have been behind for a moment.
    until_done(ANSWERED, "both replicas in sync", || {
        ask(
            &["haStatus", "-n", &name_servers, "-b", &master.addr],
            &healthy,
        )
    })?;
    group.await_whole()?;

    let (cluster, id) = ("ha", replica.id.to_string());
    let group_of = ["-a", &leader, "-bn", name, "-c", cluster];
    let elect = [&["electMaster"][..], &group_of, &["-b", &id]].concat();
    ask(&elect, std::slice::from_ref(&replica.addr))?;
    run.group.await_whole()?;
    let now = run.group.master()?;
    anyhow::ensure!(
        now.id == replica.id,
        "{now:?} is master, {replica:?} was elected"
    );

    // Somebody who lives is not forgotten.
    let old = master.id.to_string();
    let clean = [&["cleanBrokerMetadata"][..], &group_of, &["-b", &old]].concat();
    ask(&clean, &[REFUSED.to_owned()])?;
    run.group.await_whole()?;
    let verdict = run.verdict()?;

    let group = &run.group;
    let is_among =
        |members: &[ReplicaIdentity]| members.iter().any(|member| member.broker_id == master.id);
    group.cluster.while_up_sleeps(|| {
        group.signal(&master.name, Signal::KILL)?;
        crate::until(GONE, "a dead member leaves the set", || {
            Ok(!is_among(&group.decided_soon()?.in_sync_replicas))
        })?;
        ask(&clean, &["success".to_owned()])?;
        let left = group.decided_soon()?;
        anyhow::ensure!(
            !is_among(&left.not_in_sync_replicas),
            "it is still known: {left:?}"
        );
        Ok(())
    })?;
    Ok(format!("{asked} commands; {verdict}"))
}

/// Runs a command; what it prints must hold all that is wanted.
fn mqadmin(
    tools: &JavaTools,
    home: &Path,
    arguments: &[&str],
    wanted: &[String],
) -> anyhow::Result<()> {
    let is_get = |verb: &&str| verb.starts_with("get");
    let changes_nothing = wanted == [REFUSED] || arguments.first().is_some_and(is_get);
    // Its few seconds for an answer cannot be set, and a new JVM may spend them loading classes.
    let output = until_done(ANSWERED, "an answer within mqadmin's time", || {
        let output = tools.program(home, "mqadmin", MAIN, arguments).output()?;
        let errors = String::from_utf8_lossy(&output.stderr).into_owned();
        let again = changes_nothing && errors.contains("RemotingTimeoutException");
        anyhow::ensure!(!again, "{errors}");
        Ok(output)
    })?;
    let said = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    let told = if wanted == [REFUSED] { &errors } else { &said };
    for part in wanted {
        anyhow::ensure!(
            told.contains(part.as_str()),
            "mqadmin {} does not say {part:?}: {said}{errors}",
            arguments.join(" ")
        );
    }
    Ok(())
}
