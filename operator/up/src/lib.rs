//! `rocketmq up`, a cluster on this host: one process per role, kept alive as a kubelet keeps pods.
//!
//! **Invariant:** what runs is decided by [`plan()`], which is pure; the rest of this crate only
//! carries it out. A data folder belongs to one run at a time, and no process outlives the run.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod archive;
mod backoff;
mod child;
mod cluster;
mod columns;
mod console;
mod crash_record;
mod crew;
mod external;
mod folder;
mod found;
mod holder;
mod oidc;
pub mod plan;
mod ports;
mod probe;
mod ready_line;
mod report;
mod reserve;
mod routes;
mod security;
mod state;
mod status;
mod supervise;

pub use archive::{ArchiveError, Contents, Record};
pub use child::MANAGED_BY_VARIABLE;
pub use cluster::{LocalCluster, RunOptions, StartError, Views, check_user};
pub use columns::{Columns, Extra, columns};
pub use console::{ConsolePlan, LocalConsole};
pub use crash_record::record_crash;
pub use folder::{ClaimError, ProcessLock};
pub use found::FoundError;
pub use holder::Holder;
pub use oidc::OidcPlan;
pub use plan::{LocalPlan, Note, Others, Placement, PortChoice, ProcessPlan, Role, plan};
pub use ports::{Obstacle, PortProblem, PortUse, TakenPort};
pub use ready_line::ReadyLine;
pub use report::{BrokerReport, NameServerReport, Report, Row, ServerReport};
pub use security::SecurityPlan;
pub use state::{Phase, ProcessState};
pub use status::{
    Facts, cluster_columns, cluster_status, group_columns, group_objects, group_status,
};
