//! From what the user asked for to a plan.

use rmq_archive::{ArchiveError, Catalogue, Incarnation, RestorePlan, Storage, choose, survey};
use rmq_bucket::BucketSettings;

use super::RestoreError;

/// What to restore.
#[derive(Clone, Debug, Default)]
pub(super) struct Source {
    pub(super) bucket: BucketSettings,
    pub(super) cluster: String,
    /// `None`: the only one.
    pub(super) group: Option<String>,
    /// `None`: the evident one.
    pub(super) incarnation: Option<String>,
    /// `None`: the latest moment.
    pub(super) time: Option<i64>,
    /// The incarnation of the new cluster, whose other groups may have begun to write.
    pub(super) own_incarnation: Option<String>,
}

impl Source {
    /// The URL in a form that can be compared.
    pub(super) fn url(&self) -> &str {
        self.bucket.url.trim().trim_end_matches('/')
    }

    /// Chooses the incarnation and the group.
    pub(super) async fn catalogue(
        &self,
        storage: &impl Storage,
    ) -> Result<Catalogue, RestoreError> {
        let found = self.survey(storage).await?;
        let chosen = choose(
            &self.cluster,
            &found,
            self.incarnation.as_deref(),
            self.time,
        )?;
        let catalogue = self.group_of(chosen)?;
        if chosen.gained_later(&catalogue.head, self.time) {
            return Err(RestoreError::AddedLater {
                group: catalogue.place.group.clone(),
                incarnation: chosen.id.clone(),
            });
        }
        Ok(catalogue.clone())
    }

    /// The cluster's incarnations, without the new one.
    pub(super) async fn survey(
        &self,
        storage: &impl Storage,
    ) -> Result<Vec<Incarnation>, ArchiveError> {
        let mut found = survey(storage, &self.cluster).await?;
        found.retain(|it| Some(&it.id) != self.own_incarnation.as_ref());
        Ok(found)
    }

    fn group_of<'a>(&self, chosen: &'a Incarnation) -> Result<&'a Catalogue, RestoreError> {
        let sound = chosen.groups.iter().map(|it| (&it.place.group, Ok(it)));
        let unreadable = chosen.unreadable.iter().map(|(name, why)| (name, Err(why)));
        let all: Vec<(&String, Result<&Catalogue, &ArchiveError>)> =
            sound.chain(unreadable).collect();
        let wanted = match &self.group {
            Some(group) => all.iter().find(|(name, _)| *name == group),
            None => all.first().filter(|_| all.len() == 1),
        };
        let (_, found) = wanted.ok_or_else(|| RestoreError::Group {
            problem: match &self.group {
                Some(group) => {
                    format!("the archive has no group {group}, and a restore keeps broker names")
                }
                None => "name the group to restore".to_owned(),
            },
            incarnation: chosen.id.clone(),
            found: all.iter().map(|(name, _)| (*name).clone()).collect(),
        })?;
        found.map_err(|error| error.clone().into())
    }

    /// Whether `plan`, which was made for `url` and `time`, restores this source.
    pub(super) fn is_planned_by(&self, plan: &RestorePlan, url: &str, time: Option<i64>) -> bool {
        let fits =
            |named: &Option<String>, found: &String| named.as_ref().is_none_or(|it| it == found);
        (self.url(), self.time) == (url, time)
            && self.cluster == plan.place.cluster
            && fits(&self.group, &plan.place.group)
            && fits(&self.incarnation, &plan.place.incarnation)
    }
}
