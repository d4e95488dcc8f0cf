//! A secured cluster from one manifest, and the life of its users.
//!
//! **Invariant:** the cluster has no replicas, so that its rollouts are short.

use super::{
    Account, apply, ensure_denied, everything, kubectl, object, until_applied, until_secured,
};
use crate::kubernetes::Found;
use crate::kubernetes::cluster::KubeCluster;
use crate::kubernetes::pod::{CONTAINER_SECURITY, SECURITY, until_ended};
use crate::kubernetes::rocketmq::{CHANGE, RocketMq};
use rmq_types::build::VERSION;
use serde_json::json;

const SEND: &[&str] = &["send", "orders", "hello"];
const SEND_REFUND: &[&str] = &["send", "refunds", "hello"];

pub(in super::super) fn check(kube: &KubeCluster) -> Found {
    let cluster = &RocketMq::prepare(kube, "secured")?;
    create(cluster)?;
    let shop = Account::of(cluster, "shop")?;
    shop.may(SEND)?;
    send_as_application(cluster)?;
    let plaintext = cluster.try_admin(&["topic", "route", "orders", "--timeout", "2"])?;
    anyhow::ensure!(!plaintext.ok, "{plaintext:?}");
    ensure_denied(&cluster.try_admin(&[SEND, &["--tls-insecure"]].concat())?)?;
    shop.may(SEND_REFUND)?;
    kubectl(cluster, &["delete", "rmqacl", "refunds"])?;
    shop.may_not(SEND_REFUND)?;

    let users = kube.plugin(
        cluster.namespace(),
        &["admin", "secured", "--", "user", "list"],
    )?;
    anyhow::ensure!(users.contains("shop"), "{users}");
    // NameServers check this one too, from another copy of the credentials.
    kubectl(cluster, &["delete", "rmqt", "refunds"])?;
    Account::of(cluster, "root")?.may(&["topic", "delete", "refunds", "--cluster", "secured"])?;

    let rotated = rotate(&shop)?;
    cluster.patch(r#"{"spec":{"brokers":{"groups":2}}}"#)?;
    cluster.until_ready(CHANGE)?;
    for account in [&shop, &rotated] {
        account.may(&[SEND, &["--broker-group", "broker-0"]].concat())?;
        account.may(&[SEND, &["--broker-group", "broker-1"]].concat())?;
    }
    let no_overlap = r#"--patch={"spec":{"passwordOverlap":"0s"}}"#;
    kubectl(
        cluster,
        &["patch", "rmquser", "shop", "--type=merge", no_overlap],
    )?;
    shop.may_not(SEND)?;
    rotated.may(SEND)?;
    kubectl(cluster, &["delete", "rmquser", "shop"])?;
    rotated.may_not(SEND)?;

    cluster
        .patch(r#"{"spec":{"security":{"internalTls":false,"accessControl":null,"tls":null}}}"#)?;
    until_secured(cluster, "Open")?;
    cluster.admin(SEND)?;
    Ok(String::new())
}

fn create(cluster: &RocketMq<'_>) -> anyhow::Result<()> {
    let spec = json!({
        "version": VERSION,
        "nameServer": {"replicas": 1},
        "brokers": {"groups": 1, "replicasPerGroup": 0, "storage": {"size": "1Gi"}, "terminationGracePeriod": "5s"},
        "proxy": {"mode": "Local"},
        "updateStrategy": {"canary": {"soak": "1s"}},
        "security": everything(),
    });
    let sending_to = |topic: &str| json!([{"topics": [topic], "actions": ["Pub"]}]);
    let objects = [
        ("RocketMQCluster", cluster.name(), spec),
        ("Topic", "orders", json!({})),
        ("Topic", "refunds", json!({})),
        ("User", "root", json!({"type": "Super"})),
        ("User", "shop", json!({"permissions": sending_to("orders")})),
        (
            "AclPolicy",
            "refunds",
            json!({"user": "shop", "permissions": sending_to("ref*")}),
        ),
    ];
    apply(
        cluster,
        &objects.map(|(kind, name, spec)| object(cluster, kind, name, spec)),
    )?;
    cluster.until_ready(CHANGE)?;
    until_secured(cluster, "Enforced")?;
    until_applied(cluster, "rmqt", "orders")?;
    until_applied(cluster, "rmquser", "shop")?;
    until_applied(cluster, "rmqacl", "refunds")
}

fn rotate<'a>(old: &Account<'a>) -> anyhow::Result<Account<'a>> {
    kubectl(
        old.cluster,
        &[
            "annotate",
            "rmquser",
            old.user,
            "rocketmq.rs/rotate-password=1",
        ],
    )?;
    crate::poll::until_done(CHANGE, "the Secret has a new password", || {
        let new = Account::of(old.cluster, old.user)?;
        anyhow::ensure!(new.password != old.password, "it has the old one");
        Ok(new)
    })
}

/// Sends from a pod that takes its credentials and the CA from the Secrets, as the manual describes.
fn send_as_application(cluster: &RocketMq<'_>) -> anyhow::Result<()> {
    let (namespace, image) = (cluster.namespace(), cluster.kube.image_name());
    cluster.kube.apply(&format!(
        r"
apiVersion: v1
kind: Pod
metadata: {{name: application, namespace: {namespace}}}
spec:
  restartPolicy: OnFailure
  securityContext: {SECURITY}
  containers:
  - name: application
    image: {image}
    imagePullPolicy: IfNotPresent
    args: [admin, send, orders, hello, --namesrv, 'secured-namesrv:9876']
    securityContext: {CONTAINER_SECURITY}
    env:
    - {{name: ROCKETMQ_ACCESS_KEY, valueFrom: {{secretKeyRef: {{name: secured-user-shop, key: accessKey}}}}}}
    - {{name: ROCKETMQ_SECRET_KEY, valueFrom: {{secretKeyRef: {{name: secured-user-shop, key: secretKey}}}}}}
    - {{name: ROCKETMQ_TLS_CA, value: /ca/ca.crt}}
    - {{name: ROCKETMQ_TLS_SERVER_NAME, value: secured-namesrv.{namespace}.svc}}
    volumeMounts: [{{name: ca, mountPath: /ca}}]
  volumes: [{{name: ca, secret: {{secretName: secured-ca-cert}}}}]
"
    ))?;
    until_ended(cluster.kube, (namespace, "application"), CHANGE).map(drop)
}
