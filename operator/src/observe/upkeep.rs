//! Reads the records and accounts that upkeep keeps current.

use super::{claim_settings, scratch_volumes, state_format};
use crate::live::acls::{ensure_access_control, marks_at};
use crate::live::masters::every_master;
use crate::live::objects::ClusterHandle;
use crate::model::{
    Answer, DefaultQuotaSeen, Desired, MasterQuota, Observed, TeamMark, UpkeepSeen, held,
};
use crate::resources::quota::QuotaWish;
use futures::future::join_all;
use rmq_protocol::body::Roster;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) async fn read(
    handle: ClusterHandle<'_>,
    observed: &Observed,
    desired: &Desired,
) -> UpkeepSeen {
    let rosters = if desired.updates_rosters() {
        rosters(handle, observed).await
    } else {
        BTreeMap::new()
    };
    let brokers = &handle.cluster.spec.brokers;
    let roster_indexes = rosters
        .values()
        .flat_map(|roster| roster.groups.keys())
        .filter_map(|name| Some((name.clone(), brokers.index_of(name)?)))
        .collect();
    let status = handle.cluster.status.as_ref();
    let unrecorded_formats = match desired.old_server {
        Some(_) => None,
        None => state_format::unrecorded(handle, observed).await,
    };
    UpkeepSeen {
        unrecorded_formats,
        claim_settings: claim_settings::read(handle, observed),
        rosters,
        roster_indexes,
        default_quota: default_quota(handle, observed, desired).await,
        accepted_teams: status.map_or_else(Vec::new, |status| status.teams.clone()),
        team_marks: Box::pin(team_marks(handle, observed, desired)).await,
        unmarked_volumes: scratch_volumes::unmarked(handle),
    }
}

/// Also without `spec.teams`, because the volumes may come from a cluster that had some. A master that did not
/// respond a moment ago is skipped.
async fn team_marks(
    handle: ClusterHandle<'_>,
    observed: &Observed,
    desired: &Desired,
) -> BTreeSet<TeamMark> {
    if desired.grants().is_none() || ensure_access_control(handle).is_err() {
        return BTreeSet::new();
    }
    let admin = &handle.admin();
    let requests = every_master(handle).into_iter().map(|master| async move {
        let group = observed.groups.get(&master.index);
        let is_silent = group.is_some_and(|group| group.master().is_none());
        let address = master.address.ok().filter(|_| !is_silent)?;
        let marks = Box::pin(marks_at(admin, &address)).await;
        marks
            .inspect_err(|error| tracing::debug!(%error, "cannot read the marks of teams"))
            .ok()
    });
    let of_masters = join_all(requests).await.into_iter().flatten();
    of_masters.flatten().map(|(_, mark)| mark).collect()
}

/// Asks only the NameServers that responded a moment ago.
async fn rosters(handle: ClusterHandle<'_>, observed: &Observed) -> BTreeMap<String, Roster> {
    let mut requests = Vec::new();
    for (name_server, view) in &observed.name_servers.views {
        if view.known().is_some() {
            requests.push(roster(handle, name_server));
        }
    }
    join_all(requests).await.into_iter().flatten().collect()
}

async fn roster(handle: ClusterHandle<'_>, name_server: &str) -> Option<(String, Roster)> {
    let address = handle.name_server_address(name_server).ok()?;
    match handle.admin().roster_at(&address, None).await {
        Ok(roster) => Some((name_server.to_owned(), roster?)),
        Err(error) => {
            tracing::debug!(%error, "cannot read the broker groups that a NameServer expects");
            None
        }
    }
}

/// No broker is asked unless the spec has the quota, or the status says that a master may still have it.
async fn default_quota(
    handle: ClusterHandle<'_>,
    observed: &Observed,
    desired: &Desired,
) -> DefaultQuotaSeen {
    let is_suspended = desired.paused || desired.hibernated || desired.is_let_go();
    if is_suspended || held(observed, desired).is_some() {
        return DefaultQuotaSeen::NotRead;
    }
    let status = handle.cluster.status.as_ref();
    let was_applied = status.is_some_and(|status| status.default_user_quota.is_some());
    let spec = handle.cluster.spec.default_user_quota.as_deref();
    let quota = match QuotaWish::of_default(spec, was_applied) {
        Ok(Some(quota)) => quota,
        Ok(None) => return DefaultQuotaSeen::NotRead,
        Err(why) => return DefaultQuotaSeen::Invalid(why),
    };
    let admin = &handle.admin();
    let quota = &quota;
    let tables = &handle.context.quota_tables;
    let requests = every_master(handle).into_iter().map(|master| async move {
        let is_current = match master.address {
            Ok(address) => match Box::pin(quota.compare(admin, &address, tables)).await {
                Ok(is_same) => Answer::Known(is_same == Some(true)),
                Err(error) => Answer::Unknown(error.to_string()),
            },
            Err(why) => Answer::Unknown(why),
        };
        MasterQuota {
            group: master.index,
            broker_name: master.broker,
            is_current,
        }
    });
    DefaultQuotaSeen::Masters(join_all(requests).await)
}
