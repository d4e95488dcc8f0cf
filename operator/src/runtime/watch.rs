//! The watch of one kind, and the objects that it reports as changed.
//!
//! **Invariant:** no change is missed, and an object is in its store before it is reported. A watch that breaks
//! (dropped, 410, 429, 500) begins again with growing waits, and one that is silent is opened again within 25 s.

use super::watch_waits::WatchWaits;
use futures::{FutureExt as _, Stream, StreamExt as _, stream};
use kube::runtime::watcher::{self, Event, watcher};
use kube::{Api, Resource};
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::sync::Arc;
use tokio::time::sleep;

/// The API server ends each watch after this time, and kube gives up one that is silent for 5 s longer. Nothing else
/// tells a dead connection from a quiet one. The next watch continues where this one ended, without a list.
const WATCH_SECONDS: u32 = 20;

/// The events of the objects with these labels, or of all.
pub(super) fn events<K>(
    api: Api<K>,
    selector: Option<&str>,
) -> impl Stream<Item = watcher::Result<Event<K>>> + Send + use<K>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
{
    let config = watcher::Config {
        label_selector: selector.map(str::to_owned),
        timeout: Some(WATCH_SECONDS),
        ..watcher::Config::default()
    };
    let mut waits = WatchWaits::new(&K::plural(&()));
    let mut has_failed = false;
    watcher(api, config).flat_map(move |seen| {
        let has_waited = std::mem::replace(&mut has_failed, seen.is_err());
        let wait = match &seen {
            Ok(_) => None,
            // The API server is back, and only now says that the watch has expired meanwhile.
            Err(watcher::Error::WatchError(status)) if status.code == 410 && has_waited => None,
            Err(_) => waits.next(),
        };
        let pause = stream::iter(wait).filter_map(|wait| sleep(wait).map(|()| None));
        stream::iter([seen]).chain(pause)
    })
}

/// Applies an event to a store, and returns the objects that it touched there.
pub(super) fn touched<K: Resource<DynamicType = ()>>(
    seen: watcher::Result<Event<K>>,
    apply: &mut impl FnMut(&Event<K>) -> Vec<Arc<K>>,
) -> Vec<Arc<K>> {
    match seen {
        Ok(event) => apply(&event),
        Err(error) => {
            tracing::warn!(kind = %K::kind(&()), %error, "a watch failed; restarting it");
            Vec::new()
        }
    }
}
