//! A cut-over of a single broker, asked for over the wire.

use std::{
    collections::BTreeMap,
    sync::{Arc, mpsc::sync_channel},
    time::Duration,
};

use parking_lot::Mutex;
use rmq_protocol::{
    body::{
        BrokerData, ClusterInfo, CutOver, DelayOffsets, MigrationPhase, MigrationStatus, QueueData,
        TopicRouteData,
    },
    header::{ABORT_CUT_OVER, CUT_OVER, GET_MIGRATION_STATUS},
    java_properties,
    remoting::{Command, request_code as code, response_code},
};
use rmq_testing::eventually;

use super::source::OldMaster;
use crate::tests::{
    Peer, TestBroker,
    fixture::PATIENCE,
    ok,
    pop_client::{ASK, Ask},
    refused,
};

/// What a broker of this project cannot imitate: Java's live settings, and a NameServer where the last
/// registration wins.
#[derive(Default)]
struct Java {
    settings: BTreeMap<String, String>,
    master: String,
    /// The permission of the topic `T` in the routes.
    perm: i32,
    /// The offset of the last delay level, which skips a message when the fence is set.
    delay_offset: i64,
    /// Whether it reports more messages in `T` than its log has.
    differs: bool,
}

fn original() -> BTreeMap<String, String> {
    let keys = [
        ("brokerRole", "ASYNC_MASTER"),
        ("brokerId", "0"),
        ("brokerPermission", "6"),
        ("forceRegister", "true"),
    ];
    keys.map(|(key, it)| (key.to_owned(), it.to_owned())).into()
}

impl Java {
    fn groups(&self) -> [BrokerData; 2] {
        [("b", self.master.as_str()), ("other", "other:1")].map(|(name, addr)| BrokerData {
            broker_name: name.to_owned(),
            broker_addrs: [(0, addr.to_owned())].into(),
            ..BrokerData::default()
        })
    }

    fn answer(&mut self, request: &Command, forward: impl Fn() -> Command) -> Command {
        let (success, field) = (Command::success(0), |name| request.ext.get(name).unwrap());
        match request.code {
            code::REGISTER_BROKER => {
                field("brokerAddr").clone_into(&mut self.master);
                success
            }
            code::GET_BROKER_CLUSTER_INFO => {
                let groups = self.groups().map(|it| (it.broker_name.clone(), it));
                let info = ClusterInfo {
                    broker_addr_table: groups.into(),
                    ..ClusterInfo::default()
                };
                success.with_body(info.to_json())
            }
            code::GET_ROUTEINFO_BY_TOPIC if field("topic") == "T" => {
                let queues = [("b", self.perm), ("other", 6)].map(|(name, perm)| QueueData {
                    broker_name: name.to_owned(),
                    perm,
                    write_queue_nums: 1,
                    ..QueueData::default()
                });
                let route = TopicRouteData {
                    broker_datas: self.groups().into(),
                    queue_datas: queues.into(),
                    ..TopicRouteData::default()
                };
                success.with_body(route.to_json())
            }
            code::GET_ROUTEINFO_BY_TOPIC => Command::response(0, response_code::TOPIC_NOT_EXIST),
            code::UPDATE_BROKER_CONFIG => {
                let keys = java_properties::parse_map(&request.body).unwrap();
                self.settings.extend(keys);
                if self.settings["brokerRole"] == "SLAVE" {
                    self.delay_offset = 1;
                }
                success
            }
            code::GET_BROKER_CONFIG => {
                let mut keys = java_properties::parse_map(&forward().body).unwrap();
                keys.retain(|key, _| key.starts_with("broker") || key == "haListenPort");
                keys.extend(self.settings.clone());
                success.with_body(java_properties::write(&keys))
            }
            code::UPDATE_AND_CREATE_TOPIC => {
                self.perm = field("perm").parse().unwrap();
                forward()
            }
            code::GET_ALL_DELAY_OFFSET => {
                let mut table = DelayOffsets::default();
                table.offset_table.insert(18, self.delay_offset);
                success.with_body(table.to_json())
            }
            code::GET_TOPIC_STATS_INFO if self.differs && field("topic") == "T" => {
                let stats = String::from_utf8(forward().body.to_vec()).unwrap();
                success.with_body(stats.replace(r#""maxOffset":1"#, r#""maxOffset":7"#))
            }
            _ => forward(),
        }
    }
}

struct Rig {
    new: TestBroker,
    java: Arc<Mutex<Java>>,
    _front: Peer,
    old: OldMaster,
}

impl Rig {
    async fn following() -> Self {
        let old = OldMaster::start("").await;
        old.broker.topic("T", 1).await;
        old.broker.group("G").await;
        old.broker.send("T", "first").await;
        let java = Arc::<Mutex<Java>>::default();
        let (client, behind) = (old.broker.client(), old.broker.address().to_owned());
        let (state, runtime) = (Arc::clone(&java), tokio::runtime::Handle::current());
        let front = Peer::start(move |request| {
            state.lock().answer(request, || {
                let (client, behind, request) = (client.clone(), behind.clone(), request.clone());
                let (reply, response) = sync_channel(1);
                runtime.spawn(async move {
                    let _ = reply.send(client.call(&behind, request, PATIENCE).await.ok());
                });
                let response = response.recv_timeout(Duration::from_secs(5)).ok().flatten();
                response.unwrap_or_else(|| Command::response(0, response_code::SYSTEM_ERROR))
            })
        });
        *java.lock() = Java {
            settings: original(),
            master: front.address(),
            perm: 6,
            ..Java::default()
        };
        let new = TestBroker::start_with(&format!("migrateNamesrvAddr={}", front.address())).await;
        let rig = Self {
            new,
            java,
            _front: front,
            old,
        };
        rig.status(|it| it.phase == MigrationPhase::Following).await;
        rig
    }

    async fn status(&self, wanted: impl Fn(&MigrationStatus) -> bool) -> MigrationStatus {
        eventually("the migration's status fits", async || {
            let response = ok(self.new.ask(GET_MIGRATION_STATUS).await);
            Some(MigrationStatus::from_json(&response.body).unwrap()).filter(&wanted)
        })
        .await
    }

    /// Repeats a request that the broker cannot take yet, as tools do.
    async fn ask(&self, code: i32, ordered: &[&str], refresh_millis: u64) -> Command {
        let wanted = CutOver {
            ordered_topics: ordered.iter().map(ToString::to_string).collect(),
            route_refresh_millis: Some(refresh_millis),
        };
        eventually("the broker takes the request", async || {
            let response = self.new.ask_body(code, wanted.to_json()).await;
            (response.code != response_code::SERVICE_NOT_AVAILABLE).then_some(response)
        })
        .await
    }

    async fn java(&self, wanted: impl Fn(&Java) -> bool) {
        eventually("the Java broker's state fits", async || {
            self.java.try_lock().is_some_and(|it| wanted(&it))
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn a_cut_over_takes_the_route_merges_offsets_and_reports_what_an_unfenced_master_took() {
    let mut rig = Rig::following().await;
    ok(rig.ask(CUT_OVER, &[], 1).await);
    rig.status(|it| it.phase == MigrationPhase::Merging).await;
    let address = rig.new.address();
    rig.java(|it| it.master == address && it.perm == 4 && it.settings["brokerRole"] == "SLAVE")
        .await;
    assert_eq!(rig.new.shared().tables.topic("T").unwrap().perm, 6);
    let sent = rig.new.send("T", "second").await;
    assert_eq!(sent.ext.get("queueOffset"), Some("1"));
    let late = rig.ask(ABORT_CUT_OVER, &[], 1).await;
    refused(&late, response_code::SYSTEM_ERROR, "way back");

    rig.new.restart().await;
    rig.old.broker.commit("G", ("T", 0), 1).await;
    let offsets = rig.new.shared().tables.offsets();
    eventually("the offset is copied", async || {
        offsets.committed("T", "G", 0).filter(|it| *it == 1)
    })
    .await;

    let stray = rig.old.broker.send("T", "stray").await;
    rig.java.lock().settings = original();
    rig.java(|it| it.settings["brokerId"] == "1000").await;
    let status = rig.status(|it| !it.stray_messages.is_empty()).await;
    assert_eq!(status.stray_messages, [stray.ext.get("msgId").unwrap()]);
    assert!(rig.new.metrics().contains("rocketmq_migration_stray_bytes"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn an_abort_after_a_restart_gives_the_topics_their_writes_back() {
    let mut rig = Rig::following().await;
    let misspelt = rig.ask(CUT_OVER, &["Missing"], 1).await;
    refused(&misspelt, response_code::SYSTEM_ERROR, "no topic Missing");
    ok(rig.ask(CUT_OVER, &[], 600_000).await);
    rig.java(|it| it.perm == 4).await;
    rig.new.restart().await;
    ok(rig.ask(ABORT_CUT_OVER, &[], 1).await);
    rig.status(|it| it.phase == MigrationPhase::Following).await;
    rig.java(|it| it.perm == 6 && it.settings == original())
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn skipped_delays_arrive_deleted_messages_stay_away_and_ordered_pops_wait() {
    let mut rig = Rig::following().await;
    let old = &rig.old.broker;
    for topic in ["Gone", "Again", "Shrunk"] {
        old.topic(topic, 3).await;
        for queue in 0..3 {
            ok(old.send_to((topic, queue), "earlier", &[]).await);
        }
        if topic != "Shrunk" {
            ok(old
                .ask_with(code::DELETE_TOPIC_IN_BROKER, &[("topic", topic)])
                .await);
        }
    }
    old.topic("Shrunk", 1).await;
    old.topic("Again", 2).await;
    old.send("Again", "later").await;
    ok(old.send_to(("T", 0), "delayed", &[("DELAY", "18")]).await);
    old.commit("G", ("T", 0), 0).await;
    ok(rig.ask(CUT_OVER, &["T"], 1).await);
    rig.status(|it| it.phase == MigrationPhase::Merging).await;
    rig.new.kill();
    rig.new.start_again().await;

    let new = &rig.new;
    for (topic, wanted) in [
        ("Gone", &[][..]),
        ("Again", &["later"]),
        ("Shrunk", &["earlier"; 3]),
    ] {
        new.topic(topic, 3).await;
        let mut bodies = Vec::new();
        for queue in 0..3 {
            bodies.extend(new.pull("G", (topic, queue), 0).await.bodies);
        }
        assert_eq!(bodies, wanted, "{topic}");
    }
    let ordered = Ask {
        group: "G",
        topic: "T",
        order: true,
        ..ASK
    };
    assert!(new.pop(&ordered).await.messages.is_empty());
    new.let_pass(Duration::from_hours(3));
    eventually("the message arrives", async || {
        new.pull("G", ("T", 0), 1).await.bodies == ["delayed"]
    })
    .await;
    assert_eq!(new.pop(&ordered).await.bodies(), ["first", "delayed"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn a_difference_is_found_before_the_old_master_is_changed() {
    let rig = Rig::following().await;
    rig.java.lock().differs = true;
    eventually("the cut-over names the difference", async || {
        let remark = rig.new.ask_body(CUT_OVER, "{}").await.remark.unwrap();
        remark.contains("ends at 1 and not at 7")
    })
    .await;
    rig.java(|it| it.perm == 6 && it.settings == original())
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn a_broker_that_does_not_migrate_says_so() {
    let broker = TestBroker::start().await;
    let status = ok(broker.ask(GET_MIGRATION_STATUS).await);
    let status = MigrationStatus::from_json(&status.body).unwrap();
    assert_eq!(status, MigrationStatus::default());
    let response = broker.ask_body(CUT_OVER, "{}").await;
    refused(&response, response_code::SYSTEM_ERROR, "migrateNamesrvAddr");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn a_cut_over_is_refused_while_a_member_is_a_java_broker() {
    let rig = Rig::following().await;
    let capabilities = rig.new.shared().role.capabilities();
    capabilities.set_missing([crate::shared::Capability::Native].into_iter());
    let response = rig
        .new
        .ask_body(CUT_OVER, CutOver::default().to_json())
        .await;
    refused(
        &response,
        response_code::SERVICE_NOT_AVAILABLE,
        "is a Java broker",
    );
    capabilities.set_missing(std::iter::empty());
    ok(rig.ask(CUT_OVER, &[], 1).await);
}
