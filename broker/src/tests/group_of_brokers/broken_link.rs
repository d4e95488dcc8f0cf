//! A replica whose link to the master breaks.

use std::{pin::pin, sync::Arc};

use bytes::BytesMut;
use rmq_protocol::{ha::ReplicaFrame, remoting::request_code as code};
use rmq_testing::eventually;
use tokio::{
    io::AsyncWriteExt as _,
    net::{TcpListener, TcpStream},
};

use super::Group;
use crate::{replication::serve_plain, tests::ok};

/// The master sends a kilobyte of its log each second.
const TRICKLE: &str = "haTransferBatchSize=1024\nhaCopyBytesPerSecond=1\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_that_has_part_of_a_message_gets_the_rest_over_its_next_link() {
    for flush in ["flushDiskType=SYNC_FLUSH\n", "flushDiskType=ASYNC_FLUSH\n"] {
        let mut group = Group::start(1, &format!("{flush}{TRICKLE}"), &[]).await;
        group.in_sync(0).await;
        let large: String = ('a'..='z').cycle().take(300_000).collect();
        group.send("T", &large).await;
        group.join(flush).await;
        let replica = group.brokers[1].shared();
        eventually("the replica has part of the message", async || {
            let whole = replica.store.max_offset();
            replica.store.log_bounds().end > whole.advance(1024)
        })
        .await;

        replica.role.member().unwrap().close_links();
        let master = &group.brokers[0];
        ok(master
            .ask_body(code::UPDATE_BROKER_CONFIG, "haCopyBytesPerSecond=0")
            .await);

        group.in_sync(1).await;
        group.brokers[0].stop().await;
        assert_eq!(group.master().await, 1);
        assert!(group.read(1, "T").await == [large]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_master_knows_of_a_reset_link_before_that_link_has_rested() {
    let mut group = Group::start(1, "", &[]).await;
    group.in_sync(0).await;
    group.join("").await;
    assert_eq!(group.in_sync(1).await, 0);
    group.brokers[1].stop().await;
    let master = &group.brokers[0].features().shared;
    let replication = master.role.member().unwrap();

    let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut replica = TcpStream::connect(port.local_addr().unwrap())
        .await
        .unwrap();
    let mut greeting = BytesMut::new();
    let handshake = ReplicaFrame::Handshake {
        sync_from_last_file: false,
        async_learner: false,
        broker_id: 2,
    };
    handshake.write(&mut greeting);
    replica.write_all(&greeting).await.unwrap();
    let (accepted, _) = port.accept().await.unwrap();
    let id = replication.new_link();
    let mut link = pin!(serve_plain(Arc::clone(master), accepted, id));
    // The link advances only here, so its rest cannot end between two checks.
    let mut is_linked = async || {
        assert!(futures::poll!(link.as_mut()).is_pending());
        let next = replication.next_transfer(master.store.log_bounds(), id);
        next.unwrap().is_ok()
    };
    eventually("the replica is linked", async || is_linked().await).await;

    // The response to the greeting is unread, so the end of the connection is a reset.
    replica.readable().await.unwrap();
    drop(replica);
    eventually("the link has ended", async || !is_linked().await).await;
}
