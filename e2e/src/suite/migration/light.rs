//! Light queues and lite topics through a takeover.
//!
//! **Invariant:** our broker shows every message at its old offset and the readers' offsets, and then adds to the same
//! queues (`LightHandover.java`).

use super::faults::promote;
use super::stage::Stage;
use crate::java::JavaTools;
use crate::process::output;
use anyhow::Context as _;

pub(super) fn take_over(stage: &mut Stage) -> anyhow::Result<String> {
    let tools = JavaTools::prepare()?;
    let turn = |stage: &Stage, number| {
        let name_server = &stage.name_server.address;
        let arguments = ["light", "--namesrv", name_server, "--turn", number];
        output(&mut tools.driver(&stage.root, "light", &arguments))
    };
    turn(stage, "0").context("on the old master")?;
    let master = promote(stage)?;
    // No consumer has a batch in flight.
    stage.remote.set(&master, "migrateOrderedPopWaitMillis=0")?;
    stage.expect_our_route(0)?;
    turn(stage, "1").context("after the takeover")?;
    stage.judge()
}
