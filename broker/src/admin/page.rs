//! Cuts listings into pages for our tools. The fields are in `rmq_protocol`'s `header/page.rs`.
//!
//! A listing has one or more parts, each sorted by name, and a page continues after the last name of the one before.
//! Java's pages, in `java`, begin again at every change and so may never end on a busy broker.
//!
//! **Invariant:** a row that exists throughout a listing is on exactly one page. The broker keeps nothing between pages.

mod java;

use std::sync::Arc;

use rmq_protocol::{
    body::DataVersion,
    header::{
        FIRST_PAGE, NAMES_FIELD, NAMES_MAX, NEXT_PAGE_FIELD, PAGE_FIELD, TABLE_VERSION_FIELD,
    },
    remoting::Command,
};
use serde::{Deserialize, Serialize};

use crate::{
    metadata::{ConfigTable, Kind},
    shared::{Call, Failure, success},
};

pub(super) use java::Asked;

/// A page ends once it has this many rows, or has taken as much work.
const ROWS_MAX: usize = if cfg!(test) { 8 } else { 2000 };
/// Reading this many queues is as much work as writing a row.
const QUEUES_PER_ROW: usize = 4;

/// Where a page begins.
#[derive(Default, Serialize, Deserialize)]
struct Cursor {
    part: usize,
    after: String,
    carried: Option<String>,
}

/// One page while it is being filled. The default takes a whole listing.
#[derive(Default)]
pub(super) struct Pager {
    from: Cursor,
    /// The number of the current part, from 1 on.
    part: usize,
    rows_left: Option<usize>,
    next: Option<Cursor>,
}

impl Pager {
    pub(super) fn of(call: &Call<'_>) -> Result<Self, Failure> {
        let from = match call.header.ext.get(PAGE_FIELD) {
            None => return Ok(Self::default()),
            Some(FIRST_PAGE) => Cursor::default(),
            Some(text) => serde_json::from_str(text).map_err(|_| {
                Failure::parameter(format!(
                    "{PAGE_FIELD} must be {FIRST_PAGE} or the {NEXT_PAGE_FIELD} of a response"
                ))
            })?,
        };
        Ok(Self {
            from,
            rows_left: Some(ROWS_MAX),
            ..Self::default()
        })
    }

    pub(super) fn is_paged(&self) -> bool {
        self.rows_left.is_some()
    }

    /// What `first` returned on the first page of this listing.
    pub(super) fn carried(&mut self, first: impl FnOnce() -> String) -> &str {
        self.from.carried.get_or_insert_with(first)
    }

    /// Begins the next part. Returns the name after which it continues, or `None` if it belongs to other pages.
    pub(super) fn begin_part(&mut self) -> Option<String> {
        self.part += 1;
        if self.part == self.from.part {
            return Some(self.from.after.clone());
        }
        (self.next.is_none() && self.part > self.from.part).then(String::new)
    }

    /// Counts the rows of `name`. A name without rows never ends a page, so a cursor reveals no hidden name.
    pub(super) fn is_full_after(&mut self, name: &str, rows: usize) -> bool {
        self.rows_left = self.rows_left.map(|left| left.saturating_sub(rows));
        if self.rows_left == Some(0) {
            self.next = Some(Cursor {
                part: self.part,
                after: name.to_owned(),
                carried: self.from.carried.clone(),
            });
        }
        self.next.is_some()
    }

    /// A part that goes through a table. `add` returns how many rows it has added for an entry.
    pub(super) fn each<K: Kind>(
        &mut self,
        table: &ConfigTable<K>,
        mut add: impl FnMut(&Arc<K::Value>) -> usize,
    ) {
        let Some(after) = self.begin_part() else {
            return;
        };
        for entry in table.after(&after) {
            if self.is_full_after(K::name(&entry), add(&entry)) {
                break;
            }
        }
    }

    /// The response, without its body.
    pub(super) fn finish(self) -> Command {
        match self.next {
            Some(next) => success().with_ext(NEXT_PAGE_FIELD, serde_json::json!(next).to_string()),
            None => success(),
        }
    }
}

/// What a row counts for if it sums up so many queues.
pub(super) fn rows_for(queues: i32) -> usize {
    1 + queues.max(0) as usize / QUEUES_PER_ROW
}

/// What a request of code 21 or 201 gets.
pub(super) struct TablePage<V> {
    pub(super) version: DataVersion,
    pub(super) rows: Vec<Arc<V>>,
    /// The rows of the whole table.
    pub(super) total: usize,
    /// It lacks its body.
    pub(super) response: Command,
}

/// The rows that a request asks for, by our fields or else by Java's.
pub(super) fn of_table<K: Kind>(
    table: &ConfigTable<K>,
    call: &Call<'_>,
    asked: Asked<'_>,
) -> Result<TablePage<K::Value>, Failure> {
    let mut pager = Pager::of(call)?;
    if !pager.is_paged() {
        let (version, all) = table.snapshot();
        let range = java::page(asked, version, all.len())?;
        return Ok(TablePage {
            version,
            rows: all.get(range).unwrap_or_default().to_vec(),
            total: all.len(),
            response: success(),
        });
    }
    // Read before the rows, so that a caller never takes old rows for those of a new version.
    let version = table.version();
    let text = format!(
        "{}.{}.{}",
        version.state_version, version.counter, version.timestamp
    );
    let mut rows = Vec::new();
    if let Some(names) = call.header.ext.get(NAMES_FIELD) {
        if names.split(',').count() > NAMES_MAX {
            return Err(Failure::parameter(format!(
                "{NAMES_FIELD} may have at most {NAMES_MAX} names"
            )));
        }
        rows.extend(names.split(',').filter_map(|name| table.get(name)));
    } else if call.header.ext.get(TABLE_VERSION_FIELD) != Some(text.as_str()) {
        pager.each(table, |row| {
            rows.push(Arc::clone(row));
            1
        });
    }
    Ok(TablePage {
        version,
        rows,
        total: table.len(),
        response: pager.finish().with_ext(TABLE_VERSION_FIELD, text),
    })
}
