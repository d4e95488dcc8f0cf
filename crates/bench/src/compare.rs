//! `bench compare`: two servers take turns under the same load.
//!
//! Invariant: a run is only set against the reference's run of the same round. If that differs too much from the
//! reference's previous run, the host was disturbed, and the round does not count.

mod figures;
mod side;

use std::io::{Write, stdout};

use anyhow::{Context, Result, ensure};
use serde::Serialize;

use crate::child::Server;
use crate::control::resolve;
use crate::report::{Report, new_table, thousands};
use crate::{CompareArgs, Output, Workload, turns};
pub use figures::Comparison;
use figures::{Pair, drift, figures};
use side::Side;

/// Attempts for each pair asked for.
const ATTEMPTS: usize = 3;

#[derive(Debug, Serialize)]
struct Outcome {
    title: String,
    ours: String,
    reference: String,
    pairs: usize,
    discarded: usize,
    clean: bool,
    figures: Vec<Comparison>,
    runs: Vec<Report>,
    reference_runs: Vec<Report>,
}

/// `bench compare`.
pub(crate) fn run(args: &CompareArgs, output: Output) -> Result<()> {
    ensure!(args.rounds > 0, "--rounds must be at least 1");
    let mut ours = Side::new(args, resolve(&address(args))?, &args.broker, args.load.pid);
    let command = args.command.as_deref();
    let broker = command
        .map(|command| Server::command(command, ours.addr))
        .transpose()?;
    if let Some(broker) = &broker {
        ours.load.pid = Some(args.load.pid.unwrap_or(broker.pid()));
    }
    let (reference, floor) = if let Some(against) = &args.against {
        let broker = args.against_broker.as_ref().unwrap_or(&args.broker);
        let addr = resolve(against)?;
        (Side::new(args, addr, broker, args.against_pid), None)
    } else {
        let (floor, addr) = Server::floor(args)?;
        (Side::floor(args, addr, floor.pid()), Some(floor))
    };
    let outcome = measure(args, &ours, &reference)?;
    drop(floor);
    drop(broker);
    print(&outcome, output)
}

/// What was asked for, or the usual port of the workload's server.
fn address(args: &CompareArgs) -> String {
    let usual = match args.workload {
        Workload::Route => "127.0.0.1:9876",
        Workload::GrpcSend | Workload::GrpcReceive => "127.0.0.1:8081",
        Workload::Send | Workload::Pull | Workload::Pop | Workload::Latency => "127.0.0.1:10911",
    };
    args.addr.clone().unwrap_or_else(|| usual.to_owned())
}

fn measure(args: &CompareArgs, ours: &Side, reference: &Side) -> Result<Outcome> {
    ours.prepare().context("the measured server")?;
    reference.prepare().context("the reference server")?;
    let play = |number| {
        let mut reports = turns::round(number, 2, |index| match index {
            0 => ours.measure().context("the measured server"),
            _ => reference.measure().context("the reference server"),
        })?;
        anyhow::Ok(Pair {
            ours: reports.remove(0),
            reference: reports.remove(0),
        })
    };
    // The first round warms both up and does not count.
    let mut previous = play(0)?.reference;
    let mut pairs = Vec::new();
    let mut discarded = 0;
    while pairs.len() < args.rounds && pairs.len() + discarded < args.rounds * ATTEMPTS {
        let pair = play(1 + pairs.len() + discarded)?;
        let percent = 100.0 * drift(args.workload, &previous, &pair.reference);
        previous = pair.reference.clone();
        if percent > args.drift {
            discarded += 1;
        } else {
            pairs.push(pair);
        }
    }
    ensure!(
        !pairs.is_empty(),
        "every pair of runs was discarded because the reference drifted by more than {} %; stop \
         other load on this host or raise --drift",
        args.drift
    );
    let runs: Vec<_> = pairs.iter().map(|pair| pair.ours.clone()).collect();
    Ok(Outcome {
        title: runs[0].title.clone(),
        ours: ours.addr.to_string(),
        reference: reference.name(),
        pairs: pairs.len(),
        discarded,
        clean: runs.iter().all(Report::is_clean),
        figures: figures(args.workload, &pairs),
        runs,
        reference_runs: pairs.into_iter().map(|pair| pair.reference).collect(),
    })
}

fn print(outcome: &Outcome, output: Output) -> Result<()> {
    let mut out = stdout().lock();
    if output == Output::Json {
        writeln!(out, "{}", serde_json::to_string(outcome)?)?;
        return Ok(());
    }
    writeln!(out, "{}", outcome.title)?;
    writeln!(
        out,
        "{} against {}: {} pairs, {} discarded{}",
        outcome.ours,
        outcome.reference,
        outcome.pairs,
        outcome.discarded,
        if outcome.clean { "" } else { ", WITH FAILURES" },
    )?;
    let mut table = new_table(&[
        "figure",
        "ours",
        "reference",
        "ratio",
        "min – max",
        "95% interval",
    ]);
    for row in &outcome.figures {
        let number = |value: f64| {
            if value < 100.0 {
                format!("{value:.2}")
            } else {
                thousands(value)
            }
        };
        let known = |value: Option<String>| value.unwrap_or_else(|| "unknown".to_owned());
        let span =
            |low: Option<f64>, high: Option<f64>| Some(format!("{:.2} – {:.2}", low?, high?));
        table.add_row(vec![
            row.figure.to_owned(),
            known(row.ours.map(number)),
            known(row.reference.map(number)),
            row.ratio
                .map_or_else(String::new, |ratio| format!("{ratio:.2}")),
            span(row.ratio_min, row.ratio_max).unwrap_or_default(),
            span(row.ratio_low, row.ratio_high).unwrap_or_default(),
        ]);
    }
    writeln!(out, "{table}")?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, Command, FromArgMatches as _};

    use super::*;

    #[test]
    fn without_an_address_a_server_is_looked_for_at_its_usual_port() {
        for (workload, usual) in [
            ("send", "127.0.0.1:10911"),
            ("route", "127.0.0.1:9876"),
            ("grpc-send", "127.0.0.1:8081"),
            ("grpc-receive", "127.0.0.1:8081"),
        ] {
            let command = CompareArgs::augment_args(Command::new("compare"));
            let matches = command.try_get_matches_from(["compare", workload]);
            let args = CompareArgs::from_arg_matches(&matches.unwrap()).unwrap();
            assert_eq!(address(&args), usual, "{workload}");
        }
    }
}
