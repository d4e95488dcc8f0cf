//! How long a topic keeps its messages: the attributes that say so, and their text.
//!
//! **Invariant:** a [`Retention`] lies between one second and 100 years, and its text parses back to it.

use std::{collections::BTreeMap, fmt, str::FromStr};

pub use rmq_types::AgreedTime;
use rmq_types::units;

/// The topic attribute that holds a [`Retention`].
pub const ATTRIBUTE: &str = "retention";
/// Java's attribute, in hours. It says how long the archive keeps a topic that lacks [`ATTRIBUTE`].
pub const JAVA_ATTRIBUTE: &str = "reserve.time";
/// What a valid text looks like, for errors.
pub const EXPECTED: &str = "a duration from 1s to 36500d, such as 90m, 36h or 400d";

const HOUR_MILLIS: i64 = 3_600_000;
const UNITS: [(&str, i64); 5] = [
    ("d", 24 * HOUR_MILLIS),
    ("h", HOUR_MILLIS),
    ("m", 60_000),
    ("s", 1000),
    ("ms", 1),
];
const TEXT_BYTES_MAX: usize = 32;

/// The time for which messages can be read after they were stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Retention(i64);

/// A text that is not a [`Retention`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a valid retention; expected {EXPECTED}")]
pub struct RetentionError(String);

impl Retention {
    const MILLIS_MIN: i64 = 1000;
    const MILLIS_MAX: i64 = 36_500 * 24 * HOUR_MILLIS;

    /// The nearest valid value; `None` unless `millis` is positive.
    #[must_use]
    pub fn from_millis(millis: i64) -> Option<Self> {
        (millis > 0).then(|| Self(millis.clamp(Self::MILLIS_MIN, Self::MILLIS_MAX)))
    }

    /// A topic's own, from its attributes.
    #[must_use]
    pub fn of(attributes: &BTreeMap<String, String>) -> Option<Self> {
        attributes.get(ATTRIBUTE)?.parse().ok()
    }

    /// Whether a text may be stored in [`ATTRIBUTE`], which every member has to read.
    #[must_use]
    pub fn is_attribute(text: &str) -> bool {
        text.len() <= TEXT_BYTES_MAX
            && units::compact(text, &UNITS.map(|(name, _)| name)).is_some()
            && text.parse::<Self>().is_ok()
    }

    /// What [`JAVA_ATTRIBUTE`] says, if that is positive.
    #[must_use]
    pub fn reserved(attributes: &BTreeMap<String, String>) -> Option<Self> {
        let hours: i64 = attributes.get(JAVA_ATTRIBUTE)?.parse().ok()?;
        Self::from_millis(hours.saturating_mul(HOUR_MILLIS))
    }

    /// Its length.
    #[must_use]
    pub const fn millis(self) -> i64 {
        self.0
    }

    /// Messages that were stored before this time have expired at `now`. It moves in steps of a hundredth of the
    /// retention, between a second and a minute, so that the members of a group arrive at the same start offsets.
    #[must_use]
    pub fn cutoff(self, now: AgreedTime) -> i64 {
        let exact = now.cutoff(self.0);
        exact.saturating_sub(exact.rem_euclid((self.0 / 100).clamp(1000, 60_000)))
    }
}

impl FromStr for Retention {
    type Err = RetentionError;

    fn from_str(text: &str) -> Result<Self, RetentionError> {
        units::millis(text)
            .filter(|millis| (Self::MILLIS_MIN..=Self::MILLIS_MAX).contains(millis))
            .map(Self)
            .ok_or_else(|| RetentionError(text.chars().take(TEXT_BYTES_MAX).collect()))
    }
}

/// In the largest unit that divides it.
impl fmt::Display for Retention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fitting = UNITS.into_iter().find(|(_, unit)| self.0 % unit == 0);
        let (name, unit) = fitting.unwrap_or(("ms", 1));
        write!(f, "{}{name}", self.0 / unit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(text: &str) -> Option<String> {
        Some(text.parse::<Retention>().ok()?.to_string())
    }

    #[test]
    fn a_retention_is_numbers_with_units_within_its_bounds() {
        for (text, same) in [
            ("90m", "90m"),
            ("1d12h", "36h"),
            ("1.5h", "90m"),
            ("48h", "2d"),
            ("1s500ms", "1500ms"),
            ("36500d", "36500d"),
        ] {
            assert_eq!(shown(text).as_deref(), Some(same));
        }
        let long = "9999999999999999999d";
        for text in [
            "", "7", "d", "0s", "999ms", "-1h", "1w", "1.h", "1.2.3h", "36501d", "1h日", long,
        ] {
            assert_eq!(shown(text), None, "{text}");
        }
    }

    #[test]
    fn javas_hours_count_only_if_positive() {
        let reserved = |hours: &str| {
            let attributes = [(JAVA_ATTRIBUTE.to_owned(), hours.to_owned())].into();
            assert_eq!(Retention::of(&attributes), None);
            Retention::reserved(&attributes).map(|it| it.to_string())
        };
        assert_eq!(reserved("36").as_deref(), Some("36h"));
        assert_eq!([reserved("-1"), reserved("0")], [None, None]);
        assert_eq!(reserved("9223372036854775807").as_deref(), Some("36500d"));
    }

    #[test]
    fn a_cutoff_is_never_early_and_at_most_a_minute_late() {
        let (now, year) = (1_900_000_012_345, Retention(365 * 24 * HOUR_MILLIS));
        assert!(
            (0..60_000).contains(&(now - year.millis() - year.cutoff(AgreedTime::assumed(now))))
        );
        assert_eq!(
            Retention(5000).cutoff(AgreedTime::assumed(now)),
            1_900_000_007_000
        );
    }

    #[test]
    fn a_printed_duration_is_read_but_stored_only_in_the_compact_spelling() {
        assert_eq!(shown("1 d 12 h").as_deref(), Some("36h"));
        let stored = ["1d12h", "1 d 12 h", "90min", ".5h"].map(Retention::is_attribute);
        assert_eq!(stored, [true, false, false, false]);
    }
}
