//! The sizes that the sizing page states for a broker group.

use std::sync::Arc;

use rmq_protocol::body::{SubscriptionGroupConfig, TopicConfig, TopicConfigFile};

use super::TestBroker;
use crate::{
    config::{Int, Settings},
    shared::ledger::{self, Account, Kept},
};

#[test]
fn a_large_group_fits_the_default_limits_in_2_gib_or_in_4_gib_if_one_user_owns_it_all() {
    let topic = TopicConfig {
        read_queue_nums: 8,
        write_queue_nums: 8,
        ..TopicConfig::named("orders-10000")
    };
    let group = SubscriptionGroupConfig::named("billing-10000");
    for (user, memory) in [("", 2 << 30), ("shop", 4 << 30)] {
        let settings = Settings {
            stored_bytes_max: Int::literal(memory / 3),
            session_bytes_max: Int::literal(memory / 6),
            ..Settings::default()
        };
        let account = Arc::new(Account {
            user: user.to_owned(),
            ..Account::default()
        });
        let things = [
            (Kept::Topic, 10_000, ledger::topic_bytes(&topic)),
            (Kept::Group, 10_000, ledger::group_bytes(&group)),
            (Kept::Offset, 30_000, ledger::offset_bytes(8)),
            (Kept::Client, 30_000, 8 * ledger::ENTRY_BYTES),
            (Kept::Read, 80_000, ledger::read_bytes("*".len())),
        ];
        let _held = things.map(|(kind, count, each)| {
            let outcome = account.check(&settings, kind, (count, count * each), 100);
            assert_eq!(outcome.map_err(|it| it.remark), Ok(()));
            account.take(kind, count, count * each)
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_leaves_a_large_table_of_topics_in_the_file_that_java_reads() {
    let mut broker = TestBroker::start().await;
    let shared = broker.shared();
    let topics = (0..4000).map(|number| TopicConfig::named(format!("T{number}")));
    let table = shared.tables.topics();
    table.put(topics.collect(), shared.now()).unwrap();
    broker.stop().await;
    let text = std::fs::read(broker.folder().join("config/topics.json")).unwrap();
    let file = TopicConfigFile::from_json(&text).unwrap();
    assert!(file.topic_config_table.contains_key("T3999"));
}
