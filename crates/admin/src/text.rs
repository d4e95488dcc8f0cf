//! How the CLI and the console turn what clients wrote, sizes and durations into text for people.

use std::{borrow::Cow, fmt::Write as _};

use rmq_protocol::remoting::version_name;
pub use rmq_types::units;

/// Whether a character invisibly changes the order or the lines of the text around it.
#[must_use]
pub fn reorders(c: char) -> bool {
    matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Writes the characters that [`reorders`] names as `\u202e`, which is also their form in JSON.
#[must_use]
pub fn escape_reordering(text: &str) -> Cow<'_, str> {
    escape(text, reorders)
}

/// Whether a terminal may act on a character that is neither a line end nor a tab.
#[must_use]
pub fn controls(c: char) -> bool {
    c.is_control() && !matches!(c, '\n' | '\r' | '\t')
}

/// As [`escape_reordering`], also for what [`controls`] names. JSON itself leaves U+007F to U+009F as they are.
#[must_use]
pub fn escape_controls(text: &str) -> Cow<'_, str> {
    escape(text, |c| controls(c) || reorders(c))
}

fn escape(text: &str, is_escaped: fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(is_escaped) {
        return text.into();
    }
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if is_escaped(c) {
            // Writing to a string cannot fail.
            let _ = write!(escaped, "\\u{:04x}", u32::from(c));
        } else {
            escaped.push(c);
        }
    }
    escaped.into()
}

/// Decodes a body that is not UTF-8 and looks like GBK, the default of Java on Chinese Windows.
#[must_use]
pub fn from_gbk(bytes: &[u8]) -> Option<String> {
    if str::from_utf8(bytes).is_ok() {
        return None;
    }
    let text = encoding_rs::GBK.decode_without_bom_handling_and_without_replacement(bytes)?;
    let is_odd = |c: char| {
        (c.is_control() && !c.is_ascii_whitespace()) || matches!(c, '\u{e000}'..='\u{f8ff}')
    };
    // Latin-1 text and short binary values often decode too, but into rare characters. Both bytes of a
    // common one are above 0xA0.
    let (mut wide, mut common, mut rest) = (0_usize, 0_usize, bytes.iter());
    while let Some(first) = rest.find(|byte| !byte.is_ascii()) {
        let second = rest.next().copied().unwrap_or(0);
        wide += 1;
        common += usize::from(*first > 0xa0 && second > 0xa0);
    }
    (common * 3 >= wide && !text.contains(is_odd)).then(|| text.into_owned())
}

/// `5.3.1` for the ordinal that Java calls `V5_3_1`.
#[must_use]
pub fn version(ordinal: i32) -> String {
    dotted_version(&version_name(ordinal))
}

/// `5.3.1` for `V5_3_1`.
#[must_use]
pub fn dotted_version(name: &str) -> String {
    name.strip_prefix('V')
        .map_or_else(|| name.to_owned(), |digits| digits.replace('_', "."))
}

/// A size such as `1.5 KiB`.
#[must_use]
pub fn size(bytes: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    match units.into_iter().find(|(shift, _)| bytes >= 1_u64 << shift) {
        Some((shift, unit)) => format!("{:.1} {unit}", bytes as f64 / (1_u64 << shift) as f64),
        None => format!("{bytes} B"),
    }
}

/// A duration in at most two units, such as `1 h 2 min`.
#[must_use]
pub fn duration(millis: u64) -> String {
    duration_in(millis, ["d", "h", "min", "s", "ms"])
}

/// As [`duration`], with the units of another language.
#[must_use]
pub fn duration_in(millis: u64, [day, hour, minute, second, milli]: [&str; 5]) -> String {
    let pair = |large: u64, large_unit: &str, small: u64, small_unit: &str| match small {
        0 => format!("{large} {large_unit}"),
        _ => format!("{large} {large_unit} {small} {small_unit}"),
    };
    match millis / 1000 {
        0 => format!("{millis} {milli}"),
        1..10 => format!("{} {second}", (millis / 100) as f64 / 10.0),
        seconds @ 10..60 => format!("{seconds} {second}"),
        seconds @ 60..3600 => pair(seconds / 60, minute, seconds % 60, second),
        seconds @ 3600..86_400 => pair(seconds / 3600, hour, seconds / 60 % 60, minute),
        seconds => pair(seconds / 86_400, day, seconds / 3600 % 24, hour),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gbk_is_decoded_and_other_bytes_are_not_taken_for_it() {
        for text in ["订单 7", "{\"城市\":\"臺北\"}"] {
            let (bytes, ..) = encoding_rs::GBK.encode(text);
            assert_eq!(from_gbk(&bytes).as_deref(), Some(text));
        }
        for bytes in [
            "订单".as_bytes(),
            b"M\xfcller",
            b"\x08\xb6\xa9",
            b"\xff\x00",
            b"\xb6",
        ] {
            assert_eq!(from_gbk(bytes), None, "{bytes:?}");
        }
    }

    #[test]
    fn marks_that_reorder_text_are_escaped_and_letters_are_not() {
        assert_eq!(
            escape_reordering("a\u{202e}b\u{200f}\u{2067}ש"),
            r"a\u202eb\u200f\u2067ש"
        );
    }

    proptest::proptest! {
        #[test]
        fn a_printed_size_or_duration_is_read_back_to_its_precision(bits: u64, shift in 2..64_u32) {
            let value = bits >> shift;
            assert!(units::size(&size(value)).unwrap().abs_diff(value) <= value / 19);
            let millis = units::millis(&duration(value)).unwrap().unsigned_abs();
            assert!(value - millis <= value / 10);
            assert_eq!(duration(millis), duration(value));
        }
    }
}
