//! Apache RocketMQ's dashboard: a Deployment of somebody else's image.
//!
//! **Invariant:** the NameServers stand in its pod template, so that it is replaced once when they become
//! others. Nothing of the cluster waits for it. The variables are those that the dashboard and Spring Boot read.

use super::labels::Component;
use super::pod::{DATA, Pod, mount, scratch};
use super::security::variable;
use super::{Build, DASHBOARD_PORT, Object, WEB_PORT_NAME, account, deployment, network, service};
use k8s_openapi::api::core::v1::{Container, PodTemplateSpec, Probe, TCPSocketAction};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use rmq_operator_api::DashboardSpec;
use std::collections::BTreeMap;

const WEB: (Component, i32) = (Component::Dashboard, DASHBOARD_PORT);
/// The one folder that it can write: its logs and what it has collected.
const HOME: &str = "/tmp";
/// How large that may become.
const HOME_SIZE: &str = "2Gi";
const GRACE_SECONDS: i64 = 10;

/// All of it; nothing without `spec.dashboard`.
pub(super) fn objects(build: &Build<'_>, owner: &OwnerReference) -> Vec<Object> {
    let Some(spec) = &build.cluster.spec.dashboard else {
        return Vec::new();
    };
    // The policy first: the pod is never open to everybody.
    let mut objects = Vec::from_iter(network::only_from(build, WEB, &spec.allow_from, owner));
    objects.extend([
        account::of(build, Component::Dashboard, owner),
        service::web(build, WEB, owner),
        deployment::single(build, Component::Dashboard, template(build, spec), owner),
    ]);
    objects
}

fn template(build: &Build<'_>, spec: &DashboardSpec) -> PodTemplateSpec {
    let pod = Pod {
        component: Component::Dashboard,
        group: None,
        args: Vec::new(),
        ports: vec![(WEB_PORT_NAME, DASHBOARD_PORT)],
        requests: [("cpu", "100m"), ("memory", "512Mi")],
        resources: spec.resources.clone(),
        config_map: None,
        overlay: spec.pod_template.as_deref(),
        annotations: BTreeMap::new(),
        grace_seconds: GRACE_SECONDS,
    };
    build.pod_template(pod, |pod| {
        pod.volumes = Some(vec![scratch(HOME_SIZE)]);
        for container in &mut pod.containers {
            make_foreign(container, &spec.image, &build.names().name_server_list());
        }
    })
}

/// Keeps the restrictions of our own containers, and nothing that only our program has.
fn make_foreign(container: &mut Container, image: &str, name_servers: &str) {
    let variables = [
        ("NAMESRV_ADDR", name_servers.to_owned()),
        // From version 2 on its own file names NameServers, which would win over the variable above.
        ("ROCKETMQ_CONFIG_NAMESRVADDRS", name_servers.to_owned()),
        ("SERVER_PORT", DASHBOARD_PORT.to_string()),
        ("JAVA_TOOL_OPTIONS", format!("-Duser.home={HOME}")),
    ];

    let mut ports = container.ports.take().unwrap_or_default();
    ports.retain(|port| port.name.as_deref() == Some(WEB_PORT_NAME));
    *container = Container {
        name: std::mem::take(&mut container.name),
        image: Some(image.to_owned()),
        image_pull_policy: container.image_pull_policy.take(),
        env: Some(variables.map(|(name, value)| variable(name, value)).into()),
        ports: Some(ports),
        readiness_probe: Some(Probe {
            tcp_socket: Some(TCPSocketAction {
                host: None,
                port: IntOrString::String(WEB_PORT_NAME.to_owned()),
            }),
            ..Probe::default()
        }),
        resources: container.resources.take(),
        security_context: container.security_context.take(),
        volume_mounts: Some(vec![mount(DATA, HOME, false)]),
        ..Container::default()
    };
}
