//! Converted accounts, judged by the evaluator that brokers use.

use std::net::Ipv4Addr;

use proptest::prelude::*;
use rmq_auth::{Acl, Actions, Resource};

use super::*;

const SECRET: &str = "never-shown";

fn convert(text: &str) -> anyhow::Result<Conversion> {
    let mut conversion = Conversion::new();
    conversion.add_file(text)?;
    Ok(conversion)
}

fn account(fields: &str) -> String {
    format!("accounts:\n- {{accessKey: billing, secretKey: {SECRET}, {fields}}}\n")
}

fn allows(conversion: &Conversion, resource: Resource<'_>, actions: Actions) -> bool {
    let acl = Acl::new(&conversion.accounts["billing"].policies).unwrap();
    acl.allows(resource, actions, Ipv4Addr::LOCALHOST.into())
}

fn kinds(conversion: &Conversion) -> Vec<Kind> {
    let kinds = conversion
        .differences
        .iter()
        .map(|difference| difference.kind);
    kinds.filter(|kind| *kind != Kind::Model).collect()
}

#[test]
fn every_pair_of_default_and_named_permission_decides_as_in_acl_1() {
    let words = ["DENY", "PUB", "SUB", "PUB|SUB", "SUB|PUB", "ANY", "pub"];
    for default in words {
        for named in words {
            let text = account(&format!(
                "defaultTopicPerm: {default}, defaultGroupPerm: {default}, topicPerms: [a={named}], groupPerms: [a = {named}]"
            ));
            let converted = convert(&text).unwrap();
            for (name, word) in [("a", named), ("ab", default)] {
                let (publish, subscribe) = (word.contains("PUB"), word.contains("SUB"));
                let decided = [
                    allows(&converted, Resource::Topic(name), Actions::PUB),
                    allows(&converted, Resource::Topic(name), Actions::SUB),
                    allows(&converted, Resource::Group(name), Actions::SUB),
                    // As a route query asks.
                    allows(
                        &converted,
                        Resource::Topic(name),
                        Actions::PUB | Actions::SUB,
                    ),
                    allows(&converted, Resource::Topic(name), Actions::DELETE),
                ];
                assert_eq!(
                    decided,
                    [publish, subscribe, subscribe, publish || subscribe, false],
                    "{name}: {text}"
                );
            }
            assert!(allows(
                &converted,
                Resource::Topic("RMQ_SYS_TRACE_TOPIC"),
                Actions::PUB
            ));
        }
    }
}

#[test]
fn a_star_does_not_become_a_wildcard_and_a_retry_topic_names_its_group() {
    let converted = convert(&account("topicPerms: ['*=PUB', 'a*=PUB', '%RETRY%g=SUB']")).unwrap();
    assert!(!allows(&converted, Resource::Topic("ab"), Actions::PUB));
    assert!(allows(&converted, Resource::Group("g"), Actions::SUB));
    assert_eq!(kinds(&converted), [Kind::SkippedPermission; 2]);
}

#[test]
fn a_denied_dead_letter_topic_stays_denied() {
    let converted = convert(&account(
        "defaultGroupPerm: SUB, topicPerms: ['%DLQ%g=DENY']",
    ))
    .unwrap();
    let reads = |topic| allows(&converted, Resource::topic(topic), Actions::SUB);
    assert_eq!((reads("%DLQ%g"), reads("%DLQ%h")), (false, true));
}

#[test]
fn whatever_does_not_carry_over_is_reported() {
    for (text, kind) in [
        (
            "globalWhiteRemoteAddresses: [192.0.2.*]".to_owned(),
            Kind::WhiteList,
        ),
        (
            "acounts: []\ndataVersion: [{counter: 1}]".to_owned(),
            Kind::UnknownKey,
        ),
        (account("whiteRemoteAddress: '*'"), Kind::WhiteList),
        (
            account("admin: 'true', topicPerms: [a=DENY]"),
            Kind::RestrictedAdmin,
        ),
        (account("defaultTopicPerm: ALL"), Kind::UnknownPermission),
        (
            account("groupPerms: [g=SUB, g=DENY]"),
            Kind::SkippedPermission,
        ),
        (
            account("") + "- {accessKey: billing, secretKey: other}",
            Kind::SkippedAccount,
        ),
        (account("").replace(SECRET, "01234567"), Kind::NumericKey),
    ] {
        assert_eq!(kinds(&convert(&text).unwrap()), [kind], "{text}");
    }
}

#[test]
fn secrets_keep_their_spelling_and_empty_keys_are_accepted() {
    for secret in ["12345678", "00123456", "1.2345670", "1e234567", "密码密码"] {
        let text = format!(
            "accounts:\n- accessKey: billing\n  secretKey: {secret}\n  admin:\n  groupPerms:\n  topicPerms:\n  -\n"
        );
        let converted = convert(&text).unwrap();
        assert_eq!(
            converted.accounts["billing"].user.password.as_deref(),
            Some(secret)
        );
    }
}

#[test]
fn errors_name_the_place_and_never_the_secret() {
    for (text, expected) in [
        (account("topicPerm: [a=DENY]"), "unknown key"),
        (account("secretKey: again"), "appears twice"),
        (
            account("topicPerms: [a]"),
            "account 1: item 1 of topicPerms",
        ),
        (account("admin: maybe"), "true or false"),
        (
            account("topicPerms: [a=PUB], whiteRemoteAddress: [192.0.2.1]"),
            "whiteRemoteAddress must",
        ),
        (
            format!(
                "accounts:\n- secretKey: {SECRET}\n  whiteRemoteAddress:\n  # admin: x\n  - 192.0.2.1\n"
            ),
            "whiteRemoteAddress must",
        ),
        (account("defaultGroupPerm: [SUB]"), "defaultGroupPerm must"),
        (account("groupPerms: a=SUB"), "groupPerms must"),
        (account("topicPerms: [{a: SUB}]"), "topicPerms must"),
        (
            "globalWhiteRemoteAddresses: 192.0.2.1".to_owned(),
            "globalWhiteRemoteAddresses must",
        ),
        (account("").replace("secretKey: ", "secretKey:"), "line 2"),
        (account("").replace("secretKey: ", "secretKey: *"), "line 2"),
        (account("").replace(SECRET, "caf\u{fffd}"), "UTF-8"),
    ] {
        let error = format!("{:#}", convert(&text).err().unwrap());
        assert!(
            error.contains(expected) && !error.contains(SECRET),
            "{error}"
        );
    }
}

proptest! {
    #[test]
    fn no_item_panics_or_grants_a_topic_that_it_does_not_name(item in "(%RETRY%|%DLQ%)?[a*=:|é ]{0,4}=?(PUB|SUB)?") {
        if let Ok(converted) = convert(&account(&format!("topicPerms: ['{item}']"))) {
            prop_assert!(!allows(&converted, Resource::Topic("ab"), Actions::PUB | Actions::SUB));
        }
    }
}
