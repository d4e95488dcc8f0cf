//! The archive of one group through hours of failovers, forced elections, lost volumes, bucket faults, clock steps and expiry.
//!
//! The writers, compactors, readers and restore plans are the product's, interleaved at every request. The group is a
//! model that says only what each master holds and has confirmed; the cluster's own simulation covers how it
//! gets there. **Invariant:** the same seed gives the same [`Report`].

mod bucket;
mod clock;
mod group;
mod oracle;
mod retention;
mod tasks;
mod world;

/// A mistake that a shell around the archive could make.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A broker without replicas goes on in its old branch after a start.
    NoBranchAtStart,
    /// The master uploads what its replicas have not confirmed.
    UploadsUnconfirmed,
    /// A new master goes on behind its predecessor's last object, wherever the logs forked.
    IgnoresFork,
    /// Log files expire whether they are archived or not.
    NoHold,
    /// A restore begins at the snapshot's file, and not where the volume began.
    IgnoresRetention,
    /// An interrupted restore makes a new plan.
    PlansAgain,
    /// The writer learns of the topics' retention only once compaction begins.
    NoHoldForRetention,
    /// A successor compacts without its table of topics.
    CompactsWithoutTopics,
    /// The writer is not told that a topic was deleted.
    IgnoresDeletion,
    /// The compactor is given a longer retention than the topics have.
    KeepsExpired,
    /// Replaced segments are deleted before the grace period is over.
    NoGrace,
    /// A new master takes over its predecessor's objects but deletes none.
    SuccessorDeletesNothing,
    /// A volume without a record forgets its branches, so its history is set aside instead of continued.
    EmptyVolumeForgetsBranches,
    /// The compactor goes by the host's wall clock.
    CompactsByWallClock,
}

/// A broken promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Violation {
    /// A key was written twice.
    Overwritten,
    /// A restore gave bytes that its source's log did not hold.
    WrongBytes,
    /// A restore gave bytes that were not confirmed.
    Unconfirmed,
    /// A restore ended before or after its moment.
    WrongEnd,
    /// A restore began after the first byte that the volume held at its moment.
    StartsTooLate,
    /// The tables that a restored log gives are not those of its moment.
    WrongTables,
    /// The archive has a gap, although no volume was full and no object damaged.
    NeedlessGap,
    /// A moment of the window cannot be restored, or a restore lost its objects before its deadline.
    NotRestorable,
    /// The archive did not catch up after the faults had ended.
    Stuck,
    /// A retained message is neither readable nor in a recorded gap.
    Unreadable,
    /// A read gave a message that is not at that offset of its queue, or whose topic was deleted.
    WrongMessage,
    /// An expired message was served, or still took room after the grace period.
    Expired,
    /// A reader lost a segment within the grace period.
    DeletedEarly,
    /// Compacted objects stayed although nothing is retained.
    LeftBehind,
}

/// What happened, and how often.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Restores that were compared with their moment.
    pub restores: u64,
    /// Changes of master that dropped confirmed bytes.
    pub forks: u64,
    /// Heads that a deposed master wrote.
    pub deposed_heads: u64,
    /// Volumes that were lost or rolled back.
    pub disasters: u64,
    /// Gaps and damaged objects that a restore named.
    pub gaps: u64,
    /// Objects that expired.
    pub expired: u64,
    /// Messages that were read from segments and compared.
    pub compacted_reads: u64,
    /// Steps of compaction that a deposed master took.
    pub deposed_steps: u64,
    /// Forks below the end of the compacted part.
    pub compacted_forks: u64,
    /// Segments and nodes that were deleted.
    pub swept: u64,
}

impl std::ops::AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.restores += other.restores;
        self.forks += other.forks;
        self.deposed_heads += other.deposed_heads;
        self.disasters += other.disasters;
        self.gaps += other.gaps;
        self.expired += other.expired;
        self.compacted_reads += other.compacted_reads;
        self.deposed_steps += other.deposed_steps;
        self.compacted_forks += other.compacted_forks;
        self.swept += other.swept;
    }
}

/// What came of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The first broken promise; the run ends with it.
    pub violation: Option<Violation>,
    /// What happened.
    pub counts: Counts,
    /// The faults in order, and the details of the violation.
    pub story: String,
}

/// The time that one run simulates.
pub const RUN_HOURS: i64 = 8;

/// Runs the faults of a seed.
#[must_use]
pub fn run(seed: u64, bug: Option<Bug>) -> Report {
    world::World::new(seed, bug).run()
}

/// Runs the faults of a seed with topics that are retained in the archive, changed and deleted.
#[must_use]
pub fn run_retaining(seed: u64, bug: Option<Bug>) -> Report {
    world::World::new(seed, bug).retaining().run()
}

/// As [`run_retaining`], with a coincidence that few seeds draw: a broker loses its replicas and its records at once.
#[must_use]
pub fn run_emptying(seed: u64) -> Report {
    world::World::new(seed, None).retaining().emptying().run()
}
