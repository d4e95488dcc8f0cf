//! The only member that has everything is gone, and another one lives.
//!
//! **Invariant:** nobody gives up acknowledged messages but a user who says so.

use super::super::Found;
use super::super::command::until;
use super::super::container::Container;
use super::super::cut::Cut;
use super::super::no_room::NoRoom;
use super::super::rocketmq::CHANGE;
use super::replicas::{Group, kill};
use std::time::Duration;

/// Longer than an election.
const PATIENCE: Duration = Duration::from_secs(15);

/// A replica lacks messages when its master goes: it becomes master when the user takes the loss.
pub(super) fn accepted(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    kube.own()?;
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, 10, 10)?;
    let master = group.master()?;
    let replica = &*group.other_than(&master);

    let cut = Cut::off(kube, cluster.namespace(), replica)?;
    group.until_in_sync("1/2")?;
    cluster.send_and_count(topic, 5, 15)?;
    let no_room = NoRoom::for_pods_of(cluster)?;
    let process = Container::of(kube, cluster.namespace(), &master)?;
    kill(kube, cluster.namespace(), &master)?;
    let status = group.until(CHANGE, "the group takes no sends and says why", |status| {
        status["writable"] == false && status["unwritableReason"].is_string()
    })?;
    // Until it has ended, the old master would still give the replica what it lacks.
    until(CHANGE, "the old master has ended", || process.has_ended())?;
    drop(cut);
    std::thread::park_timeout(PATIENCE);
    let sent = cluster.try_admin(&["send", topic, "too early"])?;
    anyhow::ensure!(!sent.ok, "{replica} is master without a word of the user");
    let waits = group.until(CHANGE, "the status names the command", |status| {
        status["waiting"]["command"].is_string()
    })?;
    let command = waits["waiting"]["command"].as_str().unwrap_or_default();
    anyhow::ensure!(command.contains(&format!("--to {replica} ")), "{waits}");
    let operation = |name: &str, word: &str| {
        format!(
            "apiVersion: rocketmq.rs/v1alpha1\nkind: Operation\nmetadata: {{name: {name}, namespace: \
             {}}}\nspec: {{cluster: {}, type: ForceElect, group: 0, pod: {replica}{word}}}\n",
            cluster.namespace(),
            cluster.name()
        )
    };
    let silent = kube.apply(&operation("silent", ""));
    anyhow::ensure!(silent.is_err(), "a loss was taken that nobody accepted");
    kube.apply(&operation("accepted", ", acknowledgeDataLoss: true"))?;
    let place = (cluster.namespace(), "rmqop", "accepted");
    let operation = kube.until_object(place, CHANGE, "the operation ends", |operation| {
        operation["status"]["finishedAt"].is_string()
    })?;
    let ended = &operation["status"];
    anyhow::ensure!(ended["phase"] == "Succeeded", "{ended}");
    group.until_sent(topic)?;
    group.until_moved(CHANGE, &master)?;
    // Ten that both had, and the one that was just taken.
    cluster.send_and_count(topic, 4, 15)?;
    drop(no_room);
    group.until_in_sync("2/2")?;
    cluster.until_ready(CHANGE)?;
    cluster.send_and_count(topic, 5, 20)?;
    let why = status["unwritableReason"].as_str().unwrap_or_default();
    Ok(format!("(until then: {why})"))
}
