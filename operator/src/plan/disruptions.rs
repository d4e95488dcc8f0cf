//! Members that Kubernetes takes away: by an eviction, by a deletion, or with their node.
//!
//! **Invariant:** a member on a lost node is replaced only if the manifest opts in and the node has stayed lost for
//! the time it gives. The guard decides whether the other members hold everything.

use super::{Draft, volumes};
use crate::model::{Component, GroupSeen, GroupWanted, WaitKind};

pub(super) fn plan(draft: &mut Draft<'_>, index: i32, seen: &GroupSeen, wanted: &GroupWanted) {
    let component = Component::Group(index);
    for pod in &seen.pods {
        let name = &pod.name;
        if let Some(node) = &pod.lost_node {
            let due = pod.is_lost_for(wanted.replace_lost_after_millis, draft.now);
            if due && !pod.replace_asked && !draft.desired.hibernated {
                draft.step(volumes::replace(index, seen, pod));
            }
            let reason = format!(
                "node {} of pod {name} is lost; the cluster's NodesHealthy condition has the next step",
                node.name
            );
            draft.wait(component, Some(name.clone()), WaitKind::NodeLost, &reason);
        } else if (pod.evicted || (pod.stops_in_order() && !draft.desired.hibernated))
            && pod.labels.role.as_deref() == Some("master")
            && wanted.has_heirs(seen)
        {
            let (kind, how) = if pod.evicted {
                (WaitKind::Eviction, "evicted")
            } else {
                (WaitKind::HandOver, "stopped")
            };
            let reason = format!("the master {name} was {how} and is handing over");
            draft.wait(component, Some(name.clone()), kind, &reason);
        }
    }
}
