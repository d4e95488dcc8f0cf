//! Checks that a broker has all that the group was filled with.
//!
//! **Invariant:** it changes nothing, and every count must be exact.

use super::link::Frame;
use super::size::{self, POP_GROUP, QUEUE_END, READERS, TIMER_TOPIC, queues_of};
use super::{Large, stage};
use crate::client::field;
use crate::requests;
use rmq_admin::Part;
use rmq_protocol::body::{Holding, HoldingKind, OtherReaders};
use rmq_protocol::message::Record;
use rmq_protocol::remoting::Command;

impl Large {
    pub(super) fn check_contents(&self, broker: &str) -> anyhow::Result<()> {
        stage("a read of every queue", || self.check_messages(broker))?;
        stage("the ends of expired queues", || self.check_ends(broker))?;
        let unread = self.size.queues() * u64::from(READERS - 1);
        stage("the holdings", || {
            self.check_holdings(broker, &OtherReaders::default(), unread)
        })
    }

    fn check_messages(&self, broker: &str) -> anyhow::Result<()> {
        let pulls = (0..self.size.clients()).flat_map(|number| {
            let group = size::group(number);
            queues_of(self.size.topics_of(number)).map(move |(topic, queue)| {
                let pull = requests::pull(&group, &topic, queue, QUEUE_END - 1, 32);
                Frame::new(pull, self.administrator)
            })
        });
        self.call_all(broker, pulls, |response| {
            let (record, length) = Record::decode(response.body)?;
            let sent = size::body(record.topic, record.queue_id, QUEUE_END - 1);
            let is_right = record.body == sent.as_bytes() && length == response.body.len();
            anyhow::ensure!(
                is_right,
                "a queue should hold only {sent}, and begins with {record:?}"
            );
            Ok(())
        })
    }

    fn check_ends(&self, broker: &str) -> anyhow::Result<()> {
        let ends = queues_of(self.size.quiet_topics()).map(|(topic, queue_id)| {
            let end = requests::max_offset(&topic, queue_id).with_ext("committed", "true");
            Frame::new(end, self.administrator)
        });
        self.call_all(broker, ends, |response| {
            let end: i64 = field(&Command::decode(response)?, "offset")?;
            anyhow::ensure!(
                end == 1,
                "a queue whose one message has expired ends at {end}"
            );
            Ok(())
        })
    }

    /// Asks as a drain does.
    pub(super) fn check_holdings(
        &self,
        broker: &str,
        others: &OtherReaders,
        unread: u64,
    ) -> anyhow::Result<()> {
        let group = &self.trio.group;
        let holdings =
            group
                .runtime
                .block_on(group.admin.holdings_at(broker, Part::Broker, others))?;
        let unknown = holdings.items.iter().find(|it| it.messages.is_none());
        anyhow::ensure!(unknown.is_none(), "a count is unknown: {unknown:?}");
        let count = |kind, is_ours: fn(&Holding) -> bool| -> u64 {
            let items = holdings
                .items
                .iter()
                .filter(|it| it.kind == kind && is_ours(it));
            items.filter_map(|it| it.messages).sum()
        };
        let found = [
            count(HoldingKind::Unread, |it| {
                it.topic.starts_with(size::TOPIC_PREFIX)
            }),
            count(HoldingKind::InFlight, |it| {
                it.group.as_deref() == Some(POP_GROUP)
            }),
            count(HoldingKind::Timer, |it| it.topic == TIMER_TOPIC),
        ];
        let expected = [unread, self.size.pops(), self.size.timers()];
        anyhow::ensure!(
            found == expected,
            "unread messages, pops in flight and timers are {found:?}, and should be {expected:?}"
        );
        Ok(())
    }
}
