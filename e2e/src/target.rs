//! What a suite runs against: our cluster, or the Java server as the judge of the suite itself.
//!
//! **Invariant:** a suite sees only addresses and the two restart commands; it cannot tell which
//! one it has, but for the name in `E2E_AGAINST`.

use crate::cluster::Cluster;
use crate::java::{JavaServer, JavaTools, light_queues};
use crate::process::End;

/// Which server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Against {
    /// `rocketmq up examples/quickstart.yaml`.
    Ours,
    /// The Java NameServer and broker from Maven, with our gateway before them.
    Java,
    /// The same with Java's own proxy.
    JavaProxy,
}

impl Against {
    /// Its name as the suites see it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ours => "ours",
            Self::Java | Self::JavaProxy => "java",
        }
    }
}

/// A running server.
#[derive(Debug)]
pub enum Target {
    /// Ours.
    Ours(Box<Cluster>),
    /// The Java one.
    Java(Box<JavaServer>),
}

impl Target {
    /// Starts one.
    pub fn start(against: Against) -> anyhow::Result<Self> {
        Ok(match against {
            Against::Ours => Self::Ours(Box::new(Cluster::up()?)),
            Against::Java => {
                let mut java = JavaServer::start_small(&JavaTools::prepare()?, &light_queues())?;
                java.start_our_gateway()?;
                Self::Java(Box::new(java))
            }
            Against::JavaProxy => Self::all_java(&[])?,
        })
    }

    /// Starts Java's NameServer, its broker with more lines of `broker.conf`, and its proxy.
    pub(crate) fn all_java(settings: &[(&str, String)]) -> anyhow::Result<Self> {
        let settings = [&light_queues(), settings].concat();
        let mut java = JavaServer::start_small(&JavaTools::prepare_with_proxy()?, &settings)?;
        java.gateway()?;
        Ok(Self::Java(Box::new(java)))
    }

    /// What the suites get in their environment.
    pub fn environment(&self) -> Vec<(&'static str, String)> {
        let (name_servers, broker, gateway, cluster, against) = match self {
            Self::Ours(ours) => (
                ours.name_servers(),
                ours.broker().to_owned(),
                ours.gateway().to_owned(),
                ours.report().cluster.clone(),
                Against::Ours,
            ),
            Self::Java(java) => (
                java.name_servers().to_owned(),
                java.broker().to_owned(),
                java.gateway_address().to_owned(),
                java.cluster().to_owned(),
                Against::Java,
            ),
        };
        vec![
            ("NAMESRV_ADDR", name_servers),
            ("BROKER_ADDR", broker),
            ("GATEWAY_4X_ADDR", one_below(&gateway)),
            ("GRPC_ADDR", gateway),
            ("CLUSTER_NAME", cluster),
            ("E2E_AGAINST", against.name().to_owned()),
        ]
    }

    /// Ends the broker and starts it again on the same data.
    pub fn restart_broker(&mut self, how: End) -> anyhow::Result<()> {
        match self {
            Self::Ours(ours) => ours.restart_broker(how),
            Self::Java(java) => java.restart_broker(how),
        }
    }

    /// The last lines of the server's log, for a failure's report.
    pub fn log_tail(&self) -> String {
        match self {
            Self::Ours(ours) => ours.log_tail(),
            Self::Java(_) => String::new(),
        }
    }
}

/// Where a gateway serves clients of the 4.x protocol: one port below that of gRPC.
pub(crate) fn one_below(gateway: &str) -> String {
    let address = gateway.parse::<std::net::SocketAddr>().ok();
    let below = address.map(|it| std::net::SocketAddr::new(it.ip(), it.port() - 1));
    below.map_or_else(String::new, |it| it.to_string())
}
