//! Values every crate shares: names, ids, offsets, timestamps, limits, pauses.
//!
//! Layer 0: no IO, no clock, no tokio. A value that exists here is legal; text from a socket or a
//! file becomes one of these through `parse`, once, at the edge.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

pub mod agreed;
pub mod build;
mod crash;
mod epoch;
mod hash;
pub mod health;
mod ids;
pub mod light;
pub mod limits;
pub mod member;
mod names;
mod pace;
pub mod pop;
pub mod system;
mod time;
pub mod units;

pub use agreed::{AgreedClock, AgreedTime};
pub use crash::is_crash_signal;
pub use epoch::{MasterEpoch, Moment, SyncStateSetEpoch};
pub use hash::{crc32_masked, java_hash, java_hash_behind};
pub use ids::{BrokerId, CommitLogOffset, MASTER_ID, QueueId, QueueOffset};
pub use names::{BrokerName, ClusterName, GroupName, NameError, TopicName, is_name_byte};
pub use pace::{Backoff, Pacer};
pub use time::{Clock, SystemClock, Timestamp};
