//! Writing to standard output: tables for people, JSON lines for scripts.
//!
//! **Invariant:** no byte of a message or name reaches a terminal as a control character, and a
//! reader that went away (`… | head`) is no error.

use std::fmt::Write as _;

use anyhow::Context as _;
use clap::ValueEnum;
use serde::Serialize;

pub(super) use crate::say::visible;
use crate::say::{self, say};
use crate::text_table;

/// In which form to answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// Human-readable table
    Table,
    /// JSON lines for scripts
    Json,
}

impl Output {
    /// Writes one answer, as text or as one line of JSON.
    pub(crate) fn answer<V: Serialize>(
        self,
        view: &V,
        text: impl FnOnce(&V) -> String,
    ) -> anyhow::Result<()> {
        let text = match self {
            Self::Table => say::visible_lines(&text(view)),
            Self::Json => json_line(view)?,
        };
        write_line(&text).map(|_| ())
    }

    /// Says something to a person, beside the answer.
    pub(crate) fn remark(self, text: &str) {
        if self == Self::Table {
            say!("{text}");
        }
    }
}

/// One line of JSON.
pub(crate) fn json_line<V: Serialize>(view: &V) -> anyhow::Result<String> {
    let json = serde_json::to_string(view).context("cannot write JSON")?;
    Ok(rmq_admin::text::escape_controls(&json).into_owned())
}

/// Writes a line at once; false if nobody reads any more.
pub(crate) fn write_line(text: &str) -> anyhow::Result<bool> {
    say::answer(format!("{}\n", text.trim_end_matches('\n')).as_bytes())
}

/// A table with its heads in capitals, without lines.
pub(crate) fn table<const N: usize>(
    head: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    text_table::render(&head, rows)
}

/// A [`table`] with one row for each item, written so that each heading stands beside its value.
pub(crate) struct Table<T> {
    head: Vec<&'static str>,
    rows: Vec<(T, Vec<String>)>,
}

impl<T: Copy> Table<T> {
    pub(crate) fn of(items: impl IntoIterator<Item = T>) -> Self {
        Self {
            head: Vec::new(),
            rows: items.into_iter().map(|item| (item, Vec::new())).collect(),
        }
    }

    pub(crate) fn column<V: ToString>(mut self, name: &'static str, of: impl Fn(T) -> V) -> Self {
        self.head.push(name);
        for (item, cells) in &mut self.rows {
            cells.push(of(*item).to_string());
        }
        self
    }

    pub(crate) fn render(self) -> String {
        text_table::render(&self.head, self.rows.into_iter().map(|(_, cells)| cells))
    }
}

/// Bytes as text for a terminal: bytes that are no UTF-8 are written as `\xNN`.
pub(super) fn visible_bytes(bytes: &[u8]) -> String {
    let mut out = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        out.push_str(&visible(chunk.valid()));
        for byte in chunk.invalid() {
            let _ = write!(out, "\\x{byte:02x}");
        }
    }
    out
}

/// What there is, or nothing: an absent value is an empty cell.
pub(super) fn cell<T: ToString>(value: Option<T>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_and_broken_text_are_escaped() {
        assert_eq!(visible("a\x1b[31m\n"), "a\\u{1b}[31m\\n");
        assert_eq!(visible_bytes(b"h\xc3\xa4\xff\0"), "hä\\xff\\u{0}");
    }

    #[test]
    fn json_has_no_raw_control_character_and_reads_back() {
        let text = "a\u{9b}31m\u{7f}\u{1b}";
        let line = json_line(&text).unwrap();
        assert_eq!(line, r#""a\u009b31m\u007f\u001b""#);
        assert_eq!(serde_json::from_str::<String>(&line).unwrap(), text);
    }

    #[test]
    fn columns_are_aligned_and_empty_cells_are_dashes() {
        let rows = [
            ["a".to_owned(), String::new()],
            ["long name".to_owned(), "2".to_owned()],
        ];
        assert_eq!(
            table(["NAME", "N"], rows),
            "NAME       N\na          -\nlong name  2"
        );
    }
}
