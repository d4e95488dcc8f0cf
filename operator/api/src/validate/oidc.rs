//! Rules of `console.oidc`.

use super::Findings;
use crate::problem::{Field, Reason};
use crate::{AccessControl, RocketMQClusterSpec, rules};
use std::collections::BTreeSet;
use std::net::IpAddr;

pub(super) fn check(spec: &RocketMQClusterSpec, found: &mut Findings) {
    let Some(oidc) = spec.console.as_ref().and_then(|it| it.oidc.as_ref()) else {
        return;
    };
    let security = spec.security.as_ref();
    if security.is_none_or(|it| it.access_control != AccessControl::Enforced) {
        let says =
            "needs security.accessControl: Enforced, because people get the permissions of users";
        found.rule("console.oidc", says);
    }
    if !is_protected(&oidc.issuer) {
        let says = "must be an https:// URL; http:// is allowed only on a loopback address";
        found.rule("console.oidc.issuer", says);
    }
    let ca = oidc.ca_bundle.as_ref();
    if ca.is_some_and(|ca| ca.secret.is_some() == ca.config_map.is_some()) {
        found.rule("console.oidc.caBundle", rules::ONE_CA_SOURCE);
    }
    if oidc.groups.is_empty() {
        found.add(
            Field::Spec("console.oidc.groups".to_owned()),
            Reason::Missing,
        );
    }
    let mut seen = BTreeSet::new();
    for (index, entry) in oidc.groups.iter().enumerate() {
        if !seen.insert(&entry.group) {
            let at = Field::Spec(format!("console.oidc.groups[{index}].group"));
            let what = entry.group.clone();
            found.add(at, Reason::Twice { what });
        }
    }
}

fn is_protected(issuer: &str) -> bool {
    let Some(rest) = issuer.strip_prefix("http://") else {
        return issuer.starts_with("https://");
    };
    let host = match rest.strip_prefix('[') {
        Some(bracketed) => bracketed.split(']').next(),
        None => rest.split([':', '/']).next(),
    };
    host.is_some_and(|it| it == "localhost" || it.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()))
}
