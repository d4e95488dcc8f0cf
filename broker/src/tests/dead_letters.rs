//! Dead letters as a work list.

use std::ops::Range;

use rmq_protocol::{
    body::{LetterCounts, LetterRange, MarkDismissed},
    header::{MARK_DISMISSED, MARK_RESENT},
    remoting::{Command, response_code},
};

use super::{TestBroker, ok, refused};
use crate::shared::Capability;

pub(super) fn marking(ranges: impl IntoIterator<Item = Range<i64>>, reopen: bool) -> Command {
    let letters = ranges.into_iter().map(|Range { start, end }| LetterRange {
        end,
        queue: 0,
        start,
    });
    let body = MarkDismissed {
        letters: letters.collect(),
        reopen,
    };
    let request = Command::request(MARK_DISMISSED).with_ext("consumerGroup", "G");
    request.with_body(body.to_json())
}

impl TestBroker {
    /// Gives the group `G` dead letters from the topic `T`.
    pub(super) async fn bury(&self, count: usize) {
        let sent = self.send("T", "0").await;
        let id = rmq_protocol::message::OffsetId::parse(sent.ext.get("msgId").unwrap()).unwrap();
        for _ in 0..count {
            ok(self.send_back("G", &id.offset.to_string(), "-1").await);
        }
    }

    pub(super) async fn dismiss(&self, letters: Range<i64>) -> Command {
        self.call(marking([letters], false)).await
    }

    /// The open, resent and dismissed letters of `G`.
    pub(super) async fn letters(&self) -> [i64; 3] {
        let activity = super::summary::figures(self).await;
        let group = activity.groups.into_iter().find(|it| it.name == "G");
        let LetterCounts {
            dismissed,
            open,
            resent,
        } = group.unwrap().dead_letters.unwrap();
        [open, resent, dismissed]
    }
}

async fn with_letters(count: usize) -> TestBroker {
    let broker = TestBroker::to_pop(1, "").await;
    broker.bury(count).await;
    broker
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn open_resent_and_dismissed_letters_are_counted_apart_everywhere_and_after_a_restart() {
    let mut broker = with_letters(6).await;
    let second = [("consumerGroup", "G"), ("queueId", "0"), ("offset", "1")];
    ok(broker.ask_with(MARK_RESENT, &second).await);
    ok(broker.dismiss(0..4).await);
    assert_eq!(broker.letters().await, [2, 1, 3]);
    ok(broker.call(marking(Some(0..2), true)).await);
    broker.restart().await;
    assert_eq!(broker.letters().await, [3, 1, 2]);
    assert_eq!(broker.facts_about("G").await.dead_letters.unwrap().open, 3);
    let held = broker.held(&[("group", "G")]).await;
    assert!(
        held.contains(&"3 DeadLetter %DLQ%G@G".to_owned()),
        "{held:?}"
    );
    let metrics = broker.metrics();
    for (state, count) in [("open", 3), ("resent", 1), ("dismissed", 2)] {
        let series = format!(r#"consumer_group="G",state="{state}"}} {count}"#);
        let is_it = |line: &str| {
            line.starts_with("rocketmq_consumer_dead_letters") && line.ends_with(&series)
        };
        assert!(metrics.lines().any(is_it), "{series} in {metrics}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_broker_that_is_killed_keeps_the_dismissals_that_it_has_confirmed() {
    let mut broker = TestBroker::to_pop(1, "flushConsumerOffsetInterval=86400000").await;
    broker.bury(3).await;
    ok(broker.dismiss(0..2).await);
    broker.kill();
    broker.start_again().await;
    assert_eq!(broker.letters().await, [1, 0, 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn letters_that_have_yet_to_arrive_cannot_be_dismissed() {
    let broker = with_letters(2).await;
    for range in [0..3, -1..1, 0..i64::MAX, 5..6] {
        let response = broker.call(marking([0..1, range], false)).await;
        refused(
            &response,
            response_code::INVALID_PARAMETER,
            "no dead letter",
        );
    }
    assert_eq!(broker.letters().await, [2, 0, 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_that_needs_too_many_ranges_is_refused_and_forgets_no_mark() {
    let broker = with_letters(2051).await;
    let every_other = |count: i64| (0..count).map(|it| 2 * it..2 * it + 1);
    ok(broker.call(marking(every_other(1024), false)).await);
    let too_many = broker.dismiss(2050..2051).await;
    refused(
        &too_many,
        response_code::INVALID_PARAMETER,
        "1024 separate ranges",
    );
    assert_eq!(broker.letters().await, [1027, 0, 1024]);
    ok(broker.dismiss(0..2051).await);
    let too_many = broker.call(marking(every_other(1025), true)).await;
    refused(
        &too_many,
        response_code::INVALID_PARAMETER,
        "1024 separate ranges",
    );
    assert_eq!(broker.letters().await, [0, 0, 2051]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_resend_that_needs_too_many_ranges_stays_unmarked_and_opens_no_earlier_letter() {
    let broker = with_letters(2).await;
    let history = broker.shared().tables.history();
    for index in 0..1024 {
        history.mark_resent("G", 0, 3 + 2 * index).unwrap();
    }
    let marks = history.letter_marks("G");
    let first = [("consumerGroup", "G"), ("queueId", "0"), ("offset", "0")];
    refused(
        &broker.ask_with(MARK_RESENT, &first).await,
        response_code::INVALID_PARAMETER,
        "1024 separate ranges",
    );
    assert_eq!(history.letter_marks("G"), marks);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_dismissed_while_a_member_would_forget_it() {
    let broker = with_letters(1).await;
    let capabilities = broker.shared().role.capabilities();
    capabilities.set_missing([Capability::Native].into_iter());
    let response = broker.dismiss(0..1).await;
    refused(
        &response,
        response_code::SERVICE_NOT_AVAILABLE,
        "is a Java broker",
    );
}
