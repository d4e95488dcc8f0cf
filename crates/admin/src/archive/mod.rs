//! A cluster's archive, and a restore from one: the requests, and what their responses amount to.
//!
//! **Invariant:** a broker that does not know the requests has no archive. A broker that does not
//! respond is listed as such, and never counts as one without an archive.

mod restore;
mod summary;
#[cfg(test)]
mod tests;
mod view;

use rmq_protocol::{
    body::ArchiveStatus,
    header::{
        FLUSH_ARCHIVE, GET_ARCHIVE_STATUS, PUT_ARCHIVE_MANIFEST, SEAL_ARCHIVE, UNSEAL_ARCHIVE,
    },
    remoting::Command,
};

pub use self::{
    restore::{
        GroupRestore, RESTORE_PATH, RestoreTrouble, RestoreView, STANDBY_BEHIND_MILLIS,
        restore_report,
    },
    view::{ArchiveTrouble, ArchiveView, GroupArchive},
};
use crate::{AdminClient, AskError, Cause, Scope, Target, TargetError, answers::ask_all};

/// What came of asking a group about its archive or its restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Report<T> {
    /// Its status.
    Given(T),
    /// It responded, and has none.
    Absent,
    /// It did not respond, for this reason.
    Silent(Cause),
}

impl<T> Report<T> {
    /// The report of a call that returns `None` for a broker without a status.
    pub fn of(outcome: Result<Option<T>, impl Into<Cause>>) -> Self {
        match outcome {
            Ok(Some(status)) => Self::Given(status),
            Ok(None) => Self::Absent,
            Err(error) => Self::Silent(error.into()),
        }
    }

    /// The status, if the group gave one.
    pub fn status(&self) -> Option<&T> {
        match self {
            Self::Given(status) => Some(status),
            Self::Absent | Self::Silent(_) => None,
        }
    }

    /// Why the group did not respond.
    pub fn silence(&self) -> Option<&str> {
        match self {
            Self::Silent(why) => Some(why),
            Self::Given(_) | Self::Absent => None,
        }
    }
}

impl AdminClient {
    /// The archive of the masters of a scope.
    pub async fn archive(&self, scope: &Scope) -> Result<ArchiveView, TargetError> {
        Ok(self.archive_at(self.targets(scope).await?).await)
    }

    /// As [`Self::archive`], for a caller that knows the masters.
    pub async fn archive_at(&self, masters: Vec<Target>) -> ArchiveView {
        let ask = |addr: String| async move { self.archive_status(&addr).await };
        let answers = ask_all(masters, ask).await.into_iter();
        let groups = answers.map(|answer| GroupArchive {
            name: answer.target.label().to_owned(),
            report: Report::of(answer.outcome),
        });
        ArchiveView {
            groups: groups.collect(),
        }
    }

    /// What one broker reports about its archive; `None` if it has none, as Java's brokers.
    pub async fn archive_status(&self, addr: &str) -> Result<Option<ArchiveStatus>, AskError> {
        match self.archive_request(addr, GET_ARCHIVE_STATUS).await {
            Ok(status) => Ok(Some(status).filter(|status| !status.url.is_empty())),
            Err(error) if error.is_unsupported() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Gives a master the cluster's manifest, which must hold no secret, to store in the archive.
    pub async fn put_archive_manifest(&self, addr: &str, manifest: &str) -> Result<(), AskError> {
        let request = Command::request(PUT_ARCHIVE_MANIFEST).with_body(manifest.to_owned());
        self.tell(addr, request).await
    }

    /// Has a master stop its group's writes and seal the archive. The upload goes on after the response.
    pub async fn seal_archive(&self, addr: &str) -> Result<ArchiveStatus, AskError> {
        self.archive_request(addr, SEAL_ARCHIVE).await
    }

    /// Has a master take its seal back and accept writes again. It refuses if its archive holds a cluster that was
    /// restored from its own, which may be a promoted standby.
    pub async fn unseal_archive(&self, addr: &str) -> Result<ArchiveStatus, AskError> {
        self.archive_request(addr, UNSEAL_ARCHIVE).await
    }

    /// Has a master take its seal back whatever else its archive holds.
    pub async fn force_unseal_archive(&self, addr: &str) -> Result<ArchiveStatus, AskError> {
        let request = Command::request(UNSEAL_ARCHIVE).with_body(r#"{"force":true}"#.to_owned());
        self.fetch(addr, request, ArchiveStatus::from_json).await
    }

    /// Has a master upload now. The upload goes on after the response.
    pub async fn flush_archive(&self, addr: &str) -> Result<ArchiveStatus, AskError> {
        self.archive_request(addr, FLUSH_ARCHIVE).await
    }

    async fn archive_request(&self, addr: &str, code: i32) -> Result<ArchiveStatus, AskError> {
        self.fetch(addr, Command::request(code), ArchiveStatus::from_json)
            .await
    }
}
