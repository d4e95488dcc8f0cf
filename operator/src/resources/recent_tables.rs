//! The tables that brokers sent a moment ago. A broker sends all its quotas, although each object asks about one.
//!
//! **Invariant:** a table is never used for longer than `KEPT`, and all of them together have at most
//! `LINES_MAX` lines. Whoever changes a line asks its broker again, or notes the change.

use parking_lot::Mutex;
use rmq_admin::AskError;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a table is taken for what there is.
const KEPT: Duration = Duration::from_secs(10);
/// Most lines of all tables; those of a larger one are asked for each time.
const LINES_MAX: usize = 50_000;

/// Tables by the address of their broker.
#[derive(Debug)]
pub struct RecentTables<K, V>(
    Mutex<HashMap<String, Table<K, V>>>,
    /// Held by whoever is asking that broker.
    Mutex<HashMap<String, Arc<tokio::sync::Mutex<()>>>>,
);

impl<K, V> Default for RecentTables<K, V> {
    fn default() -> Self {
        Self(Mutex::default(), Mutex::default())
    }
}

#[derive(Debug)]
struct Table<K, V> {
    asked_at: Instant,
    lines: Arc<BTreeMap<K, V>>,
}

impl<K: Ord + Clone, V: Clone> RecentTables<K, V> {
    /// The table of a broker, from a moment ago or by `ask`.
    pub(crate) async fn recent(
        &self,
        address: &str,
        ask: impl Future<Output = Result<BTreeMap<K, V>, AskError>>,
    ) -> Result<Arc<BTreeMap<K, V>>, AskError> {
        self.1.lock().retain(|_, it| Arc::strong_count(it) > 1);
        let asking = Arc::clone(self.1.lock().entry(address.to_owned()).or_default());
        let first = asking.try_lock();
        if first.is_err() {
            // If the first gets no answer, the others ask side by side, so that their timeouts do not add up.
            drop(asking.lock().await);
        }
        match self.kept(address) {
            Some(lines) => Ok(lines),
            None => self.anew(address, ask).await,
        }
    }

    /// The table of a broker by `ask`.
    pub(crate) async fn anew(
        &self,
        address: &str,
        ask: impl Future<Output = Result<BTreeMap<K, V>, AskError>>,
    ) -> Result<Arc<BTreeMap<K, V>>, AskError> {
        let asked_at = Instant::now();
        let lines = Arc::new(ask.await?);
        self.keep(address, asked_at, &lines);
        Ok(lines)
    }

    /// Records a line that a broker has taken. Reading the table for each new one would take quadratic time.
    pub(crate) fn note(&self, address: &str, key: K, line: V) {
        if let Some(table) = self.0.lock().get_mut(address) {
            Arc::make_mut(&mut table.lines).insert(key, line);
        }
    }

    /// Drops every table: a line was deleted, at brokers that nobody names.
    pub(crate) fn forget(&self) {
        let mut tables = self.0.lock();
        tables.clear();
    }

    fn kept(&self, address: &str) -> Option<Arc<BTreeMap<K, V>>> {
        let tables = self.0.lock();
        let table = tables.get(address)?;
        (table.asked_at.elapsed() < KEPT).then(|| Arc::clone(&table.lines))
    }

    fn keep(&self, address: &str, asked_at: Instant, lines: &Arc<BTreeMap<K, V>>) {
        let mut tables = self.0.lock();
        let newer = |table: &Table<K, V>| table.asked_at > asked_at;
        if tables.get(address).is_some_and(newer) {
            // Answers may overtake each other.
            return;
        }
        tables.remove(address);
        tables.retain(|_, table| table.asked_at.elapsed() < KEPT);
        let others: usize = tables.values().map(|table| table.lines.len()).sum();
        if others + lines.len() <= LINES_MAX {
            let lines = Arc::clone(lines);
            tables.insert(address.to_owned(), Table { asked_at, lines });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    type Tables = RecentTables<usize, bool>;

    fn table(lines: usize) -> BTreeMap<usize, bool> {
        (0..lines).map(|line| (line, true)).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn many_who_look_within_moments_ask_a_broker_once() {
        let (tables, asked) = (Tables::default(), Cell::new(0));
        let ask = || async {
            asked.set(asked.get() + 1);
            Ok(table(asked.get()))
        };
        for _ in 0..100 {
            assert_eq!(tables.recent("a:1", ask()).await.unwrap().len(), 1);
        }
        assert_eq!(tables.recent("b:1", ask()).await.unwrap().len(), 2);
        assert_eq!(tables.anew("a:1", ask()).await.unwrap().len(), 3);
        assert_eq!(tables.recent("a:1", ask()).await.unwrap().len(), 3);
        tokio::time::advance(KEPT).await;
        assert_eq!(tables.recent("a:1", ask()).await.unwrap().len(), 4);
    }

    #[tokio::test(start_paused = true)]
    async fn an_older_answer_takes_no_newer_ones_place_and_after_a_deletion_none_counts() {
        let tables = Tables::default();
        let late = tables.anew("a:1", async {
            tokio::time::advance(Duration::from_secs(1)).await;
            let newer = tables.anew("a:1", async { Ok(table(2)) });
            newer.await.unwrap();
            Ok(table(1))
        });
        late.await.unwrap();
        let asked = tables.recent("a:1", async { Ok(table(3)) });
        assert_eq!(asked.await.unwrap().len(), 2);
        tables.forget();
        let asked = tables.recent("a:1", async { Ok(table(3)) });
        assert_eq!(asked.await.unwrap().len(), 3);
    }

    #[tokio::test(start_paused = true)]
    async fn those_who_look_while_a_broker_is_being_asked_share_its_answer() {
        let (tables, asked) = (Tables::default(), Cell::new(0));
        let ask = || async {
            asked.set(asked.get() + 1);
            tokio::task::yield_now().await;
            Ok(table(1))
        };
        let looks = ["a:1", "b:1", "a:1", "a:1", "b:1"].map(|at| tables.recent(at, ask()));
        futures::future::try_join_all(looks).await.unwrap();
        assert_eq!(asked.get(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn what_is_kept_has_a_bound() {
        let tables = Tables::default();
        let lines = || {
            let tables = tables.0.lock();
            let all = tables.values().map(|table| table.lines.len());
            all.sum::<usize>()
        };
        for broker in 0..6 {
            let address = format!("{broker}:1");
            let found = tables.recent(&address, async { Ok(table(LINES_MAX / 4)) });
            assert_eq!(found.await.unwrap().len(), LINES_MAX / 4);
        }
        assert_eq!(lines(), LINES_MAX);
        tokio::time::advance(KEPT).await;
        tables.recent("a:1", async { Ok(table(1)) }).await.unwrap();
        assert_eq!(lines(), 1);
    }
}
