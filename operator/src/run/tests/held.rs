//! What is foretold of a manifest whose version is refused.

use super::*;
use crate::run::{Preview, preview};

async fn foretold(world: &mut World) -> Preview {
    let (client, server) = mock::pair();
    let mut found = None;
    let look = async {
        let told = Box::pin(preview(
            client,
            options(),
            ("mq", "shop"),
            crate::run::Edit::default(),
        ))
        .await;
        found = Some(told.unwrap());
    };
    let writes = serve_all(world, server, usize::MAX, look).await;
    assert_eq!(writes, Vec::<String>::new());
    found.unwrap()
}

#[tokio::test]
async fn a_version_that_cannot_follow_the_one_that_runs_is_told_instead_of_a_plan() {
    let mut world = World::new();
    let found = foretold(&mut world).await;
    assert!(
        found.held.is_none() && !found.changes.is_empty(),
        "{found:?}"
    );
    let labels = json!({
        "rocketmq.rs/cluster": "shop", "rocketmq.rs/group": "0", "app.kubernetes.io/version": "0.6.0",
    });
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "shop-broker-0-0", "labels": labels},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    });
    world.put(&path(Kind::Pod, "shop-broker-0-0"), pod);
    let found = foretold(&mut world).await;
    let why = found.held.as_deref().unwrap_or_default();
    assert!(
        why.contains("0.5.0 is older than the running version 0.6.0"),
        "{found:?}"
    );
    assert!(found.changes.is_empty(), "{found:?}");
}
