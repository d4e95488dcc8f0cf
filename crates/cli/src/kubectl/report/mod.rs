//! `kubectl rmq report`: one archive for a bug report.
//!
//! **Invariant:** it requests no Secret, ConfigMap or message. Whatever fails or is cut off is listed in
//! `missing.txt`, and holds up nothing else.

mod redact;
#[cfg(test)]
mod tests;

use super::{Server, admin, status, words};
use anyhow::{Context as _, Result};
use flate2::{Compression, write::GzEncoder};
use rmq_operator_api::defaults::HTTP_PORT;
use rmq_operator_api::keys::{LABEL_CLUSTER, LABEL_COMPONENT};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    fs::File,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::{Instant, timeout_at};

const OBJECTS_MAX: usize = 2000;
const BYTES_MAX: usize = 256 << 20;
const REQUEST_TIME: Duration = Duration::from_secs(15);
const TOTAL_TIME: Duration = Duration::from_mins(5);
/// The manifest comes first and events last, because each list is filtered by those before it.
const OUR_KINDS: &str =
    "rocketmqclusters brokergroups operations topics consumergroups users aclpolicies";
const NAMESPACED: [(&str, &str); 5] = [
    ("apis/rocketmq.rs/v1alpha1", OUR_KINDS),
    ("apis/apps/v1", "statefulsets deployments replicasets"),
    ("apis/networking.k8s.io/v1", "networkpolicies"),
    ("apis/policy/v1", "poddisruptionbudgets"),
    ("api/v1", "pods services persistentvolumeclaims events"),
];
const OPERATORS: &str = "/api/v1/pods?labelSelector=app.kubernetes.io/name=rocketmq-operator&";
const VIEWS: [&[&str]; 3] = [&["status"], &["cluster", "list"], &["topic", "list"]];

/// `kubectl rmq report`
#[derive(Debug, clap::Args)]
pub(super) struct ReportArgs {
    /// Name of the RocketMQCluster
    cluster: String,
    /// Archive to create [default: report.tgz, or report-2.tgz and so on if that exists]
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
}

#[derive(Default)]
struct Report {
    files: BTreeMap<String, String>,
    missing: Vec<String>,
    /// The manifest's free text, which a status or a log may quote.
    hidden: Vec<String>,
    /// The objects whose events belong to the cluster.
    names: Vec<Value>,
    /// Files to fetch, with their paths. Metrics, which a network policy can block, sort last.
    wanted: BTreeMap<String, String>,
    spent: Duration,
    bytes: usize,
}

pub(super) async fn write(
    server: &Server,
    context: Option<&str>,
    args: &ReportArgs,
) -> Result<String> {
    let cluster = args.cluster.as_str();
    let output = args
        .output
        .clone()
        .unwrap_or_else(|| unused_name(Path::new("")));
    let path = output.display();
    let file = File::create_new(&output).with_context(|| format!("cannot create {path}"))?;
    let mut report = Report::default();
    let plugin = format!("{}\n", crate::VERSION_LINE.as_str());
    report.files.insert("versions/plugin.txt".into(), plugin);
    report
        .fetch(
            "versions/kubernetes.json".into(),
            get(server, "/version".into()),
        )
        .await;
    for (kind, path) in lists(&server.namespace, cluster) {
        let request = get(server, format!("{path}limit={OBJECTS_MAX}"));
        let list = report.in_time(request).await;
        let text = list.and_then(|list| report.objects(cluster, kind, &list));
        report.add(format!("objects/{kind}.json"), text);
    }
    let status = status::show(server, Some(cluster));
    report.fetch("status.txt".to_owned(), status).await;
    for view in VIEWS {
        let name = format!("admin/{}.txt", view.join("-"));
        let output = admin::output(server, context, cluster, view);
        report.fetch(name, output).await;
    }
    for (name, path) in std::mem::take(&mut report.wanted) {
        if name.starts_with("metrics/") {
            report.fetch(name, scrape(server, path)).await;
        } else {
            report.fetch(name, get(server, path)).await;
        }
    }
    let missing = redact::text(&report.missing.concat(), &report.hidden);
    report.files.insert("missing.txt".into(), missing.clone());
    let mut archive = tar::Builder::new(GzEncoder::new(file, Compression::default()));
    for (name, text) in report.files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(jiff::Timestamp::now().as_second().unsigned_abs());
        archive.append_data(&mut header, format!("report/{name}"), text.as_bytes())?;
    }
    archive.into_inner()?.finish()?;
    Ok(format!("{missing}Wrote {path}. Review it before sharing."))
}

fn unused_name(folder: &Path) -> PathBuf {
    let mut path = folder.join("report.tgz");
    let mut number = 1;
    while path.exists() {
        number += 1;
        path = folder.join(format!("report-{number}.tgz"));
    }
    path
}

/// A server that requires TLS for its metrics responds with 403. During a rollout, the manifest cannot say which do.
async fn scrape(server: &Server, path: String) -> Result<String> {
    let is_forbidden = |error: &anyhow::Error| matches!(error.downcast_ref(), Some(kube::Error::Api(status)) if status.code == 403);
    match (get(server, path.clone()).await, path.rsplit_once("/pods/")) {
        (Err(error), Some((namespace, pod))) if is_forbidden(&error) => {
            get(server, format!("{namespace}/pods/https:{pod}")).await
        }
        (result, _) => result,
    }
}

async fn get(server: &Server, path: String) -> Result<String> {
    let request = http::Request::get(path).body(Vec::new())?;
    Ok(server.client.request_text(request).await?)
}

fn lists(namespace: &str, cluster: &str) -> Vec<(&'static str, String)> {
    let (mut all, selector) = (vec![], format!("labelSelector={LABEL_CLUSTER}={cluster}&"));
    for (api, kinds) in NAMESPACED {
        all.extend(kinds.split(' ').map(|it| {
            let is_labelled = kinds != OUR_KINDS && it != "events";
            let query = if is_labelled { selector.as_str() } else { "" };
            (it, format!("/{api}/namespaces/{namespace}/{it}?{query}"))
        }));
    }
    all.push(("operators", OPERATORS.to_owned()));
    all.push(("nodes", "/api/v1/nodes?".to_owned()));
    all.push((
        "storageclasses",
        "/apis/storage.k8s.io/v1/storageclasses?".to_owned(),
    ));
    all
}

fn named<'a>(list: &'a Value, name: &str) -> Option<&'a Value> {
    list.as_array()?.iter().find(|it| it["name"] == name)
}

impl Report {
    async fn in_time(&mut self, request: impl Future<Output = Result<String>>) -> Result<String> {
        anyhow::ensure!(self.spent < TOTAL_TIME, "the report ran out of time");
        let began = Instant::now();
        let answer = timeout_at(began + REQUEST_TIME, Box::pin(request)).await;
        self.spent += began.elapsed();
        let text = answer.context("no response")??;
        anyhow::ensure!(self.bytes + text.len() <= BYTES_MAX, "the report is full");
        self.bytes += text.len();
        Ok(text)
    }

    async fn fetch(&mut self, name: String, request: impl Future<Output = Result<String>>) {
        let text = self.in_time(request).await;
        self.add(name, text.map(|it| redact::text(&it, &self.hidden)));
    }

    /// An error keeps its lines: `admin status` prints its whole view before it fails.
    fn add(&mut self, name: String, text: Result<String>) {
        match text {
            Ok(text) => drop(self.files.insert(name, text)),
            Err(it) if it.chain().len() == 1 => self.missing.push(format!("{name}: {it}\n")),
            Err(it) => self.missing.push(format!("{name}: {}\n", words(&it))),
        }
    }

    /// The cluster's objects in a list. They stay untyped, so that an invalid or newer one is reported too.
    fn objects(&mut self, cluster: &str, kind: &str, list: &str) -> Result<String> {
        let list: Value = serde_json::from_str(list)?;
        if list["metadata"]["continue"].as_str() > Some("") {
            self.missing.push(format!("objects/{kind}.json: cut off\n"));
        }
        let mut objects = list["items"].as_array().cloned().unwrap_or_default();
        objects.retain(|it| match kind {
            "rocketmqclusters" => it["metadata"]["name"] == cluster,
            "events" => self.names.contains(&it["involvedObject"]["name"]),
            _ => it["spec"].get("cluster").is_none_or(|name| name == cluster),
        });
        for object in &mut objects {
            self.names.push(object["metadata"]["name"].clone());
            self.want_output(object);
            if let ("rocketmqclusters", Some(spec)) = (kind, object.get_mut("spec")) {
                redact::object(spec, false, &mut self.hidden);
                let teams = spec["teams"].as_array().into_iter().flatten();
                let line = |it: &Value| format!("objects in {}: not collected\n", it["namespaces"]);
                self.missing.extend(teams.map(line));
            }
            redact::object(object, false, &mut Vec::new());
        }
        let text = serde_json::to_string_pretty(&objects)?;
        Ok(redact::without(&text, &self.hidden, Vec::new()))
    }

    /// The logs and metrics of our own container, if this is a pod. Other programs may log secrets.
    fn want_output(&mut self, pod: &Value) -> Option<()> {
        let meta = &pod["metadata"];
        let role = meta["labels"][LABEL_COMPONENT].as_str()?;
        let container = named(&pod["spec"]["containers"], role).filter(|_| role != "dashboard")?;
        let (namespace, name) = (meta["namespace"].as_str()?, meta["name"].as_str()?);
        let path = format!("/api/v1/namespaces/{namespace}/pods/{name}");
        let mut want = |file, rest: &str| self.wanted.insert(file, format!("{path}{rest}"));
        let log = format!("/log?container={role}&tailLines=2000");
        want(format!("logs/{name}.log"), &log);
        let state = named(&pod["status"]["containerStatuses"], role);
        if state.is_some_and(|it| it["restartCount"] != 0) {
            want(format!("logs/{name}.old.log"), &(log + "&previous=true"));
        }
        let mut ports = container["ports"].as_array()?.iter();
        ports.find(|it| it["containerPort"] == HTTP_PORT)?;
        let metrics = format!(":{HTTP_PORT}/proxy/metrics");
        want(format!("metrics/{name}.txt"), &metrics).map(drop)
    }
}
