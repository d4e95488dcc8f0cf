//! `spec.archive` and `spec.restoreFrom` on one host: what the data folder remembers, and the brokers' keys.
//!
//! **Invariant:** a folder keeps its incarnation, and is restored at most once and only while it holds no
//! data. A standby ends only by a promotion. [`Record::next`] decides all this and is pure.

mod secrets;
#[cfg(test)]
mod tests;

use super::plan::{LocalPlan, ProcessPlan, line};
use rmq_operator::resources::default_retention::{shorter_log, why_default_stays};
use rmq_operator::security::random_key;
use rmq_operator::spec::archive_keys::{self, BucketFiles};
use rmq_operator_api::{
    ArchiveSpec, LongDurationText, Promotion, RestoreFromSpec, RocketMQCluster,
    keys::ANNOTATION_GIVE_UP_ARCHIVE,
};
use rmq_protocol::java_properties::parse_map;
use rmq_types::{Clock as _, SystemClock};
use serde::{Deserialize, Serialize};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

pub use secrets::Contents;
pub(super) use secrets::{provide_old_credentials, values};

const RECORD_FILE: &str = "archive.json";

/// Why a cluster cannot archive or be restored in its data folder.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// A restore was asked of a folder with data.
    #[error(
        "a restore needs an empty data directory, but this one holds the data of {0}: choose \
         another with --data"
    )]
    HoldsData(String),
    /// A second restore was asked for.
    #[error(
        "this data directory holds data that was restored from another archive, incarnation or \
         time, and a restore happens once: choose another directory with --data, or leave out \
         --restore-from and --restore-time to go on with this one"
    )]
    AlreadyRestored,
    /// There is nothing to promote.
    #[error(
        "--promote needs a standby, and this data directory holds none: name the standby's \
         directory with --data"
    )]
    NoStandby,
    /// Some groups of a standby serve, and the others must follow them.
    #[error(
        "the promotion of this standby was interrupted after some of its groups: finish it with \
         --promote"
    )]
    PartlyPromoted,
    /// A Secret or ConfigMap of the manifest, or the manifest itself, cannot be used.
    #[error("{0}")]
    Manifest(String),
    /// A file of the data folder, or the archive's folder.
    #[error("cannot use {path}")]
    Unusable {
        /// Which.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
}

fn unusable(path: &Path) -> impl FnOnce(io::Error) -> ArchiveError + use<> {
    let path = path.to_owned();
    move |source| ArchiveError::Unusable { path, source }
}

/// What a data folder remembers of its archive and its restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Record {
    /// The id under which the cluster writes.
    incarnation: Option<String>,
    /// Where it last wrote.
    archive_url: Option<String>,
    /// The default retention of its last run.
    #[serde(skip_serializing_if = "Option::is_none")]
    retention: Option<LongDurationText>,
    /// What it is or was restored from.
    pub source: Option<RestoreFromSpec>,
    stage: Stage,
}

/// How many groups have completed their restore.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub(super) enum Stage {
    #[default]
    NoGroup,
    SomeGroups,
    AllGroups,
}

/// What a run asks for.
#[derive(Clone, Copy, Debug)]
struct Wish<'a> {
    archive_url: Option<&'a str>,
    source: Option<&'a RestoreFromSpec>,
    promotes: bool,
    /// The incarnation to take if the cluster needs a new one.
    fresh_id: &'a str,
}

impl Record {
    /// Reads the record of a data folder; an empty one if there is none.
    pub fn load(dir: &Path) -> Result<Self, ArchiveError> {
        let path = dir.join(RECORD_FILE);
        match std::fs::read(&path) {
            // The claim of the folder says what is wrong with a file in its place.
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
            {
                Ok(Self::default())
            }
            read => read
                .and_then(|bytes| Ok(serde_json::from_slice(&bytes)?))
                .map_err(unusable(&path)),
        }
    }

    fn save(&self, dir: &Path) -> Result<(), ArchiveError> {
        let path = dir.join(RECORD_FILE);
        let bytes = serde_json::to_vec_pretty(self).map_err(io::Error::from);
        let saved = bytes.and_then(|bytes| rmq_files::replace(&path, &bytes));
        saved.map_err(unusable(&path))
    }

    /// The source of a restore or a standby that has not completed.
    #[must_use]
    pub fn unfinished(&self) -> Option<&RestoreFromSpec> {
        let source = self.source.as_ref();
        source.filter(|_| self.stage != Stage::AllGroups)
    }

    /// Takes the manifest's default retention, unless that is shorter and not confirmed. Returns the cluster to run.
    fn settle_retention(
        &mut self,
        cluster: &RocketMQCluster,
        notes: &mut Vec<String>,
    ) -> RocketMQCluster {
        let note = self
            .retention
            .as_ref()
            .and_then(|last| why_default_stays(cluster, last));
        let mut settled = cluster.clone();
        match &mut settled.spec.archive {
            Some(archive) if note.is_some() => archive.retention.clone_from(&self.retention),
            Some(archive) => self.retention.clone_from(&archive.retention),
            None => self.retention = None,
        }
        notes.extend(note);
        settled
    }

    /// The record of the next run and the notes about it. `holder` is a process whose data the folder holds.
    fn next(
        &self,
        wish: Wish<'_>,
        holder: Option<&str>,
    ) -> Result<(Self, Vec<String>), ArchiveError> {
        let (mut next, mut notes) = (self.clone(), Vec::new());
        match (&self.source, wish.source) {
            (None, Some(asked)) => {
                if let Some(holder) = holder {
                    return Err(ArchiveError::HoldsData(holder.to_owned()));
                }
                // A restored cluster must not write where the folder's earlier cluster did.
                next = Self {
                    source: Some(asked.clone()),
                    ..Self::default()
                };
            }
            (Some(held), Some(asked)) if self.stage > Stage::NoGroup && differs(held, asked) => {
                return Err(ArchiveError::AlreadyRestored);
            }
            (Some(_), Some(_)) if self.stage == Stage::AllGroups => notes.push(
                "this data directory has been restored already, so it is not restored again"
                    .to_owned(),
            ),
            (Some(held), Some(asked)) => {
                let mut asked = asked.clone();
                if !differs(held, &asked) {
                    asked.standby |= held.standby;
                    asked.incarnation = asked.incarnation.or_else(|| held.incarnation.clone());
                }
                next.source = Some(asked);
            }
            (_, None) => {}
        }
        let is_standby = next.source.as_ref().is_some_and(|it| it.standby);
        if wish.promotes && !is_standby {
            return Err(ArchiveError::NoStandby);
        }
        if !wish.promotes && is_standby && next.stage == Stage::SomeGroups {
            return Err(ArchiveError::PartlyPromoted);
        }
        match (wish.archive_url, &next.archive_url) {
            (Some(url), _) => {
                next.archive_url = Some(url.to_owned());
                (next.incarnation).get_or_insert_with(|| wish.fresh_id.to_owned());
            }
            (None, Some(url)) => notes.push(format!(
                "an earlier run archived this cluster to {url}, but this run archives nothing: \
                 pass --archive again, or set spec.archive"
            )),
            (None, None) => {}
        }
        Ok((next, notes))
    }
}

/// The refusal of a lower `fileReservedTime` than that of the broker's last run, if a log file is older.
fn loses_log(cluster: &RocketMQCluster, broker: &ProcessPlan) -> Option<String> {
    let told = parse_map(&std::fs::read(broker.config_path()).ok()?).ok()?;
    let (next, why) = shorter_log(cluster, &told, &parse_map(broker.config.as_bytes()).ok()?)?;
    let files = broker.data_dir().join("commitlog").read_dir().ok()?;
    let ages = files.filter_map(|it| it.ok()?.metadata().ok()?.modified().ok()?.elapsed().ok());
    (ages.max()?.as_millis() > u128::from(next.millis().unsigned_abs())).then_some(why)
}

/// Whether two sources give other data.
fn differs(held: &RestoreFromSpec, asked: &RestoreFromSpec) -> bool {
    let incarnations = held.incarnation.as_ref().zip(asked.incarnation.as_ref());
    held.url != asked.url
        || held.time != asked.time
        || incarnations.is_some_and(|(held, asked)| held != asked)
}

/// The archive and the restore of one run.
#[derive(Debug, Default)]
pub(super) struct LocalArchive {
    dir: PathBuf,
    record: Record,
    /// What the masters store in the archive; `None` without one.
    pub(super) manifest: Option<String>,
    /// How the source is reached.
    pub(super) source_files: BucketFiles,
}

impl LocalArchive {
    /// Checks the folder, writes what the brokers read, and adds the archive's keys to the plan. Returns notes.
    pub(super) fn prepare(
        dir: &Path,
        plan: &mut LocalPlan,
        (cluster, contents): (&RocketMQCluster, &Contents),
        promotes: bool,
        holder: Option<&str>,
    ) -> Result<(Self, Vec<String>), ArchiveError> {
        let earlier = Record::load(dir)?;
        let random = crc32fast::hash(random_key().as_bytes());
        let wish = Wish {
            archive_url: cluster.spec.archive.as_ref().map(|it| it.url.as_str()),
            source: cluster.spec.restore_from.as_deref(),
            promotes,
            fresh_id: &archive_keys::incarnation(SystemClock.now().millis(), random),
        };
        let (mut record, mut notes) = earlier.next(wish, holder)?;
        let cluster = &record.settle_retention(cluster, &mut notes);
        if let Some(why) = plan.brokers.iter().find_map(|it| loses_log(cluster, it)) {
            return Err(ArchiveError::Manifest(why));
        }
        let spec = cluster.spec.archive.as_deref();
        let mut this = Self {
            dir: dir.to_owned(),
            record,
            ..Self::default()
        };
        // With an archive of its own, a restored cluster goes on reading the source until it has copied what it retains.
        let lasting = this.record.source.as_ref().filter(|_| spec.is_some());
        if let Some(source) = this.record.unfinished().or(lasting) {
            this.source_files = secrets::provide(dir, source.bucket(), contents, &mut notes)?;
        }
        let keys = lasting.map(|source| archive_keys::restored(source, &this.source_files));
        for (key, value) in keys.unwrap_or_default() {
            for broker in &mut plan.brokers {
                line(&mut broker.restored, key, &value);
            }
        }
        if let Some(spec) = spec {
            // A folder that has gone since the last run may be a volume that is not mounted.
            let is_new = earlier.archive_url != this.record.archive_url;
            if let Some(folder) = spec.bucket().folder().map(Path::new).filter(|_| is_new) {
                std::fs::create_dir_all(folder).map_err(unusable(folder))?;
            }
            let files = secrets::provide(dir, spec.bucket(), contents, &mut notes)?;
            this.add_archive_keys(plan, spec, &files);
            this.manifest =
                Some(archive_keys::manifest(cluster, &[]).map_err(ArchiveError::Manifest)?);
        }
        let annotations = cluster.metadata.annotations.as_ref();
        if let Some(urls) = annotations.and_then(|it| it.get(ANNOTATION_GIVE_UP_ARCHIVE)) {
            let urls = urls.replace(char::is_control, ",");
            for broker in &mut plan.brokers {
                line(&mut broker.config, "archiveGiveUp", &urls);
            }
        }
        if this.record != earlier {
            this.record.save(dir)?;
        }
        Ok((this, notes))
    }

    fn add_archive_keys(&self, plan: &mut LocalPlan, spec: &ArchiveSpec, files: &BucketFiles) {
        let incarnation = self.record.incarnation.as_deref().unwrap_or_default();
        for (key, value) in archive_keys::archive(spec, incarnation, files) {
            for broker in &mut plan.brokers {
                line(&mut broker.config, key, &value);
            }
        }
    }

    /// Gives every broker its part in the restore, if there is one.
    pub(super) fn set_restore_keys(&self, plan: &mut LocalPlan, promotion: Option<Promotion>) {
        let Some(source) = self.source() else { return };
        for members in plan.brokers.chunk_by_mut(|a, b| a.group == b.group) {
            for (ordinal, member) in (0..).zip(members) {
                member.restore.clear();
                let keys = archive_keys::restore(source, promotion, ordinal, &self.source_files);
                for (key, value) in keys {
                    line(&mut member.restore, key, &value);
                }
            }
        }
    }

    /// What this run restores or follows.
    pub(super) fn source(&self) -> Option<&RestoreFromSpec> {
        self.record.unfinished()
    }

    /// Records how far the restore has got.
    pub(super) fn reach(&mut self, stage: Stage) -> Result<(), ArchiveError> {
        if self.source().is_none() || stage <= self.record.stage {
            return Ok(());
        }
        self.record.stage = stage;
        self.record.save(&self.dir)
    }
}
