//! Settings that running parts must be told when they change.

use std::time::Duration;

use rmq_store::{ReadLimits, Tuning};

use super::{Settings, delete_hours};

/// The store's options that may change while it is open.
pub(crate) fn of_store(settings: &Settings) -> Result<Tuning, String> {
    let number = |value: i64| usize::try_from(value).unwrap_or(0);
    Ok(Tuning {
        reserved_for: Duration::from_hours(settings.file_reserved_time.get() as u64),
        delete_when: delete_hours(&settings.delete_when)?,
        disk_max_used_percent: settings.disk_max_used_space_ratio.get() as u8,
        disk_force_clean_percent: settings.disk_space_clean_forcibly_ratio.get() as u8,
        disk_full_percent: settings.disk_space_warning_level_ratio.get() as u8,
        read_limits: ReadLimits {
            memory_messages: number(settings.max_transfer_count_in_memory.get()),
            memory_bytes: number(settings.max_transfer_bytes_in_memory.get()),
            disk_messages: number(settings.max_transfer_count_on_disk.get()),
            disk_bytes: number(settings.max_transfer_bytes_on_disk.get()),
            read_ahead: settings.data_read_ahead_enable,
            ..ReadLimits::default()
        },
        flush_interval: Duration::from_millis(settings.flush_interval_commit_log.get() as u64),
        flush_delay_max: Duration::from_millis(settings.sync_flush_max_delay.get() as u64),
    })
}
