//! The defaults that shrink with the memory of the broker's container.
//!
//! **Invariant:** a key that is set is never changed, and no default grows.

use super::{Int, Settings};

/// The defaults of a broker that may use `memory_bytes`.
pub(super) fn defaults_within(memory_bytes: u64) -> Settings {
    let mut settings = Settings::default();
    shrink(&mut settings.archive_read_cache_bytes, memory_bytes / 4);
    shrink(&mut settings.archive_read_ahead_bytes, memory_bytes / 64);
    shrink(&mut settings.forward_bytes_max, memory_bytes / 8);
    shrink(&mut settings.quota_held_bytes_max, memory_bytes / 8);
    shrink(&mut settings.stored_bytes_max, memory_bytes / 3);
    shrink(&mut settings.session_bytes_max, memory_bytes / 6);
    settings
}

fn shrink<const MIN: i64, const MAX: i64>(value: &mut Int<MIN, MAX>, most: u64) {
    let most = i64::try_from(most).unwrap_or(i64::MAX);
    *value = Int::literal(most.clamp(MIN, value.get()));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mebibytes(memory_bytes: u64) -> [i64; 4] {
        let settings = defaults_within(memory_bytes);
        let bytes = [
            settings.archive_read_cache_bytes.get(),
            settings.archive_read_ahead_bytes.get(),
            settings.forward_bytes_max.get(),
            settings.quota_held_bytes_max.get(),
        ];
        bytes.map(|it| it >> 20)
    }

    #[test]
    fn a_small_container_gets_smaller_buffers_and_a_large_one_the_usual() {
        assert_eq!(mebibytes(256 << 20), [64, 4, 32, 32]);
        assert_eq!(mebibytes(1 << 30), [256, 16, 64, 64]);
        assert_eq!(mebibytes(u64::MAX), [256, 16, 64, 64]);
        assert_eq!(mebibytes(0), [1, 0, 0, 0]);
    }
}
