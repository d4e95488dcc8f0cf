//! Pulls of a backlog that was just written, at default settings.
//!
//! **Invariant:** every run writes a backlog of its own, and no reader gets a message twice. The page cache is as
//! the broker left it.

use crate::alone::{Alone, Side, each_side};
use crate::results::{Figure, JAVA, Row};
use crate::turns::{CACHED_MESSAGES, Window, bench, fill, require_space};
use crate::{Options, jit};

const READERS: [&str; 2] = ["first reader", "second reader"];

pub(crate) fn measure(_: &str, options: &Options) -> anyhow::Result<Vec<Row>> {
    let mib = options.backlog_mib.unwrap_or(2048);
    let goals = [
        Figure::MessagesPerSecond.goal(3.0),
        Figure::CpuMicrosPerMessage.goal(0.2),
    ];
    let names = READERS.map(|reader| format!("{reader} of {mib} MiB"));
    let mut note = None;
    let mut rows = each_side(&[&names[0], &names[1]], options, &goals, |side| {
        let is_java = matches!(side, Side::Java(_));
        let broker = if is_java {
            Alone::start(side)?
        } else {
            options.start_broker()?
        };
        let pull = |more: &str, window| bench(&broker.address, &format!("pull -c8 {more}"), window);
        if is_java {
            fill(&broker.address, "", CACHED_MESSAGES)?;
            note = jit::warm_up(JAVA, options.jvm_warmup, |time| {
                pull("--fill=0", Window::without_warmup(time)).map(|_| broker.pid())
            })?;
        }
        let mut readers = vec![Vec::new(); READERS.len()];
        for round in 0..options.rounds {
            require_space(2 * mib)?;
            let topic = format!("--topic=backlog-{round}");
            // This reads only a few messages afterwards.
            let filling = format!("{topic} --fill={} --rate=10", mib * 1024);
            pull(
                &filling,
                Window::without_warmup(std::time::Duration::from_secs(1)),
            )?;
            crate::lite::await_quiet(&broker)?;
            for runs in &mut readers {
                let report = pull(&format!("{topic} --fill=0 --once"), Window::UNTIL_DONE)?;
                let share = report.messages / (mib * 1024) as f64;
                anyhow::ensure!(share > 0.5, "a queue ended after {share:.2} of the backlog");
                runs.push(report.figures());
            }
        }
        Ok(readers)
    })?;
    rows[0].notes.extend(note);
    Ok(rows)
}
