//! Every object that is built, compared with a file a person has read. `cargo xtask generate` writes
//! the files again.

use super::*;
use rmq_operator_api::parse_manifest;
use serde_json::Value;
use std::path::PathBuf;

const PLAIN: &str = "
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: shop
spec:
  version: 0.1.0
  brokers:
    groups: 1
    replicasPerGroup: 0
    config:
      fileReservedTime: \"48\"
      maxHashSlotNum: \"1000\"
";

const REPLICAS: &str = "
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: shop
spec:
  version: 0.1.0
  controller:
    failover: {masterLease: 2s}
    storage: {class: fast, size: 2Gi}
    resources:
      limits: {memory: 128Mi}
  brokers:
    groups: 1
    replicasPerGroup: 2
    learnersPerGroup: 1
    replication: {ack: Quorum, minInSync: 2, maxLagTime: 10s}
    config:
      fileReservedTime: \"48\"
  nameServer:
    storage: {size: 1Gi}
  proxy:
    replicas: 3
    autoscaling: {maxReplicas: 8}
    resources:
      limits: {memory: 256Mi}
  monitoring: {podMonitor: true, rules: true, labels: {release: prometheus}}
  listeners:
    - name: outside
      type: NodePort
      port: 30100
  networkPolicy:
    allowFrom: [{cidr: 10.0.0.0/8}]
";

const FULL: &str = "
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: shop
  annotations:
    rocketmq.rs/restart: \"2\"
spec:
  version: 0.1.0
  clusterName: Shop%DC
  image:
    repository: registry.example.com/mq/rocketmq
    pullPolicy: Always
    pullSecrets: [registry]
  nameServer:
    replicas: 1
    port: 19876
    config:
      enableTopicList: \"true\"
    resources:
      limits: {memory: 128Mi}
  brokers:
    groups: 2
    namePrefix: b
    replicasPerGroup: 0
    flush: Sync
    storage: {class: fast, size: 1Ti}
    config:
      regionId: 'a\\b #c=d'
    terminationGracePeriod: 2m
    placement: {antiAffinity: Preferred, spreadZones: false}
    podTemplate:
      labels: {team: shop, rocketmq.rs/cluster: other}
      nodeSelector: {disk: ssd}
      tolerations: [{key: mq, operator: Exists}]
      env: [{name: RUST_LOG, value: debug}, {name: POD_NAME, value: other}]
      initContainers: [{name: first, args: [--version]}]
      sidecars:
        - {name: agent, image: 'agent:1', command: [/agent], env: [{name: A, value: b}], resources: {limits: {memory: 32Mi}}}
      securityContext:
        supplementalGroups: [3000]
        sysctls: [{name: net.ipv4.tcp_keepalive_time, value: '60'}]
        seLinuxLevel: 's0:c1,c2'
      identity: {user: 1000, group: 2000}
      volumes: [{name: ca, mountPath: /ca, secret: ca}]
    groupOverrides:
      - groups: [1]
        zone: east
        resources: {requests: {cpu: '2', memory: 4Gi}, limits: {memory: 8Gi}}
  listeners:
    - name: outside
      type: NodePort
      port: 30100
      annotations: {example.com/a: b}
  dashboard:
    image: registry.example.com/rocketmq-dashboard:2.1.0
    allowFrom: [{namespaces: {team: shop}}]
  proxy: {replicas: 3, tls: {mode: Required, secretRef: {name: gateway-tls}}}
  networkPolicy:
    allowFrom: [{cidr: 10.0.0.0/8}, {namespaces: {team: shop}}]
";

fn manifest(text: &str) -> RocketMQCluster {
    let mut cluster = parse_manifest(text).unwrap();
    assert_eq!(rmq_operator_api::validate(&cluster), []);
    cluster.metadata.namespace = Some("mq".to_owned());
    cluster
}

pub(super) fn site() -> Site {
    let class = |(key, class): (&str, KeyClass)| (key.to_owned(), class);
    let broker = [
        ("fileReservedTime", KeyClass::Live),
        ("namesrvAddr", KeyClass::Live),
        ("maxHashSlotNum", KeyClass::Restart),
        ("flushDiskType", KeyClass::Restart),
        ("brokerIP1", KeyClass::Restart),
        ("regionId", KeyClass::Restart),
    ];
    Site {
        image_repository: "rocketmq".to_owned(),
        operator_namespace: "rocketmq-system".to_owned(),
        platform_user_ids: false,
        keys: KeyTable::new(broker.map(class).into(), BTreeMap::new(), BTreeMap::new()),
    }
}

fn owner(kind: &str, name: &str) -> OwnerReference {
    OwnerReference {
        api_version: rmq_operator_api::API_VERSION.to_owned(),
        block_owner_deletion: Some(true),
        controller: Some(true),
        kind: kind.to_owned(),
        name: name.to_owned(),
        uid: "0f0f0f0f-0000-0000-0000-000000000001".to_owned(),
    }
}

fn all(text: &str, facts: &GroupFacts) -> Vec<Object> {
    let (cluster, site) = (manifest(text), site());
    let build = Build {
        cluster: &cluster,
        site: &site,
    };
    let of_cluster = owner("RocketMQCluster", "shop");
    let mut objects = build.shared_objects(&of_cluster, &BTreeMap::new());
    objects.extend(build.name_server_objects(&of_cluster));
    objects.extend(build.controller_objects(&of_cluster));
    for index in 0..cluster.spec.brokers.groups {
        objects.push(build.broker_group(index, false, &of_cluster));
        let owner = owner("BrokerGroup", &build.names().group(index));
        objects.extend(build.group_services(index, build.members(), &owner));
        objects.extend(build.group_workload(index, &owner, facts));
    }
    objects.extend(build.proxy_objects(&of_cluster));
    objects
}

fn facts(addresses: &[(&str, &str)]) -> GroupFacts {
    let text_of = |(pod, ip): &(&str, &str)| ((*pod).to_owned(), (*ip).to_owned());
    GroupFacts {
        addresses: addresses.iter().map(text_of).collect(),
        ..GroupFacts::default()
    }
}

fn compare(name: &str, objects: &[Object]) {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("src/build/golden")
        .join(format!("{name}.yaml"));
    let text: Vec<_> = objects
        .iter()
        .map(|object| serde_saphyr::to_string(&object.value).unwrap())
        .collect();
    let text = text.join("---\n");
    if std::env::var_os("RMQ_GOLDEN").is_some_and(|value| value == "write") {
        std::fs::write(&path, &text).unwrap();
    }
    let golden = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        golden == text,
        "{} differs; `cargo xtask generate` writes it again. Now:\n{text}",
        path.display()
    );
}

#[test]
fn a_plain_cluster_has_the_objects_of_its_golden_file() {
    compare(
        "plain",
        &all(PLAIN, &facts(&[("shop-broker-0-0", "10.96.1.2")])),
    );
}

#[test]
fn every_field_of_a_manifest_has_its_place_in_the_golden_file() {
    compare("full", &all(FULL, &GroupFacts::default()));
}

#[test]
fn a_cluster_with_replicas_controllers_and_gateways_has_the_objects_of_its_golden_file() {
    let mut facts = facts(&[("shop-broker-0-1", "203.0.113.7")]);
    let inside = ("shop-broker-0-0".to_owned(), "10.96.1.2".to_owned());
    facts.replication.extend([inside]);
    compare("replicas", &all(REPLICAS, &facts));
}

#[test]
fn a_group_that_grows_or_shrinks_has_a_file_and_a_pod_for_each_member() {
    for members in [1, 3, 5] {
        let facts = GroupFacts {
            members: Some(members),
            ..GroupFacts::default()
        };
        let objects = all(REPLICAS, &facts);
        let named = |kind| {
            let is_it = move |o: &&Object| o.kind == kind && o.name == "shop-broker-0";
            objects.iter().find(is_it).unwrap()
        };
        let files = named(Kind::ConfigMap).value["data"].as_object().unwrap();
        assert_eq!(files.len(), members as usize + 1);
        assert_eq!(files["expectedMembers"], members.to_string());
        let set = &named(Kind::StatefulSet).value["spec"];
        assert_eq!(set["replicas"], members);
        assert_eq!(set["template"], template_of(REPLICAS, &[]), "pods restart");
    }
}

#[test]
fn what_is_built_twice_is_the_same() {
    let facts = GroupFacts::default();
    assert_eq!(all(FULL, &facts), all(FULL, &facts));
}

#[test]
fn no_two_objects_of_a_cluster_have_one_name() {
    let objects = all(FULL, &GroupFacts::default());
    let mut names: Vec<_> = objects.iter().map(|o| (o.kind, o.name.clone())).collect();
    let count = names.len();
    names.sort();
    names.dedup();
    assert_eq!(names.len(), count);
}

fn template_of(text: &str, addresses: &[(&str, &str)]) -> Value {
    let objects = all(text, &facts(addresses));
    let is_set = |o: &&Object| o.kind == Kind::StatefulSet;
    let broker = objects.iter().rfind(is_set).unwrap();
    broker.value["spec"]["template"].clone()
}

#[test]
fn only_a_key_that_needs_a_restart_changes_the_pods() {
    let plain = template_of(PLAIN, &[]);
    let live = PLAIN.replace("\"48\"", "\"72\"");
    assert_eq!(template_of(&live, &[]), plain);
    let more_name_servers = PLAIN.replace("  brokers:", "  nameServer: {replicas: 5}\n  brokers:");
    assert_eq!(template_of(&more_name_servers, &[]), plain);
    let restart = PLAIN.replace("\"1000\"", "\"2000\"");
    assert_ne!(template_of(&restart, &[]), plain);
    // An address is the pod's own: the pod that has another one says so, see the plan.
    let address = [("shop-broker-0-0", "10.0.0.1")];
    assert_eq!(template_of(PLAIN, &address), plain);
}

#[test]
fn every_broker_starts_without_the_permission_to_write() {
    let objects = all(PLAIN, &GroupFacts::default());
    let is_file = |o: &&Object| o.kind == Kind::ConfigMap && o.name == "shop-broker-0";
    let config = objects.iter().find(is_file).unwrap();
    let file = config.value["data"]["shop-broker-0-0.conf"]
        .as_str()
        .unwrap();
    assert!(file.contains("brokerPermission=5\n"), "{file}");
}

#[test]
fn a_cluster_that_hibernates_keeps_everything_but_its_pods() {
    let asleep = format!("{PLAIN}  operation: {{hibernated: true}}\n");
    let (awake, asleep) = (
        all(PLAIN, &GroupFacts::default()),
        all(&asleep, &GroupFacts::default()),
    );
    assert_eq!(awake.len(), asleep.len());
    for set in asleep.iter().filter(|o| o.kind == Kind::StatefulSet) {
        assert_eq!(set.value["spec"]["replicas"], 0, "{}", set.name);
    }
}

#[test]
fn name_servers_of_somebody_else_are_told_to_brokers_and_none_is_run() {
    let text = PLAIN.replace(
        "  brokers:",
        "  nameServer: {externalRef: ['ns.example.com:9876', '10.1.1.1:9876']}\n  brokers:",
    );
    let objects = all(&text, &GroupFacts::default());
    assert!(
        !objects
            .iter()
            .any(|o| o.name == "shop-namesrv" && o.kind == Kind::StatefulSet)
    );
    let config = objects.iter().find(|o| o.kind == Kind::ConfigMap).unwrap();
    let file = config.value["data"]["shop-broker-0-0.conf"]
        .as_str()
        .unwrap();
    assert!(
        file.contains("namesrvAddr=ns.example.com:9876;10.1.1.1:9876\n"),
        "{file}"
    );
}

/// The first container of the brokers' pods, with this listener.
fn container_with(listener: &str) -> Value {
    let text = format!("{PLAIN}  listeners: [{{name: outside, {listener}}}]\n");
    let objects = all(&text, &GroupFacts::default());
    let is_set = |o: &&Object| o.kind == Kind::StatefulSet && o.name == "shop-broker-0";
    let set = objects.iter().find(is_set).unwrap();
    set.value["spec"]["template"]["spec"]["containers"][0].clone()
}

#[test]
fn a_port_of_the_node_leads_to_the_broker_on_it_and_its_address_is_told() {
    let container = container_with("type: HostPort, port: 20911");
    assert_eq!(container["ports"][0]["hostPort"], 20_911);
    assert_eq!(container["ports"][1].get("hostPort"), None);
    let args = container["args"].as_array().unwrap();
    assert_eq!(args.last().unwrap(), "$(HOST_IP)");
}

#[test]
fn who_reaches_brokers_from_outside_reaches_name_servers_and_gateways() {
    let ports = |listener: &str, name: &str| {
        let listener = format!("listeners: [{{name: outside, {listener}}}]");
        let text = format!("{PLAIN}  proxy: {{replicas: 1}}\n  {listener}\n");
        let objects = all(&text, &GroupFacts::default());
        let mut found = objects.into_iter();
        let found = found.find(|o| o.kind == Kind::Service && o.name == name);
        let spec = found.unwrap().value["spec"].take();
        let ports = spec["ports"].as_array().unwrap().clone();
        let ports = ports.iter().map(|port| port["nodePort"].as_i64());
        (spec["type"].as_str().unwrap().to_owned(), ports.collect())
    };
    let found = |kind: &str, ports: Vec<Option<i64>>| (kind.to_owned(), ports);
    let node = "type: NodePort, port: 30911";
    let (first, second) = (Some(30_910), vec![Some(30_909), Some(30_908)]);
    assert_eq!(ports(node, "shop-namesrv"), found("NodePort", vec![first]));
    assert_eq!(ports(node, "shop-proxy"), found("NodePort", second));
    for (listener, kind) in [
        ("type: Internal", "ClusterIP"),
        ("type: LoadBalancer", "LoadBalancer"),
        ("type: HostPort", "NodePort"),
        ("type: NodePort, port: 30000", "NodePort"),
    ] {
        assert_eq!(ports(listener, "shop-namesrv"), found(kind, vec![None]));
    }
}

#[test]
fn an_address_that_the_network_writes_on_the_pod_is_told_to_clients() {
    let container =
        container_with("advertised: {from: Annotation, annotation: cni.example.com/ip}");
    let env = container["env"].as_array().unwrap();
    let told = env
        .iter()
        .find(|one| one["name"] == "ADVERTISED_ADDRESS")
        .unwrap();
    let field = &told["valueFrom"]["fieldRef"]["fieldPath"];
    assert_eq!(field, "metadata.annotations['cni.example.com/ip']");
    let args = container["args"].as_array().unwrap();
    assert_eq!(args.last().unwrap(), "$(ADVERTISED_ADDRESS)");
}

#[test]
fn a_gateway_within_the_brokers_is_reached_through_its_own_service() {
    let tls = "tls: {mode: Required, secretRef: {name: gateway-tls}}";
    let text = format!("{PLAIN}  proxy: {{mode: Local, {tls}}}\n");
    let objects = all(&text, &GroupFacts::default());
    let named = |name: &str| {
        let of_name = objects.iter().filter(|o| o.name == name);
        of_name.map(|o| (o.kind, &o.value)).collect::<Vec<_>>()
    };
    let [(Kind::Service, service)] = named("shop-proxy")[..] else {
        panic!("{:?}", named("shop-proxy"));
    };
    let selector = &service["spec"]["selector"];
    assert_eq!(selector["app.kubernetes.io/component"], "broker");
    let group = named("shop-broker-0");
    let of_kind = |kind| group.iter().find(|(of, _)| *of == kind).unwrap().1;
    let pod = &of_kind(Kind::StatefulSet)["spec"]["template"]["spec"];
    let container = &pod["containers"][0];
    let ports = container["ports"].as_array().unwrap();
    for port in service["spec"]["ports"].as_array().unwrap() {
        let to = ports.iter().find(|to| to["name"] == port["targetPort"]);
        assert_eq!(to.unwrap()["containerPort"], port["port"]);
    }
    let args = container["args"].to_string();
    assert!(args.contains("\"--enable-proxy\",\"--proxy-config\",\"/etc/rocketmq/proxy.yaml\""));
    let file = of_kind(Kind::ConfigMap)["data"]["proxy.yaml"]
        .as_str()
        .unwrap();
    assert!(
        file.contains("tlsServerMode: ENFORCING\ntlsCertPath: "),
        "{file}"
    );
    let volumes = pod["volumes"].to_string();
    assert!(
        volumes.contains("\"secretName\":\"gateway-tls\""),
        "{volumes}"
    );
    assert_ne!(
        template_of(&text, &[]),
        template_of(&text.replace("Required", "Permissive"), &[])
    );
}

#[test]
fn one_field_turns_traces_on_in_both_modes_and_false_changes_nothing() {
    for (mode, kind, name) in [
        ("Cluster", Kind::Deployment, "shop-proxy"),
        ("Local", Kind::StatefulSet, "shop-broker-0"),
    ] {
        let with = |more: &str| format!("{PLAIN}  proxy: {{mode: {mode}{more}}}\n");
        let pod = |more| built(&with(more), kind, name)["spec"]["template"].clone();
        assert_eq!(pod(", traceOn: false"), pod(""));
        assert!(!pod("").to_string().contains("proxy.yaml"));
        assert!(pod(", traceOn: true").to_string().contains("proxy.yaml"));
        let files = built(&with(", traceOn: true"), Kind::ConfigMap, name);
        let file = files["data"]["proxy.yaml"].as_str().unwrap();
        assert!(file.ends_with("\ntraceOn: true\n"), "{file}");
    }
}

fn built(text: &str, kind: Kind, name: &str) -> Value {
    let mut objects = all(text, &GroupFacts::default()).into_iter();
    objects
        .find(|object| object.kind == kind && object.name == name)
        .unwrap()
        .value
}

#[test]
fn members_stay_apart_whatever_affinity_and_topology_are_asked_for() {
    const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
    let more = format!(
        "  brokers:
    placement: {{topologyKey: rack}}
    podTemplate:
      affinity:
        podAffinity: {{{REQUIRED}: [{{topologyKey: region}}]}}
        podAntiAffinity: {{{REQUIRED}: [{{topologyKey: room}}]}}"
    );
    let text = REPLICAS.replace("  brokers:", &more);
    let set = built(&text, Kind::StatefulSet, "shop-broker-0");
    let affinity = &set["spec"]["template"]["spec"]["affinity"];
    let terms = affinity["podAntiAffinity"][REQUIRED].as_array().unwrap();
    let keys: Vec<_> = terms.iter().map(|term| &term["topologyKey"]).collect();
    assert_eq!(keys, ["rack", "room"]);
    assert_eq!(
        affinity["podAffinity"][REQUIRED][0]["topologyKey"],
        "region"
    );
}

#[test]
fn of_the_namespace_of_the_operator_only_the_pods_of_its_chart_are_let_in() {
    let policy = built(REPLICAS, Kind::NetworkPolicy, "shop-controller");
    let peer = &policy["spec"]["ingress"][0]["from"][1];
    assert!(peer["namespaceSelector"].is_object());
    let name = &peer["podSelector"]["matchLabels"]["app.kubernetes.io/name"];
    let line = format!("app.kubernetes.io/name: {}\n", name.as_str().unwrap());
    assert!(include_str!("../../../charts/operator/templates/_helpers.tpl").contains(&line));
}

fn value_of<'a>(objects: &'a [Object], kind: Kind, name: &str) -> &'a Value {
    let found = objects.iter().find(|it| it.kind == kind && it.name == name);
    &found.unwrap().value
}

#[test]
fn an_additional_listener_has_its_own_services_and_leaves_brokers_alone() {
    let before = all(PLAIN, &GroupFacts::default());
    let text = format!(
        "{PLAIN}  proxy: {{}}\n  listeners: [{{name: in}}, {{name: out, type: NodePort, port: 30100, ipFamily: IPv6}}]"
    );
    let after = all(&text, &GroupFacts::default());
    for object in before.iter().filter(|it| it.name.contains("broker")) {
        assert_eq!(value_of(&after, object.kind, &object.name), &object.value);
    }
    for (name, node_port, target) in [
        ("shop-out-0-0", 30100, "remoting"),
        ("shop-namesrv-out", 30099, "ln-out"),
        ("shop-proxy-out", 30098, "grpc"),
    ] {
        let spec = &value_of(&after, Kind::Service, name)["spec"];
        assert_eq!(spec["ipFamilies"][0], "IPv6");
        assert_eq!(spec["ports"][0]["nodePort"], node_port);
        assert_eq!(spec["ports"][0]["targetPort"], target);
    }
    for (kind, expected) in [
        (Kind::ConfigMap, "19870"),
        (Kind::StatefulSet, "ln-out"),
        (Kind::NetworkPolicy, "19870"),
    ] {
        let text = value_of(&after, kind, "shop-namesrv").to_string();
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn a_grpc_route_leads_to_a_port_that_is_marked_as_plaintext_http2() {
    let text = format!("{PLAIN}  proxy: {{grpcRoute: {{parentRefs: [{{name: edge}}]}}}}");
    let objects = all(&text, &GroupFacts::default());
    let route = &value_of(&objects, Kind::GRPCRoute, "shop-proxy")["spec"];
    assert_eq!(route["parentRefs"], serde_json::json!([{"name": "edge"}]));
    let backend = &route["rules"][0]["backendRefs"][0];
    let service = value_of(&objects, Kind::Service, backend["name"].as_str().unwrap());
    let port = &service["spec"]["ports"][0];
    assert_eq!(port["port"], backend["port"]);
    assert_eq!(port["appProtocol"], "kubernetes.io/h2c");
}

#[test]
fn where_the_platform_assigns_ids_only_an_identity_in_the_manifest_names_any() {
    let site = Site {
        platform_user_ids: true,
        ..site()
    };
    let build = Build {
        cluster: &manifest(FULL),
        site: &site,
    };
    let owner = owner("RocketMQCluster", "shop");
    let others = [
        build.shared_objects(&owner, &BTreeMap::new()),
        build.name_server_objects(&owner),
        build.proxy_objects(&owner),
    ];
    for object in others.concat() {
        for field in ["\"runAsUser\"", "\"runAsGroup\"", "\"fsGroup\""] {
            assert!(!object.value.to_string().contains(field), "{}", object.name);
        }
    }
    let brokers = build.group_workload(0, &owner, &GroupFacts::default());
    let pod = &value_of(&brokers, Kind::StatefulSet, "shop-b-0")["spec"]["template"]["spec"];
    assert_eq!(pod["securityContext"]["runAsUser"], 1000);
}

/// OVN-Kubernetes takes a named port for all ports.
#[test]
fn network_policies_name_their_ports_by_number_and_cover_every_port_of_their_pods() {
    let with_dashboard = format!(
        "{PLAIN}  proxy: {{mode: Local}}\n  dashboard: {{image: d, allowFrom: [{{cidr: 10.0.0.0/8}}]}}"
    );
    for text in [REPLICAS, FULL, &with_dashboard] {
        let objects = all(text, &GroupFacts::default());
        let policies = objects.iter().filter(|it| it.kind == Kind::NetworkPolicy);
        for object in &objects {
            let template = &object.value["spec"]["template"];
            let selecting = policies.clone().filter(|policy| {
                let selector = policy.value["spec"]["podSelector"]["matchLabels"].as_object();
                let mut selector = selector.unwrap().iter();
                selector.all(|(key, value)| template["metadata"]["labels"][key] == *value)
            });
            let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
            let rules = selecting.flat_map(|policy| items(&policy.value["spec"]["ingress"]));
            let ports = rules.flat_map(|rule| items(&rule["ports"]));
            let open: Vec<Value> = ports.map(|port| port["port"].clone()).collect();
            assert!(open.iter().all(Value::is_number), "{open:?}");
            for port in items(&template["spec"]["containers"][0]["ports"]) {
                let is_unused = object.name.ends_with("dashboard") && port["name"] != "http";
                let is_open = open.contains(&port["containerPort"]);
                assert!(
                    is_open || is_unused || open.is_empty(),
                    "{}: {port}",
                    object.name
                );
            }
        }
    }
}

/// NGINX Gateway Fabric rejects a match without a method, and Gateway API 1.1 a rule with over eight matches.
#[test]
fn a_grpc_route_matches_every_method_of_the_protocol_by_name() {
    let text = format!("{PLAIN}  proxy: {{grpcRoute: {{parentRefs: [{{name: edge}}]}}}}");
    let route = built(&text, Kind::GRPCRoute, "shop-proxy");
    let mut routed = Vec::new();
    for rule in route["spec"]["rules"].as_array().unwrap() {
        let matches = rule["matches"].as_array().unwrap();
        assert!(matches.len() <= 8 && rule["backendRefs"].is_array());
        routed.extend(matches.iter().map(|it| it["method"]["method"].as_str()));
    }
    let lines = include_str!("../../../broker/proxy/proto/rocketmq.proto").lines();
    let calls = lines.filter_map(|line| line.trim().strip_prefix("rpc "));
    let methods: Vec<_> = calls.map(|call| call.split('(').next()).collect();
    assert_eq!(routed, methods);
}

#[test]
fn a_certificate_has_a_common_name_that_fits_and_is_one_of_its_names() {
    for (name, namespace) in [
        ("shop".to_owned(), "mq".to_owned()),
        ("n".repeat(40), "s".repeat(63)),
    ] {
        let mut cluster = manifest(PLAIN);
        (cluster.metadata.name, cluster.metadata.namespace) = (Some(name), Some(namespace));
        let build = Build {
            cluster: &cluster,
            site: &site(),
        };
        let issuer = serde_json::from_str(r#"{"name": "vault"}"#).unwrap();
        let spec = &build.certificate(&issuer, &OwnerReference::default()).value["spec"];
        assert!(spec["commonName"].as_str().unwrap().len() <= 64);
        let names = spec["dnsNames"].as_array().unwrap();
        assert!(names.contains(&spec["commonName"]), "{spec}");
    }
}

#[test]
fn the_alerts_on_a_filling_volume_wait_for_the_threshold_of_auto_expand() {
    let storage = "storage: {autoExpand: {thresholdPercent: 83, limit: 500Gi}}";
    let text = format!("{PLAIN}    {storage}\n  monitoring: {{rules: true}}");
    let rules = built(&text, Kind::PrometheusRule, "shop");
    let rules = rules["spec"]["groups"][0]["rules"].as_array().unwrap();
    let waiting = rules
        .iter()
        .filter(|it| it["expr"].as_str().unwrap().contains("> 83"));
    let names: Vec<_> = waiting.map(|it| it["alert"].as_str().unwrap()).collect();
    assert_eq!(names, ["RocketMQDiskNearlyFull", "RocketMQMessagesAtRisk"]);
}
