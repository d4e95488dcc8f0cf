//! Sizes as Kubernetes writes them: `500Mi`, `20Gi`, `1T`.
//!
//! **Invariant:** a `ByteQuantity` keeps the user's text and its value, which are always the same.
//! Fractions (`1.5Gi`) are taken when they make whole bytes; exponents and milli-bytes are not.

use crate::duration::remedy;
use rmq_types::units;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::{borrow::Cow, fmt};

/// What a quantity may look like, for the schema.
pub(crate) const PATTERN: &str = r"^[0-9]+(\.[0-9]{1,3})?(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi)?$";

/// Why a text is no size.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{text}` is not a valid size: {}",
    remedy(text, spelling(text), "512Mi, 20Gi or 1Ti")
)]
pub struct QuantityError {
    /// What was written.
    pub text: String,
}

/// A number of bytes, kept as it was written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "String")]
pub struct ByteQuantity {
    text: String,
    bytes: u64,
}

impl ByteQuantity {
    /// Reads `text`.
    pub fn parse(text: &str) -> Result<Self, QuantityError> {
        let bytes = parse(text).ok_or_else(|| QuantityError {
            text: text.to_owned(),
        })?;
        Ok(Self {
            text: text.to_owned(),
            bytes,
        })
    }

    /// A number of bytes as people write it: in the largest unit that fits without a rest.
    #[must_use]
    pub fn of(bytes: u64) -> Self {
        let units = ["Pi", "Ti", "Gi", "Mi", "Ki"]
            .iter()
            .zip([50, 40, 30, 20, 10]);
        let mut units = units.filter(|(_, bits)| bytes > 0 && bytes.trailing_zeros() >= *bits);
        let text = units.next().map_or_else(
            || bytes.to_string(),
            |(unit, bits)| format!("{}{unit}", bytes >> bits),
        );
        Self { text, bytes }
    }

    /// The value.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }
}

/// Takes what [`PATTERN`] takes, which includes a fraction of a byte.
fn parse(text: &str) -> Option<u64> {
    const UNITS: [&str; 11] = ["", "k", "M", "G", "T", "P", "Ki", "Mi", "Gi", "Ti", "Pi"];
    match units::compact(text, &UNITS)?[..] {
        [bytes] if bytes.unit.is_empty() => units::size(bytes.whole),
        _ => units::size(text),
    }
}

fn spelling(text: &str) -> Option<String> {
    let same = text.replace("KB", "k").replace([' ', 'B', '/', 's'], "");
    (parse(&same)? == units::rate(text)?).then_some(same)
}

impl TryFrom<Value> for ByteQuantity {
    type Error = QuantityError;
    fn try_from(value: Value) -> Result<Self, QuantityError> {
        match value {
            Value::String(text) => Self::parse(&text),
            other => Err(QuantityError {
                text: other.to_string(),
            }),
        }
    }
}

impl From<ByteQuantity> for String {
    fn from(quantity: ByteQuantity) -> Self {
        quantity.text
    }
}

impl fmt::Display for ByteQuantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl JsonSchema for ByteQuantity {
    fn schema_name() -> Cow<'static, str> {
        "ByteQuantity".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "pattern": PATTERN, "maxLength": 24 })
    }

    fn inline_schema() -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_written_in_the_largest_unit_without_a_rest() {
        for (bytes, text) in [(2 << 30, "2Gi"), (1536 << 20, "1536Mi"), (7, "7"), (0, "0")] {
            let quantity = ByteQuantity::of(bytes);
            assert_eq!(quantity.to_string(), text);
            assert_eq!(ByteQuantity::parse(text).unwrap(), quantity);
        }
    }

    #[test]
    fn binary_and_decimal_units_are_read() {
        for (text, bytes) in [
            ("0", 0),
            ("17", 17),
            ("1k", 1_000),
            ("1Ki", 1_024),
            ("512Mi", 512 << 20),
            ("20Gi", 20 << 30),
            ("1.5Gi", 3 << 29),
            ("2T", 2_000_000_000_000),
        ] {
            assert_eq!(ByteQuantity::parse(text).unwrap().bytes(), bytes, "{text}");
        }
    }

    #[test]
    fn anything_else_is_refused_with_an_example() {
        for text in [
            "",
            "Gi",
            "20GB",
            "-1Gi",
            "1e3",
            "1.",
            ".5Gi",
            "1.2345Gi",
            "99999999Pi",
            "1 Gi",
        ] {
            let error = ByteQuantity::parse(text).unwrap_err();
            assert!(error.to_string().contains("20Gi"), "{text}");
        }
    }
}
