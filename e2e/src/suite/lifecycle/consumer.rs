//! The consumer groups: they pull or pop, and the model hears of all that they get.
//!
//! **Invariant:** a group asks for the first message only when it joins a topic. From then on it has the default
//! settings of the official clients, which begin a queue without an offset at its end.

use super::clients::{Clients, Routes, group_name};
use super::judge::Breach;
use super::model::{Model, Progress, Queue, Source};
use super::producer::WAIT_MILLIS;
use super::step::{Consumer, Topic};
use crate::requests::{self, pop_header};
use crate::suite::fixtures::popping::Popped;
use rmq_protocol::header::{POP_INIT_MAX, PopMessage};
use rmq_protocol::remoting::response_code;

/// The invisible time of messages that are acknowledged at once.
const AMPLE_MILLIS: i64 = 20_000;

impl Clients {
    /// Lets a new group, or the group of a new topic, begin at the first message. An offset that has outlived a
    /// deletion counts, as it would for a real client.
    pub(super) fn join(
        &self,
        master: &str,
        consumer: Consumer,
        queue: Queue,
    ) -> anyhow::Result<()> {
        let position = self.position(master, consumer, queue)?;
        self.commit(master, consumer, queue, position.unwrap_or(0))
    }

    /// Every group consumes what it can get now.
    pub(super) fn consume(&self, routes: &Routes, model: &mut Model) -> anyhow::Result<()> {
        for consumer in model.shape.consumers() {
            for (&queue, master) in routes
                .iter()
                .filter(|(it, _)| it.source.is_read_by(consumer))
            {
                if !model.shape.pops(consumer) {
                    self.pull_on(master, consumer, queue, model)?;
                } else if queue.id == 0 {
                    while self.pop(master, queue, Progress::Consumed, model)? {}
                }
            }
        }
        if model.shape.has(Consumer::Poppers) && !model.shape.pops(Consumer::Poppers) {
            self.pull_pop_retries(Topic::Orders, model)?;
            self.pull_pop_retries(Topic::Audit, model)?;
        }
        Ok(())
    }

    /// The groups consume only what has reached their retry topics.
    pub(super) fn consume_retries(&self, routes: &Routes, model: &mut Model) -> anyhow::Result<()> {
        for (&queue, master) in routes {
            if queue.source == Source::Retries && model.shape.has(Consumer::Pullers) {
                self.pull_on(master, Consumer::Pullers, queue, model)?;
            }
        }
        if model.shape.has(Consumer::Poppers) {
            self.pull_pop_retries(Topic::Orders, model)?;
            self.pull_pop_retries(Topic::Audit, model)?;
        }
        Ok(())
    }

    /// What was in flight at a return to pull comes again through the retry topic, which Java's client then pulls.
    fn pull_pop_retries(&self, topic: Topic, model: &mut Model) -> anyhow::Result<()> {
        let source = Source::PopRetries(topic);
        for (group, master, _) in self.route(source.name())? {
            self.pull_on(
                &master,
                Consumer::Poppers,
                Queue {
                    source,
                    group,
                    id: 0,
                },
                model,
            )?;
        }
        Ok(())
    }

    fn pull_on(
        &self,
        master: &str,
        consumer: Consumer,
        queue: Queue,
        model: &mut Model,
    ) -> anyhow::Result<()> {
        let position = self.position(master, consumer, queue)?;
        let (pulled, end) = self.pull(master, consumer.name(), queue, position.unwrap_or(0))?;
        let source = match queue.source {
            Source::PopRetries(topic) => Source::Topic(topic),
            other => other,
        };
        if position.is_some() {
            for number in pulled.iter().filter_map(|it| it.number) {
                model
                    .deliver(consumer, (source, number), Progress::Consumed)
                    .map_err(Breach::Back)?;
            }
        }
        // A lite topic exists only from its first message on.
        if queue.source == Source::Lite && end == 0 {
            return Ok(());
        }
        self.commit(master, consumer, queue, end)
    }

    /// Pops once from the topic and the broker group of a queue, and returns whether anything came.
    pub(super) fn pop(
        &self,
        master: &str,
        queue: Queue,
        progress: Progress,
        model: &mut Model,
    ) -> anyhow::Result<bool> {
        const EMPTY: [i32; 2] = [
            response_code::POLLING_TIMEOUT,
            response_code::PULL_NOT_FOUND,
        ];
        let (topic, group) = (queue.source.name(), Consumer::Poppers.name());
        let acknowledges = progress == Progress::Consumed;
        let invisible = if acknowledges {
            AMPLE_MILLIS
        } else {
            WAIT_MILLIS
        };
        let header = PopMessage {
            init_mode: POP_INIT_MAX,
            ..pop_header(group, topic, invisible)
        };
        let response = self.ask(master, requests::pop(&header), &EMPTY)?;
        if response.code != response_code::SUCCESS {
            return Ok(false);
        }
        let popped = Popped::all_of(&response, &group_name(queue.group))?;
        for one in &popped {
            if acknowledges {
                self.ask(master, one.ack_request(topic, group)?, &[])?;
            }
            let message = (queue.source, one.number as u64);
            model
                .deliver(Consumer::Poppers, message, progress)
                .map_err(Breach::Back)?;
        }
        Ok(!popped.is_empty())
    }
}
