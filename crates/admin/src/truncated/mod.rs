//! Log tails that brokers saved before a truncation: listing, resending and deleting them.
//!
//! **Invariant:** resending reports one outcome for every record that it reads, keeps each message's unique
//! id, and never changes the tail. When it stops early, the error says where to go on.

mod plan;

use std::{collections::BTreeSet, ops::ControlFlow, time::Duration};

use rmq_protocol::{
    body::{SavedTailInfo, SavedTails},
    header::{
        DELETE_SAVED_TAIL, DeleteSavedTail, LIST_SAVED_TAILS, READ_SAVED_TAIL, ReadSavedTail,
        SendMessageResponse,
    },
    message::{
        Record,
        properties::{self, names},
    },
    remoting::{Command, request_code},
};
use tokio::time::sleep;

use crate::{
    AdminClient, Answers, AskError, BrokerRef, Scope, Target,
    answers::ask_all,
    client::{fields, request},
};
use plan::{Plan, Resend};

/// How often one message is tried while its group has no master that takes it.
const ATTEMPTS_MAX: u32 = 5;
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// Most delayed messages that are remembered in order to skip their delivered copies.
const DELAYED_MAX: usize = 1_000_000;

/// Which records of a saved tail to resend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResendTail {
    /// The broker that has the tail.
    pub addr: String,
    /// Its group, whose present master gets the messages.
    pub group: String,
    /// The tail.
    pub tail: SavedTailInfo,
    /// Log offset of the first record; the tail's start if `None`.
    pub from: Option<u64>,
    /// Only say what would be sent.
    pub dry_run: bool,
}

/// What became of one record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resent {
    /// Its offset in the log that was truncated.
    pub offset: u64,
    /// Whether it was confirmed there.
    pub confirmed: bool,
    /// The topic that it is sent to, or that it was stored in if it is not sent.
    pub topic: String,
    /// The queue, likewise.
    pub queue: i32,
    /// The producer's id of it.
    pub unique_id: Option<String>,
    /// Its keys, separated by spaces.
    pub keys: Option<String>,
    /// What happened.
    pub outcome: ResendOutcome,
}

/// See [`Resent`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResendOutcome {
    /// The master stored it, under this offset id.
    Sent(String),
    /// A dry run would have sent it.
    Planned,
    /// It is not a user's message, or is sent through another record; why.
    Skipped(&'static str),
    /// The master refused it, or it is damaged; why.
    Failed(String),
}

/// Resending stopped before the end of the tail.
#[derive(Debug, thiserror::Error)]
#[error("stopped at offset {offset}: {cause}")]
pub struct ResendError {
    /// The first record without an outcome. It may have been stored if the master did not answer.
    pub offset: u64,
    /// Why.
    pub cause: Box<dyn std::error::Error + Send + Sync>,
}

impl ResendError {
    fn at<E: Into<Box<dyn std::error::Error + Send + Sync>>>(offset: u64) -> impl Fn(E) -> Self {
        move |cause| Self {
            offset,
            cause: cause.into(),
        }
    }
}

impl AdminClient {
    /// The saved tails of each broker.
    pub async fn saved_tails(&self, targets: Vec<Target>) -> Answers<SavedTails> {
        ask_all(targets, |addr| async move {
            let request = Command::request(LIST_SAVED_TAILS);
            self.fetch(&addr, request, SavedTails::from_json).await
        })
        .await
    }

    /// Deletes a saved tail for good.
    pub async fn delete_saved_tail(&self, addr: &str, id: u64) -> Result<(), AskError> {
        let header = DeleteSavedTail { id: id as i64 };
        self.tell(addr, request(DELETE_SAVED_TAIL, &header)).await
    }

    /// Sends the users' messages of a saved tail to the group's present master, one at a time and in order.
    /// `report` gets the outcome of each record, and may end the run.
    pub async fn resend_tail(
        &self,
        job: &ResendTail,
        mut report: impl FnMut(Resent) -> ControlFlow<()>,
    ) -> Result<(), ResendError> {
        let mut run = Run {
            admin: self,
            job,
            master: None,
            delayed: BTreeSet::new(),
        };
        let first = job.from.unwrap_or(job.tail.start);
        let (mut position, mut next) = (0, first);
        loop {
            let header = ReadSavedTail {
                id: job.tail.id as i64,
                position,
            };
            let answer = self.ask(&job.addr, request(READ_SAVED_TAIL, &header)).await;
            let records = answer.map_err(ResendError::at(next))?.body;
            if records.is_empty() {
                return Ok(());
            }
            position += records.len() as i64;
            let mut rest: &[u8] = &records;
            while !rest.is_empty() {
                let (record, length) = Record::decode(rest).map_err(ResendError::at(next))?;
                rest = rest.get(length..).unwrap_or_default();
                let offset = record.physical_offset.unsigned_abs();
                if offset < first {
                    continue;
                }
                if report(run.resend(&record).await?).is_break() {
                    return Ok(());
                }
                next = offset + length as u64;
            }
        }
    }
}

/// One run over a tail.
struct Run<'a> {
    admin: &'a AdminClient,
    job: &'a ResendTail,
    master: Option<String>,
    /// Topic and unique id of the delayed messages that were sent.
    delayed: BTreeSet<(String, String)>,
}

impl Run<'_> {
    async fn resend(&mut self, record: &Record<'_>) -> Result<Resent, ResendError> {
        let offset = record.physical_offset.unsigned_abs();
        let text = |name| properties::get_str(record.properties, name).map(str::to_owned);
        let unique_id = text(names::UNIQ_KEY);
        let (mut topic, mut queue) = (record.topic.to_owned(), record.queue_id);
        let outcome = match plan::plan(record) {
            Plan::Skip(why) => ResendOutcome::Skipped(why),
            Plan::Refuse(why) => ResendOutcome::Failed(why.to_owned()),
            Plan::Send(message) => {
                (topic, queue) = (message.topic.to_owned(), message.queue);
                let key = unique_id.clone().map(|id| (topic.clone(), id));
                if !message.delayed && key.as_ref().is_some_and(|key| self.delayed.remove(key)) {
                    ResendOutcome::Skipped("delivered copy of a delayed message in this tail")
                } else {
                    let outcome = self.send(record, &message, offset).await?;
                    let failed = matches!(outcome, ResendOutcome::Failed(_));
                    if message.delayed && !failed && self.delayed.len() < DELAYED_MAX {
                        self.delayed.extend(key);
                    }
                    outcome
                }
            }
        };
        Ok(Resent {
            offset,
            confirmed: offset < self.job.tail.confirmed,
            topic,
            queue,
            unique_id,
            keys: text(names::KEYS),
            outcome,
        })
    }

    /// A refusal of this one message is its outcome; a group that takes nothing ends the run.
    async fn send(
        &mut self,
        record: &Record<'_>,
        message: &Resend<'_>,
        offset: u64,
    ) -> Result<ResendOutcome, ResendError> {
        if self.job.dry_run {
            return Ok(ResendOutcome::Planned);
        }
        let code = request_code::SEND_MESSAGE_V2;
        let send = request(code, &message.header(record, &self.job.group));
        let send = send.with_body(record.body.to_vec());
        let mut attempts = 1;
        loop {
            let error = match self.master().await.map_err(ResendError::at(offset))? {
                None => AskError::no_master(&self.job.group),
                Some(addr) => match self.admin.ask(&addr, send.clone()).await {
                    Ok(answer) => {
                        let sent = fields::<SendMessageResponse<'_>>(&addr, code, &answer.ext);
                        let id = sent.map(|sent| sent.msg_id.into_owned());
                        return Ok(ResendOutcome::Sent(id.unwrap_or_default()));
                    }
                    Err(error) => error,
                },
            };
            if !error.is_retryable() {
                return Ok(ResendOutcome::Failed(error.to_string()));
            }
            if attempts == ATTEMPTS_MAX {
                return Err(ResendError::at(offset)(error));
            }
            (attempts, self.master) = (attempts + 1, None);
            sleep(RETRY_AFTER).await;
        }
    }

    async fn master(&mut self) -> Result<Option<String>, crate::TargetError> {
        if self.master.is_none() {
            let group = Scope::Brokers(vec![BrokerRef::Name(self.job.group.clone())]);
            let masters = self.admin.targets(&group).await?;
            self.master = masters.into_iter().find_map(|master| master.addr);
        }
        Ok(self.master.clone())
    }
}
