//! What applications do with a stored cluster once it has opened: they finish what was pending, and send more.
//!
//! **Invariant:** the description is updated with each step, so that the same checks hold afterwards.

use super::contents::{
    Contents, Drain, Feature, Half, JOBS, LEDGER, LITE_TOPICS, ORDERS, PAYMENTS, POPPERS, Queue,
    SESSIONS, TELLERS, unique_id_of,
};
use super::site::{LIMIT, Site, lite_property};
use crate::client::{NOTHING_POPPED, Receipt};
use crate::poll::{until, until_done};
use crate::requests::{self, commit_header, pop_header};
use crate::suite::fixtures::popping::Popped;
use anyhow::ensure;
use rmq_protocol::header::{EndTransaction, PopMessage};
use rmq_protocol::order::OrderPhase;
use rmq_protocol::remoting::response_code;
use rmq_types::light;

const INVISIBLE_MILLIS: i64 = 3_600_000;

impl Site {
    /// Ends with a check of everything.
    pub(super) fn go_on(&self, contents: &mut Contents) -> anyhow::Result<()> {
        let master = self.settle()?;
        self.finish_jobs(&master, contents)?;
        if let Some(half) = contents.open_transaction.take() {
            self.ask(&master, requests::end_transaction(&commit_of(half)), &[])?;
            contents.append(&Queue::new(PAYMENTS, 0), half.number);
        }
        if let Some(timer) = contents.distant_timer.take() {
            self.wait(self.group.admin.recall(&timer.recall_handle))?;
        }
        if let Some(drain) = contents.drain.take() {
            self.pass_barrier(&master, drain, contents)?;
        }
        self.send_plain(&master, &Queue::new(ORDERS, 0), contents)?;
        if contents.has(Feature::Lite) {
            self.send_lite(&master, LITE_TOPICS[0], contents)?;
        }
        self.check_brokers(contents)
    }

    /// The poppers get each message that they are owed once, and none that they had acknowledged.
    fn finish_jobs(&self, master: &str, contents: &mut Contents) -> anyhow::Result<()> {
        let owed = &mut contents.unacknowledged;
        let waited = until(LIMIT, "the jobs that were not acknowledged", || {
            let popped = self.pop(master, 32)?;
            for job in &popped {
                let number = job.number as u64;
                ensure!(owed.remove(&number), "job {number} is not owed");
                self.ask(master, job.ack_request(JOBS, POPPERS)?, &[])?;
            }
            Ok(popped.is_empty() && owed.is_empty())
        });
        waited.map_err(|error| error.context(format!("the poppers still lack {owed:?}")))
    }

    pub(super) fn pop(&self, master: &str, most: i32) -> anyhow::Result<Vec<Popped>> {
        let header = PopMessage {
            max_msg_nums: most,
            ..pop_header(POPPERS, JOBS, INVISIBLE_MILLIS)
        };
        let response = self.ask(master, requests::pop(&header), &NOTHING_POPPED)?;
        if response.code != response_code::SUCCESS {
            return Ok(Vec::new());
        }
        Popped::all_of(&response, self.group.name.as_str())
    }

    fn pass_barrier(
        &self,
        master: &str,
        drain: Drain,
        contents: &mut Contents,
    ) -> anyhow::Result<()> {
        self.commit(
            master,
            TELLERS,
            &Queue::new(LEDGER, 0),
            drain.barrier,
            contents,
        )?;
        self.await_order(OrderPhase::Stable)?;
        until_done(LIMIT, "the messages behind the barrier", || {
            let pulled = self.pull_new_queue(master)?;
            let expected = contents.queues.get(&Queue::new(LEDGER, 1));
            ensure!(
                Some(&pulled) == expected,
                "{pulled:?} in place of {expected:?}"
            );
            Ok(())
        })
    }

    pub(super) fn commit(
        &self,
        master: &str,
        group: &str,
        queue: &Queue,
        offset: i64,
        contents: &mut Contents,
    ) -> anyhow::Result<()> {
        let commit = requests::commit_offset(group, &queue.topic, queue.id, offset);
        self.ask(master, commit, &[])?;
        let offsets = contents.offsets.entry(group.to_owned()).or_default();
        offsets.insert(queue.clone(), offset);
        Ok(())
    }

    pub(super) fn send_plain(
        &self,
        master: &str,
        queue: &Queue,
        contents: &mut Contents,
    ) -> anyhow::Result<(u64, Receipt)> {
        self.append(master, queue, contents, |number| {
            self.send_of(queue, number, "")
        })
    }

    pub(super) fn send_lite(
        &self,
        master: &str,
        lite: &str,
        contents: &mut Contents,
    ) -> anyhow::Result<()> {
        let parent = Queue::new(SESSIONS, 0);
        let send = |number| self.send_of(&parent, number, &lite_property(lite));
        let (number, _) = self.append(master, &parent, contents, send)?;
        contents.append(&lite_queue(lite), number);
        Ok(())
    }
}

pub(super) fn lite_queue(lite: &str) -> Queue {
    Queue::new(&light::lite_queue(SESSIONS, lite), 0)
}

pub(super) fn commit_of(half: Half) -> EndTransaction<'static> {
    let receipt = Receipt {
        queue_offset: half.queue_offset,
        log_offset: half.log_offset,
    };
    commit_header(PAYMENTS, PAYMENTS, receipt, unique_id_of(half.number))
}
