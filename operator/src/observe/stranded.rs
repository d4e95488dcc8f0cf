//! Finds the pods whose volumes cannot follow them to where the manifest places them.
//!
//! **Invariant:** this is known before a rollout restarts the pod. A volume is read only for a pod that has no node,
//! or whose node an edit has excluded.

use super::lost_node::{only_node_of, volume_terms};
use crate::build::labels::Component;
use crate::live::objects::ClusterHandle;
use k8s_openapi::api::core::v1::{Affinity, Node, NodeSelectorRequirement, NodeSelectorTerm, Pod};
use kube::ResourceExt as _;
use kube::runtime::reflector::ObjectRef;
use rmq_operator_api::keys::LABEL_ZONE;

/// None if there is nothing to judge.
pub(super) async fn judge(
    handle: ClusterHandle<'_>,
    pod: &Pod,
    (component, group): (Component, Option<i32>),
) -> Option<bool> {
    let spec = &handle.cluster.spec;
    let stores = &handle.context.stores;
    let template = match component {
        Component::Broker => spec.brokers.pod_template.as_deref(),
        Component::Controller => spec.controller.as_ref()?.pod_template.as_deref(),
        _ => spec.name_server.pod_template.as_deref(),
    };
    let mut labels = template.map_or_else(Default::default, |it| it.node_selector.clone());
    if let Some(zone) = group.and_then(|index| spec.brokers.group_override(index)?.zone.clone()) {
        labels.entry(LABEL_ZONE.to_owned()).or_insert(zone);
    }
    let terms = required(template.and_then(|it| it.affinity.as_ref()));
    let admits = |node: &Node, counts: &dyn Fn(&str) -> bool| {
        let mut rules = labels.iter().filter(|(key, _)| counts(key));
        rules.all(|(key, it)| node.labels().get(key) == Some(it)) && selects(terms, node, counts)
    };
    let (nodes, has) = (stores.nodes.as_ref()?, pod.spec.as_ref()?);
    let is_edited = has.node_selector.clone().unwrap_or_default() != labels
        || required(has.affinity.as_ref()) != terms;
    if let Some(name) = &has.node_name
        && (!is_edited || admits(&*nodes.get(&ObjectRef::new(name))?, &|_| true))
    {
        return None;
    }
    let claim = format!("data-{}", pod.name_any());
    let claim = stores.claims.named(handle.namespace(), &claim)?;
    let volume = claim.spec.as_ref()?.volume_name.as_ref()?;
    let Some(reach) = volume_terms(handle.context, volume).await else {
        // A needless copy does less harm than a restart after which the pod finds no node.
        return Some(has.node_name.is_some());
    };
    // An autoscaler may yet add a node of the new pool in the zone of a network volume.
    let is_local = only_node_of(&reach, &claim).is_some();
    let counts = |key: &str| is_local || key.ends_with("/zone");
    let mut homes = nodes.state();
    homes.retain(|node| !reach.is_empty() && selects(&reach, node, &|_| true));
    Some(!homes.is_empty() && !homes.iter().any(|node| admits(node, &counts)))
}

fn required(affinity: Option<&Affinity>) -> &[NodeSelectorTerm] {
    let of_nodes = affinity.and_then(|it| it.node_affinity.as_ref());
    let selector = of_nodes.and_then(|it| {
        it.required_during_scheduling_ignored_during_execution
            .as_ref()
    });
    selector.map_or(&[], |it| &it.node_selector_terms)
}

/// The scheduler's rule, for the keys that count.
fn selects(terms: &[NodeSelectorTerm], node: &Node, counts: &dyn Fn(&str) -> bool) -> bool {
    let holds = |rule: &NodeSelectorRequirement| {
        let name = (rule.key == "metadata.name").then_some(node.metadata.name.as_ref());
        let value = name.unwrap_or_else(|| node.labels().get(&rule.key));
        let values = rule.values.as_deref().unwrap_or_default();
        let number = |text: Option<&String>| text?.parse::<i64>().ok();
        let numbers = number(value).zip(number(values.first()));
        match rule.operator.as_str() {
            "In" => value.is_some_and(|it| values.contains(it)),
            "NotIn" => !value.is_some_and(|it| values.contains(it)),
            "Exists" => value.is_some(),
            "DoesNotExist" => value.is_none(),
            "Gt" => numbers.is_some_and(|(has, bound)| has > bound),
            _ => numbers.is_some_and(|(has, bound)| has < bound),
        }
    };
    terms.is_empty()
        || terms.iter().any(|term| {
            let rules = term.match_fields.iter().chain(&term.match_expressions);
            rules.flatten().all(|it| !counts(&it.key) || holds(it))
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn a_node_is_selected_as_the_scheduler_would_by_the_keys_that_count() {
        let node = json!({"metadata": {"name": "n1", "labels": {"cores": "8"}}});
        let node: Node = from_value(node).unwrap();
        for (key, operator, value, holds) in [
            ("cores", "In", "8", true),
            ("pool", "In", "8", false),
            ("cores", "NotIn", "8", false),
            ("pool", "NotIn", "8", true),
            ("pool", "Exists", "", false),
            ("pool", "DoesNotExist", "", true),
            ("cores", "Gt", "10", false),
            ("cores", "Lt", "10", true),
            ("metadata.name", "In", "n1", true),
        ] {
            let rule = json!({"key": key, "operator": operator, "values": [value]});
            let terms = [from_value(json!({"matchExpressions": [rule]})).unwrap()];
            assert_eq!(selects(&terms, &node, &|_| true), holds, "{rule}");
            assert!(selects(&terms, &node, &|_| false));
        }
    }
}
