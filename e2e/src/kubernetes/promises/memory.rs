//! A broker lives within the memory of its container, however much its node has.
//!
//! **Invariant:** the load has a fixed rate, and writes more than twice the limit but less than the disk's size.

use super::super::Found;
use super::super::cluster::KubeCluster;
use super::super::container::Container;
use super::super::pod;
use super::super::rocketmq::{CHANGE, RocketMq};
use anyhow::Context as _;
use serde_json::Value;
use std::time::Duration;

const LIMIT_MIB: u64 = 512;
const LOAD: Duration = Duration::from_mins(10);
/// Bytes of a message.
const SIZE: u64 = 4096;
const SENDS_A_SECOND: u64 = 500;
const PULLS_A_SECOND: u64 = 20;

pub(super) fn check(kube: &KubeCluster) -> Found {
    kube.own()?;
    without_limit(kube)?;
    let resources = format!("resources: {{limits: {{memory: {LIMIT_MIB}Mi}}}}");
    let (cluster, _) = RocketMq::up(kube, "limited", &spec(&resources))?;
    let limit = limit_of(&cluster)?;
    anyhow::ensure!(limit == format!("{LIMIT_MIB}Mi"), "its limit is {limit}");
    let before = cluster.pods()?;
    let broker = Container::of(kube, cluster.namespace(), &cluster.named("broker-0-0"))?;

    let start = |load: String| {
        let (address, seconds) = (&broker.address, LOAD.as_secs());
        let line = format!("bench {load} {address}:10911 -s {SIZE} -d {seconds}s -o json");
        let words: Vec<&str> = line.split(' ').collect();
        pod::start(kube, cluster.namespace(), &words)
    };
    let sender = start(format!(
        "send --topic sent --rate {SENDS_A_SECOND} --verify"
    ))?;
    let reader = start(format!(
        "pull --topic read --rate {PULLS_A_SECOND} -c 4 --fill 10000"
    ))?;
    let [sent, read] = [sender, reader].map(|name| messages_of(&cluster, &name));
    let after = cluster.pods()?;
    anyhow::ensure!(after == before, "pods were {before:?} and are {after:?}");
    let (sent, read) = (sent?, read?);
    let (written, peak) = ((sent * SIZE) >> 20, broker.peak_mib()?);
    anyhow::ensure!(written > 2 * LIMIT_MIB, "only {written} MiB were sent");
    anyhow::ensure!(peak < LIMIT_MIB, "{peak} MiB were resident");
    cluster.send_and_count(&cluster.new_topic()?, 5, 5)?;
    Ok(format!(
        "({sent} messages of {written} MiB sent, {read} read; at most {peak} MiB resident)"
    ))
}

fn without_limit(kube: &KubeCluster) -> anyhow::Result<()> {
    let (cluster, _) = RocketMq::up(kube, "unlimited", &spec(""))?;
    let limit = limit_of(&cluster)?;
    anyhow::ensure!(limit.is_null(), "it was given the limit {limit}");
    cluster.send_and_count(&cluster.new_topic()?, 5, 5)?;
    let pods = cluster.pods()?;
    anyhow::ensure!(pods.iter().all(|pod| pod.1 == 0), "restarts: {pods:?}");
    Ok(())
}

fn spec(of_brokers: &str) -> String {
    format!(
        "{{nameServer: {{replicas: 1}}, brokers: {{groups: 1, replicasPerGroup: 0, \
         storage: {{size: 4Gi}}, {of_brokers}}}}}"
    )
}

fn limit_of(cluster: &RocketMq<'_>) -> anyhow::Result<Value> {
    let name = cluster.named("broker-0-0");
    let pod = cluster.kube.get(cluster.namespace(), "pod", &name)?;
    let pod = pod.context("no broker")?;
    Ok(pod["spec"]["containers"][0]["resources"]["limits"]["memory"].clone())
}

/// Waits for the end of a load, and gives how many messages it moved.
fn messages_of(cluster: &RocketMq<'_>, load: &str) -> anyhow::Result<u64> {
    let said = pod::until_ended(cluster.kube, (cluster.namespace(), load), LOAD + CHANGE)?;
    let at = said.find('{').with_context(|| said.clone())?;
    let mut documents = serde_json::Deserializer::from_str(&said[at..]).into_iter::<Value>();
    let report = documents.next().context("no report")??;
    let messages = report["messages"].as_u64().filter(|count| *count > 0);
    messages.with_context(|| format!("no messages: {said}"))
}
