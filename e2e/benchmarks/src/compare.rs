//! The comparer: contenders take turns, and the runs of each row stay paired by round.
//!
//! **Invariant:** a turn starts with no dirty pages of another contender, and only if the volume has a reserve.

use crate::host::require_space;
use crate::results::{Figures, Row, Series};
use anyhow::Context as _;
use rmq_bench::turns;

/// Gives each contender one turn in each round, in rotating order. `turn` gets the contender's index.
pub(crate) fn row(
    name: &str,
    contenders: &[&str],
    rounds: u32,
    mut turn: impl FnMut(usize) -> anyhow::Result<Figures>,
) -> anyhow::Result<Row> {
    let mut rows = rows(&[name], contenders, rounds, |index| Ok(vec![turn(index)?]))?;
    Ok(rows.remove(0))
}

/// The same for turns that measure several rows at once, and return their figures in the order of `names`.
pub(crate) fn rows(
    names: &[impl AsRef<str>],
    contenders: &[&str],
    rounds: u32,
    mut turn: impl FnMut(usize) -> anyhow::Result<Vec<Figures>>,
) -> anyhow::Result<Vec<Row>> {
    anyhow::ensure!(
        !contenders.is_empty(),
        "--systems has none that this scenario can measure"
    );
    let play = |number| {
        turns::round(number, contenders.len(), |index| {
            require_space(0)?;
            rustix::fs::sync();
            turn(index).with_context(|| contenders[index].to_owned())
        })
    };
    let played: Vec<_> = (0..rounds as usize).map(play).collect::<Result<_, _>>()?;
    let row = |(row, name): (usize, &str)| {
        let series = contenders.iter().enumerate().map(|(index, contender)| {
            let runs = played.iter().map(|round| round[index][row].clone());
            Series::new(contender, runs.collect())
        });
        Row {
            is_paired: true,
            ..Row::new(name, series.collect())
        }
    };
    Ok(names
        .iter()
        .map(AsRef::as_ref)
        .enumerate()
        .map(row)
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::Figure::Millis;

    #[test]
    fn a_host_that_slows_down_threefold_leaves_the_true_ratio_in_a_narrow_interval() {
        let mut slowness = 1.0;
        let measured = row("load", &["a", "b"], 12, |index| {
            slowness *= 1.05;
            Ok([(Millis, [10.0, 20.0][index] * slowness)].into())
        });
        let interval = measured.unwrap().interval("a", "b", Millis).unwrap();
        assert!((0.47..0.5).contains(&interval.low), "{interval:?}");
        assert!((0.5..0.53).contains(&interval.high), "{interval:?}");
    }
}
