//! The one form in which the CLI and the console print a time, and the forms that both accept.

use jiff::tz::{Offset, TimeZone};
use rmq_types::Timestamp;

/// RFC 3339 with milliseconds, or the number itself if it is beyond all calendars.
#[must_use]
pub fn show(time: Timestamp, offset: Offset) -> String {
    match jiff::Timestamp::from_millisecond(time.millis()) {
        Ok(time) if offset == Offset::UTC => format!("{time:.3}"),
        Ok(time) => format!("{:.3}", time.display_with_offset(offset)),
        Err(_) => time.millis().to_string(),
    }
}

/// Reads milliseconds since the Unix epoch, RFC 3339, or a date and time without an offset in `zone`.
#[must_use]
pub fn instant(text: &str, zone: &TimeZone) -> Option<Timestamp> {
    let text = text.trim();
    let written = |_| {
        let time = text.parse::<jiff::Timestamp>();
        time.or_else(|_| zone.to_timestamp(text.parse()?))
            .map(jiff::Timestamp::as_millisecond)
    };
    let millis = text.parse::<i64>().or_else(written);
    millis.ok().map(Timestamp::from_millis)
}

/// Reads an [`instant`] or an [`age`].
pub fn parse(text: &str, now: Timestamp, zone: &TimeZone) -> Result<Timestamp, InvalidTime> {
    age(text.trim())
        .map(|millis| now.plus_millis(-millis))
        .or_else(|| instant(text, zone))
        .ok_or(InvalidTime)
}

/// Reads `90s`, `10m`, `2h` or `7d` as milliseconds.
#[must_use]
pub fn age(text: &str) -> Option<i64> {
    let unit = text.chars().next_back()?;
    let seconds = match unit {
        's' => 1,
        'm' => 60,
        'h' => 3_600,
        'd' => 86_400,
        _ => return None,
    };
    let count: u32 = text.strip_suffix(unit)?.parse().ok()?;
    Some(i64::from(count) * seconds * 1_000)
}

/// A text in none of the forms that [`parse`] reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected milliseconds since the Unix epoch, 2026-01-31T12:00:00Z, or an age such as 90s, 10m, \
     2h or 7d"
)]
pub struct InvalidTime;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_without_an_offset_is_in_the_readers_zone() {
        let zone = TimeZone::fixed(jiff::tz::offset(8));
        for text in [
            "2023-11-15 06:13:20",
            "2023-11-15T06:13:20.000",
            "2023-11-14 22:13:20Z",
        ] {
            let time = instant(text, &zone).map(Timestamp::millis);
            assert_eq!(time, Some(1_700_000_000_000), "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn what_is_shown_in_any_zone_reads_back(millis in 0..1_i64 << 44, minutes in -720..840) {
            let time = Timestamp::from_millis(millis);
            let text = show(time, Offset::from_seconds(minutes * 60).unwrap());
            assert_eq!(parse(&text, Timestamp::default(), &TimeZone::UTC), Ok(time));
        }
    }
}
