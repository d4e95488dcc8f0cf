//! In which order objects are looked at when more wait than may be looked at together.

use super::*;
use crate::runtime::context::ReconcileError;
use crate::runtime::control::{self, Again, Reconcile};
use crate::runtime::queue::queue;
use k8s_openapi::api::core::v1::{Endpoints, LimitRange};
use kube::ResourceExt as _;
use kube::runtime::{reflector, watcher::Event};
use std::sync::OnceLock;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::sleep;

static LOOKED_AT: OnceLock<mpsc::Sender<String>> = OnceLock::new();

/// A kind that the operator has no loop for. A look takes a simulated minute.
impl Reconcile for Endpoints {
    async fn reconcile(&self, _: &Context) -> Result<Again, ReconcileError> {
        sleep(Duration::from_mins(1)).await;
        LOOKED_AT.get().unwrap().try_send(self.name_any()).unwrap();
        Ok(None)
    }
}

#[tokio::test(start_paused = true)]
async fn objects_that_wait_are_looked_at_in_the_order_in_which_they_came() {
    let names: Vec<String> = (0..30).map(|number| format!("o{number}")).collect();
    let (store, mut writer) = reflector::store();
    writer.apply_watcher_event(&Event::InitDone);
    let (client, _server) = mock::pair();
    let context = Arc::new(context(client, &World::default()));
    let (sender, queue) = queue::<Endpoints>(&context.metrics);
    let (tell, mut told) = mpsc::channel(names.len());
    let mut order = Vec::new();
    let until_all_are_told = async {
        while order.len() < names.len() {
            order.extend(told.recv().await);
        }
    };
    let edits = async {
        for name in &names {
            let object = json!({"metadata": {"name": name, "namespace": "mq"}});
            let object = Guarded(Ok(serde_json::from_value(object).unwrap()));
            let name = ObjectRef::from_obj(&object);
            writer.apply_watcher_event(&Event::Apply(object));
            sender.send(name).await.unwrap();
            sleep(Duration::from_secs(1)).await;
        }
    };
    let looks = control::run(store, queue, context, until_all_are_told);
    LOOKED_AT.set(tell).unwrap();
    tokio::join!(edits, looks);
    assert_eq!(order, names);
}

static STARTS: parking_lot::Mutex<Vec<tokio::time::Instant>> = parking_lot::Mutex::new(Vec::new());

/// A reconcile takes 10 s. From the second on, it asks for another after 100 s.
impl Reconcile for LimitRange {
    async fn reconcile(&self, _: &Context) -> Result<Again, ReconcileError> {
        STARTS.lock().push(tokio::time::Instant::now());
        sleep(Duration::from_secs(10)).await;
        Ok((STARTS.lock().len() > 1).then_some(Duration::from_secs(100)))
    }
}

#[tokio::test(start_paused = true)]
async fn changes_during_a_reconcile_bring_one_more_after_it_and_a_stop_ends_the_waits() {
    let (store, mut writer) = reflector::store();
    let object = json!({"metadata": {"name": "o", "namespace": "mq"}});
    let object = Guarded::<LimitRange>(Ok(serde_json::from_value(object).unwrap()));
    let (client, _server) = mock::pair();
    let mut context = context(client, &World::default());
    Arc::make_mut(&mut context.options).concurrency = 16;
    let (sender, queue) = queue::<LimitRange>(&context.metrics);
    let begun = tokio::time::Instant::now();
    let until = |second| tokio::time::sleep_until(begun + Duration::from_secs(second));
    let edits = async {
        for second in [0, 1, 2, 3, 15, 150, 170, 400] {
            until(second).await;
            writer.apply_watcher_event(&match second {
                1 | 170 => Event::Delete(object.clone()),
                _ => Event::Apply(object.clone()),
            });
            sender.send(ObjectRef::from_obj(&object)).await.unwrap();
        }
    };
    tokio::join!(
        edits,
        control::run(store, queue, Arc::new(context), until(405))
    );
    let starts: Vec<_> = STARTS
        .lock()
        .iter()
        .map(|it| (*it - begun).as_secs())
        .collect();
    assert_eq!(starts, [0, 10, 20, 130, 150, 400]);
    assert_eq!(begun.elapsed().as_secs(), 410);
}
