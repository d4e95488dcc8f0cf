//! A table of plain values by key, for features that need no file format of their own.
//!
//! **Invariant:** a change that changes nothing is not written.

use std::{collections::BTreeMap, sync::Arc};

use rmq_protocol::{
    body::DataVersion,
    json::{self, JsonError},
};
use rmq_types::Timestamp;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{ConfigTable, Content, Entry, Kind};
use crate::files::PersistError;

/// What such a table holds.
pub(crate) trait RowValue:
    Clone + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static
{
    /// File name under `config/`.
    const FILE: &'static str;
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Row<V> {
    key: String,
    pub(crate) value: V,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct File<R> {
    data_version: DataVersion,
    #[serde(alias = "quotas")]
    rows: Vec<R>,
}

/// Reads a file that holds a version and one list.
pub(super) fn parse<K: Kind>(text: &[u8]) -> Result<Content<K>, JsonError> {
    let file: File<K::Value> = json::from_slice(text)?;
    Ok(Content {
        version: file.data_version,
        values: file.rows,
        extra: K::Extra::default(),
    })
}

/// Writes such a file. The version comes first, which tells it from a change.
pub(super) fn render<R: Serialize>(version: DataVersion, key: &str, rows: &[Arc<R>]) -> Vec<u8> {
    let rows: Vec<&R> = rows.iter().map(Arc::as_ref).collect();
    let rows = serde_json::to_string(&rows).expect("the keys of rows are texts");
    let version = serde_json::json!(version);
    format!(r#"{{"dataVersion":{version},"{key}":{rows}}}"#).into_bytes()
}

impl<V: RowValue> Kind for Row<V> {
    type Value = Self;
    type Extra = ();
    const FILE: &'static str = V::FILE;
    const BYTES_MAX: Option<usize> = Some(12 * 1024 * 1024);

    fn name(value: &Self) -> &str {
        &value.key
    }

    fn parse(text: &[u8]) -> Result<Content<Self>, JsonError> {
        parse(text)
    }

    fn render(data_version: DataVersion, values: &[Arc<Self>], (): &()) -> Vec<u8> {
        render(data_version, "rows", values)
    }
}

impl<V: RowValue> ConfigTable<Row<V>> {
    pub(crate) fn rows(&self) -> BTreeMap<String, V> {
        let state = self.state.read();
        let rows = state.map.values();
        rows.map(|row| (row.key.clone(), row.value.clone()))
            .collect()
    }

    /// Makes these the table's rows, as the master of `epoch`; waits for the disk.
    pub(crate) fn set_rows(
        &self,
        rows: BTreeMap<String, V>,
        epoch: i64,
        now: Timestamp,
    ) -> Result<(), PersistError> {
        let mut old = self.rows();
        let changed = rows
            .into_iter()
            .filter(|(key, value)| old.remove(key).as_ref() != Some(value));
        let put: Vec<_> = changed.map(|(key, value)| Row { key, value }).collect();
        if put.is_empty() && old.is_empty() {
            return Ok(());
        }
        self.check_room(&put)?;
        self.lead(epoch, now)?;
        let mut journal = self.journal.lock();
        let entry = Entry {
            version: self.next_version(now),
            put,
            remove: old.into_keys().collect(),
            extra: None,
        };
        self.commit(&mut journal, entry)
    }
}
