//! The example of teams under `rocketmq up`.

use super::{data, security::admin_as};
use crate::program::{Running, refusal, write};

const EXAMPLE: &str = include_str!("../../../../../examples/teams.yaml");

#[test]
fn a_team_sends_and_another_may_only_read() {
    let dir = tempfile::tempdir().unwrap();
    let manifest = write(dir.path(), "teams.yaml", EXAMPLE);
    let mut cluster = Running::start(&[
        "up",
        &manifest,
        "--ports=free",
        "-ojson",
        "--data",
        data(&dir),
    ]);
    let report = cluster.json();
    let run =
        |user, words: &str| admin_as(user, &dir, &report, &words.split(' ').collect::<Vec<_>>());
    run("orders-app", "send orders-placed hello").unwrap();
    run(
        "billing-app",
        "consume orders-placed -g billing-x --from first --max 1",
    )
    .unwrap();
    assert!(
        run("billing-app", "send orders-placed hello")
            .unwrap_err()
            .contains("needs Pub")
    );
    assert!(
        run("orders-app", "topic create orders-more")
            .unwrap_err()
            .contains("needs Create")
    );
    assert_eq!(cluster.terminate().code(), Some(0));
}

#[test]
fn an_object_outside_its_grant_stops_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let secret = "---\n{apiVersion: v1, kind: Secret, metadata: {name: s, namespace: messaging}}\n";
    for (from, to, words) in [
        ("maxQueues: 64", "maxQueues: 1", "raise maxQueues"),
        ("[team-billing]", "[other]", "to spec.teams"),
        (
            "reads, namespace: team-orders",
            "reads, namespace: team-billing",
            "prefix billing-",
        ),
        (
            ", clusterNamespace: messaging",
            "",
            "set spec.clusterNamespace",
        ),
        (
            "  permissions:",
            "  passwordSecretRef: {name: s, key: k}\n  permissions:",
            "its user's namespace",
        ),
    ] {
        let manifest = write(
            dir.path(),
            "teams.yaml",
            &(EXAMPLE.replacen(from, to, 1) + secret),
        );
        let error = refusal(&["up", &manifest, "--ports=free", "--data", data(&dir)]);
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn a_team_takes_neither_the_name_nor_the_password_of_the_owners_user() {
    let dir = tempfile::tempdir().unwrap();
    let owners = "---\n{apiVersion: v1, kind: Secret, metadata: {name: s, namespace: team-orders}}\n---\n\
                  apiVersion: rocketmq.rs/v1alpha1\nkind: User\nmetadata: {name: root}\nspec:\n  cluster: shop\n  ";
    for (field, words) in [
        ("username: orders-app", "the same name"),
        (
            "passwordSecretRef: {name: s, key: k}",
            "its user's namespace",
        ),
    ] {
        let manifest = write(dir.path(), "teams.yaml", &[EXAMPLE, owners, field].concat());
        let error = refusal(&["up", &manifest, "--ports=free", "--data", data(&dir)]);
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn a_withdrawn_grant_disables_its_users_until_it_is_given_again() {
    let dir = tempfile::tempdir().unwrap();
    let (withdrawn, _) = EXAMPLE.split_once("  teams:").unwrap();
    for text in [EXAMPLE, withdrawn, EXAMPLE] {
        let manifest = write(dir.path(), "teams.yaml", text);
        let mut cluster = Running::start(&[
            "up",
            &manifest,
            "--ports=free",
            "-ojson",
            "--data",
            data(&dir),
        ]);
        let words = ["send", "orders-placed", "hello"];
        let sent = admin_as("orders-app", &dir, &cluster.json(), &words);
        assert_eq!(sent.is_ok(), text == EXAMPLE, "{sent:?}");
        assert_eq!(cluster.terminate().code(), Some(0));
    }
}
