//! Transactions in the simulated log: the product's ledger on every master, compared with the whole log.
//!
//! **Invariant:** producers repeat and contradict their decisions at random, so only the ledger keeps a
//! transaction from ending twice.

use std::collections::{BTreeMap, BTreeSet};

use rmq_transaction::{Checkpoint, Half, Ledger, Log, Offsets, Outcome, Rules, Step, Unavailable};
use rmq_types::MasterEpoch;

use crate::{Bug, Violation, checker::Seen, env::Env, net::Node, tables::Kind, volume::Volume};

const RULES: Rules = Rules {
    timeout_millis: 2000,
    interval_millis: 2000,
    checks_max: 3,
    age_millis_max: 60_000,
};

#[derive(Debug)]
enum Content {
    Half(Half),
    Ops(Vec<u64>),
    Message(u64),
    Checkpoint(Checkpoint),
}

/// One process's time as the master of one epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reign {
    pub(crate) node: Node,
    pub(crate) incarnation: u64,
    pub(crate) epoch: MasterEpoch,
}

/// The transactions of a run.
#[derive(Debug, Default)]
pub(crate) struct TransactionWorld {
    /// By the id of the record.
    contents: BTreeMap<u64, Content>,
    ledgers: BTreeMap<Reign, Ledger>,
    pub(crate) commits: u64,
}

impl TransactionWorld {
    /// Lets a master take some requests and check one transaction.
    pub(crate) fn tick(&mut self, env: &mut Env, reign: Reign, volume: &mut Volume) {
        if env.rng.one_in(8) {
            // It fails while a record is damaged, and a later tick tries again.
            let _ = self.serve(env, reign, volume);
        }
    }

    fn serve(
        &mut self,
        env: &mut Env,
        reign: Reign,
        volume: &mut Volume,
    ) -> Result<(), Unavailable> {
        let now = env.now as i64;
        let mut log = MasterLog {
            contents: &mut self.contents,
            env,
            volume,
        };
        let mut ledger = match self.ledgers.remove(&reign) {
            Some(ledger) => ledger,
            None => Ledger::recover(&log, Offsets::default(), &RULES, now)?,
        };
        let (begun, ended) = (log.ends().half, log.ended());
        if (0..begun).any(|offset| ledger.is_open(offset) == ended.contains(&offset)) {
            log.env
                .seen
                .push(Seen::Broken(Violation::WrongTransactions));
        }
        log.write(Content::Half(Half {
            identity: begun,
            stored_at: now,
            ..Half::default()
        }));
        if log.env.rng.one_in(4) {
            ledger.refresh(&log, &RULES, now);
            ledger.checkpoint(&mut log)?;
        }
        match ledger.next_due(&RULES, now) {
            Some((offset, Step::Check)) => ledger.checked(offset, &RULES, now),
            Some((offset, Step::Abandon)) => ledger.end(offset, Outcome::Abandoned),
            None => {}
        }
        let offset = begun.saturating_sub(log.env.rng.between(0, 5));
        if ledger.is_open(offset) && log.env.rng.one_in(3) {
            ledger.end(offset, Outcome::RolledBack);
        }
        ledger.record(&mut log)?;
        // Its op record follows in the next tick, so that faults often separate the two.
        if ledger.is_open(offset) {
            log.write(Content::Message(offset));
            ledger.end(offset, Outcome::Committed);
            self.commits += 1;
        }
        self.ledgers.insert(reign, ledger);
        Ok(())
    }
}

struct MasterLog<'a> {
    contents: &'a mut BTreeMap<u64, Content>,
    env: &'a mut Env,
    volume: &'a mut Volume,
}

impl MasterLog<'_> {
    fn write(&mut self, content: Content) {
        let id = self.env.number();
        self.contents.insert(id, content);
        self.volume.write(id, Kind::Message);
    }

    /// The records that `select` takes, as one queue.
    fn queue<T>(
        &self,
        select: fn(&Content) -> Option<&T>,
    ) -> impl DoubleEndedIterator<Item = Result<&T, Unavailable>>
    where
        T: 'static,
    {
        self.volume.log.iter().filter_map(move |entry| {
            let found = select(self.contents.get(&entry.id)?)?;
            Some(if entry.damaged {
                Err(Unavailable("damaged".to_owned()))
            } else {
                Ok(found)
            })
        })
    }

    fn halves(&self) -> impl Iterator<Item = Result<&Half, Unavailable>> {
        self.queue(|content| match content {
            Content::Half(half) => Some(half),
            _ => None,
        })
    }

    fn ops(&self) -> impl Iterator<Item = Result<&Vec<u64>, Unavailable>> {
        self.queue(|content| match content {
            Content::Ops(ended) => Some(ended),
            _ => None,
        })
    }

    /// The truth, which also sees through damage.
    fn ended(&self) -> BTreeSet<u64> {
        let contents = self
            .volume
            .log
            .iter()
            .filter_map(|entry| self.contents.get(&entry.id));
        let ended = contents.flat_map(|content| match content {
            Content::Ops(ended) => ended.as_slice(),
            Content::Message(offset) => std::slice::from_ref(offset),
            _ => &[],
        });
        ended.copied().collect()
    }
}

impl Log for MasterLog<'_> {
    fn ends(&self) -> Offsets {
        Offsets {
            half: self.halves().count() as u64,
            op: self.ops().count() as u64,
        }
    }

    fn half(&self, offset: u64) -> Result<Option<Half>, Unavailable> {
        Ok(self.halves().nth(offset as usize).transpose()?.cloned())
    }

    fn read_ops(&self, from: u64, ended: &mut dyn FnMut(u64)) -> Result<(), Unavailable> {
        for record in self.ops().skip(from as usize) {
            record?.iter().copied().for_each(&mut *ended);
        }
        Ok(())
    }

    fn checkpoint(&self) -> Option<Checkpoint> {
        let mut all = self.queue(|content| match content {
            Content::Checkpoint(it) => Some(it),
            _ => None,
        });
        all.next_back()?.ok().cloned()
    }

    fn delivered(&self, open: &[u64]) -> Result<Vec<u64>, Unavailable> {
        let mut all = self.queue(|content| match content {
            Content::Message(it) => Some(it),
            _ => None,
        });
        let last = all
            .next_back()
            .transpose()?
            .filter(|_| !self.env.has(Bug::TransactionsTrustOpRecords));
        Ok(last
            .into_iter()
            .copied()
            .filter(|offset| open.contains(offset))
            .collect())
    }

    fn append_ops(&mut self, ended: &[u64]) -> Result<(), Unavailable> {
        self.write(Content::Ops(ended.to_vec()));
        Ok(())
    }

    fn append_checkpoint(&mut self, checkpoint: &Checkpoint) -> Result<(), Unavailable> {
        self.write(Content::Checkpoint(checkpoint.clone()));
        Ok(())
    }
}
