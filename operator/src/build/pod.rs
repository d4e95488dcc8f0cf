//! What the pods of every role have in common: rights taken away, probes, volumes, placement.
//!
//! **Invariant:** no pod runs as root, can write its image, gains a right, or gets a token of the
//! API server. Liveness asks the process about itself only. A start may take as long as reading the
//! data takes: the start probe counts progress, not a delay.

use super::labels::{Component, matching};
use super::{Build, HTTP_PORT, HTTP_PORT_NAME, Site, overlay, proxy};
use k8s_openapi::api::core::v1::{
    Affinity, Capabilities, ConfigMapVolumeSource, Container, ContainerPort, EmptyDirVolumeSource,
    EnvVar, EnvVarSource, HTTPGetAction, LocalObjectReference, ObjectFieldSelector,
    PodAffinityTerm, PodAntiAffinity, PodSecurityContext, PodSpec, PodTemplateSpec, Probe,
    ResourceRequirements, SeccompProfile, SecretVolumeSource, SecurityContext,
    TopologySpreadConstraint, Volume, VolumeMount, WeightedPodAffinityTerm,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use rmq_operator_api::{ByteQuantity, Identity, PodTemplate, ResourceAmounts, ResourcesSpec};
use std::collections::BTreeMap;

/// User and group of every process, unless the manifest names others.
const USER: i64 = 65_532;
/// Where a pod's configuration files stand.
pub(super) const CONFIG_DIR: &str = "/etc/rocketmq";
/// Where a pod's data stands.
pub(super) const DATA_DIR: &str = "/var/lib/rocketmq";
/// Volume of [`CONFIG_DIR`].
const CONFIG: &str = "config";
/// Volume of [`DATA_DIR`], and template of the claims.
pub(crate) const DATA: &str = "data";
/// Most seconds a start may take: reading the data of a large broker after a crash.
const START_SECONDS_MAX: i32 = 3600;

/// Size of the [`scratch`] of a server that keeps next to nothing.
pub(super) const SMALL: &str = "64Mi";

/// A volume of the node, gone with its pod.
pub(super) fn scratch(size: &str) -> Volume {
    Volume {
        name: DATA.to_owned(),
        empty_dir: Some(EmptyDirVolumeSource {
            size_limit: Some(Quantity(size.to_owned())),
            ..EmptyDirVolumeSource::default()
        }),
        ..Volume::default()
    }
}

/// What one role's pod is.
pub(super) struct Pod<'a> {
    /// The role.
    pub component: Component,
    /// Its group, for brokers.
    pub group: Option<i32>,
    /// Arguments of the program.
    pub args: Vec<String>,
    /// Names and numbers of ports besides the health page.
    pub ports: Vec<(&'static str, i32)>,
    /// What is set aside when the manifest does not say: processor and memory.
    pub requests: [(&'static str, &'static str); 2],
    /// What the manifest says.
    pub resources: Option<ResourcesSpec>,
    /// Name of the ConfigMap, if it has one.
    pub config_map: Option<String>,
    /// What the manifest adds to it.
    pub overlay: Option<&'a PodTemplate>,
    /// A change of one of these replaces the pod.
    pub annotations: BTreeMap<String, String>,
    /// Seconds it may take to stop.
    pub grace_seconds: i64,
}

impl Build<'_> {
    /// The whole template. `adapt` adds what only this role has, before security and the overlay are applied.
    pub(super) fn pod_template(
        &self,
        pod: Pod<'_>,
        adapt: impl FnOnce(&mut PodSpec),
    ) -> PodTemplateSpec {
        let mut spec = self.pod_spec(&pod);
        adapt(&mut spec);
        let mut template = PodTemplateSpec {
            metadata: Some(ObjectMeta {
                labels: Some(self.labels(pod.component, pod.group)),
                annotations: (!pod.annotations.is_empty()).then_some(pod.annotations),
                ..ObjectMeta::default()
            }),
            spec: Some(spec),
        };
        match pod.component {
            Component::Dashboard => {}
            Component::Console => {
                self.trust_cluster(&mut template);
                self.mount_address_map(&mut template);
            }
            server => {
                if server == Component::Proxy
                    || (server == Component::Broker && self.has_local_proxies())
                {
                    proxy::equip(self, &mut template);
                }
                self.secure(server, &mut template);
            }
        }
        if let Some(overlay) = pod.overlay {
            overlay::apply(overlay, &mut template);
        }
        template
    }

    /// The pod without volumes of data and without the overlay of the manifest.
    fn pod_spec(&self, pod: &Pod<'_>) -> PodSpec {
        let identity = pod.overlay.and_then(|overlay| overlay.identity.as_ref());
        let image = self.cluster.spec.image.clone().unwrap_or_default();
        let secrets: Vec<_> = image
            .pull_secrets
            .into_iter()
            .map(|name| LocalObjectReference { name })
            .collect();
        PodSpec {
            affinity: Some(self.affinity(pod)),
            automount_service_account_token: Some(false),
            containers: vec![self.container(pod, image.pull_policy.as_str())],
            // Without this every Service of the namespace would stand in the environment.
            enable_service_links: Some(false),
            image_pull_secrets: (!secrets.is_empty()).then_some(secrets),
            security_context: Some(security_of_pod(identity, self.site)),
            service_account_name: Some(self.names().role(pod.component)),
            termination_grace_period_seconds: Some(pod.grace_seconds),
            topology_spread_constraints: self.spread(pod),
            volumes: (pod.config_map.clone()).map(|name| vec![config_volume(CONFIG, name, None)]),
            ..PodSpec::default()
        }
    }

    fn container(&self, pod: &Pod<'_>, pull_policy: &str) -> Container {
        let ports = pod.ports.iter().chain(&[(HTTP_PORT_NAME, HTTP_PORT)]);
        let ports = ports.map(|&(name, number)| container_port(name, number));
        let config = (pod.config_map.iter()).map(|_| mount(CONFIG, CONFIG_DIR, true));
        Container {
            name: pod.component.as_str().to_owned(),
            image: Some(self.image()),
            image_pull_policy: Some(pull_policy.to_owned()),
            args: Some(pod.args.clone()),
            env: Some(environment()),
            ports: Some(ports.collect()),
            startup_probe: Some(probe("/startupz", 1, 3, START_SECONDS_MAX)),
            readiness_probe: Some(probe("/readyz", 2, 3, 2)),
            liveness_probe: Some(probe("/livez", 10, 5, 6)),
            resources: Some(resources(pod.resources.as_ref(), &pod.requests)),
            security_context: Some(SecurityContext {
                allow_privilege_escalation: Some(false),
                capabilities: Some(Capabilities {
                    drop: Some(vec!["ALL".to_owned()]),
                    ..Capabilities::default()
                }),
                read_only_root_filesystem: Some(true),
                ..SecurityContext::default()
            }),
            volume_mounts: Some(config.chain([mount(DATA, DATA_DIR, false)]).collect()),
            ..Container::default()
        }
    }

    fn affinity(&self, pod: &Pod<'_>) -> Affinity {
        let placement = &self.cluster.spec.brokers.placement;
        let term = PodAffinityTerm {
            label_selector: Some(matching(self.selector(pod.component, pod.group))),
            topology_key: placement.topology_key.clone(),
            ..PodAffinityTerm::default()
        };
        let required = pod.component == Component::Broker
            && placement.anti_affinity == rmq_operator_api::AntiAffinity::Required;
        let mut apart = PodAntiAffinity::default();
        if required {
            apart.required_during_scheduling_ignored_during_execution = Some(vec![term]);
        } else {
            apart.preferred_during_scheduling_ignored_during_execution =
                Some(vec![WeightedPodAffinityTerm {
                    weight: 100,
                    pod_affinity_term: term,
                }]);
        }
        Affinity {
            pod_anti_affinity: Some(apart),
            ..Affinity::default()
        }
    }

    fn spread(&self, pod: &Pod<'_>) -> Option<Vec<TopologySpreadConstraint>> {
        self.cluster.spec.brokers.placement.spread_zones.then(|| {
            vec![TopologySpreadConstraint {
                label_selector: Some(matching(self.selector(pod.component, pod.group))),
                max_skew: 1,
                topology_key: "topology.kubernetes.io/zone".to_owned(),
                when_unsatisfiable: "ScheduleAnyway".to_owned(),
                ..TopologySpreadConstraint::default()
            }]
        })
    }
}

pub(super) fn container_port(name: &str, number: i32) -> ContainerPort {
    ContainerPort {
        name: Some(name.to_owned()),
        container_port: number,
        protocol: Some("TCP".to_owned()),
        ..ContainerPort::default()
    }
}

fn security_of_pod(identity: Option<&Identity>, site: &Site) -> PodSecurityContext {
    let named = identity.map(|identity| (identity.user, identity.group));
    let (user, group) = named
        .or((!site.platform_user_ids).then_some((USER, USER)))
        .unzip();
    PodSecurityContext {
        fs_group: group,
        fs_group_change_policy: Some("OnRootMismatch".to_owned()),
        run_as_group: group,
        run_as_non_root: Some(true),
        run_as_user: user,
        seccomp_profile: Some(SeccompProfile {
            type_: "RuntimeDefault".to_owned(),
            ..SeccompProfile::default()
        }),
        ..PodSecurityContext::default()
    }
}

/// The pod's own facts, for arguments such as `$(POD_NAME)`.
fn environment() -> Vec<EnvVar> {
    [
        ("POD_NAME", "metadata.name"),
        ("POD_NAMESPACE", "metadata.namespace"),
        ("POD_IP", "status.podIP"),
        ("HOST_IP", "status.hostIP"),
    ]
    .into_iter()
    .map(|(name, path)| field_env(name, path))
    .collect()
}

/// A variable with a field of the pod itself.
pub(super) fn field_env(name: &str, path: &str) -> EnvVar {
    EnvVar {
        name: name.to_owned(),
        value_from: Some(EnvVarSource {
            field_ref: Some(ObjectFieldSelector {
                api_version: Some("v1".to_owned()),
                field_path: path.to_owned(),
            }),
            ..EnvVarSource::default()
        }),
        ..EnvVar::default()
    }
}

fn probe(path: &str, period: i32, timeout: i32, failures: i32) -> Probe {
    Probe {
        http_get: Some(HTTPGetAction {
            path: Some(path.to_owned()),
            port: IntOrString::String(HTTP_PORT_NAME.to_owned()),
            scheme: Some("HTTP".to_owned()),
            ..HTTPGetAction::default()
        }),
        period_seconds: Some(period),
        timeout_seconds: Some(timeout),
        failure_threshold: Some(failures),
        ..Probe::default()
    }
}

/// What was `said`, with the `usual` requests where it is silent.
pub(super) fn resources(
    said: Option<&ResourcesSpec>,
    usual: &[(&str, &str)],
) -> ResourceRequirements {
    let said = said.cloned().unwrap_or_default();
    let mut requests: BTreeMap<_, _> = usual
        .iter()
        .map(|&(name, amount)| (name.to_owned(), Quantity(amount.to_owned())))
        .collect();
    let limits = amounts(said.limits.as_ref());
    // What the manifest limits without a request must not be below what is asked by default.
    requests.extend(limits.clone());
    requests.extend(amounts(said.requests.as_ref()));
    ResourceRequirements {
        limits: (!limits.is_empty()).then_some(limits),
        requests: (!requests.is_empty()).then_some(requests),
        ..ResourceRequirements::default()
    }
}

fn amounts(said: Option<&ResourceAmounts>) -> BTreeMap<String, Quantity> {
    let Some(said) = said else {
        return BTreeMap::new();
    };
    let bytes = |amount: Option<&ByteQuantity>| amount.map(ToString::to_string);
    [
        ("cpu", said.cpu.as_ref().map(ToString::to_string)),
        ("memory", bytes(said.memory.as_ref())),
        ("ephemeral-storage", bytes(said.ephemeral_storage.as_ref())),
    ]
    .into_iter()
    .filter_map(|(name, amount)| Some((name.to_owned(), Quantity(amount?))))
    .collect()
}

pub(super) fn mount(volume: &str, path: &str, read_only: bool) -> VolumeMount {
    VolumeMount {
        name: volume.to_owned(),
        mount_path: path.to_owned(),
        read_only: read_only.then_some(true),
        ..VolumeMount::default()
    }
}

/// The arguments of a server: its own, and then those that every role takes.
pub(super) fn server_arguments(own: [&str; 3], data: &str, port: i32) -> Vec<String> {
    let (listen, http) = (format!("0.0.0.0:{port}"), format!("0.0.0.0:{HTTP_PORT}"));
    let ports = ["--listen", &listen, "--http", &http];
    let all = [
        &own[..],
        &["--data", data],
        &ports,
        &["--log-format", "json"],
    ];
    all.concat().into_iter().map(str::to_owned).collect()
}

/// Mounts a volume read-only in every container, and gives them the variables that name its files.
pub(super) fn attach(pod: &mut PodSpec, volume: Volume, dir: &str, env: &[EnvVar]) {
    for container in &mut pod.containers {
        let mounts = container.volume_mounts.get_or_insert_default();
        mounts.push(mount(&volume.name, dir, true));
        container.env.get_or_insert_default().extend_from_slice(env);
    }
    pod.volumes.get_or_insert_default().push(volume);
}

/// A Secret that only the pod's own group can read.
pub(super) fn secret_volume(name: String, secret: String) -> Volume {
    Volume {
        name,
        secret: Some(SecretVolumeSource {
            default_mode: Some(0o440),
            secret_name: Some(secret),
            ..SecretVolumeSource::default()
        }),
        ..Volume::default()
    }
}

pub(super) fn config_volume(name: &str, config_map: String, optional: Option<bool>) -> Volume {
    Volume {
        name: name.to_owned(),
        config_map: Some(ConfigMapVolumeSource {
            name: config_map,
            optional,
            ..ConfigMapVolumeSource::default()
        }),
        ..Volume::default()
    }
}
