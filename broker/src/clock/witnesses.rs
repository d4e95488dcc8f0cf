//! Reading the clocks of the controllers and the other members.
//!
//! **Invariant:** it uses requests that Java serves too. A server that reports no time has no vote.

use std::{collections::BTreeSet, net::SocketAddr, time::Duration};

use futures::future::{join, join_all};
use rmq_net::Client;
use rmq_protocol::{
    body::KvTable,
    remoting::{
        Command,
        request_code::{CONTROLLER_GET_METADATA_INFO, GET_BROKER_RUNTIME_INFO},
    },
};
use rmq_types::{
    AgreedClock,
    agreed::{ClockReport, Witness},
};
use tokio::{net::lookup_host, time::timeout};

use crate::config::{Settings, parse_controllers};

/// It also bounds the error of a reading.
const RESPONSE_MAX: Duration = Duration::from_secs(1);

/// Asks all at once.
pub(super) async fn ask(
    client: &Client,
    clock: &AgreedClock,
    settings: &Settings,
    members: Vec<String>,
) -> Vec<Witness> {
    if !settings.enable_controller_mode {
        return Vec::new();
    }
    let members = members.into_iter();
    let members = members.map(|it| read(client, clock, it, GET_BROKER_RUNTIME_INFO));
    let controllers = async {
        let names = parse_controllers(&settings.controller_addr).unwrap_or_default();
        let found = join_all(names.into_iter().map(resolve)).await;
        let addresses: BTreeSet<String> = found.concat().into_iter().collect();
        let ask = |address| read(client, clock, address, CONTROLLER_GET_METADATA_INFO);
        join_all(addresses.into_iter().map(ask)).await
    };
    let (members, controllers) = join(join_all(members), controllers).await;
    members.into_iter().chain(controllers).flatten().collect()
}

/// The addresses of one family, so that no controller votes twice.
async fn resolve(name: String) -> Vec<String> {
    let Ok(Ok(found)) = timeout(RESPONSE_MAX, lookup_host(name)).await else {
        return Vec::new();
    };
    let (v4, v6): (Vec<_>, Vec<_>) = found.partition(SocketAddr::is_ipv4);
    let addresses = if v4.is_empty() { v6 } else { v4 };
    addresses.iter().map(ToString::to_string).collect()
}

async fn read(client: &Client, clock: &AgreedClock, address: String, code: i32) -> Option<Witness> {
    let asked = clock.monotonic();
    let response = client.call(&address, Command::request(code), RESPONSE_MAX);
    let response = response.await.ok()?;
    let arrived = clock.monotonic();
    let report = if code == GET_BROKER_RUNTIME_INFO {
        let runtime = KvTable::from_json(&response.body).ok()?;
        ClockReport::parse(runtime.table.get(ClockReport::KEY)?)?
    } else {
        ClockReport::parse(response.ext.get(ClockReport::KEY)?)?
    };
    // A process that was frozen finds an old response before its timer.
    let is_fresh = Duration::from_millis(arrived.since(asked)) <= RESPONSE_MAX;
    is_fresh.then(|| Witness::new(report, arrived))
}
