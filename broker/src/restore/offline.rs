//! Filling one store folder without a broker.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use rmq_bucket::BucketSettings;
use rmq_protocol::body::RestoreStatus;
use rmq_types::SystemClock;

use super::{
    Progress, Rebuild, RestoreError,
    folder::{Folder, foreign_entry},
    job::{Job, Order},
    marker::{self, Marker},
    source::Source,
    start::pause_after,
};
use crate::config::Settings;

/// Failures in a row after which the restore gives up.
const ATTEMPTS_MAX: u32 = 5;

/// What to restore, and where to.
#[derive(Clone, Debug, Default)]
pub struct RestoreOptions {
    /// The archive.
    pub bucket: BucketSettings,
    /// The cluster to restore.
    pub cluster: String,
    /// The broker name; `None` if the cluster has only one.
    pub group: Option<String>,
    /// The incarnation; `None` if the choice is evident.
    pub incarnation: Option<String>,
    /// The moment, in Unix milliseconds; `None` for the latest.
    pub time: Option<i64>,
    /// Whether to go on past gaps and damaged objects.
    pub accept_gaps: bool,
    /// The store folder: empty, or that of an interrupted restore.
    pub folder: PathBuf,
    /// Those of the broker that will serve the folder; `None` for the defaults and the source's file size.
    pub settings: Option<Settings>,
}

pub(crate) async fn into_folder(
    options: RestoreOptions,
    progress: Arc<Progress>,
    rebuild: Rebuild,
) -> Result<RestoreStatus, RestoreError> {
    let root = options.folder.to_str().filter(|it| !it.is_empty());
    let root = root.ok_or_else(|| {
        RestoreError::Setting("the path of the store folder must be UTF-8 and not empty".to_owned())
    })?;
    rmq_archive::check_name(&options.cluster).map_err(RestoreError::Setting)?;
    let order = Order {
        has_file_size: options.settings.is_some(),
        settings: Settings {
            store_path_root_dir: root.to_owned(),
            broker_cluster_name: options.cluster.clone(),
            ..options.settings.unwrap_or_default()
        },
        source: Source {
            bucket: options.bucket,
            cluster: options.cluster,
            group: options.group,
            incarnation: options.incarnation,
            time: options.time,
            own_incarnation: None,
        },
        accepts_gaps: options.accept_gaps,
        clock: Arc::new(SystemClock),
        progress: Arc::clone(&progress),
        rebuild,
    };
    progress.begin(Arc::clone(&order.clock));
    loop {
        let error = match Box::pin(attempt(&order)).await {
            Ok(status) => return Ok(status),
            Err(error) => error,
        };
        let failures = progress.fail(&error);
        if !error.is_transient() || failures >= ATTEMPTS_MAX {
            return Err(error);
        }
        tokio::time::sleep(pause_after(&error, failures)).await;
    }
}

async fn attempt(order: &Order) -> Result<RestoreStatus, RestoreError> {
    let root = Path::new(&order.settings.store_path_root_dir);
    let (is_new, marker) = (!root.exists(), root.join(marker::FILE));
    // A path that a person has typed may be a slip, such as the folder above a store.
    if let Some(found) = foreign_entry(root).filter(|_| !marker.exists()) {
        return Err(RestoreError::NotEmpty(found));
    }
    let folder = Folder::lock(root).await?;
    let outcome = fill(order, Arc::clone(&folder)).await;
    if !marker.exists() {
        folder.unlock_unused();
        if is_new {
            // Fails only if something else has been put there.
            let _ = std::fs::remove_dir(root);
        }
    }
    outcome.map_err(|error| match error {
        RestoreError::HoldsData(found) => RestoreError::NotEmpty(found),
        error => error,
    })
}

async fn fill(order: &Order, folder: Arc<Folder>) -> Result<RestoreStatus, RestoreError> {
    let earlier = folder.run(|folder| match Marker::load(&folder.root)? {
        Some(Marker::Filling(filling)) => Ok(Some(filling)),
        Some(Marker::Complete(_)) => Err(RestoreError::HoldsData(folder.root.join(marker::FILE))),
        None => folder.check_empty().map(|()| None),
    });
    let earlier = earlier.await?;
    let mut job = Job::open(order.clone(), folder, earlier).await?;
    job.catch_up(false).await?;
    let how = job.current_plan().map(|plan| {
        format!(
            "start the broker with brokerClusterName={}, brokerName={} and mappedFileSizeCommitLog={}, and \
             not with the NameServers of a source that still runs",
            plan.place.cluster, plan.place.group, plan.line.file_bytes
        )
    });
    job.finish(Vec::from_iter(how)).await
}
