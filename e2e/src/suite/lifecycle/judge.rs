//! Whether what clients can see of a cluster agrees with the model.
//!
//! **Invariant:** pure. The model learns only the offsets that no acknowledgement named, and each only once.

use super::model::{Fate, Message, Model, Progress, Queue, Source, Stage};
use super::step::Consumer;
use crate::suite::fixtures::delivery::Broken;
use crate::suite::fixtures::history::{self, Ack, History, Seen};
use crate::suite::fixtures::ledger::What;
use std::collections::BTreeMap;

/// What clients can see without consuming anything.
#[derive(Debug, Default)]
pub(super) struct Sight {
    /// Every queue in the routes, from its first message to its last.
    pub(super) queues: BTreeMap<Queue, Vec<Seen>>,
    /// Where a consumer with default settings would go on.
    pub(super) positions: BTreeMap<(Consumer, Queue), i64>,
    /// As each broker group reports it.
    pub(super) lags: BTreeMap<(Consumer, Source, u8), i64>,
}

/// A broken promise.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Breach {
    #[error("lost or hidden: {0}")]
    Lost(String),
    #[error("must not be readable: {0}")]
    Back(String),
    #[error("out of order: {0}")]
    Disorder(String),
    #[error("skipped: {0}")]
    Skipped(String),
    #[error("progress was lost: {0}")]
    Rewound(String),
    #[error("wrong lag: {0}")]
    Lag(String),
    #[error("{0:?}: {1}")]
    Undelivered(Consumer, Broken),
}

/// Every promised message is readable and in order, nothing deleted is back, and no consumer has moved.
pub(super) fn judge(model: &mut Model, sight: &Sight) -> Result<(), Breach> {
    for (queue, stored) in &sight.queues {
        recognise(model, *queue, stored)?;
    }
    let mut promised = BTreeMap::<Queue, Vec<&Message>>::new();
    for message in model
        .promised()
        .filter(|it| !it.is_only_a_retry(&model.shape))
    {
        promised.entry(message.queue).or_default().push(message);
    }
    for (queue, messages) in &promised {
        let stored = sight.queues.get(queue).map_or(&[][..], Vec::as_slice);
        judge_queue(*queue, messages, stored)?;
    }
    for (&(consumer, queue), &position) in &sight.positions {
        for message in promised.get(&queue).into_iter().flatten() {
            let Stage::At(offset) = message.stage else {
                continue;
            };
            let at = |state| {
                format!(
                    "{consumer:?} go on at {position} of {queue:?}, and offset {offset} is {state}"
                )
            };
            match message.progress.get(&consumer) {
                Some(Progress::Owed) if offset < position => {
                    return Err(Breach::Skipped(at("unread")));
                }
                Some(Progress::Consumed) if offset >= position => {
                    return Err(Breach::Rewound(at("consumed")));
                }
                _ => {}
            }
        }
    }
    Ok(())
}

fn recognise(model: &mut Model, queue: Queue, stored: &[Seen]) -> Result<(), Breach> {
    let known = model
        .messages
        .iter_mut()
        .filter(|it| (it.queue.source, it.queue.group) == (queue.source, queue.group));
    let mut known: BTreeMap<_, _> = known.map(|it| (it.number, it)).collect();
    let mut last = None;
    for &Seen { offset, number, .. } in stored {
        let at =
            |what: &str| format!("offset {offset} of {queue:?} has message {number:?}, {what}");
        let Some(message) = number.and_then(|number| known.get_mut(&number)) else {
            return Err(Breach::Back(at("which this cluster did not get there")));
        };
        match message.stage {
            _ if message.fate == Fate::Deleted => {
                return Err(Breach::Back(at("which was deleted")));
            }
            Stage::Open(_) => return Err(Breach::Back(at("which is not committed"))),
            // One whose queue has left meanwhile enters another.
            Stage::Due => (message.queue, message.stage) = (queue, Stage::At(offset)),
            _ if message.queue != queue && !message.may_repeat => {
                return Err(Breach::Disorder(at("which belongs to another queue")));
            }
            Stage::Stored => message.stage = Stage::At(offset),
            Stage::At(_) => {}
        }
        if message.is_ordered && last.replace(message.number) >= number {
            return Err(Breach::Disorder(at("behind a later one")));
        }
    }
    Ok(())
}

fn judge_queue(queue: Queue, promised: &[&Message], stored: &[Seen]) -> Result<(), Breach> {
    let mut history = History {
        acks: Vec::new(),
        consumed: stored.to_vec(),
    };
    for &&Message { number, stage, .. } in promised {
        match stage {
            Stage::At(offset) => history.acks.push(Ack {
                number,
                queue: queue.id,
                offset,
                physical: 0,
                broker: format!("group {}", queue.group),
                began: 0,
                ended: 0,
            }),
            Stage::Stored => {
                return Err(Breach::Lost(format!(
                    "message {number} is not in {queue:?}"
                )));
            }
            Stage::Open(_) | Stage::Due => {}
        }
    }
    for fault in history::all_faults_of_queues(&history, stored) {
        let text = || format!("{:?}: {fault}", queue.source);
        let what = match &fault {
            history::Fault::Misplaced(it) => Some(&it.what),
            _ => None,
        };
        match what {
            // Released messages leave gaps; a promised one that is missing is reported as lost.
            Some(What::Gap { .. }) => {}
            Some(&What::Twice { number, .. }) => {
                if promised
                    .iter()
                    .any(|it| it.number == number && !it.may_repeat)
                {
                    return Err(Breach::Disorder(text()));
                }
            }
            _ => return Err(Breach::Lost(text())),
        }
    }
    Ok(())
}

/// Each lag equals the model's. Where the model allows a message to come or not, it may be counted or not.
pub(super) fn judge_lags(model: &Model, sight: &Sight) -> Result<(), Breach> {
    for (&(consumer, source, group), &lag) in &sight.lags {
        let (mut least, mut most) = (0, 0);
        let is_here = |it: &&Message| {
            (it.queue.source, it.queue.group) == (source, group) && it.fate != Fate::Deleted
        };
        for message in model.messages.iter().filter(is_here) {
            let progress = message.progress.get(&consumer);
            // The lag of lite topics covers only those in which the group has an offset.
            let is_covered = source != Source::Lite
                || sight.positions.get(&(consumer, message.queue)) > Some(&0);
            let waits = message.is_promised(&model.shape) && matches!(message.stage, Stage::At(_));
            least += i64::from(is_covered && waits && progress == Some(&Progress::Owed));
            if progress != Some(&Progress::Consumed) && !matches!(message.stage, Stage::Open(_)) {
                most += 1;
            }
            most += i64::from(message.may_repeat);
        }
        if !(least..=most).contains(&lag) {
            return Err(Breach::Lag(format!(
                "group {group} reports {lag} for {consumer:?} in {source:?}, and the model has {least} to {most}"
            )));
        }
    }
    Ok(())
}
