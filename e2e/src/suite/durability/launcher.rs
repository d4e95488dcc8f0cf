//! Control over how `rocketmq up` restarts its processes.
//!
//! `up` starts every role from the path of its own binary. Once it runs, a script takes that path: it
//! can keep a process down, put it behind a relay, and start another binary.
//!
//! **Invariant:** the script replaces itself with the binary, so `up` supervises the real process.

use super::volume;
use crate::process::output;
use anyhow::Context as _;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The loopback address of a process behind a relay. The relay takes the address that others know.
pub(super) const BEHIND_RELAY: &str = "127.0.0.2";

const SCRIPT: &str = r#"#!/bin/sh
here=${0%/*}
for word; do
    [ "$last" = --data ] && name=${word%/data}
    last=$word
done
mark=$here/${name##*/}
while [ -e "$mark.held" ]; do
    kill -0 $PPID || exit 1
    : > "$mark.waiting"
    sleep 0.1
done
if [ -e "$mark.relayed" ]; then
    for word; do
        shift
        [ "$last" = --listen ] && word=BEHIND_RELAY:${word##*:}
        set -- "$@" "$word"
        last=$word
    done
fi
exec "$here/binary" "$@"
"#;

/// Compiles `stall/preload.c` into a folder, and returns the path of the library.
pub fn build_preload(folder: &Path) -> anyhow::Result<PathBuf> {
    compile_library(folder, "preload", include_str!("stall/preload.c"))
}

/// Compiles C code into a library for `LD_PRELOAD`, and returns its path.
pub(in crate::suite) fn compile_library(
    folder: &Path,
    name: &str,
    code: &str,
) -> anyhow::Result<PathBuf> {
    let source = folder.join(name).with_extension("c");
    let library = source.with_extension("so");
    fs::write(&source, code)?;
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-pthread", "-o"]);
    output(compiler.arg(&library).arg(source).arg("-ldl"))?;
    Ok(library)
}

/// The folder with the script, the binary and a mark for each process that is treated specially.
#[derive(Debug)]
pub(in crate::suite) struct Launcher {
    folder: PathBuf,
}

impl Launcher {
    /// Makes the folder afresh. [`Self::path`] is the binary itself until [`Self::take_over`].
    pub(in crate::suite) fn new(root: &Path, binary: &Path) -> anyhow::Result<Self> {
        let folder = root.join("launcher");
        if folder.exists() {
            fs::remove_dir_all(&folder)?;
        }
        fs::create_dir(&folder)?;
        let launcher = Self { folder };
        launcher.install(binary)?;
        fs::hard_link(launcher.binary(), launcher.path())?;
        Ok(launcher)
    }

    /// The path from which to start `up`.
    pub(in crate::suite) fn path(&self) -> PathBuf {
        self.folder.join("rocketmq")
    }

    /// Compiles the library that [stalls](super::stall) a process, and returns its path.
    pub(in crate::suite) fn build_preload(&self) -> anyhow::Result<PathBuf> {
        build_preload(&self.folder)
    }

    /// The installed binary.
    pub(in crate::suite) fn binary(&self) -> PathBuf {
        self.folder.join("binary")
    }

    pub(in crate::suite) fn take_over(&self) -> anyhow::Result<()> {
        let script = self.folder.join("script");
        fs::write(&script, SCRIPT.replace("BEHIND_RELAY", BEHIND_RELAY))?;
        fs::set_permissions(&script, fs::Permissions::from_mode(0o755))?;
        Ok(fs::rename(script, self.path())?)
    }

    /// Every process that starts from now on runs this binary.
    pub(in crate::suite) fn install(&self, binary: &Path) -> anyhow::Result<()> {
        let (binary, next) = (binary.canonicalize()?, self.folder.join("next"));
        if fs::hard_link(&binary, &next).is_err() {
            // Copied by another process: a child that one of our threads forks meanwhile would inherit
            // the open file, and a file that is open for writing cannot be run.
            let copied = Command::new("cp").arg(&binary).arg(&next).status();
            let copied = copied.context("cannot run cp")?;
            anyhow::ensure!(copied.success(), "cannot copy {}", binary.display());
        }
        Ok(fs::rename(next, self.binary())?)
    }

    /// Keeps the process down once it has ended.
    pub(in crate::suite) fn hold(&self, name: &str) -> anyhow::Result<()> {
        fs::write(self.mark(name, "held"), "")?;
        volume::remove(&self.mark(name, "waiting"))
    }

    /// Whether the process has ended since [`Self::hold`], and its successor waits for [`Self::release`].
    pub(in crate::suite) fn is_waiting(&self, name: &str) -> bool {
        self.mark(name, "waiting").exists()
    }

    pub(in crate::suite) fn is_held(&self, name: &str) -> bool {
        self.mark(name, "held").exists()
    }

    pub(in crate::suite) fn release(&self, name: &str) -> anyhow::Result<()> {
        Ok(fs::remove_file(self.mark(name, "held"))?)
    }

    /// From its next start on, the process listens on [`BEHIND_RELAY`].
    pub(in crate::suite) fn relay(&self, name: &str) -> anyhow::Result<()> {
        Ok(fs::write(self.mark(name, "relayed"), "")?)
    }

    fn mark(&self, name: &str, kind: &str) -> PathBuf {
        self.folder.join(format!("{name}.{kind}"))
    }
}
