//! What a broker asks before it restores: whether that has happened already, and whether its name is free.
//!
//! **Invariant:** silence is never taken for a no.

use std::time::Duration;

use futures::future::join_all;
use rmq_archive::Catalogue;
use rmq_bucket::Bucket;
use rmq_net::Client;
use rmq_protocol::{
    body::ClusterInfo,
    remoting::{Command, request_code, response_code},
};

use super::RestoreError;
use crate::{
    config::{Settings, parse_addresses},
    replication,
};

const ASK_MAX: Duration = Duration::from_secs(3);

/// Whether this broker's group has ever had a master.
pub(super) async fn has_group_begun(
    client: &Client,
    settings: &Settings,
) -> Result<bool, RestoreError> {
    if !settings.enable_controller_mode {
        return Ok(false);
    }
    let asked = replication::has_group_begun(client, settings).await;
    asked.map_err(RestoreError::Controllers)
}

/// Whether this broker's group has written to its own archive since it was restored.
pub(super) async fn has_archived(settings: &Settings) -> Result<bool, RestoreError> {
    let Some(bucket) = settings.archive_bucket() else {
        return Ok(false);
    };
    let place = settings.archive_place();
    match Catalogue::open(&Bucket::open(&bucket)?, &place).await? {
        // Most likely the source's own configuration, with only restoreUrl added.
        Some(found) if found.head.restored_from.is_none() => {
            Err(RestoreError::IncarnationInUse(place.folder()))
        }
        found => Ok(found.is_some()),
    }
}

/// Refuses NameServers that route this broker's name elsewhere than to `own_address`. No member of a group that is
/// being restored registers, so any such broker belongs to another cluster.
pub(super) async fn check_name_is_free(
    client: &Client,
    settings: &Settings,
    own_address: &str,
) -> Result<(), RestoreError> {
    let servers = parse_addresses(&settings.namesrv_addr).map_err(RestoreError::Setting)?;
    let responses = join_all(servers.iter().map(|server| brokers_at(client, server))).await;
    let mut silent = Vec::new();
    for (server, response) in servers.iter().zip(responses) {
        let mut brokers = match response {
            Ok(info) => info.broker_addr_table,
            Err(cause) => {
                silent.push(format!("{server}: {cause}"));
                continue;
            }
        };
        let group = brokers.remove(&settings.broker_name).unwrap_or_default();
        let mut addresses = group.broker_addrs.into_values();
        if let Some(address) = addresses.find(|it| it != own_address) {
            return Err(RestoreError::NameInUse {
                server: server.clone(),
                group: settings.broker_name.clone(),
                address,
            });
        }
    }
    // Brokers register with every NameServer that they reach, so half of them are taken to speak for all.
    if silent.len() * 2 > servers.len() {
        return Err(RestoreError::NameServers(silent.join("; ")));
    }
    Ok(())
}

async fn brokers_at(client: &Client, server: &str) -> Result<ClusterInfo, String> {
    let request = Command::request(request_code::GET_BROKER_CLUSTER_INFO);
    let response = client.call(server, request, ASK_MAX).await;
    let response = response.map_err(|error| error.to_string())?;
    if response.code != response_code::SUCCESS {
        let remark = response.remark.unwrap_or_default();
        return Err(format!("refused with code {}: {remark}", response.code));
    }
    ClusterInfo::from_json(&response.body).map_err(|error| error.to_string())
}
