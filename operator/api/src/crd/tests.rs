//! The committed file, the bounds in the schema, and each CEL rule as an API server runs it.

use super::*;
use crate::{defaults, parse_manifest};
use kube_cel::{CompiledSchema, compile_schema, validate, validate_compiled};
use std::sync::LazyLock;

/// The committed files, in the order of their names.
const COMMITTED: [(&str, &str); 7] = [
    (
        "aclpolicies.yaml",
        include_str!("../../../../crds/aclpolicies.yaml"),
    ),
    (
        "brokergroups.yaml",
        include_str!("../../../../crds/brokergroups.yaml"),
    ),
    (
        "consumergroups.yaml",
        include_str!("../../../../crds/consumergroups.yaml"),
    ),
    (
        "operations.yaml",
        include_str!("../../../../crds/operations.yaml"),
    ),
    (
        "rocketmqclusters.yaml",
        include_str!("../../../../crds/rocketmqclusters.yaml"),
    ),
    ("topics.yaml", include_str!("../../../../crds/topics.yaml")),
    ("users.yaml", include_str!("../../../../crds/users.yaml")),
];

/// Compiling the rules takes much longer than running them.
static RULES: LazyLock<CompiledSchema> = LazyLock::new(|| compile_schema(&schema()));

fn schema() -> Value {
    let version = rocketmq_cluster().spec.versions.remove(0);
    serde_json::to_value(version.schema.and_then(|s| s.open_api_v3_schema)).unwrap()
}

fn cluster(name: &str, spec: &str) -> Value {
    let text = format!(
        "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata:\n  name: {name}\n\
         spec: {{version: 0.1.0, {spec}}}\n"
    );
    serde_json::to_value(parse_manifest(&text).unwrap()).unwrap()
}

fn create(name: &str, spec: &str) -> String {
    outcome(validate_compiled(&RULES, &cluster(name, spec), None))
}

fn update(old: &str, new: &str) -> String {
    let (old, new) = (cluster("a", old), cluster("a", new));
    outcome(validate_compiled(&RULES, &new, Some(&old)))
}

fn outcome<E: std::fmt::Display>(result: Result<(), E>) -> String {
    result.map_or_else(|error| error.to_string(), |()| "ok".to_owned())
}

#[test]
fn the_committed_definitions_are_those_the_types_give() {
    for ((name, text), (committed_name, committed)) in files().unwrap().iter().zip(COMMITTED) {
        assert_eq!(name, committed_name);
        assert!(
            text == committed,
            "crds/{name} is stale: run `cargo xtask generate`"
        );
    }
    let texts: Vec<&str> = COMMITTED.iter().map(|(_, text)| *text).collect();
    assert_eq!(yaml().unwrap(), texts.join("---\n"));
}

#[test]
fn no_definition_is_too_large_to_be_applied_from_a_client() {
    for definition in all() {
        let json = serde_json::to_string(&definition).unwrap();
        // `kubectl apply` keeps the object in an annotation, with these characters escaped to six bytes.
        let bytes = json.len() + 5 * json.matches(['<', '>', '&']).count();
        // Annotations hold 256 KiB in all. The margin is for what Helm, Argo CD and users add.
        assert!(bytes < (256 - 16) << 10, "{bytes} bytes");
    }
}

#[test]
fn the_pod_template_is_described_once() {
    let text = schema().to_string();
    assert_eq!(text.matches("Name of a RuntimeClass.").count(), 1);
    let brokers = &schema()["properties"]["spec"]["properties"]["brokers"];
    assert!(brokers.to_string().contains("Name of a RuntimeClass."));
}

#[test]
fn an_autoscaler_counts_the_groups_that_exist() {
    let version = rocketmq_cluster().spec.versions.remove(0);
    let scale = version.subresources.unwrap().scale.unwrap();
    assert_eq!(scale.status_replicas_path, ".status.groups.existing");
}

#[test]
fn the_production_example_bounds_its_brokers_memory_and_other_manifests_are_warned() {
    let example = include_str!("../../../../examples/production.yaml");
    let example = parse_manifest(example.split("\n---").next().unwrap()).unwrap();
    assert_eq!(example.spec.brokers.memory_warning(), None);
    let limit = "resources: {limits: {memory: 1Gi}}";
    for (brokers, warned) in [
        (String::new(), Some("broker-0")),
        (
            "resources: {requests: {memory: 1Gi}}".to_owned(),
            Some("broker-0"),
        ),
        (
            "resources: {requests: {memory: 256Mi}, limits: {memory: 1Gi}}".to_owned(),
            Some("broker-0"),
        ),
        (
            "resources: {requests: {memory: 1024Mi}, limits: {memory: 1Gi}}".to_owned(),
            None,
        ),
        (limit.to_owned(), None),
        (
            format!("groups: 2, {limit}, groupOverrides: [{{groups: [1], resources: {{}}}}]"),
            Some("broker-1"),
        ),
    ] {
        let typed: RocketMQCluster =
            serde_json::from_value(cluster("a", &format!("brokers: {{{brokers}}}"))).unwrap();
        let warning = typed.spec.brokers.memory_warning();
        assert_eq!(warning.is_some(), warned.is_some(), "{brokers}");
        assert!(
            warning
                .unwrap_or_default()
                .contains(warned.unwrap_or_default())
        );
    }
}

#[test]
fn every_kind_has_short_name_category_status_and_columns() {
    for definition in all() {
        let names = &definition.spec.names;
        // The reference shows the first, and RabbitMQ's operator also has `rmq`.
        assert_ne!(names.short_names.as_ref().unwrap()[0], "rmq");
        assert_eq!(
            names.categories.as_deref(),
            Some(["rocketmq".to_owned()].as_slice())
        );
        let version = definition.spec.versions.first().unwrap();
        let subresources = version.subresources.as_ref().unwrap();
        assert!(subresources.status.is_some(), "{}", names.kind);
        assert_eq!(
            subresources.scale.is_some(),
            names.kind == "RocketMQCluster"
        );
        let columns = version.additional_printer_columns.as_ref().unwrap();
        assert!(columns.iter().any(|column| column.name == "Age"));
    }
}

#[test]
fn bounds_and_defaults_in_the_schema_are_those_of_the_defaults_module() {
    let schema = schema();
    let at = |path: &str, key: &str| {
        let path = format!(
            "/properties/spec/properties/{}/{key}",
            path.replace('.', "/properties/")
        );
        schema
            .pointer(&path)
            .and_then(Value::as_f64)
            .map(|number| number as i32)
    };
    for (path, default, range) in [
        (
            "nameServer.replicas",
            defaults::NAME_SERVER_REPLICAS,
            defaults::NAME_SERVER_REPLICAS_RANGE,
        ),
        (
            "brokers.groups",
            defaults::BROKER_GROUPS,
            defaults::BROKER_GROUPS_RANGE,
        ),
        (
            "brokers.replicasPerGroup",
            defaults::REPLICAS_PER_GROUP,
            defaults::REPLICAS_PER_GROUP_RANGE,
        ),
        (
            "controller.replicas",
            defaults::CONTROLLER_REPLICAS,
            defaults::CONTROLLER_REPLICAS_RANGE,
        ),
        (
            "proxy.replicas",
            defaults::PROXY_REPLICAS,
            defaults::PROXY_REPLICAS_RANGE,
        ),
    ] {
        assert_eq!(at(path, "default"), Some(default), "{path}");
        assert_eq!(at(path, "minimum"), Some(*range.start()), "{path}");
        assert_eq!(at(path, "maximum"), Some(*range.end()), "{path}");
    }
    let max = |path: &str, key: &str| at(path, key).and_then(|n| usize::try_from(n).ok());
    assert_eq!(
        max("brokers.namePrefix", "maxLength"),
        Some(defaults::BROKER_NAME_PREFIX_BYTES_MAX)
    );
    assert_eq!(
        max("brokers.config", "maxProperties"),
        Some(defaults::CONFIG_KEYS_MAX)
    );
}

#[test]
fn the_schema_allows_no_unknown_field_where_the_parser_allows_none() {
    let text = schema().to_string();
    // Values of `config` have no type, but cannot have fields either.
    assert_eq!(
        text.matches("x-kubernetes-preserve-unknown-fields").count(),
        text.matches(r#""maxProperties":0"#).count()
    );
}

#[test]
fn a_long_or_ill_formed_name_is_refused_at_admission() {
    assert_eq!(create(&"a".repeat(40), ""), "ok");
    assert!(create(&"a".repeat(41), "").contains("at most 40 characters"));
    assert!(create("a.b", "").contains("lower-case letters"));
}

#[test]
fn an_even_number_of_controllers_is_refused_at_admission() {
    assert_eq!(create("a", "controller: {replicas: 3}"), "ok");
    assert!(create("a", "controller: {replicas: 2}").contains("must be odd"));
}

#[test]
fn a_detection_that_could_overtake_a_lease_is_refused_at_admission() {
    let failover = |text: &str| create("a", &format!("controller: {{failover: {{{text}}}}}"));
    assert_eq!(failover("masterLease: 2s, detectTimeout: 3s"), "ok");
    assert!(failover("masterLease: 5s").contains("detectTimeout must be at least masterLease"));
    assert!(failover("masterLease: 500ms").contains("from 1s to 60s"));
}

#[test]
fn the_cluster_name_cannot_change_appear_or_go() {
    assert_eq!(update("clusterName: a", "clusterName: a"), "ok");
    for (old, new) in [
        ("clusterName: a", "clusterName: b"),
        ("clusterName: a", ""),
        ("", "clusterName: a"),
    ] {
        assert!(
            update(old, new).contains("clusterName is immutable"),
            "{old} -> {new}"
        );
    }
}

#[test]
fn the_name_prefix_cannot_change() {
    assert!(update("", "brokers: {namePrefix: b}").contains("namePrefix is immutable"));
}

#[test]
fn an_autoscaler_may_ask_for_any_number_of_groups() {
    assert_eq!(update("brokers: {groups: 2}", "brokers: {groups: 9}"), "ok");
    assert_eq!(update("brokers: {groups: 9}", "brokers: {groups: 2}"), "ok");
}

#[test]
fn protections_without_internal_tls_are_refused_at_admission_and_by_validation() {
    for (fields, refused) in [
        ("accessControl: Enforced", false),
        ("internalTls: false", false),
        ("internalTls: false, accessControl: Audit", true),
        ("internalTls: false, tls: {mode: Required}", true),
        ("internalTls: false, tls: {metrics: true}", true),
    ] {
        let spec = format!("security: {{{fields}}}");
        let outcome = create("a", &spec);
        assert_eq!(outcome != "ok", refused, "{fields}: {outcome}");
        let typed = serde_json::from_value(cluster("a", &spec)).unwrap();
        assert_eq!(
            crate::validate(&typed).len(),
            usize::from(refused),
            "{fields}"
        );
    }
}

#[test]
fn every_kind_that_users_apply_is_unready_before_the_operator_sees_it() {
    for definition in all() {
        let version = json!(definition.spec.versions[0]);
        let status = &version["schema"]["openAPIV3Schema"]["properties"]["status"]["default"];
        match definition.spec.names.kind.as_str() {
            "BrokerGroup" => assert!(status.is_null()),
            "Operation" => assert_eq!(status["conditions"][0]["status"], "Unknown"),
            kind => assert_eq!(status["observedGeneration"], -1, "{kind}"),
        }
    }
}

fn projecting(sources: &str, fields: &str) -> String {
    let volume = format!("{{name: v, mountPath: /v, projected: {{sources: [{sources}]}}}}");
    format!("brokers: {{podTemplate: {{volumes: [{volume}], {fields}}}}}")
}

fn problems(spec: &str) -> usize {
    crate::validate(&serde_json::from_value(cluster("a", spec)).unwrap()).len()
}

#[test]
fn a_token_of_another_service_account_needs_host_access() {
    let token = "{serviceAccountToken: {audience: vault, path: token}}";
    for (source, fields, refused) in [
        (token, "", false),
        (token, "serviceAccountName: x", true),
        (token, "serviceAccountName: x, allowHostAccess: true", false),
        ("{secret: {name: s}}", "serviceAccountName: x", false),
    ] {
        let spec = projecting(source, fields);
        let expected = if refused {
            crate::rules::FOREIGN_TOKEN
        } else {
            "ok"
        };
        let outcome = create("a", &spec);
        assert_eq!(outcome != "ok", refused, "{spec}: {outcome}");
        assert!(outcome.contains(expected), "{spec}: {outcome}");
        assert_eq!(problems(&spec), usize::from(refused), "{spec}");
    }
}

#[test]
fn sources_that_no_pod_could_have_are_refused_before_a_pod_is_replaced() {
    for (sources, fields) in [
        ("{secret: {name: s}, configMap: {name: c}}", ""),
        ("{secret: {name: s, items: [{key: k, path: ../k}]}}", ""),
        (
            "{secret: {name: s, items: [{key: a, path: k}, {key: b, path: k}]}}",
            "",
        ),
        ("{secret: {name: s}}", "envFrom: [{prefix: A}]"),
        (
            "{secret: {name: s}}",
            "sidecars: [{name: a, envFrom: [{}]}]",
        ),
    ] {
        assert_eq!(
            problems(&projecting(sources, fields)),
            1,
            "{sources} {fields}"
        );
    }
}

#[test]
fn storage_grows_and_shrinks() {
    let size = |size: &str| format!("brokers: {{storage: {{size: {size}}}}}");
    assert_eq!(update(&size("20Gi"), &size("0.5Ti")), "ok");
    assert_eq!(update(&size("1Gi"), &size("1024Mi")), "ok");
    assert_eq!(update(&size("20Gi"), &size("19Gi")), "ok");
}

#[test]
fn a_listener_that_running_replicas_cannot_roll_to_is_refused() {
    let running = "brokers: {replicasPerGroup: 1}";
    for (old, listener, refused) in [
        (running, "type: Internal", false),
        (running, "type: NodePort, port: 30100", false),
        (running, "type: HostPort", true),
        (running, "advertised: {from: HostIP}", true),
        (running, "type: LoadBalancer, port: 9000", true),
        ("brokers: {replicasPerGroup: 0}", "type: HostPort", false),
        ("operation: {hibernated: true}", "type: HostPort", false),
    ] {
        let new = format!("{old}, listeners: [{{name: a, {listener}}}]");
        let said = update(old, &new);
        assert_eq!(said != update(old, old), refused, "{new}: {said}");
        let typed =
            |spec: &str| -> RocketMQCluster { serde_json::from_value(cluster("a", spec)).unwrap() };
        let found = crate::validate_change(&typed(old), &typed(&new));
        assert_eq!(found.len(), usize::from(refused), "{new}");
    }
}

#[test]
fn a_lite_setting_without_the_type_or_mode_that_it_needs_is_refused() {
    let check = |kind: &str, spec: Value| {
        let mut definition = all().into_iter().find(|it| it.spec.names.kind == kind);
        let version = definition.as_mut().unwrap().spec.versions.remove(0);
        let schema = serde_json::to_value(version.schema.unwrap().open_api_v3_schema).unwrap();
        let object = json!({"metadata": {"name": "a"}, "spec": spec});
        outcome(validate(&schema, &object, None))
    };
    let topic = |kind: &str| {
        let spec = json!({"cluster": "c", "type": kind, "liteTopicExpiry": "1h"});
        let spec: crate::TopicSpec = serde_json::from_value(spec).unwrap();
        check("Topic", json!(spec))
    };
    assert_eq!(topic("Lite"), "ok");
    assert!(topic("Fifo").contains(crate::rules::EXPIRY_NEEDS_LITE));
    let group = |mode: &str| {
        let lite = json!({"topic": "t", "mode": mode, "resetOffsetOnTakeover": true});
        let spec = json!({"cluster": "c", "lite": lite});
        let spec: crate::ConsumerGroupSpec = serde_json::from_value(spec).unwrap();
        check("ConsumerGroup", json!(spec))
    };
    assert_eq!(group("Exclusive"), "ok");
    assert!(group("Shared").contains(crate::rules::TAKEOVER_NEEDS_EXCLUSIVE));
}
