//! JSON numbers of any length, compared exactly: IDs often have more digits than any machine type holds.

use std::cmp::Ordering;

/// `0.digits` times ten to the power of `exponent`.
#[derive(Clone, Debug)]
pub(crate) struct Decimal {
    /// How it compares with zero.
    sign: Ordering,
    exponent: i64,
    /// Without zeros at either end.
    digits: String,
}

impl Decimal {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (sign, text) = match text.strip_prefix('-') {
            Some(rest) => (Ordering::Less, rest),
            None => (Ordering::Greater, text),
        };
        let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
        let is_digits = |it: &str| !it.is_empty() && it.bytes().all(|b| b.is_ascii_digit());
        // As in JSON, 007 is no number, and so another ID than 7.
        if !is_digits(whole) || !is_digits(fraction) || (whole.len() > 1 && whole.starts_with('0'))
        {
            return None;
        }
        let digits = [whole, fraction].concat();
        let digits = digits.trim_start_matches('0');
        let point = digits.len() as i64 - fraction.len() as i64;
        Some(Self {
            sign: if digits.is_empty() {
                Ordering::Equal
            } else {
                sign
            },
            exponent: point.checked_add(exponent.parse().ok()?)?,
            digits: digits.trim_end_matches('0').to_owned(),
        })
    }

    pub(crate) fn compare(&self, other: &Self) -> Ordering {
        let magnitude = (self.exponent, &self.digits).cmp(&(other.exponent, &other.digits));
        self.sign.cmp(&other.sign).then(match self.sign {
            Ordering::Less => magnitude.reverse(),
            Ordering::Equal => Ordering::Equal,
            Ordering::Greater => magnitude,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn numbers_compare_by_value_in_any_notation(a in -200..200_i32, b in -200..200_i32) {
            let plain = |it: i32| Decimal::parse(&(f64::from(it) / 100.0).to_string()).unwrap();
            let scaled = Decimal::parse(&format!("{b}e-2")).unwrap();
            assert_eq!(plain(a).compare(&scaled), a.cmp(&b));
            assert_eq!(plain(b).compare(&scaled), Ordering::Equal);
        }
    }
}
