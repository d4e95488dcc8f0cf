//! What the brokers say of the archive and of a restore, and what their Secrets lack.
//!
//! **Invariant:** every group of the manifest is listed, be it with the reason for its silence.

use rmq_admin::{ArchiveView, RestoreView};
use std::collections::BTreeSet;

/// The archive and the restore of a cluster. Empty where the cluster has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ArchiveSeen {
    /// What the masters report.
    pub uploads: ArchiveView,
    /// Why the credentials or CAs of `spec.archive` cannot be mounted.
    pub upload_files: Option<String>,
    /// What the members that restore report.
    pub restore: RestoreView,
    /// Why the credentials or CAs of `spec.restoreFrom` cannot be mounted.
    pub restore_files: Option<String>,
    /// Groups of the source that the manifest lacks.
    pub missing_groups: BTreeSet<String>,
}
