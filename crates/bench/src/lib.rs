//! Load generator and floor broker behind `rocketmq bench`.
//!
//! One thread and one event loop make the load, from frames written ahead of time, so that on a
//! small computer the server gets the processor. Invariant: what is printed was counted on the
//! wire; nothing is taken from the server's own statistics. It knows no server internals: any
//! broker or gateway that speaks the protocol can be measured.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod args;
mod child;
mod compare;
mod conn;
mod control;
mod engine;
mod floor;
mod frames;
mod lag;
mod load;
mod pace;
mod process;
mod progress;
pub mod ratio;
mod reply;
mod report;
mod roll;
mod security;
mod stalls;
mod timer;
pub mod turns;

pub use args::{
    BenchArgs, BenchCommand, CompareArgs, ExpireArgs, FloorArgs, FlushMode, GrpcArgs, GrpcPart,
    HeartbeatArgs, LatencyArgs, LiteArgs, LitePart, LoadArgs, MessageArgs, Output, PullArgs,
    PullShape, RouteArgs, ScaleArgs, ScaleKind, SendArgs, TimerArgs, TopicsArgs, Workload,
};
pub use compare::Comparison;
pub use lag::ReplicaLag;
pub use report::{Expiry, Latencies, Report, ServerUse};
pub use roll::LogSpan;
pub use stalls::{Gap, Stalls};

use anyhow::Result;

/// Runs one `bench` sub-command and prints what it measured.
pub fn run(args: BenchArgs, security: rmq_net::ClientSecurity) -> Result<()> {
    let uses_floor = match &args.command {
        BenchCommand::Floor(_) => true,
        BenchCommand::Compare(compare) => compare.against.is_none(),
        _ => false,
    };
    anyhow::ensure!(
        !uses_floor || security.tls.is_none(),
        "the floor broker does not speak TLS: remove the TLS options, or compare --against a server"
    );
    security::set(security)?;
    let output = args.output;
    let report = match args.command {
        BenchCommand::Floor(args) => return floor::run(&args),
        BenchCommand::Compare(args) => return compare::run(&args, output),
        BenchCommand::Expire(args) => {
            return report::print_expiry(&load::expire::run(&args)?, output);
        }
        BenchCommand::Scale(args) => return load::scale::run(&args, output),
        BenchCommand::Timer(args) => return report::print(&load::timer::run(&args)?, output),
        BenchCommand::Grpc(args) => return report::print(&load::grpc::run(&args)?, output),
        BenchCommand::Send(args) => load::send::run(&args)?,
        BenchCommand::Pull(args) => load::pull::run(&args, load::pull::measure)?,
        BenchCommand::Pop(args) => {
            args.pull.check_for_pop()?;
            load::pull::run(&args, load::pop::measure)?
        }
        BenchCommand::Lite(args) => load::lite::run(&args)?,
        BenchCommand::Heartbeat(args) => load::heartbeat::run(&args)?,
        BenchCommand::Route(args) => load::route::run(&args)?,
        BenchCommand::Latency(args) => load::latency::run(&args)?,
        BenchCommand::Topics(args) => load::topics::run(&args)?,
    };
    report::print(&[report], output)
}
