//! Admission, by example and by property.

use super::*;
use crate::resources::quota::user_quota;
use crate::security::accounts::acl;
use proptest::{collection::vec, option, prelude::*, sample::select};
use rmq_auth::{Acl, Actions, Resource};
use serde::de::DeserializeOwned;
use serde_json::{Value, from_value, json};
use std::collections::BTreeMap;

fn grant() -> TeamGrant {
    let grant = json!({
        "namespaces": ["a"], "prefix": "a-", "maxUsers": 4, "maxQueues": 20, "maxRetention": "7d",
        "quota": {"topics": 3, "consumerGroups": 1, "sendMessagesPerSecond": 100, "readBytesPerSecond": "4Mi"},
    });
    from_value(grant).unwrap()
}

fn object<K: DeserializeOwned>(name: &str, mut spec: Value) -> K {
    spec["cluster"] = json!("shop");
    from_value(json!({"metadata": {"name": name}, "spec": spec})).unwrap()
}

#[track_caller]
fn refused<K: Declared + DeserializeOwned>(name: &str, spec: Value, words: &str) {
    let why = Ledger::default()
        .admit(&grant(), &object::<K>(name, spec))
        .err()
        .unwrap()
        .to_string();
    assert!(why.contains(words), "{why}");
}

#[test]
fn grants_overlap_neither_each_other_nor_the_clusters_own_names() {
    let problems = |prefix: &str, namespace: &str| {
        let teams = json!([{"namespaces": ["a"], "prefix": "a-b-"}, {"namespaces": [namespace], "prefix": prefix}]);
        let cluster = json!({"metadata": {"name": "shop", "namespace": "mq"}, "spec": {"version": "0.3.0", "teams": teams}});
        rmq_operator_api::validate(&from_value(cluster).unwrap()).len()
    };
    for prefix in [
        "a-", "a-b-", "a-b-c-", "", "-", "b", "%DLQ%", "rmq_sys_", "g_a-", "shop-", "broker-",
    ] {
        assert_eq!(problems(prefix, "b"), 1, "{prefix}");
    }
    assert_eq!([problems("b-", "a"), problems("b-", "mq")], [1, 1]);
    assert_eq!([problems("a-c-", "b"), problems("a%", "b")], [0, 0]);
}

#[test]
fn a_team_names_adopts_and_binds_to_nothing_outside_its_prefix() {
    for name in ["b-x", "a", "A-x", "%DLQ%b-x", "%RETRY%b-x", "%LMQ%b-x"] {
        refused::<Topic>(name, json!({}), "prefix a-");
        refused::<Topic>(
            "a-x",
            json!({"topic": name, "managed": "AdoptOnly"}),
            "prefix a-",
        );
        refused::<ConsumerGroup>("a-x", json!({"group": name}), "prefix a-");
        refused::<ConsumerGroup>("a-x", json!({"lite": {"topic": name}}), "prefix a-");
        refused::<User>("a-x", json!({"username": name}), "prefix a-");
    }
}

#[test]
fn a_team_gives_no_right_outside_its_prefix_and_none_that_evades_a_ceiling() {
    let both = |permission: Value, words| {
        refused::<User>("a-x", json!({"permissions": [permission]}), words);
        refused::<AclPolicy>(
            "p",
            json!({"user": "a-x", "permissions": [permission]}),
            words,
        );
    };
    for name in [
        "*",
        "a*",
        "b-x",
        "%*",
        "%DLQ%*",
        "%DLQ%b-x",
        "%RETRY%b-x+a-x",
        "%LMQ%*",
        "%LMQ%$b-x$a-",
    ] {
        both(
            json!({"topics": ["a-x", name], "actions": ["Sub"]}),
            "prefix a-",
        );
        both(json!({"groups": [name], "actions": ["Sub"]}), "prefix a-");
    }
    for action in ["Create", "Update", "Delete", "All"] {
        both(json!({"topics": ["a-*"], "actions": [action]}), action);
    }
    both(
        json!({"cluster": true, "actions": ["Get"]}),
        "cluster rights",
    );
    both(
        json!({"topics": ["%RETRY%a-x"], "actions": ["Sub"], "decision": "Deny"}),
        "no effect",
    );
    let denial = json!([{"topics": ["a-*"], "actions": ["Get"], "decision": "Deny"}]);
    refused::<AclPolicy>(
        "p",
        json!({"user": "shop-console", "permissions": denial}),
        "not in the team",
    );
}

#[test]
fn a_team_makes_no_super_user_and_exceeds_no_ceiling() {
    refused::<User>("a-x", json!({"type": "Super"}), "Super");
    refused::<User>("a-x", json!({"deletionPolicy": "Retain"}), "Retain");
    refused::<User>(
        "a-x",
        json!({"quota": {"readBytesPerSecond": "0"}}),
        "quota",
    );
    refused::<User>(
        "a-x",
        json!({"quota": {"sendMessagesPerSecond": 101}}),
        "from 100 to 101",
    );
    refused::<Topic>("a-x", json!({"readQueues": 21}), "maxQueues");
    refused::<Topic>("a-x", json!({"retention": "169h"}), "maxRetention 7d");
    refused::<ConsumerGroup>("a-x", json!({"deadLetterRetention": "8d"}), "maxRetention");
    refused::<ConsumerGroup>("a-x", json!({"retryQueues": 99}), "retryQueues");
}

#[test]
fn a_place_is_free_only_once_all_brokers_lack_what_held_it() {
    let mut ledger = Ledger::default();
    let fits = |ledger: &mut Ledger, name| {
        ledger
            .admit(&grant(), &object::<ConsumerGroup>(name, json!({})))
            .is_ok()
    };
    assert!(fits(&mut ledger, "a-1"));
    // The first reading overtakes the creation, and the last misses a broker.
    for (found, is_complete) in [(None, true), (Some("a-1"), true), (None, false)] {
        let found = found.map(|name| (name.to_owned(), usage::of_group()));
        ledger.record(found, is_complete);
        assert!(!fits(&mut ledger, "a-2"));
    }
    ledger.record(vec![("b-1".to_owned(), usage::of_group())], true);
    assert!(fits(&mut ledger, "a-2"));
}

fn permission() -> impl Strategy<Value = Value> {
    let names = || {
        let name =
            prop_oneof![3 => "a-x?\\*?", 2 => "(%|%DLQ%|%RETRY%|%LMQ%){0,2}(a|a-|a-x|b-|b-x)?\\*?"];
        vec(name, 0..2)
    };
    let action = select(vec![
        "Pub", "Sub", "Pub", "Sub", "Get", "List", "Create", "Update", "Delete", "All",
    ]);
    (names(), names(), action, 0..8_u8).prop_map(|(topics, groups, action, odd)| {
        let decision = if odd == 1 { "Deny" } else { "Allow" };
        json!({"topics": topics, "groups": groups, "actions": [action], "cluster": odd == 0, "decision": decision})
    })
}

proptest! {
    /// The brokers' own code judges the resulting ACL.
    #[test]
    fn no_admitted_object_yields_a_right_outside_its_grant(permissions in vec(permission(), 1..12)) {
        let own = json!({"topics": ["a-own"], "actions": ["Pub"]});
        let grant = grant();
        let mut ledger = Ledger::default();
        let mut users = Vec::new();
        let mut policies = Vec::new();
        for it in permissions.iter().chain([&own]) {
            users.extend(ledger.admit(&grant, &object::<User>("a-x", json!({"permissions": [it]}))));
            for user in ["a-x", "b-x"] {
                let spec = json!({"user": user, "permissions": [it]});
                policies.extend(ledger.admit(&grant, &object::<AclPolicy>("p", spec)));
            }
        }
        for user in ["a-x", "b-x"] {
            let rights = Acl::new(&acl(user, &users, &policies).unwrap()).unwrap();
            let allows = |what: Resource<'_>, action| rights.allows(what, action, [127, 0, 0, 1].into());
            prop_assert!(allows(Resource::topic("a-own"), Actions::PUB));
            let changes = [Actions::CREATE, Actions::UPDATE, Actions::DELETE];
            for action in changes.into_iter().chain([Actions::PUB, Actions::SUB, Actions::GET, Actions::LIST]) {
                prop_assert!(!allows(Resource::Cluster("shop"), action));
                let own = changes.contains(&action).then_some("a-x");
                for name in ["a", "ab", "b-", "b-x", "b-x+a-x", "%a-x"].into_iter().chain(own) {
                    prop_assert!(!allows(Resource::Group(name), action));
                    for mark in ["", "%DLQ%", "%RETRY%", "%LMQ%"] {
                        let topic = [mark, name].concat();
                        prop_assert!(!allows(Resource::topic(&topic), action), "{}", topic);
                    }
                }
            }
        }
    }

    #[test]
    fn no_series_of_users_multiplies_a_teams_share(
        steps in vec((0..6_u8, option::of(1..120_i32), any::<bool>()), 1..30),
    ) {
        let mut ledger = Ledger::default();
        let mut broker = BTreeMap::new();
        for (number, rate, is_read) in steps {
            let spec = json!({"quota": {"sendMessagesPerSecond": rate, "topics": 9}});
            if let Ok(user) = ledger.admit(&grant(), &object::<User>(&format!("a-{number}"), spec)) {
                let quota = user_quota(user.spec.quota.as_ref().unwrap());
                prop_assert_eq!((quota.topics, quota.consumer_groups), (Some(0), Some(0)));
                prop_assert_eq!(quota.read_bytes_per_second, Some(1 << 20));
                broker.insert(user.username().to_owned(), quota);
            }
            if is_read {
                ledger.record(broker.iter().map(|(name, it)| (name.clone(), usage::of_user(*it))), true);
            }
            let rate: u64 = broker.values().map(|it| it.send_messages_per_second.unwrap()).sum();
            prop_assert!(rate <= 100 && broker.len() <= 4);
        }
    }
}
