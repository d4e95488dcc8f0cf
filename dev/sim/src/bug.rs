//! Bugs that are planted on purpose, to show that the checker finds them.
//!
//! **Invariant:** without a bug, no code of this crate changes what a machine says or does.

use rmq_replica::RoleFault;

/// A planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// The role machine that ships in the broker makes this mistake.
    Role(RoleFault),
    /// A broker does not read the history id of its volume, and its master does not compare records.
    IgnoreHistory,
    /// The first election does not wait for the expected members.
    FirstElectionDoesNotWait,
    /// A broker vouches for its log whatever happened to its volume.
    TrustShortLog,
    /// A replica truncates confirmed records whenever its master lacks them.
    TruncateConfirmed,
    /// Tables are not checked against the log at a start.
    TrustStaleTables,
    /// Records are not verified when they are read.
    SkipVerification,
    /// A member reports a fence and goes on following the fenced epoch.
    ReportFenceOnly,
    /// A controller takes a closed connection for a goodbye.
    CloseMeansDeath,
    /// A master does not ask its replicas for a lease.
    NoVouchers,
    /// A master counts by the set it asked for before the controllers have it.
    AckBeforeSetChange,
    /// A master never loses its lease.
    NoLeaseCheck,
    /// A log is truncated in memory only: its tail comes back with the next start.
    CutInMemoryOnly,
    /// A master delivers timers without waiting for its unconfirmed recalls and progress.
    TimersIgnoreUnconfirmed,
    /// A new master does not look for commits whose op record was lost.
    TransactionsTrustOpRecords,
    /// Any living replica may be elected.
    ElectOutsideSet,
    /// The set shrinks to the new master with each election, and nothing is remembered.
    ResetSetOnElection,
    /// A member with an empty log counts as one that holds the log.
    EmptyLogIsWitness,
    /// Heartbeats do not show which decisions of the controllers a member knows.
    HideKnownDecisions,
    /// An election does not look at where a log begins.
    IgnoreLogStart,
    /// A master whose volume refused its epoch takes writes later without storing it.
    EpochStaysUnstored,
    /// A master without room deletes its oldest files at once.
    DeleteBeforeHandOver,
    /// A replica compares only its epochs with the master's, not its last common record.
    CompareEpochsOnly,
    /// An election counts the records that a member took while it ran alone.
    OwnRecordsCount,
    /// A member supplies a record to a log of another history that has the same epoch there.
    RepairAcrossHistories,
    /// Members do not report their health, so only a master that dies is replaced.
    NoHealthReports,
    /// A master that follows another takes sends, and serves no consumer.
    SuccessorServesNoConsumer,
}
