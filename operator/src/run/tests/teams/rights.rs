//! A team's rights while its grant changes. A plain user is one that no object declares.
//!
//! **Invariant:** the brokers' own code judges each ACL.

use super::*;
use rmq_auth::{Acl, Actions, Resource};

fn entry(decision: &str, topic: &str) -> Value {
    json!({"resource": format!("Topic:{topic}"), "actions": ["Sub"], "decision": decision})
}

fn share(user: &str, topics: &[&str]) -> Value {
    json!({"user": user, "permissions": [{"topics": topics, "actions": ["Sub"]}]})
}

fn without_a() -> Value {
    json!([grants()[1]])
}

fn without_a2() -> Value {
    json!([{"namespaces": ["a"], "prefix": "a-"}, grants()[1]])
}

impl Rig {
    fn put_plain_user(&self, name: &str, status: &str, entries: &[Value]) {
        let user = json!({"username": name, "userType": "Normal", "userStatus": status});
        let subject = format!("User:{name}");
        let acl =
            json!({"subject": subject, "policies": [{"policyType": "Custom", "entries": entries}]});
        let mut master = self.master.lock();
        master.users.insert(name.to_owned(), user);
        master.acls.insert(subject, acl);
    }

    fn reads(&self, user: &str, topic: &str) -> bool {
        let policies = self.master.lock().acls[&format!("User:{user}")]["policies"].clone();
        let acl = Acl::new(&serde_json::from_value::<Vec<_>>(policies).unwrap()).unwrap();
        acl.allows(Resource::topic(topic), Actions::SUB, [127, 0, 0, 1].into())
    }

    /// For how many more hours, rounded, the master accepts the password that was replaced.
    fn overlap_hours(&self, user: &str) -> Option<i64> {
        let until = self.master.lock().users[user]["previousPasswordExpiresAt"].as_i64()?;
        Some((until / 1000 - crate::live::secret::now() + 1800) / 3600)
    }
}

#[tokio::test]
async fn a_share_with_a_plain_user_leaves_the_owners_entries() {
    let rig = Rig::new().await;
    let owners = [
        entry("Allow", "a-old"),
        entry("Allow", "a-both"),
        entry("Deny", "a-denied"),
    ];
    rig.put_plain_user("plain", "enable", &owners);
    let rights = || ["a-old", "a-both", "a-denied", "a-new"].map(|it| rig.reads("plain", it));
    for _ in 0..2 {
        let spec = share("plain", &["a-both", "a-denied", "a-new"]);
        rig.edit("a/aclpolicies/p", spec, "Applied").await;
        assert_eq!(rights(), [true, true, false, true]);
    }
    rig.delete("a/aclpolicies/p").await;
    assert_eq!(rights(), [true, true, false, false]);
}

#[tokio::test]
async fn a_share_ends_when_its_policy_is_refused() {
    let flood = vec![json!({"topics": vec!["a-t"; 64], "actions": ["Sub"]}); 8];
    for refused in [
        share("plain", &["a-t", "b-t"]),
        json!({"permissions": flood}),
    ] {
        let rig = Rig::new().await;
        rig.put_plain_user("plain", "enable", &[]);
        rig.edit("a/aclpolicies/p", share("plain", &["a-t"]), "Applied")
            .await;
        rig.edit("a2/aclpolicies/p", share("plain", &["a-u"]), "Applied")
            .await;
        declare(&rig.server, "a/aclpolicies/p", refused);
        rig.reconcile("a/aclpolicies/p").await;
        assert_eq!(rig.reason("a/aclpolicies/p"), "NotGranted");
        assert_eq!(
            ["a-t", "a-u", "b-t"].map(|it| rig.reads("plain", it)),
            [false, true, false]
        );
    }
}

#[tokio::test]
async fn a_share_ends_with_the_grant_of_its_namespace() {
    let rig = Rig::new().await;
    rig.put_plain_user("plain", "enable", &[entry("Allow", "a-old")]);
    rig.edit("b/users/b-x", json!({}), "Applied").await;
    for (policy, user, topic) in [
        ("a/aclpolicies/p", "plain", "a-1"),
        ("a2/aclpolicies/p", "plain", "a-2"),
        ("b/aclpolicies/p", "plain", "b-1"),
        ("a/aclpolicies/q", "b-x", "a-1"),
    ] {
        rig.edit(policy, share(user, &[topic]), "Applied").await;
    }
    rig.edit("b/users/b-x", json!({"type": "Super"}), "NotGranted")
        .await;
    let rights = || ["a-old", "a-1", "a-2", "b-1"].map(|it| rig.reads("plain", it));
    rig.grant(without_a2()).await;
    assert_eq!(rights(), [true, true, false, true]);
    rig.grant(without_a()).await;
    assert_eq!(rights(), [true, false, false, true]);
    rig.reconcile("b/users/b-x").await;
    assert!(!rig.reads("b-x", "a-1"));
}

#[tokio::test]
async fn a_share_that_an_earlier_operator_wrote_can_be_revoked() {
    for at_upgrade in ["applied", "master down", "refused", "deleted"] {
        let rig = Rig::new().await;
        let policy = "a/aclpolicies/p";
        rig.put_plain_user("plain", "enable", &[]);
        rig.edit(policy, share("plain", &["a-t"]), "Applied").await;
        rig.put_plain_user(
            "plain",
            "enable",
            &[entry("Allow", "a-t"), entry("Allow", "news")],
        );
        if at_upgrade == "refused" {
            declare(&rig.server, policy, share("plain", &["a-t", "news"]));
        }
        if at_upgrade != "deleted" {
            rig.master.lock().is_down = at_upgrade == "master down";
            rig.reconcile(policy).await;
            rig.master.lock().is_down = false;
            rig.reconcile(policy).await;
            assert_eq!(rig.reads("plain", "a-t"), at_upgrade != "refused");
        }
        rig.delete(policy).await;
        assert!(
            !rig.reads("plain", "a-t") && rig.reads("plain", "news"),
            "{at_upgrade}"
        );
    }
}

#[tokio::test]
async fn a_cluster_that_returns_without_a_grant_withdraws_it_with_no_object_left() {
    for (teams, enabled) in [
        (json!([]), [false, false, true]),
        (without_a2(), [true, false, true]),
        (grants(), [true, true, true]),
    ] {
        let rig = Rig::new().await;
        rig.put_plain_user("plain", "enable", &[]);
        rig.edit("a/users/a-1", json!({}), "Applied").await;
        rig.edit("a2/users/a-2", json!({}), "Applied").await;
        rig.edit("a2/aclpolicies/p", share("plain", &["a-t"]), "Applied")
            .await;

        let restored = Rig::new().await;
        restored
            .master
            .lock()
            .users
            .clone_from(&rig.master.lock().users);
        restored
            .master
            .lock()
            .acls
            .clone_from(&rig.master.lock().acls);
        restored
            .server
            .put(CLUSTER, json!({"status": {"teams": null}}));
        restored
            .edit("c/users/plain", json!({}), "NotGranted")
            .await;
        restored.grant(teams.clone()).await;
        assert_eq!(
            ["a-1", "a-2", "plain"].map(|it| restored.is_enabled(it)),
            enabled
        );
        assert_eq!(restored.reads("plain", "a-t"), enabled[1]);

        // The withdrawal is over, so the owner has the last word.
        restored.master.lock().users.get_mut("a-2").unwrap()["userStatus"] = json!("enable");
        restored.grant(teams).await;
        assert!(restored.is_enabled("a-2"));
    }
}

#[tokio::test]
async fn plain_users_under_a_prefix_are_disabled_only_while_their_team_has_no_grant() {
    let rig = Rig::new().await;
    rig.put_plain_user("a-on", "enable", &[]);
    rig.put_plain_user("a-off", "disable", &[]);
    for (teams, is_enabled) in [
        (without_a2(), true),
        (grants(), true),
        (without_a(), false),
        (json!([{"namespaces": ["c"], "prefix": "a-"}]), false),
        (grants(), true),
    ] {
        rig.grant(teams.clone()).await;
        rig.edit("mq/aclpolicies/p", share("a-on", &["news"]), "Applied")
            .await;
        assert_eq!(rig.is_enabled("a-on"), is_enabled, "{teams}");
        assert!(!rig.is_enabled("a-off"));
    }
    rig.master.lock().users.get_mut("a-on").unwrap()["userStatus"] = json!("disable");
    rig.grant(grants()).await;
    assert!(!rig.is_enabled("a-on"));
}

#[tokio::test]
async fn invalid_grants_take_no_right_away_and_lift_no_ceiling() {
    let rig = Rig::new().await;
    rig.edit("a/users/a-x", json!({}), "Applied").await;
    rig.edit("b/users/b-x", json!({}), "Applied").await;
    rig.edit("a/aclpolicies/p", share("b-x", &["a-t"]), "Applied")
        .await;
    let before = rig.master.lock().clone();
    for namespaces in [json!(["a"]), json!(["a", "b"])] {
        rig.grant(json!([{"namespaces": namespaces, "prefix": "b-a-"}, grants()[1]]))
            .await;
        for object in ["a/users/a-x", "a/aclpolicies/p", "b/users/b-x"] {
            rig.reconcile(object).await;
            assert_eq!(*rig.master.lock(), before, "{object}");
        }
        assert_eq!(rig.reason("b/users/b-x"), "Applied");
    }
    rig.edit("a/topics/a-t", json!({}), "NotGranted").await;
    rig.delete("a/aclpolicies/p").await;
    assert!(!rig.reads("b-x", "a-t"));
}

#[tokio::test]
async fn the_password_of_a_user_that_is_handed_to_its_team_works_for_the_overlap() {
    let rig = Rig::new().await;
    rig.edit("mq/users/a-x", json!({}), "Applied").await;
    rig.edit("a/users/a-x", json!({}), "NameConflict").await;
    rig.delete("mq/users/a-x").await;
    for (overlap, hours) in [("24h", 24), ("48h", 24), ("2h", 2)] {
        rig.edit(
            "a/users/a-x",
            json!({"passwordOverlap": overlap}),
            "Applied",
        )
        .await;
        assert_eq!(rig.overlap_hours("a-x"), Some(hours));
        let user = rig.server.get(&at("a/users/a-x")).unwrap();
        assert!(user["status"]["previousPasswordExpiresAt"].is_string());
    }
}

#[tokio::test]
async fn neither_a_disabled_account_nor_a_deleted_secret_gets_an_overlap() {
    let rig = Rig::new().await;
    rig.put_plain_user("a-x", "disable", &[]);
    rig.edit("a/users/a-x", json!({}), "Applied").await;
    assert_eq!(rig.overlap_hours("a-x"), None);
    rig.server.put(
        "/api/v1/namespaces/a/secrets/shop-user-a-x",
        json!({"data": null}),
    );
    rig.server.put(&at("a/users/a-x"), json!({"status": null}));
    rig.edit("a/users/a-x", json!({}), "Applied").await;
    assert_eq!(rig.overlap_hours("a-x"), None);
}

#[tokio::test]
async fn a_user_keeps_its_share_when_the_default_grows_beyond_the_ceiling() {
    let rig = Rig::new().await;
    rig.edit(
        "a/users/a-1",
        json!({"quota": {"sendMessagesPerSecond": 80}}),
        "Applied",
    )
    .await;
    rig.edit("a/users/a-2", json!({}), "Applied").await;
    let before = rig.master.lock().clone();
    let mut teams = grants();
    teams[0]["maxUsers"] = json!(2);
    rig.grant(teams).await;
    rig.edit("a/users/a-2", json!({}), "Applied").await;
    assert_eq!(*rig.master.lock(), before);
    rig.edit(
        "a/users/a-2",
        json!({"quota": {"sendMessagesPerSecond": 50}}),
        "NotGranted",
    )
    .await;
}

#[tokio::test]
async fn a_deletion_waits_for_a_restored_cluster_to_accept_its_grants_again() {
    let rig = Rig::new().await;
    let objects = ["a/aclpolicies/p", "a/users/a-x"];
    rig.put_plain_user("plain", "enable", &[]);
    rig.edit(objects[0], share("plain", &["a-t"]), "Applied")
        .await;
    rig.edit(objects[1], json!({}), "Applied").await;
    rig.server.put(CLUSTER, json!({"status": {"teams": null}}));
    for object in objects {
        rig.reconcile(object).await;
        rig.request_deletion(object).await;
    }
    rig.grant(grants()).await;
    for object in objects {
        rig.delete(object).await;
    }
    assert!(!rig.reads("plain", "a-t"));
    assert!(!rig.master.lock().users.contains_key("a-x"));
}

#[tokio::test]
async fn a_share_that_returns_with_a_snapshot_ends_with_a_second_deletion_of_its_policy() {
    let rig = Rig::new().await;
    let policy = "a/aclpolicies/p";
    rig.put_plain_user("plain", "enable", &[]);
    rig.edit(policy, share("plain", &["a-t"]), "Applied").await;
    let snapshot = rig.master.lock().clone();
    rig.delete(policy).await;
    *rig.master.lock() = snapshot;
    rig.grant(grants()).await;
    assert!(rig.reads("plain", "a-t"));
    rig.edit(policy, share("plain", &["a-t"]), "Applied").await;
    rig.delete(policy).await;
    assert!(!rig.reads("plain", "a-t"));
}
