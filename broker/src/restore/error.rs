//! Why a restore does not get on.

use std::{fmt::Write as _, io, path::PathBuf};

use rmq_archive::{ArchiveError, StorageError, StorageFault, format_time};
use rmq_protocol::body::ArchiveGap;

use crate::error::StartError;

/// Gaps that an error names; the status lists all.
const GAPS_NAMED: usize = 5;

/// Why a restore does not get on. What it has copied stays, so it can be resumed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The archive cannot be read, or cannot give what was asked for.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// Settings that cannot work together.
    #[error("{0}")]
    Setting(String),
    /// The time to restore has not come yet.
    #[error(
        "the time to restore, {}, is in the future: choose an earlier one, or none for the latest moment",
        format_time(*.0)
    )]
    FutureTime(i64),
    /// The source has no such group, or none was named and it has several.
    #[error("{problem}; incarnation {incarnation} has these groups: {}", found.join(", "))]
    Group {
        /// What is wrong with the name.
        problem: String,
        /// The source.
        incarnation: String,
        /// Its groups.
        found: Vec<String>,
    },
    /// The group did not exist at the time to restore.
    #[error("group {group} was added after the time to restore, and had no messages then")]
    AddedLater {
        /// Its name.
        group: String,
        /// The source.
        incarnation: String,
    },
    /// Another cluster has taken the place of a standby's source.
    #[error(
        "incarnation {0} has taken the source's place, and this standby lacks what was sent to it: create the standby again from that incarnation, or force the promotion if it is only a copy"
    )]
    Succeeded(String),
    /// The source's log files have another size than this broker's.
    #[error(
        "the archived log has files of {0} bytes, and a restore keeps every offset: set mappedFileSizeCommitLog={0}"
    )]
    FileSize(u64),
    /// Parts of the log are missing or damaged in the source.
    #[error(
        "the archive lacks {}. To go on without those messages, set restoreAcceptGaps=true",
        describe(.0)
    )]
    Gaps(Vec<ArchiveGap>),
    /// The folder holds a store.
    #[error(
        "a restore needs an empty store folder, but {0} exists: use another folder or empty this one. To serve what it holds, start the broker without restoreUrl"
    )]
    HoldsData(PathBuf),
    /// The folder that is to be filled without a broker holds something.
    #[error(
        "a restore needs an empty store folder, but {0} exists: use another folder or empty this one"
    )]
    NotEmpty(PathBuf),
    /// Another process restores into the folder.
    #[error("another restore is writing to {0}: wait for it, or stop it")]
    InUse(PathBuf),
    /// The log does not fit.
    #[error(
        "the restore needs {} MiB more in {folder}, but only {} MiB are free: enlarge the volume",
        needed.div_ceil(1 << 20), free >> 20
    )]
    NoRoom {
        /// The folder of the log.
        folder: PathBuf,
        /// Bytes still to be written, queues and checksums included.
        needed: u64,
        /// Bytes that the volume has left.
        free: u64,
    },
    /// A standby has not copied enough to be promoted.
    #[error(
        "this standby cannot be promoted yet: it holds no snapshot of the tables, and the archive cannot be read ({0})"
    )]
    NothingHeld(Box<RestoreError>),
    /// Another cluster serves this broker name.
    #[error(
        "the NameServer {server} routes {group} to {address}, and a restored broker would take those routes over: stop that broker, or give this cluster NameServers of its own"
    )]
    NameInUse {
        /// The NameServer.
        server: String,
        /// The broker name.
        group: String,
        /// The broker that has it.
        address: String,
    },
    /// Too few NameServers respond.
    #[error("cannot ask the NameServers whether this broker's name is in use: {0}")]
    NameServers(String),
    /// The controllers do not respond.
    #[error("cannot ask the controllers whether this broker's group has begun: {0}")]
    Controllers(String),
    /// The incarnation that this broker would write to belongs to a cluster that was not restored.
    #[error(
        "the archive already holds {0}, written by a cluster that was not restored: give the restored cluster a new archiveIncarnation"
    )]
    IncarnationInUse(String),
    /// Another member became master while this one restored.
    #[error(
        "the group {0} has elected a master without this restore. To join it, empty this member's folder. To finish the restore, empty the controllers and the other members, and set restoreMode=Wait on those members"
    )]
    GroupHasBegun(String),
    /// Queues and tables were not rebuilt.
    #[error("cannot rebuild the queues and tables from the restored log: {0}")]
    Rebuild(StartError),
    /// The volume.
    #[error("cannot {action}: {error}")]
    Io {
        /// What was tried.
        action: String,
        /// Why it failed.
        error: io::Error,
    },
}

impl From<StorageError> for RestoreError {
    fn from(error: StorageError) -> Self {
        Self::Archive(error.into())
    }
}

impl RestoreError {
    /// One word for a condition or a metric's label.
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::Archive(error) => error.reason(),
            Self::Setting(_) => "BadSettings",
            Self::FutureTime(_) => "FutureTime",
            Self::Group { .. } | Self::AddedLater { .. } => "GroupMissing",
            Self::Succeeded(_) => "SourceReplaced",
            Self::FileSize(_) => "FileSizeDiffers",
            Self::Gaps(_) => "Gaps",
            Self::HoldsData(_) | Self::NotEmpty(_) => "VolumeNotEmpty",
            Self::NoRoom { .. } => "VolumeTooSmall",
            Self::NothingHeld(_) => "NothingHeld",
            Self::NameInUse { .. } => "NameInUse",
            Self::NameServers(_) => "NameServersUnreachable",
            Self::Controllers(_) => "ControllersUnreachable",
            Self::IncarnationInUse(_) => "IncarnationInUse",
            Self::GroupHasBegun(_) => "GroupHasBegun",
            Self::Rebuild(_) => "RebuildFailed",
            Self::InUse(_) | Self::Io { .. } => "VolumeFailed",
        }
    }

    /// Whether it may pass without anybody's help.
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Self::Archive(ArchiveError::Storage(error)) => error.fault == StorageFault::Unreachable,
            Self::Archive(ArchiveError::Superseded { .. })
            | Self::InUse(_)
            | Self::NameServers(_)
            | Self::Controllers(_) => true,
            _ => false,
        }
    }

    pub(super) fn io(verb: &str, path: &std::path::Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let action = format!("{verb} {}", path.display());
        move |error| Self::Io { action, error }
    }
}

impl From<tokio::task::JoinError> for RestoreError {
    fn from(error: tokio::task::JoinError) -> Self {
        Self::Io {
            action: "finish a step of the restore".to_owned(),
            error: error.into(),
        }
    }
}

pub(super) fn describe(gaps: &[ArchiveGap]) -> String {
    let mut text = String::new();
    for (at, gap) in gaps.iter().take(GAPS_NAMED).enumerate() {
        let _ = write!(
            text,
            "{}the messages stored from {} to {} ({})",
            if at == 0 { "" } else { "; " },
            match gap.stored.from {
                0 => "the beginning".to_owned(),
                time => format_time(time),
            },
            format_time(gap.stored.to),
            gap.reason
        );
    }
    if gaps.len() > GAPS_NAMED {
        let _ = write!(text, "; and {} more ranges", gaps.len() - GAPS_NAMED);
    }
    text
}
