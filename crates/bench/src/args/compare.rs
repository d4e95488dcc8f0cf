//! The command line of `bench compare`.
//!
//! Invariant: what a workload does not use it ignores, so that one set of options serves all.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};

use super::{FlushMode, LoadArgs, MessageArgs, PullShape, duration};

/// What both servers are asked to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Workload {
    /// Send messages: one at a time, pipelined with --inflight, or batched with --batch
    Send,
    /// Pull previously sent messages
    Pull,
    /// Pop previously sent messages and acknowledge each
    Pop,
    /// Query a NameServer for routes
    Route,
    /// Measure the time from a send to its delivery to a waiting consumer
    Latency,
    /// Send through a proxy, as 5.x clients do
    GrpcSend,
    /// Receive previously sent messages through a proxy and acknowledge each
    GrpcReceive,
}

/// Options of `bench compare`.
#[derive(Clone, Debug, Args)]
pub struct CompareArgs {
    /// Workload to run
    #[arg(value_enum, default_value_t = Workload::Send)]
    pub workload: Workload,
    /// Address of the server to measure; with --command, the address that the command will listen
    /// on [default: 127.0.0.1:10911, or 127.0.0.1:9876 for routes, or 127.0.0.1:8081 for gRPC]
    pub addr: Option<String>,
    /// Start the server with this shell command, and stop it at the end.
    #[arg(long)]
    pub command: Option<String>,
    /// HOST:PORT of the reference server, such as a Java broker or another build [default: start
    /// the floor broker, which does only the work that no server can avoid]
    #[arg(long, value_name = "ADDR")]
    pub against: Option<String>,
    /// Process ID of the reference server, for CPU and memory usage [default: the local process
    /// that listens on the port]
    #[arg(long, value_name = "PID")]
    pub against_pid: Option<u32>,
    /// For gRPC workloads: the broker behind the measured proxy, on which the topic, groups and
    /// messages are created
    #[arg(long, default_value = "127.0.0.1:10911")]
    pub broker: String,
    /// For gRPC workloads: the broker behind the reference proxy [default: the value of --broker]
    #[arg(long, value_name = "ADDR")]
    pub against_broker: Option<String>,
    /// When the floor broker responds to a send
    #[arg(long, value_enum, default_value_t = FlushMode::Async)]
    pub floor_flush: FlushMode,
    /// File that the floor broker uses for sync flush; put it on the same disk as the broker's
    /// store
    #[arg(long, default_value = "bench-floor.log")]
    pub floor_file: PathBuf,
    /// Number of valid rounds to collect; from 6 on, each ratio has a confidence interval
    #[arg(short = 'n', long, default_value_t = 5)]
    pub rounds: usize,
    /// Discard a round if the reference differs from its previous run by more than this percentage,
    /// which indicates other load on the host
    #[arg(long, default_value_t = 15.0)]
    pub drift: f64,
    /// The load.
    #[command(flatten)]
    pub load: LoadArgs,
    /// The messages.
    #[command(flatten)]
    pub message: MessageArgs,
    /// Of pull and pop: what is asked for.
    #[command(flatten)]
    pub pull: PullShape,
    /// For the latency workload: number of messages per run
    #[arg(long, default_value_t = 1000)]
    pub count: u32,
    /// For the latency workload: pause between messages
    #[arg(long, default_value = "5ms", value_parser = duration)]
    pub gap: Duration,
}
