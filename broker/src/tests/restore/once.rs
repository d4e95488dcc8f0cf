//! A restore happens once, and takes nobody's routes.

use std::sync::Arc;

use rmq_namesrv::{NameServer, NamesrvOptions};
use rmq_net::IoThreads;
use rmq_types::SystemClock;

use super::{
    super::{TestBroker, own_port},
    rig::{Origin, Volume},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_with_the_keys_still_set_keeps_what_came_after_the_restore() {
    let mut origin = Origin::start(0).await;
    origin.send("T", 0..3).await;
    origin.upload().await;
    let volume = Volume::empty();
    let mut broker = volume.serve(&origin.keys("")).await;
    broker.send("T", "99").await;
    broker.stop().await;
    let status = volume.begin(&origin.keys("")).end().await.unwrap();
    assert_eq!(status.incarnation, "first");
    assert_eq!(volume.messages().await, [0, 1, 2, 99]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_broker_that_loses_its_volume_says_so_and_does_not_go_back_in_time() {
    let mut origin = Origin::start(0).await;
    origin.send("T", 0..3).await;
    origin.upload().await;
    origin.begin_incarnation("second", Some("first")).await;
    let own = |id: &str| {
        origin.keys(&format!(
            "archiveUrl={}\narchiveIncarnation={id}",
            origin.url()
        ))
    };
    let volume = Volume::empty();
    volume
        .begin(&own("first"))
        .refusal("IncarnationInUse")
        .await;
    // The second start finds data of its own.
    for _ in 0..2 {
        let status = volume.begin(&own("second")).end().await.unwrap();
        assert!(status.notes[0].contains("lost its volume"), "{status:?}");
    }
    assert_eq!(volume.messages().await, [0; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_waits_while_another_broker_has_its_name_or_no_name_server_can_say() {
    let mut origin = Origin::start(0).await;
    origin.upload().await;
    let (volume, silent) = (Volume::empty(), own_port());
    let keys = origin.keys(&format!("namesrvAddr={}", silent.addr()));
    volume.begin(&keys).refusal("NameServersUnreachable").await;

    let (folder, io) = (Volume::empty(), IoThreads::start(1, "names").unwrap());
    let mut options = NamesrvOptions::new(folder.path());
    (options.bind_address, options.listen_port) = ([127, 0, 0, 1].into(), 0);
    let names = NameServer::start(&io, options, Arc::new(SystemClock)).unwrap();
    let line = format!("namesrvAddr={}", names.local_addr());
    let mut live = TestBroker::start_with(&line).await;
    live.ready().await;
    let drill = volume.begin(&origin.keys(&line));
    assert!(drill.problem("NameInUse").await.contains(live.address()));
    live.stop().await;
    assert_eq!(drill.end().await.unwrap().incarnation, "first");
}
