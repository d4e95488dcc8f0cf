//! Finds the pods whose volumes cannot follow them to where the manifest places them.
//!
//! **Invariant:** this is known before a rollout restarts the pod. A volume is read only for a pod that has no node,
//! or whose node an edit has excluded.

use super::Sight;
use super::lost_node::{only_node_of, volume_terms};
use crate::build::labels::Component;
use crate::live::fallback;
use crate::live::objects::ClusterHandle;
use crate::live::scheduling::update_revision;
use crate::model::{PodSeen, Reach, VolumeSeen};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{
    Affinity, Node, NodeSelectorRequirement, NodeSelectorTerm, Pod, PodSpec, Toleration,
};
use kube::ResourceExt as _;
use kube::runtime::reflector::ObjectRef;
use rmq_operator_api::RocketMQClusterSpec;
use rmq_operator_api::keys::{LABEL_GROUP, LABEL_ZONE};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Records the result in `seen`. None if there is nothing to judge.
pub(super) async fn judge(
    handle: ClusterHandle<'_>,
    sight: &Sight,
    pod: &Pod,
    (component, group): (Component, Option<i32>),
    seen: &mut PodSeen,
) -> Option<()> {
    let nodes = handle.context.stores.nodes.as_ref()?;
    let placement = Placement::of(&handle.cluster.spec, component, group)?;
    let (set_name, _) = seen.name.rsplit_once('-')?;
    let set = sight.sets.iter().find(|set| set.name_any() == set_name);
    // Admission may change a pod's rules, so a pod of the present template counts as unedited whatever it has.
    let template = set.and_then(|set| template_of(set, seen));
    let is_edited = !pod
        .spec
        .iter()
        .chain(template)
        .any(|it| placement.is_part_of(it));
    seen.has_old_placement = is_edited;
    if let Some(name) = &seen.node
        && (!is_edited || placement.admits(&*nodes.get(&ObjectRef::new(name))?, &|_| true))
    {
        return None;
    }
    let claim = format!("data-{}", seen.name);
    let claim = sight.claims.iter().find(|it| it.name_any() == claim)?;
    let volume = VolumeSeen::of(claim);
    let is_running = seen.node.is_some();
    let terms = volume_terms(handle.context, volume.volume.as_ref()?).await;
    let nodes = nodes.state();
    if !is_running && let Some(terms) = &terms {
        let usable = nodes.iter().filter(|node| selects(terms, node, &|_| true));
        seen.volume_nodes = usable.map(|node| node.name_any()).collect();
    }
    let mut reach = match terms {
        Some(terms) => placement.reach(&nodes, &terms, only_node_of(&terms, claim).is_some()),
        // A needless copy does less harm than a restart after which the pod finds no node.
        None if is_running => Reach::Never,
        None => Reach::Fits,
    };
    // If no node came, there would be no server to copy from.
    let is_only_copy = match group {
        Some(_) => handle.cluster.spec.brokers.replicas_per_group == 0,
        None => set.and_then(|set| set.spec.as_ref()?.replicas) == Some(1),
    };
    if reach == Reach::NotYet && is_running && is_only_copy {
        reach = Reach::Never;
    }
    seen.place(&volume, reach, sight.now);
    Some(())
}

/// See [`PodSeen::spare_zones`]. None if the nodes are unknown, or if the manifest does not ask for the spread.
pub(super) fn spare_zones(
    handle: ClusterHandle<'_>,
    sight: &Sight,
    seen: &PodSeen,
    group: Option<i32>,
) -> Option<BTreeSet<String>> {
    let spec = &handle.cluster.spec;
    let label = group
        .filter(|_| seen.replace_asked && spec.brokers.placement.spread_zones)?
        .to_string();
    let nodes = handle.context.stores.nodes.as_ref()?.state();
    let placement = Placement::of(spec, Component::Broker, group)?;
    let members = sight
        .pods
        .iter()
        .filter(|pod| pod.labels().get(LABEL_GROUP) == Some(&label));
    let taken: BTreeSet<&str> = members
        .filter_map(|pod| pod.spec.as_ref()?.node_name.as_deref())
        .collect();
    let own = sight.pods.iter().find(|pod| pod.name_any() == seen.name)?;
    let tolerations = own
        .spec
        .as_ref()?
        .tolerations
        .as_deref()
        .unwrap_or_default();
    let spare = nodes.iter().filter(|node| {
        !taken.contains(node.name_any().as_str())
            && placement.admits(node, &|_| true)
            && is_open_to(node, tolerations)
    });
    let zones = spare.filter_map(|node| node.labels().get(LABEL_ZONE).cloned());
    Some(zones.collect())
}

/// Whether no taint keeps a new pod with these tolerations off the node. A cordoned or lost node has one too.
fn is_open_to(node: &Node, tolerations: &[Toleration]) -> bool {
    let taints = node.spec.iter().flat_map(|spec| &spec.taints).flatten();
    let mut binding = taints.filter(|taint| taint.effect != "PreferNoSchedule");
    binding.all(|taint| {
        tolerations.iter().any(|it| {
            let covers = |field: &Option<String>, has: &str| {
                field
                    .as_deref()
                    .is_none_or(|text| text.is_empty() || text == has)
            };
            covers(&it.key, &taint.key)
                && covers(&it.effect, &taint.effect)
                && (it.operator.as_deref() == Some("Exists") || it.value == taint.value)
        })
    })
}

/// The template of the set, if the pod was created from it.
fn template_of<'a>(set: &'a StatefulSet, pod: &PodSeen) -> Option<&'a PodSpec> {
    let current = fallback::recorded(set).map(|it| it.working);
    let is_current =
        pod.revision.is_some() && current.or_else(|| update_revision(set)) == pod.revision;
    set.spec
        .as_ref()?
        .template
        .spec
        .as_ref()
        .filter(|_| is_current)
}

/// Drivers have zone labels of their own.
pub(super) fn is_zone(key: &str) -> bool {
    key.ends_with("/zone")
}

/// The nodes that the manifest allows.
struct Placement<'a> {
    labels: BTreeMap<String, String>,
    terms: &'a [NodeSelectorTerm],
}

impl<'a> Placement<'a> {
    fn of(spec: &'a RocketMQClusterSpec, component: Component, group: Option<i32>) -> Option<Self> {
        let template = match component {
            Component::Broker => spec.brokers.pod_template.as_deref(),
            Component::Controller => spec.controller.as_ref()?.pod_template.as_deref(),
            _ => spec.name_server.pod_template.as_deref(),
        };
        let mut labels = template.map_or_else(BTreeMap::new, |it| it.node_selector.clone());
        if let Some(zone) = group.and_then(|index| spec.brokers.group_override(index)?.zone.clone())
        {
            labels.entry(LABEL_ZONE.to_owned()).or_insert(zone);
        }
        let terms = required(template.and_then(|it| it.affinity.as_ref()));
        Some(Self { labels, terms })
    }

    /// Whether the pod has all of these rules, and perhaps more.
    fn is_part_of(&self, pod: &PodSpec) -> bool {
        let selected = |key: &String| pod.node_selector.as_ref()?.get(key);
        let narrows = |has: &NodeSelectorTerm| {
            self.terms
                .iter()
                .any(|term| rules(term).all(|rule| rules(has).any(|it| it == rule)))
        };
        let has = required(pod.affinity.as_ref());
        self.labels
            .iter()
            .all(|(key, value)| selected(key) == Some(value))
            && (self.terms.is_empty() || (!has.is_empty() && has.iter().all(narrows)))
    }

    fn admits(&self, node: &Node, counts: &dyn Fn(&str) -> bool) -> bool {
        let mut rules = self.labels.iter().filter(|(key, _)| counts(key));
        rules.all(|(key, it)| node.labels().get(key) == Some(it))
            && selects(self.terms, node, counts)
    }

    /// `volume` is the node affinity of the PersistentVolume.
    fn reach(&self, nodes: &[Arc<Node>], volume: &[NodeSelectorTerm], is_local: bool) -> Reach {
        let homes: Vec<_> = nodes
            .iter()
            .filter(|node| selects(volume, node, &|_| true))
            .collect();
        let fits = |node: &Node| self.admits(node, &|_| true);
        if volume.is_empty() || homes.is_empty() || homes.iter().any(|node| fits(node)) {
            Reach::Fits
        } else if is_local || !homes.iter().any(|node| self.admits(node, &is_zone)) {
            Reach::Never
        } else if nodes.iter().any(|node| fits(node)) {
            Reach::NotYet
        } else {
            // The pool has no node anywhere, so another volume would not help.
            Reach::Fits
        }
    }
}

fn rules(term: &NodeSelectorTerm) -> impl Iterator<Item = &NodeSelectorRequirement> {
    term.match_fields
        .iter()
        .chain(&term.match_expressions)
        .flatten()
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
        || terms
            .iter()
            .any(|term| rules(term).all(|it| !counts(&it.key) || holds(it)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn a_tainted_node_is_open_only_to_a_pod_that_tolerates_the_taint() {
        let taint = json!({"key": "pool", "value": "mq", "effect": "NoSchedule"});
        let node: Node = from_value(json!({"spec": {"taints": [taint]}})).unwrap();
        assert!(!is_open_to(&node, &[]));
        for (toleration, is_open) in [
            (json!({"key": "pool", "value": "mq"}), true),
            (json!({"operator": "Exists"}), true),
            (json!({"key": "pool", "value": "web"}), false),
            (json!({"operator": "Exists", "effect": "NoExecute"}), false),
        ] {
            let tolerations = [from_value(toleration.clone()).unwrap()];
            assert_eq!(is_open_to(&node, &tolerations), is_open, "{toleration}");
        }
    }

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
