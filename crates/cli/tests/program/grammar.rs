//! Positions, typos and mistyped characters, as a person at a terminal meets them.

use crate::cluster::Cluster;
use crate::program::{refusal, run};

#[test]
fn every_kind_of_position_selects_its_messages() {
    let cluster = Cluster::start();
    cluster.admin("topic create orders -q 1");
    cluster.admin("group create billing");
    for body in ["a", "b", "c"] {
        cluster.admin(&format!("send orders {body}"));
    }
    for (from, bodies) in [
        ("earliest", "a\nb\nc\n"),
        ("1h", "a\nb\nc\n"),
        ("2020-01-31", "a\nb\nc\n"),
        ("offset:1", "b\nc\n"),
        ("last:1", "c\n"),
        ("last:9", "a\nb\nc\n"),
        ("latest", ""),
    ] {
        let line = [
            "consume",
            "orders",
            "--no-follow",
            "--body-only",
            "--from",
            from,
        ];
        assert_eq!(cluster.text(&line), bodies, "{from}");
    }
    for (to, offset) in [
        ("latest", 3),
        ("last:1", 2),
        ("last:9", 0),
        ("last:2 -b broker-0 -q 0", 1),
        ("last:1 --dry-run", 2),
        ("2h", 0),
        ("offset:2 -b broker-0 -q 0", 2),
        ("earliest", 0),
    ] {
        let reset = cluster.admin(&format!(
            "offset reset --consumer-group billing -t orders --to {to}"
        ));
        assert_eq!(reset["queues"][0]["to"], offset, "{to}");
    }
    let found = cluster.json(&[
        "message", "-t", "orders", "--from", "earliest", "--to", "latest",
    ]);
    assert_eq!(found.len(), 3);
    cluster.assert_refused("consume orders --from 2", "offset:2, last:2");
}

#[test]
fn a_misspelt_name_fails_with_a_suggestion_and_creates_nothing() {
    let cluster = Cluster::start();
    cluster.admin("topic create orders");
    cluster.admin("group create billing");
    cluster.assert_refused("group alter biling --mode pop", "did you mean billing?");
    cluster.assert_refused("group progress biling", "did you mean billing?");
    cluster.assert_refused("consume ordrs", "did you mean orders?");
    let changed = cluster.admin("group alter billing --mode pop");
    assert_eq!(changed["servers"][0]["outcome"], "changed");
    #[cfg(target_os = "linux")]
    {
        let said = cluster.at_terminal("group create biling", "").unwrap();
        assert!(said.contains("group alter billing"), "{said}");
    }
}

#[test]
fn a_refused_argument_has_its_character_named() {
    for (line, named) in [
        ("namesrv listenPort＝1", "＝ (U+FF1D)"),
        ("namesrv –print-config", "– (U+2013)"),
        ("admin topic create “orders”", "“ (U+201C)"),
        ("up \"missing.yaml\"", "the quotes"),
    ] {
        let output = run(&line.split(' ').collect::<Vec<_>>());
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && said.contains(named), "{said}");
    }
}

#[test]
fn a_count_after_n_is_not_taken_for_a_name_server() {
    // As an address, this number is 127.0.0.1.
    let said = refusal(&["admin", "tail", "orders", "-n", "2130706433"]);
    assert!(said.contains("--from last:"), "{said}");
}
