//! Answers of several brokers that were asked at once.
//!
//! **Invariant:** one entry per broker asked, in the order of the targets, whatever came of it; at
//! most [`IN_FLIGHT_MAX`] requests wait at a time.

use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};

use crate::{AdminClient, AskError, Gap, OnBroker, Scope, Target, TargetError};

/// Brokers asked at the same time.
const IN_FLIGHT_MAX: usize = 64;

/// What one broker answered.
#[derive(Debug)]
pub struct Answer<T> {
    /// Who was asked.
    pub target: Target,
    /// What came of it.
    pub outcome: Result<T, AskError>,
}

/// What all brokers answered.
#[derive(Debug)]
pub struct Answers<T>(Vec<Answer<T>>);

impl<T> Answers<T> {
    /// All answers, in the order of the brokers' names.
    pub fn iter(&self) -> std::slice::Iter<'_, Answer<T>> {
        self.0.iter()
    }

    /// These answers, and then those of `later`.
    #[must_use]
    pub fn chain(mut self, later: Self) -> Self {
        self.0.extend(later.0);
        self
    }

    /// How many brokers were asked.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// True if nobody was asked.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The answers that are none: who failed and why.
    pub fn failures(&self) -> impl Iterator<Item = (&Target, &AskError)> {
        self.0
            .iter()
            .filter_map(|answer| Some((&answer.target, answer.outcome.as_ref().err()?)))
    }

    /// The brokers that are missing from the result.
    #[must_use]
    pub fn gaps(&self) -> Vec<Gap> {
        self.failures()
            .map(|(target, error)| Gap::new(target.label(), error))
            .collect()
    }

    /// Why brokers failed, a line each.
    #[must_use]
    pub fn errors(&self) -> Vec<String> {
        self.failures()
            .map(|(_, error)| error.to_string())
            .collect()
    }

    /// The answers of those that did not fail.
    pub fn successes(&self) -> impl Iterator<Item = (&Target, &T)> {
        self.0
            .iter()
            .filter_map(|answer| Some((&answer.target, answer.outcome.as_ref().ok()?)))
    }

    pub(crate) fn successes_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.0.iter_mut().filter_map(|it| it.outcome.as_mut().ok())
    }

    /// True if nobody failed.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.failures().next().is_none()
    }
}

/// What a change in several requests made on one broker, and whether it got to its end.
pub(crate) struct Steps<T> {
    pub(crate) made: T,
    pub(crate) outcome: Result<(), AskError>,
}

/// What a change in several requests came to on all brokers.
#[derive(Debug)]
pub struct Stepwise<T> {
    /// The outcome of each broker.
    pub answers: Answers<T>,
    /// What the brokers that failed had made until then. Nothing is undone.
    unfinished: Vec<OnBroker<T>>,
}

impl<T> Stepwise<T> {
    pub(crate) fn of(all: Answers<Steps<T>>) -> Self {
        let mut answers = Vec::new();
        let mut unfinished = Vec::new();
        for Answer { target, outcome } in all {
            let outcome = outcome.and_then(|steps| match steps.outcome {
                Ok(()) => Ok(steps.made),
                Err(error) => {
                    unfinished.push(OnBroker {
                        broker: target.label().to_owned(),
                        report: steps.made,
                    });
                    Err(error)
                }
            });
            answers.push(Answer { target, outcome });
        }
        Self {
            answers: Answers(answers),
            unfinished,
        }
    }

    /// What was made on each broker, whether or not it got to the end.
    pub fn made(&self) -> impl Iterator<Item = (&str, &T)> {
        self.answers.iter().filter_map(|answer| {
            let broker = answer.target.label();
            let unfinished = self.unfinished.iter().find(|it| it.broker == broker);
            let made = answer.outcome.as_ref().ok();
            Some((broker, made.or(unfinished.map(|it| &it.report))?))
        })
    }
}

impl<T> IntoIterator for Answers<T> {
    type Item = Answer<T>;
    type IntoIter = std::vec::IntoIter<Answer<T>>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'a, T> IntoIterator for &'a Answers<T> {
    type Item = &'a Answer<T>;
    type IntoIter = std::slice::Iter<'a, Answer<T>>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter()
    }
}

impl AdminClient {
    /// [`ask_all`] for the brokers of a scope.
    pub(crate) async fn ask_scope<T: Send, W: Future<Output = Result<T, AskError>> + Send>(
        &self,
        scope: &Scope,
        work: impl Fn(String) -> W + Send,
    ) -> Result<Answers<T>, TargetError> {
        let targets = self.targets(scope).await?;
        Ok(ask_all(targets, work).await)
    }
}

/// Asks every target by `work`, which gets the target's address. A group without a master is an
/// error of its own.
pub(crate) fn ask_all<'a, T: Send + 'a, W: Future<Output = Result<T, AskError>> + Send + 'a>(
    targets: Vec<Target>,
    work: impl Fn(String) -> W + Send + 'a,
) -> BoxFuture<'a, Answers<T>> {
    let answers = in_parallel(targets, move |target: Target| {
        let asked = target.address().map(|addr| work(addr.to_owned()));
        async move {
            let outcome = match asked {
                Ok(answer) => answer.await,
                Err(error) => Err(error),
            };
            Answer { target, outcome }
        }
    });
    answers.map(Answers).boxed()
}

/// Does `work` for every item, at most [`IN_FLIGHT_MAX`] at a time; results in the order of items.
/// It spawns no task, so `work` may borrow.
pub(crate) fn in_parallel<'a, I: Send + 'a, T: Send + 'a, W: Future<Output = T> + Send + 'a>(
    items: Vec<I>,
    work: impl Fn(I) -> W + Send + 'a,
) -> BoxFuture<'a, Vec<T>> {
    Box::pin(async move {
        let mut results: Vec<Option<T>> = items.iter().map(|_| None).collect();
        let mut jobs = items.into_iter().zip(&mut results);
        let mut next_job = move || {
            let (item, result) = jobs.next()?;
            Some(work(item).map(|value| *result = Some(value)).boxed())
        };
        run_bounded(&mut next_job).await;
        drop(next_job);
        results.into_iter().flatten().collect()
    })
}

/// It is not generic, so that its code is compiled once and not for each of a hundred callers.
async fn run_bounded<'a>(next_job: &mut (dyn FnMut() -> Option<BoxFuture<'a, ()>> + Send)) {
    let mut running = FuturesUnordered::new();
    loop {
        while running.len() < IN_FLIGHT_MAX
            && let Some(job) = next_job()
        {
            running.push(job);
        }
        if running.next().await.is_none() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn work_is_bounded_a_slow_item_holds_up_no_other_and_results_keep_their_order() {
        let started = Instant::now();
        let items: Vec<usize> = (0..=IN_FLIGHT_MAX).collect();
        let begun = in_parallel(items, |item| async move {
            let begun = started.elapsed().as_secs();
            sleep(Duration::from_secs(if item == 0 { 60 } else { 1 })).await;
            (item, begun)
        });
        let wanted = (0..IN_FLIGHT_MAX)
            .map(|item| (item, 0))
            .chain([(IN_FLIGHT_MAX, 1)]);
        assert_eq!(begun.await, wanted.collect::<Vec<_>>());
    }
}
