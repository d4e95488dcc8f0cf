//! Shows a message's body as JSON, text or a hex dump.
//!
//! **Invariant:** the output is bounded, and has no character that hides or reorders others.

use std::{borrow::Cow, fmt::Write as _};

use rmq_admin::text::{from_gbk, reorders};
use serde::{Serialize, de::IgnoredAny};

pub(super) const VIEWS: [&str; 3] = ["json", "text", "hex"];
const TEXT_BYTES_MAX: usize = 64 * 1024;
const HEX_BYTES_MAX: usize = 4 * 1024;
const PREVIEW_CHARS: usize = 160;
const INDENT_LEVELS_MAX: usize = 32;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Body {
    view: &'static str,
    is_json: bool,
    /// Set if `text` was decoded from another encoding than UTF-8.
    encoding: Option<&'static str>,
    text: String,
    bytes: usize,
    /// How many of the body's bytes `text` represents.
    shown_bytes: usize,
}

impl Body {
    /// Shows `bytes` in the wanted view, or in the one that suits them.
    pub(super) fn new(bytes: &[u8], wanted: Option<&str>) -> Self {
        let Some(text) = from_gbk(bytes).filter(|_| wanted != Some("hex")) else {
            return Self::of_utf8(bytes, wanted);
        };
        let body = Self::of_utf8(text.as_bytes(), wanted);
        Self {
            encoding: Some("GBK"),
            bytes: bytes.len(),
            // Approximate if the text was truncated.
            shown_bytes: (body.shown_bytes as u64 * bytes.len() as u64 / text.len() as u64)
                as usize,
            ..body
        }
    }

    fn of_utf8(bytes: &[u8], wanted: Option<&str>) -> Self {
        let text = as_text(bytes);
        let json = text.filter(|text| {
            text.trim_start().starts_with(['{', '['])
                && serde_json::from_str::<IgnoredAny>(text).is_ok()
        });
        let mut body = Self {
            view: "text",
            is_json: json.is_some(),
            encoding: None,
            text: String::new(),
            bytes: bytes.len(),
            shown_bytes: 0,
        };
        match (wanted, json) {
            (Some("text"), _) => body.write_text(bytes),
            (Some("json") | None, Some(json)) => body.write_json(json),
            (Some("json") | None, None) if text.is_some() => body.write_text(bytes),
            _ => body.write_hex(bytes),
        }
        body
    }

    fn write_text(&mut self, bytes: &[u8]) {
        self.shown_bytes = match str::from_utf8(bytes) {
            Ok(text) => text.floor_char_boundary(TEXT_BYTES_MAX),
            Err(_) => bytes.len().min(TEXT_BYTES_MAX),
        };
        for c in String::from_utf8_lossy(&bytes[..self.shown_bytes]).chars() {
            push_visible(&mut self.text, c);
        }
    }

    fn write_hex(&mut self, bytes: &[u8]) {
        self.view = "hex";
        self.shown_bytes = bytes.len().min(HEX_BYTES_MAX);
        for (index, line) in bytes[..self.shown_bytes].chunks(16).enumerate() {
            let digits: Vec<_> = line.iter().map(|byte| format!("{byte:02x}")).collect();
            let letter = |byte: &u8| {
                if matches!(byte, b' '..=b'~') {
                    char::from(*byte)
                } else {
                    '.'
                }
            };
            let letters: String = line.iter().map(letter).collect();
            // Writing to a string cannot fail.
            let _ = writeln!(
                self.text,
                "{:04x}  {:47}  {letters}",
                index * 16,
                digits.join(" ")
            );
        }
    }

    /// Changes only the white space of valid JSON. Parsing it into values would round long numbers
    /// and drop repeated keys.
    fn write_json(&mut self, json: &str) {
        self.view = "json";
        let (mut depth, mut in_string, mut is_escaped, mut previous) = (0_usize, false, false, ' ');
        for c in json.chars() {
            if self.text.len() >= TEXT_BYTES_MAX {
                break;
            }
            self.shown_bytes += c.len_utf8();
            if in_string {
                in_string = is_escaped || c != '"';
                is_escaped = !is_escaped && c == '\\';
            } else if c.is_ascii_whitespace() {
                continue;
            } else {
                let (opened, closes) = (matches!(previous, '{' | '['), matches!(c, '}' | ']'));
                depth = (depth + usize::from(opened)).saturating_sub(usize::from(closes));
                if opened != closes || previous == ',' {
                    self.text.push('\n');
                    self.text
                        .push_str(&"  ".repeat(depth.min(INDENT_LEVELS_MAX)));
                } else if previous == ':' {
                    self.text.push(' ');
                }
                in_string = c == '"';
                previous = c;
            }
            push_visible(&mut self.text, c);
        }
    }
}

/// The body, if it is text. Protobuf is often valid UTF-8, but has control characters.
pub(super) fn as_text(bytes: &[u8]) -> Option<&str> {
    let is_binary = |byte: u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
    str::from_utf8(bytes)
        .ok()
        .filter(|text| !text.bytes().any(is_binary))
}

/// The beginning of a text body.
pub(super) fn preview(bytes: &[u8]) -> Option<String> {
    let text = as_text(bytes)
        .map(Cow::from)
        .or_else(|| from_gbk(bytes).map(Cow::from))?;
    let mut chars = text.chars();
    let mut preview = String::new();
    for c in chars.by_ref().take(PREVIEW_CHARS) {
        push_visible(&mut preview, c);
    }
    preview.extend(chars.next().map(|_| '…'));
    Some(preview)
}

fn push_visible(text: &mut String, c: char) {
    if reorders(c) || (c.is_control() && !matches!(c, '\n' | '\r' | '\t')) {
        // Writing to a string cannot fail.
        let _ = write!(text, "\\u{:04x}", u32::from(c));
    } else {
        text.push(c);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_indented_with_its_numbers_keys_and_strings_unchanged() {
        let body = Body::new(
            br#"{"z":12345678901234567890123, "z":[{},"a\\",",\"{"]}"#,
            None,
        );
        let lines = [
            "{",
            r#"  "z": 12345678901234567890123,"#,
            r#"  "z": ["#,
            "    {},",
            r#"    "a\\","#,
            r#"    ",\"{""#,
            "  ]",
            "}",
        ];
        assert_eq!(body.text, lines.join("\n"));
        assert_eq!(body.shown_bytes, body.bytes);
    }

    #[test]
    fn a_binary_body_is_a_hex_dump_and_its_text_view_escapes_control_characters() {
        assert_eq!(
            Body::new(b"\x08A", None).text,
            format!("0000  {:47}  .A\n", "08 41")
        );
        assert_eq!(preview(b"\x08A"), None);
        assert_eq!(
            Body::new("\u{1b}\u{202e}x".as_bytes(), Some("text")).text,
            r"\u001b\u202ex"
        );
    }

    #[test]
    fn large_and_deeply_nested_bodies_are_truncated_in_every_view() {
        for bytes in [
            "消".repeat(100_000),
            "[".repeat(100_000) + &"]".repeat(100_000),
        ] {
            for view in VIEWS {
                let body = Body::new(bytes.as_bytes(), Some(view));
                assert!(body.text.len() < TEXT_BYTES_MAX + 100 && body.shown_bytes < body.bytes);
                assert!(!body.text.contains('\u{fffd}'));
            }
        }
    }

    proptest::proptest! {
        #[test]
        fn indented_json_has_the_same_value(key in r#"[\\"{}\[\],: a]{0,8}"#, texts: Vec<String>) {
            let value = serde_json::json!({ key: [texts, {}] });
            let body = Body::new(value.to_string().as_bytes(), None);
            assert_eq!(serde_json::from_str::<serde_json::Value>(&body.text).unwrap(), value);
        }
    }
}
