//! Times as people write them, and as the CLI prints them, in UTC.

use std::ops::RangeInclusive;

use anyhow::{anyhow, bail};
use jiff::tz::{Offset, TimeZone};
use rmq_admin::{InvalidPosition, Position, time::InvalidTime};
use rmq_types::{Clock as _, SystemClock, Timestamp, units};

/// The help of a flag that takes a [`position`], after the words that say what it is for.
macro_rules! position_help {
    ($purpose:literal) => {
        concat!(
            $purpose,
            ": earliest (or first), latest (or last), offset:42, last:10, an age such as 10m, or a time such as 2026-01-31T12:00:00Z"
        )
    };
}

pub(crate) use position_help;

/// The parser of a flag that takes a position. A time without an offset is in this host's zone.
pub(crate) fn position(text: &str) -> Result<Position, InvalidPosition> {
    Position::parse(text, SystemClock.now(), &TimeZone::system())
}

/// Reads a position that is a time. `earliest` and `latest` lie before and after all messages.
pub(crate) fn parse(text: &str, now: Timestamp) -> anyhow::Result<Timestamp> {
    let zone = TimeZone::system();
    match Position::parse(text, now, &zone) {
        Ok(Position::Earliest) => Ok(Timestamp::from_millis(0)),
        Ok(Position::Latest) => Ok(Timestamp::from_millis(i64::MAX)),
        Ok(Position::Time(time)) => Ok(time),
        Ok(Position::Offset(_) | Position::Last(_)) => bail!(
            "{text:?} is not a time, which this command needs: give earliest, latest, an age such as \
             10m or a date; `rocketmq admin consume --from` takes every position"
        ),
        Err(_) => rmq_admin::time::parse(text, now, &zone)
            .map_err(|error| anyhow!("{:?} is not a valid time: {error}", text.trim())),
    }
}

/// Reads the moment to restore. `latest` is the same as none.
pub(crate) fn restore_point(text: Option<&str>) -> anyhow::Result<Option<Timestamp>> {
    let text = text.filter(|text| position(text) != Ok(Position::Latest));
    text.map(|text| parse(text, SystemClock.now())).transpose()
}

/// Reads a point in time, where an age would make no sense.
pub(super) fn instant(text: &str) -> Result<Timestamp, InvalidTime> {
    rmq_admin::time::instant(text, &TimeZone::system())
}

/// Reads where a list of due times starts. `10m` is refused: it would be taken for "in ten minutes".
pub(super) fn due(text: &str) -> Result<Timestamp, InvalidTime> {
    match position(text) {
        Ok(Position::Earliest) => Ok(Timestamp::from_millis(0)),
        _ => instant(text),
    }
}

/// Reads an offset for a flag that takes no other position, so the number alone is enough.
pub(super) fn offset(text: &str) -> anyhow::Result<u64> {
    match (text.parse(), position(text)) {
        (Ok(offset), _) => Ok(offset),
        (_, Ok(Position::Offset(offset))) => Ok(offset.get()),
        _ => bail!("expected an offset, such as offset:42"),
    }
}

/// Reads a delay with its unit, in milliseconds.
pub(super) fn delay_millis(text: &str) -> Result<i64, &'static str> {
    units::millis(text)
        .ok_or("expected a number with a unit, such as 500ms, 90s, 1m30s, 1.5h or 1d")
}

/// The parser of a flag in whole seconds, which takes a bare number or any duration.
pub(crate) fn seconds(range: RangeInclusive<u64>) -> impl Fn(&str) -> Result<u64, String> + Clone {
    move |text: &str| {
        let whole = units::duration(text).filter(|it| it.subsec_nanos() == 0);
        let seconds = whole.map(|it| it.as_secs()).or_else(|| text.parse().ok());
        let (least, most) = (range.start(), range.end());
        seconds.filter(|it| range.contains(it)).ok_or_else(|| {
            format!("expected {least} to {most} whole seconds, such as 90, 90s or 1m30s")
        })
    }
}

/// `2026-01-31T12:00:00.000Z`; the number itself if it is beyond all calendars.
pub(crate) fn show(time: Timestamp) -> String {
    rmq_admin::time::show(time, Offset::UTC)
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
            ("earliest", 0),
            ("latest", i64::MAX),
        ] {
            assert_eq!(parse(text, now).unwrap().millis(), millis, "{text}");
        }
        for text in [
            "",
            "yesterday",
            "5x",
            "last:5",
            "offset:5",
            "-5m",
            "9999999999999999m",
        ] {
            assert!(parse(text, now).is_err(), "{text}");
        }
    }

    #[test]
    fn flags_for_a_due_time_or_a_log_offset_take_the_positions_that_fit() {
        assert_eq!(due("earliest"), Ok(Timestamp::from_millis(0)));
        assert!(due("10m").is_err() && offset("10m").is_err());
        assert_eq!(["7", "offset:7"].map(|it| offset(it).unwrap()), [7, 7]);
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

    #[test]
    fn a_flag_in_seconds_takes_any_duration_of_whole_seconds_within_its_range() {
        let read = seconds(1..=600);
        for text in ["90", "90s", "1 min 30 s", "1.5m", "90000ms"] {
            assert_eq!(read(text), Ok(90), "{text}");
        }
        for text in ["0", "601", "11m", "1500ms", "1.5", "-1", ""] {
            assert!(read(text).is_err(), "{text}");
        }
    }
}
