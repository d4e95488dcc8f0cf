//! The routes of a topic with a fixed list of queues.

use rmq_protocol::{order::QueueList, shard};

use super::*;

/// `T` on the `present` groups, each of which registers a list of eleven groups if there is a version.
fn table(present: impl Iterator<Item = u32>, version: Option<u64>) -> RouteTable {
    let mut table = RouteTable::default();
    for number in present {
        let queues = (0..11).map(|it| (format!("b-{it}"), 8)).collect();
        let mut registration = broker(&format!("b-{number}"), 0);
        registration.topics[0].list = version.map(|version| {
            Box::new(QueueList {
                fixed_at: 1,
                version,
                queues,
            })
        });
        accepted(&mut table, registration);
    }
    table
}

/// The writable queues of groups with a master, in the route's order.
fn writable(route: &TopicRouteData) -> String {
    let has_master = |name: &str| {
        (route.broker_datas.iter())
            .any(|it| it.broker_name == name && it.broker_addrs.contains_key(&0))
    };
    let open =
        (route.queue_datas.iter()).filter(|it| it.perm & 2 != 0 && has_master(&it.broker_name));
    let open = open.map(|it| format!("{}:{}", it.broker_name, it.write_queue_nums));
    open.collect::<Vec<_>>().join(";")
}

#[test]
fn every_client_keeps_its_mapping_whichever_groups_are_absent_closed_or_new() {
    let plain = route(&table(0..11, None), "T").unwrap();
    for present in [0..11, 3..4, 2..12] {
        let mut table = table(present, Some(1));
        table.wipe_write_perm("b-3");
        let mut fixed = route(&table, "T").unwrap();
        assert_eq!(fixed.order_topic_conf, Some(writable(&plain)));
        for key in (0..1000).map(|it| format!("key-{it}")) {
            assert_eq!(shard::home(&fixed, &key), shard::home(&plain, &key));
        }
        adapt_for_go(&mut fixed);
        assert_eq!(
            (writable(&fixed), fixed.order_topic_conf),
            (writable(&plain), None)
        );
        assert_eq!(route(&table, "U").unwrap().order_topic_conf, None);
    }
}

#[test]
fn the_latest_list_wins_and_a_stored_order_of_the_same_queues_stays() {
    let mut table = table(0..2, Some(1));
    let before = table.answer("T", Flavour::Standard, None);
    let queues = [("b-0".to_owned(), 2), ("b-1".to_owned(), 8)].into();
    let mut registration = Registration {
        version: version(2),
        ..broker("b-1", 0)
    };
    registration.topics[0].list = Some(Box::new(QueueList {
        fixed_at: 1,
        version: 2,
        queues,
    }));
    accepted(&mut table, registration);
    assert_ne!(table.answer("T", Flavour::Standard, None), before);
    for (stored, served) in [
        ("b-1:8;b-0:2", "b-1:8;b-0:2"),
        ("b-1:8;b-0:8", "b-0:2;b-1:8"),
    ] {
        assert_eq!(
            table
                .route("T", Some(stored))
                .unwrap()
                .order_topic_conf
                .unwrap(),
            served
        );
    }
}
