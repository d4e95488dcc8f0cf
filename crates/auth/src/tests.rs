//! Signatures against vectors from OpenSSL, policies against a linear search, passwords and the audit log.

use std::net::{IpAddr, Ipv4Addr};

use proptest::{prelude::*, test_runner::RngSeed};
use ring::rand::SystemRandom;
use rmq_protocol::{
    body::{PolicyEntryInfo, PolicyInfo, UserInfo},
    remoting::{Command, Header, Serializer},
};
use rmq_types::Timestamp;

use super::*;

const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

fn app() -> Credentials {
    Credentials::new("app", "secret")
}

fn signed_request() -> Command {
    let mut command = Command::request(310)
        .with_ext("e", "1")
        .with_ext("b", "T")
        .with_body("body");
    app().sign(&mut command);
    command
}

fn verifies(command: Command) -> bool {
    let Command {
        code,
        flag,
        opaque,
        language,
        version,
        ext,
        body,
        ..
    } = command;
    let header = Header {
        code,
        flag,
        opaque,
        language,
        version,
        remark: None,
        ext,
        serializer: Serializer::Json,
    };
    Signed::remoting(&header, &body).is_ok_and(|signed| app().verifies(&signed))
}

fn policy(policy_type: &str, resource: &str, action: &str, decision: &str) -> PolicyInfo {
    let entry = PolicyEntryInfo {
        resource: resource.into(),
        actions: vec![action.into()],
        decision: decision.into(),
        source_ips: Vec::new(),
    };
    PolicyInfo {
        entries: vec![entry],
        policy_type: Some(policy_type.into()),
    }
}

#[test]
fn a_remoting_signature_covers_the_sorted_values_and_the_body() {
    let good = "NHO+s++FuwdqtS51VbXPJDTbh6U=";
    assert_eq!(signed_request().ext.get(SIGNATURE), Some(good));
    assert!(verifies(signed_request()));
    assert!(!verifies(signed_request().with_body("other")));
    for (name, value) in [
        ("ns", "x"),
        ("b", "U"),
        ("b", ""),
        (ACCESS_KEY, "root"),
        ("_UNIQUE_KEY_QUERY", "true"),
    ] {
        assert!(!verifies(signed_request().with_ext(name, value)), "{name}");
    }
    for bad in [
        "",
        "é",
        &good[1..],
        &good[..24],
        &good.repeat(2),
        &good.to_lowercase(),
    ] {
        assert!(
            !verifies(signed_request().with_ext(SIGNATURE, bad)),
            "{bad}"
        );
    }
}

#[test]
fn the_dialects_of_remoting_clients_are_accepted() {
    assert!(verifies(signed_request().with_ext("b", "T")));
    assert!(verifies(
        signed_request().with_ext("SecurityToken", "token")
    ));
    assert!(verifies(Command {
        version: 399,
        ..signed_request().with_ext("_UNIQUE_KEY_QUERY", "true")
    }));
    let mut changed = signed_request().with_ext("b", "U");
    app().sign(&mut changed);
    assert!(verifies(changed));
}

#[test]
fn the_dialects_of_grpc_clients_are_accepted() {
    let (date, tag) = (
        "20260101T000000Z",
        "f362c6eee72c80ef5f7b762c1b09229c3c8e8747",
    );
    for credential in ["app", "app//Rocketmq", "app/region/service"] {
        for tag in [tag.to_owned(), tag.to_uppercase()] {
            let header = format!(
                "MQv2-HMAC-SHA1 Credential={credential}, SignedHeaders=x-mq-date-time, Signature={tag}"
            );
            assert!(app().verifies(&Signed::grpc(&header, date).unwrap()));
            assert!(!app().verifies(&Signed::grpc(&header, "another date").unwrap()));
        }
    }
    assert_eq!(Signed::grpc("", date).unwrap_err(), Denial::Unsigned);
    assert_eq!(
        Signed::grpc("Bearer x", date).unwrap_err(),
        Denial::Malformed
    );
}

#[test]
fn a_deny_of_sub_hides_messages_but_not_the_route_of_a_publisher() {
    let acl = Acl::new(&[
        policy("Custom", "*", "All", "Allow"),
        policy("Custom", "Topic:T", "Sub", "Deny"),
    ])
    .unwrap();
    assert!(!acl.allows(Resource::Topic("T"), Actions::SUB | Actions::GET, HERE));
    assert!(acl.allows(Resource::Topic("T"), Actions::SUB | Actions::PUB, HERE));
}

#[test]
fn a_source_matches_an_ipv4_client_of_a_dual_stack_port() {
    let mut limited = policy("DEFAULT", "*", "All", "Allow");
    limited.entries[0].source_ips = vec!["10.0.0.0/8".into()];
    let acl = Acl::new(&[limited]).unwrap();
    let allows = |ip: &str| acl.allows(Resource::Group("G"), Actions::SUB, ip.parse().unwrap());
    assert_eq!(
        ["10.1.2.3", "::ffff:10.1.2.3", "11.0.0.1"].map(allows),
        [true, true, false]
    );
    assert!(
        acl.without(Some("Default"), Some("*"))
            .unwrap()
            .policies()
            .is_empty()
    );
}

#[test]
fn a_stored_password_opens_only_with_its_key_and_under_its_name() {
    let keys = Keyring::parse(&format!("\u{feff}# note\r\n{}\r\n", "k".repeat(32))).unwrap();
    let sealer = Sealer {
        keys: &keys,
        random: &SystemRandom::new(),
    };
    let info = UserInfo {
        username: "app".into(),
        password: Some("secret".into()),
        ..UserInfo::default()
    };
    let mut stored = StoredUser::create(&info, sealer).unwrap();
    assert_eq!(stored.updated(&info, sealer).unwrap(), stored);
    let user = stored.open(&Keyring::parse(&"k".repeat(32)).unwrap());
    assert!(user.accepts(&app(), Timestamp::default()));
    assert!(!format!("{info:?}{stored:?}{user:?}").contains("secret"));
    assert!(
        !stored
            .open(&Keyring::parse(&"x".repeat(32)).unwrap())
            .is_readable()
    );
    stored.username = "root".into();
    assert!(!stored.open(&keys).is_readable());
    assert_eq!(Keyring::parse("\nshort"), Err(KeyringError::Short(2)));
}

#[test]
fn a_flood_of_denials_is_counted_but_crowds_out_no_change() {
    let log = AuditLog::default();
    let event = AuditEvent {
        at: Timestamp::default(),
        user: None,
        source: (HERE, 1).into(),
        request: &0,
    };
    for code in [0; 100].into_iter().chain(1..300) {
        log.denied(
            &AuditEvent {
                request: &code,
                ..event
            },
            &Denial::Unsigned,
            true,
        );
    }
    assert_eq!(log.suppressed(), 99 + 100);
    log.changed(&event, "User:app");
    log.denied(
        &AuditEvent {
            at: Timestamp::from_millis(10_000),
            ..event
        },
        &Denial::Unsigned,
        true,
    );
    assert_eq!(
        (log.suppressed(), log.denials().next()),
        (199, Some(("unsigned", 400)))
    );
}

/// How closely a pattern matches a topic, where less is closer.
fn distance(pattern: &str, topic: &str) -> Option<usize> {
    if pattern == "*" {
        return Some(usize::MAX);
    }
    let name = pattern.strip_prefix("Topic:")?;
    match name.strip_suffix('*') {
        Some(prefix) => Some(topic.strip_prefix(prefix)?.len() + 1),
        None => (name == topic).then_some(0),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_index_decides_as_a_linear_search_does(
        entries in prop::collection::vec(
            ("Custom|Default", r"\*|Group:\*|Topic:([ab]{1,2}|[ab]{0,2}\*)", "Pub|Sub|All", "Allow|Deny"), 0..10),
    ) {
        let policies: Vec<_> = entries.iter().map(|one| policy(&one.0, &one.1, &one.2, &one.3)).collect();
        let acl = Acl::new(&Acl::new(&policies).unwrap().policies()).unwrap();
        for topic in ["a", "b", "ab", "aab", "é"] {
            let first = entries.iter().filter(|(_, _, action, _)| action != "Sub").filter_map(
                |(kind, pattern, _, decision)| Some((kind, distance(pattern, topic)?, decision == "Allow"))).min();
            prop_assert_eq!(acl.allows(Resource::Topic(topic), Actions::PUB, HERE), first.is_some_and(|one| one.2));
        }
    }

    #[test]
    fn no_text_breaks_a_parser(text in r"(MQv2-HMAC-SHA1 |Topic:)?(Credential=|Signature=|[0-9a-f]{40}|[,/*\n]|.){0,8}") {
        fuzz::fuzz_auth(text.as_bytes());
    }
}

#[test]
fn a_change_outdates_what_it_follows_although_the_clock_is_behind() {
    let keys = Keyring::parse(&"k".repeat(32)).unwrap();
    let sealer = Sealer {
        keys: &keys,
        random: &SystemRandom::new(),
    };
    let info = UserInfo {
        username: "app".into(),
        password: Some("secret".into()),
        ..UserInfo::default()
    };
    let (ahead, now) = (Timestamp::from_millis(9_000), Timestamp::from_millis(1_000));
    let undated = StoredUser::create(&info, sealer).unwrap();
    let created = undated.clone().revised(None, ahead);
    let deleted = StoredUser::deleted("app", Some(&created), now);
    let again = undated.clone().revised(Some(&deleted), now);
    let history = [undated, created, deleted, again];
    for (at, older) in history.iter().enumerate() {
        for newer in &history[at.max(2)..] {
            assert_eq!((&older.merged(newer), &newer.merged(older)), (newer, newer));
        }
    }
    let spreads = |now| history.each_ref().map(|user| user.revision().spreads(now));
    assert_eq!(spreads(now), [false, true, true, true]);
    assert_eq!(
        spreads(now.plus_millis(400 * 24 * 3_600_000)),
        [false, true, false, true]
    );

    // Creating a user on a new group does not wipe the policies that it has elsewhere.
    let acl = Acl::new(&[policy("Custom", "Topic:T", "Pub", "Allow")]).unwrap();
    assert_eq!(
        history[1]
            .merged(&history[0].with_acl(&acl))
            .acl()
            .policies(),
        acl.policies()
    );

    let proof = sealer.prove("a purpose", b"text").unwrap();
    assert!(keys.verifies("a purpose", b"text", &proof));
    assert!(
        !keys.verifies("a purpose", b"test", &proof) && !keys.verifies("another", b"text", &proof)
    );
}
