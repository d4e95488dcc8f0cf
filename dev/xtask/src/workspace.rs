//! The workspace: its folder, its files under version control, and ways to run programs and to print.
//!
//! **Invariant:** only files that git would commit are looked at, so a build folder or a dump of
//! data never fails a check.

use anyhow::Context as _;
use serde::Deserialize;
use std::ffi::OsStr;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The folder of the workspace.
pub(crate) fn root() -> PathBuf {
    let own = Path::new(env!("CARGO_MANIFEST_DIR"));
    own.ancestors().nth(2).unwrap_or(own).to_owned()
}

/// Where cargo puts what it builds.
pub(crate) fn target() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), PathBuf::from)
}

/// A program that starts in the root as from a shell: without what `cargo run` says of this package. Build
/// scripts watch those variables, and all above them would be built again whenever the caller changes.
pub(crate) fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.current_dir(root());
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(name);
        }
    }
    command
}

/// The standard output of such a program, which must succeed.
pub(crate) fn output(program: impl AsRef<OsStr>, words: &[&str]) -> anyhow::Result<String> {
    let shown = format!("{} {}", program.as_ref().display(), words.join(" "));
    let output = command(program).args(words).output();
    let output = output.with_context(|| format!("cannot start `{shown}`"))?;
    anyhow::ensure!(
        output.status.success(),
        "`{shown}` failed: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    String::from_utf8(output.stdout).with_context(|| format!("`{shown}` says what is no text"))
}

/// A crate of the workspace.
#[derive(Debug, Deserialize)]
pub(crate) struct Package {
    pub(crate) name: String,
    pub(crate) manifest_path: PathBuf,
    pub(crate) dependencies: Vec<Dependency>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Dependency {
    pub(crate) name: String,
    pub(crate) kind: Option<String>,
    pub(crate) path: Option<PathBuf>,
}

/// Every crate of the workspace.
pub(crate) fn packages() -> anyhow::Result<Vec<Package>> {
    #[derive(Deserialize)]
    struct Metadata {
        packages: Vec<Package>,
    }
    let text = output(
        env!("CARGO"),
        &["metadata", "--format-version=1", "--no-deps"],
    )?;
    Ok(serde_json::from_str::<Metadata>(&text)?.packages)
}

/// Builds the binary as `cargo run` does. With `--package`, its dependencies would get other features.
pub(crate) fn build_binary() -> anyhow::Result<PathBuf> {
    let status = command(env!("CARGO"))
        .args(["build", "--bin=rocketmq"])
        .status()
        .context("cannot start cargo")?;
    anyhow::ensure!(status.success(), "the build ended with {status}");
    Ok(target().join("debug/rocketmq"))
}

/// Every file that is committed or would be, relative to the root.
pub(crate) fn files() -> anyhow::Result<Vec<PathBuf>> {
    let words = [
        "ls-files",
        "-z",
        "--cached",
        "--others",
        "--exclude-standard",
    ];
    let names = output("git", &words)?;
    let mut files: Vec<PathBuf> = names
        .split('\0')
        .filter(|name| !name.is_empty())
        .map(PathBuf::from)
        .filter(|path| root().join(path).is_file())
        .collect();
    files.sort();
    files.dedup();
    Ok(files)
}

/// The text of a file, or nothing if it holds something else.
pub(crate) fn text(path: &Path) -> anyhow::Result<Option<String>> {
    let bytes = std::fs::read(root().join(path))
        .with_context(|| format!("cannot read {}", path.display()))?;
    Ok(String::from_utf8(bytes).ok())
}

/// The bytes of a file; an error names it.
pub(crate) fn read(path: &Path) -> anyhow::Result<Vec<u8>> {
    std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))
}

/// Writes a file, and makes its folder.
pub(crate) fn write(path: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder)
            .with_context(|| format!("cannot make {}", folder.display()))?;
    }
    std::fs::write(path, bytes).with_context(|| format!("cannot write {}", path.display()))
}

/// A line on standard output.
pub(crate) fn say(line: &str) {
    let mut out = std::io::stdout().lock();
    // Nobody is left to be told when standard output is closed.
    let _ = writeln!(out, "{line}").and_then(|()| out.flush());
}
