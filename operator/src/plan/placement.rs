//! The live keys that tell a broker what only Kubernetes knows: zones and the addresses of listeners.
//!
//! **Invariant:** neither is part of a pod's template, so a change restarts nothing. A broker stores live keys
//! on its volume and needs no operator to have them after a restart.

use crate::model::{BrokerSeen, GroupSeen};
use std::collections::BTreeMap;

const LISTENERS: &str = "advertisedListeners";
const ZONES: &str = "memberZones";

/// The keys that member `ordinal` does not have yet.
pub(super) fn changed_keys(
    seen: &GroupSeen,
    ordinal: i32,
    broker: &BrokerSeen,
) -> impl Iterator<Item = (String, String)> {
    let keys = [
        (LISTENERS, listeners(seen, ordinal, broker)),
        (ZONES, zones(seen, broker)),
    ];
    keys.into_iter()
        .filter_map(|(key, value)| Some((key.to_owned(), value?)))
}

fn listeners(seen: &GroupSeen, ordinal: i32, broker: &BrokerSeen) -> Option<String> {
    let addresses = seen.pod(ordinal)?.listener_addresses.iter();
    let pairs: Vec<_> = addresses.map(|(name, at)| format!("{name}={at}")).collect();
    let wanted = pairs.join(";");
    (broker.config.get(LISTENERS).map_or("", String::as_str) != wanted).then_some(wanted)
}

/// A member that is away causes no change.
fn zones(seen: &GroupSeen, broker: &BrokerSeen) -> Option<String> {
    let has = broker.config.get(ZONES)?;
    // A broker reports them in the order of the ids, and what was sent is compared with that.
    let zones: BTreeMap<_, _> = seen
        .known_brokers()
        .filter(|(_, member)| member.broker_id > 0)
        .filter_map(|(ordinal, member)| {
            let zone = seen.pod(ordinal)?.zone.as_ref()?;
            Some((member.broker_id, zone))
        })
        .collect();
    let pairs: Vec<_> = zones
        .iter()
        .map(|(id, zone)| format!("{id}={zone}"))
        .collect();
    let is_known = |pair: &String| has.split(';').any(|known| known == pair);
    (!pairs.iter().all(is_known)).then(|| pairs.join(";"))
}
