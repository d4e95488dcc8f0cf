//! The scenarios of steady load: systems stay up side by side, and take short turns under one load after the other.
//!
//! **Invariant:** no turn is measured before every system is warm under that load. A row is saved as soon as its last
//! round has ended.

mod contender;
mod plans;

use crate::compare;
use crate::options::{Options, Rate};
use crate::record::Record;
use crate::results::{Figure, HIGHEST, OURS, Row, number};
use crate::systems::System;
use contender::Contender;

pub(crate) use plans::{PLANS, Plan};

/// Fixed rates end at this share of a system's highest rate, beyond which latency only measures a queue.
const SHARE_MAX: f64 = 0.9;

/// What the systems are asked to do in one row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Load {
    /// Each system's official producer and consumer.
    Clients(Rate),
    /// `rocketmq bench` at full speed.
    Generator(&'static Shape),
}

#[derive(Debug, PartialEq, Eq)]
struct Shape {
    name: &'static str,
    /// The arguments of `rocketmq bench`.
    arguments: &'static str,
    /// The body of each message that it sends, or 0 if it sends none.
    sent_bytes: u32,
}

impl Load {
    fn name(self) -> String {
        match self {
            Self::Clients(Rate::Highest) => HIGHEST.to_owned(),
            Self::Clients(Rate::Fixed(0)) => "idle".to_owned(),
            Self::Clients(Rate::Fixed(rate)) => format!("{} messages/s", number(rate.into())),
            Self::Generator(shape) => shape.name.to_owned(),
        }
    }

    fn fixed_rate(self) -> Option<u32> {
        match self {
            Self::Clients(Rate::Fixed(rate)) => Some(rate),
            Self::Clients(Rate::Highest) | Self::Generator(_) => None,
        }
    }

    fn sent_bytes(self) -> u32 {
        match self {
            Self::Clients(_) => 1024,
            Self::Generator(shape) => shape.sent_bytes,
        }
    }
}

pub(crate) fn measure(plan: &Plan, options: &Options, record: &mut Record) -> anyhow::Result<()> {
    let loads = plan.loads(options)?;
    let systems = options.systems(plan.systems, plan.further_systems);
    let start = |system| Contender::start(system, &plan.setup, options);
    let mut contenders: Vec<_> = systems.into_iter().map(start).collect::<Result<_, _>>()?;
    let first = plan
        .warm_up_rate
        .map_or(loads[0], |rate| Load::Clients(Rate::Fixed(rate)));
    for contender in &mut contenders {
        contender.warm_up(first, options.jvm_warmup)?;
    }
    let mut highest = Row::default();
    for load in loads {
        // The rates rise, so a system that cannot take this one is no longer needed.
        contenders.retain(|it| can_take(it.system(), load, &highest));
        if contenders.is_empty() {
            eprintln!("{} is too near every system's highest rate", load.name());
            break;
        }
        let mut row = take_turns(load, &mut contenders, options)?;
        judge(&mut row, plan, load);
        record.report(&row)?;
        if load == Load::Clients(Rate::Highest) {
            highest = row;
        }
    }
    Ok(())
}

fn can_take(system: System, load: Load, highest: &Row) -> bool {
    let reached = highest.value(system.name(), Figure::MessagesPerSecond);
    let rates = load.fixed_rate().zip(reached);
    rates.is_none_or(|(offered, reached)| f64::from(offered) <= reached * SHARE_MAX)
}

fn take_turns(load: Load, contenders: &mut [Contender], options: &Options) -> anyhow::Result<Row> {
    for contender in contenders.iter_mut() {
        // Another load takes other paths, which a JVM may have to compile.
        contender.warm_up(load, options.jvm_warmup / 4)?;
    }
    contenders.iter().try_for_each(|it| it.deployment.pause())?;
    let names: Vec<_> = contenders.iter().map(|it| it.system().name()).collect();
    let mut row = compare::row(&load.name(), &names, options.rounds(), |index| {
        contenders[index].take_turn(load, options.window())
    })?;
    row.rate = load.fixed_rate();
    for contender in contenders {
        contender.deployment.resume()?;
        contender.conclude(&mut row)?;
    }
    Ok(row)
}

fn judge(row: &mut Row, plan: &Plan, load: Load) {
    use Figure::{
        AnonymousMib, CorePercent, CpuMicrosPerMessage, FlushesPerMessage, MessagesPerSecond,
        P50Micros, P99Micros,
    };
    row.show_all_ratios();
    let goals = (plan.goals)(load.fixed_rate());
    row.judge(OURS, &goals);
    row.require_no_regression(OURS, &[CpuMicrosPerMessage, CorePercent, AnonymousMib]);
    if load.fixed_rate().is_none() {
        row.require_no_regression(OURS, &[MessagesPerSecond]);
    } else {
        row.require_no_regression(OURS, &[P50Micros, P99Micros, FlushesPerMessage]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::{JAVA, Series};

    #[test]
    fn a_system_is_not_offered_a_rate_near_its_highest() {
        let series = Series::single(JAVA, Figure::MessagesPerSecond, &[650.0]);
        let highest = Row::new(HIGHEST, vec![series]);
        let takes = |system, rate| can_take(system, Load::Clients(Rate::Fixed(rate)), &highest);
        assert!(takes(System::Java, 200) && !takes(System::Java, 600));
        assert!(takes(System::Ours, 600));
    }
}
