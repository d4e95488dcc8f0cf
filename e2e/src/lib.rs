//! End-to-end tests: a cluster started as a user starts it, and the official clients against it.
//!
//! **Invariant:** a fixture ends every process that it started, by its pid, when it is dropped. The
//! same suites run against our cluster and against the Java server, which is the judge. What the
//! suites check stands in `clients/`; here they are only started, counted and given a cluster.
#![forbid(unsafe_code)]

pub mod access;
pub mod bucket;
pub mod client;
pub mod cluster;
mod control;
pub mod java;
mod kubernetes;
mod lanes;
pub mod maven;
mod packages;
pub mod poll;
pub mod ports;
pub mod process;
mod prometheus;
mod report;
pub mod requests;
pub mod server;
pub mod suite;
mod target;
mod tutorial;
mod variant;
pub mod violations;

pub use cluster::Cluster;
pub use control::{Control, send_command};
pub use java::{JavaServer, JavaTools};
pub use kubernetes::frozen_node_reports;
pub use poll::until;
pub use process::{End, Process};
pub use report::{BrokerReport, ClusterReport, NameServerReport};
pub use target::{Against, Target};
