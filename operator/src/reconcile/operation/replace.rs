//! `ReplaceReplica`: a member gets an empty disk.
//!
//! **Invariant:** which disk is meant is written into the operation's status before anybody is asked, and a
//! pod is asked only while it has that disk: none is emptied twice, whatever becomes of the pod. The only copy
//! of messages is asked for only if its loss was acknowledged. The plan decides whether it is safe.

use super::restart::is_older;
use super::{Standing, annotate, is_ready};
use crate::build::Kind;
use crate::model::PodSeen;
use crate::observe::lost_node;
use crate::runtime::context::{Context, ReconcileError};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use rmq_operator_api::keys::{
    ANNOTATION_REPLACE, ANNOTATION_TEMPORARY, LABEL_CLUSTER, REPLACE_DISK, REPLACE_ONLY_COPY,
};
use rmq_operator_api::{BrokerGroup, ConditionReason, Operation};
use rmq_types::{Clock as _, SystemClock};
use serde_json::json;

/// One look.
pub(super) async fn work(
    operation: &Operation,
    context: &Context,
) -> Result<Standing, ReconcileError> {
    let namespace = operation.namespace().unwrap_or_default();
    let name = operation.spec.pod.clone().unwrap_or_default();
    let (kind, disk) = (Kind::PersistentVolumeClaim, format!("data-{name}"));
    // Asked anew: what a watch knows of disks may be older than what another knows of pods.
    let claim: Option<PersistentVolumeClaim> = context.read(kind, &namespace, &disk).await?;
    let has = named(&name, claim.as_ref());
    let group = group_of(context, &namespace, &name);
    let meant = operation.status.as_ref().and_then(|s| s.step.clone());
    let Some(meant) = meant else {
        if let Some(why) = obstacle(operation, &name, group.as_ref()) {
            return Ok(Standing::Failed(ConditionReason::InvalidSpec, why));
        }
        let text = format!("pod {name} will get a new volume");
        return Ok(Standing::Replacing { disk: has, text });
    };
    let pod = context.stores.pods.named(&namespace, &name);
    let pod = pod.filter(|pod| pod.labels().get(LABEL_CLUSTER) == Some(&operation.spec.cluster));
    let word = if operation.spec.acknowledge_data_loss {
        REPLACE_ONLY_COPY
    } else {
        REPLACE_DISK
    };
    let mut staying = pod.as_deref().cloned();
    if let Some(pod) = staying.as_mut().filter(|pod| is_on_lost_node(context, pod)) {
        // Its deletion never completes, so waiting for the next pod would be in vain.
        pod.metadata.deletion_timestamp = None;
    }
    let next = next(meant != has, claim.as_ref(), staying.as_ref(), word);
    match (&pod, next) {
        (Some(pod), Next::Ask) => ask(context, &namespace, pod, word).await?,
        (_, Next::TakeBack) => {
            let nothing = (ANNOTATION_REPLACE, None);
            annotate(context, &namespace, (Kind::Pod, &name), nothing).await?;
        }
        _ => {}
    }
    let text = match (&pod, next) {
        (_, Next::Done) => return Ok(Standing::Succeeded(format!("pod {name} has a new volume"))),
        (None, _) => format!("pod {name} is unavailable"),
        (Some(pod), _) if meant != has => match PodSeen::of(pod, &[], SystemClock.now()).stuck {
            Some(stuck) => format!("pod {name} cannot start: {}", stuck.message),
            None => format!("pod {name} is starting with a new volume"),
        },
        (Some(_), _) => match group.as_ref().and_then(held_by) {
            Some(why) => format!("requested a new volume for pod {name}: {why}"),
            None => format!("requested a new volume for pod {name}"),
        },
    };
    Ok(Standing::Replacing { disk: meant, text })
}

pub(super) fn is_copying(operation: &Operation, context: &Context) -> bool {
    let pod = operation.spec.pod.as_deref().unwrap_or_default();
    let group = group_of(context, &operation.namespace().unwrap_or_default(), pod);
    !operation.spec.acknowledge_data_loss
        && group.is_some_and(|it| it.annotations().contains_key(ANNOTATION_TEMPORARY))
}

fn is_on_lost_node(context: &Context, pod: &Pod) -> bool {
    let seen = PodSeen::of(pod, &[], SystemClock.now());
    lost_node::of(&seen, context.stores.nodes.as_ref(), None).is_some()
}

/// Asks this very pod: one that came in its place meanwhile has another disk.
async fn ask(
    context: &Context,
    namespace: &str,
    pod: &Pod,
    word: &str,
) -> Result<(), ReconcileError> {
    let patch = json!({"metadata": {
        "resourceVersion": pod.resource_version(),
        "annotations": {ANNOTATION_REPLACE: word},
    }});
    let (writer, name) = (&context.writer, pod.name_any());
    writer.merge(namespace, Kind::Pod, &name, &patch).await?;
    context.metrics.wrote(&Kind::Pod.to_string());
    Ok(())
}

/// The group of a broker's pod.
fn group_of(context: &Context, namespace: &str, pod: &str) -> Option<BrokerGroup> {
    let (group, _) = pod.rsplit_once('-')?;
    context.stores.groups.parsed(namespace, group)
}

/// Why the operation is not begun, if so.
fn obstacle(operation: &Operation, pod: &str, group: Option<&BrokerGroup>) -> Option<String> {
    let spec = &operation.spec;
    let Some(group) = group.filter(|group| group.spec.cluster == spec.cluster) else {
        return Some(format!("{pod} is not a broker pod of {}", spec.cluster));
    };
    let ordinal = crate::live::workloads::ordinal_of(pod);
    let mut diverged = group.status.iter().flat_map(|status| &status.diverged);
    if diverged.any(|one| Some(*one) == ordinal) && !spec.acknowledge_data_loss {
        return Some(format!(
            "pod {pod} has diverged and holds the only copy of confirmed messages: use a \
                 ForceElect operation to save them, or set acknowledgeDataLoss: true to discard \
                 them"
        ));
    }
    let mut members = group.status.iter().flat_map(|status| &status.members);
    // With controllers, a temporary member takes over from the only one.
    let moves = group.spec.members == 1 && group.status.as_ref().is_some_and(|it| it.epoch > 0);
    let spared = members.any(|member| (moves || member.pod != pod) && member.in_sync);
    (!spared && !spec.acknowledge_data_loss).then(|| {
        format!(
            "no other member of {} has all messages, so pod {pod} may hold the only copy of \
                 some: set acknowledgeDataLoss: true to discard them",
            group.spec.broker_name
        )
    })
}

/// A disk as the operation's status names it.
fn named(pod: &str, claim: Option<&PersistentVolumeClaim>) -> String {
    match claim.and_then(ResourceExt::uid) {
        Some(uid) => format!("replaces the disk of pod {pod} ({uid})"),
        None => format!("replaces the missing disk of pod {pod}"),
    }
}

/// What is to be done with the pod's annotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    Wait,
    Ask,
    /// Its disk is new: nobody shall take that one too.
    TakeBack,
    Done,
}

/// `gone` says that the pod's disk, `claim`, is not the one that was meant; `word` is what it is asked with.
fn next(gone: bool, claim: Option<&PersistentVolumeClaim>, pod: Option<&Pod>, word: &str) -> Next {
    let Some(pod) = pod.filter(|pod| pod.metadata.deletion_timestamp.is_none()) else {
        return Next::Wait;
    };
    let said = pod.annotations().get(ANNOTATION_REPLACE);
    if gone {
        return match claim {
            Some(_) if said.is_some() => Next::TakeBack,
            Some(_) if is_ready(pod) => Next::Done,
            _ => Next::Wait,
        };
    }
    // A pod that came after its disk began to go waits for the next one.
    let goes_since = claim.and_then(|claim| claim.metadata.deletion_timestamp.as_ref());
    let has_it = goes_since.is_none_or(|since| is_older(pod, since.0));
    if has_it && said.is_none_or(|said| said != word) {
        Next::Ask
    } else {
        Next::Wait
    }
}

/// What the pod's group waits for.
fn held_by(group: &BrokerGroup) -> Option<String> {
    let status = group.status.as_ref()?;
    Some(status.transition.as_ref()?.reason.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(asked: bool, ready: &str) -> Pod {
        let annotations = if asked {
            json!({ANNOTATION_REPLACE: "pvc"})
        } else {
            json!({})
        };
        serde_json::from_value(json!({
            "metadata": {"creationTimestamp": "2026-01-01T00:00:10Z", "annotations": annotations},
            "status": {"conditions": [{"type": "Ready", "status": ready}]},
        }))
        .unwrap()
    }

    fn claim(goes_since: Option<&str>) -> PersistentVolumeClaim {
        let metadata = json!({"uid": "c1", "deletionTimestamp": goes_since});
        serde_json::from_value(json!({"metadata": metadata})).unwrap()
    }

    /// What is next for an operation that acknowledges no loss.
    fn plainly(gone: bool, claim: Option<&PersistentVolumeClaim>, pod: Option<&Pod>) -> Next {
        next(gone, claim, pod, REPLACE_DISK)
    }

    #[test]
    fn a_pod_is_asked_while_it_has_the_disk_that_is_meant() {
        let (plain, asked) = (pod(false, "True"), pod(true, "True"));
        let stays = claim(None);
        assert_eq!(plainly(false, Some(&stays), Some(&plain)), Next::Ask);
        assert_eq!(plainly(false, Some(&stays), Some(&asked)), Next::Wait);
        assert_eq!(plainly(false, Some(&stays), None), Next::Wait);
        // Asked by hand, it would keep what may be the only copy.
        let again = next(false, Some(&stays), Some(&asked), REPLACE_ONLY_COPY);
        assert_eq!(again, Next::Ask);
        // Its disk is lost altogether.
        assert_eq!(plainly(false, None, Some(&plain)), Next::Ask);
        for (since, does) in [
            ("2026-01-01T00:00:20Z", Next::Ask),
            ("2026-01-01T00:00:05Z", Next::Wait),
        ] {
            let goes = claim(Some(since));
            assert_eq!(plainly(false, Some(&goes), Some(&plain)), does, "{since}");
        }
    }

    #[test]
    fn a_new_disk_is_kept_and_waited_for_until_its_pod_is_ready() {
        let new = claim(None);
        let does = |asked: bool, ready: &str| plainly(true, Some(&new), Some(&pod(asked, ready)));
        assert_eq!(does(false, "False"), Next::Wait);
        assert_eq!(does(false, "True"), Next::Done);
        assert_eq!(does(true, "True"), Next::TakeBack);
        // The old disk is gone and the new one is not there yet.
        assert_eq!(plainly(true, None, Some(&pod(false, "True"))), Next::Wait);
    }
}
