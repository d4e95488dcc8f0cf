//! What charts render, each check a sentence.
//!
//! **Invariant:** a check looks at what Kubernetes would be sent, never at a template.

use super::{Charts, alerts, of_kind, only, refusals};
use anyhow::Context as _;
use rmq_types::build::VERSION;
use serde_json::{Value, json};
use std::collections::BTreeSet;

type Check = (&'static str, fn(&Charts) -> anyhow::Result<()>);

/// Every check.
pub(super) const ALL: &[Check] = &[
    ("helm lint finds nothing, warnings included", lint),
    (
        "on OpenShift no pod names a user id, unless userIds is fixed",
        user_ids,
    ),
    (
        "the operator runs twice, without a right on its node, and is asked whether it works",
        operator_pods,
    ),
    (
        "watching its own namespace or some needs no cluster-wide right but to read classes and nodes",
        rights_of_some,
    ),
    (
        "the rights that outlast a namespace are confined, and no Role is skipped without a connection",
        rights_that_outlast,
    ),
    (
        "watching every namespace needs one ClusterRole",
        rights_of_all,
    ),
    (
        "no mode lets the operator list Secrets, run commands in pods or change kinds and rights",
        rights_never_given,
    ),
    (
        "without rbac.security no mode gives any right on Secrets or Users",
        rights_without_security,
    ),
    (
        "two releases in two namespaces share no object of the whole cluster",
        two_releases,
    ),
    (
        "optional parts are there when asked for and gone when not",
        options,
    ),
    (
        "every kind is in its chart and stays when the chart goes",
        kinds,
    ),
    (
        "values reach the RocketMQCluster unchanged, whatever is in them",
        values,
    ),
    (
        "topics and groups get names that Kubernetes takes",
        topic_names,
    ),
    (
        "wrong values are refused with the place and the reason",
        refusals::all,
    ),
    (
        "a certificate for metrics reaches the operator and its PodMonitor",
        metrics_tls,
    ),
    (
        "view can read every kind, and edit gets a role only when asked for",
        built_in_roles,
    ),
    ("notes say what to do next", notes),
    ("every alert has a test in which it fires", alerts::tested),
    (
        "every alert fires at its first event and is quiet otherwise",
        alerts::fire,
    ),
];

fn ensure_eq(found: &Value, wanted: &Value, what: &str) -> anyhow::Result<()> {
    anyhow::ensure!(found == wanted, "{what} is {found}, not {wanted}");
    Ok(())
}

fn lint(charts: &Charts) -> anyhow::Result<()> {
    for chart in ["operator", "operator-crds", "cluster"] {
        let said = charts.helm(&["lint", "--strict", &format!("charts/{chart}")])?;
        anyhow::ensure!(said.ok, "{}{}", said.out, said.err);
    }
    Ok(())
}

fn operator_pods(charts: &Charts) -> anyhow::Result<()> {
    let objects = charts.render("operator", &[])?;
    let deployment = only(&objects, "Deployment")?;
    ensure_eq(&deployment["spec"]["replicas"], &json!(2), "replicas")?;
    let pod = &deployment["spec"]["template"]["spec"];
    let security = &pod["securityContext"];
    ensure_eq(&security["runAsNonRoot"], &json!(true), "runAsNonRoot")?;
    ensure_eq(
        &security["seccompProfile"]["type"],
        &json!("RuntimeDefault"),
        "seccomp",
    )?;
    let container = &pod["containers"][0];
    ensure_eq(
        &container["securityContext"],
        &json!({
            "allowPrivilegeEscalation": false,
            "readOnlyRootFilesystem": true,
            "capabilities": { "drop": ["ALL"] },
        }),
        "securityContext",
    )?;
    for probe in ["startupProbe", "livenessProbe", "readinessProbe"] {
        anyhow::ensure!(container[probe]["httpGet"].is_object(), "no {probe}");
    }
    for amount in ["requests", "limits"] {
        anyhow::ensure!(
            container["resources"][amount]["memory"].is_string(),
            "{amount}"
        );
    }
    let tag = container["image"].as_str().unwrap_or_default();
    anyhow::ensure!(tag.ends_with(&format!(":{VERSION}")), "the image is {tag}");
    // OVN-Kubernetes takes a named port for all ports.
    ensure_eq(
        &only(&objects, "NetworkPolicy")?["spec"]["ingress"][0]["ports"][0]["port"],
        &container["ports"][0]["containerPort"],
        "the NetworkPolicy's port",
    )?;
    // A selector that matches no pod would protect nothing and say nothing.
    let labels = &deployment["spec"]["template"]["metadata"]["labels"];
    for (kind, path) in [
        ("PodDisruptionBudget", "/spec/selector/matchLabels"),
        ("NetworkPolicy", "/spec/podSelector/matchLabels"),
        ("Service", "/spec/selector"),
        ("Deployment", "/spec/selector/matchLabels"),
    ] {
        let selector = only(&objects, kind)?.pointer(path);
        let selector = selector.and_then(Value::as_object).context(kind)?;
        anyhow::ensure!(!selector.is_empty(), "{kind} selects everything");
        for (label, value) in selector {
            ensure_eq(&labels[label], value, &format!("{kind}: {label}"))?;
        }
    }
    Ok(())
}

/// Names of the cluster-wide objects that give rights.
fn cluster_wide(objects: &[Value]) -> BTreeSet<String> {
    let kinds = ["ClusterRole", "ClusterRoleBinding"];
    let found = kinds.iter().flat_map(|kind| of_kind(objects, kind));
    found
        .filter_map(|object| object["metadata"]["name"].as_str())
        .map(str::to_owned)
        .collect()
}

/// Namespaces in which the operator may work.
fn namespaces(objects: &[Value]) -> BTreeSet<&str> {
    of_kind(objects, "RoleBinding")
        .into_iter()
        .filter(|binding| {
            let name = binding["metadata"]["name"].as_str();
            !name.is_some_and(|name| name.ends_with("-lease"))
        })
        .filter_map(|binding| binding["metadata"]["namespace"].as_str())
        .collect()
}

fn arguments(objects: &[Value]) -> anyhow::Result<Vec<String>> {
    let deployment = only(objects, "Deployment")?;
    let words = deployment["spec"]["template"]["spec"]["containers"][0]["args"].as_array();
    let words = words.context("no arguments")?.iter();
    Ok(words.filter_map(Value::as_str).map(str::to_owned).collect())
}

fn rights_of_some(charts: &Charts) -> anyhow::Result<()> {
    let own = charts.render("operator", &[])?;
    anyhow::ensure!(
        namespaces(&own) == BTreeSet::from(["ns"]),
        "{:?}",
        namespaces(&own)
    );
    let some = [
        "--set",
        "watch.mode=namespaces,watch.namespaces={b,a},rbac.releaseNamespaces=false",
    ];
    let some = charts.render("operator", &some)?;
    anyhow::ensure!(
        namespaces(&some) == BTreeSet::from(["a", "b"]),
        "{:?}",
        namespaces(&some)
    );
    for (objects, watched) in [(&own, vec!["ns"]), (&some, vec!["a", "b"])] {
        let wide = cluster_wide(objects);
        anyhow::ensure!(wide.iter().all(|name| name.ends_with("-read")), "{wide:?}");
        let words = arguments(objects)?;
        let word = format!("--watch-namespaces={}", watched.join(","));
        anyhow::ensure!(words.contains(&word), "{words:?} lack {word}");
    }
    let neither = "rbac.readStorageClasses=false,rbac.readNodes=false";
    let none = charts.render("operator", &["--set", neither])?;
    anyhow::ensure!(cluster_wide(&none).is_empty(), "{:?}", cluster_wide(&none));
    Ok(())
}

fn rights_that_outlast(charts: &Charts) -> anyhow::Result<()> {
    let some = "--set=watch.mode=namespaces,watch.namespaces={a}";
    let objects = charts.render("operator", &[some])?;
    let policy = only(&objects, "ValidatingAdmissionPolicy")?;
    let roles = of_kind(&objects, "ClusterRole");
    let role = roles
        .iter()
        .find(|role| role["metadata"]["name"] == policy["metadata"]["name"]);
    ensure_eq(
        &policy["spec"]["matchConstraints"]["resourceRules"][0]["resources"],
        &role.context("no ClusterRole")?["rules"][0]["resources"],
        "what the policy covers",
    )?;
    let rule = &policy["spec"]["validations"][0]["expression"];
    ensure_eq(rule, &json!(r#"request.namespace in ["a"]"#), "the rule")?;
    let with_team = charts.render("operator", &[some, "--is-upgrade", "--set=watch.teams={t}"])?;
    ensure_eq(
        &json!(namespaces(&with_team)),
        &json!(["a", "t"]),
        "where Roles are",
    )?;
    let neither = "--set=rbac.readStorageClasses=false,rbac.readNodes=false";
    let wide = cluster_wide(&charts.render("operator", &[some, neither])?);
    anyhow::ensure!(wide.is_empty(), "{wide:?}");
    Ok(())
}

fn rights_of_all(charts: &Charts) -> anyhow::Result<()> {
    let all = charts.render("operator", &["--set", "watch.mode=all"])?;
    anyhow::ensure!(namespaces(&all).is_empty(), "{:?}", namespaces(&all));
    // The third is for the members of teams, and is bound to nobody.
    anyhow::ensure!(cluster_wide(&all).len() == 3, "{:?}", cluster_wide(&all));
    let words = arguments(&all)?;
    anyhow::ensure!(
        !words
            .iter()
            .any(|word| word.starts_with("--watch-namespaces")),
        "{words:?}"
    );
    Ok(())
}

fn rights_never_given(charts: &Charts) -> anyhow::Result<()> {
    let never = [
        "pods/exec",
        "customresourcedefinitions",
        "roles",
        "rolebindings",
        "clusterroles",
        "*",
    ];
    for mode in ["watch.mode=own", "watch.mode=all"] {
        let objects = charts.render("operator", &["--set", mode])?;
        let roles = [of_kind(&objects, "Role"), of_kind(&objects, "ClusterRole")].concat();
        for rule in roles
            .iter()
            .filter_map(|role| role["rules"].as_array())
            .flatten()
        {
            let resources = rule["resources"].as_array().context("no resources")?;
            anyhow::ensure!(
                !resources.contains(&"secrets".into())
                    || rule["verbs"] == serde_json::json!(["get", "create", "update"]),
                "{mode} gives {rule}"
            );
            for list in ["resources", "verbs", "apiGroups"] {
                for word in rule[list].as_array().context("a rule without words")? {
                    let word = word.as_str().unwrap_or_default();
                    anyhow::ensure!(!never.contains(&word), "{mode} gives {word}: {rule}");
                }
            }
        }
    }
    Ok(())
}

fn rights_without_security(charts: &Charts) -> anyhow::Result<()> {
    for mode in ["watch.mode=own", "watch.mode=all"] {
        let objects =
            charts.render("operator", &["--set", mode, "--set", "rbac.security=false"])?;
        let text = json!(objects).to_string();
        for kind in ["secrets", "users", "aclpolicies", "certificates"] {
            anyhow::ensure!(!text.contains(kind), "{mode} gives a right on {kind}");
        }
    }
    Ok(())
}

fn two_releases(charts: &Charts) -> anyhow::Result<()> {
    let mode = ["--set", "watch.mode=all"];
    let first = charts.render("operator", &mode)?;
    let words = [&mode[..], &["--namespace", "other"]].concat();
    let second = charts.render("operator", &words)?;
    let shared: Vec<_> = cluster_wide(&first)
        .intersection(&cluster_wide(&second))
        .cloned()
        .collect();
    anyhow::ensure!(shared.is_empty(), "both make {shared:?}");
    for object in &second {
        let namespace = &object["metadata"]["namespace"];
        anyhow::ensure!(
            namespace == "other"
                || object["kind"]
                    .as_str()
                    .is_some_and(|k| k.starts_with("Cluster")),
            "{} is in {namespace}",
            object["kind"]
        );
    }
    Ok(())
}

fn options(charts: &Charts) -> anyhow::Result<()> {
    for (set, kind, count) in [
        ("pdb.enabled=false", "PodDisruptionBudget", 0),
        ("networkPolicy.enabled=false", "NetworkPolicy", 0),
        ("monitoring.podMonitor.enabled=true", "PodMonitor", 1),
        ("monitoring.podMonitor.enabled=false", "PodMonitor", 0),
        ("rbac.create=false", "Role", 0),
        ("serviceAccount.create=false", "ServiceAccount", 0),
    ] {
        let objects = charts.render("operator", &["--set", set])?;
        let found = of_kind(&objects, kind).len();
        anyhow::ensure!(found == count, "{set}: {found} of kind {kind}");
    }
    let digest = format!("image.digest=sha256:{}", "0".repeat(64));
    let objects = charts.render("operator", &["--set", &digest])?;
    let pod = &only(&objects, "Deployment")?["spec"]["template"]["spec"];
    let image = pod["containers"][0]["image"].as_str().unwrap_or_default();
    anyhow::ensure!(image.contains("@sha256:"), "{image}");
    Ok(())
}

fn metrics_tls(charts: &Charts) -> anyhow::Result<()> {
    let set = "monitoring.podMonitor.enabled=true,monitoring.tls.secretName=own";
    let objects = charts.render("operator", &["--set", set])?;
    let pod = &only(&objects, "Deployment")?["spec"]["template"]["spec"];
    ensure_eq(
        &pod["volumes"][0]["secret"]["secretName"],
        &json!("own"),
        "the mounted Secret",
    )?;
    let container = &pod["containers"][0];
    let dir = container["volumeMounts"][0]["mountPath"].as_str();
    let flag = format!("--metrics-tls-dir={}", dir.context("no mount")?);
    anyhow::ensure!(container["args"].to_string().contains(&flag), "no {flag}");
    let endpoint = &only(&objects, "PodMonitor")?["spec"]["podMetricsEndpoints"][0];
    ensure_eq(&endpoint["scheme"], &json!("https"), "the scheme")?;
    ensure_eq(
        &endpoint["tlsConfig"]["ca"]["secret"]["name"],
        &json!("own"),
        "the CA's Secret",
    )
}

fn kinds(charts: &Charts) -> anyhow::Result<()> {
    let folder = super::super::tools::workspace().join("crds");
    let files = std::fs::read_dir(folder)?.count();
    let objects = charts.render("operator-crds", &[])?;
    let policies = of_kind(&objects, "ValidatingAdmissionPolicy").len();
    anyhow::ensure!(policies == 2, "{policies} admission policies");
    let kept = charts.render(
        "operator-crds",
        &["--set", "admissionPolicy=false,rbac.aggregateToView=false"],
    )?;
    anyhow::ensure!(kept.len() == files, "{} kinds, {files} files", kept.len());
    for kind in &kept {
        ensure_eq(&kind["kind"], &json!("CustomResourceDefinition"), "kind")?;
        let policy = &kind["metadata"]["annotations"]["helm.sh/resource-policy"];
        ensure_eq(policy, &json!("keep"), "helm.sh/resource-policy")?;
    }
    let all = charts.render(
        "operator-crds",
        &[
            "--set",
            "keep=false,admissionPolicy=false,rbac.aggregateToView=false",
        ],
    )?;
    anyhow::ensure!(all.len() == files, "{} kinds", all.len());
    anyhow::ensure!(
        all.iter()
            .all(|kind| kind["metadata"]["annotations"].is_null())
    );
    Ok(())
}

fn built_in_roles(charts: &Charts) -> anyhow::Result<()> {
    let objects = charts.render("operator-crds", &[])?;
    let role = only(&objects, "ClusterRole")?;
    let labels = json!({ "rbac.authorization.k8s.io/aggregate-to-view": "true" });
    ensure_eq(&role["metadata"]["labels"], &labels, "the labels")?;
    let rule = &role["rules"][0];
    ensure_eq(&rule["verbs"], &json!(["get", "list", "watch"]), "verbs")?;
    let readable = rule["resources"].as_array().context("no resources")?;
    for kind in of_kind(&objects, "CustomResourceDefinition") {
        let plural = &kind["spec"]["names"]["plural"];
        anyhow::ensure!(readable.contains(plural), "view cannot read {plural}");
    }
    let words = [
        "--set",
        "rbac.aggregateToView=false,rbac.aggregateToEdit=true",
    ];
    let objects = charts.render("operator-crds", &words)?;
    let labels = json!({ "rbac.authorization.k8s.io/aggregate-to-edit": "true" });
    ensure_eq(
        &only(&objects, "ClusterRole")?["metadata"]["labels"],
        &labels,
        "the labels",
    )
}

fn values(charts: &Charts) -> anyhow::Result<()> {
    let spec = json!({
        "version": VERSION,
        "nameServer": { "replicas": 2 },
        "brokers": {
            "groups": 2,
            "config": {
                "a": "x=y # no comment",
                "b": "\"quoted\" and 'single'",
                "c": "line one\nline two\n",
                "d": "{{ .Values }} ${HOME} %s",
                "e": "0123",
                "f": "true",
                "g": " leading and trailing ",
                "h": ""
            },
        },
    });
    let objects = charts.render_values("cluster", &json!({ "spec": spec }).to_string())?;
    let cluster = only(&objects, "RocketMQCluster")?;
    ensure_eq(&cluster["spec"], &spec, "spec")?;
    ensure_eq(&cluster["metadata"]["name"], &json!("rel"), "name")
}

fn topic_names(charts: &Charts) -> anyhow::Result<()> {
    let long = "x".repeat(127);
    let names = ["orders", "Orders", "a_b", "a-b", "%SYS%thing", &long];
    let topics: serde_json::Map<_, _> = names
        .iter()
        .map(|name| {
            (
                (*name).to_owned(),
                json!({ "writeQueues": 4, "readQueues": 4 }),
            )
        })
        .collect();
    let values = json!({
        "spec": { "version": VERSION }, "topics": topics, "consumerGroups": { "billing": null },
    });
    let objects = charts.render_values("cluster", &values.to_string())?;
    let topics = of_kind(&objects, "Topic");
    let mut seen = BTreeSet::new();
    for topic in &topics {
        let name = topic["metadata"]["name"].as_str().context("no name")?;
        let plain = name
            .bytes()
            .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-');
        anyhow::ensure!(plain && name.len() <= 253 && !name.ends_with('-'), "{name}");
        anyhow::ensure!(seen.insert(name), "{name} twice");
        ensure_eq(&topic["spec"]["writeQueues"], &json!(4), name)?;
    }
    let of: BTreeSet<_> = topics
        .iter()
        .filter_map(|t| t["spec"]["topic"].as_str())
        .collect();
    anyhow::ensure!(of == BTreeSet::from(names), "{of:?}");
    ensure_eq(
        &only(&objects, "ConsumerGroup")?["spec"],
        &json!({ "cluster": "rel", "group": "billing" }),
        "the group",
    )
}

fn notes(charts: &Charts) -> anyhow::Result<()> {
    let version = charts.helm(&["version", "--short"])?.out;
    anyhow::ensure!(
        !version.starts_with("v3."),
        crate::suite::NotHere("Helm 3 renders notes only with a cluster")
    );
    for (chart, wanted) in [
        (
            "operator",
            ["MISSING", "helm -n ns test rel", "examples/quickstart.yaml"],
        ),
        (
            "operator-crds",
            ["keeps them", "kubectl delete", "charts/operator"],
        ),
        (
            "cluster",
            [
                "--for=condition=Ready rmqc/rel",
                "helm -n ns test rel",
                "describe rmqc rel",
            ],
        ),
    ] {
        let path = format!("charts/{chart}");
        let said = charts.helm(&["install", "rel", &path, "-n", "ns", "--dry-run=client"])?;
        anyhow::ensure!(said.ok, "{chart}: {}", said.err);
        for words in wanted {
            anyhow::ensure!(
                said.out.contains(words),
                "{chart} does not say {words:?}:\n{}",
                said.out
            );
        }
    }
    Ok(())
}

fn user_ids(charts: &Charts) -> anyhow::Result<()> {
    let openshift = "--api-versions=security.openshift.io/v1";
    for (options, fixed) in [
        (&[][..], true),
        (&[openshift], false),
        (&[openshift, "--set=userIds=fixed"], true),
        (&["--set=userIds=platform"], false),
    ] {
        let text = json!(charts.render("operator", options)?).to_string();
        anyhow::ensure!(
            fixed || text.contains(r#""resources":["secrets"],"verbs":["delete"]"#),
            "with {options:?}, OpenShift does not let the operator set a Secret's owner"
        );
        anyhow::ensure!(
            text.contains("65532") == fixed && text.contains("--platform-user-ids") != fixed,
            "wrong user ids with {options:?}"
        );
    }
    Ok(())
}
