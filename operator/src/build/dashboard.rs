//! Apache RocketMQ's dashboard: a Deployment of somebody else's image.
//!
//! **Invariant:** the NameServers stand in its pod template, so that it is replaced once when they become
//! others. Nothing of the cluster waits for it. The variables are those that the dashboard and Spring Boot read.

use super::labels::Component;
use super::pod::{DATA, Pod, mount, scratch};
use super::{Build, DASHBOARD_PORT, Kind, Object, account, network, overlay, service};
use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec};
use k8s_openapi::api::core::v1::{Container, EnvVar, PodTemplateSpec, Probe, TCPSocketAction};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta, OwnerReference};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use rmq_operator_api::DashboardSpec;

/// Name of its port.
pub(super) const PORT_NAME: &str = "http";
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
    let mut objects = Vec::from_iter(network::dashboard(build, spec, owner));
    objects.extend([
        account::dashboard(build, owner),
        service::dashboard(build, owner),
        deployment(build, spec, owner),
    ]);
    objects
}

fn deployment(build: &Build<'_>, spec: &DashboardSpec, owner: &OwnerReference) -> Object {
    let labels = build.labels(Component::Dashboard, None);
    Object::typed(
        Kind::Deployment,
        &Deployment {
            metadata: build.metadata(build.names().dashboard(), labels, owner),
            spec: Some(DeploymentSpec {
                replicas: Some(i32::from(!build.cluster.spec.operation.hibernated)),
                revision_history_limit: Some(3),
                selector: LabelSelector {
                    match_labels: Some(build.selector(Component::Dashboard, None)),
                    ..LabelSelector::default()
                },
                template: template(build, spec),
                ..DeploymentSpec::default()
            }),
            ..Deployment::default()
        },
    )
}

fn template(build: &Build<'_>, spec: &DashboardSpec) -> PodTemplateSpec {
    let pod = Pod {
        component: Component::Dashboard,
        group: None,
        args: Vec::new(),
        ports: vec![(PORT_NAME, DASHBOARD_PORT)],
        requests: [("cpu", "100m"), ("memory", "512Mi")],
        resources: spec.resources.clone(),
        config_map: None,
        account: build.names().dashboard(),
        grace_seconds: GRACE_SECONDS,
    };
    let overlay = spec.pod_template.as_deref();
    let identity = overlay.and_then(|overlay| overlay.identity);
    let mut pod = build.pod_spec(&pod, identity.as_ref());
    pod.volumes = Some(vec![scratch(HOME_SIZE)]);
    for container in &mut pod.containers {
        make_foreign(container, &spec.image, &build.names().name_server_list());
    }
    let mut template = PodTemplateSpec {
        metadata: Some(ObjectMeta {
            labels: Some(build.labels(Component::Dashboard, None)),
            ..ObjectMeta::default()
        }),
        spec: Some(pod),
    };
    if let Some(overlay) = overlay {
        overlay::apply(overlay, &mut template);
    }
    template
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
    let variable = |(name, value): (&str, String)| EnvVar {
        name: name.to_owned(),
        value: Some(value),
        value_from: None,
    };
    let mut ports = container.ports.take().unwrap_or_default();
    ports.retain(|port| port.name.as_deref() == Some(PORT_NAME));
    *container = Container {
        name: std::mem::take(&mut container.name),
        image: Some(image.to_owned()),
        image_pull_policy: container.image_pull_policy.take(),
        env: Some(variables.map(variable).into()),
        ports: Some(ports),
        readiness_probe: Some(Probe {
            tcp_socket: Some(TCPSocketAction {
                host: None,
                port: IntOrString::String(PORT_NAME.to_owned()),
            }),
            ..Probe::default()
        }),
        resources: container.resources.take(),
        security_context: container.security_context.take(),
        volume_mounts: Some(vec![mount(DATA, HOME, false)]),
        ..Container::default()
    };
}
