//! The migration of the running cluster, which its brokers carry out.
//!
//! **Invariant:** followers are in no route, so they are asked at the addresses of their processes.

use super::{LocalCluster, StartError};
use crate::archive::{Contents, provide_old_credentials};
use crate::plan::line;
use futures::future::join_all;
use rmq_admin::GroupMigration;
use rmq_operator::spec::migrate_keys::CREDENTIALS_DIR;
use rmq_operator_api::RocketMQCluster;
use std::path::Path;

impl LocalCluster {
    /// Takes up the manifest's `migrateFrom`. Call it before [`Self::start`].
    pub fn prepare_migration(
        &mut self,
        dir: &Path,
        (manifest, contents): (&RocketMQCluster, &Contents),
    ) -> Result<(), StartError> {
        let source = manifest.spec.migrate_from.as_deref();
        let secret = source.and_then(|it| it.credentials_secret.as_deref());
        let folder = provide_old_credentials(dir, secret, contents)?;
        self.migrating = self.plan.groups();
        self.migrating
            .retain(|name| source.is_some() && manifest.spec.brokers.names.contains(name));
        let folder = folder.map(|it| it.display().to_string());
        for broker in &mut self.plan.brokers {
            if let (Some(folder), Some(group)) = (&folder, &broker.group)
                && self.migrating.contains(group)
            {
                line(&mut broker.config, CREDENTIALS_DIR, folder);
            }
        }
        Ok(())
    }

    /// What each group of `migrateFrom` reports. Fails if a process has ended for good.
    pub async fn migration_view(&mut self) -> Result<Vec<GroupMigration>, StartError> {
        if self.migrating.is_empty() {
            return Ok(Vec::new());
        }
        self.until(&mut |_| {}, |_| true).await?;
        let addresses = |name: &String| -> Vec<String> {
            let members = self.members();
            let own = members.filter(|it| it.plan.group.as_ref() == Some(name));
            own.filter_map(|it| Some(it.state.borrow().address?.to_string()))
                .collect()
        };
        let members: Vec<_> = self.migrating.iter().map(addresses).collect();
        let admin = self.admin();
        let groups = self.migrating.iter().zip(&members);
        Ok(
            join_all(groups.map(|(name, members)| admin.group_migration(name, members, None)))
                .await,
        )
    }
}
