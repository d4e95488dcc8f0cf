//! `cargo xtask fuzz`: builds the targets of `dev/fuzz` with coverage counters and runs them under libFuzzer.
//!
//! **Invariant:** everything is written below `target/fuzz`. A target's corpus is kept, so the next run continues
//! where this one ended.

use crate::workspace::{self, say};
use anyhow::Context as _;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

const SECONDS: u32 = 60;
/// Features of `rmq-fuzz`, each needed only by the targets whose names begin with it.
const LARGE_CRATES: [&str; 2] = ["broker", "operator"];
/// Coverage feedback without a sanitizer, which stable Rust can build.
const RUSTFLAGS: &str = "-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
    -Cllvm-args=-sanitizer-coverage-trace-compares";
/// Changes to the dev profile, whose overflow checks and debug assertions are wanted. Optimising instrumented
/// code is slow, so it is done only where most targets spend their time.
const PROFILE: [&str; 7] = [
    "codegen-units=1",
    "incremental=false",
    "package.libfuzzer-sys.opt-level=1",
    "package.rmq-protocol.opt-level=1",
    "package.rmq-selector.opt-level=1",
    "package.ring.opt-level=0",
    "package.tokio.opt-level=0",
];
/// An input that needs more seconds or more memory counts as a failure.
const LIMITS: [&str; 2] = ["-timeout=20", "-rss_limit_mb=1024"];

/// Runs the command; `Ok(false)` if a target failed.
pub(crate) fn run(words: &[&str]) -> anyhow::Result<bool> {
    match words {
        ["--replay", target, file] => {
            let file = fs::canonicalize(file).with_context(|| format!("cannot read {file}"))?;
            let (binary, _) = build(&[target])?;
            let mut replay = command(&binary, target);
            Ok(replay.arg(file).status()?.success())
        }
        ["--seconds", seconds, targets @ ..] => {
            let seconds = seconds.parse().ok().filter(|seconds| *seconds > 0);
            fuzz_all(
                targets,
                seconds.context("--seconds takes a number above 0")?,
            )
        }
        targets => fuzz_all(targets, SECONDS),
    }
}

fn fuzz_all(wanted: &[&str], seconds: u32) -> anyhow::Result<bool> {
    let (binary, targets) = build(wanted)?;
    let mut table = vec![row(["TARGET", "RUNS", "EDGES", "CORPUS", "RESULT"])];
    let mut failed = 0;
    for (target, number) in targets.iter().zip(1..) {
        eprintln!("[{number}/{}] {target}, {seconds} s", targets.len());
        let (passed, log) = fuzz(&binary, target, seconds)?;
        let figure = |label| last_after(&log, label).unwrap_or("-");
        let runs = figure("stat::number_of_executed_units:");
        let corpus = figure(" corp: ").split('/').next().unwrap_or_default();
        let result = if passed { "ok" } else { "FAILED" };
        table.push(row([target, runs, figure(" cov: "), corpus, result]));
        if !passed {
            failed += 1;
            explain(target, &log);
        }
    }
    say(&table.join("\n"));
    say(&format!(
        "{} passed, {failed} failed",
        targets.len() - failed
    ));
    Ok(failed == 0)
}

fn row([target, runs, edges, corpus, result]: [&str; 5]) -> String {
    format!("{target:<26}{runs:>11}{edges:>8}{corpus:>8}  {result}")
}

fn explain(target: &str, log: &str) {
    let is_cause = |line: &&str| line.contains("panicked at") || line.contains("ERROR: libFuzzer");
    for line in log.lines().skip_while(|line| !is_cause(line)).take(2) {
        eprintln!("  {line:.300}");
    }
    eprintln!("  log: {}", log_of(target).display());
    if let Some(input) = last_after(log, "Test unit written to ") {
        eprintln!("  replay: cargo xtask fuzz --replay {target} {input}");
    }
}

/// The word behind the last occurrence of `label`.
fn last_after<'a>(log: &'a str, label: &str) -> Option<&'a str> {
    log.rsplit_once(label)?.1.split_whitespace().next()
}

fn folder(name: &str) -> PathBuf {
    workspace::target().join("fuzz").join(name)
}

fn log_of(target: &str) -> PathBuf {
    folder("logs").join(format!("{target}.log"))
}

/// Builds the fuzzer and writes the seeds. Returns it and the names of the wanted targets, or of all.
fn build(wanted: &[&str]) -> anyhow::Result<(PathBuf, Vec<String>)> {
    if let Some(option) = wanted.iter().find(|word| word.starts_with('-')) {
        anyhow::bail!(
            "unexpected {option}: use `fuzz [--seconds N] [TARGET...]` or `fuzz --replay TARGET FILE`"
        );
    }
    let is_needed = |feature: &&str| {
        wanted.is_empty() || wanted.iter().any(|target| target.starts_with(feature))
    };
    let features = LARGE_CRATES.into_iter().filter(is_needed);
    let features: Vec<&str> = features.chain(["libfuzzer"]).collect();
    // With an explicit target, build scripts and macros are compiled without the counters.
    let host = workspace::output("rustc", &["--print", "host-tuple"])?;
    let mut cargo = workspace::command(env!("CARGO"));
    cargo
        .args(["build", "--package", "rmq-fuzz", "--no-default-features"])
        .args(["--features", &features.join(","), "--target", host.trim()])
        .args(PROFILE.map(|setting| format!("--config=profile.dev.{setting}")))
        // The features that the rest of the workspace needs would multiply the crates to instrument.
        .env_remove("CARGO_RESOLVER_FEATURE_UNIFICATION")
        .env("CARGO_TARGET_DIR", folder("build"))
        .env("RUSTFLAGS", RUSTFLAGS);
    let built = cargo.status().context("cannot start cargo")?;
    anyhow::ensure!(
        built.success(),
        "the fuzzer did not build; note that libFuzzer needs a C++ compiler"
    );
    let binary = folder("build").join(host.trim()).join("debug/rmq-fuzz");

    let seeds = folder("seeds");
    if seeds.exists() {
        fs::remove_dir_all(&seeds)?;
    }
    let written = workspace::command(&binary)
        .env("RMQ_FUZZ_SEEDS", &seeds)
        .status()?;
    anyhow::ensure!(written.success(), "the fuzzer did not write its seeds");
    let mut targets = Vec::new();
    for entry in fs::read_dir(&seeds)? {
        targets.push(entry?.file_name().to_string_lossy().into_owned());
    }
    targets.sort();
    if let Some(unknown) = wanted
        .iter()
        .find(|name| !targets.iter().any(|it| it == *name))
    {
        anyhow::bail!("there is no target {unknown}: lib.rs and main.rs in dev/fuzz/src list them");
    }
    targets.retain(|name| wanted.is_empty() || wanted.contains(&name.as_str()));
    Ok((binary, targets))
}

fn command(binary: &Path, target: &str) -> Command {
    let mut command = workspace::command(binary);
    command.env("RMQ_FUZZ_TARGET", target).args(LIMITS);
    command
}

/// Returns whether the target passed, and libFuzzer's log.
fn fuzz(binary: &Path, target: &str, seconds: u32) -> anyhow::Result<(bool, String)> {
    let [corpus, failures, seeds] =
        ["corpus", "failures", "seeds"].map(|it| folder(it).join(target));
    for path in [&corpus, &failures, &folder("logs")] {
        fs::create_dir_all(path).with_context(|| format!("cannot make {}", path.display()))?;
    }
    let status = command(binary, target)
        .arg(format!("-max_total_time={seconds}"))
        .arg(format!("-artifact_prefix={}/", failures.display()))
        .arg("-print_final_stats=1")
        .args([corpus, seeds])
        .stderr(File::create(log_of(target))?)
        .status()
        .context("cannot start the fuzzer")?;
    let log = String::from_utf8_lossy(&fs::read(log_of(target))?).into_owned();
    Ok((status.success(), log))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_figures_of_a_run_are_the_last_ones_in_its_log() {
        let log = "#2\tINITED cov: 12 ft: 13 corp: 1/5b\n#900\tDONE   cov: 40 ft: 70 corp: 9/80b\n\
                   stat::number_of_executed_units: 900\n";
        assert_eq!(last_after(log, " cov: "), Some("40"));
        assert_eq!(
            last_after(log, "stat::number_of_executed_units:"),
            Some("900")
        );
        assert_eq!(last_after(log, "Test unit written to "), None);
    }
}
