//! The programs that try credentials with one official client each.
//!
//! Each argument of a probe is an attempt: `NAME,ADDRESS,tls|plain,USER,PASSWORD`. The name is that
//! of a topic and a group, and an empty user means no credentials. For each step of an attempt the
//! probe prints `RESULT NAME STEP ok`, or the client's error in the place of `ok`.
//!
//! **Invariant:** a probe does not know which attempts should fail.

use crate::cluster::project_root;
use crate::java::SHORT_LIVED;
use crate::maven;
use crate::process::output;
use crate::suite::clients;
use std::path::Path;
use std::process::Command;

/// Where a client connects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Port {
    NameServer,
    ProxyRemoting,
    Grpc,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Probe {
    Java5,
    JavaGrpc,
    Java4,
    Spring,
    Mqadmin,
    GoRemoting,
    GoGrpc,
    Python,
    Node,
    Rust,
}

impl Probe {
    pub(super) fn ports(self) -> &'static [Port] {
        match self {
            Self::Java5 => &[Port::NameServer, Port::ProxyRemoting],
            Self::Java4 | Self::Spring | Self::Mqadmin | Self::GoRemoting => &[Port::NameServer],
            Self::JavaGrpc | Self::GoGrpc | Self::Python | Self::Node | Self::Rust => &[Port::Grpc],
        }
    }

    /// Go's remoting client 2.1.2 has no setting for it.
    pub(super) fn speaks_tls(self) -> bool {
        self != Self::GoRemoting
    }

    /// Builds the probe. It will write into `home`, and trust `ca` if its client verifies servers.
    pub(super) fn command(self, home: &Path, ca: &Path) -> anyhow::Result<Command> {
        let project = |name: &str| project_root().join("e2e/clients").join(name);
        let jars = |name| maven::classpath(&project(name), &[]);
        let java = |classpath: String, main: &str| {
            let mut command = Command::new("java");
            command
                .args(SHORT_LIVED)
                .arg(format!("-Duser.home={}", home.display()))
                .args([
                    "-Dtls.test.mode.enable=false",
                    "-Dtls.client.authServer=true",
                ])
                .arg(format!("-Dtls.client.trustCertPath={}", ca.display()))
                .args(["-cp", &classpath, &format!("rmq.e2e.{main}")]);
            command
        };
        let go = |module| -> anyhow::Result<Command> {
            output(
                Command::new("go")
                    .args(["vet", "./security"])
                    .current_dir(project(module)),
            )?;
            let binary = home.join("probe");
            output(
                Command::new("go")
                    .args(["build", "-o"])
                    .arg(&binary)
                    .arg("./security")
                    .current_dir(project(module)),
            )?;
            let mut command = Command::new(binary);
            command.env("rocketmq.client.logRoot", home);
            Ok(command)
        };
        let mut command = match self {
            Self::Java5 => java(jars("java")?, "security.RemotingProbe"),
            Self::Java4 => {
                jars("java")?;
                let classes = project("java/target/test-classes");
                java(
                    format!("{}:{}", classes.display(), jars("java-4")?),
                    "security.RemotingProbe",
                )
            }
            Self::Spring => java(jars("java")?, "security.SpringProbe"),
            Self::Mqadmin => java(jars("java")?, "security.MqAdminProbe"),
            Self::JavaGrpc => java(jars("java-grpc")?, "grpc.SecurityProbe"),
            Self::GoRemoting => go("go")?,
            Self::GoGrpc => go("go-grpc")?,
            Self::Python => clients::python_command("security.py")?,
            Self::Node => clients::node_command("security.js")?,
            Self::Rust => clients::rust_command("security")?,
        };
        command
            .env("GRPC_DEFAULT_SSL_ROOTS_FILE_PATH", ca)
            .env("SSL_CERT_FILE", ca);
        Ok(command)
    }
}
