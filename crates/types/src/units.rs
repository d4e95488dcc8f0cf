//! Durations and sizes as people write them, and as our tools print them.
//!
//! **Invariant:** the arithmetic is exact down to a nanosecond or a byte. A unit that could mean two things, such as
//! `M` for a duration or `m` for a size, is refused.

use std::time::Duration;

const TEXT_BYTES_MAX: usize = 128;
const SECOND: u128 = 1_000_000_000;
/// Nanoseconds, with their names. The console prints the Chinese ones.
#[rustfmt::skip]
const TIME_UNITS: [(u128, &[&str]); 7] = [
    (86_400 * SECOND, &["d", "day", "days", "天"]),
    (3600 * SECOND, &["h", "hr", "hrs", "hour", "hours", "小时"]),
    (60 * SECOND, &["m", "min", "mins", "minute", "minutes", "分"]),
    (SECOND, &["s", "sec", "secs", "second", "seconds", "秒"]),
    (1_000_000, &["ms", "msec", "msecs", "milli", "millis", "millisecond", "milliseconds", "毫秒"]),
    (1000, &["us", "µs", "usec", "usecs", "micro", "micros", "microsecond", "microseconds"]),
    (1, &["ns", "nsec", "nsecs", "nano", "nanos", "nanosecond", "nanoseconds"]),
];

/// A number with its unit, as it was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Term<'a> {
    /// The digits before the point.
    pub whole: &'a str,
    /// The digits behind it.
    pub fraction: &'a str,
    /// Empty if there is none.
    pub unit: &'a str,
}

impl Term<'_> {
    /// Rounds down.
    fn times(self, unit: u128) -> Option<u128> {
        let digits: u128 = [self.whole, self.fraction].concat().parse().ok()?;
        Some(digits.checked_mul(unit)? / 10_u128.checked_pow(self.fraction.len() as u32)?)
    }
}

fn take<'a>(rest: &mut &'a str, belongs: fn(char) -> bool) -> &'a str {
    let (taken, left) = rest.split_at(rest.find(|c| !belongs(c)).unwrap_or(rest.len()));
    *rest = left;
    taken
}

fn terms(text: &str) -> Option<Vec<Term<'_>>> {
    let mut rest = Some(text).filter(|text| (1..=TEXT_BYTES_MAX).contains(&text.len()))?;
    let mut terms = Vec::new();
    while !rest.is_empty() {
        let whole = take(&mut rest, |c| c.is_ascii_digit());
        let point = take(&mut rest, |c| matches!(c, '.' | ','));
        let fraction = take(&mut rest, |c| c.is_ascii_digit());
        let is_number = match point {
            "" => !whole.is_empty(),
            "." => !fraction.is_empty(),
            // Before three digits, a comma may separate thousands.
            "," => matches!(fraction.len(), 1 | 2),
            _ => false,
        };
        rest = rest.trim_start();
        let unit = take(&mut rest, char::is_alphabetic);
        rest = rest.strip_prefix(", ").unwrap_or(rest).trim_start();
        terms.push(is_number.then_some(Term {
            whole,
            fraction,
            unit,
        })?);
    }
    Some(terms)
}

/// The terms of a text in the narrow spelling of manifests and attributes, which Kubernetes and the last release
/// read too: no blanks, up to three decimals, and only these units.
#[must_use]
pub fn compact<'a>(text: &'a str, units: &[&str]) -> Option<Vec<Term<'a>>> {
    let is_plain = text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'.');
    let fits =
        |it: &Term<'_>| !it.whole.is_empty() && it.fraction.len() <= 3 && units.contains(&it.unit);
    terms(text).filter(|terms| is_plain && terms.iter().all(fits))
}

fn unsigned(text: &str) -> &str {
    let text = text.trim();
    text.strip_prefix('+').unwrap_or(text)
}

/// Reads `90s`, `1h30m`, `1.5d`, `1 h 2 min`, `PT1H30M` or `01:30:00`.
#[must_use]
pub fn duration(text: &str) -> Option<Duration> {
    let text = unsigned(text);
    let text = if let Some(iso) = text.to_ascii_lowercase().strip_prefix("pt") {
        iso.to_owned()
    } else if let [hours, minutes, seconds] = text.splitn(3, ':').collect::<Vec<_>>()[..] {
        format!("{hours}h{minutes}m{seconds}s")
    } else {
        text.to_owned()
    };
    let mut nanos = 0_u128;
    for term in terms(&text)? {
        let (unit, _) = TIME_UNITS
            .into_iter()
            .find(|(_, names)| names.contains(&term.unit))?;
        nanos = nanos.checked_add(term.times(unit)?)?;
    }
    let seconds = u64::try_from(nanos / SECOND).ok()?;
    Some(Duration::new(seconds, (nanos % SECOND) as u32))
}

/// A [`duration`] in whole milliseconds.
#[must_use]
pub fn millis(text: &str) -> Option<i64> {
    duration(text)?.as_millis().try_into().ok()
}

/// Reads a size or a count: `500`, `1,000`, `10k`, `10MB`, `10Mi` or `1.5 GiB`. Only units with an `i` are binary.
#[must_use]
pub fn size(text: &str) -> Option<u64> {
    let text = unsigned(text);
    let is_grouped =
        text.split(',').skip(1).all(|it| it.len() == 3) && !text.starts_with([',', '0']);
    if is_grouped && let Ok(count) = text.replace(',', "").parse() {
        return Some(count);
    }
    let [term] = terms(text)?[..] else {
        return None;
    };
    let unit = term.unit.strip_suffix('B').unwrap_or(term.unit);
    let (prefix, base) = unit
        .strip_suffix('i')
        .map_or((unit, 1000_u128), |it| (it, 1024));
    let power = match prefix {
        "" if unit.is_empty() && term.fraction.bytes().all(|b| b == b'0') => 0,
        "k" | "K" => 1,
        "M" => 2,
        "G" => 3,
        "T" => 4,
        "P" => 5,
        _ => return None,
    };
    term.times(base.pow(power))?.try_into().ok()
}

/// A [`size`] that may end in `/s`.
#[must_use]
pub fn rate(text: &str) -> Option<u64> {
    size(text.trim_end().strip_suffix("/s").unwrap_or(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_has_many_spellings_and_each_number_needs_a_unit() {
        for text in
            "90m|1h30m|1.5h|1,5h|+5400s| 1 h 30 min|1 hour, 30 minutes|PT1H30M|01:30:00|.0625d"
                .split('|')
        {
            assert_eq!(millis(text), Some(5_400_000), "{text}");
        }
        for text in "|90|h|1h30|-1h|1M|1y|1.h|1.2.3h|1,000ms|1 000ms|01:30|PT|99999999999999999999d"
            .split('|')
        {
            assert_eq!(millis(text), None, "{text}");
        }
    }

    #[test]
    fn a_size_is_binary_only_with_an_i() {
        for (texts, bytes) in [
            ("10Mi|10MiB|10.0 MiB/s", 10 << 20),
            ("10k|10 kB|10,000|10000 B|0.01M", 10_000),
        ] {
            for text in texts.split('|') {
                assert_eq!(rate(text), Some(bytes), "{text}");
            }
        }
        for text in "|Mi|-1|1.5|1,5|1,500k|10m|10Mb|1i|1e3|1k1|99999999Pi".split('|') {
            assert_eq!(size(text), None, "{text}");
        }
    }
}
