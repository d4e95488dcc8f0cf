//! `rocketmq migrate`, as a user types it. The tests of `e2e` run it against Java.

use std::{fs, path::Path};

use rmq_broker::dledger::{INCOMPLETE, frame};
use rmq_protocol::message::{Record, body_crc};
use rmq_testing::blocking::eventually;
use rmq_types::{Clock as _, SystemClock};
use serde_json::Value;

use crate::cluster::FREE;
use crate::program::{Running, refusal, run};

fn put(root: &Path, name: &str, bytes: &[u8]) {
    let path = root.join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, bytes).unwrap();
}

/// A DLedger folder with one message of `orders`, at queue offset 7.
fn dledger_folder(root: &Path) {
    let (host, now) = (
        "127.0.0.1:10911".parse().unwrap(),
        SystemClock.now().millis(),
    );
    let record = Record {
        body_crc: body_crc(b"from DLedger"),
        queue_id: 0,
        flag: 0,
        queue_offset: 7,
        physical_offset: 48,
        sys_flag: 0,
        born_at: now,
        born_host: host,
        stored_at: now,
        store_host: host,
        reconsume_times: 0,
        prepared_transaction_offset: 0,
        body: b"from DLedger",
        topic: "orders",
        properties: b"",
    };
    let mut bytes = vec![0; record.encoded_len()];
    record.encode_into(&mut bytes).unwrap();
    let mut file = frame(0, 0, 1, &bytes);
    file.resize(1 << 20, 0);
    put(root, "dledger-n0/data/00000000000000000000", &file);
    let topics = br#"{"topicConfigTable":{"orders":{"topicName":"orders","readQueueNums":1,"writeQueueNums":1}}}"#;
    put(root, "config/topics.json", topics);
}

fn answer(args: &[&str]) -> String {
    let output = run(args);
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

fn name_server(data: &Path) -> (Running, String) {
    let data = data.to_str().unwrap();
    let mut running = Running::start(&[
        "namesrv",
        "--ready-line",
        "--data",
        data,
        "--listen",
        FREE,
        "--http",
        FREE,
    ]);
    let address = running.json()["address"].as_str().unwrap().to_owned();
    (running, address)
}

#[test]
fn a_converted_folder_is_served_and_its_cluster_is_checked_and_printed() {
    let dir = tempfile::tempdir().unwrap();
    let (old, new) = (dir.path().join("old"), dir.path().join("new"));
    dledger_folder(&old);
    put(&old, "abort", b"");
    let (from, to) = (old.to_str().unwrap(), new.to_str().unwrap());
    let convert = [
        "migrate",
        "convert",
        "--from",
        from,
        "--to",
        to,
        "--accept-losses",
    ];
    let refused = run(&convert[..6]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(
        String::from_utf8_lossy(&refused.stdout)
            .starts_with("loss: the broker did not stop cleanly")
    );

    fs::create_dir_all(new.join(INCOMPLETE)).unwrap();
    let broker = ["broker", "--data", to, "--listen", FREE, "--http", FREE];
    assert!(refusal(&broker).contains("has not ended"));
    assert!(answer(&convert).contains("mappedFileSizeCommitLog=1048576"));

    let (_name_server, address) = name_server(&dir.path().join("namesrv"));
    put(
        dir.path(),
        "broker.conf",
        b"brokerName=RaftNode00\nmappedFileSizeCommitLog=1048576\n",
    );
    let conf = dir.path().join("broker.conf");
    let _broker =
        Running::start(&[&broker[..], &["-n", &address, "-c", conf.to_str().unwrap()]].concat());
    let check = [
        "migrate",
        "check",
        "-n",
        &address,
        "--timeout",
        "30",
        "-o",
        "json",
    ];
    eventually("the broker registers", || run(&check).status.success());
    let report: Value = serde_json::from_str(&answer(&check)).unwrap();
    assert_eq!(report["groups"][0]["name"], "RaftNode00");
    assert_eq!(report["groups"][0]["topology"], "Single");
    let consume = [
        "admin", "-n", &address, "consume", "orders", "--from", "first", "--max", "1",
    ];
    assert!(answer(&consume).contains("from DLedger"));

    let text = answer(&["migrate", "manifests", "-n", &address, "--timeout", "30"]);
    let manifest = rmq_operator_api::read_manifest(text.as_bytes()).unwrap();
    assert_eq!(
        manifest.cluster.spec.brokers.config["mappedFileSizeCommitLog"],
        "1048576"
    );
    assert_eq!(manifest.topics[0].topic_name(), "orders");
}

#[test]
fn kv_entries_are_copied_to_the_new_name_servers() {
    let dir = tempfile::tempdir().unwrap();
    let entries = br#"{"configTable":{"ORDER_TOPIC_CONFIG":{"orders":"broker-a:4"}}}"#;
    put(dir.path(), "old/kvConfig.json", entries);
    let (_old, old) = name_server(&dir.path().join("old"));
    let (_new, new) = name_server(&dir.path().join("new"));
    for (from, to) in [(&old, &new), (&new, &old)] {
        assert_eq!(
            answer(&["migrate", "copy-kv", "-n", from, "--to", to]),
            "KV entries copied: 1\n"
        );
    }
}

#[test]
fn a_wrong_address_asks_for_the_old_name_servers() {
    let dir = tempfile::tempdir().unwrap();
    let (_empty, empty) = name_server(dir.path());
    let nobody = rmq_net::ReservedPort::take(FREE.parse().unwrap()).unwrap();
    for address in [empty, nobody.addr().to_string()] {
        let said = refusal(&["migrate", "check", "-n", &address]);
        assert!(said.contains("the old cluster's NameServers"), "{said}");
    }
}
