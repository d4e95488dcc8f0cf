//! Command lines of the last release, run by that release and by this code against one cluster.
//!
//! **Invariant:** this code ends with the same status and prints every JSON field with the same value, also at a terminal.

use super::fixtures::last_release;
use crate::cluster::{Cluster, program};
use crate::poll::until_done;
use anyhow::{Context as _, ensure};
use serde_json::Value;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

const SET_UP: [&str; 5] = [
    "topic create orders -q 1",
    "group create billing",
    "send orders one --tags red -k first",
    "send orders two",
    "consume orders --group billing --from first --max 2",
];

/// A command, after another that restores what it changes.
#[rustfmt::skip]
const LINES: &[(&str, &str)] = &[
    ("", "topic list"),
    ("", "topic route orders"),
    ("", "topic status orders"),
    ("", "topic status ordres"),
    ("", "topic create orders -q 1"),
    ("", "group list"),
    ("", "group create billing --retries 16"),
    ("", "group progress biling"),
    ("", "consume orders --from first --no-follow"),
    ("", "consume orders --from last --no-follow"),
    ("", "consume orders --from soon"),
    ("", "consume orders --since 1h --no-follow"),
    ("", "consume orders --since soon"),
    ("", "consume orders --offset 1 --broker-group broker-0 --queue 0 --no-follow"),
    ("", "consume orders -g billing --no-commit --no-follow"),
    ("", "message -t orders --since 1h --until 99999999999999"),
    ("", "message -t orders --from 1 --to now --tags red"),
    ("", "message -t orders --broker-group broker-0 -q 0 --offset 1"),
    ("", "message -t orders -k first"),
    ("", "offset reset --group billing -t orders --to first --dry-run"),
    ("", "offset reset -g billing -t orders --since 1h --dry-run"),
    ("", "offset reset -g billing -t orders --offset 1 --broker-group broker-0 -q 0 --dry-run"),
    ("", "offset reset -g billing -t orders --offset 1"),
    ("", "offset reset -g billing -t orders --to last"),
    ("", "quota list --group billing"),
    ("", "truncated list --group broker-0"),
    ("", "truncated list --broker-group 0"),
    ("", "switchover --broker-group broker-0"),
    ("group create spare", "group delete spare"),
    ("group create biling", "group delete biling --clean-offsets"),
    ("topic create spare", "topic delete spare"),
];

#[derive(Debug)]
struct Outcome {
    status: Option<i32>,
    lines: Vec<Value>,
}

pub(super) fn of_the_last_release(home: &Path) -> anyhow::Result<()> {
    let old = last_release::binary()?;
    let new = program()?.canonicalize()?;
    let cluster = Cluster::up()?;
    let run = |program: &Path, words: &str, at_terminal: bool| {
        let address = cluster.name_servers();
        let line = format!(
            "'{}' admin -n '{address}' --timeout 30 -o json {words}",
            program.display()
        );
        run(&format!("{line} >printed"), at_terminal, home)
    };
    let prepare = |words: &str| {
        until_done(Duration::from_mins(1), words, || {
            ensure!(run(&old, words, false)?.status == Some(0), "it failed");
            Ok(())
        })
    };
    SET_UP.into_iter().try_for_each(prepare)?;
    let mut compared = 0;
    for (before, words) in LINES {
        let attempt = |program: &Path, at_terminal: bool| {
            if !before.is_empty() {
                prepare(before)?;
            }
            run(program, words, at_terminal)
        };
        for at_terminal in [false, cfg!(target_os = "linux")] {
            let was = attempt(&old, at_terminal)?;
            let is = attempt(&new, at_terminal)?;
            let is_same = was.status == is.status && all_kept(&was.lines, &is.lines);
            ensure!(is_same, "`{words}` gave {was:?}, and now gives {is:?}");
            compared += was.lines.len();
        }
    }
    ensure!(
        compared >= LINES.len(),
        "only {compared} lines of JSON were compared"
    );
    Ok(())
}

/// Nothing is typed at the terminal, so a command that asks a question fails.
fn run(line: &str, at_terminal: bool, home: &Path) -> anyhow::Result<Outcome> {
    let mut command = Command::new(if at_terminal { "script" } else { "sh" });
    if at_terminal {
        command.args(["-qec", line, "/dev/null"]);
    } else {
        command.args(["-c", line]);
    }
    command.current_dir(home).stdin(Stdio::null());
    command.env("HOME", home).env("XDG_CONFIG_HOME", home);
    let status = command.output().context("cannot run a shell")?.status;
    let printed = std::fs::read_to_string(home.join("printed"))?;
    let lines = printed.lines().map(serde_json::from_str);
    Ok(Outcome {
        status: status.code(),
        lines: lines.collect::<Result<_, _>>()?,
    })
}

fn all_kept(was: &[Value], is: &[Value]) -> bool {
    was.len() == is.len() && was.iter().zip(is).all(|(was, is)| is_kept(was, is))
}

/// Fields may be added.
fn is_kept(was: &Value, is: &Value) -> bool {
    match (was, is) {
        (Value::Object(was), Value::Object(is)) => was
            .iter()
            .all(|(name, was)| is.get(name).is_some_and(|is| is_kept(was, is))),
        (Value::Array(was), Value::Array(is)) => all_kept(was, is),
        _ => was == is,
    }
}
