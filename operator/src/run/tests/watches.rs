//! The whole operator with a thousand objects, while its watches break, expire or go silent. Time is simulated.

use super::api_server::ApiServer;
use super::outages::{client, operators, with_cluster};
use super::*;
use std::ops::Range;
use std::time::Duration;
use tokio::time::sleep;

const OLD: Range<usize> = 0..1000;
const NEW: Range<usize> = 1000..1020;
/// The longest wait of a watch that has failed, and a little for the reconciles.
const RECOVERY: Duration = Duration::from_secs(30);

fn topic(number: usize) -> String {
    // New names lie between the old ones in a list.
    path(Kind::Topic, &format!("t{}-{number}", number % 10))
}

/// The cluster of these topics is missing, which their status reports without a broker.
fn create(server: &ApiServer, numbers: Range<usize>) {
    for number in numbers {
        let object = json!({
            "apiVersion": "rocketmq.rs/v1alpha1", "kind": "Topic", "spec": {"cluster": "elsewhere"},
        });
        server.put(&topic(number), object);
    }
}

fn unreconciled(server: &ApiServer, numbers: Range<usize>) -> usize {
    let lacks_status = |number: &usize| server.get(&topic(*number)).unwrap()["status"].is_null();
    numbers.filter(lacks_status).count()
}

/// Creates topics between `fault` and `then`, before the operator runs again.
async fn nothing_is_missed(fault: impl FnOnce(&ApiServer), then: impl FnOnce(&ApiServer)) {
    let server = ApiServer::new();
    create(&server, OLD);
    operators(&server, 1, async {
        sleep(Duration::from_secs(10)).await;
        assert_eq!(unreconciled(&server, OLD), 0);
        let before = server.writes().len();
        fault(&server);
        create(&server, NEW);
        then(&server);
        sleep(RECOVERY).await;
        assert_eq!(unreconciled(&server, NEW), 0);
        let is_new = |at: &String| {
            NEW.clone()
                .any(|number| at.trim_end_matches("/status") == topic(number))
        };
        let writes = server.writes().split_off(before);
        assert!(
            writes.iter().all(is_new),
            "objects at rest were written: {writes:?}"
        );
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn objects_that_are_created_while_the_watches_expire_are_reconciled() {
    nothing_is_missed(|_| {}, ApiServer::forget_changes).await;
}

#[tokio::test(start_paused = true)]
async fn objects_that_are_created_while_the_watches_are_silent_are_reconciled_in_half_a_minute() {
    nothing_is_missed(ApiServer::silence_watches, |_| {}).await;
}

#[tokio::test(start_paused = true)]
async fn objects_that_are_created_while_the_watches_break_again_and_again_are_reconciled() {
    let refuse = |server: &ApiServer| {
        let mut refusals = 0..3;
        server.refuse(Some(Box::new(move |request| {
            let is_list = request.path.ends_with("/topics");
            (is_list && refusals.next().is_some()).then_some(500)
        })));
    };
    nothing_is_missed(refuse, ApiServer::forget_changes).await;
}

#[tokio::test(start_paused = true)]
async fn the_status_names_the_lease_that_shows_whether_it_is_current() {
    let server = with_cluster();
    let options = OperatorOptions {
        namespaces: vec!["mq".to_owned()],
        lease: Some("operator".to_owned()),
        ..options()
    };
    let operator = Operator::new(client(&server), options).unwrap();
    let (_stop, stopped) = tokio::sync::watch::channel(false);
    tokio::select! {
        ended = Box::pin(operator.run(stopped)) => panic!("the operator ended: {ended:?}"),
        () = sleep(Duration::from_mins(1)) => {}
    }
    let cluster = server.get(&path(Kind::RocketMQCluster, "shop")).unwrap();
    assert_eq!(cluster["status"]["operatorLease"], "system/operator");
}
