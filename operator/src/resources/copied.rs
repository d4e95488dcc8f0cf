//! Objects for topics and consumer groups that a migration copies from the old cluster.
//!
//! **Invariant:** what was deleted there after its object was printed is not created again.

use kube::{Resource, ResourceExt as _};
use rmq_operator_api::{ManagedMode, keys::ANNOTATION_COPIED_ON};

/// What is reported of a broker group that lacks it.
pub(crate) const DELETED: &str = "it was deleted after `rocketmq migrate manifests` printed this object; remove the \
                                  object, or set managed: Full to create it again";

/// Whether the state that `broker` has copied wins over the object.
pub fn wins(object: &impl Resource, mode: ManagedMode, broker: &str) -> bool {
    let names = object.annotations().get(ANNOTATION_COPIED_ON);
    mode == ManagedMode::AdoptOnly
        && names.is_some_and(|all| all.split(',').any(|it| it.trim() == broker))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_operator_api::Topic;
    use serde_json::json;

    #[test]
    fn the_copy_wins_on_the_named_groups_until_the_object_is_managed() {
        let mut topic = Topic::new(
            "t",
            serde_json::from_value(json!({"cluster": "c"})).unwrap(),
        );
        assert!(!wins(&topic, ManagedMode::AdoptOnly, "b"));
        topic
            .annotations_mut()
            .insert(ANNOTATION_COPIED_ON.into(), "a,b".into());
        assert!(wins(&topic, ManagedMode::AdoptOnly, "b"));
        assert!(!wins(&topic, ManagedMode::AdoptOnly, "added-later"));
        assert!(!wins(&topic, ManagedMode::Full, "b"));
    }
}
