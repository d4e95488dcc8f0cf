//! The order in which contenders take turns, for `bench compare` and for the benchmark harness.
//!
//! Invariant: each contender has one turn in each round, and over as many rounds as there are contenders, each has
//! had each position once. A host that drifts therefore favours nobody.

/// Plays the round with this number, and returns the outcomes in the order of the contenders.
///
/// `turn` gets the index of a contender. The first error ends the round.
pub fn round<T, E>(
    number: usize,
    contenders: usize,
    turn: impl FnMut(usize) -> Result<T, E>,
) -> Result<Vec<T>, E> {
    let first = number.checked_rem(contenders).unwrap_or(0);
    let order = (first..contenders).chain(0..first);
    let mut outcomes = order.map(turn).collect::<Result<Vec<_>, _>>()?;
    outcomes.rotate_right(first);
    Ok(outcomes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_rotates_and_each_outcome_stays_with_its_contender() {
        let mut order = Vec::new();
        for number in 0..4 {
            let outcomes = round(number, 3, |index| {
                order.push(index);
                Ok::<_, ()>(index)
            });
            assert_eq!(outcomes, Ok(vec![0, 1, 2]));
        }
        assert_eq!(order, [0, 1, 2, 1, 2, 0, 2, 0, 1, 0, 1, 2]);
    }

    #[test]
    fn an_error_ends_the_round() {
        assert_eq!(round(1, 3, Err::<(), _>), Err(1));
    }
}
