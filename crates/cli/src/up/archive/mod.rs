//! The archive under `rocketmq up`: its flags, and what is worth a line while the cluster runs.
//!
//! **Invariant:** a trouble is printed when it begins and when it ends, not at every check.

mod flags;

use crate::admin::archive::text;
use crate::say::say;
use rmq_admin::{ArchiveTrouble, ArchiveView};
use rmq_up::LocalCluster;
use std::collections::BTreeSet;
use std::time::Duration;

pub(super) use flags::{ArchiveFlags, keep_manifest};

/// How long the first upload may take before the cluster is shown without its window.
const WINDOW_PATIENCE: Duration = Duration::from_secs(3);
const WINDOW_POLL: Duration = Duration::from_millis(100);

/// Gives the masters the manifest, and waits a moment for the first upload or its failure.
pub(super) async fn await_window(cluster: &LocalCluster) {
    let settled = async {
        while let Some(view) = cluster.tend_archive().await {
            let troubles = view.troubles();
            let is_failing = matches!(troubles.first(), Some((_, ArchiveTrouble::Failing(_))));
            if view.window().is_some() || is_failing {
                return;
            }
            tokio::time::sleep(WINDOW_POLL).await;
        }
    };
    // A first upload that takes longer goes on behind the running cluster.
    let _ = tokio::time::timeout(WINDOW_PATIENCE, settled).await;
}

/// The troubles that have been printed, by group.
#[derive(Debug, Default)]
pub(super) struct Troubles(BTreeSet<(String, String)>);

impl Troubles {
    pub(super) async fn tend(&mut self, cluster: &LocalCluster) {
        if let Some(view) = cluster.tend_archive().await {
            for line in self.news(&view) {
                say!("{line}");
            }
        }
    }

    fn news(&mut self, view: &ArchiveView) -> Vec<String> {
        let mut lines = Vec::new();
        // The lines about processes already say that a group is down.
        for group in view.groups.iter().filter(|it| it.status().is_some()) {
            let (name, mut now) = (&group.name, BTreeSet::new());
            let troubles = group.troubles();
            for trouble in troubles
                .iter()
                .filter(|it| **it != ArchiveTrouble::NoWindow)
            {
                let key = match trouble {
                    ArchiveTrouble::Gaps(gaps) => format!("{:?}", gaps.last().map(|it| it.from)),
                    other => other.reason().to_owned(),
                };
                let key = (name.clone(), key);
                if !self.0.contains(&key) {
                    lines.push(format!("warning: {}", text::trouble(name, *trouble)));
                }
                now.insert(key);
            }
            let has_recovered = self.0.iter().any(|it| it.0 == *name && !now.contains(it));
            let only_gaps = (troubles.iter()).all(|it| matches!(it, ArchiveTrouble::Gaps(_)));
            if has_recovered && only_gaps {
                lines.push(format!("the archive of {name} is up to date"));
            }
            self.0.retain(|it| it.0 != *name);
            self.0.append(&mut now);
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_admin::{GroupArchive, Report};
    use rmq_protocol::body::{ArchiveStatus, ArchiveWindow};

    #[test]
    fn a_trouble_is_printed_once_and_its_end_is_not_taken_from_silence() {
        let mut troubles = Troubles::default();
        let mut news = |report| {
            let name = "g".to_owned();
            let groups = vec![GroupArchive { name, report }];
            troubles.news(&ArchiveView { groups }).join("\n")
        };
        let behind = |behind_millis| {
            Report::Given(ArchiveStatus {
                behind_millis,
                is_uploading: true,
                window: Some(ArchiveWindow::default()),
                ..ArchiveStatus::default()
            })
        };
        assert_eq!(news(behind(0)), "");
        assert!(news(behind(180_000)).starts_with("warning: the archive of g is 3 min behind"));
        assert_eq!(news(behind(240_000)), "");
        assert_eq!(news(Report::Silent("".into())), "");
        assert_eq!(news(behind(0)), "the archive of g is up to date");
    }
}
