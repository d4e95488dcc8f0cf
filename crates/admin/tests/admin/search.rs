//! Searching and resending against fake brokers, which store offset `n` at time `1000 + n`.

use rmq_admin::{
    AdminClient, Found, RedriveOptions, RedriveOutcome, RedriveTo, Search, SearchError, Stop,
};
use rmq_protocol::{
    body::{Connection, ConsumeMessageDirectlyResult, ConsumeResult},
    remoting::{request_code, response_code},
};
use rmq_types::Timestamp;

use crate::common::{Cluster, group, topic};

/// Two brokers with two queues each, and 50 messages in every queue.
fn filled() -> Cluster {
    let cluster = Cluster::start(&["a", "b"]);
    for broker in [cluster.broker(0), cluster.broker(1)] {
        broker.add_topic("T", 2);
        for number in 0..100 {
            broker.put("T", number % 2, format!("<{number}>").as_bytes(), "red");
        }
    }
    cluster
}

async fn all_pages(admin: &AdminClient, search: &Search) -> Vec<Found> {
    let (mut found, mut cursor) = (Vec::new(), None);
    loop {
        let page = admin.search(search, cursor.as_ref()).await.unwrap();
        assert_eq!(page.coverage.gaps, []);
        found.extend(page.found);
        match page.next {
            Some(next) => cursor = Some(next.to_string().parse().unwrap()),
            None => return found,
        }
    }
}

#[tokio::test]
async fn pages_hold_every_message_of_the_range_once_and_in_time_order() {
    let cluster = filled();
    for newest_first in [false, true] {
        let search = Search {
            from: Some(Timestamp::from_millis(1003)),
            to: Some(Timestamp::from_millis(1044)),
            limit: 37,
            newest_first,
            ..Search::new(topic("T"))
        };
        let mut found = all_pages(&cluster.client(), &search).await;
        if newest_first {
            found.reverse();
        }
        assert!(found.is_sorted_by_key(|one| one.message.stored_at));
        found.sort_by_key(|one| one.queue.clone());
        let offsets = found.iter().map(|one| one.message.queue_offset.get());
        assert!(offsets.eq((3..=44).cycle().take(4 * 42)));
    }
}

#[tokio::test]
async fn a_page_ends_with_its_budget_and_says_how_much_is_left() {
    let cluster = filled();
    let mut search = Search::new(topic("T"));
    search.budget.messages = 30;
    search.budget.time = std::time::Duration::MAX;
    search.filter.body = Some("<99>".to_owned());
    search.filter.sql = Some("TAGS = 'red'".parse().unwrap());
    let admin = cluster.client();
    let page = admin.search(&search, None).await.unwrap();
    assert_eq!(page.found, []);
    let coverage = page.coverage;
    assert_eq!(
        (coverage.stop, coverage.scanned, coverage.remaining),
        (Stop::Budget, 30, Some(170))
    );
    assert_eq!(all_pages(&admin, &search).await.len(), 2);

    search.key = Some("k".to_owned());
    let other_kind = admin.search(&search, page.next.as_ref()).await;
    assert!(matches!(other_kind, Err(SearchError::Cursor)));
}

#[tokio::test]
async fn a_silent_broker_is_named_on_every_page() {
    let mut cluster = filled();
    cluster.kill(0);
    let mut search = Search::new(topic("T"));
    search.limit = 50;
    search.budget.time = std::time::Duration::MAX;
    let mut cursor = None;
    for _ in 0..2 {
        let page = cluster
            .client()
            .search(&search, cursor.as_ref())
            .await
            .unwrap();
        assert_eq!(page.found.len(), 50);
        assert!(matches!(&page.coverage.gaps[..], [gap] if gap.broker == "a"));
        cursor = page.next;
    }
    assert_eq!(cursor, None);
}

#[tokio::test]
async fn a_tail_returns_each_new_message_once_and_counts_those_that_it_skips() {
    let cluster = filled();
    let admin = cluster.client();
    let mut search = Search::new(topic("T"));
    search.limit = 3;
    search.budget.time = std::time::Duration::MAX;
    let first = admin.tail(&search, None).await.unwrap();
    assert_eq!(
        (first.found.len(), first.coverage.remaining),
        (3, Some(197))
    );
    for body in [b"1", b"2", b"3", b"4", b"5"] {
        cluster.broker(1).put("T", 1, body, "red");
    }
    let second = admin.tail(&search, first.next.as_ref()).await.unwrap();
    let bodies: Vec<_> = second
        .found
        .iter()
        .map(|one| &one.message.body[..])
        .collect();
    assert_eq!(bodies, [b"5", b"4", b"3"]);
    assert_eq!(second.coverage.remaining, Some(2));
    let third = admin.tail(&search, second.next.as_ref()).await.unwrap();
    assert_eq!((third.found, third.next), (Vec::new(), second.next));
}

#[tokio::test]
async fn a_resend_succeeds_only_if_the_consumer_says_so() {
    let cluster = Cluster::start(&["a"]);
    let (admin, broker) = (cluster.client(), cluster.broker(0));
    let search = Search::dead_letters(&group("G")).unwrap();
    assert_eq!(all_pages(&admin, &search).await, []);
    broker.add_topic("%DLQ%G", 1);
    broker.put("%DLQ%G", 0, b"dead", "red");
    let letter = &all_pages(&admin, &search).await[0];
    let options = RedriveOptions {
        to: RedriveTo::Consumer,
        ..RedriveOptions::default()
    };
    let mut redriver = admin.redriver(&group("G"), options);
    let offline = redriver.resend(letter).await;
    assert!(matches!(offline, RedriveOutcome::Failed(why) if why.contains("no consumer")));

    broker.members.lock().unwrap().push(Connection::default());
    let code = request_code::CONSUME_MESSAGE_DIRECTLY;
    for (result, outcome) in [
        (ConsumeResult::Later, "failed"),
        (ConsumeResult::Success, "consumed"),
    ] {
        let response = ConsumeMessageDirectlyResult {
            consume_result: Some(result),
            ..ConsumeMessageDirectlyResult::default()
        };
        broker.give(code, response.to_json());
        assert_eq!(redriver.resend(letter).await.name(), outcome);
    }
    let foreign = admin.redriver(&group("H"), options).resend(letter).await;
    assert_eq!(foreign.name(), "failed");
    broker.refuse(code, response_code::CONSUME_MSG_TIMEOUT, "");
    assert_eq!(redriver.resend(letter).await.name(), "unknown");
    broker.refuse(code, response_code::CONSUMER_NOT_ONLINE, "");
    let dead = redriver.resend(letter).await;
    assert!(matches!(dead, RedriveOutcome::Failed(why) if why.contains("no consumer")));
}
