//! Users across broker groups: the newest version counts at every group and at the proxy.

use rmq_auth::Credentials;
use rmq_protocol::remoting::request_code as code;
use rmq_proxy::proto::v2::Code;
use rmq_testing::eventually;
use serde_json::json;

use super::rig::{Managed, PASSWORD, Rig, SECURED, Setup, Trust};

const TWO_GROUPS: Setup = Setup {
    groups: &["a", "b"],
    ..SECURED
};
const NEW: &str = "battery-staple";
const DENIED: i32 = 16;

async fn until_in_step(broker: &Managed, groups: &str) {
    eventually("the users are copied", async || {
        broker.runtime("usersCopiedTo").await.as_deref() == Some(groups)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_that_was_away_gets_every_change_before_it_serves_again() {
    for trust in [Trust::Certificates, Trust::SharedSecret] {
        let mut rig = Rig::start(Setup {
            trust,
            ..TWO_GROUPS
        })
        .await;
        let away = rig.brokers.remove(1).pause().await;
        let a = &rig.brokers[0];
        a.delete("alice").await;
        a.change_user(code::AUTH_UPDATE_USER, "bob", json!({"password": NEW}))
            .await;
        a.grant("bob", &["Topic:secret Pub"]).await;
        a.change_user(
            code::AUTH_UPDATE_USER,
            "root",
            json!({"userStatus": "disable"}),
        )
        .await;
        a.change_user(code::AUTH_CREATE_USER, "carol", json!({"password": NEW}))
            .await;
        a.grant("carol", &["Topic:t Pub"]).await;

        let b = Box::pin(away).await;
        for (user, password, topic, expected) in [
            ("alice", PASSWORD, "t", DENIED),
            ("bob", PASSWORD, "secret", DENIED),
            ("bob", NEW, "t", DENIED),
            ("bob", NEW, "secret", 0),
            ("root", PASSWORD, "t", DENIED),
            ("carol", NEW, "t", 0),
        ] {
            assert_eq!(
                b.send_as(user, password, topic).await,
                expected,
                "{user} to {topic}"
            );
        }
        until_in_step(a, "b").await;
        assert_eq!(a.send_as("alice", PASSWORD, "t").await, DENIED);

        // A change at a running group spreads too, and a new user inherits nothing from its deleted namesake.
        b.change_user(code::AUTH_CREATE_USER, "alice", json!({"password": NEW}))
            .await;
        b.grant("alice", &["Topic:secret Pub"]).await;
        eventually("the new password works", async || {
            a.send_as("alice", NEW, "secret").await == 0
        })
        .await;
        assert_eq!(a.send_as("alice", NEW, "t").await, DENIED);
        rig.brokers.push(b);
        rig.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_later_change_at_an_outdated_group_brings_back_no_user_or_password() {
    let mut rig = Rig::start(TWO_GROUPS).await;
    let b = rig.brokers.remove(1).pause().await;
    let a = rig.brokers.remove(0);
    a.delete("alice").await;
    a.change_user(code::AUTH_UPDATE_USER, "bob", json!({"password": NEW}))
        .await;
    let a = a.pause().await;

    let b = Box::pin(b).await;
    for user in ["alice", "bob"] {
        b.grant(user, &["Topic:secret Pub"]).await;
    }
    assert_eq!(b.runtime("usersCopiedTo").await.as_deref(), Some(""));
    let a = Box::pin(a).await;
    until_in_step(&a, "b").await;
    until_in_step(&b, "a").await;
    for group in [&a, &b] {
        assert_eq!(group.send_as("alice", PASSWORD, "secret").await, DENIED);
        assert_eq!(group.send_as("bob", PASSWORD, "secret").await, DENIED);
        assert_eq!(group.send_as("bob", NEW, "secret").await, 0);
    }
    rig.brokers.extend([a, b]);
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_proxy_follows_the_newest_version_of_a_user_while_groups_disagree() {
    let rig = Rig::start(Setup {
        shares_key: false,
        ..TWO_GROUPS
    })
    .await;
    let (a, b) = (&rig.brokers[0], &rig.brokers[1]);
    // Without a session, this call gets as far as the check of the user and no further.
    let is_admitted = async |user: &str, password: &str| {
        let caller = rig
            .anonymous()
            .await
            .signing(&Credentials::new(user, password));
        caller.terminate(None).await != Code::Unauthorized
    };
    b.change_user(code::AUTH_UPDATE_USER, "alice", json!({"password": NEW}))
        .await;
    b.delete("guest").await;
    b.grant("bob", &["Group:g Sub"]).await;
    // On a busy host, the proxy may leave a slow master out for a while.
    eventually("the changes to users apply", async || {
        !is_admitted("alice", PASSWORD).await
            && is_admitted("alice", NEW).await
            && !is_admitted("guest", PASSWORD).await
            && rig.user("bob").await.send("t").await == Code::Unauthorized
    })
    .await;

    // Nothing is taken from a group without the key, and the runtime table says why.
    eventually("the broker names the missing key file", async || {
        let problem = a.runtime("usersCopyProblem").await;
        problem.is_some_and(|text| text.contains("authKeyFile"))
    })
    .await;
    assert_eq!(a.send_as("alice", PASSWORD, "t").await, 0);
    rig.stop().await;
}
