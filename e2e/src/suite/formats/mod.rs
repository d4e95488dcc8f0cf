//! The suite `formats`: the stopped clusters in `e2e/stored`, which builds of earlier formats wrote, open whole.
//!
//! **Invariant:** only the tested binary runs. What a folder must hold was noted when it was written.

mod check;
mod contents;
mod go_on;
mod pack;
mod site;
mod write;

use crate::cluster::project_root;
use crate::suite::table::names;
use crate::suite::{Case, Chosen};
use anyhow::Context as _;
use contents::{Contents, Feature};
use site::Site;
use std::path::{Path, PathBuf};

pub use write::{StoreOptions, store_folder};

/// The names in `e2e/stored`. Those with an archive take longest, and come first.
const FOLDERS: [&str; 6] = [
    "release-0.5.0",
    "format-5",
    "format-4",
    "format-3",
    "format-2",
    "format-1",
];

type Play = fn(&Path, Contents) -> anyhow::Result<String>;
type Test = (String, (PathBuf, Play));

fn folder_of(name: &str) -> PathBuf {
    project_root().join("e2e/stored").join(name)
}

pub(super) fn tests() -> anyhow::Result<Vec<String>> {
    Ok(names(&table()?))
}

fn table() -> anyhow::Result<Vec<Test>> {
    let mut openings: Vec<Test> = Vec::new();
    let mut restores: Vec<Test> = Vec::new();
    for name in FOLDERS {
        let folder = folder_of(name);
        if Contents::read(&folder)?.has(Feature::Archive) {
            let test = format!("{name}: the archive alone restores everything");
            restores.push((test, (folder.clone(), restore)));
        }
        let test = format!("{name}: the cluster opens whole, goes on and fails over");
        openings.push((test, (folder, open)));
    }
    openings.append(&mut restores);
    Ok(openings)
}

pub(super) fn run(chosen: &Chosen) -> anyhow::Result<Vec<Case>> {
    Ok(chosen.side_by_side(&table()?, |(_, (folder, play))| {
        play(folder, Contents::read(folder)?)
    }))
}

fn open(folder: &Path, mut contents: Contents) -> anyhow::Result<String> {
    let root = pack::unpack(folder)?;
    let site = Site::open(root, &contents.features)?;
    site.judge(|site| {
        site.check_servers(&contents)?;
        site.check_brokers(&contents)?;
        site.go_on(&mut contents)?;
        site.fail_over()?;
        site.check_brokers(&contents).context("after a failover")?;
        site.wipe_controllers()?;
        site.fail_over()?;
        site.check_brokers(&contents)
            .context("after a failover under wiped controllers")?;
        if contents.has(Feature::Archive) {
            site.await_archived()?;
            let copy = Site::restore(site.root(), &contents.features)?;
            copy.judge(|copy| copy.check_brokers(&contents))
                .context("in a restore of the archive that both versions wrote")?;
        }
        Ok(contents.summary())
    })
}

fn restore(folder: &Path, mut contents: Contents) -> anyhow::Result<String> {
    let source = pack::unpack(folder)?;
    Site::restore(source.path(), &contents.features)?.judge(|site| {
        site.check_brokers(&contents)?;
        site.go_on(&mut contents)?;
        Ok(contents.summary())
    })
}
