//! What a master knows of the brokers that its members run.

use rmq_protocol::{
    body::KvTable,
    remoting::{Command, request_code as code},
};
use rmq_testing::eventually;
use tokio::time::timeout;

use super::{
    super::{
        Peer,
        fixture::PATIENCE,
        light::{DISPATCH, QUEUE},
        ok,
        transaction::begin,
    },
    rig::Group,
};

type Runtime = &'static [(&'static str, &'static str)];

const JAVA: Runtime = &[("brokerVersion", "479")];
const NATIVE: Runtime = &[("replicationRole", "replica"), ("capabilities", "timers")];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_master_asks_again_what_its_members_can_do_when_a_replica_connects() {
    let mut group = Group::start(1, "syncBrokerMetadataPeriod=1000\n", &[]).await;
    group.master().await;
    group.brokers[0].topic("T", 1).await;
    let (replace, runtime) = tokio::sync::watch::channel(JAVA);
    let member = Peer::start(move |_| {
        let rows: Runtime = *runtime.borrow();
        let table = rows.iter().map(|(key, it)| ((*key).into(), (*it).into()));
        let table = table.collect();
        Command::success(0).with_body(KvTable { table }.to_json())
    });
    for code in [
        code::CONTROLLER_APPLY_BROKER_ID,
        code::CONTROLLER_REGISTER_BROKER,
    ] {
        let join = Command::request(code)
            .with_ext("clusterName", "c")
            .with_ext("brokerName", "b")
            .with_ext("appliedBrokerId", "2")
            .with_ext("registerCheckCode", format!("{};1", member.address()))
            .with_ext("brokerId", "2")
            .with_ext("brokerAddress", member.address())
            .with_ext("invokeTime", "1");
        group.control(join).await;
    }
    let until_refused = async |group: &Group, wanted: bool| {
        let light = [(DISPATCH, QUEUE)];
        let send = async || {
            let response = group.brokers[0].send_to(("T", 0), "x", &light).await;
            let remark = response.remark.as_deref().unwrap_or_default();
            if wanted {
                remark.contains("is a Java broker")
            } else {
                response.code == 0
            }
        };
        // Shorter than the minute after which a member is asked again anyway.
        let knows = eventually("the master knows whether a member is Java's", send);
        timeout(PATIENCE, knows).await.unwrap();
    };
    until_refused(&group, true).await;
    // Java has timers and transactions too.
    let timer = [("TIMER_DELAY_SEC", "3600")];
    ok(group.brokers[0].send_to(("T", 0), "x", &timer).await);
    begin(&group.brokers[0], "half", &[]).await;

    replace.send(NATIVE).unwrap();
    until_refused(&group, false).await;
    replace.send(JAVA).unwrap();
    group.join("").await;
    until_refused(&group, true).await;
}
