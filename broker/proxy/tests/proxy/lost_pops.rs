//! Ordered pops whose response does not reach the proxy.

use crate::common::{Stage, call, receive, received, record};
use rmq_protocol::body::SubscriptionGroupConfig;
use rmq_protocol::remoting::response_code;

#[tokio::test]
async fn an_ordered_pop_that_failed_is_repeated_under_its_attempt_id_until_it_is_answered() {
    for has_ids in [true, false] {
        let mut stage = Stage::new().await;
        let ordered = SubscriptionGroupConfig {
            consume_message_orderly: true,
            ..SubscriptionGroupConfig::named("g")
        };
        stage
            .fake
            .set(|state| drop(state.groups.insert("g".into(), ordered)));
        for (number, fails) in [true, true, false, false].into_iter().enumerate() {
            stage.fake.set(|state| {
                state.pop_code = fails.then_some(response_code::SYSTEM_ERROR);
                state.waiting.push_back(record(number as i64, "", b"m"));
            });
            let mut request = receive("g", "fifo");
            request.attempt_id = has_ids.then(|| number.to_string());
            let got = received(&mut stage.client, call(request)).await.unwrap();
            assert_eq!(got.messages.is_empty(), fails);
        }
        let attempts = stage.fake.state().attempts.clone();
        assert!(attempts.iter().all(Option::is_some));
        assert_eq!([&attempts[1], &attempts[2]], [&attempts[0]; 2]);
        // The client now has that batch. The same id would deliver it twice at once.
        assert_ne!(attempts[3], attempts[0]);
    }
}
