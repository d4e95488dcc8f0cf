//! A restore or a standby under `rocketmq up`: follows the brokers until they have their data.
//!
//! **Invariant:** only reads the source. A planned promotion restarts no broker before every group holds its seal.

#[cfg(test)]
mod tests;
mod watch;

use super::{Output, UpArgs};
use crate::say::{self, say, visible};
use crate::text_table;
use anyhow::{Context as _, bail};
use rmq_admin::RestoreView;
use rmq_archive::{choose, survey};
use rmq_bucket::{Bucket, BucketSettings};
use rmq_operator_api::Promotion;
use rmq_protocol::body::RestoreStatus;
use rmq_up::{LocalCluster, Report, Row, RunOptions};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use watch::{Aim, Step, Watch};

const POLL: Duration = Duration::from_millis(200);
const STANDBY_POLL: Duration = Duration::from_secs(1);
/// How long the list of the source's groups may take.
const SURVEY_PATIENCE: Duration = Duration::from_secs(10);

/// Names the source's groups that the manifest lacks, of which no broker would speak. A planned promotion
/// promises to lose nothing, so it is refused.
pub(super) async fn check_groups(
    cluster: &LocalCluster,
    promotion: Option<Promotion>,
) -> anyhow::Result<()> {
    // The brokers report what is wrong with the archive itself.
    let found = timeout(SURVEY_PATIENCE, source_groups(cluster)).await;
    let mut lacking = found.ok().flatten().unwrap_or_default();
    let own = cluster.plan().groups();
    lacking.retain(|group| !own.contains(group));
    if lacking.is_empty() {
        return Ok(());
    }
    let problem = format!(
        "the archive also holds {}, which the manifest lacks and which cannot be restored into this \
         cluster later: to restore every group, give spec.brokers.groups the source's value",
        visible(&lacking.join(", "))
    );
    if promotion == Some(Promotion::Planned) {
        bail!("{problem}, or promote with --force");
    }
    say!("warning: {problem}");
    Ok(())
}

async fn source_groups(cluster: &LocalCluster) -> Option<Vec<String>> {
    let (source, files) = cluster.source()?;
    let settings = BucketSettings {
        url: source.url.clone(),
        endpoint: source.endpoint.clone().unwrap_or_default(),
        region: source.region.clone().unwrap_or_default(),
        is_virtual_hosted: source.virtual_hosted,
        ca_file: files.ca.as_ref().map(PathBuf::from),
        credentials_folder: files.credentials.as_ref().map(PathBuf::from),
        ..BucketSettings::default()
    };
    let name = &cluster.plan().cluster;
    let found = survey(&Bucket::open(&settings).ok()?, name).await.ok()?;
    let time = source.time.as_deref();
    let time = time.and_then(|it| Some(it.parse::<jiff::Timestamp>().ok()?.as_millisecond()));
    let chosen = choose(name, &found, source.incarnation.as_deref(), time).ok()?;
    Some(Vec::from_iter(crate::archive::groups_at(chosen, time)))
}

/// Returns when every group has its data: at once without a source, and never for a standby.
pub(super) async fn attend(
    cluster: &mut LocalCluster,
    options: &RunOptions,
    args: &UpArgs,
    stands_by: &Cell<bool>,
) -> anyhow::Result<()> {
    let Some((source, _)) = cluster.source() else {
        return Ok(());
    };
    let mut watch = Watch::new(match args.archive.promotion() {
        Some(Promotion::Planned) => Aim::AwaitSeals,
        Some(Promotion::Forced) => Aim::Force,
        None if source.standby => Aim::CatchUp,
        None => Aim::Complete,
    });
    let began = Instant::now();
    loop {
        let view = cluster.restore_view().await?;
        let (lines, step) = watch.look(&view, began.elapsed());
        for line in lines {
            say!("{}", visible(&line));
        }
        match step {
            Step::Wait => {}
            Step::Announce => {
                announce(cluster, &view, options, args.output)?;
                stands_by.set(true);
            }
            Step::Promote => cluster.promote().await,
            Step::Done => return Ok(()),
            Step::Refuse(why) => bail!("{}", visible(&why)),
        }
        sleep(if stands_by.get() { STANDBY_POLL } else { POLL }).await;
    }
}

/// What a standby prints in place of a ready cluster.
fn announce(
    cluster: &LocalCluster,
    view: &RestoreView,
    options: &RunOptions,
    output: Output,
) -> anyhow::Result<()> {
    #[derive(serde::Serialize)]
    struct Line<'a> {
        #[serde(flatten)]
        processes: Report,
        standby: BTreeMap<&'a str, Option<&'a RestoreStatus>>,
    }
    let text = match output {
        Output::Json => {
            let groups = view.groups.iter();
            let line = Line {
                processes: cluster.report(),
                standby: groups.map(|it| (it.name.as_str(), it.status())).collect(),
            };
            serde_json::to_string(&line).context("cannot write JSON")?
        }
        Output::Table => format!(
            "{}\n\ndata and logs: {}\nThis standby serves no clients. To promote it, press Ctrl-C \
             and repeat the command with --promote",
            text_table::render(&Row::HEAD, cluster.rows().iter().map(|row| &row.0)),
            options.data_dir.display()
        ),
    };
    say::answer(format!("{text}\n").as_bytes()).map(drop)
}
