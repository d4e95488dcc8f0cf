//! Points the Service of a lost member at the master, and back.
//!
//! It runs beside the reconcile loop, which waits seconds for a lost broker and learns of the loss from
//! Kubernetes only much later. It asks the controllers alone, twice a second.
//!
//! **Invariant:** the annotation `rocketmq.rs/stand-in` of a Service names the pod that it selects in place of its
//! own. Only this loop writes it, and the reconcile loop follows it. Nothing changes while the controllers do
//! not respond, because no member gets a role then.

use crate::apply::ApplyError;
use crate::build::Kind;
use crate::build::service::POD_NAME_LABEL;
use crate::live::addresses::named;
use crate::live::objects::ClusterHandle;
use crate::live::stand_in::{current, has_stand_ins};
use crate::live::workloads::socket_text;
use crate::plan::stand_in::{Loss, Member};
use crate::runtime::context::{Context, key};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use rmq_admin::Controllers;
use rmq_operator_api::ListenerType;
use rmq_operator_api::keys::{ANNOTATION_STAND_IN, LABEL_ROLE};
use rmq_protocol::body::ReplicasInfo;
use rmq_types::{BrokerName, Clock as _, SystemClock};
use serde_json::json;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const CHECK_EVERY: Duration = Duration::from_millis(500);

/// By group and ordinal.
pub(crate) type Losses = BTreeMap<(i32, i32), Loss>;

/// Checks every cluster until it is cancelled. A cluster whose controllers hang delays no other.
pub(crate) async fn run(context: Arc<Context>) {
    let mut checks = JoinSet::new();
    // `None` while the cluster is being checked.
    let mut clusters: HashMap<String, Option<Losses>> = HashMap::new();
    loop {
        while let Some(Ok((name, losses))) = checks.try_join_next() {
            clusters.insert(name, Some(losses));
        }
        let mut known = std::mem::take(&mut clusters);
        for object in context.stores.clusters.state() {
            let Ok(cluster) = &object.0 else { continue };
            let handle = ClusterHandle {
                context: &context,
                cluster,
            };
            if !has_stand_ins(handle) {
                continue;
            }
            let name = key(cluster);
            if let Some(mut losses) = known.remove(&name).unwrap_or(Some(Losses::new())) {
                let (context, object, name) =
                    (Arc::clone(&context), Arc::clone(&object), name.clone());
                checks.spawn(async move {
                    if let Ok(cluster) = &object.0 {
                        let context = &context;
                        check(ClusterHandle { context, cluster }, &mut losses).await;
                    }
                    (name, losses)
                });
            }
            clusters.insert(name, None);
        }
        sleep(CHECK_EVERY).await;
    }
}

/// Gives every Service back to its own pod, for an operator that stops: nobody else would when the member returns.
pub(crate) async fn release_all(context: &Context) {
    for object in context.stores.clusters.state() {
        let Ok(cluster) = &object.0 else { continue };
        let handle = ClusterHandle { context, cluster };
        let build = handle.build();
        for index in 0..cluster.spec.brokers.groups {
            for ordinal in 0..handle.members(index) {
                let own = build.names().broker_pod(index, ordinal);
                for service in movable_services(handle, index, ordinal) {
                    if current(handle, &service).is_some()
                        && let Err(error) = select(handle, &service, &own, None).await
                    {
                        tracing::warn!(service, %error, "cannot give a Service back to its own pod");
                    }
                }
            }
        }
    }
}

/// The Services of a member that can lead to another pod, one per listener.
fn movable_services(handle: ClusterHandle<'_>, index: i32, ordinal: i32) -> Vec<String> {
    let build = handle.build();
    let additional = build.additional_listeners();
    let movable = additional.filter(|it| it.spec.kind != ListenerType::NodePort);
    let mut names = vec![build.client_service(index, ordinal)];
    names.extend(movable.map(|it| it.member_name(index, ordinal)));
    names
}

pub(crate) async fn check(handle: ClusterHandle<'_>, losses: &mut Losses) {
    let cluster = handle.cluster;
    let names = handle.build().names();
    let controllers = handle.controller_addresses();
    if controllers.is_empty() {
        return;
    }
    let indexes = 0..cluster.spec.brokers.groups;
    let groups: Vec<BrokerName> = (indexes.clone())
        .filter_map(|index| BrokerName::parse(&names.broker_name(index)).ok())
        .collect();
    let controllers = handle.identified_admin().await.controllers_at(&controllers);
    let Some(groups) = verdict(&controllers, &groups).await else {
        return;
    };
    for index in indexes {
        if let Some(info) = groups.get(&names.broker_name(index))
            && let Err(error) = check_group(handle, index, info, losses).await
        {
            tracing::warn!(cluster = key(cluster), %error, "cannot change the pod that a broker's Service selects");
        }
    }
}

/// The lost node may have had the controllers' leader, and a request to that one waits for its whole deadline. So
/// the question is repeated meanwhile, and the first outcome counts.
async fn verdict(
    controllers: &Controllers,
    groups: &[BrokerName],
) -> Option<BTreeMap<String, ReplicasInfo>> {
    let mut open = FuturesUnordered::new();
    loop {
        open.push(controllers.groups(groups));
        if let Ok(outcome) = timeout(CHECK_EVERY, open.next()).await {
            return outcome?.ok();
        }
    }
}

async fn check_group(
    handle: ClusterHandle<'_>,
    index: i32,
    info: &ReplicasInfo,
    losses: &mut Losses,
) -> Result<(), ApplyError> {
    let build = handle.build();
    let ordinals = 0..handle.members(index);
    let services = |ordinal| movable_services(handle, index, ordinal);
    let pod = |ordinal| build.names().broker_pod(index, ordinal);
    let listed = || (info.in_sync_replicas.iter()).chain(&info.not_in_sync_replicas);
    let is_plain = |ordinal| {
        services(ordinal)
            .iter()
            .all(|name| current(handle, name).is_none())
    };
    if listed().all(|member| member.alive) && ordinals.clone().all(is_plain) {
        losses.retain(|(group, _), _| *group != index);
        return Ok(());
    }
    let hosts = handle.facts(index).unwrap_or_default().addresses;
    let ids_of = |ordinal| {
        let host = hosts.get(&pod(ordinal));
        let address = host.map(|host| socket_text(host, build.advertised_port(index, ordinal)));
        listed().filter(move |member| Some(&member.broker_address) == address.as_ref())
    };
    let master = ordinals.clone().find(|ordinal| {
        ids_of(*ordinal)
            .any(|member| member.alive && Some(member.broker_id) == info.master_broker_id)
    });
    // A Service that cannot be changed must not hold up the others.
    let mut outcome = Ok(());
    for ordinal in ordinals {
        let member = Member {
            ordinal,
            silent: ids_of(ordinal).next().is_some() && !ids_of(ordinal).any(|id| id.alive),
            // A pause allows only what gives an address back to its own pod.
            in_service: !handle.cluster.is_paused() && is_in_service(handle, &pod(ordinal)),
        };
        let loss = losses.entry((index, ordinal)).or_default();
        let stand_in = loss.stand_in(member, master, SystemClock.now()).map(pod);
        for service in services(ordinal) {
            let stand_in = stand_in
                .as_deref()
                .filter(|_| !registers_pod(handle, &service, &pod(ordinal)));
            if stand_in != current(handle, &service).as_deref() {
                if stand_in.is_some() {
                    expect_silence(handle, &pod(ordinal));
                }
                let selected = select(handle, &service, &pod(ordinal), stand_in).await;
                outcome = outcome.and(selected);
            }
        }
    }
    outcome
}

/// The change of a Service causes a reconcile. That would wait two deadlines for the servers on the lost member's node,
/// before it reports the new master. Those that respond are cleared by their response.
fn expect_silence(handle: ClusterHandle<'_>, lost: &str) {
    let node_of = |pod: &Pod| pod.spec.as_ref()?.node_name.clone();
    let Some(node) = handle.pod(lost).ok().and_then(|pod| node_of(&pod)) else {
        return;
    };
    let admin = handle.admin();
    let pods = &handle.context.stores.pods;
    for pod in pods.of_cluster(handle.namespace(), &handle.cluster.name_any()) {
        if node_of(&pod).as_ref() == Some(&node)
            && let Ok(address) = named(&pod, "remoting")
        {
            admin.asker().note_silence(&address);
        }
    }
}

async fn select(
    handle: ClusterHandle<'_>,
    service: &str,
    own: &str,
    stand_in: Option<&str>,
) -> Result<(), ApplyError> {
    let pod = stand_in.unwrap_or(own);
    let patch = json!({
        "metadata": {"annotations": {ANNOTATION_STAND_IN: stand_in}},
        "spec": {"selector": {POD_NAME_LABEL: pod}},
    });
    let writer = &handle.context.writer;
    (writer.merge(handle.namespace(), Kind::Service, service, &patch)).await?;
    tracing::info!(
        service,
        pod,
        "the address of a broker leads to this pod now"
    );
    Ok(())
}

fn is_in_service(handle: ClusterHandle<'_>, pod: &str) -> bool {
    handle.pod(pod).is_ok_and(|pod| {
        pod.metadata.deletion_timestamp.is_none() && pod.labels().contains_key(LABEL_ROLE)
    })
}

/// Whether the Service's load balancer has the pod itself as its target, as a readiness gate shows. Registering
/// a target takes longer than a stand-in lasts, and the member would have to be registered again afterwards.
fn registers_pod(handle: ClusterHandle<'_>, service: &str, pod: &str) -> bool {
    let service = handle.service(service);
    let pod = handle.pod(pod).ok();
    let kind = service.and_then(|service| service.spec.as_ref()?.type_.clone());
    let gates = pod.and_then(|pod| Some(pod.spec.as_ref()?.readiness_gates.as_ref()?.len()));
    kind.as_deref() == Some("LoadBalancer") && gates.is_some_and(|count| count > 0)
}
