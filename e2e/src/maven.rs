//! The Java projects, compiled by Maven when their sources have changed.
//!
//! **Invariant:** one Maven runs at a time, whichever process starts it, and none for a project that is up
//! to date: suites that run side by side find their classes untouched.

use crate::cluster::project_root;
use anyhow::Context as _;
use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::SystemTime;

/// For a JVM that ends before the second compiler has earned what it costs.
pub(crate) const QUICK: &str = "-XX:+UseSerialGC -XX:TieredStopAtLevel=1";

/// The class path of a project with its tests, which are compiled. The `options` choose only its jars.
pub fn classpath(project: &Path, options: &[&str]) -> anyhow::Result<String> {
    let _turn = await_turn().context("no lock for Maven")?;
    if !options.is_empty() && project.join("src").exists() {
        jars(project, &[])?;
    }
    let jars = jars(project, options)?;
    let target = project.join("target");
    let (target, jars) = (target.display(), jars.trim());
    Ok(format!("{target}/classes:{target}/test-classes:{jars}"))
}

/// The jars of a project with these options. Runs Maven unless their list is up to date.
fn jars(project: &Path, options: &[&str]) -> anyhow::Result<String> {
    let list = project.join(format!("target/jars{}.txt", options.concat()));
    let mut sources = changed(&project.join("pom.xml"))?;
    // A project without sources only names jars.
    if project.join("src").exists() {
        sources = sources.max(changed(&project.join("src"))?);
    }
    let is_fresh = changed(&list).is_ok_and(|built| built == sources);
    let is_whole = |jars: String| jars.trim().split(':').all(|jar| Path::new(jar).exists());
    if !is_fresh || !std::fs::read_to_string(&list).is_ok_and(is_whole) {
        run_maven(project, options, &list)?;
        File::open(&list)?.set_modified(sources)?;
    }
    std::fs::read_to_string(&list).context("no class path from Maven")
}

/// One lock for all projects: they share Maven's local repository.
fn await_turn() -> std::io::Result<File> {
    let folder = project_root().join("e2e/clients/java/target");
    std::fs::create_dir_all(&folder)?;
    let lock = File::create(folder.join("maven.lock"))?;
    lock.lock()?;
    Ok(lock)
}

fn run_maven(project: &Path, options: &[&str], list: &Path) -> anyhow::Result<()> {
    let machine = std::env::var_os("MAVEN_OPTS").unwrap_or_else(|| QUICK.into());
    // With other jars, Maven would delete the classes that another suite is using, and compile them again.
    let compile = options.is_empty().then_some("test-compile");
    let output = Command::new("mvn")
        .args(["-q", "-B", "-ntp"])
        .args(compile)
        .arg("dependency:build-classpath")
        .arg(format!("-Dmdep.outputFile={}", list.display()))
        .args(options)
        .env("MAVEN_OPTS", machine)
        .current_dir(project)
        .stdin(Stdio::null())
        .output()
        .context("cannot start mvn: install Maven (Debian: apt-get install maven)")?;
    anyhow::ensure!(
        output.status.success(),
        "mvn ended with {}: {}{}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

/// The last change of a file, or of a folder and all that is in it.
fn changed(path: &Path) -> std::io::Result<SystemTime> {
    let mut last = path.metadata()?.modified()?;
    if path.is_dir() {
        for entry in path.read_dir()? {
            last = last.max(changed(&entry?.path())?);
        }
    }
    Ok(last)
}
