//! A release that `cargo xtask release` has published and signed.
//!
//! **Invariant:** its registry listens on loopback, and its key and contents end with it.

use super::super::tools;
use crate::process::{Process, output};
use crate::{packages, poll, ports};
use rmq_types::build::VERSION;
use serde_json::json;
use std::ffi::OsString;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

#[derive(Debug)]
pub(super) struct Published {
    /// Host and port. ORAS leaves out TLS only for the name `localhost`.
    pub(super) registry: String,
    /// A `PATH` with the tools of a publisher and of a user.
    path: OsString,
    _server: Process,
    /// Stands for a user's downloads.
    folder: tempfile::TempDir,
}

impl Published {
    pub(super) fn start() -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let port = ports::free()?;
        let release = Self {
            registry: format!("localhost:{port}"),
            path: path_with_tools()?,
            _server: start_registry(folder.path(), port)?,
            folder,
        };
        release.run("cosign generate-key-pair")?;
        eprintln!("publishing to {}", release.place());
        let mut publish = Command::new(std::env::current_exe()?.with_file_name("xtask"));
        publish.args(["release", &release.place(), "--quick", "--public", "--key"]);
        release.prepare(publish.arg(release.file("cosign.key")));
        output(&mut publish)?;
        for name in ["install.yaml", "install.yaml.sigstore.json"] {
            std::fs::copy(
                tools::workspace().join("target/publish").join(name),
                release.file(name),
            )?;
        }
        Ok(release)
    }

    pub(super) fn place(&self) -> String {
        format!("{}/mq", self.registry)
    }

    pub(super) fn image(&self) -> String {
        format!("{}/rocketmq:{VERSION}", self.place())
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Gives a command the tools, the folder and the key's password.
    pub(super) fn prepare(&self, command: &mut Command) {
        command
            .current_dir(self.folder.path())
            .env("PATH", &self.path)
            .env("COSIGN_PASSWORD", "throwaway")
            // Should cosign ask for Sigstore's trust root, the request stays on this host.
            .env("TUF_MIRROR", format!("http://{}", self.registry))
            .env("TUF_ROOT", self.file("tuf"));
    }

    /// A command whose words are separated by spaces.
    pub(super) fn command(&self, line: &str) -> Command {
        let mut words = line.split(' ');
        let mut command = Command::new(words.next().unwrap_or_default());
        self.prepare(command.args(words));
        command
    }

    pub(super) fn run(&self, line: &str) -> anyhow::Result<String> {
        output(&mut self.command(line))
    }
}

fn path_with_tools() -> anyhow::Result<OsString> {
    let binaries = [
        packages::from_conda("cosign=3.0", "cosign")?,
        packages::from_conda("oras", "oras")?,
        packages::from_conda("kubernetes-helm", "helm")?,
        packages::from_conda("jq", "jq")?,
    ];
    let folders = binaries.iter().map(|binary| binary.with_file_name(""));
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    Ok(std::env::join_paths(
        folders.chain(std::env::split_paths(&inherited)),
    )?)
}

fn start_registry(folder: &Path, port: u16) -> anyhow::Result<Process> {
    let address = format!("127.0.0.1:{port}");
    let settings = json!({
        "version": "0.1",
        "http": { "addr": address },
        // ORAS replaces the list of an image's signatures when it adds one.
        "storage": { "filesystem": { "rootdirectory": folder.join("registry") }, "delete": { "enabled": true } },
    });
    let file = folder.join("registry.yaml");
    std::fs::write(&file, settings.to_string())?;
    let mut serve = Command::new(packages::debian(&["docker-registry"], "docker-registry")?);
    serve.arg("serve").arg(file);
    let server = Process::start("registry", serve, &folder.join("registry.log"))?.disposable();
    poll::until(Duration::from_secs(30), "the registry listens", || {
        Ok(TcpStream::connect(&address).is_ok())
    })?;
    Ok(server)
}
