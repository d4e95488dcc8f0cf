//! Times as people write them, and as the CLI prints them, in UTC.

use anyhow::anyhow;
use jiff::tz::{Offset, TimeZone};
use rmq_console::time::InvalidTime;
use rmq_types::{Timestamp, units};

/// Reads a point in time or an age. A time without an offset is in this host's zone.
pub(crate) fn parse(text: &str, now: Timestamp) -> anyhow::Result<Timestamp> {
    rmq_console::time::parse(text, now, &TimeZone::system())
        .map_err(|error| anyhow!("{:?} is not a valid time: {error}", text.trim()))
}

/// Reads a point in time, where an age would make no sense.
pub(super) fn instant(text: &str) -> Result<Timestamp, InvalidTime> {
    rmq_console::time::instant(text, &TimeZone::system())
}

/// Reads a delay with its unit, in milliseconds.
pub(super) fn delay_millis(text: &str) -> Result<i64, &'static str> {
    units::millis(text)
        .ok_or("expected a number with a unit, such as 500ms, 90s, 1m30s, 1.5h or 1d")
}

/// `2026-01-31T12:00:00.000Z`; the number itself if it is beyond all calendars.
pub(crate) fn show(time: Timestamp) -> String {
    rmq_console::time::show(time, Offset::UTC)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_given_in_milliseconds_in_words_or_as_how_long_ago() {
        let now = Timestamp::from_millis(1_000_000_000);
        for (text, millis) in [
            ("1700000000000", 1_700_000_000_000),
            ("2023-11-14T22:13:20Z", 1_700_000_000_000),
            ("2023-11-14T23:13:20+01:00", 1_700_000_000_000),
            ("90s", 999_910_000),
            ("2h", 992_800_000),
            ("7d", 395_200_000),
        ] {
            assert_eq!(parse(text, now).unwrap().millis(), millis, "{text}");
        }
        for text in ["", "yesterday", "5x", "-5m", "9999999999999999m"] {
            assert!(parse(text, now).is_err(), "{text}");
        }
    }

    #[test]
    fn a_delay_needs_a_unit_and_may_combine_several() {
        for (text, millis) in [
            ("500ms", 500),
            ("1m30s", 90_000),
            ("1.5h", 5_400_000),
            ("1d", 86_400_000),
        ] {
            assert_eq!(delay_millis(text), Ok(millis));
        }
        for text in ["", "5", "-5s", "soon"] {
            assert!(delay_millis(text).is_err(), "{text}");
        }
    }

    #[test]
    fn times_are_shown_in_utc_and_absurd_ones_as_numbers() {
        assert_eq!(
            show(Timestamp::from_millis(1_700_000_000_123)),
            "2023-11-14T22:13:20.123Z"
        );
        assert_eq!(show(Timestamp::from_millis(i64::MAX)), i64::MAX.to_string());
    }
}
