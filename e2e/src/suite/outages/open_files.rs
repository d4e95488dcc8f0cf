//! Each kind of server gets more idle connections than it may have open files.
//!
//! **Invariant:** the connections are bounded, and go only to the test's own servers on loopback.

use super::{LIMIT, admin, get, metric, start_pair};
use crate::cluster::program;
use crate::poll::until_done;
use anyhow::{Context as _, ensure};
use rmq_admin::{AdminClient, AdminOptions, Outgoing, SendStatus, SendTo};
use rmq_types::TopicName;
use rustix::process::{Resource, getrlimit, setrlimit};
use std::net::TcpStream;
use std::process::Command;

const FILES_MAX: usize = 1024;
const IDLE_CLIENTS: usize = 1100;
const SENDS: usize = 400;
const REFUSED: &str = "rocketmq_open_files_refused_connections_total";

pub(super) fn play() -> anyhow::Result<String> {
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files)?;
    let mut limited = Command::new("sh");
    let script = format!("ulimit -n {FILES_MAX} && exec \"$0\" \"$@\"");
    limited.args(["-c", &script]).arg(program()?);
    let mut cluster = start_pair(limited)?;
    admin(&cluster, "topic create orders -q 64")?;

    let runtime = tokio::runtime::Runtime::new()?;
    let _entered = runtime.enter();
    let client = AdminClient::new(&[cluster.name_servers()], AdminOptions::default());
    let topic = TopicName::parse("orders")?;
    let anywhere = SendTo::default();
    let mut sender = runtime.block_on(client.sender(&topic, &anywhere))?;
    let message = Outgoing {
        body: "x".into(),
        ..Outgoing::default()
    };
    let mut send = || {
        let sent = runtime.block_on(sender.send(&message))?;
        ensure!(sent.status == SendStatus::Ok, "{sent:?}");
        Ok(())
    };
    send()?;

    let report = cluster.report().clone();
    let master = report.brokers.iter().find(|it| it.id == 0);
    let master = master.context("no master")?;
    let name_server = &report.name_servers[0];
    let controller = &report.controllers[0];
    let proxy = report.proxies.first().context("no proxy")?;
    let servers = [
        (&master.address, master.metrics.as_ref()),
        (&name_server.address, name_server.metrics.as_ref()),
        (&controller.address, Some(&controller.metrics)),
        (&proxy.address, Some(&proxy.metrics)),
    ];
    for (address, http) in servers {
        let http = http.context("a server has no HTTP port")?;
        let idle = (0..IDLE_CLIENTS).map(|_| TcpStream::connect(address));
        let idle = idle.collect::<Result<Vec<_>, _>>()?;
        get(http, "/livez").with_context(|| format!("the probe of {address}"))?;
        crate::until(LIMIT, &format!("{address} counts its refusals"), || {
            Ok(metric(http, REFUSED)? >= Some((IDLE_CLIENTS - FILES_MAX) as u64))
        })?;
        (0..SENDS).try_for_each(|_| send())?;
        drop(idle);
    }
    let status = until_done(LIMIT, "a new client is served", || {
        admin(&cluster, "status")
    })?;
    ensure!(status.contains("2/2"), "the replica fell behind: {status}");
    cluster.discard_data();
    Ok(String::new())
}
