//! The keys of the archive and of a restore, which only mean something together.
//!
//! **Invariant:** a broker never writes into the incarnation that it restores, and no error repeats a URL.

use std::hash::{BuildHasher as _, RandomState};

use rmq_archive::{Place, Policy, check_name, incarnation_id};
use rmq_bucket::{BucketSettings, Location};

use super::{RestoreMode, Settings};

impl Settings {
    /// Whether the log is archived.
    #[must_use]
    pub fn has_archive(&self) -> bool {
        !self.archive_url.trim().is_empty()
    }

    /// How to reach the archive, if there is one.
    #[must_use]
    pub fn archive_bucket(&self) -> Option<BucketSettings> {
        self.has_archive().then(|| BucketSettings {
            url: self.archive_url.clone(),
            endpoint: self.archive_endpoint.clone(),
            region: self.archive_region.clone(),
            is_virtual_hosted: self.archive_virtual_hosted,
            encryption: self.archive_encryption.clone(),
            kms_key_id: self.archive_kms_key_id.clone(),
            ca_file: self.archive_ca_file.clone(),
            credentials_folder: self.archive_credentials_dir.clone(),
        })
    }

    /// Whether `archiveGiveUp` lists this URL, incarnation or replaced log.
    pub(crate) fn gives_up(&self, name: &str) -> bool {
        let name = name.trim_end_matches('/');
        let mut listed = self.archive_give_up.split(',');
        !name.is_empty() && listed.any(|it| it.trim().trim_end_matches('/') == name)
    }

    /// The folder of this broker's group in the archive.
    #[must_use]
    pub fn archive_place(&self) -> Place {
        Place {
            cluster: self.broker_cluster_name.clone(),
            incarnation: self.archive_incarnation.clone(),
            group: self.broker_name.clone(),
        }
    }

    /// How often the log is uploaded, and how long it stays.
    #[must_use]
    pub fn archive_policy(&self) -> Policy {
        Policy {
            interval_millis: self.archive_interval_millis.get(),
            window_millis: self.archive_recovery_window_millis.get(),
            grace_millis: self.archive_grace_millis.get(),
        }
    }

    /// How to reach the archive to restore from, if there is one.
    #[must_use]
    pub fn restore_bucket(&self) -> Option<BucketSettings> {
        (!self.restore_url.trim().is_empty()).then(|| BucketSettings {
            url: self.restore_url.clone(),
            endpoint: self.restore_endpoint.clone(),
            region: self.restore_region.clone(),
            is_virtual_hosted: self.restore_virtual_hosted,
            ca_file: self.restore_ca_file.clone(),
            credentials_folder: self.restore_credentials_dir.clone(),
            ..BucketSettings::default()
        })
    }

    /// `restoreTime` in Unix milliseconds; `None` means the latest moment.
    pub fn restore_time_millis(&self) -> Result<Option<i64>, String> {
        let text = self.restore_time.trim();
        if text.is_empty() {
            return Ok(None);
        }
        match text.parse::<jiff::Timestamp>() {
            Ok(time) => Ok(Some(time.as_millisecond())),
            Err(_) => Err(format!(
                "restoreTime: {text:?} is not an RFC 3339 time with a zone; write it like 2030-01-31T09:00:00Z"
            )),
        }
    }
}

/// Needs the final broker name.
pub(super) fn check(settings: &Settings) -> Result<(), String> {
    if settings.has_archive() {
        check_archive(settings)?;
    }
    if settings.restore_bucket().is_some() {
        check_restore(settings)?;
    }
    Ok(())
}

fn under(key: &'static str) -> impl Fn(String) -> String {
    move |error| format!("{key}: {error}")
}

/// Unlike a folder of credentials, an endpoint is shown in the configuration.
fn check_endpoint(endpoint: &str) -> Result<(), String> {
    if endpoint.contains(['@', '?']) {
        return Err("write it like https://HOST:PORT, without credentials or a query".to_owned());
    }
    Ok(())
}

fn check_own_names(settings: &Settings) -> Result<(), String> {
    check_name(&settings.broker_cluster_name).map_err(under("brokerClusterName"))?;
    check_name(&settings.broker_name).map_err(under("brokerName"))
}

fn check_archive(settings: &Settings) -> Result<(), String> {
    Location::parse(&settings.archive_url).map_err(under("archiveUrl"))?;
    check_endpoint(&settings.archive_endpoint).map_err(under("archiveEndpoint"))?;
    check_own_names(settings)?;
    if settings.archive_incarnation.is_empty() {
        return Err(format!(
            "archiveUrl needs archiveIncarnation, an id that is the same on all brokers of this cluster \
             and that no other cluster has used; for example, set archiveIncarnation={}",
            fresh_id()
        ));
    }
    check_name(&settings.archive_incarnation).map_err(under("archiveIncarnation"))
}

fn check_restore(settings: &Settings) -> Result<(), String> {
    Location::parse(&settings.restore_url).map_err(under("restoreUrl"))?;
    check_endpoint(&settings.restore_endpoint).map_err(under("restoreEndpoint"))?;
    check_own_names(settings)?;
    let cluster = &settings.restore_cluster;
    if !cluster.is_empty() && *cluster != settings.broker_cluster_name {
        return Err(format!(
            "restoreCluster: a restore keeps the cluster's name, because system topics contain it; set \
             brokerClusterName={cluster}"
        ));
    }
    let source = &settings.restore_incarnation;
    if !source.is_empty() {
        check_name(source).map_err(under("restoreIncarnation"))?;
        if *source == settings.archive_incarnation {
            return Err(format!(
                "archiveIncarnation equals restoreIncarnation, but a restore never changes its source; \
                 give the new cluster an id of its own, such as archiveIncarnation={}",
                fresh_id()
            ));
        }
    }
    let follows = !matches!(
        settings.restore_mode,
        RestoreMode::Restore | RestoreMode::Wait | RestoreMode::Completed
    );
    if settings.restore_time_millis()?.is_some() && follows {
        return Err(format!(
            "restoreTime: restoreMode={} follows the archive to its end; remove one of the two keys",
            settings.restore_mode
        ));
    }
    Ok(())
}

fn fresh_id() -> String {
    let random = RandomState::new().hash_one(0) as u32;
    incarnation_id(jiff::Timestamp::now().as_millisecond(), random)
}

#[cfg(test)]
mod tests {
    use crate::config::{Loaded, Settings, parse_properties};

    const ARCHIVE: &str = "archiveUrl=file:///archive\narchiveIncarnation=first\n";
    const RESTORE: &str = "restoreUrl=file:///archive\n";

    fn checked(text: &str) -> Result<Settings, String> {
        let mut loaded = Loaded::default();
        parse_properties(&mut loaded, &format!("brokerName=a\n{text}")).unwrap();
        super::check(&loaded.settings).map(|()| loaded.settings)
    }

    #[test]
    fn an_archive_without_an_incarnation_is_refused_with_a_line_that_works() {
        let error = checked("archiveUrl=file:///archive").unwrap_err();
        let line = error.rsplit(' ').next().unwrap();
        let settings = checked(&format!("archiveUrl=file:///archive\n{line}")).unwrap();
        assert!(settings.archive_bucket().is_some() && settings.restore_bucket().is_none());
    }

    #[test]
    fn keys_that_contradict_each_other_are_refused_by_name() {
        for (more, key) in [
            ("archiveUrl=s3://key:hunter2@backups", "archiveUrl"),
            ("restoreUrl=https://hunter2", "restoreUrl"),
            ("archiveEndpoint=https://a:hunter2@minio", "archiveEndpoint"),
            ("archiveIncarnation=a/b", "archiveIncarnation"),
            ("brokerName=a%b", "brokerName"),
            ("restoreIncarnation=first", "archiveIncarnation"),
            ("restoreCluster=other", "restoreCluster"),
            ("restoreTime=2030-01-31 09:00", "restoreTime"),
            (
                "restoreTime=2030-01-31T09:00:00Z\nrestoreMode=Standby",
                "restoreTime",
            ),
        ] {
            let error = checked(&format!("{ARCHIVE}{RESTORE}{more}")).unwrap_err();
            assert!(
                error.starts_with(key) && !error.contains("hunter2"),
                "{error}"
            );
        }
    }

    #[test]
    fn the_time_of_a_restore_may_be_given_in_any_zone() {
        let settings = checked(&format!("{RESTORE}restoreTime=1970-01-01T01:00:01+01:00"));
        assert_eq!(settings.unwrap().restore_time_millis(), Ok(Some(1000)));
    }
}
