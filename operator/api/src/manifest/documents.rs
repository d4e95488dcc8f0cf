//! From the bytes of a file to its objects, split and cleaned as kubectl and the API server do.
//!
//! **Invariant:** every line number that an error names is a line of the whole file.

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{ManifestError, QUOTE, read};

/// The largest manifest that is read.
pub const MANIFEST_BYTES_MAX: usize = 16 << 20;

/// One object of a manifest.
pub(super) struct Object {
    /// Its fields, without those that are null: the API server drops them.
    pub(super) value: Value,
    /// The line at which its document begins.
    pub(super) line: u64,
    /// The text of its document; absent for an item of a list.
    text: Option<String>,
}

impl Object {
    /// Its kind and name, for messages.
    pub(super) fn title(&self) -> String {
        let text = |pointer| self.value.pointer(pointer).and_then(Value::as_str);
        let kind = text("/kind").unwrap_or("object");
        let title =
            text("/metadata/name").map_or_else(|| kind.to_owned(), |name| format!("{kind} {name}"));
        title.escape_debug().to_string()
    }

    /// Reads it as a `T`. Only the text has line numbers, and only the value is free of nulls, so the value is
    /// tried when the text fails.
    pub(super) fn parse<T: DeserializeOwned>(&self) -> Result<T, ManifestError> {
        let located = match self.text.as_deref().map(read) {
            Some(Ok(parsed)) => return Ok(parsed),
            Some(Err(error)) => Some(error.moved(self.line - 1)),
            None => None,
        };
        read(&self.value.to_string()).map_err(|error| {
            let message = error.unlocated();
            // Only the text still has the word as it was written: the value has `false` for `Off`.
            let same = located.filter(|located| {
                let said = located.unlocated();
                said == message || said.starts_with(QUOTE) && message.starts_with(QUOTE)
            });
            same.unwrap_or_else(|| ManifestError::Within {
                object: format!("{} in the document at line {}", self.title(), self.line),
                message,
            })
        })
    }
}

impl ManifestError {
    /// The same error in a document that follows `lines` others.
    fn moved(mut self, lines: u64) -> Self {
        if let Self::UnknownField { line, .. } | Self::Malformed { line, .. } = &mut self {
            *line += lines;
        }
        self
    }

    /// The message without its line and column.
    fn unlocated(&self) -> String {
        let text = self.to_string();
        let located = text.split_once(": ").filter(|_| text.starts_with("line "));
        located
            .map_or(text.as_str(), |(_, message)| message)
            .to_owned()
    }
}

/// The text of a file in UTF-8, or in UTF-16 with a byte order mark.
pub(super) fn decode(bytes: &[u8]) -> Result<String, ManifestError> {
    if bytes.len() > MANIFEST_BYTES_MAX {
        return Err(ManifestError::TooLarge);
    }
    let after = |text: &str| ManifestError::Encoding {
        line: text.matches('\n').count() as u64 + 1,
    };
    let (unit, rest): (fn([u8; 2]) -> u16, _) = match bytes {
        [0xFF, 0xFE, rest @ ..] => (u16::from_le_bytes, rest),
        [0xFE, 0xFF, rest @ ..] => (u16::from_be_bytes, rest),
        _ => {
            let chunk = bytes.utf8_chunks().next();
            let text = chunk.as_ref().map_or("", std::str::Utf8Chunk::valid);
            if text.len() < bytes.len() {
                return Err(after(text));
            }
            return Ok(text.trim_start_matches('\u{feff}').to_owned());
        }
    };
    let (pairs, odd) = rest.as_chunks::<2>();
    let mut text = String::new();
    for decoded in char::decode_utf16(pairs.iter().copied().map(unit)) {
        let decoded = decoded.map_err(|_| after(&text))?;
        text.push(decoded);
    }
    if odd.is_empty() {
        Ok(text)
    } else {
        Err(after(&text))
    }
}

/// The objects of all documents, with the items of lists in their place.
pub(super) fn objects(text: &str) -> Result<Vec<Object>, ManifestError> {
    let mut found = Vec::new();
    for (line, text) in documents(&text.replace("\r\n", "\n").replace('\r', "\n")) {
        let mut value: Value = read(&text).map_err(|error| error.moved(line - 1))?;
        drop_nulls(&mut value);
        let kind = value.get("kind").and_then(Value::as_str);
        let is_list = kind.is_some_and(|kind| kind.ends_with("List"));
        if let Some(Value::Array(items)) = value.get_mut("items").filter(|_| is_list) {
            let items = items.drain(..);
            found.extend(items.map(|value| Object {
                value,
                line,
                text: None,
            }));
        } else if value.is_object() {
            found.push(Object {
                value,
                line,
                text: Some(text),
            });
        } else if !value.is_null() {
            let message = "a document must be an object with apiVersion and kind".to_owned();
            return Err(ManifestError::Malformed {
                line,
                column: 1,
                message,
            });
        }
    }
    Ok(found)
}

/// Each document that holds more than comments, with the number of its first line.
fn documents(text: &str) -> Vec<(u64, String)> {
    let mut documents = vec![(1, String::new())];
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        let rest = line
            .strip_prefix("---")
            .or_else(|| line.strip_prefix("..."));
        match documents.last_mut() {
            Some((_, document)) if !rest.is_some_and(is_blank) => document.push_str(line),
            _ => documents.push((number + 1, String::new())),
        }
    }
    documents.retain(|(_, document)| !document.lines().all(is_blank));
    documents
}

fn is_blank(line: &str) -> bool {
    let line = line.trim();
    line.is_empty() || line.starts_with('#')
}

/// The parser bounds the depth of a value, and with it this recursion.
fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(drop_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_nulls),
        _ => {}
    }
}
