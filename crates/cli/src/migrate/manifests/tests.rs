//! Manifests of inventories, read back as the operator reads them.

use rmq_operator_api::{ManagedMode, Manifest, PermissionDecision, TopicType, read_manifest};
use rmq_protocol::body::{AclInfo, PolicyEntryInfo, PolicyInfo, UserInfo};

use super::*;
use crate::migrate::fixture::{add_topic, cluster, master, set};

const PLAIN_ACL: &str = "
accounts:
- accessKey: Shop_App
  secretKey: '012345678'
  defaultTopicPerm: SUB
  topicPerms: [orders=PUB, secrets=DENY]
";

fn wishes() -> Wishes {
    Wishes {
        name: "shop".to_owned(),
        ..Wishes::default()
    }
}

/// The manifest, its text and its notes.
fn print(
    inventory: &Inventory,
    wishes: &Wishes,
    plain: Option<Conversion>,
) -> (Manifest, String, String) {
    let draft = draft(inventory, wishes, plain).unwrap();
    let text = text(&draft.objects, Output::Table).unwrap();
    let manifest = read_manifest(text.as_bytes()).unwrap();
    assert!(validate(&manifest.cluster).is_empty());
    (manifest, text, draft.notes.join("\n"))
}

fn refusal(inventory: &Inventory) -> String {
    draft(inventory, &wishes(), None).err().unwrap().to_string()
}

#[test]
fn the_cluster_keeps_its_names_and_the_settings_that_matter_and_its_volumes_fit() {
    let mut inventory = cluster(&["RaftNode00", "broker-a"]);
    for index in 0..2 {
        for line in [
            "deleteWhen=03",
            "maxMessageSize=4194304",
            "slaveTimeout=9",
            "messageDelayLevel=1s 7s",
        ] {
            set(master(&mut inventory, index), line);
        }
    }
    for line in [
        "fileReservedTime=48",
        "flushDiskType=SYNC_FLUSH",
        "transactionCheckMax=x",
    ] {
        set(master(&mut inventory, 1), line);
    }
    inventory.name_servers[0]
        .config
        .insert("orderMessageEnable".into(), "true".into());
    let (manifest, _, notes) = print(&inventory, &wishes(), None);
    let spec = serde_json::to_value(&manifest.cluster.spec).unwrap();
    assert_eq!(spec["clusterName"], "DefaultCluster");
    assert_eq!(spec["migrateFrom"]["nameServers"], json!(["old:9876"]));
    assert_eq!(spec["nameServer"]["config"]["orderMessageEnable"], "true");
    let brokers = &manifest.cluster.spec.brokers;
    assert_eq!(
        [0, 1].map(|it| brokers.broker_name(it)),
        ["RaftNode00", "broker-a"]
    );
    assert_eq!(
        (
            brokers.replicas_per_group,
            brokers.storage.size.bytes() >> 30
        ),
        (1, 204)
    );
    let common = json!({"deleteWhen": "03", "mappedFileSizeCommitLog": "1073741824", "messageDelayLevel": "1s 7s"});
    assert_eq!(spec["brokers"]["config"], common);
    assert_eq!(
        spec["brokers"]["groupOverrides"],
        json!([{"groups": [1], "config": {"fileReservedTime": "48"}}])
    );
    assert_eq!(spec["brokers"]["flush"], "Sync");
    assert!(notes.contains("left out: transactionCheckMax=x"), "{notes}");
}

#[test]
fn a_topic_is_managed_only_if_it_is_not_copied_and_its_object_says_exactly_what_the_brokers_have() {
    let mut inventory = cluster(&["a", "b"]);
    let fifo = add_topic(master(&mut inventory, 1), "Orders_EU");
    fifo.attributes.insert("message.type".into(), "FIFO".into());
    add_topic(master(&mut inventory, 1), "orders").write_queue_nums = 4;
    add_topic(master(&mut inventory, 0), "yes").read_queue_nums = 1;
    let (copied, ..) = print(&inventory, &wishes(), None);
    assert!(
        copied
            .topics
            .iter()
            .all(|it| it.spec.managed == ManagedMode::AdoptOnly)
    );
    let annotations = copied.topics[1].metadata.annotations.as_ref().unwrap();
    assert_eq!(annotations["rocketmq.rs/copied-on"], "a,b");
    let (manifest, text, _) = print(
        &inventory,
        &Wishes {
            drain: true,
            ..wishes()
        },
        None,
    );
    let topics = manifest.topics.iter();
    let topics = topics
        .map(|it| (it.topic_name(), it.spec.managed, &it.spec.groups[..]))
        .collect::<Vec<_>>();
    let expected: [(_, _, &[i32]); 3] = [
        ("Orders_EU", ManagedMode::Full, &[1]),
        ("orders", ManagedMode::AdoptOnly, &[]),
        ("yes", ManagedMode::AdoptOnly, &[0]),
    ];
    assert_eq!(topics, expected);
    assert_eq!(manifest.topics[0].spec.kind, TopicType::Fifo);
    assert!(
        manifest
            .topics
            .iter()
            .all(|it| it.spec.read_queues >= it.spec.write_queues)
    );
    // kubectl would read the bare word as a boolean.
    assert!(!text.contains(": yes"), "{text}");
    assert_eq!(manifest.consumer_groups.len(), 1);
    assert!(manifest.consumer_groups[0].spec.broadcast);
}

#[test]
fn object_names_are_valid_in_kubernetes_and_distinct() {
    let long = "x".repeat(127);
    let names = [
        "a-b",
        "a_b",
        "A-b",
        "a%b",
        "-a-b",
        "%|",
        "",
        &long,
        &long[1..],
    ]
    .map(object_name);
    assert_eq!(names[0], "a-b");
    assert_eq!(
        std::collections::BTreeSet::from_iter(&names).len(),
        names.len()
    );
    for name in names {
        assert!(
            !name.is_empty() && name.len() <= 63 && name.trim_matches('-') == name,
            "{name}"
        );
        assert!(
            name.bytes()
                .all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-')),
            "{name}"
        );
    }
}

#[test]
fn accounts_of_acl_1_become_users_whose_passwords_are_printed_only_on_request() {
    let mut inventory = cluster(&["a"]);
    set(master(&mut inventory, 0), "aclEnable=true");
    assert!(refusal(&inventory).contains("--plain-acl"));
    for show_passwords in [false, true] {
        let mut plain = Conversion::new();
        plain.add_file(PLAIN_ACL).unwrap();
        let wishes = Wishes {
            show_passwords,
            ..wishes()
        };
        let (manifest, text, notes) = print(&inventory, &wishes, Some(plain));
        assert_eq!(text.contains("012345678"), show_passwords);
        assert!(
            !notes.contains("012345678") && notes.contains("shop-old-admin"),
            "{notes}"
        );
        assert!(text.contains("accessControl: Enforced"), "{text}");
        let user = &manifest.users[0];
        assert_eq!(user.username(), "Shop_App");
        let of = |decision| {
            let permissions = user
                .spec
                .permissions
                .iter()
                .filter(move |it| it.decision == decision);
            permissions
                .flat_map(|it| it.topics.clone())
                .collect::<std::collections::BTreeSet<_>>()
        };
        assert_eq!(
            Vec::from_iter(of(PermissionDecision::Deny)),
            ["orders", "secrets"]
        );
        assert_eq!(
            Vec::from_iter(of(PermissionDecision::Allow)),
            ["*", "RMQ_SYS_TRACE_TOPIC", "orders"]
        );
    }
}

#[test]
fn a_default_entry_of_acl_2_never_allows_what_a_custom_one_denied() {
    let mut inventory = cluster(&["a"]);
    set(master(&mut inventory, 0), "authorizationEnabled=true");
    assert!(refusal(&inventory).contains("Super user"));
    let policy = |kind: &str, decision: &str, resources: Vec<String>| PolicyInfo {
        policy_type: Some(kind.to_owned()),
        entries: resources
            .into_iter()
            .map(|resource| PolicyEntryInfo {
                resource,
                actions: vec!["Pub".to_owned()],
                decision: decision.to_owned(),
                source_ips: Vec::new(),
            })
            .collect::<Vec<_>>(),
    };
    let many = (0..5000).map(|number| format!("Topic:t{number}"));
    let acl = AclInfo {
        subject: "User:app".to_owned(),
        policies: vec![
            policy("Custom", "Deny", vec!["Topic:pay*".to_owned()]),
            policy(
                "Default",
                "Allow",
                many.chain(["Topic:payroll".to_owned()]).collect(),
            ),
        ],
    };
    let user = UserInfo {
        username: "app".to_owned(),
        ..UserInfo::default()
    };
    master(&mut inventory, 0).accounts = Some((vec![user], vec![acl]));
    let (manifest, text, notes) = print(&inventory, &wishes(), None);
    assert!(
        !text.contains("payroll") && notes.contains("Topic:payroll"),
        "{notes}"
    );
    let (own, more) = (
        &manifest.users[0].spec.permissions,
        &manifest.acl_policies[0].spec.permissions,
    );
    assert_eq!((own.len(), own[0].decision), (64, PermissionDecision::Deny));
    assert_eq!(
        own.iter()
            .chain(more)
            .map(|it| it.topics.len())
            .sum::<usize>(),
        5001
    );
}

#[test]
fn groups_that_cannot_be_followed_get_no_migrate_from() {
    let mut inventory = cluster(&["broker-0", "broker-1"]);
    set(master(&mut inventory, 0), "enableDLegerCommitLog=true");
    assert!(refusal(&inventory).contains("cannot be followed: broker-0"));
    let (drained, text, _) = print(
        &inventory,
        &Wishes {
            drain: true,
            ..wishes()
        },
        None,
    );
    assert_eq!(drained.cluster.spec.brokers.broker_name(0), "broker2-0");
    assert_eq!(drained.cluster.spec.name_server.external_ref, ["old:9876"]);
    assert!(!text.contains("migrateFrom"));
    set(master(&mut inventory, 1), "enableDLegerCommitLog=true");
    assert!(!print(&inventory, &wishes(), None).1.contains("migrateFrom"));
    let mut numbered = cluster(&["broker-1", "broker-2"]);
    assert!(print(&numbered, &wishes(), None).1.contains("migrateFrom"));
    for index in 0..2 {
        set(master(&mut numbered, index), "enableControllerMode=true");
    }
    assert!(!print(&numbered, &wishes(), None).1.contains("migrateFrom"));
    inventory.groups[1].master = Err("timed out".into());
    assert!(refusal(&inventory).contains("cannot read group broker-1"));
}

#[test]
fn a_groups_retry_schedule_is_carried_over_and_so_is_a_mode_on_which_its_topics_agree() {
    let mut inventory = cluster(&["a"]);
    let billing = master(&mut inventory, 0).groups.get_mut("billing").unwrap();
    billing.group_retry_policy =
        serde_json::from_value(json!({"customizedRetryPolicy": {"next": [500, 60_000]}})).unwrap();
    for (other, mode, note) in [
        ("POP", json!("Pop"), "all their topics"),
        ("PULL", json!(null), "both pull and pop"),
    ] {
        let modes =
            json!({"orders": {"billing": {"mode": "POP"}}, "audit": {"billing": {"mode": other}}});
        master(&mut inventory, 0).modes.message_request_mode_map =
            serde_json::from_value(modes).unwrap();
        let (manifest, _, notes) = print(&inventory, &wishes(), None);
        let spec = json!(manifest.consumer_groups[0].spec);
        assert_eq!(spec["retryDelays"], json!(["500ms", "1m"]));
        assert_eq!(spec["mode"], mode);
        assert!(notes.contains(note), "{notes}");
    }
}
