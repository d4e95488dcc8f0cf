//! The file that `rocketmq up` gets for a shape.
//!
//! **Invariant:** besides the shape and the drawn variant, only sizes and timers differ from the defaults, so that
//! steps are quick.

use super::super::shape::{Shape, object};
use crate::access::ROOT;
use crate::variant;
use rmq_testing::{Flush, Variant};
use serde_json::{Value, json};

const CLUSTER: &str = "life";
/// A topic on every group, whose messages only move the log on.
pub(super) const PADDING: &str = "padding";
pub(super) const FILE_BYTES: usize = 65_536;

/// The keys that bound what clients make a broker remember.
pub(super) const BOUNDS: [&str; 3] = [
    "storedStateBytesMax",
    "sessionStateBytesMax",
    "userSharePercent",
];
/// Values of [`BOUNDS`] that suffice for a life, so that any refusal is a fault. The built-in topics count about 600 KiB.
const TIGHT: [u32; 3] = [1 << 20, 1 << 20, 25];
/// The least values that [`BOUNDS`] take.
pub(super) const LEAST: [u32; 3] = [1, 1 << 20, 1];

pub(super) fn set_bounds(spec: &mut Value, values: [u32; 3]) {
    for (key, value) in BOUNDS.into_iter().zip(values) {
        spec["brokers"]["config"][key] = value.to_string().into();
    }
}

/// What the life has drawn, with the other flush mode while the shape is tuned.
pub(super) fn variant_of(shape: &Shape) -> Option<Variant> {
    let drawn = variant::for_brokers()?;
    let flush = match drawn.flush {
        flush if !shape.is_tuned => flush,
        Flush::Async => Flush::Sync,
        Flush::Sync => Flush::Async,
    };
    Some(Variant { flush, ..drawn })
}

/// The `RocketMQCluster`. `url` is that of the shape's archive.
pub(super) fn cluster(shape: &Shape, url: Option<&str>) -> Value {
    let mut spec = json!({
        "version": env!("CARGO_PKG_VERSION"),
        "nameServer": {"replicas": 1},
        "brokers": {"groups": shape.groups, "replicasPerGroup": shape.replicas, "config": {
            "mappedFileSizeCommitLog": FILE_BYTES.to_string(),
            "mappedFileSizeConsumeQueue": "2000",
            "maxMessageSize": (FILE_BYTES / 2).to_string(),
            "maxHashSlotNum": "100",
            "maxIndexNum": "2000",
            "messageDelayLevel": "1s 2s",
            // As on a busy broker, the first message of a queue is soon far from the end of the log.
            "accessMessageInMemoryMaxRatio": "0",
        }},
    });
    if shape.has_controllers {
        spec["controller"] = json!({"replicas": 1});
    }
    if let Some(url) = url {
        let interval = if shape.is_tuned { "2s" } else { "1s" };
        spec["archive"] = json!({"url": url, "interval": interval});
    }
    if let Some(variant) = variant_of(shape) {
        variant::set_in_spec(variant, &mut spec);
    }
    if shape.is_tuned {
        spec["brokers"]["config"]["syncFlushMaxDelayMillis"] = "10".into();
    }
    if shape.is_bounded {
        set_bounds(&mut spec, TIGHT);
    }
    if shape.is_tuned && shape.replicas > 0 {
        spec["brokers"]["replication"] = json!({"ack": "AllInSync", "maxLagTime": "2s"});
    }
    if shape.retains_by_default {
        spec["archive"]["retention"] = "30d".into();
    }
    if shape.is_secured {
        spec["security"] = json!({"accessControl": "Enforced"});
    }
    object("RocketMQCluster", CLUSTER, &spec)
}

/// The other objects.
pub(super) fn objects(shape: &Shape) -> Vec<Value> {
    let mut objects = shape.objects(CLUSTER);
    for object in &mut objects {
        // The retentions of a shape are confirmed, also for a group that returns with a longer one.
        if let Some(retention) = object["spec"].get("retention").cloned() {
            object["metadata"]["annotations"]["rocketmq.rs/allow-retention"] = retention;
        }
    }
    let padding = json!({"cluster": CLUSTER, "readQueues": 1, "writeQueues": 1, "retention": "1s"});
    objects.push(object("Topic", PADDING, &padding));
    if shape.is_secured {
        objects.push(object(
            "User",
            ROOT.user,
            &json!({"cluster": CLUSTER, "type": "Super"}),
        ));
    }
    objects
}
