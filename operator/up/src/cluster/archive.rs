//! The archive of the running cluster, and its restore: asked of the brokers, and carried out by restarts.
//!
//! **Invariant:** every group of the plan is in each view, whether or not it responds.

use super::{LocalCluster, STOP_PATIENCE, StartError};
use crate::archive::{Contents, LocalArchive, Stage};
use crate::crew::{Crew, Member};
use crate::found;
use crate::plan::Role;
use futures::future::join_all;
use rmq_admin::{
    ArchiveView, GroupRestore, RESTORE_PATH, Report, RestoreView, Target, restore_report,
};
use rmq_http::GetOptions;
use rmq_operator::spec::archive_keys::BucketFiles;
use rmq_operator_api::{Promotion, RestoreFromSpec, RocketMQCluster};
use rmq_protocol::body::RestorePhase;
use std::path::Path;
use tokio::time::Instant;

impl LocalCluster {
    /// Takes up the manifest's archive and restore, and returns notes about them. Call it before
    /// [`Self::start`]. A planned promotion begins as a standby, until [`Self::promote`].
    pub fn prepare_archive(
        &mut self,
        dir: &Path,
        manifest: (&RocketMQCluster, &Contents),
        promotion: Option<Promotion>,
    ) -> Result<Vec<String>, StartError> {
        let found = found::look(dir);
        let holder = found.iter().find(|one| one.role != Role::NameServer);
        let holder = holder.map(|one| one.name.as_str());
        let (archive, notes) =
            LocalArchive::prepare(dir, &mut self.plan, manifest, promotion.is_some(), holder)?;
        let forced = promotion.filter(|it| *it == Promotion::Forced);
        archive.set_restore_keys(&mut self.plan, forced);
        self.archive = archive;
        Ok(notes)
    }

    /// What this run restores or follows, and the files with which that is reached.
    #[must_use]
    pub fn source(&self) -> Option<(&RestoreFromSpec, &BucketFiles)> {
        Some((self.archive.source()?, &self.archive.source_files))
    }

    /// How far each group's restore is. Fails if a process has ended for good.
    pub async fn restore_view(&mut self) -> Result<RestoreView, StartError> {
        self.until(&mut |_| {}, |_| true).await?;
        let members = &self.brokers.members;
        let groups = members.chunk_by(|a, b| a.plan.group == b.plan.group);
        let groups = join_all(groups.filter_map(<[Member]>::first).map(restore_of)).await;
        let is_done = |group: &GroupRestore| group.phase() == Some(RestorePhase::Completed);
        if groups.iter().any(is_done) {
            self.archive.reach(Stage::SomeGroups)?;
        }
        Ok(RestoreView { groups })
    }

    /// Restarts the brokers of a standby so that they end at their seals.
    pub async fn promote(&mut self) {
        self.brokers.stop(Instant::now() + STOP_PATIENCE).await;
        self.brokers = Crew::new();
        let planned = Some(Promotion::Planned);
        self.archive.set_restore_keys(&mut self.plan, planned);
        self.start_brokers();
    }

    /// Whether this run archives.
    #[must_use]
    pub fn has_archive(&self) -> bool {
        self.archive.manifest.is_some()
    }

    /// What the masters report about the archive; `None` without one.
    pub(super) async fn archive_view(&self) -> Option<ArchiveView> {
        self.archive.manifest.as_ref()?;
        Some(self.admin().archive_at(self.masters().await).await)
    }

    /// The same, and gives the manifest to each master whose archive lacks it.
    pub async fn tend_archive(&self) -> Option<ArchiveView> {
        let manifest = self.archive.manifest.as_deref()?;
        let (admin, masters) = (self.admin(), self.masters().await);
        let view = admin.archive_at(masters.clone()).await;
        let checksum = Some(crc32fast::hash(manifest.as_bytes()));
        let lacking = masters
            .iter()
            .zip(&view.groups)
            .filter_map(|(master, group)| {
                let is_stale = group.status()?.manifest_checksum != checksum;
                master.addr.as_deref().filter(|_| is_stale)
            });
        let put = lacking.map(|addr| admin.put_archive_manifest(addr, manifest));
        for error in join_all(put).await.into_iter().filter_map(Result::err) {
            tracing::debug!(%error, "a master did not take the manifest; it is offered again");
        }
        Some(view)
    }

    async fn masters(&self) -> Vec<Target> {
        let info = self.admin().cluster_info().await.ok();
        let master = |group: String| {
            let data = (info.as_ref()).and_then(|(_, it)| it.broker_addr_table.get(&group));
            Target {
                cluster: Some(self.plan.cluster.clone()),
                id: rmq_types::MASTER_ID,
                addr: data.and_then(|data| data.broker_addrs.get(&0).cloned()),
                broker: Some(group),
            }
        };
        self.plan.groups().into_iter().map(master).collect()
    }
}

/// The first member of a group is the one that restores.
async fn restore_of(member: &Member) -> GroupRestore {
    let state = member.state.borrow().clone();
    let report = match state.health {
        None => Report::Silent("it is starting".into()),
        Some(addr) => {
            let url = format!("http://{addr}{RESTORE_PATH}");
            match rmq_http::get(&url, &GetOptions::default()).await {
                Ok(response) => restore_report(response.status.as_u16(), &response.body),
                Err(error) => {
                    Report::Silent(state.reason.unwrap_or_else(|| error.to_string()).into())
                }
            }
        }
    };
    GroupRestore {
        name: member.plan.group.clone().unwrap_or_default(),
        report: match report {
            // It was given a source, so the endpoint is only not there yet.
            Report::Absent => Report::Silent("it is starting".into()),
            report => report,
        },
    }
}
