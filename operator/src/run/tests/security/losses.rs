//! The cluster's own Secrets, after somebody has deleted them.

use super::*;

fn lose(rig: &mut Rig, names: &[&str]) {
    for name in names {
        rig.world.delete(&path(Kind::Secret, name));
    }
}

fn has(rig: &Rig, name: &str) -> bool {
    rig.world.objects.contains_key(&path(Kind::Secret, name))
}

fn degraded(rig: &mut Rig) -> Value {
    let conditions = status(&mut rig.world)["conditions"].as_array().unwrap();
    let found = conditions.iter().find(|it| it["type"] == "Degraded");
    found.unwrap().clone()
}

#[tokio::test]
async fn the_loss_of_the_key_of_the_stored_passwords_is_a_warning_until_it_is_restored() {
    let mut rig = Rig::start(&json!({"accessControl": "Enforced"})).await;
    to_rest(&mut rig.world).await;
    make_pods(&mut rig.world);
    to_rest(&mut rig.world).await;
    assert_eq!(secured(&mut rig.world)["status"], "True");
    let key = secret(&rig.world, "shop-users-key");

    lose(&mut rig, &["shop-users-key"]);
    to_rest(&mut rig.world).await;
    let lost = secured(&mut rig.world);
    assert_eq!(lost["status"], "False");
    assert_eq!(lost["reason"], "SecretUnavailable");
    let message = degraded(&mut rig)["message"].to_string();
    assert!(
        message.contains("pods of group 0 cannot start"),
        "{message}"
    );
    assert!(rig.world.has_warned("SecretLost"));

    put_secret(&mut rig.world, "shop-users-key", &key);
    to_rest(&mut rig.world).await;
    assert_eq!(secured(&mut rig.world)["status"], "True");
    assert_eq!(degraded(&mut rig)["status"], "False");
}

#[tokio::test]
async fn a_lost_ca_is_replaced_only_once_that_is_confirmed() {
    for lost in [&["shop-ca"][..], &["shop-ca", "shop-peer-tls"]] {
        let mut rig = Rig::start(&json!({})).await;
        let trusted = secret(&rig.world, "shop-ca-cert");
        lose(&mut rig, lost);
        // The record of the rotations that are done was lost with the CA, so this may be an old request.
        rig.rotate_ca();
        to_rest(&mut rig.world).await;
        assert_eq!(secret(&rig.world, "shop-ca-cert"), trusted, "{lost:?}");
        assert_eq!(degraded(&mut rig)["reason"], "SecretUnavailable");
        assert!(rig.world.has_warned("SecretLost"));

        let token = status(&mut rig.world)["pendingConfirmations"][0]["token"].clone();
        let confirmed = json!({"metadata": {"annotations": {"rocketmq.rs/confirm": token}}});
        let cluster = path(Kind::RocketMQCluster, "shop");
        rig.world.put(&cluster, confirmed);
        to_rest(&mut rig.world).await;
        assert_ne!(secret(&rig.world, "shop-ca-cert"), trusted);
        assert!(rig.world.has_warned("CaReplaced"));

        lose(&mut rig, &["shop-ca"]);
        to_rest(&mut rig.world).await;
        assert!(!has(&rig, "shop-ca"), "the token approved a second CA");
    }
}

#[tokio::test]
async fn a_restored_ca_ends_the_warning_and_changes_no_certificate() {
    let mut rig = Rig::start(&json!({})).await;
    let at = path(Kind::Secret, "shop-ca");
    let backup = rig.world.objects[&at].clone();
    let certificate = rig.certificate();
    lose(&mut rig, &["shop-ca", "shop-ca-cert"]);
    assert!(rig.settle().await.pending().unwrap().contains("restore"));
    assert!(has(&rig, "shop-ca-cert"));
    rig.world.put(&at, backup);
    assert_eq!(rig.settle().await.pending(), None);
    assert_eq!(rig.certificate(), certificate);
}

#[tokio::test]
async fn a_lost_ca_is_replaced_with_a_warning_before_the_servers_certificate_expires() {
    let mut rig = Rig::start(&json!({})).await;
    lose(&mut rig, &["shop-ca"]);
    // The year that is left is less than a sixth of this.
    let certificates = json!({"validityDays": 3000});
    rig.world
        .edit(&json!({"security": {"certificates": certificates}}));
    assert_eq!(rig.settle().await.status.trusted_cas.len(), 2);
    assert!(rig.world.has_warned("CaReplaced"));
}

#[tokio::test]
async fn a_protected_cluster_that_is_deleted_in_the_foreground_returns_and_warns_of_its_new_ca() {
    let mut rig = Rig::start(&json!({})).await;
    to_rest(&mut rig.world).await;
    let cluster = path(Kind::RocketMQCluster, "shop");
    let mut deleted = rig.world.objects[&cluster].clone();
    deleted["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
    // The garbage collector deletes all that the cluster owns, whatever its finalizers say.
    rig.world.objects = [(cluster, deleted)].into();
    // Each pass asks by a dry run whether the namespace is ending, so none is without a write.
    for _ in 0..3 {
        pass(&mut rig.world, usize::MAX).await;
    }
    let set = path(Kind::StatefulSet, "shop-namesrv");
    assert!(rig.world.objects.contains_key(&set) && has(&rig, "shop-peer-tls"));
    assert!(rig.world.has_warned("CaReplaced"));
}

#[tokio::test]
async fn the_servers_secret_returns_with_a_warning_only_if_that_cuts_an_overlap_short() {
    for is_rotating in [false, true] {
        let mut rig = Rig::start(&json!({})).await;
        if is_rotating {
            rig.rotate_ca();
        }
        rig.settle().await;
        lose(&mut rig, &["shop-peer-tls"]);
        assert_eq!(rig.settle().await.status.trusted_cas.len(), 1);
        assert_eq!(rig.world.has_warned("CaReplaced"), is_rotating);
    }
}

#[tokio::test]
async fn neither_the_ca_nor_the_key_is_replaced_when_the_status_is_lost_with_them() {
    let mut rig = Rig::start(&json!({"accessControl": "Enforced"})).await;
    to_rest(&mut rig.world).await;
    lose(&mut rig, &["shop-ca", "shop-users-key"]);
    let cluster = path(Kind::RocketMQCluster, "shop");
    let object = rig.world.objects.get_mut(&cluster).unwrap();
    object.as_object_mut().unwrap().remove("status");
    to_rest(&mut rig.world).await;
    assert!(!has(&rig, "shop-ca") && !has(&rig, "shop-users-key"));
    assert_eq!(degraded(&mut rig)["reason"], "SecretUnavailable");
}
