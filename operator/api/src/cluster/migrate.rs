//! The Java cluster that this one takes over from.
//!
//! **Invariant:** a manifest names a Secret and never holds a credential.

use crate::quantity::ByteQuantity;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The Java cluster that this one takes over from.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MigrateFromSpec {
    /// Addresses (`host:port`) of all NameServers of the Java cluster, written as its clients write
    /// them. A change restarts no pod.
    #[schemars(
        length(min = 1, max = 9),
        inner(
            length(min = 3, max = 261),
            regex(pattern = r"^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?:[0-9]{1,5}$")
        )
    )]
    pub name_servers: Vec<String>,
    /// Secret with the keys `accessKey` and `secretKey` of an administrator of the Java cluster.
    /// Needed only if that cluster has access control.
    #[schemars(length(min = 1, max = 253))]
    pub credentials_secret: Option<String>,
    /// Most bytes that each group copies per second, such as `50Mi`. If omitted, there is no limit. A
    /// change restarts no pod.
    pub max_bytes_per_second: Option<ByteQuantity>,
}
