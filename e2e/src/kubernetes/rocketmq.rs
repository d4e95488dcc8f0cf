//! A `RocketMQCluster` of a test, and a client beside it.
//!
//! **Invariant:** looks and changes as a user does: manifests, `kubectl get`, and the product's own
//! tools in a pod.

use super::api::path_of;
use super::cluster::KubeCluster;
use super::command::{self, Said};
use super::namespace::Namespace;
use super::pod::{CONTAINER_SECURITY, SECURITY};
use anyhow::Context as _;
use rmq_types::build::VERSION;
use serde_json::Value;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

/// From a manifest to Ready.
pub(super) const READY: Duration = Duration::from_mins(2);
/// From an edit to its end, where pods are started.
pub(super) const CHANGE: Duration = Duration::from_mins(3);
/// The pod of the client.
pub(super) const TOOLBOX: &str = "toolbox";
/// From an object to the nodes' routes and the NameServers' tables.
pub(super) const SPREAD: Duration = Duration::from_secs(10);
/// What `rocketmq admin` waits for one answer by itself.
const ANSWER_SECONDS: u32 = 5;
/// What it says of a request that came too early. One that got no answer is not among them: it may be done.
const EARLY: &[&str] = &[
    // Nodes and DNS hear of a pod later than the operator.
    "cannot connect to",
    // NameServers hear of a topic or a new master later than the operator.
    "not every broker has registered it",
    "has not registered with NameServer",
    "has no master",
    "this broker is a replica",
    // A controller stood still for as long as a lease lasts.
    "the master has no lease",
];
static TOPICS: AtomicU32 = AtomicU32::new(0);

/// A cluster in a namespace of its own.
#[derive(Debug)]
pub(super) struct RocketMq<'a> {
    pub(super) kube: &'a KubeCluster,
    namespace: Namespace<'a>,
    name: String,
}

impl<'a> RocketMq<'a> {
    /// A namespace with a client in it, and no cluster yet.
    pub(super) fn prepare(kube: &'a KubeCluster, name: &str) -> anyhow::Result<Self> {
        let namespace = Namespace::new(kube, name)?;
        let image = kube.image_name();
        // A NameServer that nobody asks, for its image has the tools and no shell.
        kube.write(
            "POST",
            &path_of(namespace.name(), "pod")?,
            &format!(
                r#"
apiVersion: v1
kind: Pod
metadata: {{name: {TOOLBOX}, namespace: {}, labels: {{app: {TOOLBOX}}}}}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  terminationGracePeriodSeconds: 1
  securityContext: {SECURITY}
  containers:
  - name: {TOOLBOX}
    image: {image}
    imagePullPolicy: IfNotPresent
    args: [namesrv, --data, /tmp/namesrv, --http, "127.0.0.1:0"]
    securityContext: {CONTAINER_SECURITY}
    # Without a request it would starve while others are busy.
    resources: {{requests: {{cpu: 50m}}}}
    volumeMounts: [{{name: tmp, mountPath: /tmp}}]
  volumes: [{{name: tmp, emptyDir: {{}}}}]
"#,
                namespace.name()
            ),
        )?;
        Ok(Self {
            kube,
            namespace,
            name: name.to_owned(),
        })
    }

    /// Applies a manifest with this spec, in YAML or JSON of one line. It has the tested version unless it begins
    /// with another.
    pub(super) fn apply(&self, spec: &str) -> anyhow::Result<()> {
        let spec = with_version(spec, VERSION);
        self.kube.apply(&format!(
            "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata:\n  name: {}\n  \
             namespace: {}\nspec: {spec}\n",
            self.name,
            self.namespace()
        ))
    }

    /// Applies a manifest and waits until nothing is left to do; gives the seconds until it was Ready.
    pub(super) fn up(kube: &'a KubeCluster, name: &str, spec: &str) -> anyhow::Result<(Self, f64)> {
        let cluster = Self::prepare(kube, name)?;
        let seconds = cluster.begin(spec)?;
        Ok((cluster, seconds))
    }

    /// As [`Self::up`], in a namespace that was prepared.
    pub(super) fn begin(&self, spec: &str) -> anyhow::Result<f64> {
        let started = Instant::now();
        self.apply(spec)?;
        let ready = self.until(READY, "the cluster is Ready", |object| is(object, "Ready"));
        ready.with_context(|| self.what_runs())?;
        let seconds = started.elapsed().as_secs_f64();
        self.until_ready(READY)?;
        Ok(seconds)
    }

    /// Its name.
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Its namespace.
    pub(super) fn namespace(&self) -> &str {
        self.namespace.name()
    }

    /// Waits until nothing of earlier tests is left.
    pub(super) fn until_alone(&self) -> anyhow::Result<()> {
        self.namespace.until_alone()
    }

    /// The object.
    pub(super) fn object(&self) -> anyhow::Result<Value> {
        let object = self.kube.get(self.namespace(), "rmq", &self.name)?;
        object.with_context(|| format!("rmq/{} is gone", self.name))
    }

    /// Waits until its status speaks of this generation and holds.
    pub(super) fn until(
        &self,
        limit: Duration,
        what: &str,
        mut holds: impl FnMut(&Value) -> bool,
    ) -> anyhow::Result<Value> {
        let object = (self.namespace(), "rmq", self.name.as_str());
        self.kube.until_object(object, limit, what, |object| {
            object["status"]["observedGeneration"] == object["metadata"]["generation"]
                && holds(object)
        })
    }

    /// Waits until everything that was asked for runs and answers, and nothing is left to do.
    pub(super) fn until_ready(&self, limit: Duration) -> anyhow::Result<Value> {
        self.until(limit, "the cluster is Ready and Stable", |object| {
            is(object, "Ready") && is(object, "Stable")
        })
        .with_context(|| self.what_runs())
    }

    /// Waits until [`Self::admin`] can be asked, and gives the pod for that.
    pub(super) fn until_toolbox(&self) -> anyhow::Result<Value> {
        let pod = (self.namespace(), "pod", TOOLBOX);
        self.kube
            .until_object(pod, READY, "the client's pod runs", |pod| is(pod, "Ready"))
    }

    /// Changes the spec by a merge patch.
    pub(super) fn patch(&self, patch: &str) -> anyhow::Result<()> {
        let words = [
            "-n",
            self.namespace(),
            "patch",
            "rmq",
            &self.name,
            "--type=merge",
            "-p",
            patch,
        ];
        self.kube.kubectl(&words).map(|_| ())
    }

    /// Deletes the object as the manual says, and waits until its pods are gone. Its volumes stay.
    pub(super) fn delete(&self) -> anyhow::Result<()> {
        let (namespace, name) = (self.namespace(), self.name());
        let word = format!("rocketmq.rs/allow-deletion={name}");
        self.kube
            .kubectl(&["-n", namespace, "annotate", "rmq", name, &word])?;
        self.kube.slow_kubectl(&[
            "-n",
            namespace,
            "delete",
            "rmq",
            name,
            &command::timeout(CHANGE),
        ])?;
        command::until(CHANGE, "its pods are gone", || Ok(self.pods()?.is_empty()))
    }

    /// Changes `spec.version`.
    pub(super) fn set_version(&self, version: &str) -> anyhow::Result<()> {
        self.patch(&serde_json::json!({"spec": {"version": version}}).to_string())
    }

    /// Takes back every edit: the spec is this one, and has nothing else.
    pub(super) fn replace_spec(&self, spec: &Value) -> anyhow::Result<()> {
        let patch = serde_json::json!([{"op": "replace", "path": "/spec", "value": spec}]);
        let patch = patch.to_string();
        let words = ["-n", self.namespace(), "patch", "rmq", &self.name];
        let words = [&words[..], &["--type=json", "-p", &patch]].concat();
        self.kube.kubectl(&words).map(|_| ())
    }

    /// The list of NameServers that clients are told.
    pub(super) fn name_servers(&self) -> anyhow::Result<String> {
        let object = self.object()?;
        let list = object["status"]["endpoints"]["nameServer"].as_str();
        list.map(str::to_owned)
            .context("no endpoints in the status")
    }

    /// `rocketmq admin` with these words in a pod of the namespace, whatever it answers.
    pub(super) fn try_admin(&self, words: &[&str]) -> anyhow::Result<Said> {
        let servers = self.name_servers()?;
        let seconds = (ANSWER_SECONDS * crate::poll::patience()).to_string();
        let mut all = vec!["admin"];
        all.extend_from_slice(words);
        all.extend(["--namesrv", servers.as_str()]);
        if !words.contains(&"--timeout") {
            all.extend(["--timeout", seconds.as_str()]);
        }
        self.try_rocketmq(&all)
    }

    /// `rocketmq` with these words in a pod of the namespace, whatever it answers.
    pub(super) fn try_rocketmq(&self, words: &[&str]) -> anyhow::Result<Said> {
        self.until_toolbox()?;
        let exec = ["-n", self.namespace(), "exec", TOOLBOX, "--", "rocketmq"];
        self.kube.try_kubectl(&[&exec, words].concat(), None)
    }

    /// `rocketmq admin` with these words, which must succeed.
    pub(super) fn admin(&self, words: &[&str]) -> anyhow::Result<String> {
        let mut said = self.try_admin(words)?;
        let what = words.join(" ");
        let moves_messages = matches!(words.first().copied(), Some("send" | "consume"));
        // If it stays too early, that is told below.
        let _ = command::until(SPREAD, &what, || {
            // A long send prints nothing, and fails "after 7 messages".
            let has_begun = moves_messages && (!said.out.is_empty() || said.err.contains("after "));
            if said.ok || has_begun || !is_early(&said.err) {
                return Ok(true);
            }
            self.kube
                .progress
                .say(&format!("too early: {}", said.err.trim()));
            said = self.try_admin(words)?;
            Ok(said.ok)
        });
        anyhow::ensure!(
            said.ok,
            "rocketmq admin {what}: {}{}",
            said.err.trim(),
            said.out.trim()
        );
        Ok(said.out)
    }

    /// Makes a topic that no other promise uses.
    pub(super) fn new_topic(&self) -> anyhow::Result<String> {
        let topic = format!("t{}", TOPICS.fetch_add(1, Ordering::Relaxed));
        self.admin(&["topic", "create", &topic, "--cluster", &self.name])?;
        Ok(topic)
    }

    /// The name of one of its objects, such as `broker-0-0`.
    pub(super) fn named(&self, part: &str) -> String {
        format!("{}-{part}", self.name)
    }

    /// Sends `count` messages to a topic that is there, and counts them as somebody who reads from
    /// the first.
    pub(super) fn send_and_count(
        &self,
        topic: &str,
        count: u32,
        in_all: u32,
    ) -> anyhow::Result<()> {
        self.admin(&["send", topic, "hello", "--count", &count.to_string()])?;
        let words = [
            "consume",
            topic,
            "--from",
            "first",
            "--max",
            &in_all.to_string(),
            "-o",
            "json",
        ];
        let text = self.admin(&words)?;
        let read = text.lines().filter(|line| line.starts_with('{')).count();
        anyhow::ensure!(
            u32::try_from(read)? == in_all,
            "{read} messages of {in_all} in {topic}: {text}"
        );
        Ok(())
    }

    /// Reads what a consumer group has left in a topic, and counts it.
    pub(super) fn read_by(&self, group: &str, topic: &str) -> anyhow::Result<usize> {
        let read = ["consume", topic, "--group", group, "--from", "first"];
        let text = self.admin(&[&read[..], &["--no-follow", "-o", "json"]].concat())?;
        Ok(text.lines().filter(|line| line.starts_with('{')).count())
    }

    /// Its pods by name, with how often their containers were started again and their UIDs.
    pub(super) fn pods(&self) -> anyhow::Result<Vec<(String, u64, String)>> {
        let labels = format!("rocketmq.rs/cluster={}", self.name);
        let pods = self.kube.list(self.namespace(), "pods", &labels)?;
        let mut seen: Vec<_> = pods
            .iter()
            .map(|pod| {
                let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
                let restarts = &pod["status"]["containerStatuses"][0]["restartCount"];
                (
                    text(&pod["metadata"]["name"]),
                    restarts.as_u64().unwrap_or_default(),
                    text(&pod["metadata"]["uid"]),
                )
            })
            .collect();
        seen.sort();
        Ok(seen)
    }

    /// Whether the operator has written an event with this reason about this object.
    pub(super) fn has_event(&self, reason: &str) -> anyhow::Result<bool> {
        let words = [
            "-n",
            self.namespace(),
            "get",
            "events.events.k8s.io",
            "-o",
            "json",
        ];
        let events: Value = serde_json::from_str(&self.kube.kubectl(&words)?)?;
        let items = events["items"].as_array().context("no list of events")?;
        Ok(items.iter().any(|event| event["reason"] == reason))
    }

    fn what_runs(&self) -> String {
        let words = [
            "-n",
            self.namespace(),
            "get",
            "rmq,rmqbg,sts,pods,pvc",
            "-o",
            "wide",
        ];
        let all = self.kube.try_kubectl(&words, None);
        all.map(|said| format!("{}{}", said.out, said.err))
            .unwrap_or_default()
    }
}

/// A spec of one line with this version as its first field, unless it has one there.
pub(super) fn with_version(spec: &str, version: &str) -> String {
    if spec.starts_with("{version:") {
        return spec.to_owned();
    }
    spec.replacen('{', &format!("{{version: {version}, "), 1)
}

/// Whether an error of `rocketmq admin` is one of [`EARLY`].
pub(super) fn is_early(error: &str) -> bool {
    EARLY.iter().any(|words| error.contains(*words))
}

/// Status and reason of a condition; empty when it is not there.
pub(super) fn condition<'a>(object: &'a Value, kind: &str) -> (&'a str, &'a str) {
    (word(object, kind, "status"), word(object, kind, "reason"))
}

/// What a condition says; empty when it is not there.
pub(super) fn message<'a>(object: &'a Value, kind: &str) -> &'a str {
    word(object, kind, "message")
}

fn word<'a>(object: &'a Value, kind: &str, field: &str) -> &'a str {
    let conditions = object["status"]["conditions"].as_array();
    let found = conditions.into_iter().flatten().find(|c| c["type"] == kind);
    found.and_then(|c| c[field].as_str()).unwrap_or_default()
}

/// Whether a condition is True.
pub(super) fn is(object: &Value, kind: &str) -> bool {
    condition(object, kind).0 == "True"
}
