//! Light queues and lite topics when a folder changes hands.
//!
//! **Invariant:** each broker finds every message at its offset, and the offsets of a device and of a lite group,
//! and then adds to the same queues (`LightHandover.java`).

use super::{By, Case, Files, Folder};
use crate::java::{self, JavaTools};
use crate::process::End;
use crate::target::Against;
use anyhow::Context as _;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;

const NAME: &str =
    "light queues, lite topics and their offsets pass between a Java broker and ours";

pub(in crate::suite) fn run(against: Against, log: &Path) -> anyhow::Result<Vec<Case>> {
    let tools = JavaTools::prepare()?;
    let mut folder = Folder::new(&tools, against, log, Files::Small)?;
    let played = folder.play_light().inspect_err(|_| folder.keep());
    Ok(vec![Case::of(NAME, played.map(|()| String::new()))])
}

impl Folder<'_> {
    fn play_light(&self) -> anyhow::Result<()> {
        let conf = self.folder.path().join("broker.conf");
        let mut conf = File::options().append(true).open(conf)?;
        for (key, value) in java::light_queues() {
            writeln!(conf, "{key}={value}")?;
        }
        for (turn, by) in [By::Java, By::Ours, By::Java, By::Ours]
            .into_iter()
            .enumerate()
        {
            if by == By::Java && turn > 0 {
                self.prepare_for_java()?;
            }
            let mut broker = self.start_broker(by)?;
            self.driver_with("light", &["--turn", &turn.to_string()])
                .with_context(|| {
                    format!(
                        "turn {turn} ({by:?}); the log ends with: {}",
                        broker.log_tail()
                    )
                })?;
            broker.end(End::Orderly)?;
        }
        Ok(())
    }

    /// The steps of `broker/store/FORMAT.md` that make Java rebuild its queues from the log.
    fn prepare_for_java(&self) -> anyhow::Result<()> {
        let store = self.folder.path().join("store");
        fs::remove_dir_all(store.join("consumequeue"))?;
        fs::remove_file(store.join("checkpoint"))?;
        if self.against == Against::Ours {
            fs::remove_dir_all(store.join("light"))?;
        }
        Ok(fs::write(store.join("abort"), "")?)
    }
}
