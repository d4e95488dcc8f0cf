//! What tests need on this computer beside Rust: a JDK, Maven, Go, Python, and for Kubernetes docker.
//!
//! **Invariant:** installs only on Debian as root, only what is missing, and through the system's
//! own package manager; otherwise says what is missing and how to get it.

use super::row::Depth;
use crate::workspace::{root, say};
use anyhow::Context as _;
use std::path::Path;
use std::process::{Command, Stdio};

/// What a suite needs beside Rust.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    /// A JDK and Maven.
    Java,
    Go,
    /// A Go that builds the gRPC client. With an older one, the suite is left out.
    NewGo,
    /// Python and Node.js.
    Scripts,
    Openssl,
    /// Node.js and Chromium.
    Browser,
    /// Networks of its own. Without root, the suite skips its tests and says so.
    Network,
    /// A cross compiler and an emulator, but not Rust's target.
    Arm64,
    /// Docker and its daemon. Without root, the suite uses a running daemon, or skips its tests and says so.
    Docker,
    /// What starts a Kubernetes.
    Cluster,
    /// The same, and what copies images.
    Registry,
}

struct Tool {
    what: &'static str,
    program: &'static str,
    arguments: &'static [&'static str],
    debian_package: &'static str,
}

const JDK: Tool = Tool {
    what: "a JDK of version 17 or later",
    program: "javac",
    arguments: &["--release", "17", "-version"],
    debian_package: "default-jdk-headless",
};
const MAVEN: Tool = Tool {
    what: "Maven 3.6 or later",
    program: "mvn",
    arguments: &["-version"],
    debian_package: "maven",
};
const GO: Tool = Tool {
    what: "Go 1.19 or later",
    program: "go",
    arguments: &["version"],
    debian_package: "golang-go",
};

const PYTHON: Tool = Tool {
    what: "Python 3 with venv",
    program: "python3",
    arguments: &["-c", "import ensurepip, venv"],
    debian_package: "python3-venv",
};
const NODE: Tool = Tool {
    what: "Node 18 or later",
    program: "node",
    arguments: &["--version"],
    debian_package: "nodejs",
};
const NPM: Tool = Tool {
    what: "npm",
    program: "npm",
    arguments: &["--version"],
    debian_package: "npm",
};
const CHROMIUM: Tool = Tool {
    what: "Chromium, or the path of a compatible browser in E2E_CHROMIUM",
    program: "chromium",
    arguments: &["--version"],
    debian_package: "chromium",
};
const OPENSSL: Tool = Tool {
    what: "the openssl command",
    program: "openssl",
    arguments: &["version"],
    debian_package: "openssl",
};
const DOCKER: Tool = Tool {
    what: "docker",
    program: "docker",
    arguments: &["--version"],
    debian_package: "docker.io",
};
const DOCKERD: Tool = Tool {
    what: "docker's daemon",
    program: "dockerd",
    arguments: &["--version"],
    debian_package: "docker.io",
};
const MMDEBSTRAP: Tool = Tool {
    what: "mmdebstrap, which makes the node's Debian",
    program: "mmdebstrap",
    arguments: &["--version"],
    debian_package: "mmdebstrap",
};
const FAKETIME: Tool = Tool {
    what: "faketime, which turns the clocks of pods",
    program: "faketime",
    arguments: &["-f", "+0", "true"],
    debian_package: "faketime",
};
const SKOPEO: Tool = Tool {
    what: "skopeo",
    program: "skopeo",
    arguments: &["--version"],
    debian_package: "skopeo",
};
const ARM64_COMPILER: Tool = Tool {
    what: "a C compiler and a C library for arm64",
    program: "aarch64-linux-gnu-gcc",
    arguments: &["--version"],
    debian_package: "crossbuild-essential-arm64",
};
const QEMU: Tool = Tool {
    what: "QEMU's emulator of arm64 processes",
    program: "qemu-aarch64",
    arguments: &["--version"],
    debian_package: "qemu-user",
};

const IP: Tool = Tool {
    what: "iproute2",
    program: "ip",
    arguments: &["-V"],
    debian_package: "iproute2",
};
const NFT: Tool = Tool {
    what: "nftables",
    program: "nft",
    arguments: &["--version"],
    debian_package: "nftables",
};

const CLUSTER: &[&Tool] = &[&GO, &DOCKER, &DOCKERD, &MMDEBSTRAP];

impl Need {
    /// Installs it, or says what is missing. In a run that `is_broad`, a missing cluster fails only its own steps.
    pub(super) fn provide(self, is_broad: bool) -> anyhow::Result<()> {
        let given = |name| std::env::var_os(name).is_some();
        match self {
            Self::Java => provide(&[&JDK, &MAVEN])?,
            Self::Go | Self::NewGo => provide(&[&GO])?,
            Self::Scripts => provide(&[&PYTHON, &NODE, &NPM])?,
            Self::Openssl => provide(&[&OPENSSL])?,
            Self::Browser if given("E2E_CHROMIUM") => provide(&[&NODE, &NPM])?,
            Self::Browser => provide(&[&NODE, &NPM, &CHROMIUM])?,
            Self::Network => offer(&[&IP, &NFT]),
            Self::Docker => offer(&[&DOCKER, &DOCKERD]),
            Self::Arm64 => provide(&[&ARM64_COMPILER, &QEMU])?,
            Self::Cluster if given("E2E_KUBECONFIG") || given("E2E_KIND") => provide(&[&GO])?,
            Self::Cluster if is_broad => offer(&[CLUSTER, &[&JDK, &MAVEN, &FAKETIME]].concat()),
            Self::Cluster => {
                offer(&[&JDK, &MAVEN, &FAKETIME]);
                provide(CLUSTER)?;
            }
            Self::Registry => offer(&[CLUSTER, &[&FAKETIME, &SKOPEO]].concat()),
        }
        Ok(())
    }

    /// Why a step that needs it is left out of a run of this depth, if it is.
    pub(super) fn why_left_out(self, depth: Depth) -> Option<&'static str> {
        match self {
            Self::Java if depth <= Depth::Usual && !missing(&[&JDK, &MAVEN]).is_empty() => {
                Some("this client needs JDK 17 or later, and Maven")
            }
            Self::NewGo if !go_makes_grpc_client() => Some("this client needs Go 1.24 or later"),
            _ => None,
        }
    }
}

fn offer(wanted: &[&Tool]) {
    if !is_root() {
        return;
    }
    if let Err(error) = provide(wanted) {
        say(&format!("{error:#}"));
    }
}

pub(super) fn has_openssl() -> bool {
    missing(&[&OPENSSL]).is_empty()
}

/// Whether the Go that runs in the folder of the gRPC client's tests, this computer's or the one that it
/// fetches for them, can build that client.
fn go_makes_grpc_client() -> bool {
    is_since(&go_version(&root().join("e2e/clients/go-grpc")), 24)
}

fn go_version(folder: &Path) -> String {
    let mut command = Command::new("go");
    let said = command.args(["env", "GOVERSION"]).current_dir(folder);
    let said = said.output().map_or_else(|_| Vec::new(), |it| it.stdout);
    String::from_utf8_lossy(&said).into_owned()
}

/// Whether a version as Go tells it is of release 1.`minor` or a later one.
fn is_since(version: &str, minor: u32) -> bool {
    let mut numbers = version.trim().trim_start_matches("go").split('.');
    let mut next = || numbers.next().and_then(|number| number.parse::<u32>().ok());
    (next(), next()) >= (Some(1), Some(minor))
}

fn provide(wanted: &[&Tool]) -> anyhow::Result<()> {
    let missing = missing(wanted);
    if missing.is_empty() {
        return Ok(());
    }
    if is_debian() && is_root() {
        install(&missing)?;
    }
    let missing = self::missing(wanted);
    if missing.is_empty() {
        return Ok(());
    }
    let list: Vec<String> = missing
        .iter()
        .map(|tool| format!("{} (`{}`)", tool.what, tool.program))
        .collect();
    let packages: Vec<&str> = missing.iter().map(|tool| tool.debian_package).collect();
    anyhow::bail!(
        "missing for these tests: {}. On Debian or Ubuntu: sudo apt-get install {}. \
         Without them: cargo xtask test",
        list.join(", "),
        packages.join(" ")
    )
}

fn missing<'a>(wanted: &[&'a Tool]) -> Vec<&'a Tool> {
    let there = |tool: &Tool| {
        let run = Command::new(tool.program)
            .args(tool.arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status();
        run.is_ok_and(|status| status.success())
    };
    wanted.iter().copied().filter(|tool| !there(tool)).collect()
}

fn is_debian() -> bool {
    Path::new("/etc/debian_version").exists()
}

fn is_root() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let uids = status.lines().find_map(|line| line.strip_prefix("Uid:"));
    uids.and_then(|uids| uids.split_whitespace().nth(1)) == Some("0")
}

fn install(missing: &[&Tool]) -> anyhow::Result<()> {
    let mut packages: Vec<&str> = missing.iter().map(|tool| tool.debian_package).collect();
    packages.dedup();
    say(&format!("installing {}", packages.join(" ")));
    apt(&["update", "-qq"])?;
    let mut arguments = vec!["install", "-y", "-qq", "--no-install-recommends"];
    arguments.extend(packages);
    apt(&arguments)
}

fn apt(arguments: &[&str]) -> anyhow::Result<()> {
    let status = Command::new("apt-get")
        .args(arguments)
        .env("DEBIAN_FRONTEND", "noninteractive")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .status()
        .context("cannot start apt-get")?;
    anyhow::ensure!(
        status.success(),
        "apt-get {} ended with {status}",
        arguments.join(" ")
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::is_since;

    #[test]
    fn an_old_or_missing_go_is_not_taken_for_a_newer_one() {
        assert!(is_since("go1.21.4\n", 21) && is_since("go1.26.8", 24));
        assert!(!is_since("go1.19.8", 21) && !is_since("", 21));
    }
}
