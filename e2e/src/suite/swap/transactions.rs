//! Open transactions when a folder changes hands.

use super::{By, Case, Files, Folder};
use crate::java::JavaTools;
use crate::process::End;
use crate::suite::fixtures::transactions::TransactionHistory;
use crate::target::Against;
use std::path::Path;

const NAME: &str = "open transactions pass from our broker to a Java broker and back";

pub(in crate::suite) fn run(against: Against, log: &Path) -> anyhow::Result<Vec<Case>> {
    let tools = JavaTools::prepare()?;
    let mut folder = Folder::new(&tools, against, log, Files::Usual)?;
    let played = folder.play_transactions().inspect_err(|_| folder.keep());
    Ok(vec![Case::of(NAME, played.map(|()| String::new()))])
}

impl Folder<'_> {
    fn play_transactions(&self) -> anyhow::Result<()> {
        let mut broker = self.start_broker(By::Ours)?;
        let history = TransactionHistory::new(&self.name_server)?;
        // The kill leaves Java's last commits without their op record.
        for (end, next) in [(End::Orderly, By::Java), (End::Kill, By::Ours)] {
            history.add(40)?;
            broker.end(end)?;
            broker = self.start_broker(next)?;
            history.verdict()?;
        }
        Ok(())
    }
}
