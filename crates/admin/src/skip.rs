//! Skips the one message for which a group's queue waits.
//!
//! **Invariant:** the caller names the message, so repeating a skip never skips a second one.

use rmq_types::{GroupName, QueueOffset, TopicName};

use crate::{AdminClient, Found, MessagePlace, OffsetError, ReadError, ResetTo};

/// Why a message was not skipped.
#[derive(Debug, thiserror::Error)]
pub enum SkipError {
    /// The message or the group's offset cannot be read, or the broker refused the reset.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The reset could not be sent.
    #[error(transparent)]
    Reset(#[from] OffsetError),
    /// The group waits for another message.
    #[error(
        "nothing was skipped: group {group} is at offset {oldest} of this queue, not at {offset}; only \
         its oldest unconsumed message can be skipped"
    )]
    NotOldest {
        /// The group.
        group: GroupName,
        /// The first offset that it has not finished.
        oldest: QueueOffset,
        /// The offset that was to be skipped.
        offset: QueueOffset,
    },
}

impl AdminClient {
    /// The message at a place, if it is the group's oldest unconsumed one in its queue.
    pub async fn skippable(
        &self,
        group: &GroupName,
        place: &MessagePlace,
    ) -> Result<Found, SkipError> {
        let (queue, message) = self.message_at(place).await?;
        let oldest = self.oldest_unconsumed(group, &place.topic, &queue).await?;
        if oldest != place.offset {
            return Err(SkipError::NotOldest {
                group: group.clone(),
                oldest,
                offset: place.offset,
            });
        }
        Ok(Found { queue, message })
    }

    /// Moves a group past a message that [`Self::skippable`] has just returned.
    pub async fn skip(
        &self,
        group: &GroupName,
        topic: &TopicName,
        found: &Found,
    ) -> Result<(), SkipError> {
        let next = ResetTo::Offset(QueueOffset::new(found.message.queue_offset.get() + 1));
        for answer in self
            .reset_offsets(group, topic, Some(&found.queue), next)
            .await?
        {
            answer.outcome.map_err(ReadError::from)?;
        }
        Ok(())
    }
}
