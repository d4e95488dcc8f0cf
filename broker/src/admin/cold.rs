//! Java's commands for cold reads: 2001 to 2004.
//!
//! **Invariant:** each change is a change of a run-time key, so it survives a restart and shows in the configuration.

use std::{collections::BTreeMap, sync::Arc};

use itertools::Itertools as _;
use rmq_protocol::java_properties;
use rmq_types::GroupName;

use super::config;
use crate::{
    config::LiveSettings,
    shared::{Answer, Call, Failure, Shared, success},
};

/// All of them are one value of the configuration.
const THRESHOLDS_MAX: usize = 10_000;

fn thresholds(settings: &LiveSettings) -> BTreeMap<String, i64> {
    let settings = settings.get();
    let pairs = settings.cold_read_group_thresholds.iter();
    pairs.map(|(name, it)| (name.clone(), it.get())).collect()
}

fn set_key(shared: &Shared, call: &Call<'_>, key: &str, value: &str) -> Answer {
    let text = java_properties::write([(key, value)]);
    config::apply(shared, call, text.as_bytes())
}

fn change_thresholds(
    shared: &Shared,
    call: &Call<'_>,
    change: impl FnOnce(&mut BTreeMap<String, i64>),
) -> Answer {
    let _one_at_a_time = shared.reads.cold.configuring.lock();
    let mut all = thresholds(&shared.settings);
    change(&mut all);
    if all.len() > THRESHOLDS_MAX {
        return Err(Failure::parameter(format!(
            "at most {THRESHOLDS_MAX} groups can have a cold-read threshold of their own; remove some first"
        )));
    }
    let mut pairs = all.iter().map(|(name, it)| format!("{name}={it}"));
    set_key(shared, call, "coldReadGroupThresholds", &pairs.join(";"))
}

/// Code 2001.
pub(crate) fn set_thresholds(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let lines = java_properties::parse_map(call.body_of("group=bytes lines")?)
        .map_err(|error| Failure::parameter(error.to_string()))?;
    let mut given = BTreeMap::new();
    for (group, bytes) in lines {
        GroupName::check(&group)?;
        let Some(bytes) = bytes.trim().parse().ok().filter(|it: &i64| *it >= 0) else {
            return Err(Failure::parameter(format!(
                "the cold-read threshold of group {group} must be a number of bytes, 0 or more"
            )));
        };
        given.insert(group, bytes);
    }
    change_thresholds(shared, call, |all| all.extend(given))
}

/// Code 2002.
pub(crate) fn remove_threshold(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let group = String::from_utf8_lossy(call.body_of("the name of a group")?);
    change_thresholds(shared, call, |all| all.retain(|name, _| *name != group))
}

/// Code 2003.
pub(crate) fn info(shared: &Arc<Shared>, _call: &Call<'_>) -> Answer {
    let settings = shared.settings.get();
    let accounts = shared.reads.cold.accounts(shared.now().millis());
    let info = serde_json::json!({
        "runtimeTable": accounts.groups,
        "configTable": thresholds(&shared.settings),
        "cgColdReadThreshold": settings.cg_cold_read_threshold.get(),
        "globalColdReadThreshold": settings.global_cold_read_threshold.get(),
        "globalAcc": accounts.bytes,
    });
    Ok(success().with_body(info.to_string()))
}

/// Code 2004.
pub(crate) fn set_read_ahead(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let (mode, is_on) = match call.header.ext.get("READ_AHEAD_MODE") {
        Some("0") => (0, "true"),
        Some("1") => (1, "false"),
        _ => {
            let remark = "READ_AHEAD_MODE must be 0 to read ahead, or 1 not to";
            return Err(Failure::parameter(remark));
        }
    };
    let response = set_key(shared, call, "dataReadAheadEnable", is_on)?;
    Ok(response.with_remark(format!(
        "set commitlog readahead mode success, mode: {mode}"
    )))
}
