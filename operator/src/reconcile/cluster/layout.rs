//! Keys by which a broker's files were laid out when its disk was made.
//!
//! **Invariant:** once a group has taken messages, a manifest with other values of these keys is a
//! problem to be told, and no broker is started with them.

use crate::build::Kind;
use crate::live::objects::ClusterHandle;
use crate::spec::config_files::origin;
use crate::spec::config_keys::fixed_changes;
use rmq_operator_api::{Field, Problem, Reason};
use rmq_protocol::java_properties;
use serde_json::Value;
use std::collections::BTreeMap;

/// How the name of a broker's file ends.
const BROKER_FILE: &str = ".conf";

/// The first key that a disk of the cluster contradicts.
pub(super) fn problem(handle: ClusterHandle<'_>) -> Option<Problem> {
    let build = handle.build();
    (0..handle.cluster.spec.brokers.groups).find_map(|index| {
        let status = handle.group(index)?.status?;
        let name = build.names().group(index);
        let stores = &handle.context.stores;
        let live = stores.live(Kind::ConfigMap, handle.namespace(), &name)?;
        let (has, wanted) = (file(&live)?, build.broker_keys(index, 0));
        let key = fixed_changes(&has, &wanted).find(|_| status.opened)?;
        let value = has.get(key).map_or("its default", String::as_str);
        let says =
            format!("the volumes of {name} were created with {value}, which cannot be changed");
        Some(Problem {
            field: origin(&handle.cluster.spec, Field::BrokerConfigKey(key.to_owned())),
            reason: Reason::Program { says },
        })
    })
}

/// The keys of any one broker's file of a group: what is meant here is the same in all of them. A gateway
/// within the brokers has a file there too.
fn file(config_map: &Value) -> Option<BTreeMap<String, String>> {
    let mut files = config_map.get("data")?.as_object()?.iter();
    let (_, text) = files.find(|(name, _)| name.ends_with(BROKER_FILE))?;
    let text = text.as_str()?;
    java_properties::parse_map(text.as_bytes()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_keys_of_a_group_are_read_from_any_of_its_brokers_files() {
        let text = "maxIndexNum=4\nx=y\n";
        let live = json!({"data": {"a-0.conf": text, "a-1.conf": text}});
        assert_eq!(file(&live).unwrap()["maxIndexNum"], "4");
        // By name the gateway's file is the first.
        let live = json!({"data": {"proxy.yaml": "{}", "shop-broker-0-0.conf": text}});
        assert_eq!(file(&live).unwrap()["maxIndexNum"], "4");
        assert_eq!(file(&json!({"data": {"proxy.yaml": "{}"}})), None);
    }
}
