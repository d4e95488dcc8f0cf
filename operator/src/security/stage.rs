//! The order in which a running cluster turns security on and off.
//!
//! **Invariant:** servers of two consecutive stages work together. Clients are audited only once servers identify
//! themselves, and denied only once every server passes on who they are.

use rmq_operator_api::{
    AccessControl, LinkStage, RocketMQCluster, RocketMQClusterSpec, SecurityStage,
};
use std::cmp::Ordering;

/// The stage that the cluster's pod templates are built with.
pub(crate) fn current(cluster: &RocketMQCluster) -> SecurityStage {
    let status = cluster
        .status
        .as_ref()
        .and_then(|status| status.security.as_ref());
    status.map(|security| security.stage).unwrap_or_default()
}

/// The final stage. `tls_by_default` applies to a manifest without `spec.security`.
pub fn target(spec: &RocketMQClusterSpec, tls_by_default: bool) -> SecurityStage {
    let security = spec.security.as_ref();
    if !security.map_or(tls_by_default, |security| security.internal_tls) {
        return SecurityStage::default();
    }
    SecurityStage {
        links: LinkStage::Require,
        access_control: security
            .map(|security| security.access_control)
            .unwrap_or_default(),
    }
}

/// The stage of the next rollout.
pub(crate) fn next(current: SecurityStage, target: SecurityStage) -> SecurityStage {
    use AccessControl::{Audit, Enforced};
    use LinkStage::{Accept, Dial, Require};
    let links = toward(
        &[LinkStage::Disabled, Accept, Dial, Require],
        current.links,
        target.links,
    );
    let strictest = match links {
        LinkStage::Disabled | Accept => AccessControl::Disabled,
        Dial => Audit,
        Require => Enforced,
    };
    let access_control = toward(
        &[AccessControl::Disabled, Audit, Enforced],
        current.access_control,
        target.access_control.min(strictest),
    );
    SecurityStage {
        links,
        access_control,
    }
}

/// Whether `next` turns something on.
pub(crate) fn is_stricter(next: SecurityStage, current: SecurityStage) -> bool {
    next.links > current.links || next.access_control > current.access_control
}

/// The stage in the words of the status.
pub(crate) fn describe(stage: SecurityStage) -> String {
    format!(
        "links: {:?}, accessControl: {:?}",
        stage.links, stage.access_control
    )
}

fn toward<T: Copy + Ord>(ascending: &[T], from: T, to: T) -> T {
    let mut levels = ascending.iter().copied();
    let neighbour = match from.cmp(&to) {
        Ordering::Less => levels.find(|level| *level > from),
        Ordering::Greater => levels.rfind(|level| *level < from),
        Ordering::Equal => None,
    };
    neighbour.unwrap_or(from)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stage(links: LinkStage, access_control: AccessControl) -> SecurityStage {
        SecurityStage {
            links,
            access_control,
        }
    }

    #[test]
    fn every_target_is_three_compatible_steps_away_however_often_it_changed_before() {
        let modes = [
            AccessControl::Disabled,
            AccessControl::Audit,
            AccessControl::Enforced,
        ];
        let mut targets = modes.map(|mode| stage(LinkStage::Require, mode)).to_vec();
        targets.push(SecurityStage::default());
        let (mut seen, mut unvisited) = (targets.clone(), targets.clone());
        while let Some(from) = unvisited.pop() {
            for &target in &targets {
                let to = next(from, target);
                assert_eq!(next(next(to, target), target), target);
                assert!((from.links as u8).abs_diff(to.links as u8) <= 1);
                assert!((from.access_control as u8).abs_diff(to.access_control as u8) <= 1);
                if from.access_control.max(to.access_control) == AccessControl::Enforced {
                    assert!(
                        from.links.min(to.links) >= LinkStage::Dial,
                        "{from:?} to {to:?}"
                    );
                }
                if !seen.contains(&to) {
                    seen.push(to);
                    unvisited.push(to);
                }
            }
        }
    }
}
