//! Completing and checking the settings that a broker starts with.

use std::{
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
};

use rmq_types::{BrokerName, ClusterName, limits::ZONE_BYTES_MAX};

use super::{
    Identity, Settings, delete_hours,
    identity::{is_host_name, local_ip},
    parse_addresses, parse_labels, parse_levels,
};
use crate::error::StartError;

/// Keys changed over the wire count over the user's own file.
pub(crate) fn apply_earlier_changes(settings: &mut Settings) -> Result<(), StartError> {
    if settings.store_path_root_dir.is_empty() {
        return Ok(());
    }
    let overrides = folder(settings).join(super::OVERRIDES_FILE);
    Ok(super::apply_overrides(settings, &overrides)?)
}

/// The folder of the tables, and of the keys that were changed over the wire.
pub(crate) fn folder(settings: &Settings) -> PathBuf {
    Path::new(&settings.store_path_root_dir).join("config")
}

pub(crate) fn check(settings: &mut Settings) -> Result<(), StartError> {
    let wrong = |text: String| Err(StartError::Setting(text));
    super::check_group(settings).map_err(|error| StartError::Setting(error.to_string()))?;
    super::access::check(settings).map_err(StartError::Setting)?;
    parse_addresses(&settings.namesrv_addr).map_err(StartError::Setting)?;
    parse_levels(&settings.message_delay_level).map_err(StartError::Setting)?;
    parse_labels(&settings.metrics_label).map_err(StartError::Setting)?;
    delete_hours(&settings.delete_when).map_err(StartError::Setting)?;
    if settings.zone_name.len() > ZONE_BYTES_MAX {
        return wrong(format!("zoneName is longer than {ZONE_BYTES_MAX} bytes"));
    }
    if settings.broker_name.is_empty() {
        settings.broker_name = host_name();
    }
    super::archive::check(settings).map_err(StartError::Setting)?;
    super::migrate::check(settings).map_err(StartError::Setting)?;
    if settings.store_path_root_dir.is_empty() {
        return wrong(
            "storePathRootDir is not set: set it in the configuration or use --data".into(),
        );
    }
    Ok(())
}

/// What a broker that starts with `settings` would have in force: changes made over the wire
/// earlier, and what is found out when nobody says it. Port 0 stays, it is chosen at the start.
pub fn in_force(mut settings: Settings) -> Result<Settings, StartError> {
    apply_earlier_changes(&mut settings)?;
    check(&mut settings)?;
    let identity = identity(&settings, wanted_address(&settings)?)?;
    let ip = identity.address.ip().to_string();
    settings.broker_ip1 = identity.host.unwrap_or(ip);
    settings.broker_ip2 = identity.ha_address.ip().to_string();
    if settings.listen_port.get() != 0 {
        settings.ha_listen_port = identity.ha_address.port().into();
    }
    Ok(settings)
}

pub(crate) fn wanted_address(settings: &Settings) -> Result<SocketAddr, StartError> {
    let ip: IpAddr = settings.bind_address.parse().map_err(|_| {
        StartError::Setting(format!(
            "bindAddress {:?} is not an IP address",
            settings.bind_address
        ))
    })?;
    Ok(SocketAddr::new(ip, settings.listen_port.get() as u16))
}

pub(crate) fn identity(settings: &Settings, listening: SocketAddr) -> Result<Identity, StartError> {
    let named = |text: &str, key: &str| -> Result<IpAddr, StartError> {
        // Java writes IPv6 addresses in brackets.
        text.trim_matches(['[', ']'])
            .parse()
            .map_err(|_| StartError::Setting(format!("{key}={text:?} is not an IP address")))
    };
    let told = settings.broker_ip1.as_str();
    let host = is_host_name(told).then(|| told.to_owned());
    let ip = if host.is_none() && !told.is_empty() {
        named(told, "brokerIP1")?
    } else if listening.ip().is_unspecified() {
        local_ip()
    } else {
        listening.ip()
    };
    let ha_ip = if settings.broker_ip2.is_empty() {
        ip
    } else {
        named(&settings.broker_ip2, "brokerIP2")?
    };
    let port = match settings.advertised_port.get() as u16 {
        0 => listening.port(),
        port => port,
    };
    let ha_port = match settings.ha_listen_port.get() as u16 {
        0 => listening.port().saturating_add(1),
        port => port,
    };
    let setting = |error: rmq_types::NameError| StartError::Setting(error.to_string());
    Ok(Identity {
        cluster: ClusterName::parse(&settings.broker_cluster_name).map_err(setting)?,
        name: BrokerName::parse(&settings.broker_name).map_err(setting)?,
        address: SocketAddr::new(ip, port),
        host,
        ha_address: SocketAddr::new(ha_ip, ha_port),
    })
}

fn host_name() -> String {
    let system = rustix::system::uname();
    match BrokerName::parse(system.nodename().to_string_lossy().trim()) {
        Ok(name) => name.to_string(),
        Err(_) => "DEFAULT_BROKER".to_owned(),
    }
}
