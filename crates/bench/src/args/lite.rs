//! The command line of `rocketmq bench lite`.

use clap::{Args, ValueEnum, value_parser};

use super::LoadArgs;

/// What `bench lite` measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LitePart {
    /// Send to the lite topics in a scattered order
    Send,
    /// Send --each messages to every lite topic, then stop
    Fill,
    /// Subscribe, then pop and acknowledge the existing messages, without a warm-up
    Receive,
}

/// Options of `bench lite`.
#[derive(Clone, Debug, Args)]
pub struct LiteArgs {
    /// Address of the broker
    #[arg(default_value = "127.0.0.1:10911")]
    pub addr: String,
    /// The load.
    #[command(flatten)]
    pub load: LoadArgs,
    /// What to measure
    #[arg(long, value_enum, default_value_t = LitePart::Send)]
    pub part: LitePart,
    /// Number of lite topics
    #[arg(short = 'n', long, default_value_t = 100_000, value_parser = value_parser!(u32).range(1..=100_000_000))]
    pub lite_topics: u32,
    /// Name of the parent topic
    #[arg(long, default_value = "bench-lite")]
    pub topic: String,
    /// Number of queues in the parent topic
    #[arg(short, long, default_value_t = 8, value_parser = value_parser!(u32).range(1..))]
    pub queues: u32,
    /// Body size in bytes
    #[arg(short, long, default_value_t = 1024)]
    pub size: usize,
    /// Number of messages that a fill sends to each lite topic
    #[arg(long, default_value_t = 1)]
    pub each: u32,
    /// Consumer group name
    #[arg(
        long = "consumer-group",
        visible_alias = "group",
        default_value = "bench-lite-consumer"
    )]
    pub group: String,
    /// Number of lite topics that each client subscribes to
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u32).range(1..=2000))]
    pub per_client: u32,
    /// Maximum number of messages per pop
    #[arg(short, long, default_value_t = 32, value_parser = value_parser!(u32).range(1..=32))]
    pub max: u32,
}
