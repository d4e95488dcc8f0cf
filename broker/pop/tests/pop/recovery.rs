//! Queues that begin with the records and marks of an earlier process, which may be damaged.

use proptest::prelude::*;
use rmq_pop::{
    AckOutcome, Action, Actions, Begin, Bounds, ChangeAsk, Copied, Handle, InFlightMark, Init,
    Invisible, Now, Options, OrderAsk, OrderMessage, OrderState, PopAsk, Queue, Read, Recovery,
    SavedCheckpoint,
};
use rmq_types::{Moment, QueueOffset, Timestamp};

const INVISIBLE_MILLIS: u32 = 1000;
/// Offsets are drawn from a short queue, so that records often contradict each other.
const QUEUE_END: u64 = 24;

/// A queue, its clock, and the actions that nobody has carried out yet.
struct Rig {
    queue: Queue,
    out: Actions,
    millis: u64,
}

impl Rig {
    fn new() -> Self {
        Self {
            queue: Queue::new(Options::default()),
            out: Actions::new(),
            millis: 0,
        }
    }

    fn now(&self) -> Now {
        Now {
            steady: Moment::from_millis(self.millis),
            wall: Timestamp::from_millis(self.millis as i64),
        }
    }

    fn checkpoint_record(&mut self, offsets: &[u64], pop_time: i64) {
        let messages: Vec<_> = offsets
            .iter()
            .map(|it| (QueueOffset::new(*it), true))
            .collect();
        let saved = SavedCheckpoint {
            start: messages[0].0,
            pop_time: Timestamp::from_millis(pop_time),
            invisible: invisible(),
            revive_queue: 0,
            revive_offset: QueueOffset::new(0),
            messages: &messages,
        };
        self.queue
            .recover_checkpoint(self.now(), &saved, &mut self.out);
    }

    fn ack_record(&mut self, offsets: &[u64], pop_time: i64) {
        let start = QueueOffset::new(offsets[0]);
        let pop_time = Timestamp::from_millis(pop_time);
        let offsets = offsets.iter().copied().map(QueueOffset::new);
        self.queue
            .recover_acks(start, pop_time, offsets, &mut self.out);
    }

    fn order_file(&mut self, offsets: &[u64]) {
        let message = |offset: &u64| OrderMessage {
            offset: QueueOffset::new(*offset),
            acked: false,
            count: 0,
            visible_at: Timestamp::from_millis(INVISIBLE_MILLIS.into()),
        };
        let state = OrderState {
            attempt: None,
            pop_time: Timestamp::from_millis(0),
            invisible_millis: INVISIBLE_MILLIS,
            messages: offsets.iter().map(message).collect(),
            end: QueueOffset::new(0),
        };
        self.queue.recover_order(self.now(), &state);
    }

    /// Ends the recovery. The messages before `marked` may have been delivered without a record.
    fn recovered(&mut self, committed: u64, marked: Option<u64>) {
        let mark = marked.map(|next| InFlightMark {
            next: QueueOffset::new(next),
            until: Timestamp::from_millis(INVISIBLE_MILLIS.into()),
            span_millis: INVISIBLE_MILLIS,
        });
        let recovery = Recovery {
            committed: Some(QueueOffset::new(committed)),
            mark,
            ..Recovery::default()
        };
        self.queue.recovered(self.now(), &recovery, &mut self.out);
    }

    /// Pops from a queue that ends at `end`.
    fn pop(&mut self, is_ordered: bool, end: u64) {
        let ask = PopAsk {
            max: 4,
            invisible: invisible(),
            init: Init::Min,
            revive_queue: 0,
            order: is_ordered.then_some(OrderAsk {
                attempt: None,
                retry_max: None,
            }),
        };
        let end = QueueOffset::new(end);
        let bounds = Bounds {
            min: QueueOffset::new(0),
            max: end,
            end,
            stored: None,
            first_in_memory: false,
        };
        let now = self.now();
        if let Begin::Read(order) = self.queue.begin_pop(now, &ask, &bounds, &mut self.out) {
            let next = order.from.advance(order.max as u64).min(end);
            let offsets: Vec<_> = (order.from.get()..next.get())
                .map(QueueOffset::new)
                .collect();
            let read = Read {
                offsets: &offsets,
                next,
            };
            self.queue
                .finish_pop(now, order.ticket, &read, &mut self.out)
                .unwrap();
        }
    }

    fn carry_out(&mut self) {
        for action in std::mem::take(&mut self.out) {
            match action {
                Action::WriteCheckpoint(write) => {
                    self.queue
                        .record_written(write.key, QueueOffset::new(0), &mut self.out);
                }
                Action::Redeliver(message) => {
                    self.queue
                        .redelivered(self.now(), message, Copied::Done, &mut self.out);
                }
                _ => {}
            }
        }
    }

    fn step(&mut self, kind: u8, offset: u64, pop_time: i64) {
        let handle = handle(offset, pop_time);
        match kind {
            0 | 1 => self.pop(kind == 1, QUEUE_END),
            2 => self.pop(false, offset),
            3 => drop(self.queue.ack_order(self.now(), handle, &mut self.out)),
            4 | 5 => {
                let ask = ChangeAsk {
                    handle,
                    invisible: invisible(),
                    suspend: false,
                };
                let _ = self.queue.change_order(self.now(), ask, &mut self.out);
            }
            6 => {
                self.millis += u64::from(INVISIBLE_MILLIS);
                self.queue.tick(self.now(), &mut self.out);
            }
            7 => self.queue.save_all(&mut self.out),
            _ => self.carry_out(),
        }
    }
}

fn invisible() -> Invisible {
    Invisible::of_pop(INVISIBLE_MILLIS.into()).unwrap()
}

fn handle(offset: u64, pop_time: i64) -> Handle {
    Handle {
        offset: QueueOffset::new(offset),
        pop_time: Timestamp::from_millis(pop_time),
    }
}

#[test]
fn a_message_without_a_record_can_be_acked_behind_a_checkpoint_that_was_finished_before_the_crash()
{
    let mut rig = Rig::new();
    rig.checkpoint_record(&[0, 1], 0);
    rig.checkpoint_record(&[4, 5], 0);
    rig.ack_record(&[4, 5], 0);
    rig.recovered(2, Some(8));
    for offset in [2, 3, 6, 7] {
        assert_eq!(
            rig.queue.ack(handle(offset, 0), &mut rig.out),
            AckOutcome::Done,
            "message {offset}"
        );
    }
}

fn offsets() -> impl Strategy<Value = Vec<u64>> {
    prop::collection::btree_set(0..QUEUE_END, 1..5).prop_map(Vec::from_iter)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(rmq_testing::effort(200, 2000)))]

    #[test]
    fn files_that_contradict_each_other_never_fail_an_assertion(
        records in prop::collection::vec((offsets(), 0..2_i64, any::<bool>()), 0..5),
        order in prop::option::of(offsets()),
        committed in 0..QUEUE_END,
        marked in prop::option::of(0..QUEUE_END),
        steps in prop::collection::vec((0..9_u8, 0..QUEUE_END, 0..2_i64), 0..80),
    ) {
        let mut rig = Rig::new();
        for (offsets, pop_time, is_acked) in &records {
            rig.checkpoint_record(offsets, *pop_time);
            if *is_acked {
                rig.ack_record(offsets, *pop_time);
            }
        }
        if let Some(offsets) = &order {
            rig.order_file(offsets);
        }
        rig.recovered(committed, marked);
        for (kind, offset, pop_time) in steps {
            rig.step(kind, offset, pop_time);
        }
    }
}
