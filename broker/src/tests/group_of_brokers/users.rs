//! Users in a group: forwarded requests, failovers and lost files.

use std::{sync::Arc, time::Duration};

use rmq_auth::Credentials;
use rmq_net::{Client, ClientOptions, tls::PeerMode};
use rmq_protocol::{
    body::UserInfo,
    header::ACTING_USER,
    remoting::{Command, request_code as code},
};
use rmq_testing::{eventually, soon};

use super::Group;
use crate::shared::Needs;
use crate::tests::{
    TestBroker,
    access::{INNER, PASSWORD, Secrets, anonymous, bounds::commit, login, send, user_request},
    fixture::heartbeat,
    migrate::source::{OldMaster, follower, progress},
    ok, refused,
    storage::remove_table,
    transaction::Checks,
};

/// Broker 0 is the master. The user `early` is older than the replica.
async fn secured_pair(secrets: &Secrets, peers: PeerMode, lines: &str) -> Group {
    let mut group = Group::start(0, "", &[]).await;
    group.stop_controller().await;
    group.options.tls = secrets.certificates.settings(peers);
    group.start_controller().await;
    group.client = login("root", PASSWORD);
    let lines = format!(
        "{}allAckInSyncStateSet=true\nforwardToMaster=true\n{lines}",
        secrets.settings(peers)
    );
    for member in 0..2 {
        group.join(&lines).await;
        group.brokers[member].use_client(login("root", PASSWORD));
        let first = &group.brokers[0].shared().role;
        let takes_users = || {
            first
                .check_role(Needs::Users)
                .and(first.check_tables_complete())
        };
        eventually("the group takes users", async || takes_users().ok()).await;
        group.brokers[0].user("early", &["Topic:T=Pub"]).await;
    }
    group.in_sync(1).await;
    group
}

async fn check_rights(broker: &TestBroker) {
    for name in ["early", "late"] {
        let user = login(name, PASSWORD);
        ok(broker.call_as(&user, send("T")).await);
        refused(
            &broker.call_as(&user, send("Secret")).await,
            16,
            "Topic:Secret",
        );
    }
    refused(
        &broker.call_as(&login("gone", PASSWORD), send("T")).await,
        16,
        "access key",
    );
    refused(
        &broker
            .call_as(&anonymous(), send("T").with_ext(ACTING_USER, "root"))
            .await,
        16,
        "not signed",
    );
}

async fn keeps_users(peers: PeerMode, lines: &str) {
    let secrets = Secrets::new();
    let mut group = secured_pair(&secrets, peers, lines).await;
    // As `mqadmin` does, every member is asked.
    for broker in group.brokers.iter().rev() {
        broker.user("late", &["Topic:T=Pub"]).await;
        broker.user("gone", &["*=All"]).await;
        ok(broker
            .call(user_request(
                code::AUTH_DELETE_USER,
                "gone",
                &UserInfo::default(),
            ))
            .await);
    }
    check_rights(&group.brokers[1]).await;

    group.brokers[0].kill();
    assert_eq!(group.master().await, 1);
    check_rights(&group.brokers[1]).await;

    group.brokers[0].start_again().await;
    group.in_sync(1).await;
    group.brokers[1].user("newest", &[]).await;
    group.brokers[0].stop().await;
    remove_table(group.brokers[0].folder(), "users.json");
    group.brokers[0].start_again().await;
    let list = async |member: usize| group.brokers[member].ask(code::AUTH_LIST_USER).await.body;
    eventually("the users are the same", async || {
        list(0).await == list(1).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn users_keep_their_rights_through_forwarding_and_a_failover_with_mutual_tls() {
    keeps_users(PeerMode::Require, "").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn users_keep_their_rights_through_forwarding_and_a_failover_with_inner_credentials() {
    keeps_users(PeerMode::Off, INNER).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_passes_on_only_the_transaction_checks_that_its_client_may_see() {
    let secrets = Secrets::new();
    let group = secured_pair(&secrets, PeerMode::Require, "transactionTimeOut=0").await;
    let (master, replica) = (&group.brokers[0], &group.brokers[1]);
    let (sender, mut checks) = tokio::sync::mpsc::channel(16);
    let client = Client::new(ClientOptions {
        on_request: Some(Arc::new(Checks(sender))),
        ..ClientOptions::default()
    });
    let mut groups = heartbeat("c", "G", &[]);
    groups.consumer_data_set.clear();
    let mut join = Command::request(code::HEART_BEAT).with_body(groups.to_json());
    Credentials::new("early", PASSWORD).sign(&mut join);
    eventually("the replica admits the client", async || {
        replica.call_as(&client, join.clone()).await.code == 0
    })
    .await;
    // This opens a link on which the master has seen no signature.
    refused(&replica.call_as(&client, send("T")).await, 16, "not signed");
    for topic in ["Secret", "T"] {
        ok(master
            .send_to((topic, 0), "half", &[("TRAN_MSG", "true")])
            .await);
    }
    let first = soon(checks.recv()).await.unwrap();
    assert_eq!(first.ext.get("topic"), Some("T"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_group_that_follows_an_old_master_takes_users_and_serves_them_from_its_promotion() {
    let (secrets, old) = (Secrets::new(), OldMaster::start("").await);
    old.broker.topic("T", 1).await;
    old.broker.topic("Secret", 1).await;
    old.broker.send("T", "old").await;
    let mut group = secured_pair(&secrets, PeerMode::Dial, &old.key()).await;
    group.brokers[0].user("late", &["Topic:T=Pub"]).await;
    let first = follower(&group.brokers[0]);
    eventually("it has caught up", async || first.catch_up().await.ok()).await;
    assert_eq!(first.progress().copied_offset, old.end());

    group.brokers[0].kill();
    let second = Arc::clone(follower(&group.brokers[1]));
    progress(&group.brokers[1], |it| it.keeps_up).await;
    group.brokers[0].start_again().await;
    group.in_sync(1).await;
    group.brokers[1].user("gone", &["*=All"]).await;
    let end = eventually("it has caught up", async || second.catch_up().await.ok()).await;
    let delete = user_request(code::AUTH_DELETE_USER, "gone", &UserInfo::default());
    ok(group.brokers[1].call(delete).await);
    let early = second.promote(end, Duration::ZERO).await;
    assert_eq!(early.unwrap_err().reason, "NotCaughtUp");
    let end = eventually("it has caught up", async || second.catch_up().await.ok()).await;
    second.promote(end, Duration::ZERO).await.unwrap();
    check_rights(&group.brokers[1]).await;

    drop(second);
    group.brokers[1].kill();
    assert_eq!(group.master().await, 0);
    check_rights(&group.brokers[0]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_failover_gives_a_user_no_new_allowance() {
    let secrets = Secrets::new();
    let mut group = secured_pair(&secrets, PeerMode::Require, "lightOffsetsMax=8").await;
    let user = group.brokers[0].user("app", &["*=All"]).await;
    for number in 0..4 {
        ok(group.brokers[0].call_as(&user, commit(number)).await);
    }
    let ledger = &group.brokers[1].shared().access.ledger;
    eventually("the replica knows the owner", async || {
        ledger.owners().flatten().count() == 4
    })
    .await;
    group.brokers[0].kill();
    assert_eq!(group.master().await, 1);
    let response = group.brokers[1].call_as(&user, commit(4)).await;
    refused(&response, 2017, "the user app");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_group_that_returns_refuses_a_user_that_was_deleted_meanwhile_before_it_has_a_master() {
    let secrets = Secrets::new();
    let folder = tempfile::tempdir().unwrap();
    let io = rmq_net::IoThreads::start(1, "names").unwrap();
    let names = crate::tests::name_server::name_server(&io, folder.path(), 0);
    let lines = format!(
        "{}namesrvAddr={}\n{INNER}\n",
        secrets.settings(PeerMode::Off),
        names.local_addr()
    );
    let mut other = TestBroker::start_with(&format!("{lines}brokerName=a")).await;
    other.use_client(login("root", PASSWORD));
    let mut group = Group::start(1, &lines, &[]).await;
    group.client = login("root", PASSWORD);
    group.master().await;
    let early = other.user("early", &["*=All"]).await;
    let late = other.user("late", &["*=All"]).await;
    let stays = other.user("stays", &["*=All"]).await;
    let until_sent = async |group: &Group| {
        let member = &group.brokers[0];
        let is_sent = async || member.call_as(&stays, send("T")).await.code == 0;
        eventually("a send succeeds", is_sent).await;
    };
    until_sent(&group).await;
    let delete = async |name| {
        let request = user_request(code::AUTH_DELETE_USER, name, &UserInfo::default());
        ok(other.call(request).await);
    };

    group.brokers[0].stop().await;
    group.stop_controller().await;
    delete("early").await;
    group.brokers[0].start_again().await;
    let member = &group.brokers[0];
    refused(&member.call_as(&early, send("T")).await, 16, "access key");
    delete("late").await;
    let is_refused = async || member.call_as(&late, send("T")).await.code == 16;
    eventually("the second deletion arrives", is_refused).await;

    group.start_controller().await;
    until_sent(&group).await;
    let table = &group.brokers[0].shared().access.table;
    eventually("the deletion is stored", async || {
        table.get("early").unwrap().revision().is_deleted()
    })
    .await;
}
