//! Servers whose standard error nobody reads.

use std::io::{Read as _, Write as _};
use std::os::{fd::OwnedFd, unix::net::UnixStream};
use std::process::Stdio;
use std::time::Duration;

use futures::future::try_join_all;
use rmq_net::{Client, ClientOptions};
use rmq_protocol::remoting::{Command, request_code};
use rmq_testing::{blocking, eventually, limit};
use rustix::process::Signal;

use crate::program::{Running, get, rocketmq, signal};

const FREE: &str = "127.0.0.1:0";

#[tokio::test]
async fn a_server_goes_on_serving_and_reports_the_lines_that_it_dropped() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = rocketmq(&["namesrv", "--listen", FREE, "--http", FREE, "--ready-line"]);
    let mut server = Running::start_by(command.arg("--data").arg(folder.path()));
    let ready = server.json();
    let address = ready["address"].as_str().unwrap();
    let client = Client::new(ClientOptions::default());
    let logged = Command::request(request_code::WIPE_WRITE_PERM_OF_BROKER)
        .with_ext("brokerName", "b".repeat(200));
    eventually("lines are dropped", async || {
        let calls = (0..500).map(|_| client.call(address, logged.clone(), limit()));
        try_join_all(calls).await.unwrap();
        let (_, metrics) = get(ready["health"].as_str().unwrap(), "/metrics").unwrap();
        let series = "rocketmq_log_dropped_lines_total{kind=\"other\"} ";
        metrics
            .lines()
            .filter_map(|line| line.strip_prefix(series))
            .any(|count| count != "0")
    })
    .await;
    server.said("dropped log lines");
    signal(server.child.id(), Signal::TERM);
    server.said("INFO stopped");
}

#[test]
fn a_fatal_error_ends_the_process_and_goes_to_standard_output() {
    let (mut log, _unread) = UnixStream::pair().unwrap();
    log.set_nonblocking(true).unwrap();
    while log.write(b"x").is_ok() {}
    log.set_nonblocking(false).unwrap();
    let not_a_folder = tempfile::NamedTempFile::new().unwrap();
    let mut child = rocketmq(&["namesrv", "--listen", FREE, "--http", FREE, "--data"])
        .arg(not_a_folder.path())
        .stdout(Stdio::piped())
        .stderr(OwnedFd::from(log))
        .spawn()
        .unwrap();
    blocking::within(limit(), Duration::from_millis(20), || {
        child.try_wait().unwrap()
    });
    child.kill().unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(1));
    let mut text = String::new();
    child.stdout.unwrap().read_to_string(&mut text).unwrap();
    assert!(
        text.contains("standard error is blocked") && text.contains("\nerror: "),
        "{text}"
    );
}
