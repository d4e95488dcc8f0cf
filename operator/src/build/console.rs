//! The web console: a Deployment of the cluster's own image.
//!
//! **Invariant:** the pod never gets the certificate of a peer, so brokers check each of its requests. Nothing
//! in the cluster waits for it. Passwords and owners are mounted files, which change without a restart.

use super::archive::{CA_FILE, ca_volume, optional_secret};
use super::labels::Component;
use super::owners::OwnersFile;
use super::pod::{CONFIG_DIR, DATA, Pod, attach, container_port, secret_volume};
use super::{
    Build, CONSOLE_PORT, Kind, Names, Object, WEB_PORT_NAME, account, deployment, network, service,
};
use k8s_openapi::api::core::v1::{Container, PodSpec, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use rmq_operator_api::{AccessControl, ConsoleSpec, OidcSpec, User};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

const WEB: (Component, i32) = (Component::Console, CONSOLE_PORT);
const GRACE_SECONDS: i64 = 10;

/// The user as which a console collects its lists and plots. It can neither send nor change anything.
#[must_use]
pub fn console_user(names: Names<'_>) -> User {
    let spec = json!({
        "cluster": names.cluster(),
        "permissions": [{"cluster": true, "topics": ["*"], "groups": ["*"], "actions": ["Get", "List"]}],
    });
    let spec = serde_json::from_value(spec).expect("the literal is a valid spec");
    User::new(&names.console(), spec)
}

impl Build<'_> {
    /// The objects of the console; none without `spec.console`, and then `owners` is not called.
    #[must_use]
    pub fn console_objects(
        &self,
        owner: &OwnerReference,
        owners: impl FnOnce() -> OwnersFile,
    ) -> Vec<Object> {
        let Some(spec) = &self.cluster.spec.console else {
            return Vec::new();
        };
        let labels = self.labels(Component::Console, None);
        let name = self.names().console();
        let file = (OwnersFile::NAME.to_owned(), owners().into_json());

        // The policy comes first, so that the pod is never open to everybody.
        let mut objects = Vec::from_iter(network::only_from(self, WEB, &spec.allow_from, owner));
        if let Some(mut user) = own_user(self, spec) {
            user.metadata = self.metadata(name.clone(), labels.clone(), owner);
            objects.push(Object::new(Kind::User, name.clone(), json!(user)));
        }
        objects.extend([
            account::of(self, Component::Console, owner),
            service::web(self, WEB, owner),
            self.config_map(name, labels, [file], owner),
            // Logins and plots live in the memory of one process.
            deployment::single(self, Component::Console, template(self, spec), owner),
        ]);
        objects
    }
}

fn own_user(build: &Build<'_>, spec: &ConsoleSpec) -> Option<User> {
    let has_users = build.stage().access_control != AccessControl::Disabled;
    (has_users && spec.credentials_secret_ref.is_none()).then(|| console_user(build.names()))
}

fn template(build: &Build<'_>, spec: &ConsoleSpec) -> PodTemplateSpec {
    let pod = Pod {
        component: Component::Console,
        group: None,
        args: arguments(build, spec),
        ports: Vec::new(),
        requests: [("cpu", "50m"), ("memory", "128Mi")],
        resources: spec.resources.clone(),
        config_map: Some(build.names().console()),
        overlay: spec.pod_template.as_deref(),
        annotations: BTreeMap::new(),
        grace_seconds: GRACE_SECONDS,
    };
    build.pod_template(pod, |pod| {
        pod.containers.iter_mut().for_each(adapt);
        if let Some(secret) = &spec.login_secret_ref {
            pass_secret(pod, "login", secret.name.clone());
        }
        if let Some(secret) = &spec.credentials_secret_ref {
            pass_secret(pod, "credentials", secret.name.clone());
        } else if let Some(user) = own_user(build, spec) {
            pass_secret(pod, "credentials", user.secret_name());
        }
        if let Some(oidc) = &spec.oidc {
            pass_oidc(pod, oidc, build.names().cluster());
        }
    })
}

/// The console's flags for single sign-on, except those that name files.
#[must_use]
pub fn oidc_arguments(spec: &OidcSpec) -> Vec<String> {
    let scopes = spec.scopes.as_ref().map(|scopes| scopes.join(","));
    let flags = [
        ("issuer", Some(&spec.issuer)),
        ("client-id", Some(&spec.client_id)),
        ("scopes", scopes.as_ref()),
        ("name-claim", spec.name_claim.as_ref()),
        ("groups-claim", spec.groups_claim.as_ref()),
    ];
    let flags = flags.into_iter();
    let flags = flags.filter_map(|(name, value)| Some(format!("--oidc-{name}={}", value?)));
    let groups = spec.groups.iter();
    let groups = groups.map(|it| format!("--oidc-group={}={}", it.group, it.user));
    flags.chain(groups).collect()
}

fn pass_oidc(pod: &mut PodSpec, spec: &OidcSpec, cluster: &str) {
    let mut arguments = oidc_arguments(spec);
    let folder = format!("{CONFIG_DIR}-console-oidc");
    if let Some(secret) = &spec.client_secret_ref {
        let volume = secret_volume("console-oidc-client".to_owned(), secret.name.clone());
        attach(pod, volume, &format!("{folder}/client"), &[]);
        let key = OidcSpec::CLIENT_SECRET_KEY;
        arguments.push(format!("--oidc-client-secret-file={folder}/client/{key}"));
    }
    if let Some(ca) = &spec.ca_bundle {
        let volume = ca_volume("console-oidc-ca".to_owned(), ca);
        attach(pod, volume, &format!("{folder}/ca"), &[]);
        arguments.push(format!("--oidc-ca={folder}/ca/{CA_FILE}"));
    }
    let users: BTreeSet<_> = spec.groups.iter().map(|it| &it.user).collect();
    for (index, user) in users.into_iter().enumerate() {
        // Optional, so that a `User` that is missing locks out only its own group.
        let secret = User::secret_name_of(cluster, user);
        let volume = optional_secret(format!("console-oidc-user-{index}"), &secret, None);
        attach(pod, volume, &format!("{folder}/users/{user}"), &[]);
    }
    arguments.push(format!("--oidc-users-dir={folder}/users"));
    for container in &mut pod.containers {
        let all = container.args.get_or_insert_default();
        all.extend_from_slice(&arguments);
    }
}

fn arguments(build: &Build<'_>, spec: &ConsoleSpec) -> Vec<String> {
    let names = build.names();
    let (service, namespace) = (names.console(), names.namespace());
    let mut arguments = vec![
        "console".to_owned(),
        format!("--namesrv={}", names.name_server_list()),
        format!("--cluster={}", build.cluster.cluster_name()),
        format!("--listen=0.0.0.0:{CONSOLE_PORT}"),
        format!("--owners-file={CONFIG_DIR}/{}", OwnersFile::NAME),
        "--log-format=json".to_owned(),
        format!("--allow-host={service}"),
        format!("--allow-host={service}.{namespace}"),
        format!("--allow-host={service}.{namespace}.svc"),
        format!("--allow-host={service}.{namespace}.svc.cluster.local"),
    ];
    arguments.extend(spec.hosts.iter().map(|host| format!("--allow-host={host}")));
    let controllers = names.controller_addresses();
    if !controllers.is_empty() {
        arguments.push(format!("--controllers={}", controllers.join(";")));
    }
    if let Some(prefix) = &spec.path_prefix {
        arguments.push(format!("--path-prefix={prefix}"));
    }
    arguments
}

/// Unlike the servers, the console has one port, no metrics and no data.
fn adapt(container: &mut Container) {
    container.ports = Some(vec![container_port(WEB_PORT_NAME, CONSOLE_PORT)]);
    container.startup_probe = None;
    let probes = [
        &mut container.readiness_probe,
        &mut container.liveness_probe,
    ];
    for probe in probes.into_iter().flatten() {
        if let Some(request) = &mut probe.http_get {
            request.path = Some("/healthz".to_owned());
            request.port = IntOrString::String(WEB_PORT_NAME.to_owned());
        }
    }
    if let Some(mounts) = &mut container.volume_mounts {
        mounts.retain(|mount| mount.name != DATA);
    }
}

/// Mounts a Secret and names its directory in the flag `--PURPOSE-dir`.
fn pass_secret(pod: &mut PodSpec, purpose: &str, secret: String) {
    let name = format!("console-{purpose}");
    let directory = format!("{CONFIG_DIR}-{name}");
    for container in &mut pod.containers {
        let arguments = container.args.get_or_insert_default();
        arguments.push(format!("--{purpose}-dir={directory}"));
    }
    attach(pod, secret_volume(name, secret), &directory, &[]);
}
