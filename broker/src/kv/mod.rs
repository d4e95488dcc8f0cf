//! State that a group holds together with the NameServers' KV configuration.
//!
//! | file | what it owns |
//! |---|---|
//! | `deletions` | deletions of topics and consumer groups, on their way to a group that was away |
//! | `record` | the record of one deletion, as the NameServers hold it |
//! | `backup` | the other KV entries, on their way into the archive and back |
//! | `servers` | the requests |
//!
//! Tools mark a deletion that is meant for the whole cluster. Each master records it in a replicated table and in the
//! NameServers' KV configuration. A starting broker reads the records there and withholds those topics, and a master
//! deletes them before it registers.
//!
//! **Invariant:** a NameServer may lose its entries at any time, and one that does not respond holds nothing up
//! for long.

pub(crate) mod backup;
pub(crate) mod deletions;
mod record;
mod servers;

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    metadata::{ConfigTable, Row, RowValue},
    shared::{Failure, Shared, change_log},
};

pub(crate) use backup::KvBackup;
pub(crate) use deletions::Deletions;
pub(crate) use record::Subject;

/// On a master: replaces the rows of a table, and logs the change.
fn store<V: RowValue>(
    shared: &Shared,
    table: &ConfigTable<Row<V>>,
    rows: BTreeMap<String, V>,
) -> Result<(), Failure> {
    shared.role.check_leads()?;
    shared.role.check_tables_complete()?;
    let epoch = shared.role.member().map_or(0, |it| it.epoch().get());
    table.set_rows(rows, epoch.into(), shared.now())?;
    change_log::replicate(shared);
    Ok(())
}

/// Does work that waits for the disk. The next round repeats it after a failure.
async fn on_worker<T: Send + Sync + 'static>(
    feature: &Arc<T>,
    action: &str,
    work: impl FnOnce(&T) -> Result<(), Failure> + Send + 'static,
) {
    let feature = Arc::clone(feature);
    if let Ok(Err(failure)) = tokio::task::spawn_blocking(move || work(&feature)).await {
        tracing::warn!(error = failure.remark, "cannot {action}; will retry");
    }
}
