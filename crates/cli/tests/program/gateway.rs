//! The gateway of gRPC clients within a broker's process.

use crate::cluster::FREE;
use crate::program::{Running, rocketmq, run, write};

#[test]
fn a_broker_with_a_gateway_serves_grpc_clients_from_one_process() {
    let folder = tempfile::tempdir().unwrap();
    let data = |name: &str| folder.path().join(name).display().to_string();
    let common = ["--listen", FREE, "--http", FREE, "--ready-line", "--data"];
    let names = data("namesrv");
    let mut server = Running::start(&[&["namesrv"], &common[..], &[&names]].concat());
    let names = server.json()["address"].as_str().unwrap().to_owned();
    let port = write(folder.path(), "rmq-proxy.json", "{\"grpcServerPort\": 0}");
    let folder = data("broker");
    let own = ["-n", &names, "--enable-proxy", "--proxy-config", &port];
    let mut broker = Running::start(&[&["broker"], &common[..], &[&folder], &own].concat());
    let gateway = broker.said("serving gRPC clients");
    let (_, port) = gateway.trim().rsplit_once(':').unwrap();
    let gateway = format!("127.0.0.1:{port}");
    let ready = broker.json();
    let address = ready["address"].as_str().unwrap();
    // Shorter than any answer takes: the load waits for its first one.
    let args = ["bench", "grpc", "-d", "1ms", "--warmup", "0s", "--broker"];
    let sent = run(&[&args[..], &[address, &gateway]].concat());
    let text = String::from_utf8_lossy(&sent.stderr);
    assert!(sent.status.success(), "{text}");
    // A slow host can only lower the count; without pacing, each of the 64 connections sends at once.
    let paced = ["--part=send", "--rate=10", "--output=json"];
    let sent = run(&[&args[..], &[address, &gateway], &paced].concat());
    let reports: serde_json::Value = serde_json::from_slice(&sent.stdout).unwrap();
    let figure = |name: &str| reports[0][name].as_f64().unwrap();
    assert!(
        figure("acknowledged") <= 10.0 * figure("seconds") + 2.0,
        "{reports}"
    );
    assert!(broker.terminate().success());
}

#[test]
fn the_environment_names_the_access_address_where_the_file_does_not() {
    let mut command = rocketmq(&["proxy", "--print-config"]);
    command.env("ROCKETMQ_REMOTING_ACCESS_ADDR", "mq.test:7");
    let shown = String::from_utf8(command.output().unwrap().stdout).unwrap();
    assert!(
        shown.contains("remotingAccessAddr: \"mq.test:7\""),
        "{shown}"
    );
}

#[test]
fn a_replica_with_a_gateway_starts_and_follows_its_master() {
    let folder = tempfile::tempdir().unwrap();
    let start = |role: &str, name: &str, own: &[&str]| {
        let data = folder.path().join(name).display().to_string();
        let common = ["--listen", FREE, "--http", FREE, "--ready-line", "--data"];
        let mut running = Running::start(&[&[role], &common[..], &[&data], own].concat());
        let address = running.json()["address"].as_str().unwrap().to_owned();
        (running, address)
    };
    let (_server, names) = start("namesrv", "namesrv", &[]);
    let (_controller, controllers) = start("controller", "controller", &[]);
    let ports = "grpcServerPort: 0\nremotingListenPort: 0\n";
    let ports = write(folder.path(), "proxy.yaml", ports);
    let own = [
        "-n",
        &names,
        "--controllers",
        &controllers,
        "--advertise=127.0.0.1",
        "--enable-proxy",
        "--proxy-config",
        &ports,
    ];
    let (mut master, _) = start("broker", "first", &own);
    master.said("master of its group");
    let (mut replica, _) = start("broker", "second", &own);
    replica.said("copied the master's metadata tables");
    assert!(replica.terminate().success());
}
