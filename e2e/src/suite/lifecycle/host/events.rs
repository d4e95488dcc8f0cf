//! What happens to a running cluster between changes.
//!
//! **Invariant:** only a member deletes from its volume. Time passes because files get an earlier modification time,
//! or because a live key is lowered for a while.

use super::super::clients::group_name;
use super::super::play::LIMIT;
use super::manifest::{FILE_BYTES, PADDING};
use super::site::Site;
use crate::client::Receipt;
use crate::cluster::{logs, owner_of, signal};
use crate::poll::{until, until_done, until_every};
use crate::report::BrokerReport;
use crate::requests::{self, send_header};
use crate::suite::archive::retention::aging::{backdate, log_files, log_start};
use crate::suite::fixtures::delivery::DELETION;
use anyhow::Context as _;
use rmq_admin::ConfigMap;
use rmq_protocol::remoting::{Command, request_code};
use rustix::process::Signal;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::Duration;

const POLL: Duration = Duration::from_millis(300);
/// Polls without a change, after which compaction counts as resting. They outlast the shortest window.
const QUIET_POLLS: u32 = 5;
pub(super) const NO_GRACE: (&str, &str) = ("archiveGraceMillis", "0");
pub(super) const SHORTEST_WINDOW: (&str, &str) = ("archiveRecoveryWindowMillis", "1000");

/// A member whose log has moved on to a new file.
pub(super) struct Closed {
    member: BrokerReport,
    /// The first offset of the newest log file that it must delete.
    newest: u64,
    /// An offset in the file that it then wrote.
    open: u64,
}

impl Site {
    fn volume(&self, member: &BrokerReport) -> PathBuf {
        self.folder().join(&member.name).join("data")
    }

    /// Waits until every group has taken a message of this size.
    pub(super) fn pad(&self, bytes: usize) -> anyhow::Result<()> {
        until_done(LIMIT, "a send to every group", || {
            self.masters()?
                .iter()
                .try_for_each(|master| self.pad_at(master, bytes).map(drop))
        })
    }

    /// Returns the message's offset in the log.
    fn pad_at(&self, master: &str, bytes: usize) -> anyhow::Result<u64> {
        let send = requests::send(&send_header(PADDING, 0), vec![b'.'; bytes]);
        let receipt = Receipt::of(&self.clients.ask(master, send, &[])?)?;
        Ok(receipt.log_offset.try_into()?)
    }

    /// An offset in the log file that a broker group writes now.
    fn open_offset(&self, group: &str) -> anyhow::Result<u64> {
        until_done(LIMIT, "a send to the group", || {
            let route = self.clients.route(PADDING)?;
            let found = route.iter().find(|it| group_name(it.0) == group);
            let (_, master, _) = found.with_context(|| format!("no route has {group}"))?;
            self.pad_at(master, 1)
        })
    }

    /// Whether a member has warned that it keeps its log until a removed archive is given up.
    pub(super) fn holds_log(&self) -> anyhow::Result<bool> {
        for log in logs::below(self.folder())? {
            if String::from_utf8_lossy(&fs::read(log)?).contains("so the log is kept") {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Moves every log on, and returns the files that hold its messages.
    pub(super) fn close_files(&self) -> anyhow::Result<Vec<Closed>> {
        let mut groups = Vec::new();
        for members in self.report.brokers.chunk_by(|a, b| a.group == b.group) {
            let mut newest = 0;
            for member in members {
                let files = log_files(&self.volume(member))?;
                newest = newest.max(files.last().map_or(0, |(start, _)| *start));
            }
            groups.push((members, newest));
        }
        // The file that is being written never expires, and the next may have been prepared.
        (0..7).try_for_each(|_| self.pad(FILE_BYTES / 3))?;
        let mut old = Vec::new();
        for (members, newest) in groups {
            let open = self.open_offset(&members[0].group)?;
            old.extend(members.iter().cloned().map(|member| Closed {
                member,
                newest,
                open,
            }));
        }
        Ok(old)
    }

    pub(super) fn has_deleted_open_file(&self, old: &[Closed]) -> anyhow::Result<bool> {
        for Closed { member, open, .. } in old {
            if log_start(&self.volume(member))? > *open {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) fn expire(&self, old: &[Closed], is_archived: bool) -> anyhow::Result<()> {
        self.await_deletion(old, is_archived, backdate)
    }

    /// All members share the host's disk, so their limits are lowered instead of their volumes filled.
    pub(super) fn fill(&self, old: &[Closed], is_archived: bool) -> anyhow::Result<()> {
        let lowered = ConfigMap::from([
            ("diskSpaceCleanForciblyRatio".into(), "1".into()),
            // The restores of a life need an archive without gaps.
            ("archiveWhenFull".into(), "RefuseSends".into()),
        ]);
        let mut usual = self.settings()?;
        usual.retain(|key, _| lowered.contains_key(key));
        self.configure(&lowered)?;
        self.await_deletion(old, is_archived, |_, _| Ok(()))?;
        self.configure(&usual)
    }

    /// `age` gets each volume, and the offset below which its files must go.
    fn await_deletion(
        &self,
        old: &[Closed],
        is_archived: bool,
        age: fn(&Path, u64) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        // Time passes for all members at once: a replica keeps an open transaction until its master has moved it.
        let mut late = Vec::new();
        let waited = until_every(POLL, DELETION, "the end of the old log", || {
            if is_archived {
                // A master that is short of room hands over to a member that is not, and refuses meanwhile.
                until_done(LIMIT, "an upload by every master", || self.flush())?;
            }
            late.clear();
            for Closed { member, newest, .. } in old {
                let volume = self.volume(member);
                age(&volume, newest + 1)?;
                let delete = Command::request(request_code::DELETE_EXPIRED_COMMITLOG);
                self.clients.ask(&member.address, delete, &[])?;
                if log_start(&volume)? <= *newest {
                    late.push(&member.name);
                }
            }
            Ok(late.is_empty())
        });
        waited.with_context(|| format!("on {late:?}"))?;
        self.expire_removed_replicas()
    }

    /// A replica that returns discards its log once the messages have expired. It judges that by their store times,
    /// which a test cannot set back, so the folder is removed for it.
    fn expire_removed_replicas(&self) -> anyhow::Result<()> {
        let group = |name: &str| name.rsplit_once('-').map(|(group, _)| group.to_owned());
        let members = &self.report.brokers;
        for entry in self.folder().read_dir()? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            let folder = self.folder().join(&name);
            if folder.is_dir()
                && members.iter().any(|it| group(&it.name) == group(&name))
                && members.iter().all(|it| it.name != name)
            {
                fs::remove_dir_all(folder)?;
            }
        }
        Ok(())
    }

    /// Lets compaction and the expiry of objects run to their end under these keys, and puts the keys back.
    pub(super) fn compact(&self, keys: &[(&str, &str)]) -> anyhow::Result<()> {
        let lowered: ConfigMap = keys
            .iter()
            .map(|&(key, value)| (key.into(), value.into()))
            .collect();
        let mut usual = self.settings()?;
        usual.retain(|key, _| lowered.contains_key(key));
        self.configure(&lowered)?;
        let (mut last, mut quiet) = (Vec::new(), 0);
        until_every(POLL, LIMIT, "the end of compaction", || {
            let sizes: Vec<_> = self.flush()?.iter().map(|it| it.compacted_bytes).collect();
            quiet = if sizes == last { quiet + 1 } else { 0 };
            last = sizes;
            Ok(quiet >= QUIET_POLLS)
        })?;
        self.configure(&usual)
    }

    pub(super) fn kill_masters(&self) -> anyhow::Result<()> {
        let masters = self.masters()?;
        for member in self
            .report
            .brokers
            .iter()
            .filter(|it| masters.contains(&it.address))
        {
            let owner = || owner_of(&self.volume(member));
            let killed = owner()?;
            signal(killed, Signal::KILL)?;
            until(LIMIT, "the member's next process", || match owner() {
                Ok(pid) if pid != killed => {
                    Ok(self.said(&[&format!("is ready (pid {pid},")])?.is_some())
                }
                _ => Ok(false),
            })?;
        }
        Ok(())
    }

    /// Every request to the bucket fails, until each group has taken a send and reports the failure.
    pub(super) fn lose_bucket(&self, link: &Path) -> anyhow::Result<()> {
        let folder = fs::read_link(link)?;
        // A missing folder would be an empty bucket. A link to itself is an error.
        point(link, link)?;
        self.pad(1)?;
        for master in self.masters()? {
            until(LIMIT, "a status that names the outage", || {
                let status = self
                    .clients
                    .runtime
                    .block_on(self.admin.archive_status(&master))?;
                Ok(status.is_some_and(|it| it.problem.is_some()))
            })?;
        }
        point(link, &folder)
    }
}

/// Makes or replaces a symbolic link in one step.
pub(super) fn point(link: &Path, target: &Path) -> anyhow::Result<()> {
    let next = link.with_extension("next");
    symlink(target, &next)?;
    Ok(fs::rename(next, link)?)
}
