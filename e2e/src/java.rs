//! The official Java server and tools, from Maven.
//!
//! **Invariant:** heaps are small, logs and home folders are inside the fixture's own folder, and
//! each role is a JVM of its own, so that a broker can be killed while its NameServer goes on.

mod release;

pub(crate) use release::Release;

use crate::cluster::project_root;
use crate::process::{End, Process};
use crate::server::Server;
use crate::{maven, ports};
use anyhow::Context as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const START: Duration = Duration::from_mins(2);
const CLUSTER: &str = "JavaCluster";
const BROKER: &str = "java-a";

/// For tests: small, and without the second compiler, which would cost more than it saves.
pub const SHORT_LIVED: &[&str] = &[
    "-Xms64m",
    "-Xmx768m",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    // Else a server spends seconds on a certificate for each of its ports.
    "-Dtls.server.mode=disabled",
];
/// For measurements: as a server is run.
pub const AS_A_SERVER: &[&str] = &["-server", "-Xms1g", "-Xmx1g", "-XX:+UseG1GC"];

/// Variables that a process gets, beside those of the runner.
pub(crate) type Environment = Vec<(&'static str, PathBuf)>;

/// The compiled Java project of `e2e/clients/java`.
#[derive(Clone, Debug)]
pub struct JavaTools {
    classpath: String,
    machine: &'static [&'static str],
    environment: Environment,
}

impl JavaTools {
    /// Compiles the project and asks Maven for its class path.
    pub fn prepare() -> anyhow::Result<Self> {
        Self::prepare_with(&[])
    }

    /// The same with the gateway, and with what a server needs to show what it can do.
    pub fn prepare_for_measurements() -> anyhow::Result<Self> {
        Ok(Self::prepare_with_proxy()?.for_servers())
    }

    /// As [`JavaTools::prepare`], with Java's proxy on the class path.
    pub fn prepare_with_proxy() -> anyhow::Result<Self> {
        Self::prepare_with(&["-Pgateway"])
    }

    pub(crate) fn with_environment(self, environment: Environment) -> Self {
        Self {
            environment,
            ..self
        }
    }

    /// The same tools in JVMs that are set as a server's is.
    pub(crate) fn for_servers(self) -> Self {
        let machine = AS_A_SERVER;
        Self { machine, ..self }
    }

    fn prepare_with(options: &[&str]) -> anyhow::Result<Self> {
        let project = project_root().join("e2e/clients/java");
        Ok(Self {
            classpath: maven::classpath(&project, options)?,
            machine: SHORT_LIVED,
            environment: Environment::new(),
        })
    }

    /// `java … Driver ARGUMENTS` with its home in `home`.
    pub(crate) fn driver(&self, home: &Path, log_name: &str, arguments: &[&str]) -> Command {
        self.program(home, log_name, "rmq.e2e.Driver", arguments)
    }

    /// `java … MAIN ARGUMENTS`: any of the official programs.
    pub fn program(&self, home: &Path, log_name: &str, main: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new("java");
        command
            .envs(self.environment.clone())
            .args(self.machine)
            .args(self.arguments(home, log_name, main))
            .args(arguments);
        command
    }

    /// What follows the options of the JVM in [`Self::program`].
    pub fn arguments(&self, home: &Path, log_name: &str, main: &str) -> [String; 6] {
        [
            format!("-Duser.home={}", home.display()),
            format!("-Drocketmq.home.dir={}", home.display()),
            format!("-Drmq.log.name={log_name}"),
            "-cp".to_owned(),
            self.classpath.clone(),
            main.to_owned(),
        ]
    }
}

/// A Java NameServer and broker, and a gateway if it is asked for.
#[derive(Debug)]
pub struct JavaServer {
    tools: JavaTools,
    folder: tempfile::TempDir,
    name_server: String,
    broker_address: String,
    gateway: Option<(Process, String)>,
    broker: Option<Process>,
    _name_server_process: Process,
}

impl JavaServer {
    /// Starts both on free ports, with small files, and waits until the broker is registered.
    pub fn start(tools: &JavaTools) -> anyhow::Result<Self> {
        Self::start_small(tools, &[])
    }

    /// As [`JavaServer::start`], with more lines of `broker.conf`.
    pub(crate) fn start_small(tools: &JavaTools, more: &[(&str, String)]) -> anyhow::Result<Self> {
        let small = [
            ("mappedFileSizeCommitLog", (64 << 20).to_string()),
            ("mappedFileSizeConsumeQueue", "600000".to_owned()),
        ];
        Self::start_with(tools, &[&small[..], &for_tests(), more].concat())
    }

    /// As [`JavaServer::start`], with these lines of `broker.conf`.
    pub fn start_with(tools: &JavaTools, settings: &[(&str, String)]) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir().context("no temporary folder")?;
        let (process, name_server) = start_name_server(tools, folder.path())?;
        let port = ports::free()?;
        let store = folder.path().join("store");
        let own = [
            ("brokerClusterName", CLUSTER.to_owned()),
            ("brokerName", BROKER.to_owned()),
            ("namesrvAddr", name_server.clone()),
        ];
        let settings = [&own, settings].concat();
        let conf = broker_conf(port, &store, &settings);
        std::fs::write(folder.path().join("broker.conf"), conf)?;
        let mut server = Self {
            tools: tools.clone(),
            folder,
            name_server,
            broker_address: format!("127.0.0.1:{port}"),
            gateway: None,
            broker: None,
            _name_server_process: process,
        };
        server.start_broker()?;
        Ok(server)
    }

    fn start_broker(&mut self) -> anyhow::Result<()> {
        let conf = self.folder.path().join("broker.conf");
        self.broker = Some(start_broker(&self.tools, self.folder.path(), &conf)?);
        Ok(())
    }

    /// NameServer address.
    pub fn name_servers(&self) -> &str {
        &self.name_server
    }

    /// Broker address.
    pub fn broker(&self) -> &str {
        &self.broker_address
    }

    /// Address of the gateway for 5.x clients, which is started when it is first asked for. The tools
    /// must be those for measurements.
    pub fn gateway(&mut self) -> anyhow::Result<String> {
        if let Some((_, address)) = &self.gateway {
            return Ok(address.clone());
        }
        let folder = self.folder.path();
        let (process, address) = start_gateway(&self.tools, folder, &self.name_server, CLUSTER)?;
        self.gateway = Some((process, address.clone()));
        Ok(address)
    }

    /// Starts a gateway of ours in the place of Java's.
    pub(crate) fn start_our_gateway(&mut self) -> anyhow::Result<()> {
        let proxy = Server::proxy(self.folder.path(), &self.name_server, &[])?;
        self.gateway = Some((proxy.process, proxy.address));
        Ok(())
    }

    /// Where clients of gRPC connect; empty until a gateway was started.
    pub(crate) fn gateway_address(&self) -> &str {
        self.gateway.as_ref().map_or("", |(_, address)| address)
    }

    /// The cluster's name.
    pub fn cluster(&self) -> &'static str {
        CLUSTER
    }

    /// Ends the broker and starts it again on the same data.
    pub fn restart_broker(&mut self, how: End) -> anyhow::Result<()> {
        if let Some(mut broker) = self.broker.take() {
            broker.end(how)?;
        }
        self.start_broker()
    }
}

/// Starts a Java NameServer on a free port; answers it and its address.
pub fn start_name_server(tools: &JavaTools, folder: &Path) -> anyhow::Result<(Process, String)> {
    let port = ports::free()?;
    let process = start_name_server_on(tools, folder, port)?;
    Ok((process, format!("127.0.0.1:{port}")))
}

/// Starts a Java NameServer on this port.
pub(crate) fn start_name_server_on(
    tools: &JavaTools,
    folder: &Path,
    port: u16,
) -> anyhow::Result<Process> {
    let conf = folder.join("namesrv.conf");
    let text = format!(
        "rocketmqHome={home}\nlistenPort={port}\nkvConfigPath={home}/kv.json\nconfigStorePath={home}/namesrv.properties\n",
        home = folder.display()
    );
    std::fs::write(&conf, text)?;
    let command = tools.driver(folder, "namesrv", &["namesrv", "--conf", path_text(&conf)?]);
    let mut process = Process::start("Java NameServer", command, &folder.join("namesrv.err"))?;
    process.wait_for_line(START, "ready line", ready)?;
    Ok(process.disposable())
}

/// Starts a Java broker from a `broker.conf` and waits until it is registered.
pub(crate) fn start_broker(
    tools: &JavaTools,
    folder: &Path,
    conf: &Path,
) -> anyhow::Result<Process> {
    let command = tools.driver(folder, "broker", &["broker", "--conf", path_text(conf)?]);
    let mut process = Process::start("Java broker", command, &folder.join("java-broker.err"))?;
    process.wait_for_line(START, "ready line", ready)?;
    Ok(process.disposable())
}

/// Starts a Java gateway before the brokers of a NameServer; answers it and its address.
pub fn start_gateway(
    tools: &JavaTools,
    folder: &Path,
    name_server: &str,
    cluster: &str,
) -> anyhow::Result<(Process, String)> {
    let conf = folder.join("rmq-proxy.json");
    let (port, remoting_port) = (ports::free()?, ports::free()?);
    let settings = serde_json::json!({
        "rocketMQClusterName": cluster,
        "namesrvAddr": name_server,
        "grpcServerPort": port,
        "remotingListenPort": remoting_port,
    });
    std::fs::write(&conf, settings.to_string())?;
    let main = "org.apache.rocketmq.proxy.ProxyStartup";
    let mut command = tools.program(folder, "proxy", main, &["-pc", path_text(&conf)?]);
    // gRPC clients use TLS by default. This variable overrides the command line.
    command.env("_JAVA_OPTIONS", "-Dtls.server.mode=permissive");
    let mut process = Process::start("Java gateway", command, &folder.join("proxy.err"))?;
    process.wait_for_line(START, "ready line", |line| {
        line.ends_with("startup successfully").then_some(())
    })?;
    Ok((process, format!("127.0.0.1:{port}")))
}

fn ready(line: &str) -> Option<()> {
    line.starts_with("READY ").then_some(())
}

/// Lines of `broker.conf` for a Java broker that shares a small computer; not for measurements.
pub(crate) fn for_tests() -> [(&'static str, String); 4] {
    [
        ("recallMessageEnable", "true".to_owned()),
        // Each time it compares its timer wheel of 37 MiB, byte by byte.
        ("timerFlushIntervalMs", "60000".to_owned()),
        // A thread spins through the first of these intervals.
        ("transactionMetricFlushInterval", "200".to_owned()),
        ("osPageCacheBusyTimeOutMills", "10000".to_owned()),
    ]
}

/// Lines of `broker.conf` without which a Java broker has no light queues and no lite topics.
/// They also move all its offsets to another file.
pub(crate) fn light_queues() -> [(&'static str, String); 2] {
    LIGHT_QUEUES.map(|(key, value)| (key, value.to_owned()))
}

/// The keys of [`light_queues`], for constant tables.
pub(crate) const LIGHT_QUEUES: [(&str, &str); 2] =
    [("enableLmq", "true"), ("enableMultiDispatch", "true")];

/// A `broker.conf` that the Java broker and ours both read.
pub fn broker_conf(port: u16, store: &Path, settings: &[(&str, String)]) -> String {
    let store = store.display();
    let mut text = format!(
        "brokerId=0\nbrokerIP1=127.0.0.1\nlistenPort={port}\nhaListenPort={ha}\n\
         storePathRootDir={store}\nstorePathCommitLog={store}/commitlog\n\
         brokerRole=ASYNC_MASTER\nflushDiskType=ASYNC_FLUSH\n",
        ha = port.saturating_add(1)
    );
    // On a busy computer a client would rather wait than be told that the broker is busy.
    text.push_str("waitTimeMillsInSendQueue=5000\n");
    text.push_str("enablePropertyFilter=true\n");
    text + &lines(settings)
}

/// Keys as the lines of a properties file.
pub fn lines(keys: &[(&str, String)]) -> String {
    let lines = keys.iter().map(|(key, value)| format!("{key}={value}\n"));
    lines.collect::<Vec<_>>().concat()
}

pub fn path_text(path: &Path) -> anyhow::Result<&str> {
    path.to_str()
        .with_context(|| format!("a path that is no text: {}", path.display()))
}
