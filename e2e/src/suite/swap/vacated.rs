//! A folder whose full volume has moved waiting messages and lost unread ones, when it changes hands.
//!
//! **Invariant:** the second broker delivers each moved message once, in order and not early. It leaves the record of
//! losses alone, so this code finds that record again.

use super::{By, Folder, START};
use crate::cluster::program;
use crate::poll::{patience, until, until_done};
use crate::process::{End, output};
use crate::requests::now;
use crate::suite::fixtures::delivery::{Loss, Progress};
use rmq_admin::{AdminClient, AdminOptions, ConfigMap};
use std::process::Command;
use std::time::Duration;

pub(super) const SCENARIOS: &[(&str, By)] = &[
    (
        "a Java broker serves a folder whose delayed messages have left their file",
        By::Java,
    ),
    (
        "the last release serves a folder whose delayed messages have left their file",
        By::LastRelease,
    ),
];

/// Long enough for the deletion, for one broker to stop and for the other to start.
const DELAY: Duration = Duration::from_mins(1);
const DELAYED: usize = 10;
/// Together they fill more than two small files.
const UNREAD: usize = 40;
const UNREAD_BYTES: usize = 60_000;
/// The timer of the Java broker counts in whole seconds.
const PRECISION_MILLIS: i64 = 1000;

impl Folder<'_> {
    pub(super) fn play_vacated(&self, second: By) -> anyhow::Result<()> {
        // A build of the last release must not use up the delay.
        second.binary()?;
        let delay = DELAY * patience();
        self.add_setting(&format!("messageDelayLevel={}s", delay.as_secs()))?;
        let mut broker = self.start_broker(By::Ours)?;
        let due = now() + i64::try_from(delay.as_millis())?;
        self.send_delayed_and_unread()?;
        let losses = self.delete_early()?;
        anyhow::ensure!(now() < due, "the delayed messages came due too soon");
        broker.end(End::Orderly)?;

        let mut broker = self.start_broker(second)?;
        let mut bodies = String::new();
        until(delay + START, "every delayed message", || {
            let read = self.admin("consume later --from first --no-follow --body-only");
            bodies = read.unwrap_or_default();
            let is_early = !bodies.is_empty() && now() < due - PRECISION_MILLIS;
            anyhow::ensure!(!is_early, "these messages came early: {bodies}");
            Ok(bodies.lines().count() >= DELAYED)
        })?;
        let expected: Vec<_> = (0..DELAYED).map(|it| it.to_string()).collect();
        let mut arrived: Vec<_> = bodies.lines().collect();
        // Java's timers keep no order within a second.
        if second == By::Java {
            arrived.sort_unstable();
        }
        anyhow::ensure!(arrived == expected, "these messages arrived: {bodies}");
        self.admin("send unread another")?;
        broker.end(End::Orderly)?;

        let _broker = self.start_broker(By::Ours)?;
        let kept = until_done(START, "the group's progress", || self.losses())?;
        anyhow::ensure!(kept == losses, "{losses:?} became {kept:?}");
        Ok(())
    }

    /// The group `stopped` reads one message of the topic `unread`.
    fn send_delayed_and_unread(&self) -> anyhow::Result<()> {
        for topic in ["later", "unread"] {
            until_done(START, "a topic with a route", || {
                self.admin(&format!("topic create {topic} -q 1"))?;
                self.admin(&format!("topic status {topic}"))
            })?;
        }
        self.admin("group create stopped")?;
        for number in 0..DELAYED {
            self.admin(&format!("send later {number} -p DELAY=1"))?;
        }
        let body = "x".repeat(UNREAD_BYTES);
        self.admin(&format!("send unread {body} --count {UNREAD}"))?;
        self.admin("consume unread --group stopped --from first --max 1")
            .map(drop)
    }

    /// Lowers the level of early deletion until the first file is gone, and returns the losses that are reported.
    fn delete_early(&self) -> anyhow::Result<Vec<Loss>> {
        self.set_early_deletion("1")?;
        let log = self.folder.path().join("store/commitlog");
        let first_file = log.join("00000000000000000000");
        until(START, "the deletion of the first file", || {
            Ok(!first_file.exists())
        })?;
        self.set_early_deletion("100")?;
        until_done(START, "the report of a loss", || self.losses())
    }

    fn set_early_deletion(&self, percent: &str) -> anyhow::Result<()> {
        let keys = ConfigMap::from([("diskSpaceCleanForciblyRatio".into(), percent.into())]);
        let servers = [self.name_server.clone()];
        tokio::runtime::Runtime::new()?.block_on(async {
            let admin = AdminClient::new(&servers, AdminOptions::default());
            Ok(admin.set_broker_config(&self.address, &keys).await?)
        })
    }

    /// Fails if there is none.
    fn losses(&self) -> anyhow::Result<Vec<Loss>> {
        let as_json = |line: &str| self.admin(&format!("{line} -o json"));
        let progress = Progress::of(&as_json, "stopped")?;
        anyhow::ensure!(!progress.losses.is_empty(), "no loss in {progress:?}");
        Ok(progress.losses)
    }

    fn add_setting(&self, line: &str) -> anyhow::Result<()> {
        let path = self.folder.path().join("broker.conf");
        let text = std::fs::read_to_string(&path)?;
        Ok(std::fs::write(path, format!("{text}{line}\n"))?)
    }

    fn admin(&self, line: &str) -> anyhow::Result<String> {
        let mut command = Command::new(program()?);
        command.args(["admin", "--namesrv", &self.name_server]);
        output(command.args(line.split(' ')))
    }
}
