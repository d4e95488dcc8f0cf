//! Runs a tutorial of `docs/start` as it is written.
//!
//! **Invariant:** its `sh` blocks are one script that must succeed and print the lines of its `text` blocks,
//! in their order. `...` stands for any text.

use crate::cluster::{program, project_root};
use crate::poll::patience;
use crate::process::tail;
use anyhow::{Context as _, ensure};
use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::process::{Command, Stdio};

const SECONDS: u32 = 400;
const PRELUDE: &str = "PATH=\"$PWD:$PATH\"\ntrap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n";

/// A page, and a folder that stands for the reader's checkout.
#[derive(Debug)]
pub(crate) struct Tutorial {
    page: String,
    folder: tempfile::TempDir,
}

impl Tutorial {
    /// The part of a page that follows `from`.
    pub(crate) fn read(file: &str, from: &str) -> anyhow::Result<Self> {
        let page = fs::read_to_string(project_root().join("docs/start").join(file))?;
        let (_, page) = page.split_once(from).context("the first step is missing")?;
        let folder = tempfile::tempdir()?;
        symlink(program()?.canonicalize()?, folder.path().join("rocketmq"))?;
        symlink(
            project_root().join("examples"),
            folder.path().join("examples"),
        )?;
        Ok(Self {
            page: page.to_owned(),
            folder,
        })
    }

    /// The script's shell, started through `wrapper`.
    pub(crate) fn shell(&self, wrapper: &[&str]) -> Command {
        let mut shell = Command::new("timeout");
        shell
            .arg("--kill-after=10")
            .arg((SECONDS * patience()).to_string())
            .args(wrapper);
        shell.args([
            "bash",
            "-e",
            "-c",
            &format!("{PRELUDE}{}", self.blocks("```sh\n")),
        ]);
        shell
            .current_dir(self.folder.path())
            .env_remove("NAMESRV_ADDR");
        shell
    }

    /// Runs that shell, and compares its output with the page.
    pub(crate) fn check(&self, shell: &mut Command) -> anyhow::Result<()> {
        let log = self.folder.path().join("shell.log");
        let file = File::create(&log)?;
        let status = shell
            .stdin(Stdio::null())
            .stderr(file.try_clone()?)
            .stdout(file)
            .status()?;
        ensure!(
            status.success(),
            "it ended with {status}: {}",
            tail(&log, 40)
        );
        let (printed, shown) = (fs::read_to_string(&log)?, self.blocks("```text\n"));
        ensure!(!shown.is_empty(), "the page shows no output");
        let mut rest = printed.as_str();
        for part in shown.lines().flat_map(|line| line.split("...")) {
            let found = rest.split_once(part.trim());
            rest = found
                .with_context(|| format!("{part:?} is not at its place in: {printed}"))?
                .1;
        }
        Ok(())
    }

    fn blocks(&self, fence: &str) -> String {
        let blocks = self.page.split(fence).skip(1);
        blocks.filter_map(|it| it.split("```").next()).collect()
    }
}
