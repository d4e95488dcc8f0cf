//! What a broker says of its replication, and the fence that stops its writes for a while.

use std::time::Duration;

use rmq_protocol::{
    body::{EpochEntryCache, HaRuntimeInfo},
    header::{FENCE_WRITES, FenceWrites, FenceWritesResponse},
    remoting::{Command, request_code},
};
use rmq_types::BrokerName;

use crate::{
    AdminClient, AskError, ConfigMap,
    client::{fields, request},
};

/// Sends that a Java broker had let in are in its log after this time.
const LET_IN: Duration = Duration::from_millis(100);

/// Writes of one master that shall stop, or go on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fence {
    /// Names the operation: nobody else can lift its fence.
    pub operation: String,
    /// The epoch that is fenced.
    pub epoch: i32,
    /// How long, in milliseconds, at most 10,000; 0 lifts it.
    pub millis: u32,
}

impl AdminClient {
    /// Replicas of a master, or the link of a replica (code 907).
    pub async fn ha_status(&self, addr: &str) -> Result<HaRuntimeInfo, AskError> {
        let request = Command::request(request_code::GET_BROKER_HA_STATUS);
        self.fetch(addr, request, HaRuntimeInfo::from_json).await
    }

    /// Epochs of a broker's log and its end (code 1007).
    pub async fn epochs(&self, addr: &str) -> Result<EpochEntryCache, AskError> {
        let request = Command::request(request_code::GET_BROKER_EPOCH_CACHE);
        self.fetch(addr, request, EpochEntryCache::from_json).await
    }

    /// Stops the writes of a master, which goes on by itself when the time is over. Gives the end of
    /// its log after the last write that it took.
    ///
    /// A Java broker knows no fence, but takes no sends before a time of its own clock that can be set.
    pub async fn fence_writes(&self, addr: &str, fence: &Fence) -> Result<i64, AskError> {
        let header = FenceWrites {
            operation: fence.operation.as_str().into(),
            master_epoch: fence.epoch,
            millis: fence.millis.into(),
        };
        let answer = self.ask(addr, request(FENCE_WRITES, &header)).await;
        if let Err(error) = &answer
            && error.is_unsupported()
        {
            return self.hold_back_sends(addr, fence.millis).await;
        }
        let header: FenceWritesResponse = fields(addr, FENCE_WRITES, &answer?.ext)?;
        Ok(header.fenced_offset)
    }

    async fn hold_back_sends(&self, addr: &str, millis: u32) -> Result<i64, AskError> {
        if millis > 0 {
            self.fill_epoch(addr).await?;
        }
        let until = match millis {
            0 => 0,
            millis => self.options.clock.now().millis() + i64::from(millis),
        };
        let key = "startAcceptSendRequestTimeStamp".to_owned();
        let keys = ConfigMap::from([(key, until.to_string())]);
        self.set_broker_config(addr, &keys).await?;
        tokio::time::sleep(LET_IN).await;
        Ok(self.epochs(addr).await?.max_offset)
    }

    /// A Java broker does not note an epoch that begins where the one before it did: later its log and the
    /// others seem to part there, and are copied anew. So an epoch without a message gets one.
    async fn fill_epoch(&self, addr: &str) -> Result<(), AskError> {
        let epochs = self.epochs(addr).await?;
        let last = epochs.epoch_list.last();
        let is_empty = last.is_some_and(|last| last.start_offset >= epochs.max_offset);
        if is_empty && let Ok(group) = BrokerName::parse(&epochs.broker_name) {
            // Without it nothing is lost but time.
            let _ = self.try_write(&group, addr).await;
        }
        Ok(())
    }
}
