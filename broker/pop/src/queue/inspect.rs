//! The state of single messages, for tools. Nothing here changes the queue.

use rmq_types::{QueueOffset, Timestamp};

use super::{OrderBatch, OrderMessage, Queue};

/// How far the group is with one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageState {
    /// A later pop will deliver it.
    Waiting,
    /// It is delivered and not acknowledged.
    InFlight {
        /// When its invisible time ends.
        visible_at: Timestamp,
    },
    /// It was acknowledged, filtered out, or copied to another topic.
    Finished,
}

impl Queue {
    /// The state of the message at an offset.
    #[must_use]
    pub fn state_of(&self, offset: QueueOffset) -> MessageState {
        if let Some(message) = self.unacked_in_order().find(|one| one.offset == offset) {
            return MessageState::InFlight {
                visible_at: message.visible_at,
            };
        }
        let offset = offset.get();
        if let Some((place, _)) = self.buffer.claim(offset)
            && let Some(checkpoint) = self.buffer.get(place)
        {
            let popped_at = Timestamp::from_millis(checkpoint.pop_time);
            return MessageState::InFlight {
                visible_at: popped_at.plus_millis(checkpoint.invisible.into()),
            };
        }
        let is_unread = offset >= self.position() && self.ahead.behind(offset) == offset;
        if is_unread || self.again.behind(offset) > offset {
            MessageState::Waiting
        } else {
            MessageState::Finished
        }
    }

    /// The first offset that is not finished. The committed offset may be past it.
    #[must_use]
    pub fn oldest_unfinished(&self) -> QueueOffset {
        let candidates = [
            self.buffer.first_claimed(),
            self.order.as_ref().and_then(OrderBatch::first_open),
            self.again.first().map(|(start, _)| start),
        ];
        QueueOffset::new(
            candidates
                .into_iter()
                .flatten()
                .fold(self.position(), u64::min),
        )
    }

    /// The messages that hold an ordered queue back, oldest first.
    pub fn unacked_in_order(&self) -> impl Iterator<Item = OrderMessage> + use<> {
        let batch = self.order_state().into_iter();
        batch
            .flat_map(|batch| batch.messages)
            .filter(|message| !message.acked)
    }
}
