//! Typed admin calls over the remoting protocol: what `mqadmin` does, for the command line, the
//! operator and end-to-end tests.
//!
//! Owns the flows (whom to ask, in which order, what a code means) and nothing else. **Invariant:**
//! every call ends within a deadline, and an error names the address it is about. Several brokers
//! are asked at once; one that fails never hides the answers of the others ([`Answers`]). Prints
//! nothing and reads no configuration.
//!
//! NameServers keep a roster of the groups to expect (`controller/namesrv/src/server/roster.rs`), which the operator
//! and `up` align with the manifest. `rmq-admin` adds missing groups to every fan-out, and its `ClusterView`
//! (`view.rs`) lists what is expected and what responds. `problem.rs` judges it: a `Problem` makes a cluster not ready,
//! and a `Fault` of a log needs a person. `quorum/` judges the controllers from all their responses.
//! The operator, `up`, the CLI and the console only put these into words; the
//! operator adds what Kubernetes knows about pods, rollouts and volumes. What a server reports about itself is parsed
//! in `runtime.rs` and `endpoints.rs`, so a new run-time key is one field of `BrokerRuntime`. `archive/` does the same
//! for the archive and a restore: `ArchiveView` and `RestoreView` decide what is behind, sealed or complete.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod access;
mod activity;
mod address;
mod answers;
mod archive;
mod attributes;
mod backlog;
mod cause;
mod client;
mod clocks;
mod cluster;
mod command_line;
mod config;
mod connections;
mod consuming;
mod controller;
mod dead_letter;
mod decided;
mod decimal;
mod delivery;
mod describe;
mod diagnosis;
mod dismissal;
mod endpoints;
mod error;
mod field;
mod follow;
mod group;
mod history;
mod holdings;
mod inventory;
mod keep_order;
mod lag;
mod letter_states;
mod lite;
mod losses;
mod message;
mod metadata;
mod migration;
mod offset;
mod offset_copy;
mod order;
mod order_view;
mod pages;
mod position;
mod problem;
mod progress;
mod quorum;
mod quota;
mod read;
mod redrive;
mod replay;
mod replication;
mod reset_count;
mod retention;
mod roster;
mod route;
mod runtime;
mod search;
mod send;
mod settings;
mod skip;
mod successor;
mod summary;
mod survey;
pub mod switchover;
mod target;
pub mod text;
pub mod time;
pub mod timeline;
mod timer;
mod topic;
mod topic_delete;
mod trace;
mod transaction;
mod truncated;
mod verify;
mod view;

pub use access::AccessChange;
pub use address::{AddressError, parse_addresses};
pub use answers::{Answer, Answers, Stepwise};
pub use archive::{
    ArchiveTrouble, ArchiveView, GroupArchive, GroupRestore, RESTORE_PATH, Report, RestoreTrouble,
    RestoreView, STANDBY_BEHIND_MILLIS, restore_report,
};
pub use backlog::{GroupBacklog, OffsetMove, QueueBacklog};
pub use cause::Cause;
pub use client::{AdminClient, AdminOptions};
pub use command_line::CommandLine;
pub use config::ConfigMap;
pub use connections::{ClientConnection, ClientRole, ConnectionsOf};
pub use consuming::{GroupMode, GroupSettingError, RetryDelays};
pub use controller::{
    ControllerBelief, ControllerError, ControllerSight, Controllers, Elect, Elected,
    split_addresses,
};
pub use dead_letter::DeadLetterQueue;
pub use delivery::{ConsumeError, Consumed, Delivery, DeliveryState};
pub use describe::{TopicDescription, TopicPlace, TopicReader};
pub use diagnosis::{
    Diagnoses, Diagnosis, Finding, GroupState, Head, NotChecked, Reason, Remedy, Unchecked,
};
pub use dismissal::{LetterChange, LetterSelection, LettersChanged, SelectError};
pub use endpoints::Risk;
pub use error::{
    AskError, FollowError, NameServerError, OffsetError, ReadError, SendError, TargetError,
};
pub use field::{FieldError, FieldFilter};
pub use follow::{Batch, Event, FollowOptions, Follower, StartAt, TagFilter, Trouble};
pub use group::{GroupChange, GroupDeletion, GroupOutcome, Groups};
pub use holdings::{Part, Remains};
pub use inventory::{Inventory, JavaVersion, OldConsumerGroup, OldGroup, OldMaster, OldNameServer};
pub use keep_order::{OrderError, OrderPreview};
pub use lag::{GroupLag, GroupLags, TopicReaders};
pub use letter_states::{LetterFilter, LetterStates};
pub use lite::{
    ExpiryPreview, LaggingLiteTopic, LiteChange, LiteClient, LiteExpiry, LiteExpiryError, LiteLags,
    LiteMessage, LiteMove, LiteName, LiteOffsetError, LiteParent, LiteProgress, LiteTopic,
    OnBroker,
};
pub use losses::{GroupLosses, loss_cause_words, time_to_loss_words};
pub use message::{BodyForm, Message, Unreadable};
pub use metadata::{Metadata, MetadataHashes, is_own_topic};
pub use migration::{
    CutOverError, GroupMigration, MigrationRoute, MigrationView, OldConsumer, OldConsumers,
};
pub use offset::{ResetOutcome, ResetTo};
pub use offset_copy::{CopiedOffset, CopyOutcome, OffsetCopy, Uncopied, UncopiedQueue};
pub use order_view::{order_text, order_wait};
pub use pages::Extract;
pub use position::{InvalidPosition, Position};
pub use problem::{Fault, Problem, ends_by_itself};
pub use progress::{BrokerProgress, GroupProgress, Members, QueueProgress};
pub use quorum::{ControllerReport, Quorum, QuorumEvidence, QuorumTrouble, Stance};
pub use quota::{ListedQuota, QuotaChange, QuotaOutcome, Quotas};
pub use read::{KeyKind, MessagePlace, TOOLS_GROUP};
pub use redrive::{RedriveOptions, RedriveOutcome, RedriveTo, Redriver};
pub use replay::{ReplayError, ReplayTarget, Replayed, Replayer};
pub use replication::Fence;
pub use reset_count::ResetCounts;
pub use retention::{RetentionSummary, needs_confirmation};
pub use rmq_net::{ClientSecurity, Credentials};
pub use rmq_protocol::body::{GroupFacts, GroupPatience, Rates};
pub use rmq_protocol::body::{LetterCounts, LetterState};
pub use rmq_protocol::order::{OrderBlocker, OrderPhase, OrderStatus, QueueCounts};
pub use rmq_selector::{Selector, SelectorError};
pub use roster::RosterChange;
pub use route::{Queue, TopicRoute};
pub use runtime::{BrokerRuntime, ReplicaLag};
pub use search::{
    Budget, Coverage, Cursor, Found, Gap, MessageFilter, Search, SearchError, SearchPage, Stop,
    holds_originals,
};
pub use send::{Outgoing, SendStatus, SendTo, Sender, Sent};
pub use settings::{SettingChange, shown_value};
pub use skip::SkipError;
pub use successor::{is_electable, no_successor_warning};
pub use summary::{GroupTotal, Summary, SummaryParts, TopicTotal};
pub use survey::{GroupSight, MemberSight, NameServerSight, Survey};
pub use target::{BrokerRef, Scope, Target};
pub use timer::{RecallError, Recalled, TimerQuery};
pub use topic::{QueueStatus, TopicChange, TopicOutcome, TopicSettings};
pub use topic_delete::{NameServerAnswer, TopicDeletion};
pub use trace::{Trace, TraceEvent};
pub use transaction::TransactionQuery;
pub use truncated::{ResendError, ResendOutcome, ResendTail, Resent};
pub use verify::{Verified, VerifyError, VerifyOptions};
pub use view::{Availability, ClusterView, GroupView, Health, MemberView, Presence, ServerView};
