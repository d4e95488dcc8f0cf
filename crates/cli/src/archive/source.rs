//! Which archive a command reads: the bucket, and the clusters and incarnations in it.
//!
//! **Invariant:** no flag takes a credential, and a cluster is chosen only if no other could be meant.

use std::{
    collections::BTreeSet,
    path::{Component, PathBuf},
};

use anyhow::{Context as _, bail, ensure};
use rmq_archive::{Incarnation, Storage as _, check_name, choose, survey};
use rmq_bucket::{Bucket, BucketSettings, Location};

const HEADING: &str = "Archive options";

#[derive(Debug, Default, clap::Args)]
pub(super) struct SourceArgs {
    /// The archive: s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX or
    /// a directory; required
    #[arg(long, global = true, help_heading = HEADING)]
    url: Option<String>,
    /// Server of a compatible store, such as `https://minio:9000`
    #[arg(long, global = true, help_heading = HEADING, value_name = "URL")]
    endpoint: Option<String>,
    /// Region of an S3 bucket
    #[arg(long, global = true, help_heading = HEADING)]
    region: Option<String>,
    /// The endpoint's host name includes the bucket, as with Aliyun OSS
    #[arg(long, global = true, help_heading = HEADING)]
    virtual_hosted: bool,
    /// CAs to trust for the store beside the public ones, PEM
    #[arg(long, global = true, help_heading = HEADING, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Directory with a file for each credential, such as AWS_ACCESS_KEY_ID [default: environment
    /// variables of those names, or the workload identity]
    #[arg(long, global = true, help_heading = HEADING, value_name = "DIR")]
    credentials_dir: Option<PathBuf>,
    /// Cluster name [default: all for list and verify, otherwise the only one]
    #[arg(long, global = true, help_heading = HEADING, value_name = "NAME", value_parser = name)]
    cluster: Option<String>,
    /// Incarnation of the cluster [default: all for list and verify, otherwise the only one that
    /// fits]
    #[arg(long, global = true, help_heading = HEADING, value_name = "ID", value_parser = name)]
    incarnation: Option<String>,
}

fn name(text: &str) -> Result<String, String> {
    check_name(text).map(|()| text.to_owned())
}

/// An open archive, and the part of it that the flags select.
pub(super) struct Source {
    pub(super) bucket: Bucket,
    /// Its URL is in the canonical form.
    pub(super) settings: BucketSettings,
    cluster: Option<String>,
    pub(super) incarnation: Option<String>,
}

/// The incarnations of one cluster; at least one.
pub(super) struct Cluster {
    pub(super) name: String,
    pub(super) incarnations: Vec<Incarnation>,
}

impl SourceArgs {
    /// The URL, cluster and incarnation of a `restoreFrom`.
    pub(super) fn of(spec: &rmq_operator_api::RestoreFromSpec) -> Self {
        Self {
            url: Some(spec.url.clone()),
            cluster: spec.cluster.clone(),
            incarnation: spec.incarnation.clone(),
            ..Self::default()
        }
    }

    pub(super) fn open(&self) -> anyhow::Result<Source> {
        let url = self.url.as_deref();
        let url = url.context("name the archive with --url, such as --url s3://BUCKET/PREFIX")?;
        let url = url_of(url).context("--url")?;
        let location = Location::parse(&url).map_err(anyhow::Error::msg)?;
        let settings = BucketSettings {
            url: location.to_string(),
            endpoint: self.endpoint.clone().unwrap_or_default(),
            region: self.region.clone().unwrap_or_default(),
            is_virtual_hosted: self.virtual_hosted,
            ca_file: self.ca_file.clone(),
            credentials_folder: self.credentials_dir.clone(),
            ..BucketSettings::default()
        };
        Ok(Source {
            bucket: Bucket::open(&settings)?,
            settings,
            cluster: self.cluster.clone(),
            incarnation: self.incarnation.clone(),
        })
    }
}

impl Source {
    /// The selected clusters, each with all its incarnations; at least one.
    async fn clusters(&self) -> anyhow::Result<Vec<Cluster>> {
        let names = match &self.cluster {
            Some(name) => vec![name.clone()],
            None => self.bucket.folders("").await?,
        };
        let mut clusters = Vec::new();
        for name in names.into_iter().filter(|name| check_name(name).is_ok()) {
            let incarnations = survey(&self.bucket, &name).await?;
            if !incarnations.is_empty() {
                clusters.push(Cluster { name, incarnations });
            }
        }
        let url = &self.settings.url;
        match &self.cluster {
            _ if !clusters.is_empty() => Ok(clusters),
            Some(name) => bail!("{url} holds no cluster {name}: leave out --cluster to find them"),
            None => bail!(
                "{url} holds no archive: give the URL that the cluster was given, without the \
                 cluster's name at its end"
            ),
        }
    }

    /// Every selected incarnation, with the name of its cluster; at least one.
    pub(super) async fn all(&self) -> anyhow::Result<Vec<(String, Incarnation)>> {
        let named = self.incarnation.as_deref();
        let mut found = Vec::new();
        for Cluster { name, incarnations } in self.clusters().await? {
            let selected = incarnations
                .into_iter()
                .filter(|it| named.is_none_or(|id| id == it.id));
            found.extend(selected.map(|it| (name.clone(), it)));
        }
        if found.is_empty() {
            bail!(
                "{} holds no incarnation {}: see `rocketmq archive list` without --incarnation",
                self.settings.url,
                named.unwrap_or_default()
            );
        }
        Ok(found)
    }

    /// The one cluster that is meant.
    pub(super) async fn cluster(&self) -> anyhow::Result<Cluster> {
        let mut clusters = self.clusters().await?;
        if clusters.len() > 1 {
            let names: Vec<_> = clusters.iter().map(|it| it.name.as_str()).collect();
            bail!(
                "{} holds several clusters; choose one with --cluster: {}",
                self.settings.url,
                names.join(", ")
            );
        }
        Ok(clusters.swap_remove(0))
    }
}

impl Cluster {
    /// The incarnation that is `named`, or else the only one that fits `time`.
    pub(super) fn choose(
        &self,
        named: Option<&str>,
        time: Option<i64>,
    ) -> anyhow::Result<&Incarnation> {
        let begins_later = |it: &Incarnation| time.is_some_and(|time| time < it.lifetime().from);
        let remedy = if named.is_none() && self.incarnations.iter().all(begins_later) {
            "choose a later time"
        } else {
            "use --incarnation"
        };
        choose(&self.name, &self.incarnations, named, time)
            .map_err(|error| anyhow::anyhow!("{error}; {remedy}"))
    }
}

/// The groups that the stored manifest names; none if there is no manifest that this release reads.
fn expected_groups(incarnation: &Incarnation) -> Vec<String> {
    let manifest = incarnation.manifest();
    let Some(Ok(cluster)) = manifest.map(rmq_operator_api::parse_manifest) else {
        return Vec::new();
    };
    let brokers = cluster.spec.brokers;
    // The manifest comes from the bucket, and has not been validated.
    (0..brokers.groups.min(1024))
        .map(|index| brokers.broker_name(index))
        .collect()
}

/// The groups that a restore to `time` needs.
pub(crate) fn groups_at(incarnation: &Incarnation, time: Option<i64>) -> BTreeSet<String> {
    let (mut names, last) = (incarnation.groups_at(time), expected_groups(incarnation));
    if incarnation.records_groups(time) || last.is_empty() {
        return names;
    }
    // An earlier release wrote it: a group that the last manifest lacks was removed when it fell silent.
    for group in &incarnation.groups {
        if !last.contains(&group.place.group)
            && time.is_none_or(|time| time > group.head.overdue_at())
        {
            names.remove(&group.place.group);
        }
    }
    names.extend(missing_groups(incarnation));
    names
}

/// The groups that the stored manifest names, and that have no catalogue.
pub(super) fn missing_groups(incarnation: &Incarnation) -> Vec<String> {
    let mut names = expected_groups(incarnation);
    names.retain(|name| {
        !incarnation.groups.iter().any(|it| it.place.group == *name)
            && !incarnation.unreadable.iter().any(|(it, _)| it == name)
    });
    names
}

/// The URL of a store as it is, and that of a directory in its absolute form.
pub(crate) fn url_of(text: &str) -> anyhow::Result<String> {
    let forms = "expected a directory, or a URL such as s3://BUCKET/PREFIX";
    let path = match text.split_once("://") {
        Some(("file", path)) => path,
        Some(_) => {
            let location = Location::parse(text).map_err(anyhow::Error::msg)?;
            return Ok(location.to_string());
        }
        None => text,
    };
    // A mistyped URL must not become a directory of that name.
    let first = path.split('/').next().unwrap_or_default();
    ensure!(!path.is_empty() && !first.contains(':'), "{forms}");
    ensure!(
        first != "~",
        "the shell has not expanded ~: write the directory in full"
    );
    let mut folder = PathBuf::new();
    for part in std::path::absolute(path)?.components() {
        if part == Component::ParentDir {
            // The parent of a symbolic link is that of its target.
            folder = folder.canonicalize().unwrap_or(folder);
            folder.pop();
        } else {
            folder.push(part);
        }
    }
    let folder = folder
        .to_str()
        .context("the directory's path is not UTF-8")?;
    Ok(format!("file://{folder}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_becomes_absolute_and_a_mistyped_url_is_refused() {
        let here = std::env::current_dir().unwrap();
        let wanted = format!("file://{}/a b", here.display());
        for text in [
            "a b",
            "./a b/",
            "file://a b",
            "file://./nowhere/../a b",
            &wanted,
        ] {
            assert_eq!(url_of(text).unwrap(), wanted, "{text}");
        }
        assert_eq!(url_of("S3://a/b/").unwrap(), "s3://a/b");
        for text in ["", "file://", "s3:/a", "file://~/a", "s3://key:hunter2@a"] {
            assert!(!url_of(text).unwrap_err().to_string().contains("hunter2"));
        }
    }
}
