//! Members that Kubernetes takes away: by an eviction, or with their node.
//!
//! **Invariant:** a member on a lost node is replaced only if the manifest opts in and the node has stayed lost for
//! the time it gives. The guard decides whether the other members hold everything.

use super::{Component, Draft, GroupWanted, Step, WaitKind, volumes};
use crate::observe::GroupSeen;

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
        } else if pod.evicted
            && pod.labels.role.as_deref() == Some("master")
            && wanted.has_heirs(seen)
        {
            let reason = format!("the master {name} was evicted and is handing over");
            draft.wait(component, Some(name.clone()), WaitKind::Eviction, &reason);
        }
    }
}

/// Controllers and NameServers follow the brokers' delay, one of each at a time.
pub(super) fn of_servers(draft: &mut Draft<'_>) {
    let (seen, after) = (draft.observed, draft.desired.replace_lost_after_millis());
    for (component, pods) in [
        (Component::NameServers, &seen.name_servers.pods),
        (Component::Controllers, &seen.controllers.pods),
    ] {
        let lost = pods.iter().find(|pod| pod.is_lost_for(after, draft.now));
        if let Some(pod) = lost.filter(|_| !draft.desired.hibernated) {
            let pod = (pod.name.clone(), pod.uid.clone());
            draft.step(Step::ReplaceServer { component, pod });
        }
    }
}
