//! Lite topics on a broker with small limits, quick expiry and users, under the Java gRPC client.
//!
//! **Invariant:** our broker and Java's get the same keys, whose numbers `LiteLimits.java` expects.

use super::{Case, clients};
use crate::access::ROOT;
use crate::cluster::Cluster;
use crate::target::{Against, Target};
use std::collections::BTreeMap;
use std::path::Path;

const KEYS: [(&str, &str); 5] = [
    ("maxLiteSubscriptionCount", "3"),
    ("enableLmqQuota", "true"),
    ("maxLmqConsumeQueueNum", "4"),
    ("minLiteTTl", "1000"),
    ("liteTtlCheckInterval", "1000"),
];
const MANIFEST: &str = include_str!("lite_limits.yaml");

pub(super) fn run(against: Against, only: Option<&str>, log: &Path) -> anyhow::Result<Vec<Case>> {
    let target = match against {
        Against::Ours => Target::Ours(Box::new(start()?)),
        Against::Java | Against::JavaProxy => {
            Target::all_java(&KEYS.map(|(key, value)| (key, value.to_owned())))?
        }
    };
    clients::java_grpc_on(target, only.unwrap_or("LiteLimits"), log)
}

fn start() -> anyhow::Result<Cluster> {
    let keys = serde_json::to_string(&BTreeMap::from(KEYS))?;
    let cluster = Cluster::builder(MANIFEST.replace("KEYS", &keys));
    cluster.users([ROOT.user, "reader", "writer"]).start()
}
