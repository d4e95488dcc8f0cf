//! The CLI and the console after the NameServer has dropped one of two broker groups.

use crate::cluster::{Cluster, FREE, http, role, serve};
use crate::program::{Running, run};
use rmq_testing::blocking::eventually;
use serde_json::Value;

/// Whether the command succeeded, and what it wrote to standard output and standard error.
fn admin(name_server: &str, line: &str) -> (bool, String, String) {
    let mut args = vec!["admin", "--timeout=30", "-n", name_server];
    args.extend(line.split(' '));
    let output = run(&args);
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (out, err) = (text(&output.stdout), text(&output.stderr));
    (output.status.success(), out, err)
}

impl Cluster {
    fn group(&self, name: &str) -> Running {
        self.broker(name, &format!("brokerName={name}"), &[]).0
    }

    /// The groups `alive` and `lost`. Topic `both` is on both, and the others are named after theirs.
    fn with_a_lost_group() -> Self {
        Self::losing_a_group_after(&[])
    }

    /// Runs these commands while both groups are there.
    fn losing_a_group_after(commands: &[&str]) -> Self {
        let mut cluster = Self::without_brokers();
        let lost = cluster.group("lost");
        cluster.brokers.push(cluster.group("alive"));
        eventually("both groups are writable", || {
            cluster.said("status").1.contains("2 of 2")
        });
        for line in [
            "topic create both -q 1",
            "topic create onlyAlive -q 1 -b alive",
            "topic create onlyLost -q 1 -b lost",
            "group create readers",
            "send both hello -k order-1 -b lost -q 0",
        ]
        .iter()
        .chain(commands)
        {
            cluster.succeeds(line);
        }
        cluster.lose(lost);
        cluster
    }

    fn lose(&self, group: Running) {
        group.kill();
        eventually("the NameServer has dropped the group", || {
            let status = self.said("status -o json").1;
            serde_json::from_str::<Value>(&status).unwrap()["nameServers"][0]["brokers"] == 1
        });
    }

    fn said(&self, line: &str) -> (bool, String, String) {
        admin(&self.name_server, line)
    }

    #[track_caller]
    fn succeeds(&self, line: &str) -> String {
        let (ok, out, err) = self.said(line);
        assert!(ok, "{line}: {out}{err}");
        out
    }

    #[track_caller]
    fn fails(&self, line: &str) -> String {
        let (ok, out, err) = self.said(line);
        assert!(!ok && err.contains("lost"), "{line}: {out}{err}");
        out
    }
}

#[test]
fn every_command_that_fans_out_fails_and_names_a_group_that_the_name_server_dropped() {
    let cluster = Cluster::with_a_lost_group();
    let status = cluster.fails("status");
    assert!(status.contains("1 of 2 broker groups writable"), "{status}");
    for line in [
        "message -t both --key order-1",
        "message -t onlyLost --key order-1",
        "message -t both --from 1h",
        "consume both --from first --no-follow",
        "topic list",
        "topic route both",
        "topic status both",
        "group list",
        "group progress readers",
        "dlq list",
        "timer status",
        "timer list",
        "transaction list",
        "truncated list",
    ] {
        let table = cluster.fails(line);
        assert!(table.contains("partial result"), "{line}: {table}");
        let json = cluster.fails(&format!("{line} -o json"));
        let last: Value = serde_json::from_str(json.lines().last().unwrap()).unwrap();
        assert_eq!(last["partial"], true, "{line}: {json}");
        assert_eq!(last["gaps"][0]["broker"], "lost", "{line}: {json}");
    }
    for line in [
        "cluster",
        "verify",
        "offset reset -g readers -t both --to first",
        "topic create another",
        "topic alter both -q 2",
        "group create writers",
        "group delete writers",
        "topic delete both",
    ] {
        let (ok, table, _) = cluster.said(line);
        assert!(!ok && table.contains("lost"), "{line}: {table}");
    }
    // The group is known not to hold this topic, so nothing is missing.
    cluster.succeeds("topic status onlyAlive");

    cluster.succeeds("cluster forget --group lost");
    assert!(cluster.succeeds("status").contains("1 of 1"));
    cluster.succeeds("topic create later");
}

#[test]
fn a_message_group_does_not_move_to_another_queue_while_a_broker_group_is_lost() {
    let cluster = Cluster::with_a_lost_group();
    let (ok, out, err) = cluster.said("send both x --message-group x7");
    assert!(
        !ok && err.contains("lost") && err.contains("keep.order"),
        "{out}{err}"
    );
    cluster.succeeds("send onlyAlive x --message-group x7");
    let (ok, _, err) = cluster.said("send both x -p __SHARDINGKEY=x7 --count 2");
    assert!(
        ok && err.matches("warning: broker group lost").count() == 1,
        "{err}"
    );

    let lost = cluster.group("lost");
    eventually("the group is back", || cluster.said("status").0);
    cluster.succeeds("send both x --message-group x7");

    cluster.succeeds("topic create kept -q 1 -a keep.order=true");
    eventually("its list of queues is fixed", || {
        cluster.attempt("topic scale kept").0["phase"] == "Stable"
    });
    let send = "send kept x --message-group a";
    assert!(cluster.succeeds(send).contains("alive/0"));
    cluster.lose(lost);
    assert!(cluster.succeeds(send).contains("alive/0"));
}

#[test]
fn a_lost_group_is_still_expected_after_the_name_server_restarts() {
    let cluster = Cluster::with_a_lost_group();
    let data = cluster.store("namesrv");
    assert!(cluster.process.terminate().success());
    let (_name_server, address) = role(&["namesrv"], &data, FREE);
    for line in ["status", "topic status onlyLost", "dlq list readers"] {
        let (ok, out, err) = admin(&address, line);
        assert!(!ok && out.contains("lost"), "{line}: {out}{err}");
    }
}

#[test]
fn a_group_that_returns_between_two_pages_of_a_search_is_searched() {
    let cluster = Cluster::with_a_lost_group();
    cluster.succeeds("send both other --count 2");
    let (_, _, said) = cluster.said("message -t both --from 1h --max 1");
    let mut words = said.split_whitespace();
    let cursor = words.find(|word| word.contains("lost:")).unwrap();
    let _lost = cluster.group("lost");
    eventually("the group is back", || cluster.said("status").0);
    let rest = cluster.succeeds(&format!("message -t both --from 1h --cursor {cursor}"));
    assert!(rest.contains("hello") && rest.contains("other"), "{rest}");
}

#[test]
fn a_name_server_that_has_just_started_hides_no_group_that_another_one_knows() {
    let cluster = Cluster::with_a_lost_group();
    let fresh = Cluster::without_brokers();
    let both = format!("{};{}", fresh.name_server, cluster.name_server);
    // Waiting for a second NameServer has a short limit, which a busy host may exceed.
    eventually("both groups are reported", || {
        let (ok, out, _) = admin(&both, "topic status both");
        !ok && out.contains("alive") && out.contains("the data of lost is missing")
    });
}

#[test]
fn the_console_marks_reads_as_partial_refuses_exports_and_audits_what_a_change_left_out() {
    let cluster = Cluster::with_a_lost_group();
    let args = ["console", "-n", &cluster.name_server, "--allow-changes"];
    let (mut console, address) = serve(&args, FREE);
    let request = |line: &str, body: &str| http(&address, line, "", body);
    eventually("the console lists topics", || {
        request("GET /api/v1/topics", "").0 == 200
    });
    for path in [
        "/messages?q=order-1",
        "/messages?q=order-1&topic=onlyLost",
        "/messages?q=7F00000100002A9F0000000000000000",
        "/messages?topic=both",
        "/overview",
        "/topics",
        "/topics/both",
        "/groups",
        "/groups/readers",
        "/dead-letters",
        "/timers",
        "/transactions",
    ] {
        let (_, json) = request(&format!("GET /api/v1{path}"), "");
        assert!(
            json.contains(r#""gaps":[{"broker":"lost""#),
            "{path}: {json}"
        );
        let (_, page) = request(&format!("GET {}", path.replace("overview", "")), "");
        assert!(page.contains("This result is incomplete"), "{path}: {page}");
    }
    for path in ["/messages/export?topic=both", "/groups/unknown"] {
        let (status, text) = request(&format!("GET /api/v1{path}"), "");
        assert!(status == 503 && text.contains("lost"), "{path}: {text}");
    }
    for path in [
        "/groups/readers/reset?topic=both&to=earliest",
        "/new-topic?name=another",
    ] {
        let (status, text) = request(&format!("POST /api/v1{path}"), r#"{"confirm":"yes"}"#);
        assert!(status == 207 && text.contains("lost"), "{path}: {text}");
        let audit = console.said("console change");
        assert!(audit.contains("1 failed; left out: lost"), "{audit}");
    }
}

#[test]
fn the_status_and_the_console_agree_about_every_group() {
    let cluster = Cluster::with_a_lost_group();
    let (_console, address) = serve(&["console", "-n", &cluster.name_server], FREE);
    let mut map = Value::Null;
    eventually("the console has a map", || {
        let overview = http(&address, "GET /api/v1/overview", "", "").1;
        map = serde_json::from_str::<Value>(&overview).unwrap()["cluster"].take();
        map.is_object()
    });
    let status: Value = serde_json::from_str(&cluster.fails("status -o json")).unwrap();
    assert_eq!(map["health"], "unavailable");
    for (index, (name, works)) in [("alive", true), ("lost", false)].into_iter().enumerate() {
        let (row, tile) = (&status["brokerGroups"][index], &map["brokers"][index]);
        assert!(
            row["broker"] == name && tile["name"] == name,
            "{row} {tile}"
        );
        for group in [row, tile] {
            assert_eq!(group["writable"], works, "{group}");
            assert_eq!(group["missing"] == true, !works, "{group}");
        }
    }
}

#[test]
fn a_resend_names_the_group_whose_dead_letters_it_left_out_and_a_second_one_sends_only_those() {
    let cluster = Cluster::losing_a_group_after(&[
        "topic create %DLQ%readers -q 1",
        "send %DLQ%readers near -b alive -p RETRY_TOPIC=onlyAlive",
        "send %DLQ%readers far -b lost -p RETRY_TOPIC=onlyAlive",
    ]);
    let resend = "dlq resend readers --all --skip-resent --destination topic -o json";
    let lines = cluster.fails(resend);
    let lines: Vec<Value> = lines.lines().map(|it| it.parse().unwrap()).collect();
    let [sent, last] = &lines[..] else {
        panic!("expected one outcome and the gaps: {lines:?}");
    };
    assert_eq!(sent["outcome"], "sent", "{sent}");
    assert_eq!(last["partial"], true, "{last}");
    assert_eq!(last["gaps"][0]["broker"], "lost", "{last}");
    // Finding nothing more to resend is no success while the group is away.
    assert_eq!(cluster.fails(resend).lines().count(), 1);

    let args = ["console", "-n", &cluster.name_server, "--allow-changes"];
    let (mut console, address) = serve(&args, FREE);
    let line = "POST /api/v1/dead-letters/readers/resend?all=true&destination=topic";
    let (status, text) = http(&address, line, "", r#"{"confirm":"yes"}"#);
    assert!(status == 207 && text.contains("lost"), "{status}: {text}");
    let audit = console.said("console change");
    assert!(audit.contains("left out: lost"), "{audit}");

    let _lost = cluster.group("lost");
    eventually("the group is back", || cluster.said("status").0);
    assert_eq!(cluster.succeeds(resend).lines().count(), 1);
    let bodies = cluster.succeeds("consume onlyAlive --from first --no-follow --body-only");
    // The console was not asked to skip what had been resent.
    assert_eq!(bodies, "near\nnear\nfar\n");
}
