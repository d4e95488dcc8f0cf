//! Names of the nodes, in files that lie over those of `/etc` for the processes of this network alone,
//! and what happens while the names lead nowhere.
//!
//! **Invariant:** the files are written anew, never replaced: processes have those of their start.

use super::cases::told;
use super::fleet::{CONTROLLER_PORT, Fleet, NAME_SERVER, NEW_CONTROLLER, START, await_start};
use super::lab::{Fault, Lab, address, apart};
use anyhow::Context as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// The node where processes are told to ask for names. Nobody serves there, so that they are refused at
/// once; when packets to it are lost, they wait for seconds.
const NAME_SERVICE: usize = NEW_CONTROLLER;
/// Several heartbeats long: every connection to a controller is used meanwhile, and so ends.
const RESET_FOR: Duration = Duration::from_secs(4);
/// Covers files of `/etc` in a namespace that ends with the program.
const COVER: &str =
    r#"for file in "$0"/*; do mount --bind "$file" "/etc/${file##*/}"; done; exec "$@""#;

/// The folder of those files.
#[derive(Clone, Debug)]
pub(super) struct Names(PathBuf);

impl Names {
    /// Names that lead to their nodes.
    pub(super) fn new(folder: PathBuf) -> anyhow::Result<Self> {
        std::fs::create_dir(&folder).context("no folder for names")?;
        std::fs::write(folder.join("nsswitch.conf"), "hosts: files dns\n")?;
        let service = format!("nameserver {}\n", address(NAME_SERVICE));
        std::fs::write(folder.join("resolv.conf"), service)?;
        let names = Self(folder);
        names.lead(true)?;
        Ok(names)
    }

    /// From now on every name leads to its node, or none leads anywhere.
    fn lead(&self, somewhere: bool) -> anyhow::Result<()> {
        let nodes = (NAME_SERVER..=NEW_CONTROLLER).filter(|_| somewhere);
        let lines = nodes.map(|node| format!("{} {}\n", address(node), host(node)));
        let lines: Vec<String> = lines.collect();
        std::fs::write(self.0.join("hosts"), lines.concat()).context("the names stay")
    }

    /// A command that runs our program at a node, where it finds these names.
    pub(super) fn at(&self, lab: &Lab, node: usize, program: &Path) -> anyhow::Result<Command> {
        let mut command = lab.at(node, &PathBuf::from("unshare"))?;
        command
            .args(["--mount", "sh", "-ec", COVER])
            .arg(&self.0)
            .arg(program);
        Ok(command)
    }
}

/// The name of a node.
pub(super) fn host(node: usize) -> String {
    format!("node{node}.test")
}

/// Everybody has to find the others again while names lead nowhere: look-ups are refused the first time,
/// and not answered the second time.
pub(super) fn lead_nowhere(fleet: &mut Fleet, _: u32) -> anyhow::Result<String> {
    let names = fleet.go_by_name()?;
    let nodes: Vec<usize> = (NAME_SERVER..NAME_SERVICE).collect();
    let mut said = Vec::new();
    for (what, lost) in [
        ("look-ups refused, master killed", Vec::new()),
        (
            "look-ups not answered, master killed",
            apart(&nodes, &[NAME_SERVICE]),
        ),
    ] {
        fleet.faults(&lost)?;
        names.lead(false)?;
        // It comes back without a route: all brokers have to connect to it again.
        fleet.kill(NAME_SERVER)?;
        fleet.begin(NAME_SERVER)?;
        fleet.group().await_whole()?;
        let master = fleet.master()?;
        let cut = [&lost[..], &[Fault::Reset(CONTROLLER_PORT)]].concat();
        fleet.faults(&cut)?;
        // Now the controllers have to connect to each other again before they can decide anything.
        std::thread::park_timeout(RESET_FOR);
        crate::until(START, "controllers that lost each other", || {
            Ok(fleet.group().decided().is_err())
        })?;
        fleet.kill(master)?;
        let moment = fleet.faults(&lost)?;
        let time = fleet.await_ack(moment, Some(master))?;
        // This one never heard where the others are, and has to wait for the names.
        fleet.begin(master)?;
        await_start(master)?;
        names.lead(true)?;
        said.push(told(what, time, fleet.heal()?));
    }
    Ok(said.join("; "))
}
