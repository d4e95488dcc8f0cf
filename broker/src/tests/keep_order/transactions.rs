//! Transactions that are open when a list is to change.

use rmq_protocol::{order::OrderPhase, remoting::response_code};
use rmq_testing::eventually;

use super::{KEEP, Pair, ok};
use crate::tests::transaction::{Begun, COMMIT, begin};

/// A move of the list to `b` waits for the transaction.
async fn waiting() -> (Pair, Begun) {
    let pair = Pair::start(KEEP).await;
    let begun = begin(&pair.a, "first", &[]).await;
    ok(pair.a.change_order(Some("b"), None).await);
    let status = pair
        .a
        .order_when(|it| {
            it.version > 1 || (it.phase == OrderPhase::Waiting && !it.blockers.is_empty())
        })
        .await;
    assert_eq!(status.version, 1);
    assert_eq!(status.blockers[0].group, "%TRANSACTIONS%");
    (pair, begun)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_waits_for_an_open_transaction_so_that_no_later_send_overtakes_it() {
    let (Pair { a, b, .. }, begun) = &waiting().await;
    a.commit("G", ("T", 0), 0).await;
    ok(a.call(begun.end(COMMIT)).await);
    b.order_in(OrderPhase::Draining, 2).await;
    ok(b.send_stamped("2", "second").await);
    assert!(b.shown_to("G").await.is_empty());
    assert_eq!(a.shown_to("G").await, ["first"]);
    a.commit("G", ("T", 0), 1).await;
    b.until_shown("G", &["second"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn open_transactions_can_be_given_up_and_then_hold_up_no_later_change() {
    let (Pair { a, b, .. }, begun) = &waiting().await;
    // A round that began while the transaction was young may still close the list once.
    let sent = eventually("the list is open", async || {
        let response = a.send_stamped("1", "retained").await;
        (response.code != response_code::SERVICE_NOT_AVAILABLE).then_some(response)
    });
    ok(sent.await);
    ok(a.change_order(None, Some("%TRANSACTIONS%")).await);
    b.order_in(OrderPhase::Stable, 2).await;
    ok(a.call(begun.end(COMMIT)).await);
    ok(b.change_order(Some("a"), None).await);
    a.order_in(OrderPhase::Stable, 3).await;
}
