//! Stopping and starting: a stop must not lose sends that were answered, and a broker that cannot
//! listen must not say it is ready.

use std::{
    collections::BTreeSet,
    net::TcpListener,
    sync::{Arc, Mutex, mpsc},
    time::Duration,
};

use rmq_protocol::remoting::{Command, request_code as code, response_code};
use rmq_testing::eventually;
use rmq_types::SystemClock;
use tokio::{sync::Notify, task::JoinSet};

use super::{Peer, TestBroker, host, refused, send_header};
use crate::{
    Broker, StartError,
    config::{Loaded, parse_properties},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn work_that_outlasts_a_stop_keeps_the_folder_locked_until_it_ends() {
    let mut broker = TestBroker::start().await;
    let unfinished_work = broker.shared().store.clone();
    broker.begin_stop().await;
    let verify = || crate::verify_folder(broker.folder(), |_, _| {});
    assert!(host::is_held(broker.folder()) && verify().is_err());
    drop(unfinished_work);
    host::released(broker.folder()).await;
    assert!(verify().unwrap().is_sound());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_send_that_was_taken_while_the_broker_stops_is_lost() {
    let mut broker = TestBroker::start().await;
    broker.topic("T", 1).await;
    broker.group("G").await;
    let taken = Arc::new(Mutex::new(BTreeSet::new()));
    let mut senders = JoinSet::new();
    for sender in 0..4 {
        let (client, address) = (broker.client(), broker.address().to_owned());
        let taken = Arc::clone(&taken);
        senders.spawn(async move {
            for number in 0.. {
                let body = format!("{sender}-{number}");
                let command = Command::request(code::SEND_MESSAGE_V2)
                    .with_header(&send_header(("T", 0)))
                    .with_body(body.clone());
                match client
                    .call(&address, command, Duration::from_secs(30))
                    .await
                {
                    Ok(answer) if answer.code == 0 => taken.lock().unwrap().insert(body),
                    // Told to go elsewhere, or the connection ended.
                    Ok(answer) => return Some(answer.code),
                    Err(_) => return None,
                };
            }
            None
        });
    }
    eventually("200 sends succeed", async || {
        taken.lock().unwrap().len() >= 200
    })
    .await;
    broker.stop().await;
    while let Some(ended) = senders.join_next().await {
        assert!(matches!(ended.unwrap(), None | Some(14)));
    }
    broker.start_again().await;
    let mut offset = 0;
    let mut found = BTreeSet::new();
    loop {
        let pulled = broker.pull("G", ("T", 0), offset).await;
        if pulled.bodies.is_empty() {
            break;
        }
        found.extend(pulled.bodies);
        offset = pulled.next;
    }
    assert!(taken.lock().unwrap().is_subset(&found));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn while_a_name_server_hangs_in_a_stop_sends_are_told_to_go_elsewhere_and_commits_count() {
    let leaving = Arc::new(Notify::new());
    let (release, until) = mpsc::sync_channel::<()>(1);
    let (reached, until) = (Arc::clone(&leaving), Mutex::new(until));
    let names = Peer::start(move |request| {
        if request.code == code::UNREGISTER_BROKER {
            reached.notify_one();
            let _ = until.lock().unwrap().recv();
        }
        Command::response(0, response_code::SUCCESS)
    });
    // Dropped before the NameServer, also by a panic.
    let release = release;
    let mut broker = TestBroker::start_with(&format!("namesrvAddr={}", names.address())).await;
    broker.topic("T", 1).await;
    broker.group("G").await;
    broker.send("T", "1").await;
    broker.ready().await;
    let mut stop = Box::pin(broker.begin_stop());
    // The stop goes no further until it is awaited again, however slow the computer.
    tokio::select! {
        biased;
        () = leaving.notified() => {}
        () = &mut stop => panic!("the NameServer was not left"),
    }
    let commit = Command::request(code::UPDATE_CONSUMER_OFFSET)
        .with_ext("consumerGroup", "G")
        .with_ext("topic", "T")
        .with_ext("queueId", "0")
        .with_ext("commitOffset", "1");
    broker.notify(commit).await;
    let answer = broker.send_to(("T", 0), "2", &[]).await;
    refused(
        &answer,
        response_code::SERVICE_NOT_AVAILABLE,
        "shutting down",
    );
    drop(release);
    stop.await;
    broker.start_again().await;
    assert_eq!(broker.committed("G", "T").await, "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_whose_port_is_taken_does_not_start_and_says_which() {
    let folder = tempfile::tempdir().unwrap();
    let taken = TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let port = taken.local_addr().unwrap().port();
    let mut loaded = Loaded::default();
    let text = format!(
        "bindAddress=127.0.0.1\nlistenPort={port}\nstorePathRootDir={}\n\
         mappedFileSizeCommitLog=4194304\nmappedFileSizeConsumeQueue=20000\n",
        folder.path().display()
    );
    parse_properties(&mut loaded, &text).unwrap();
    let refused = Broker::start(loaded.settings, Arc::new(SystemClock), Arc::default()).await;
    let error = refused.expect_err("the port is taken");
    assert!(matches!(error, StartError::Bind(_)), "{error}");
    assert!(error.to_string().contains(&port.to_string()), "{error}");
    let mut loaded = Loaded::default();
    assert!(parse_properties(&mut loaded, "listenPort=70000").is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_that_has_to_read_the_log_tells_how_far_it_has_come() {
    let mut broker = TestBroker::start().await;
    broker.topic("T", 1).await;
    broker.group("G").await;
    let body = "x".repeat(1 << 20);
    // Three fill a file of 4 MiB.
    for _ in 0..5 {
        broker.send("T", &body).await;
    }
    broker.stop().await;
    assert_eq!(broker.start_again_watched().await.to_string(), "starting");
    broker.stop().await;
    std::fs::remove_dir_all(broker.folder().join("consumequeue")).unwrap();
    let told = broker.start_again_watched().await.to_string();
    // The whole is that of the files, and the next one may have been made ahead.
    let of = |whole| format!("recovering the log: 6 of {whole} MiB read");
    assert!(told == of(8) || told == of(12), "{told}");
    assert_eq!(broker.pull("G", ("T", 0), 4).await.bodies, [body]);
}
