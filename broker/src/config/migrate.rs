//! The keys of a migration from a Java master.

use super::{Settings, parse_addresses};

impl Settings {
    /// Whether `migrateNamesrvAddr` names NameServers.
    #[must_use]
    pub fn has_old_cluster(&self) -> bool {
        !self.old_name_servers().is_empty()
    }

    pub(crate) fn old_name_servers(&self) -> Vec<String> {
        parse_addresses(&self.migrate_namesrv_addr).unwrap_or_default()
    }

    /// Fails if a broker that has not been promoted yet could not follow.
    pub(crate) fn check_may_follow(&self) -> Result<(), &'static str> {
        self.has_old_cluster().then_some(()).ok_or(
            "this broker holds an unfinished copy of a Java master's log and serves nobody, but migrateNamesrvAddr \
             is not set; set it again, or empty the volumes of the whole group",
        )
    }
}

pub(super) fn check(settings: &Settings) -> Result<(), String> {
    let addresses = |key: &str, text: &str| {
        parse_addresses(text).map_err(|error| error.replacen("namesrvAddr", key, 1))
    };
    addresses("migrateNamesrvAddr", &settings.migrate_namesrv_addr)?;
    let port = &settings.migrate_ha_address;
    if !port.is_empty() && parse_addresses(port) != Ok(vec![port.clone()]) {
        return Err(format!(
            "migrateHaAddress {port:?} is not one address; write it like host:10912"
        ));
    }
    if settings.has_old_cluster() && settings.restore_bucket().is_some() {
        return Err(
            "migrateNamesrvAddr and restoreUrl both fill an empty store; remove one of the two keys"
                .to_owned(),
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::config::{Loaded, parse_properties};

    #[test]
    fn bad_keys_of_a_migration_are_refused_by_name() {
        for (text, key) in [
            ("migrateNamesrvAddr=old", "migrateNamesrvAddr"),
            ("migrateHaAddress=a:1;b:2", "migrateHaAddress"),
            ("migrateNamesrvAddr=a:1\nrestoreUrl=file:///a", "restoreUrl"),
        ] {
            let mut loaded = Loaded::default();
            parse_properties(&mut loaded, text).unwrap();
            let error = super::check(&loaded.settings).unwrap_err();
            assert!(error.contains(key), "{error}");
        }
    }
}
