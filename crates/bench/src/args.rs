//! The command line of `rocketmq bench`.
//!
//! Invariant: every option has a working default; a bare `bench send` against a local broker runs.

mod compare;
mod lite;
mod scale;
mod timer;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};

pub use compare::{CompareArgs, Workload};
pub use lite::{LiteArgs, LitePart};
pub use scale::{ScaleArgs, ScaleKind};
pub use timer::TimerArgs;

/// Benchmark a broker, proxy or NameServer
#[derive(Clone, Debug, Args)]
pub struct BenchArgs {
    /// What to measure.
    #[command(subcommand)]
    pub command: BenchCommand,
    /// Output format
    #[arg(short, long, global = true, value_enum, default_value_t = Output::Table)]
    pub output: Output,
}

impl BenchArgs {
    /// The servers that the run connects to, as they were written; none if no context can apply to it.
    #[must_use]
    pub fn servers(&self) -> Vec<&str> {
        match &self.command {
            BenchCommand::Send(SendArgs { addr, .. })
            | BenchCommand::Pull(PullArgs { addr, .. })
            | BenchCommand::Pop(PullArgs { addr, .. })
            | BenchCommand::Timer(TimerArgs { addr, .. })
            | BenchCommand::Lite(LiteArgs { addr, .. })
            | BenchCommand::Heartbeat(HeartbeatArgs { addr, .. })
            | BenchCommand::Route(RouteArgs { addr, .. })
            | BenchCommand::Latency(LatencyArgs { addr, .. })
            | BenchCommand::Topics(TopicsArgs { addr, .. })
            | BenchCommand::Scale(ScaleArgs { addr, .. }) => vec![addr],
            BenchCommand::Expire(args) => vec![&args.pull.addr],
            BenchCommand::Grpc(args) => vec![&args.addr, &args.broker],
            // A comparison is between two servers, of which a context's credentials suit only one.
            BenchCommand::Floor(_) | BenchCommand::Compare(_) => Vec::new(),
        }
    }
}

/// Form of the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// Human-readable table
    Table,
    /// One JSON document for scripts
    Json,
}

/// The measurements.
#[derive(Clone, Debug, Subcommand)]
pub enum BenchCommand {
    /// Send messages, in a closed loop or at a fixed rate
    Send(SendArgs),
    /// Fill a topic, then pull its messages repeatedly
    Pull(PullArgs),
    /// Fill a topic, then pop from it and acknowledge each message.
    Pop(PullArgs),
    /// Pop messages without acknowledging them, and measure their memory cost and redelivery
    Expire(ExpireArgs),
    /// Send timer messages, then measure how late they are delivered
    Timer(TimerArgs),
    /// Send to many lite topics, or receive from them and acknowledge each message
    Lite(LiteArgs),
    /// Send through a proxy, then receive and acknowledge each message, as 5.x clients do
    Grpc(GrpcArgs),
    /// Send the heartbeats of consumers, each in a group named bench-heartbeat-NUMBER
    Heartbeat(HeartbeatArgs),
    /// Query a NameServer for routes
    Route(RouteArgs),
    /// Measure the time from a send to its delivery to a waiting consumer, on an idle broker
    Latency(LatencyArgs),
    /// Create many topics, then send to all of them
    Topics(TopicsArgs),
    /// Compare a broker's CPU time for N and 10 N waiting pulls, waiting pops, connections and groups
    ///
    /// Readers connect, get a message, time out, are woken by one send, and disconnect while they
    /// wait. The other clients connect, send two heartbeats and disconnect. Use a disposable broker:
    /// up to 10 N consumer groups named bench-scale-NUMBER remain on it.
    Scale(ScaleArgs),
    /// Run the floor broker, a baseline that does the minimum work to serve a send, pull or route
    /// query
    ///
    /// It runs alone, or as the master of a broker group: start each replica with --follow, and then
    /// the master with --replica. It is also the NameServer, and every topic exists. It keeps only
    /// the newest messages, and none after it ends.
    Floor(FloorArgs),
    /// Run one workload against two servers alternately and compare the results
    ///
    /// Each round has one run against each server, and the order alternates. The output shows medians,
    /// and the ratio of the measured server to the reference within a round. CPU time is measured if
    /// the server runs on this host.
    Compare(CompareArgs),
}

/// Options of every load.
#[derive(Clone, Debug, Args)]
pub struct LoadArgs {
    /// Number of connections
    #[arg(short = 'c', long, default_value_t = 64)]
    pub connections: usize,
    /// Number of requests in flight on each connection
    #[arg(short = 'w', long, default_value_t = 1)]
    pub inflight: usize,
    /// Requests per second across all connections (open loop) [default: as fast as the server
    /// responds]
    #[arg(long)]
    pub rate: Option<f64>,
    /// Duration of the measurement
    #[arg(short, long, default_value = "10s", value_parser = duration)]
    pub duration: Duration,
    /// Duration of the warm-up before the measurement
    #[arg(long, default_value = "2s", value_parser = duration)]
    pub warmup: Duration,
    /// Process ID of the server, for CPU and memory usage [default: the local process that listens
    /// on the port]
    #[arg(long)]
    pub pid: Option<u32>,
}

/// Options of what is sent.
#[derive(Clone, Debug, Args)]
pub struct MessageArgs {
    /// Body size in bytes.
    #[arg(short, long, default_value_t = 1024, value_parser = bytes)]
    pub size: usize,
    /// Topic name, or the name prefix if there are several topics
    #[arg(long, default_value = "bench")]
    pub topic: String,
    /// Number of topics.
    #[arg(long, default_value_t = 1)]
    pub topics: usize,
    /// Number of queues per topic
    #[arg(short, long, default_value_t = 8)]
    pub queues: u32,
    /// Number of messages per request
    #[arg(short, long, default_value_t = 1)]
    pub batch: usize,
    /// Use existing topics instead of creating them
    #[arg(long)]
    pub no_create: bool,
    /// Send each message as a transaction: a half message, then its commit. Only commits count as messages
    #[arg(long, conflicts_with = "batch")]
    pub transactional: bool,
}

/// Options of `bench send`.
#[derive(Clone, Debug, Args)]
pub struct SendArgs {
    /// Address of the broker
    #[arg(default_value = "127.0.0.1:10911")]
    pub addr: String,
    /// The load.
    #[command(flatten)]
    pub load: LoadArgs,
    /// The messages.
    #[command(flatten)]
    pub message: MessageArgs,
    /// Check that the queues grew by exactly the number of acknowledged messages
    #[arg(long)]
    pub verify: bool,
    /// Fill the commit log first, so that it rolls over to a new file halfway through the
    /// measurement; requires --rate to predict that point
    #[arg(long, requires = "rate")]
    pub across_roll: bool,
    /// Percentage of each body that is random; with 50, the log compresses to about half its size
    #[arg(long, default_value_t = 0, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(..=100))]
    pub random: u8,
}

/// Options of `bench pull` and `bench pop`.
#[derive(Clone, Debug, Args)]
pub struct PullArgs {
    /// Address of the broker
    #[arg(default_value = "127.0.0.1:10911")]
    pub addr: String,
    /// The load.
    #[command(flatten)]
    pub load: LoadArgs,
    /// The messages.
    #[command(flatten)]
    pub message: MessageArgs,
    /// The pulls.
    #[command(flatten)]
    pub pull: PullShape,
}

/// Options of `bench expire`.
#[derive(Clone, Debug, Args)]
pub struct ExpireArgs {
    /// Where and how many: --fill messages are sent and popped.
    #[command(flatten)]
    pub pull: PullArgs,
    /// Invisible time of popped messages; all messages must be popped within this time
    #[arg(long, default_value = "30s", value_parser = duration)]
    pub invisible: Duration,
}

/// What `bench grpc` measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum GrpcPart {
    /// Send messages
    Send,
    /// Receive and acknowledge each message; when run alone, starts with the topic's existing
    /// messages
    Receive,
}

/// Options of `bench grpc`.
#[derive(Clone, Debug, Args)]
pub struct GrpcArgs {
    /// Address of the proxy
    #[arg(default_value = "127.0.0.1:8081")]
    pub addr: String,
    /// The load.
    #[command(flatten)]
    pub load: LoadArgs,
    /// Address of the broker on which the topic and the consumer group are created
    #[arg(long, default_value = "127.0.0.1:10911")]
    pub broker: String,
    /// Run only one of the two measurements
    #[arg(long, value_enum)]
    pub part: Option<GrpcPart>,
    /// Body size in bytes.
    #[arg(short, long, default_value_t = 1024, value_parser = bytes)]
    pub size: usize,
    /// Topic name
    #[arg(long, default_value = "bench-grpc")]
    pub topic: String,
    /// Number of queues in the topic
    #[arg(short, long, default_value_t = 8)]
    pub queues: u32,
}

/// Options of what is pulled.
#[derive(Clone, Debug, Args)]
pub struct PullShape {
    /// Maximum number of messages per request
    #[arg(short, long, default_value_t = 32)]
    pub max: u32,
    /// Number of messages to send first; 0 uses the existing messages
    #[arg(long, default_value_t = 200_000)]
    pub fill: u64,
    /// Consumer group name
    #[arg(
        long = "consumer-group",
        visible_alias = "group",
        default_value = "bench-consumer"
    )]
    pub group: String,
    /// Pull with an SQL92 filter of three terms that selects one message in four; not for pop
    #[arg(long)]
    pub sql: bool,
    /// Stop at the end of a queue instead of reading it again; not for pop
    #[arg(long)]
    pub once: bool,
}

impl PullShape {
    pub(crate) fn check_for_pop(&self) -> anyhow::Result<()> {
        anyhow::ensure!(!self.sql, "--sql applies only to pull");
        anyhow::ensure!(!self.once, "--once applies only to pull");
        Ok(())
    }
}

/// Options of `bench heartbeat`.
#[derive(Clone, Debug, Args)]
pub struct HeartbeatArgs {
    /// Address of the broker
    #[arg(default_value = "127.0.0.1:10911")]
    pub addr: String,
    /// The load.
    #[command(flatten)]
    pub load: LoadArgs,
}

/// Options of `bench route`.
#[derive(Clone, Debug, Args)]
pub struct RouteArgs {
    /// Address of the NameServer
    #[arg(default_value = "127.0.0.1:9876")]
    pub addr: String,
    /// The load.
    #[command(flatten)]
    pub load: LoadArgs,
    /// Topic name, or the name prefix if there are several topics
    #[arg(long, default_value = "bench")]
    pub topic: String,
    /// Number of topics to query
    #[arg(long, default_value_t = 1)]
    pub topics: usize,
    /// Number of queues per registered topic
    #[arg(short, long, default_value_t = 8)]
    pub queues: u32,
    /// First register a fake broker that hosts the topics
    #[arg(long)]
    pub register: bool,
}

/// Options of `bench latency`.
#[derive(Clone, Debug, Args)]
pub struct LatencyArgs {
    /// Address of the broker
    #[arg(default_value = "127.0.0.1:10911")]
    pub addr: String,
    /// Body size in bytes.
    #[arg(short, long, default_value_t = 1024, value_parser = bytes)]
    pub size: usize,
    /// Topic name
    #[arg(long, default_value = "bench-latency")]
    pub topic: String,
    /// Number of messages to measure
    #[arg(short = 'n', long, default_value_t = 1000)]
    pub count: u32,
    /// Pause between messages
    #[arg(long, default_value = "5ms", value_parser = duration)]
    pub gap: Duration,
    /// Consumer group name
    #[arg(
        long = "consumer-group",
        visible_alias = "group",
        default_value = "bench-consumer"
    )]
    pub group: String,
    /// Consume with pop instead of pull
    #[arg(long)]
    pub pop: bool,
    /// Process ID of the server, for CPU and memory usage
    #[arg(long)]
    pub pid: Option<u32>,
}

/// Options of `bench topics`.
#[derive(Clone, Debug, Args)]
pub struct TopicsArgs {
    /// Address of the broker
    #[arg(default_value = "127.0.0.1:10911")]
    pub addr: String,
    /// The load after the topics were created.
    #[command(flatten)]
    pub load: LoadArgs,
    /// Body size in bytes.
    #[arg(short, long, default_value_t = 1024, value_parser = bytes)]
    pub size: usize,
    /// Prefix of the topic names
    #[arg(long, default_value = "bench-many")]
    pub topic: String,
    /// Number of topics.
    #[arg(long, default_value_t = 10_000)]
    pub topics: usize,
    /// Number of queues per topic
    #[arg(short, long, default_value_t = 8)]
    pub queues: u32,
}

/// When the floor broker answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum FlushMode {
    /// Respond once the body is copied to memory
    Async,
    /// Respond once the body is on disk, with one fdatasync per batch of requests
    Sync,
}

/// Options of `bench floor`.
#[derive(Clone, Debug, Args)]
pub struct FloorArgs {
    /// Listen address, which is printed on the first line; port 0 selects a free port
    #[arg(long, default_value = "127.0.0.1:10921")]
    pub addr: String,
    /// When to respond to a send
    #[arg(long, value_enum, default_value_t = FlushMode::Async)]
    pub flush: FlushMode,
    /// File for sync flush; it is preallocated before listening and reused as a ring buffer
    #[arg(long, default_value = "bench-floor.log")]
    pub file: PathBuf,
    /// Size of the file or memory buffer in bytes
    #[arg(long, default_value_t = 256 * 1024 * 1024, value_parser = bytes)]
    pub area: usize,
    /// Body size in bytes of the prepared messages that are returned to pulls that do not wait
    #[arg(short, long, default_value_t = 1024, value_parser = bytes)]
    pub size: usize,
    /// Address of a replica; repeat it for each. A send then also waits for one replica
    #[arg(long = "replica", value_name = "ADDR")]
    pub replicas: Vec<String>,
    /// Run as a replica, which stores and acknowledges what a master sends
    #[arg(long, conflicts_with = "replicas")]
    pub follow: bool,
    /// Exit when standard input closes (used by `compare`)
    #[arg(long, hide = true)]
    pub until_stdin_ends: bool,
}

/// `10s`, `500ms`, `2m` or plain seconds.
fn duration(text: &str) -> Result<Duration, String> {
    let seconds = || Duration::try_from_secs_f64(text.parse().ok()?).ok();
    let duration = rmq_admin::text::units::duration(text).or_else(seconds);
    duration.ok_or_else(|| "expected a duration such as 500ms, 10s or 1m30s".to_owned())
}

fn bytes(text: &str) -> Result<usize, &'static str> {
    let size = rmq_admin::text::units::size(text).and_then(|it| it.try_into().ok());
    size.ok_or("expected a size such as 512, 4k or 1Mi")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_units() {
        assert_eq!(duration("10s"), Ok(Duration::from_secs(10)));
        assert_eq!(duration("1.5"), Ok(Duration::from_millis(1500)));
        assert_eq!(duration("250ms"), Ok(Duration::from_millis(250)));
        assert_eq!(duration("2m"), Ok(Duration::from_mins(2)));
        assert!(duration("5x").is_err() && duration("s").is_err() && duration("-1s").is_err());
    }
}
