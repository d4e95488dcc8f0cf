//! Keys about replicas, which only mean something together.
//!
//! **Invariant:** a broker that no controller rules promises nothing about replicas: a key that asks
//! for them is refused with what to do. With controllers every time that waits for a sign of life is
//! longer than two of them.

use super::{BrokerRole, Settings};

/// Why settings that are legal alone are refused together.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum GroupConflict {
    /// A key of groups with replicas, without controllers.
    #[error(
        "{key}={found}: static master/slave replication is not supported; for a group, set \
         enableControllerMode=true and controllerAddr on every member; for a single broker, remove \
         the key; to move a running Java group here, start with `rocketmq migrate check` (see \
         docs/migrating-from-java.md)"
    )]
    Alone {
        /// The key.
        key: &'static str,
        /// Its value.
        found: String,
    },
    /// Controllers that nobody can find.
    #[error("enableControllerMode=true needs controllerAddr: {0}")]
    Controllers(String),
    /// A time that a healthy peer would break.
    #[error("{long}={is} must be at least twice {short}={of}")]
    TooShort {
        /// The key that waits.
        long: &'static str,
        /// Its value.
        is: i64,
        /// The key that says how often.
        short: &'static str,
        /// Its value.
        of: i64,
    },
}

/// Checks what a group needs of its brokers.
pub(crate) fn check_group(settings: &Settings) -> Result<(), GroupConflict> {
    if !settings.enable_controller_mode {
        return check_alone(settings);
    }
    let controllers =
        parse_controllers(&settings.controller_addr).map_err(GroupConflict::Controllers)?;
    if controllers.is_empty() {
        let why = "write host:port, and separate several addresses with semicolons";
        return Err(GroupConflict::Controllers(why.to_owned()));
    }
    let heartbeat = (
        "brokerHeartbeatInterval",
        settings.broker_heartbeat_interval.get(),
    );
    let link = (
        "haSendHeartbeatInterval",
        settings.ha_send_heartbeat_interval.get(),
    );
    for (long, is, (short, of)) in [
        (
            "controllerHeartBeatTimeoutMills",
            settings.controller_heartbeat_timeout.get(),
            heartbeat,
        ),
        (
            "haHousekeepingInterval",
            settings.ha_housekeeping_interval.get(),
            link,
        ),
        (
            "haMaxTimeSlaveNotCatchup",
            settings.ha_max_time_slave_not_catchup.get(),
            link,
        ),
    ] {
        if is < of * 2 {
            return Err(GroupConflict::TooShort {
                long,
                is,
                short,
                of,
            });
        }
    }
    Ok(())
}

fn check_alone(settings: &Settings) -> Result<(), GroupConflict> {
    let copies = settings.in_sync_replicas.get();
    let least = settings.min_in_sync_replicas.get();
    let alone = settings.broker_role == BrokerRole::AsyncMaster;
    for (key, found, fits) in [
        ("brokerRole", settings.broker_role.to_string(), alone),
        (
            "brokerId",
            settings.broker_id.get().to_string(),
            settings.broker_id.get() == 0,
        ),
        ("inSyncReplicas", copies.to_string(), copies == 1),
        ("minInSyncReplicas", least.to_string(), least == 1),
        (
            "allAckInSyncStateSet",
            "true".to_owned(),
            !settings.all_ack_in_sync_state_set,
        ),
    ] {
        if !fits {
            return Err(GroupConflict::Alone { key, found });
        }
    }
    Ok(())
}

/// Splits a list of controllers.
pub(crate) fn parse_controllers(text: &str) -> Result<Vec<String>, String> {
    let parts = text.split([';', ',']).map(str::trim);
    let parts = parts.filter(|part| !part.is_empty());
    let each = parts.map(|part| {
        let port = part.rsplit_once(':').filter(|(host, _)| !host.is_empty());
        let port = port.and_then(|(_, port)| port.parse::<u16>().ok());
        match port {
            Some(1..) => Ok(part.to_owned()),
            _ => Err(format!("{part:?} is not in the form host:port")),
        }
    });
    each.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Loaded, parse_properties};

    fn check(text: &str) -> Result<(), String> {
        let mut loaded = Loaded::default();
        parse_properties(&mut loaded, text).map_err(|error| error.to_string())?;
        check_group(&loaded.settings).map_err(|error| error.to_string())
    }

    #[test]
    fn a_broker_without_controllers_refuses_every_promise_about_replicas() {
        check("brokerRole=ASYNC_MASTER\ninSyncReplicas=1\ncontrollerAddr=a:1").unwrap();
        for text in [
            "brokerRole=SYNC_MASTER",
            "brokerRole=SLAVE",
            "brokerId=1",
            "inSyncReplicas=2",
            "minInSyncReplicas=2",
            "allAckInSyncStateSet=true",
        ] {
            let error = check(text).unwrap_err();
            assert!(error.starts_with(&format!("{text}: ")), "{error}");
            assert!(error.contains("enableControllerMode=true"), "{error}");
        }
    }

    #[test]
    fn a_file_of_a_java_group_is_taken_and_controllers_nobody_can_find_are_not() {
        let java = "enableControllerMode=true\nbrokerId=-1\nbrokerRole=SLAVE\n\
                    allAckInSyncStateSet=true\ncontrollerAddr=127.0.0.1:9878;c-1:9868\n";
        check(java).unwrap();
        for bad in ["", "c-1", "c-1:0", ":9878", "c-1:99999"] {
            let error = check(&format!("enableControllerMode=true\ncontrollerAddr={bad}"));
            assert!(error.unwrap_err().contains("controllerAddr"), "{bad}");
        }
    }

    #[test]
    fn times_that_a_healthy_peer_would_break_are_refused() {
        let group = "enableControllerMode=true\ncontrollerAddr=c:1\n";
        for text in [
            "brokerHeartbeatInterval=2000",
            "haHousekeepingInterval=900",
            "haMaxTimeSlaveNotCatchup=900",
        ] {
            let error = check(&format!("{group}{text}")).unwrap_err();
            assert!(error.contains("at least twice"), "{error}");
        }
    }
}
