//! What tests need on this computer beside Rust: a JDK, Maven, Go, Python, and for Kubernetes docker.
//!
//! **Invariant:** installs only on Debian as root, only what is missing, and through the system's
//! own package manager; otherwise says what is missing and how to get it.

use crate::workspace::{root, say};
use anyhow::Context as _;
use std::path::Path;
use std::process::{Command, Stdio};

struct Need {
    what: &'static str,
    program: &'static str,
    arguments: &'static [&'static str],
    debian_package: &'static str,
}

const JDK: Need = Need {
    what: "a JDK of version 17 or later",
    program: "javac",
    arguments: &["--release", "17", "-version"],
    debian_package: "default-jdk-headless",
};
const MAVEN: Need = Need {
    what: "Maven 3.6 or later",
    program: "mvn",
    arguments: &["-version"],
    debian_package: "maven",
};
const GO: Need = Need {
    what: "Go 1.19 or later",
    program: "go",
    arguments: &["version"],
    debian_package: "golang-go",
};

const PYTHON: Need = Need {
    what: "Python 3 with venv",
    program: "python3",
    arguments: &["-c", "import ensurepip, venv"],
    debian_package: "python3-venv",
};
const NODE: Need = Need {
    what: "Node 18 or later",
    program: "node",
    arguments: &["--version"],
    debian_package: "nodejs",
};
const NPM: Need = Need {
    what: "npm",
    program: "npm",
    arguments: &["--version"],
    debian_package: "npm",
};
const CHROMIUM: Need = Need {
    what: "Chromium, or the path of a compatible browser in E2E_CHROMIUM",
    program: "chromium",
    arguments: &["--version"],
    debian_package: "chromium",
};
const OPENSSL: Need = Need {
    what: "the openssl command",
    program: "openssl",
    arguments: &["version"],
    debian_package: "openssl",
};
const DOCKER: Need = Need {
    what: "docker",
    program: "docker",
    arguments: &["--version"],
    debian_package: "docker.io",
};
const DOCKERD: Need = Need {
    what: "docker's daemon",
    program: "dockerd",
    arguments: &["--version"],
    debian_package: "docker.io",
};
const MMDEBSTRAP: Need = Need {
    what: "mmdebstrap, which makes the node's Debian",
    program: "mmdebstrap",
    arguments: &["--version"],
    debian_package: "mmdebstrap",
};
const FAKETIME: Need = Need {
    what: "faketime, which turns the clocks of pods",
    program: "faketime",
    arguments: &["-f", "+0", "true"],
    debian_package: "faketime",
};
const SKOPEO: Need = Need {
    what: "skopeo",
    program: "skopeo",
    arguments: &["--version"],
    debian_package: "skopeo",
};
const ARM64_COMPILER: Need = Need {
    what: "a C compiler and a C library for arm64",
    program: "aarch64-linux-gnu-gcc",
    arguments: &["--version"],
    debian_package: "crossbuild-essential-arm64",
};
const QEMU: Need = Need {
    what: "QEMU's emulator of arm64 processes",
    program: "qemu-aarch64",
    arguments: &["--version"],
    debian_package: "qemu-user",
};

const IP: Need = Need {
    what: "iproute2",
    program: "ip",
    arguments: &["-V"],
    debian_package: "iproute2",
};
const NFT: Need = Need {
    what: "nftables",
    program: "nft",
    arguments: &["--version"],
    debian_package: "nftables",
};

/// Makes sure, where it may, that networks of a suite's own can be made; where it may not, that suite says
/// so and skips its tests.
pub(super) fn offer_network() {
    offer(&[&IP, &NFT]);
}

/// Installs what a cluster needs, where it may. Otherwise the Kubernetes steps fail, and the others still run.
pub(super) fn offer_cluster() {
    offer(&[&GO, &DOCKER, &DOCKERD, &MMDEBSTRAP, &FAKETIME]);
}

/// The same for the rehearsal of a release.
pub(super) fn offer_release() {
    offer_cluster();
    offer(&[&SKOPEO]);
}

/// What builds the arm64 image and runs it on another processor, except for Rust's target.
pub(super) fn provide_arm64() -> anyhow::Result<()> {
    provide(&[&JDK, &MAVEN, &ARM64_COMPILER, &QEMU])
}

fn offer(wanted: &[&Need]) {
    if !is_root() {
        return;
    }
    if let Err(error) = provide(wanted) {
        say(&format!("{error:#}"));
    }
}

/// Makes sure that the official clients can be run: always those in Java; with `grpc` those of gRPC in
/// Python and Node too.
pub(super) fn provide_clients(go: bool, grpc: bool) -> anyhow::Result<()> {
    let mut wanted = vec![&JDK, &MAVEN];
    wanted.extend(go.then_some(&GO));
    if grpc {
        wanted.extend([&PYTHON, &NODE, &NPM]);
    }
    provide(&wanted)
}

pub(super) fn has_java() -> bool {
    missing(&[&JDK, &MAVEN]).is_empty()
}

pub(super) fn has_openssl() -> bool {
    missing(&[&OPENSSL]).is_empty()
}

/// Makes sure that TLS can be tested against another implementation.
pub(super) fn provide_openssl() -> anyhow::Result<()> {
    provide(&[&OPENSSL])
}

/// Makes sure that the console can be tested in a browser.
pub(super) fn provide_browser() -> anyhow::Result<()> {
    let mut wanted = vec![&NODE, &NPM];
    wanted.extend(
        std::env::var_os("E2E_CHROMIUM")
            .is_none()
            .then_some(&CHROMIUM),
    );
    provide(&wanted)
}

/// Makes sure that charts can be rendered: helm is built from its Go module.
pub(super) fn provide_charts() -> anyhow::Result<()> {
    provide(&[&GO])
}

/// Whether the Go that runs in the folder of the gRPC client's tests, this computer's or the one that it
/// fetches for them, can build that client.
pub(super) fn go_makes_grpc_client() -> bool {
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

/// Makes sure that a cluster can be made.
pub(super) fn provide_cluster() -> anyhow::Result<()> {
    let given = |name| std::env::var_os(name).is_some();
    if given("E2E_KUBECONFIG") || given("E2E_KIND") {
        return provide(&[&GO]);
    }
    offer(&[&JDK, &MAVEN, &FAKETIME]);
    provide(&[&GO, &DOCKER, &DOCKERD, &MMDEBSTRAP])
}

fn provide(wanted: &[&Need]) -> anyhow::Result<()> {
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
        .map(|need| format!("{} (`{}`)", need.what, need.program))
        .collect();
    let packages: Vec<&str> = missing.iter().map(|need| need.debian_package).collect();
    anyhow::bail!(
        "missing for these tests: {}. On Debian or Ubuntu: sudo apt-get install {}. \
         Without them: cargo xtask test",
        list.join(", "),
        packages.join(" ")
    )
}

fn missing<'a>(wanted: &[&'a Need]) -> Vec<&'a Need> {
    let there = |need: &Need| {
        let run = Command::new(need.program)
            .args(need.arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status();
        run.is_ok_and(|status| status.success())
    };
    wanted.iter().copied().filter(|need| !there(need)).collect()
}

fn is_debian() -> bool {
    Path::new("/etc/debian_version").exists()
}

fn is_root() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let uids = status.lines().find_map(|line| line.strip_prefix("Uid:"));
    uids.and_then(|uids| uids.split_whitespace().nth(1)) == Some("0")
}

fn install(missing: &[&Need]) -> anyhow::Result<()> {
    let mut packages: Vec<&str> = missing.iter().map(|need| need.debian_package).collect();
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
