//! Our broker beside Kafka, NATS JetStream and the floor broker.
//!
//! **Invariant:** Kafka and NATS keep one copy and acknowledge it from the page cache, as our broker does. Their
//! load comes from their official clients, in `e2e/peers/kafka` and `e2e/peers/nats`. Each row has new servers.

use crate::alone::{Alone, Side, Usage};
use crate::results::{FLOOR, Figure, KAFKA, NATS, OURS, Row};
use crate::turns::{CACHED_MESSAGES, Report, ServerUse, Window, bench, fill, take_turns};
use crate::{Options, jit};
use anyhow::Context as _;
use rmq_e2e::cluster::{program, project_root};
use rmq_e2e::java::{AS_A_SERVER, SHORT_LIVED};
use rmq_e2e::process::{Process, output};
use rmq_e2e::{maven, ports};
use rmq_net::ClientSecurity;
use std::io::{PipeWriter, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

pub(crate) const NAMES: [&str; 3] = [SINGLE, BATCHES, READS];
const SINGLE: &str = "peers: single messages of 1 KiB";
const BATCHES: &str = "peers: batches of 16 × 1 KiB";
const READS: &str = "peers: cached reads of 32 × 1 KiB";

/// One client with its default batching or fetch size, which puts far more messages into a request.
const KAFKA_BULK: &str = "Kafka, bulk";
const NATS_SERVER: &str = "github.com/nats-io/nats-server/v2@v2.15.3";
const START: Duration = Duration::from_mins(1);

pub(crate) fn floor(name: &str, options: &Options) -> anyhow::Result<Row> {
    let ours = Alone::start(Side::Ours)?;
    let address = format!("127.0.0.1:{}", ports::free()?);
    let mut command = Command::new(program()?);
    command.args(["bench", "floor", "--addr", &address]);
    let floor = Server::start(FLOOR, command, address, ours.folder())?;
    let series = take_turns(&[OURS, FLOOR], options, |name| {
        let address = if name == OURS {
            &ours.address
        } else {
            &floor.address
        };
        Ok(bench(address, "send", options.window())?.figures())
    })?;
    let mut row = Row::new(name, series);
    let goals = [
        Figure::MessagesPerSecond.goal(0.8),
        Figure::CpuMicrosPerMessage.goal(1.5),
    ];
    row.compare(OURS, FLOOR, &goals);
    Ok(row)
}

pub(crate) fn measure(name: &str, options: &Options) -> anyhow::Result<Row> {
    let (our_load, load, bulk_load) = match name {
        SINGLE => ("send", "single", None),
        BATCHES => ("send -b16", "batch", Some("bulk-send")),
        _ => ("pull -c8 --fill=0", "read", Some("bulk-read")),
    };
    let ours = Alone::start_with(Side::Ours, &[], ClientSecurity::default())?;
    let folder = ours.folder();
    if name == READS {
        fill(&ours.address, "", CACHED_MESSAGES)?;
    }
    let (nats, nats_client) = start_nats(folder).context(NATS)?;
    let kafka = start_kafka(folder).context(KAFKA)?;
    // The client's JVM has no optimizing compiler, which would compete with the server's for a minute.
    let client = || kafka_class(SHORT_LIVED, "rmq.e2e.KafkaLoad");
    Generator::start(KAFKA, &kafka, at_low_priority(&client()?), load)?
        .warm_up(options.jvm_warmup)?;
    let mut generators = vec![Generator::start(KAFKA, &kafka, client()?, load)?];
    if let Some(load) = bulk_load {
        generators.push(Generator::start(KAFKA_BULK, &kafka, client()?, load)?);
    }
    let mut notes = Vec::new();
    for generator in &mut generators {
        notes.extend(generator.warm_up(options.jvm_warmup / 4)?);
    }
    generators.push(Generator::start(NATS, &nats, nats_client, load)?);
    let mut names = vec![OURS];
    names.extend(generators.iter().map(|it| it.name));
    let series = take_turns(&names, options, |name| {
        let report = match generators.iter_mut().find(|it| it.name == name) {
            Some(generator) => generator.measure(options.window())?,
            None => bench(&ours.address, our_load, options.window())?,
        };
        Ok(report.figures())
    })?;
    let mut row = Row::new(name, series);
    row.notes = notes;
    for peer in &generators {
        let limit = match peer.name {
            KAFKA_BULK if name == BATCHES => None,
            KAFKA if name == BATCHES => Some(0.5),
            _ => Some(1.0),
        };
        let goal = limit.map(|limit| Figure::CpuMicrosPerMessage.goal(limit));
        row.compare(OURS, peer.name, goal.as_slice());
    }
    Ok(row)
}

struct Server {
    process: Process,
    address: String,
}

impl Server {
    fn start(name: &str, command: Command, address: String, folder: &Path) -> anyhow::Result<Self> {
        let process =
            Process::start(name, command, &folder.join(format!("{name}.err")))?.disposable();
        rmq_e2e::until(START, "a server that listens", || {
            Usage::of(process.pid())?;
            Ok(TcpStream::connect(&address).is_ok())
        })
        .with_context(|| format!("its log: {}", process.log_tail()))?;
        Ok(Self { process, address })
    }
}

/// At normal priority, the threads of 64 producers leave the server's compiler almost no CPU.
fn at_low_priority(command: &Command) -> Command {
    let mut nice = Command::new("nice");
    nice.arg("-n19")
        .arg(command.get_program())
        .args(command.get_args());
    nice
}

pub(crate) fn kafka_class(jvm_options: &[&str], main: &str) -> anyhow::Result<Command> {
    let classpath = maven::classpath(&project_root().join("e2e/peers/kafka"), &["-Pserver"])?;
    let mut command = Command::new("java");
    command
        .args(jvm_options)
        .arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=warn");
    command.args(["-cp", &classpath, main]);
    Ok(command)
}

pub(crate) fn format_kafka(conf: &Path) -> anyhow::Result<()> {
    let mut storage = kafka_class(SHORT_LIVED, "kafka.tools.StorageTool")?;
    storage.args(["format", "-t", "ComparedWithRocketMQ0A", "-c"]);
    output(storage.arg(conf)).map(drop)
}

/// A single KRaft node that is both broker and controller.
fn start_kafka(folder: &Path) -> anyhow::Result<Server> {
    let address = format!("127.0.0.1:{}", ports::free()?);
    let controller = format!("127.0.0.1:{}", ports::free()?);
    let conf = folder.join("kafka.properties");
    let settings = format!(
        "process.roles=broker,controller\nnode.id=1\nlog.dirs={}\n\
         listeners=PLAINTEXT://{address},CONTROLLER://{controller}\n\
         controller.listener.names=CONTROLLER\ncontroller.quorum.voters=1@{controller}\n",
        folder.join("kafka").display()
    );
    std::fs::write(&conf, settings)?;
    format_kafka(&conf)?;
    let mut command = kafka_class(&[AS_A_SERVER, jit::STEADY].concat(), "kafka.Kafka")?;
    command.arg(&conf);
    Server::start(KAFKA, command, address, folder)
}

/// Builds the server and one of the load generators, and returns their folder.
pub(crate) fn nats_binaries(generator: &str) -> anyhow::Result<PathBuf> {
    let module = project_root().join("e2e/peers/nats");
    let binaries = module.join("target");
    for package in [NATS_SERVER, generator] {
        let mut go = Command::new("go");
        output(
            go.args(["install", package])
                .env("GOBIN", &binaries)
                .current_dir(&module),
        )?;
    }
    Ok(binaries)
}

/// Returns the server and the command of its load generator.
fn start_nats(folder: &Path) -> anyhow::Result<(Server, Command)> {
    let binaries = nats_binaries(".")?;
    let port = ports::free()?.to_string();
    let mut command = Command::new(binaries.join("nats-server"));
    command.args(["--jetstream", "--addr", "127.0.0.1", "--port", &port]);
    command.arg("--store_dir").arg(folder.join("nats"));
    let server = Server::start(NATS, command, format!("127.0.0.1:{port}"), folder)?;
    Ok((server, Command::new(binaries.join("nats"))))
}

/// A client that stays up between runs, so that it is as warm as its server. For each line of input it runs
/// its load for that many milliseconds, and prints a [`Report`].
struct Generator<'a> {
    name: &'static str,
    server: &'a Server,
    process: Process,
    input: PipeWriter,
}

impl<'a> Generator<'a> {
    fn start(
        name: &'static str,
        server: &'a Server,
        mut client: Command,
        load: &str,
    ) -> anyhow::Result<Self> {
        client
            .arg(&server.address)
            .arg(load)
            .arg(CACHED_MESSAGES.to_string());
        let (reader, input) = std::io::pipe()?;
        let log = server.process.log().with_extension(load);
        let mut process =
            Process::start_with_input(name, client, &log, reader.into())?.disposable();
        process.wait_for_line(START, "ready line", |line| (line == "ready").then_some(()))?;
        Ok(Self {
            name,
            server,
            process,
            input,
        })
    }

    fn warm_up(&mut self, limit: Duration) -> anyhow::Result<Option<String>> {
        let pid = self.server.process.pid();
        jit::warm_up(self.name, limit, |time| self.run(time).map(|_| pid))
    }

    fn run(&mut self, time: Duration) -> anyhow::Result<Report> {
        writeln!(self.input, "{}", time.as_millis())?;
        self.process.wait_for_line(time + START, "report", |line| {
            serde_json::from_str(line).ok()
        })
    }

    fn measure(&mut self, window: Window) -> anyhow::Result<Report> {
        self.run(window.warmup)?;
        let pid = self.server.process.pid();
        // A server that has run for hours no longer compiles.
        let cpu_seconds = || anyhow::Ok(Usage::of(pid)?.cpu_seconds - jit::cpu_seconds(pid)?);
        let before = cpu_seconds()?;
        let mut report = self.run(window.duration)?;
        report.server = Some(ServerUse {
            pid,
            cpu_micros_per_message: (cpu_seconds()? - before) * 1e6 / report.messages,
            rss_mib: Usage::of(pid)?.resident_mib,
        });
        Ok(report)
    }
}
