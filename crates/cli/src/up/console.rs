//! The web console that `rocketmq up` starts beside the cluster.
//!
//! **Invariant:** a console that cannot start is a warning, never a failure of the cluster.

use super::manifest::Objects;
use super::{Ports, UpArgs};
use crate::say::say;
use rmq_operator::build::{CONSOLE_PORT, Names, console_user};
use rmq_operator_api::{AccessControl, RocketMQCluster, RocketMQClusterSpec, TlsMode, User};
use rmq_up::{ConsolePlan, LocalCluster, LocalConsole, OidcPlan, RunOptions};
use std::ffi::OsString;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};

/// The console in the output of `up`.
#[derive(Debug, serde::Serialize)]
pub(super) struct ConsoleReport {
    pub(super) url: String,
    pid: u32,
}

impl ConsoleReport {
    pub(super) fn of(console: &LocalConsole) -> Self {
        let mut address = console.ready.address;
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        Self {
            url: format!("http://{address}"),
            pid: console.ready.pid,
        }
    }
}

/// What the console needs to connect to a secured cluster.
#[derive(Debug, Default)]
pub(super) struct Access {
    tls: bool,
    user: Option<User>,
    oidc: Option<OidcPlan>,
}

impl Access {
    /// Adds the console's user to the objects, unless the manifest has one of that name.
    pub(super) fn prepare(
        manifest: &RocketMQCluster,
        objects: &mut Objects,
        args: &UpArgs,
    ) -> anyhow::Result<Self> {
        let Some(security) = manifest.spec.security.as_ref().filter(|_| !args.no_console) else {
            return Ok(Self::default());
        };
        let users = &mut objects.users;
        let oidc = manifest
            .spec
            .console
            .as_ref()
            .and_then(|it| it.oidc.as_ref());
        let oidc = oidc.map(|spec| OidcPlan::new(spec, users, &objects.contents));
        let oidc = oidc.transpose().map_err(anyhow::Error::msg)?;
        let has_users = security.access_control != AccessControl::Disabled;
        let user = has_users.then(|| console_user(Names::of(manifest)));
        if let Some(user) = &user
            && users
                .iter()
                .all(|other| other.username() != user.username())
        {
            users.push(user.clone());
        }
        let tls = security.tls.mode != TlsMode::Disabled;
        Ok(Self { tls, user, oidc })
    }
}

/// The titles of the Secrets and ConfigMaps that the console uses.
pub(super) fn objects(spec: &RocketMQClusterSpec) -> Vec<String> {
    let Some(oidc) = spec.console.as_ref().and_then(|it| it.oidc.as_ref()) else {
        return Vec::new();
    };
    let ca = oidc.ca_bundle.as_ref();
    let named = [
        ("Secret", oidc.client_secret_ref.as_ref().map(|it| &it.name)),
        ("Secret", ca.and_then(|ca| ca.secret.as_ref())),
        ("ConfigMap", ca.and_then(|ca| ca.config_map.as_ref())),
    ];
    let title = |(kind, name): (&str, Option<&String>)| Some(format!("{kind} {}", name?));
    named.into_iter().filter_map(title).collect()
}

pub(super) async fn start(
    cluster: &LocalCluster,
    access: &Access,
    options: &RunOptions,
    args: &UpArgs,
) -> Option<LocalConsole> {
    if args.no_console {
        return None;
    }
    let ip = match args.host {
        _ if args.container => Ipv4Addr::UNSPECIFIED.into(),
        Some(host) if host.is_loopback() => host,
        _ => Ipv4Addr::LOCALHOST.into(),
    };
    let port = args.console_port.unwrap_or(match args.ports {
        Ports::Usual => CONSOLE_PORT as u16,
        Ports::Free => 0,
    });
    let warn = |error: &io::Error| say!("warning: cannot start the console: {error}");
    let mut plan = ConsolePlan {
        program: options.program.clone(),
        arguments: arguments(cluster, access, options).inspect_err(warn).ok()?,
        listen: SocketAddr::new(ip, port),
        log: options.data_dir.join("console/log/console.log"),
    };
    plan.arguments
        .extend(args.container.then(|| "--in-container".into()));
    let console = plan.start().await.inspect_err(warn).ok()?;
    if port != 0 && console.ready.address.port() != port {
        say!("note: port {port} is not available, so the console uses a free port");
    }
    Some(console)
}

/// Keeps the console running, if there is one. Never returns.
pub(super) async fn supervise(console: Option<&mut LocalConsole>, options: &RunOptions) {
    match console {
        Some(console) => {
            console
                .supervise(options.restart_wait_max, |line| say!("{line}"))
                .await;
        }
        None => std::future::pending().await,
    }
}

fn arguments(
    cluster: &LocalCluster,
    access: &Access,
    options: &RunOptions,
) -> io::Result<Vec<OsString>> {
    let report = cluster.report();
    let name_servers: Vec<_> = report
        .name_servers
        .into_iter()
        .map(|it| it.address)
        .collect();
    let controllers: Vec<_> = report
        .controllers
        .into_iter()
        .map(|it| it.address)
        .collect();
    let mut arguments = vec![
        format!("--cluster={}", report.cluster).into(),
        format!("--namesrv={}", name_servers.join(";")).into(),
    ];
    if !controllers.is_empty() {
        arguments.push(format!("--controllers={}", controllers.join(";")).into());
    }
    if let Some(security) = cluster.security() {
        if access.tls {
            arguments.push("--tls-ca".into());
            arguments.push(security.ca_path().into());
        }
        if let Some(user) = &access.user {
            arguments.push(format!("--access-key={}", user.username()).into());
            arguments.push("--secret-key-file".into());
            arguments.push(security.password_path(user).into());
        }
        if let Some(oidc) = &access.oidc {
            arguments.extend(oidc.provide(&options.data_dir, security)?);
        }
    }
    Ok(arguments)
}
