//! The one binary: every role of the system, and every tool, is a sub-command.
//!
//! **Invariant:** a failure is one line on standard error that begins with `error: `, and a
//! non-zero exit code: 1 for a failure, 2 for wrong arguments. Several problems of a configuration
//! follow that line, indented. What a sub-command does stands in the file of its name; here they are
//! only named.
#![forbid(unsafe_code)]

mod admin;
mod archive;
mod bench;
mod broker;
mod completions;
mod console;
mod context;
mod controller;
mod crd;
mod health;
mod help;
mod input;
mod kubeconfig;
mod kubectl;
mod migrate;
mod mistyped;
mod namesrv;
mod observe;
mod operator;
mod proxy;
mod role;
mod runtime;
mod say;
mod security;
mod text_table;
mod up;

use clap::{Parser, Subcommand};
use rmq_allocator as _;
use rmq_types::build;
use say::say;
use std::process::ExitCode;
use std::sync::LazyLock;

/// What `--version` prints after the name.
static VERSION_LINE: LazyLock<String> =
    LazyLock::new(|| build::describe(build::VERSION, build::commit()));

/// RocketMQ servers, Kubernetes operator and tools in one binary
#[derive(Debug, Parser)]
#[command(name = "rocketmq", version = VERSION_LINE.as_str(), about, propagate_version = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

// A parser of their own, because building that of all the tools would cost each server megabytes.
#[derive(Debug, Parser)]
enum Server {
    /// Run a whole cluster on this host from a RocketMQCluster manifest
    Up(up::UpArgs),
    /// Run a NameServer
    Namesrv(namesrv::NamesrvArgs),
    /// Run a broker
    Broker(broker::BrokerArgs),
    /// Run a controller, a member of the quorum that elects broker masters
    Controller(controller::ControllerArgs),
    /// Run a proxy for gRPC (5.x) and remoting clients
    Proxy(proxy::ProxyArgs),
    /// Run the web console for a cluster
    Console(Box<console::ConsoleArgs>),
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(flatten)]
    Server(Box<Server>),
    /// Run the Kubernetes operator
    Operator(operator::OperatorArgs),
    /// Inspect and manage a running cluster: topics, consumer groups and messages
    Admin(admin::AdminArgs),
    /// Name clusters with their addresses, TLS and credentials, and switch between them
    #[command(subcommand)]
    Context(context::ContextVerb),
    /// List, verify, restore and replay the archive of a cluster in object storage
    Archive(Box<archive::ArchiveArgs>),
    /// Move a Java cluster here: check it, print its manifests, cut over or convert a store
    Migrate(Box<migrate::MigrateArgs>),
    /// Benchmark a broker, proxy or NameServer
    Bench(bench::BenchArgs),
    /// Check a server's health endpoint, for images without curl
    Health(health::HealthArgs),
    /// Check manifests without a cluster, as in CI
    Check(up::check::CheckArgs),
    /// Print the CustomResourceDefinitions for kubectl apply
    Crd(crd::CrdArgs),
    /// List the options for the connection, TLS and credentials that many commands share
    Options,
    /// Print a shell completion script
    Completions(completions::CompletionsArgs),
}

fn main() -> ExitCode {
    rmq_broker::use_built_in_name_services();
    // A kernel may hand out huge pages, and whoever first touches one waits milliseconds until it is
    // zeroed: an io thread among them. A kernel without them has nothing to refuse.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    // Only the builds of the image and the release archives name it, so a commit alone rebuilds nothing else.
    if let Some(commit) = option_env!("ROCKETMQ_COMMIT").filter(|commit| !commit.is_empty()) {
        build::set_commit(commit);
    }
    if kubectl::is_meant() {
        return kubectl::main();
    }
    rmq_net::dial::configure_from_environment();
    completions::answer_if_asked();
    let arguments = role::java_options::translate(std::env::args_os().collect());
    let command = match Server::try_parse_from(&arguments) {
        Ok(server) => Command::Server(Box::new(server)),
        Err(_) => help::parse::<Cli>("rocketmq", &arguments).command,
    };
    let result = match command {
        Command::Server(server) => match *server {
            Server::Up(args) => up::run(&args),
            Server::Namesrv(args) => namesrv::run(&args),
            Server::Broker(args) => broker::run(&args),
            Server::Controller(args) => controller::run(&args),
            Server::Proxy(args) => proxy::run(&args),
            Server::Console(args) => console::run(&args),
        },
        Command::Operator(args) => operator::run(args),
        Command::Admin(args) => admin::run(args),
        Command::Context(verb) => context::run(&verb),
        Command::Archive(args) => archive::run(&args),
        Command::Migrate(args) => migrate::run(&args),
        Command::Bench(args) => bench::run(args),
        Command::Health(args) => health::run(&args),
        Command::Check(args) => up::check::run(&args),
        Command::Crd(args) => crd::run(&args),
        Command::Options => help::print_options(),
        Command::Completions(args) => completions::run(&args),
    };
    let failure = result.err().map(|error| failure_text(&error));
    observe::finish_log(failure.as_deref());
    failure.map_or(ExitCode::SUCCESS, |_| ExitCode::FAILURE)
}

/// The error, after the warnings about the configuration if that is what failed.
fn failure_text(error: &anyhow::Error) -> String {
    let Some(found) = error.downcast_ref::<rmq_config::Problems>() else {
        let line = one_line(error);
        return match mistyped::note(&line) {
            Some(note) => format!("error: {line}; {note}"),
            None => format!("error: {line}"),
        };
    };
    let mut lines: Vec<_> = found
        .warnings
        .iter()
        .map(|it| format!("warning: {it}"))
        .collect();
    lines.push(format!("error: {found}"));
    lines.join("\n")
}

/// Keeps anybody from judging the speed of an unoptimised build.
fn note_debug_build() {
    if cfg!(debug_assertions) {
        say!(
            "note: this unoptimised build is for trying; for real use, run `cargo install --locked --path crates/cli`"
        );
    }
}

/// The chain in one line, causes after their effects. A cause whose text stands there already is
/// left out: the texts of many errors end with their cause's.
fn one_line(error: &anyhow::Error) -> String {
    let mut line = String::new();
    for cause in error.chain() {
        let text = cause.to_string().replace('\n', " ");
        if line.contains(&text) {
            continue;
        }
        if !line.is_empty() {
            line.push_str(": ");
        }
        line.push_str(&text);
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use anyhow::anyhow;

    #[derive(Debug)]
    struct Telling(std::io::Error);

    impl std::fmt::Display for Telling {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            write!(f, "cannot read a.conf: {}", self.0)
        }
    }

    impl std::error::Error for Telling {
        fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
            Some(&self.0)
        }
    }

    #[test]
    fn every_cause_is_told_once_and_after_its_effect() {
        let error = anyhow!("no such file").context("a.conf").context("broker");
        assert_eq!(one_line(&error), "broker: a.conf: no such file");
    }

    #[test]
    fn a_cause_that_an_effect_tells_itself_is_not_repeated() {
        let telling = Telling(std::io::Error::other("no such file"));
        assert_eq!(
            one_line(&anyhow!(telling).context("broker")),
            "broker: cannot read a.conf: no such file"
        );
        let taken = std::io::Error::other(std::io::Error::other("Address already in use"));
        assert_eq!(one_line(&anyhow!(taken)), "Address already in use");
    }

    #[test]
    fn texts_of_several_lines_become_one_line_before_they_are_compared() {
        let error = anyhow!("line 1\nline 2").context("it said line 1 line 2");
        assert_eq!(one_line(&error), "it said line 1 line 2");
        assert_eq!(one_line(&anyhow!("a\nb")), "a b");
    }
}
