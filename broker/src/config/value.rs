//! The broker's keys whose values are a fixed set of words.

use std::fmt;

use rmq_protocol::body::MessageRequestMode;

macro_rules! choice {
    ($(#[$doc:meta])* $name:ident { $($variant:ident = $text:literal),* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name {
            $(#[doc = concat!("`", $text, "`.")] $variant),*
        }
        rmq_config::choice!($name => $name { $($name::$variant => $text),* });
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self { $(Self::$variant => $text),* })
            }
        }
    };
}

choice! {
    /// When a send is answered: once the page cache has the message, or once the disk has.
    FlushDiskType { Async = "ASYNC_FLUSH", Sync = "SYNC_FLUSH" }
}
choice! {
    /// What the broker is in its group.
    BrokerRole { AsyncMaster = "ASYNC_MASTER", SyncMaster = "SYNC_MASTER", Slave = "SLAVE" }
}
choice! {
    /// How a group's queues are handed out when nobody said so per topic.
    RequestMode { Pull = "PULL", Pop = "POP" }
}

impl From<RequestMode> for MessageRequestMode {
    fn from(mode: RequestMode) -> Self {
        match mode {
            RequestMode::Pull => Self::Pull,
            RequestMode::Pop => Self::Pop,
        }
    }
}

choice! {
    /// What gives way when the volume fills with log that is not archived.
    WhenFull { Gap = "Gap", RefuseSends = "RefuseSends" }
}
choice! {
    /// What a broker with `restoreUrl` and an empty folder does.
    RestoreMode {
        Restore = "Restore",
        Standby = "Standby",
        Promote = "Promote",
        ForcePromote = "ForcePromote",
        Wait = "Wait",
        Completed = "Completed"
    }
}
