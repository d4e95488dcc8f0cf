//! Gives the brokers of a test the I/O threads and the flush mode that it has drawn.
//!
//! **Invariant:** a draw belongs to the thread that runs the test, and is reported only if a broker was configured
//! with it. Without a draw, as in the benchmarks, the fixtures change no setting.

use anyhow::Context as _;
use rmq_admin::ConfigMap;
use rmq_testing::{Flush, Variant};
use serde_json::Value;
use std::cell::Cell;

const THREADS_KEY: &str = "serverSelectorThreads";
const FLUSH_KEY: &str = "flushDiskType";

thread_local! {
    static DRAWN: Cell<Option<Variant>> = const { Cell::new(None) };
    static USED: Cell<Option<Variant>> = const { Cell::new(None) };
}

/// Runs a test with a draw, and also returns what its brokers were given, if it started any.
pub(crate) fn under<T>(drawn: Option<Variant>, test: impl FnOnce() -> T) -> (T, Option<Variant>) {
    let outer_drawn = DRAWN.replace(drawn);
    let outer_used = USED.take();
    let result = test();
    DRAWN.set(outer_drawn);
    (result, USED.replace(outer_used))
}

/// The draw of the running test.
pub(crate) fn drawn() -> Option<Variant> {
    DRAWN.get()
}

/// The same, for a caller that configures brokers with it.
pub(crate) fn for_brokers() -> Option<Variant> {
    USED.set(drawn());
    drawn()
}

/// For a test whose subject needs one flush mode, before it starts its brokers.
pub(crate) fn keep_flush(flush: Flush) {
    DRAWN.set(drawn().map(|drawn| Variant { flush, ..drawn }));
}

/// Sets a variant in the `spec` of a `RocketMQCluster`.
pub(crate) fn set_in_spec(variant: Variant, spec: &mut Value) {
    let brokers = &mut spec["brokers"];
    brokers["config"][THREADS_KEY] = variant.io_threads.to_string().into();
    brokers["flush"] = match variant.flush {
        Flush::Async => "Async".into(),
        Flush::Sync => "Sync".into(),
    };
}

/// The text of a manifest with the draw.
pub(crate) fn manifest(original: &str) -> anyhow::Result<String> {
    let Some(variant) = for_brokers() else {
        return Ok(original.to_owned());
    };
    let objects = serde_saphyr::from_multiple(original);
    let mut objects: Vec<Value> = objects.with_context(|| format!("cannot read {original}"))?;
    let cluster = objects
        .iter_mut()
        .find(|it| it["kind"] == "RocketMQCluster");
    let cluster = cluster.context("the manifest has no RocketMQCluster")?;
    set_in_spec(variant, &mut cluster["spec"]);
    let documents: Vec<_> = objects.iter().map(Value::to_string).collect();
    Ok(documents.join("\n---\n"))
}

/// The text of a `broker.conf` with the draw.
pub(crate) fn broker_conf(original: &str) -> String {
    let Some(variant) = for_brokers() else {
        return original.to_owned();
    };
    let others = original.split_inclusive('\n');
    let mut conf = variant.broker_conf();
    conf.extend(others.filter(|line| !line.starts_with(FLUSH_KEY)));
    conf
}

/// Fails unless the settings that a running broker reports are those of the variant.
pub(crate) fn check(variant: Variant, reported: &ConfigMap) -> anyhow::Result<()> {
    let conf = variant.broker_conf();
    for (key, expected) in conf.lines().filter_map(|line| line.split_once('=')) {
        let found = reported.get(key).map(String::as_str);
        anyhow::ensure!(
            found == Some(expected),
            "the test drew {key}={expected}, but a broker runs with {found:?}"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const DRAW: Variant = Variant {
        io_threads: 4,
        flush: Flush::Async,
    };
    const CONF: &str = "flushDiskType=ASYNC_FLUSH\nbrokerId=0\n";

    #[test]
    fn a_test_that_keeps_a_flush_mode_runs_with_it_and_reports_it() {
        let (conf, used) = under(Some(DRAW), || {
            keep_flush(Flush::Sync);
            broker_conf(CONF)
        });
        assert_eq!(
            conf,
            "serverSelectorThreads=4\nflushDiskType=SYNC_FLUSH\nbrokerId=0\n"
        );
        assert_eq!(used.unwrap().to_string(), "RMQ_VARIANT=4,sync");
    }

    #[test]
    fn a_draw_ends_with_its_test_and_is_not_reported_for_the_suite() {
        let (_, of_suite) = under(Some(DRAW), || under(Some(DRAW), || broker_conf(CONF)));
        assert_eq!(of_suite, None);
        assert_eq!(broker_conf(CONF), CONF);
    }
}
