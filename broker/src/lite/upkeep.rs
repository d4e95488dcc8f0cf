//! The thread of lite topics: invisible times, silent clients, expiry, and the backlog of wildcard groups.
//!
//! **Invariant:** a walk over all lite topics goes in slices, and serves the invisible times that end between them.

use std::{
    sync::atomic::Ordering,
    time::{Duration, Instant},
};

use rmq_pop::lite::Name;
use rmq_protocol::lite::Binding;
use rmq_store::LightQueue;
use rmq_types::{Moment, light};

use super::{Cell, Lite, cell::Group, expiry};

/// When a scan begins again that a fence or a missing lease has interrupted.
const SCAN_PAUSE: Duration = Duration::from_millis(200);

pub(super) fn run(lite: &Lite) {
    let (mut expired_at, mut checked_at) = (Instant::now(), Instant::now());
    let period = |millis: i64| Duration::from_millis(millis.unsigned_abs());
    while lite.scheduler.wait() {
        tick(lite);
        for cell in lite.all_cells() {
            if cell.needs_scan.swap(false, Ordering::AcqRel) {
                scan(lite, &cell);
            }
        }
        let settings = lite.shared.settings.get();
        let timeout = settings.lite_subscription_check_timeout_mills.get();
        let check_every = period(timeout) / 2;
        if checked_at.elapsed() >= check_every {
            check_clients(lite, timeout);
            checked_at = Instant::now();
        }
        let expire_every = period(settings.lite_ttl_check_interval.get());
        if expired_at.elapsed() >= expire_every {
            expiry::sweep(lite);
            expired_at = Instant::now();
        }
        for (last, every) in [(checked_at, check_every), (expired_at, expire_every)] {
            lite.scheduler.wake_in(every.saturating_sub(last.elapsed()));
        }
    }
}

fn tick(lite: &Lite) {
    for cell in lite.all_cells() {
        cell.disarm();
        lite.with(&cell, |group, offsets| group.tick(lite.now(), offsets));
    }
}

/// Visits the light queues that begin with `prefix`, and calls `after_slice` now and then, while this broker leads.
pub(super) fn walk<S>(
    lite: &Lite,
    (prefix, state): (&str, &mut S),
    visit: impl Fn(&mut S, &str, LightQueue),
    after_slice: impl Fn(&mut S),
) {
    let (shared, mut cursor) = (&lite.shared, Some(0));
    while let Some(at) = cursor.filter(|_| shared.role.is_in_office()) {
        cursor = (shared.store).light_queues(prefix, at, |name, queue| visit(state, name, queue));
        after_slice(state);
        tick(lite);
    }
}

/// Offers a wildcard group the lite topics that it is behind in.
fn scan(lite: &Lite, cell: &Cell) {
    let shared = &lite.shared;
    if cell.view(Group::client_count) == 0 {
        return;
    }
    let visit = |(): &mut (), name: &str, queue: LightQueue| {
        let committed = shared.tables.offsets().committed(name, &cell.group, 0);
        if committed.unwrap_or(0) < queue.bounds.max {
            lite.with(cell, |group, offsets| group.arrived(name, offsets));
        }
    };
    let prefix = light::lite_prefix(&cell.parent);
    walk(lite, (&prefix, &mut ()), visit, |()| ());
    if !shared.role.leads() && !shared.role.is_stopping() {
        cell.needs_scan.store(true, Ordering::Release);
        lite.scheduler.wake_in(SCAN_PAUSE);
    }
}

/// Checks the lite topics of one client, or of all, for messages whose arrival was not announced.
pub(super) fn dispatch(lite: &Lite, cell: &Cell, client: Option<&str>) {
    if cell.is_wildcard {
        return lite.scan_soon(cell);
    }
    let clients: Vec<Name> = match client {
        Some(id) => vec![id.into()],
        None => cell.view(|group| group.clients().cloned().collect()),
    };
    for id in clients {
        let client = cell.view(|group| group.client(&id, usize::MAX));
        for queue in client.into_iter().flat_map(|it| it.topics) {
            lite.with(cell, |group, offsets| group.arrived(&queue, offsets));
        }
    }
}

fn check_clients(lite: &Lite, timeout_millis: i64) {
    let groups = lite.shared.tables.groups();
    let is_bound = |cell: &Cell| {
        let config = groups.get(&cell.group);
        config.is_some_and(|it| Binding::of(&it.attributes).is_some_and(|it| cell.fits(it)))
    };
    lite.retire(|cell| !is_bound(cell));
    let now = lite.now().steady.millis();
    let before = Moment::from_millis(now.saturating_sub(timeout_millis.unsigned_abs()));
    for cell in lite.all_cells() {
        let clients = lite.with(&cell, |group, offsets| group.remove_silent(before, offsets));
        if clients > 0 {
            let group = &*cell.group;
            tracing::info!(
                group,
                clients,
                "removed the lite subscriptions of silent clients"
            );
        }
        // The store announces only the last arrivals when much of the log becomes readable at once.
        dispatch(lite, &cell, None);
    }
}
