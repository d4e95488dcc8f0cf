//! Compares a running cluster with the description of its contents.
//!
//! **Invariant:** nothing is consumed. A master that serves must have its stored messages at once; only what is due, and
//! what a replica learns from its master, is awaited.

use super::contents::{
    Contents, Feature, LEDGER, NAMESPACE, ORDERS, Queue, TELLERS, TIMERS, key_of, tag_of,
};
use super::site::{LIMIT, Site, caller_of};
use crate::access::{APPLICATION, Login};
use crate::client::{NOTHING_PULLED, field, records};
use crate::poll::until_done;
use crate::requests;
use anyhow::{Context as _, ensure};
use rmq_admin::{KeyKind, TOOLS_GROUP, TimerQuery};
use rmq_protocol::header::DIRECT_FIELD;
use rmq_protocol::message::Record;
use rmq_protocol::message::properties::{self, names};
use rmq_protocol::order::{OrderPhase, OrderStatus};
use rmq_protocol::remoting::response_code;
use rmq_types::{TopicName, light};

const PULL_MESSAGES: i32 = 32;

impl Site {
    /// Checks what the NameServer and the controllers store, and the members' epochs.
    pub(super) fn check_servers(&self, contents: &Contents) -> anyhow::Result<()> {
        self.settle()?;
        let admin = &self.group.admin;
        let name_server = self.group.cluster.name_servers();
        let entries = self.wait(admin.kv_entries_at(&name_server, NAMESPACE))?;
        ensure!(
            entries == contents.name_server_entries,
            "the NameServer has {entries:?}"
        );
        let settings = until_done(LIMIT, "the controllers' settings", || {
            Ok(self.wait(self.group.controllers.config())?)
        })?;
        for (key, value) in &contents.controller_settings {
            let found = settings.get(key);
            ensure!(found == Some(value), "the controllers' {key} is {found:?}");
        }
        for member in self.group.members() {
            let log = self.wait(admin.epochs(&member.address))?;
            for (&epoch, &start) in &contents.epochs {
                let mut own = log.epoch_list.iter();
                ensure!(
                    own.any(|it| it.epoch == epoch && it.start_offset == start),
                    "epoch {epoch} began at {start}, and {} has {log:?}",
                    member.name
                );
            }
        }
        Ok(())
    }

    /// Checks everything that the broker group holds, on every member.
    pub(super) fn check_brokers(&self, contents: &Contents) -> anyhow::Result<()> {
        let master = self.settle()?;
        self.check_settings(&master, contents)?;
        for (queue, stored) in &contents.queues {
            let found = self.read(&master, queue)?;
            ensure!(
                found.starts_with(stored),
                "{queue:?} has {found:?} in place of {stored:?}"
            );
        }
        for member in self.group.members() {
            until_done(LIMIT, &format!("everything on {}", member.name), || {
                self.check_queues(&member.address, contents)?;
                self.check_offsets(&member.address, contents)
            })?;
        }
        self.check_keys(contents)?;
        if contents.has(Feature::Timers) {
            self.check_timers(&master, contents)?;
        }
        if contents.has(Feature::Users) {
            self.check_user(&master)?;
        }
        if let Some(drain) = contents.drain {
            let order = self.await_order(OrderPhase::Draining)?;
            ensure!(order.version == drain.list_version, "the list is {order:?}");
            let early = self.pull_new_queue(&master)?;
            ensure!(early.is_empty(), "{early:?} have passed the barrier");
        }
        Ok(())
    }

    fn check_settings(&self, master: &str, contents: &Contents) -> anyhow::Result<()> {
        let admin = &self.group.admin;
        for (topic, &queues) in &contents.topics {
            let config = self.wait(admin.topic_config(master, &TopicName::parse(topic)?))?;
            let found = config.map(|it| (it.read_queue_nums, it.write_queue_nums));
            ensure!(
                found == Some((queues, queues)),
                "{topic} has {found:?} queues in place of {queues}"
            );
        }
        let groups = self.wait(admin.groups_at(master))?;
        for (group, &retries) in &contents.consumer_groups {
            let found = groups.get(group).map(|it| it.retry_max_times);
            ensure!(
                found == Some(retries),
                "{group} has {found:?} retries in place of {retries}"
            );
        }
        self.check_offsets(master, contents)
    }

    fn check_offsets(&self, member: &str, contents: &Contents) -> anyhow::Result<()> {
        for (group, offsets) in &contents.offsets {
            for (queue, &committed) in offsets {
                let query = requests::query_offset(group, &queue.topic, queue.id, Some(false));
                let response = self.ask(member, query.with_ext(DIRECT_FIELD, "true"), &[])?;
                let found: i64 = field(&response, "offset")?;
                ensure!(
                    found == committed,
                    "{group} is at {found} of {queue:?} in place of {committed}"
                );
            }
        }
        Ok(())
    }

    /// Each queue has its stored messages, then those that were due, and no other.
    pub(super) fn check_queues(&self, member: &str, contents: &Contents) -> anyhow::Result<()> {
        for (queue, stored) in &contents.queues {
            let due = contents.due.get(queue).map_or(&[][..], Vec::as_slice);
            let expected = [stored, due].concat();
            let found = self.read(member, queue)?;
            ensure!(
                found == expected,
                "{queue:?} has {found:?} in place of {expected:?}"
            );
        }
        Ok(())
    }

    /// The messages that a member itself has in a queue. They must lie at the offsets from 0 on.
    fn read(&self, member: &str, queue: &Queue) -> anyhow::Result<Vec<u64>> {
        let mut numbers = Vec::new();
        loop {
            let next = numbers.len() as i64;
            // A broker responds with nothing while it fetches from the archive.
            let (response, end) =
                until_done(LIMIT, &format!("offset {next} of {queue:?}"), || {
                    let pull =
                        requests::pull(TOOLS_GROUP, &queue.topic, queue.id, next, PULL_MESSAGES);
                    let pull = pull.with_ext(DIRECT_FIELD, "true");
                    let response = self.ask(member, pull, &NOTHING_PULLED)?;
                    let end: i64 = field(&response, "maxOffset")?;
                    ensure!(next >= end || !response.body.is_empty(), "{response:?}");
                    Ok((response, end))
                })?;
            for record in records(&response.body)? {
                let number = number_of(&record, queue, numbers.len() as i64);
                numbers.push(number.with_context(|| format!("{queue:?} has {record:?}"))?);
            }
            if numbers.len() as i64 >= end {
                return Ok(numbers);
            }
        }
    }

    fn check_keys(&self, contents: &Contents) -> anyhow::Result<()> {
        let topic = TopicName::parse(ORDERS)?;
        let numbers = contents.queues.get(&Queue::new(ORDERS, 0));
        for &number in numbers.context("the contents have no orders")? {
            let key = key_of(number);
            // The index is built behind the log.
            until_done(LIMIT, &format!("the message with {key}"), || {
                let found =
                    self.wait(self.group.admin.messages_by_key(&topic, &key, KeyKind::Key))?;
                let messages = found.successes().flat_map(|(_, messages)| messages);
                let bodies: Vec<_> = messages.map(|it| it.body.clone()).collect();
                ensure!(bodies == [number.to_string()], "found {bodies:?}");
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Once the due ones have arrived, only the distant timer is pending.
    fn check_timers(&self, master: &str, contents: &Contents) -> anyhow::Result<()> {
        let query = TimerQuery {
            topic: Some(TopicName::parse(TIMERS)?),
            due_from: None,
            max: 10,
        };
        let distant = contents.distant_timer.iter();
        let expected: Vec<_> = distant
            .map(|it| (Some(key_of(it.number)), it.due_at))
            .collect();
        until_done(LIMIT, "the pending timers", || {
            let pending = self.wait(self.group.admin.pending_timers_at(master, &query))?;
            let found: Vec<_> = pending
                .messages
                .into_iter()
                .map(|it| (it.keys, it.due_at))
                .collect();
            ensure!(found == expected, "{found:?} in place of {expected:?}");
            Ok(())
        })
    }

    /// The stored user may read the end of [`ORDERS`] only, and only with its password.
    fn check_user(&self, master: &str) -> anyhow::Result<()> {
        let impostor = Login {
            password: "another-password",
            ..APPLICATION
        };
        for (login, topic, expected) in [
            (APPLICATION, ORDERS, response_code::SUCCESS),
            (APPLICATION, TIMERS, response_code::NO_PERMISSION),
            (impostor, ORDERS, response_code::NO_PERMISSION),
        ] {
            let caller = caller_of(Some(login));
            let code = self
                .wait(caller.call(master, requests::max_offset(topic, 0)))?
                .code;
            ensure!(code == expected, "{login:?} got code {code} for {topic}");
        }
        Ok(())
    }

    pub(super) fn await_order(&self, phase: OrderPhase) -> anyhow::Result<OrderStatus> {
        let topic = TopicName::parse(LEDGER)?;
        until_done(LIMIT, &format!("a list that is {phase}"), || {
            let order = self.wait(self.group.admin.order_status(&topic))?;
            let order = order.context("the topic keeps no order")?;
            ensure!(order.phase == phase, "{order:?}");
            Ok(order)
        })
    }

    /// What [`TELLERS`] get from the queue that the change of the list has added.
    pub(super) fn pull_new_queue(&self, master: &str) -> anyhow::Result<Vec<u64>> {
        let queue = Queue::new(LEDGER, 1);
        let pull = requests::pull(TELLERS, LEDGER, queue.id, 0, PULL_MESSAGES);
        let response = self.ask(master, pull, &NOTHING_PULLED)?;
        let pulled = records(&response.body)?.into_iter().zip(0..);
        pulled
            .map(|(record, offset)| number_of(&record, &queue, offset))
            .collect()
    }
}

/// Fails unless the record is intact, lies at this offset, and has the key and the tag of its number.
fn number_of(record: &Record<'_>, queue: &Queue, offset: i64) -> anyhow::Result<u64> {
    ensure!(record.verify_body().is_ok(), "the body is damaged");
    let property = |name| properties::get_str(record.properties, name).unwrap_or_default();
    let found = if light::is_light(&queue.topic) {
        property(names::INNER_MULTI_QUEUE_OFFSET).parse()?
    } else {
        record.queue_offset
    };
    ensure!(found == offset, "it belongs at offset {offset}");
    let number = str::from_utf8(record.body)?.parse()?;
    ensure!(property(names::KEYS) == key_of(number), "the key is wrong");
    ensure!(property(names::TAGS) == tag_of(number), "the tag is wrong");
    Ok(number)
}
