//! Maintenance windows: when working pods may be replaced.
//!
//! **Invariant:** pure; days and minutes are those of UTC, and a window that goes over midnight belongs to
//! the day on which it begins.

use rmq_operator_api::{MaintenanceWindow, Weekday};
use rmq_types::Timestamp;

const MINUTE_MILLIS: i64 = 60_000;
const DAY_MINUTES: i64 = 24 * 60;
const WEEK_MINUTES: i64 = 7 * DAY_MINUTES;
/// 1970 began on a Thursday, three days after a Monday.
const FIRST_DAY: i64 = 3;

/// A window of every week, in minutes from the beginning of Monday.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    begin: i64,
    minutes: i64,
}

/// The windows of a manifest; those that it cannot mean are left out, for validation names them.
#[must_use]
pub(super) fn windows(spec: &[MaintenanceWindow]) -> Vec<Window> {
    const ALL: [Weekday; 7] = [
        Weekday::Mon,
        Weekday::Tue,
        Weekday::Wed,
        Weekday::Thu,
        Weekday::Fri,
        Weekday::Sat,
        Weekday::Sun,
    ];
    let mut found = Vec::new();
    for window in spec {
        let Some(start) = window.start_minute() else {
            continue;
        };
        let minutes = i64::try_from(window.duration.get().as_secs() / 60).unwrap_or(DAY_MINUTES);
        let days = if window.days.is_empty() {
            &ALL[..]
        } else {
            &window.days
        };
        found.extend(days.iter().map(|day| Window {
            begin: (*day as i64) * DAY_MINUTES + i64::from(start),
            minutes,
        }));
    }
    found
}

/// When the next window opens; none if one is open, or if there are none.
#[must_use]
pub(crate) fn opens_at(windows: &[Window], now: Timestamp) -> Option<Timestamp> {
    let minute = now.millis().div_euclid(MINUTE_MILLIS);
    let of_week = (minute + FIRST_DAY * DAY_MINUTES).rem_euclid(WEEK_MINUTES);
    let since = |window: &Window| (of_week - window.begin).rem_euclid(WEEK_MINUTES);
    if windows.iter().any(|window| since(window) < window.minutes) {
        return None;
    }
    let wait = windows.iter().map(|w| WEEK_MINUTES - since(w)).min()?;
    Some(Timestamp::from_millis((minute + wait) * MINUTE_MILLIS))
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::jiff;
    use proptest::prelude::*;
    use serde_json::json;

    fn of(spec: serde_json::Value) -> Vec<Window> {
        let spec: Vec<MaintenanceWindow> = serde_json::from_value(spec).unwrap();
        windows(&spec)
    }

    fn at(text: &str) -> Timestamp {
        let time: jiff::Timestamp = text.parse().unwrap();
        Timestamp::from_millis(time.as_millisecond())
    }

    #[test]
    fn without_windows_it_is_always_open() {
        assert_eq!(opens_at(&[], at("2026-03-04T05:06:07Z")), None);
    }

    #[test]
    fn a_window_opens_on_its_day_and_goes_over_midnight() {
        // 2026-03-07 is a Saturday.
        let weekend = of(json!([{"days": ["Sat"], "start": "22:30", "duration": "4h"}]));
        for (now, opens) in [
            ("2026-03-06T23:00:00Z", Some("2026-03-07T22:30:00Z")),
            ("2026-03-07T22:29:59Z", Some("2026-03-07T22:30:00Z")),
            ("2026-03-07T22:30:00Z", None),
            ("2026-03-08T02:29:59Z", None),
            ("2026-03-08T02:30:00Z", Some("2026-03-14T22:30:00Z")),
        ] {
            assert_eq!(opens_at(&weekend, at(now)), opens.map(at), "{now}");
        }
    }

    #[test]
    fn the_window_that_opens_first_counts_and_no_day_means_every_day() {
        let two = of(json!([
            {"days": ["Sun", "Wed"], "start": "01:00", "duration": "1h"},
            {"start": "13:00", "duration": "30m"},
        ]));
        let next = |now: &str| opens_at(&two, at(now));
        assert_eq!(
            next("2026-03-10T14:00:00Z"),
            Some(at("2026-03-11T01:00:00Z"))
        );
        assert_eq!(
            next("2026-03-11T03:00:00Z"),
            Some(at("2026-03-11T13:00:00Z"))
        );
        assert_eq!(next("2026-03-12T13:29:00Z"), None);
    }

    proptest! {
        #[test]
        fn what_opens_is_open_then_and_not_before(
            start in 0..1440_u32, minutes in 10..1440_i64, day in 0..7_usize, now in 0..4_000_000_000_000_i64,
        ) {
            let day = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"][day];
            let start = format!("{:02}:{:02}", start / 60, start % 60);
            let windows = of(json!([
                {"days": [day], "start": start, "duration": format!("{minutes}m")},
            ]));
            let now = Timestamp::from_millis(now);
            if let Some(at) = opens_at(&windows, now) {
                prop_assert!(at > now && at.since(now) <= WEEK_MINUTES * MINUTE_MILLIS);
                prop_assert_eq!(opens_at(&windows, at), None);
                prop_assert!(opens_at(&windows, at.plus_millis(-1)).is_some());
            }
        }
    }
}
