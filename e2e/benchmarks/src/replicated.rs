//! Systems of three members, two of which acknowledge, under a producer and a consumer of their official clients.
//!
//! **Invariant:** one system runs at a time, and is started and warmed once. One that fails is reported with the
//! reason, and the others are still measured.

mod floor;
mod kafka;
mod load;
mod nats;
mod plan;
mod rocketmq;
mod servers;
pub(crate) mod threads;

use crate::options::{Options, System};
use crate::record::Record;
use crate::results::{Figure, HIGHEST, OURS, Row, Series};
use load::Load;
use plan::{Clients, Plan, goals};
use servers::Servers;
use std::time::Duration;

pub(crate) use plan::NAMES;

/// Fixed rates end at this share of a system's highest rate, beyond which latency only measures a queue.
const SHARE_MAX: f64 = 0.9;

pub(crate) fn measure(name: &str, options: &Options, record: &mut Record) -> anyhow::Result<()> {
    let plan = Plan::of(name);
    let systems = plan.systems;
    for &system in systems.iter().filter(|it| options.wants(**it)) {
        let mut servers = Servers::new(plan.is_secured, plan.is_limited)?;
        let mut found = Found::default();
        if let Err(error) = run(&plan, system, &mut servers, options, &mut found) {
            let killed = servers.killed_for_memory();
            // Under limits, only our own health is a goal.
            if !plan.is_limited || system == System::Ours {
                record.fail(system.name(), &servers.explain(error))?;
            } else {
                eprintln!("{}: {:#}", system.name(), servers.explain(error));
            }
            found
                .notes
                .push(killed.unwrap_or_else(|| "the measurement failed".to_owned()));
        }
        found.merge(system, record);
        record.save()?;
    }
    let mut rows = record.rows().clone();
    for row in &mut rows {
        for &other in &systems[1..] {
            row.compare_if_run(OURS, other.name(), &goals(name, other, row.rate));
        }
        if row.of(OURS).is_some() && !row.is_sustained(OURS) {
            row.missed.push(format!("{OURS} did not sustain the rate"));
        }
        record.report(row)?;
    }
    Ok(())
}

/// What was measured of one system.
#[derive(Default)]
struct Found {
    by_rate: Vec<(Option<u32>, Series)>,
    notes: Vec<String>,
}

impl Found {
    /// Replaces all that the record has of this system, and keeps the others.
    fn merge(self, system: System, record: &mut Record) {
        let own = system.name();
        for row in record.rows() {
            row.series.retain(|it| it.name != own);
            row.notes.retain(|it| !it.starts_with(own));
        }
        let mut name = HIGHEST.to_owned();
        for (rate, series) in self.by_rate {
            name = match rate {
                None => HIGHEST.to_owned(),
                Some(0) => "idle".to_owned(),
                Some(rate) => format!("{} messages/s", crate::results::number(rate.into())),
            };
            let row = record.row(&name);
            row.rate = rate;
            row.series.push(series);
        }
        let notes = self.notes.iter().map(|note| format!("{own}: {note}"));
        record.row(&name).notes.extend(notes);
        let rows: &mut Vec<Row> = record.rows();
        rows.retain(|row| !row.series.is_empty() || !row.notes.is_empty());
        rows.sort_by_key(|row| row.rate.unwrap_or(u32::MAX));
    }
}

fn run(
    plan: &Plan,
    system: System,
    servers: &mut Servers,
    options: &Options,
    found: &mut Found,
) -> anyhow::Result<()> {
    eprintln!("{}: starting", system.name());
    let (client, group) = match system {
        System::Kafka => (kafka::start(servers)?, None),
        System::Nats => (nats::start(servers)?, None),
        System::Floor => (floor::start(servers)?, None),
        System::Ours | System::OneThread | System::Release | System::Baseline | System::Java => {
            let (client, group) = rocketmq::start(servers, plan, system, options)?;
            (client, Some(group))
        }
    };
    let epoch = || group.as_ref().map(rocketmq::Group::epoch).transpose();
    let first_epoch = epoch()?;
    let linger = match plan.clients {
        Clients::Batching => options.linger,
        Clients::Remoting | Clients::Grpc => Duration::ZERO,
    };
    let mut load = Load::start(system.name(), servers, client, linger)?;
    found
        .notes
        .extend(load.warm_up(plan.warmup_rate, options.jvm_warmup * 2)?);
    let mut limit = f64::INFINITY;
    if plan.has_highest_rate {
        let highest = load.measure(None, options.turns())?;
        limit = highest.value(Figure::MessagesPerSecond).unwrap_or(0.0) * SHARE_MAX;
        anyhow::ensure!(limit > 0.0, "no message was acknowledged and consumed");
        found.by_rate.push((None, highest));
    }
    for &rate in options.rates.as_deref().unwrap_or(plan.rates) {
        // An idle floor has nothing to do.
        if f64::from(rate) <= limit && (system, rate) != (System::Floor, 0) {
            found
                .by_rate
                .push((Some(rate), load.measure(Some(rate), options.turns())?));
        }
    }
    // Another rate takes other paths, which a settled JVM may have to compile.
    let compiling = found
        .by_rate
        .iter()
        .filter_map(|it| it.1.value(Figure::CompilerPercent));
    let most = compiling.fold(0.0, f64::max);
    if most >= load::COMPILERS_QUIET {
        found.notes.push(format!(
            "JIT compilers, the client's included, still used up to {most:.0}% of a core"
        ));
    }
    let (is_stable, periods) = (epoch()? == first_epoch, servers.throttled_periods());
    found
        .notes
        .extend((!is_stable).then(|| "a master was elected under load".to_owned()));
    found
        .notes
        .extend((periods > 0).then(|| format!("throttled in {periods} periods of 100 ms")));
    if system == System::Ours {
        anyhow::ensure!(is_stable, "a master was elected under load");
        anyhow::ensure!(
            !plan.is_limited || periods > 0,
            "it was never throttled, so the absence of elections shows nothing"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_system_that_is_measured_again_replaces_only_its_own_results() {
        let mut record = Record::default();
        for (system, rate, cost, note) in [
            (System::Ours, 5000, 1.0, "old"),
            (System::Java, 500, 40.0, "cold"),
            (System::Ours, 500, 10.0, "new"),
        ] {
            let series = Series::single(system.name(), Figure::CpuMicrosPerMessage, &[cost]);
            let (by_rate, notes) = (vec![(Some(rate), series)], vec![note.to_owned()]);
            Found { by_rate, notes }.merge(system, &mut record);
        }
        let [row] = &mut record.rows()[..] else {
            panic!("an old row is left")
        };
        assert_eq!(row.notes, ["Java: cold", "ours: new"]);
        row.compare(OURS, "Java", &goals(plan::GROUP, System::Java, row.rate));
        assert!(row.missed[0].ends_with("is 0.25, goal 0.20"));
    }
}
