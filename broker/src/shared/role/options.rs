//! Settings of a broker in a group, as its machines take them.

use std::{path::PathBuf, time::Duration};

use rmq_replica::{AckRule, MasterOptions, ReplicaOptions, RoutingOptions};

use crate::config::{FlushDiskType, Settings};

/// Bytes under way to one replica.
const WINDOW_BYTES_MAX: u64 = 16 << 20;
/// Without a link for so long, a replica leaves the set: it is gone, or comes back as another process.
const LINK_GRACE_MILLIS: u64 = 1000;

/// How this broker works as master and as replica.
#[derive(Clone, Debug)]
pub(crate) struct Options {
    /// As they were at the start; see [`Self::master_now`].
    pub(crate) master: MasterOptions,
    pub(crate) replica: ReplicaOptions,
    /// Never in the set.
    pub(crate) learner: bool,
    /// An empty replica begins with the newest file.
    pub(crate) from_last_file: bool,
    /// The smaller, the rather elected among equals.
    pub(crate) priority: i32,
    /// Between heartbeats to the controllers.
    pub(crate) beat_every: Duration,
    /// Silence after which a replica is dead to them, in milliseconds.
    pub(crate) beat_timeout: i64,
    /// Between questions for the members.
    pub(crate) members_every: Duration,
    /// Between look-ups of the controllers' names.
    pub(crate) lookup_every: Duration,
    /// The file of epochs.
    pub(crate) epoch_file: PathBuf,
    /// The file of the volume's record of its group.
    pub(crate) membership_file: PathBuf,
    /// The file of the broker's id.
    pub(crate) identity_file: PathBuf,
    /// The controllers as they are configured.
    pub(crate) controllers: Vec<String>,
}

impl Options {
    /// The options that checked settings mean.
    pub(crate) fn of(settings: &Settings) -> Self {
        let millis = |value: i64| value.unsigned_abs();
        let period = |value: i64| Duration::from_millis(value.unsigned_abs());
        let sync_flush = settings.flush_disk_type == FlushDiskType::Sync;
        let idle_max = millis(settings.ha_housekeeping_interval.get());
        let heartbeat = millis(settings.ha_send_heartbeat_interval.get());
        let master = MasterOptions {
            rule: rule(settings),
            min_in_sync: min_in_sync(settings),
            lag_time_max: millis(settings.ha_max_time_slave_not_catchup.get()),
            link_grace: LINK_GRACE_MILLIS,
            idle_max,
            heartbeat,
            batch_bytes_max: settings.ha_transfer_batch_size.get() as u32,
            window_bytes_max: WINDOW_BYTES_MAX,
            sync_flush,
        };
        let replica = ReplicaOptions {
            idle_max,
            heartbeat,
            sync_flush,
        };
        let root = PathBuf::from(&settings.store_path_root_dir);
        let file = |set: &str, name: &str| {
            if set.is_empty() {
                root.join(name)
            } else {
                PathBuf::from(set)
            }
        };
        Self {
            master,
            replica,
            learner: settings.async_learner,
            from_last_file: settings.sync_from_last_file,
            priority: settings.broker_election_priority.get() as i32,
            beat_every: period(settings.broker_heartbeat_interval.get()),
            beat_timeout: settings.controller_heartbeat_timeout.get(),
            members_every: period(settings.sync_broker_metadata_period.get()),
            lookup_every: period(settings.sync_controller_metadata_period.get()),
            epoch_file: file(&settings.store_path_epoch_file, "epochFileCheckpoint"),
            // Brokers that name their own epoch files may keep them in one folder.
            membership_file: match settings.store_path_epoch_file.as_str() {
                "" => root.join("membership.json"),
                named => PathBuf::from(format!("{named}.membership.json")),
            },
            identity_file: file(&settings.store_path_broker_identity, "brokerIdentity"),
            // Checked at the start.
            controllers: crate::config::parse_controllers(&settings.controller_addr)
                .unwrap_or_default(),
        }
    }

    /// A master's options, with the keys that change at run time.
    pub(crate) fn master_now(&self, settings: &Settings) -> MasterOptions {
        MasterOptions {
            rule: rule(settings),
            min_in_sync: min_in_sync(settings),
            ..self.master
        }
    }

    /// When a reader is sent to a replica.
    pub(crate) fn routing(&self, settings: &Settings, slow_bytes: u64) -> RoutingOptions {
        RoutingOptions {
            enabled: settings.slave_read_enable,
            preferred: settings.slave_read_preferred,
            slow_bytes,
            lag_bytes_max: settings.slave_read_max_lag.get().unsigned_abs(),
            lag_time_max: self.master.lag_time_max,
        }
    }
}

fn rule(settings: &Settings) -> AckRule {
    // Bounded by 64.
    let copies = settings.in_sync_replicas.get() as u32;
    AckRule::from_java(copies, settings.all_ack_in_sync_state_set)
}

fn min_in_sync(settings: &Settings) -> usize {
    settings.min_in_sync_replicas.get() as usize
}
