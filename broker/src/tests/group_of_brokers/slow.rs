//! A replica that is alive and too slow for what the master takes, and one that ends while it is read from.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};

use rmq_protocol::{
    ha::{ReplicaFrame, Taken, take_from_replica},
    remoting::request_code as code,
};
use rmq_testing::eventually;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

use super::{
    super::{ok, pull_header},
    Group,
};

/// What a slow link carries at once, and how long it then rests: 25 KB in a second.
const SIP: usize = 512;
const REST: Duration = Duration::from_millis(20);

/// Ids of replicas: who spoke last, and whose links are slow.
#[derive(Default)]
struct Links {
    seen: AtomicI64,
    slow: AtomicI64,
}

impl Links {
    /// Stands between replicas and the port of a master.
    async fn relay(self: Arc<Self>, listener: TcpListener, master: SocketAddr) {
        let mut links = JoinSet::new();
        loop {
            let (replica, _) = listener.accept().await.unwrap();
            links.spawn(Arc::clone(&self).carry(replica, master));
        }
    }

    async fn carry(self: Arc<Self>, mut replica: TcpStream, master: SocketAddr) -> Option<()> {
        let mut master = TcpStream::connect(master).await.ok()?;
        let mut hello = Vec::new();
        let id = loop {
            replica.read_buf(&mut hello).await.ok()?;
            if let Taken::Frame(ReplicaFrame::Hello(hello), _) = take_from_replica(&hello).ok()? {
                break hello.broker_id;
            }
        };
        self.seen.store(id, Ordering::Release);
        master.write_all(&hello).await.ok()?;
        let (mut from_replica, mut to_replica) = replica.split();
        let (mut from_master, mut to_master) = master.split();
        let log = async {
            let mut bytes = vec![0; 64 << 10];
            loop {
                let slow = self.slow.load(Ordering::Acquire) == id;
                let most = if slow { SIP } else { bytes.len() };
                let count = from_master.read(&mut bytes[..most]).await.ok()?;
                to_replica.write_all(&bytes[..count]).await.ok()?;
                if count == 0 {
                    return Some(());
                }
                if slow {
                    tokio::time::sleep(REST).await;
                }
            }
        };
        tokio::select! {
            end = log => end,
            end = tokio::io::copy(&mut from_replica, &mut to_master) => end.ok().map(|_| ()),
        }
    }
}

/// Whom a broker names to a reader at the beginning; 0 is the master.
async fn named_by(group: &Group, broker: usize) -> Option<i64> {
    let ask = pull_header("G", ("T", 0), 0);
    let pulled = group.brokers[broker].pull_as(&ask).await;
    pulled.answer.ext.get("suggestWhichBrokerId")?.parse().ok()
}

/// Which of these has the id: a replica that is read from names itself.
async fn with_id(group: &Group, replicas: &[usize], id: i64) -> usize {
    let find = eventually("a replica has the id", async || {
        for replica in replicas {
            if named_by(group, *replica).await == Some(id) {
                return Some(*replica);
            }
        }
        None
    });
    find.await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn readers_of_a_killed_replica_are_sent_to_another_one_and_then_to_the_master() {
    let lines = "slaveReadEnable=true\nslaveReadPreferred=true\n";
    let mut group = Group::start(3, lines, &[]).await;
    let master = group.in_sync(2).await;
    group.send_all("T", 0..5).await;
    let mut living: Vec<usize> = (0..3).filter(|broker| *broker != master).collect();
    let mut gone = 0;
    while !living.is_empty() {
        let named = eventually("another replica is suggested", async || {
            let named = named_by(&group, master).await;
            named.filter(|named| *named != 0 && *named != gone)
        });
        let named = named.await;
        let replica = with_id(&group, &living, named).await;
        group.has_all(replica, "T", 0..5).await;
        group.brokers[replica].kill();
        living.retain(|broker| *broker != replica);
        gone = named;
    }
    let back = eventually("no replica is suggested", async || {
        named_by(&group, master).await == Some(0)
    });
    back.await;
    group.has_all(master, "T", 0..5).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_slow_replica_leaves_the_set_and_sends_go_on_until_it_has_caught_up() {
    // Replicas are told another address than the one that is listened on.
    let lines = "brokerIP2=127.0.0.2\nslaveReadEnable=true\nslaveReadPreferred=true\n";
    let group = Group::start(3, lines, &[]).await;
    let links = Arc::new(Links::default());
    let master = group.master().await;
    let answer = ok(group.brokers[master]
        .ask(code::EXCHANGE_BROKER_HA_INFO)
        .await);
    let told = answer.ext.get("masterHaAddress").unwrap();
    let told: SocketAddr = told.parse().unwrap();
    let listener = TcpListener::bind(told).await.unwrap();
    let port = SocketAddr::from(([127, 0, 0, 1], told.port()));
    let mut relays = JoinSet::new();
    relays.spawn(Arc::clone(&links).relay(listener, port));
    assert_eq!(group.in_sync(2).await, master);
    let slow = links.seen.load(Ordering::Acquire);
    group.brokers[master].group("G").await;
    group.send("T", "made").await;
    let replicas: Vec<usize> = (0..3).filter(|broker| *broker != master).collect();
    let slow_one = with_id(&group, &replicas, slow).await;
    links.slow.store(slow, Ordering::Release);
    // More than the slow link carries while the master is patient; nobody waits for these.
    let large = "x".repeat(16 << 10);
    for _ in 0..32 {
        let sent = group.brokers[master].send_to(("Large", 0), &large, &[("WAIT", "false")]);
        ok(sent.await);
    }
    group.send_all("T", 0..5).await;
    assert_eq!(group.in_sync(1).await, master);
    let status = group.status(master).await.unwrap();
    let behind = status.ha_connection_info.iter().filter(|one| !one.in_sync);
    assert_eq!(behind.count(), 1, "it is still linked: {status:?}");
    // Readers are sent to the other one, which keeps them and shows everything.
    let suggested = eventually("the master suggests a replica", async || {
        let named = named_by(&group, master).await;
        named.filter(|named| *named != 0)
    });
    let suggested = suggested.await;
    assert_ne!(suggested, slow);
    let replica = with_id(&group, &replicas, suggested).await;
    group.has_all(replica, "T", 0..5).await;
    // The slow one gives back those that it has.
    eventually("the reader is sent back", async || {
        named_by(&group, slow_one).await.filter(|named| *named == 0)
    })
    .await;
    links.slow.store(0, Ordering::Release);
    assert_eq!(group.in_sync(2).await, master);
    group.has_all(master, "T", 0..5).await;
    group.stop().await;
}
