//! Zones, from the labels of the nodes to the broker that a consumer is sent to.

use super::super::replicas::{Group, kill};
use super::{call_broker, items, text};
use crate::kubernetes::Found;
use crate::kubernetes::rocketmq::{CHANGE, RocketMq, SPREAD, condition, message};
use crate::requests;
use anyhow::{Context as _, ensure};
use rmq_protocol::remoting::Command;
use serde_json::{Value, json};

const LABEL: &str = "topology.kubernetes.io/zone";

pub(in super::super) fn check(group: &Group<'_>) -> Found {
    with_zones(group, in_zones)
}

pub(in super::super) fn masters(group: &Group<'_>) -> Found {
    with_zones(group, master_returns)
}

/// Every node is a zone with the node's name.
pub(in super::super) fn with_zones(group: &Group<'_>, test: fn(&Group<'_>) -> Found) -> Found {
    let kube = group.cluster.kube;
    kube.own()?;
    for node in kube.nodes() {
        kube.kubectl(&["label", "node", node, &format!("{LABEL}={node}")])?;
    }
    let found = test(group);
    kube.kubectl(&["label", "nodes", "--all", &format!("{LABEL}-")])?;
    found
}

fn master_returns(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    let (pods, topic) = (cluster.pods()?, &cluster.new_topic()?);
    let (first, status) = (group.master()?, group.until_in_sync("2/2")?);
    let replica = items(&status["members"]).find(|it| it["pod"] != first.as_str());
    let replica = replica.context("no replica")?;
    let prefer = |zone: &Value, reason: &str| {
        cluster.patch(
            &json!({"spec": {"brokers": {"placement": {"masterZone": zone}}}}).to_string(),
        )?;
        cluster.until(2 * CHANGE, reason, |it| {
            condition(it, "MastersInZone").1 == reason
        })
    };
    prefer(&json!("nowhere"), "MasterElsewhere")?;
    prefer(&replica["node"], "AllInZone")?;
    ensure!(pods == cluster.pods()?, "a pod was restarted");
    cluster.send_and_count(topic, 5, 5)?;
    kill(cluster.kube, cluster.namespace(), text(&replica["pod"]))?;
    let away = group.until_moved(CHANGE, text(&replica["pod"]))?;
    let back = group.until_moved(2 * CHANGE, &first)?;
    ensure!(
        back["epoch"].as_i64() == away["epoch"].as_i64().map(|it| it + 1),
        "{back}"
    );
    cluster.send_and_count(topic, 5, 10)?;
    prefer(&Value::Null, "")?;
    Ok(format!(
        "(away from {} to {})",
        away["currentMaster"]["since"], back["currentMaster"]["since"]
    ))
}

fn in_zones(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    let (pods, topic) = (cluster.pods()?, &cluster.new_topic()?);
    cluster.admin(&["group", "create", "zoned", "--cluster", cluster.name()])?;
    cluster.patch(r#"{"spec":{"brokers":{"readFromReplica":{"preferSameZone":true}}}}"#)?;
    let object = cluster.until_ready(CHANGE)?;
    let warning = message(&object, "ZoneRedundant");
    ensure!(
        condition(&object, "ZoneRedundant").0 == "False" && warning.contains("0 of 1 controllers"),
        "{warning}"
    );
    let status = group.until(CHANGE, "each zone reads from its own member", |status| {
        items(&status["members"]).all(|member| {
            let is_own = |reads: &Value| {
                reads["zone"] == member["node"] && reads["pods"] == json!([member["pod"]])
            };
            member["zone"] == member["node"] && items(&status["readRouting"]["zones"]).any(is_own)
        })
    })?;
    let master = group.master()?;
    for member in items(&status["members"]) {
        let (pod, zone) = (text(&member["pod"]), text(&member["zone"]));
        let expected = if pod == master {
            "0".to_owned()
        } else {
            member["brokerId"].to_string()
        };
        // The master sends the consumer there, and that member keeps it.
        for asked in [master.as_str(), pod] {
            crate::poll::until_done(SPREAD, "a consumer stays in its zone", || {
                let id = suggestion(cluster, asked, pull(topic, zone))?;
                ensure!(
                    id == expected,
                    "{asked} sends {zone} to {id}, not to {expected}"
                );
                Ok(())
            })?;
        }
    }
    ensure!(cluster.has_event("ZoneLossStopsGroup")?, "no warning event");
    ensure!(pods == cluster.pods()?, "a pod was restarted");
    Ok(String::new())
}

/// A pull as the Java client sends it when `ROCKETMQ_ZONE` is set.
fn pull(topic: &str, zone: &str) -> Command {
    requests::pull("zoned", topic, 0, 0, 1).with_ext("__ZONE_NAME", zone.to_owned())
}

fn suggestion(cluster: &RocketMq<'_>, pod: &str, pull: Command) -> anyhow::Result<String> {
    let response = call_broker(cluster, pod, pull)?;
    let id = response.ext.get("suggestWhichBrokerId").map(str::to_owned);
    id.with_context(|| format!("{response:?}"))
}
