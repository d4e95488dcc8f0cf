//! What the lists and the rankings cost a large broker.
//!
//! `RMQ_THOROUGH=1 cargo test --test program daily::cost -- --nocapture` also measures the broker's CPU time, which takes
//! some minutes.

use crate::cluster::{Cluster, FREE};
use crate::program::{Running, get, write};
use rmq_testing::blocking::eventually;
use serde_json::{Map, Value, json};

const TOPICS: usize = 10_000;
const GROUPS: usize = 2000;
const LISTS: [&str; 9] = [
    "group list",
    "group top",
    "topic top",
    "topic list",
    "topic retention",
    "topic describe t1",
    "dlq list",
    "connections",
    "cluster list",
];

/// The tables of a broker on which each topic has four queues, and the first `read_topics` have a reader. At least half
/// of the groups read nothing.
fn write_tables(store: &std::path::Path, read_topics: usize) {
    let folder = store.join("config");
    std::fs::create_dir_all(&folder).unwrap();
    let table = |file: &str, name: &str, count: usize, row: fn(usize) -> (String, Value)| {
        let rows: Map<_, _> = (0..count).map(row).collect();
        write(&folder, file, &json!({name: rows}).to_string());
    };
    table("topics.json", "topicConfigTable", TOPICS, |it| {
        let name = format!("t{it}");
        let config = json!({"topicName": name, "readQueueNums": 4, "writeQueueNums": 4, "perm": 6});
        (name, config)
    });
    table(
        "subscriptionGroup.json",
        "subscriptionGroupTable",
        GROUPS,
        |it| (format!("g{it}"), json!({"groupName": format!("g{it}")})),
    );
    table("consumerOffset.json", "offsetTable", read_topics, |it| {
        (
            format!("t{it}@g{}", it % (GROUPS / 2)),
            json!({"0": 0, "1": 0, "2": 0, "3": 0}),
        )
    });
}

fn requests_so_far(http: &str) -> u64 {
    let (_, page) = get(http, "/metrics").unwrap();
    let counts = page
        .lines()
        .filter(|it| it.starts_with("rocketmq_rpc_latency_count{"));
    counts
        .map(|it| it.rsplit(' ').next().unwrap().parse::<u64>().unwrap())
        .sum()
}

/// The CPU time of a process so far, in clock ticks.
fn cpu_ticks(process: &Running) -> u64 {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", process.child.id())).unwrap();
    let fields = stat.rsplit_once(") ").unwrap().1.split(' ');
    fields
        .skip(11)
        .take(2)
        .map(|it| it.parse::<u64>().unwrap())
        .sum()
}

/// A group with a backlog is not checked until its master has watched it for a minute.
fn is_new_master(cluster: &Cluster) -> bool {
    cluster.admin("group describe g0")["state"] == "NotChecked"
}

/// The least of three runs counts, because the broker's own periodic work falls into some.
fn assert_cpu_within_twice_a_status(cluster: &Cluster, broker: &Running) {
    let cost = |words: &str| {
        let runs = (0..3).map(|_| {
            let before = cpu_ticks(broker);
            cluster.text(&words.split(' ').collect::<Vec<_>>());
            cpu_ticks(broker) - before
        });
        let ticks = runs.min().unwrap();
        let master = if is_new_master(cluster) {
            "new"
        } else {
            "settled"
        };
        eprintln!("{master} master: {words}: {ticks} ticks");
        ticks
    };
    let limit = 2 * cost("status");
    let mut costly = Vec::from(LISTS);
    costly.retain(|words| cost(words) > limit);
    assert!(costly.is_empty(), "more than {limit} ticks: {costly:?}");
}

fn measure_cpu(read_topics: usize) {
    eprintln!("{read_topics} of {TOPICS} topics have a reader");
    let Large {
        broker, cluster, ..
    } = &large(read_topics);
    cluster.admin("send t0 x");
    assert_cpu_within_twice_a_status(cluster, broker);
    eventually("the master's first minute is over", || {
        !is_new_master(cluster)
    });
    assert_cpu_within_twice_a_status(cluster, broker);
}

struct Large {
    broker: Running,
    http: String,
    cluster: Cluster,
}

fn large(read_topics: usize) -> Large {
    let cluster = Cluster::without_brokers();
    let store = cluster.store("large");
    write_tables(&store, read_topics);
    let data = format!("--data={}", store.display());
    let own = [
        "broker",
        "--ready-line",
        "--listen",
        FREE,
        "--http",
        FREE,
        &data,
    ];
    let small = [
        "-n",
        &cluster.name_server,
        "mappedFileSizeCommitLog=1048576",
        "maxHashSlotNum=1000",
        "maxIndexNum=4000",
    ];
    let mut broker = Running::start(&[&own[..], &small].concat());
    let http = broker.json()["health"].as_str().unwrap().to_owned();
    eventually("the broker has registered", || {
        cluster.attempt("topic route t1").1.is_none()
    });
    Large {
        broker,
        http,
        cluster,
    }
}

#[test]
fn no_list_or_ranking_costs_more_than_twice_a_status() {
    let Large { http, cluster, .. } = &large(TOPICS);
    assert_eq!(cluster.admin("topic top")["total"], TOPICS);
    assert_eq!(cluster.admin("group top")["total"], GROUPS);

    let mut before = requests_so_far(http);
    let mut cost = |words: &str| {
        cluster.output(&words.split(' ').collect::<Vec<_>>());
        let earlier = std::mem::replace(&mut before, requests_so_far(http));
        before - earlier
    };
    let list = cost("group list");
    let states = list - cost("group list -ojson");
    let status = cost("status");
    let limit = 2 * (status - states);
    assert!(
        states > 0 && status <= limit && list <= limit,
        "{states}, {status}, {list}"
    );
    for words in [
        "topic top",
        "group top",
        "topic describe t1",
        "find key",
        "connections",
    ] {
        let requests = cost(words);
        assert!(
            (1..=limit).contains(&requests),
            "{words}: {requests} of {limit}"
        );
    }
    if rmq_testing::effort(false, cfg!(target_os = "linux")) {
        for read_topics in [TOPICS, 1] {
            measure_cpu(read_topics);
        }
    }
}
