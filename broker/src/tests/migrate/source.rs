//! A stand-in for a Java cluster without controllers: a NameServer and a single broker of this project, and a
//! replication port that serves that broker's log as Java's does.

use std::{collections::BTreeSet, io, sync::Arc, time::Duration};

use parking_lot::Mutex;
use rmq_namesrv::{NameServer, NamesrvOptions};
use rmq_net::IoThreads;
use rmq_protocol::{
    body::ClusterInfo,
    remoting::{Command, request_code as code},
};
use rmq_store::MessageStore;
use rmq_testing::eventually;
use rmq_types::{CommitLogOffset, SystemClock};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::sleep,
};

use crate::{
    migrate::follow::{Follower, Progress},
    tests::{TestBroker, fixture::PATIENCE, ok},
};

const LOOK_EVERY: Duration = Duration::from_millis(10);
/// Not a divisor of any record, so pieces end anywhere.
const PIECE_BYTES: usize = 32_771;

pub(in crate::tests) fn follower(broker: &TestBroker) -> &Arc<Follower> {
    &broker.features().follower
}

/// Waits until a broker's progress is as `wanted`.
pub(in crate::tests) async fn progress(
    broker: &TestBroker,
    wanted: impl Fn(&Progress) -> bool,
) -> Progress {
    eventually("the progress fits", async || {
        Some(follower(broker).progress()).filter(&wanted)
    })
    .await
}

#[derive(Default)]
struct Port {
    /// Absent while the broker is stopped.
    store: Option<MessageStore>,
    /// The different offsets that each connection has reported.
    reports: Vec<BTreeSet<u64>>,
}

pub(in crate::tests) struct OldMaster {
    pub(in crate::tests) broker: TestBroker,
    port: Arc<Mutex<Port>>,
    _tasks: JoinSet<()>,
    names: NameServer,
    _folder: TempDir,
    // Dropped last: the NameServer's connections run here.
    _io: IoThreads,
}

impl Drop for OldMaster {
    fn drop(&mut self) {
        self.port.lock().store = None;
    }
}

impl OldMaster {
    /// With more `lines` of `broker.conf`.
    pub(in crate::tests) async fn start(lines: &str) -> Self {
        let (folder, io) = (TempDir::new().unwrap(), IoThreads::start(1, "old").unwrap());
        let mut options = NamesrvOptions::new(folder.path());
        options.bind_address = [127, 0, 0, 1].into();
        options.listen_port = 0;
        let names = NameServer::start(&io, options, Arc::new(SystemClock)).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let lines = format!(
            "namesrvAddr={}\nhaListenPort={}\n{lines}",
            names.local_addr(),
            listener.local_addr().unwrap().port()
        );
        let broker = TestBroker::start_with(&lines).await;
        let port = Arc::new(Mutex::new(Port::default()));
        port.lock().store = Some(broker.shared().store.clone());
        let mut tasks = JoinSet::new();
        tasks.spawn(accept(listener, Arc::clone(&port)));
        Self {
            broker,
            port,
            _tasks: tasks,
            names,
            _folder: folder,
            _io: io,
        }
    }

    /// The line of `broker.conf` that follows this master.
    pub(in crate::tests) fn key(&self) -> String {
        format!("migrateNamesrvAddr={}\n", self.names.local_addr())
    }

    pub(in crate::tests) fn end(&self) -> u64 {
        self.broker.shared().store.max_offset().get()
    }

    pub(in crate::tests) fn reports(&self) -> Vec<BTreeSet<u64>> {
        self.port.lock().reports.clone()
    }

    pub(in crate::tests) async fn stop(&mut self) {
        self.port.lock().store = None;
        self.broker.stop().await;
    }

    pub(in crate::tests) async fn start_again(&mut self) {
        self.broker.start_again().await;
        self.port.lock().store = Some(self.broker.shared().store.clone());
    }

    /// Stores more than a file of messages in the topic `Filler`.
    pub(in crate::tests) async fn fill_a_file(&self) {
        self.broker.topic("Filler", 1).await;
        for _ in 0..5 {
            self.broker.send("Filler", &"x".repeat(900_000)).await;
        }
    }

    /// Restarts without any file of the log but the newest.
    pub(in crate::tests) async fn expire(&mut self) {
        let newest = self.broker.shared().store.log_bounds().last_file.get();
        self.stop().await;
        for entry in std::fs::read_dir(self.broker.folder().join("commitlog")).unwrap() {
            let entry = entry.unwrap();
            let start = entry.file_name().to_string_lossy().parse::<u64>();
            if start.is_ok_and(|start| start < newest) {
                std::fs::remove_file(entry.path()).unwrap();
            }
        }
        self.start_again().await;
    }

    /// The addresses that the NameServer lists for the group, by id.
    pub(in crate::tests) async fn route(&self) -> Vec<String> {
        let (client, server) = (self.broker.client(), self.names.local_addr().to_string());
        let request = Command::request(code::GET_BROKER_CLUSTER_INFO);
        let response = ok(client.call(&server, request, PATIENCE).await.unwrap());
        let groups = ClusterInfo::from_json(&response.body).unwrap();
        let groups = groups.broker_addr_table.into_values();
        groups
            .flat_map(|it| it.broker_addrs.into_values())
            .collect()
    }
}

async fn accept(listener: TcpListener, port: Arc<Mutex<Port>>) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        connections.spawn(serve(stream, Arc::clone(&port)));
    }
}

async fn serve(mut stream: TcpStream, port: Arc<Mutex<Port>>) -> io::Result<()> {
    let (mut reader, mut writer) = stream.split();
    let mut next = reader.read_u64().await?;
    assert_ne!(next, 0, "Java would begin with its newest file");
    let index = {
        let reports = &mut port.lock().reports;
        reports.push([next].into());
        reports.len() - 1
    };
    let listening = async {
        while let Ok(report) = reader.read_u64().await {
            port.lock().reports[index].insert(report);
        }
    };
    let sending = async {
        while let Some(piece) = piece_at(&port, next) {
            if piece.is_empty() {
                sleep(LOOK_EVERY).await;
                continue;
            }
            let length = (piece.len() as u32).to_be_bytes();
            let frame = [&next.to_be_bytes()[..], &length, &piece].concat();
            if writer.write_all(&frame).await.is_err() {
                return;
            }
            next += piece.len() as u64;
        }
    };
    tokio::select! {
        () = listening => {}
        () = sending => {}
    }
    Ok(())
}

/// `None`: the broker is stopped.
fn piece_at(port: &Mutex<Port>, offset: u64) -> Option<Vec<u8>> {
    let port = port.lock();
    let store = port.store.as_ref()?;
    let part = store.log_part(CommitLogOffset::new(offset), PIECE_BYTES);
    Some(part.map(|part| part.to_vec()).unwrap_or_default())
}
