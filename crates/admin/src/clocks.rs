//! What the brokers report about their hosts' clocks, as warnings.
//!
//! **Invariant:** the tool's own clock plays no part.

use crate::{BrokerRuntime, Survey};

/// A smaller skew may be the time that a response took.
const SKEW_SECONDS_MIN: u64 = 5;

impl Survey {
    /// A line for each broker whose host's clock is skewed or not confirmed.
    #[must_use]
    pub fn clock_warnings(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for group in &self.groups {
            for member in &group.members {
                let runtime = member.runtime.as_ref().ok();
                let warning = runtime.and_then(|it| it.clock_warning(&member.addr));
                lines.extend(warning.map(|warning| format!("{}: {warning}", group.broker)));
            }
        }
        lines
    }
}

impl BrokerRuntime {
    /// What is wrong with the clock of this broker's host.
    #[must_use]
    pub fn clock_warning(&self, addr: &str) -> Option<String> {
        trouble(self).map(|trouble| format!("the clock of {addr} {trouble}"))
    }
}

fn trouble(runtime: &BrokerRuntime) -> Option<String> {
    let skew = runtime.clock_skew_millis;
    let seconds = skew.unsigned_abs().saturating_add(500) / 1000;
    if seconds < SKEW_SECONDS_MIN {
        let waits = "is not confirmed yet after a step or a long stop, so messages may expire late";
        return runtime.clock_unconfirmed.then(|| waits.to_owned());
    }
    let side = if skew > 0 { "ahead" } else { "behind" };
    let effect = if runtime.clock_unconfirmed {
        ", so nothing expires by it"
    } else {
        ""
    };
    Some(format!(
        "is {seconds} s {side}{effect}; check the time service of its host, and then those of the other servers"
    ))
}

#[cfg(test)]
mod tests {
    use rmq_protocol::body::KvTable;

    use super::*;

    #[test]
    fn a_skewed_or_unconfirmed_clock_is_named_and_a_close_one_is_not() {
        let of = |skew: &str, unconfirmed: &str| {
            let rows = [("clockSkewMillis", skew), ("clockUnconfirmed", unconfirmed)];
            let table = rows.map(|(key, it)| (key.to_owned(), it.to_owned())).into();
            trouble(&BrokerRuntime::from(&KvTable { table })).unwrap_or_default()
        };
        assert_eq!(of("900", "false"), "");
        assert!(of("-59999", "false").starts_with("is 60 s behind; check"));
        assert!(of("7200000", "true").starts_with("is 7200 s ahead, so nothing expires"));
        assert!(of("0", "true").starts_with("is not confirmed"));
    }
}
