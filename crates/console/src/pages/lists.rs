//! The lists of topics, groups and producers, served from the snapshot.

use std::collections::BTreeMap;

use rmq_admin::Gap;
use serde::Serialize;

use crate::{
    Owner,
    frame::{Context, Error, Result, View},
    monitor::{Inventory, Page, Row},
};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Listing<'a, R> {
    list: Page<'a, R>,
    owners: BTreeMap<&'a str, Owner>,
    taken_at: i64,
    gaps: &'a [Gap],
}

impl<'a, R: Row> Listing<'a, R> {
    fn new(
        inventory: &'a Inventory,
        list: Page<'a, R>,
        owner: impl Fn(&str) -> Option<Owner>,
    ) -> Self {
        let owners = list
            .items
            .iter()
            .filter_map(|&row| Some((row.name(), owner(row.name())?)))
            .collect();
        Self {
            list,
            owners,
            taken_at: inventory.taken_at,
            gaps: &inventory.gaps,
        }
    }
}

pub(super) async fn topics(cx: Context) -> Result<View> {
    let inventory = cx.monitor().inventory().await?;
    let list = inventory.topics.page(&cx, |name| cx.may_see_topic(name))?;
    let listing = Listing::new(&inventory, list, |name| {
        cx.owner(|owners| owners.topics.get(name))
    });
    Ok(View::new("topics/list.html", &listing))
}

pub(super) async fn groups(cx: Context) -> Result<View> {
    let inventory = cx.monitor().inventory().await?;
    let list = inventory.groups.page(&cx, |name| cx.may_see_group(name))?;
    let listing = Listing::new(&inventory, list, |name| {
        cx.owner(|owners| owners.groups.get(name))
    });
    Ok(View::new("groups/list.html", &listing))
}

pub(super) async fn producers(cx: Context) -> Result<View> {
    if !cx.may_see_cluster() {
        return Err(Error::forbidden(
            "listing producers needs the permission Get on the cluster",
        ));
    }
    let inventory = cx.monitor().inventory().await?;
    let list = inventory.producers.page(&cx, |_| true)?;
    Ok(View::new(
        "cluster/producers.html",
        &Listing::new(&inventory, list, |_| None),
    ))
}
