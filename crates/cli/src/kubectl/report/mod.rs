//! `kubectl rmq report`: one archive for a bug report.
//!
//! **Invariant:** it requests no Secret, ConfigMap or message. Whatever fails or is cut off is listed in
//! `missing.txt`, and holds up nothing else.

mod redact;
#[cfg(test)]
mod tests;

use super::{Server, admin, status, words};
use anyhow::Context as _;
use flate2::{Compression, write::GzEncoder};
use futures::{FutureExt as _, StreamExt as _, future::LocalBoxFuture, stream};
use rmq_operator_api::keys::{LABEL_CLUSTER, LABEL_COMPONENT};
use serde_json::Value;
use std::{fs::File, path::PathBuf, time::Duration};
use tokio::time::{Instant, timeout_at};

const OBJECTS_MAX: usize = 2000;
const FILE_BYTES_MAX: usize = 16 << 20;
const TOTAL_BYTES_MAX: usize = 256 << 20;
const REQUEST_TIME: Duration = Duration::from_secs(30);
const TOTAL_TIME: Duration = Duration::from_mins(5);
const REQUESTS_AT_ONCE: usize = 8;
const OUR_KINDS: &str =
    "rocketmqclusters brokergroups operations topics consumergroups users aclpolicies";
const LABELLED_KINDS: [(&str, &str); 5] = [
    ("api/v1", "pods services persistentvolumeclaims"),
    ("apis/apps/v1", "statefulsets deployments replicasets"),
    ("apis/autoscaling/v2", "horizontalpodautoscalers"),
    ("apis/networking.k8s.io/v1", "networkpolicies"),
    ("apis/policy/v1", "poddisruptionbudgets"),
];
const OPERATORS: &str = "/api/v1/pods?labelSelector=app.kubernetes.io/name=rocketmq-operator&";
const VIEWS: [&[&str]; 3] = [&["status"], &["cluster", "list"], &["topic", "list"]];

/// `kubectl rmq report`
#[derive(Debug, clap::Args)]
pub(super) struct ReportArgs {
    /// Name of the RocketMQCluster
    cluster: String,
    /// Archive to create [default: CLUSTER-report-TIME.tar.gz]
    #[arg(short = 'o', long, value_name = "FILE")]
    output: Option<PathBuf>,
}

/// A name, and the request for its content.
type Source<'a> = (String, LocalBoxFuture<'a, anyhow::Result<String>>);

struct Report {
    archive: tar::Builder<GzEncoder<File>>,
    bytes_left: usize,
    missing: Vec<String>,
    /// The manifest's free text, which a status or a log may quote.
    hidden: Vec<String>,
    /// The objects whose events belong to the cluster.
    names: Vec<Value>,
}

pub(super) async fn write(
    server: &Server,
    context: Option<&str>,
    args: &ReportArgs,
) -> anyhow::Result<String> {
    let (cluster, deadline) = (args.cluster.as_str(), Instant::now() + TOTAL_TIME);
    let now = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%SZ");
    let path =
        (args.output.clone()).unwrap_or_else(|| format!("{cluster}-report-{now}.tar.gz").into());
    let file =
        File::create_new(&path).with_context(|| format!("cannot create {}", path.display()))?;
    let mut report = Report {
        archive: tar::Builder::new(GzEncoder::new(file, Compression::default())),
        bytes_left: TOTAL_BYTES_MAX,
        missing: Vec::new(),
        hidden: Vec::new(),
        names: Vec::new(),
    };
    let mut texts = vec![get(server, "kubernetes.json", "/version".to_owned())];
    texts.push((
        "status.txt".to_owned(),
        status::show(server, Some(cluster)).boxed_local(),
    ));
    for view in VIEWS {
        let output = admin::output(server, context, cluster, view);
        texts.push((
            format!("admin/{}.txt", view.join("-")),
            output.boxed_local(),
        ));
    }
    let mut answers = fetch(lists(server, cluster), deadline).buffered(REQUESTS_AT_ONCE);
    while let Some((kind, list)) = answers.next().await {
        let text = list.and_then(|list| {
            let objects = report.objects(cluster, &kind, &list)?;
            texts.extend(objects.iter().flat_map(|it| of_pod(server, it)));
            Ok(redact::without(
                &serde_json::to_string_pretty(&objects)?,
                &report.hidden,
            ))
        });
        report.add(&format!("objects/{kind}.json"), text)?;
    }
    let mut answers = fetch(texts, deadline).buffer_unordered(REQUESTS_AT_ONCE);
    while let Some((name, text)) = answers.next().await {
        report.add(&name, text.map(|it| redact::text(&it, &report.hidden)))?;
    }
    let missing = redact::text(&report.missing.concat(), &report.hidden);
    report.append("missing.txt", &missing)?;
    report.append("plugin.txt", &crate::VERSION_LINE)?;
    report.archive.into_inner()?.finish()?;
    let (path, count) = (path.display(), report.missing.len());
    Ok(format!(
        "{missing}Wrote {path}; missing or incomplete files: {count}. Review it before you share it."
    ))
}

fn fetch(
    sources: Vec<Source<'_>>,
    deadline: Instant,
) -> impl futures::Stream<Item = impl Future<Output = (String, anyhow::Result<String>)>> {
    stream::iter(sources).map(move |(name, request)| async move {
        let answer = timeout_at(deadline.min(Instant::now() + REQUEST_TIME), request).await;
        (name, answer.context("no response").and_then(|it| it))
    })
}

fn get<'a>(server: &'a Server, name: &str, path: String) -> Source<'a> {
    let text = async move {
        let request = axum::http::Request::get(path).body(Vec::new())?;
        Ok(server.client.request_text(request).await?)
    };
    (name.to_owned(), text.boxed_local())
}

/// The manifest comes first and events last, because each list is filtered by those before it.
fn lists<'a>(server: &'a Server, cluster: &str) -> Vec<Source<'a>> {
    let path = |api: &str, kind: &str| format!("/{api}/namespaces/{}/{kind}?", server.namespace);
    let list = |kind: &str, path: &str| get(server, kind, format!("{path}limit={OBJECTS_MAX}"));
    let ours = |kind| list(kind, &path("apis/rocketmq.rs/v1alpha1", kind));
    let mut all: Vec<_> = OUR_KINDS.split(' ').map(ours).collect();
    let selector = format!("labelSelector={LABEL_CLUSTER}={cluster}&");
    for (api, kinds) in LABELLED_KINDS {
        all.extend(
            kinds
                .split(' ')
                .map(|it| list(it, &(path(api, it) + &selector))),
        );
    }
    all.push(list("operators", OPERATORS));
    all.push(list("nodes", "/api/v1/nodes?"));
    all.push(list(
        "storageclasses",
        "/apis/storage.k8s.io/v1/storageclasses?",
    ));
    all.push(list("events", &path("api/v1", "events")));
    all
}

/// The logs and metrics of our own container, if this is a pod. Other programs may log secrets.
fn of_pod<'a>(server: &'a Server, pod: &Value) -> Vec<Source<'a>> {
    let role = &pod["metadata"]["labels"][LABEL_COMPONENT];
    let role = role.as_str().unwrap_or_default();
    let Some(container) = named(&pod["spec"]["containers"], role).filter(|_| role != "dashboard")
    else {
        return Vec::new();
    };
    let [namespace, name] =
        ["namespace", "name"].map(|it| pod["metadata"][it].as_str().unwrap_or_default());
    let path = format!("/api/v1/namespaces/{namespace}/pods/{name}");
    let log = format!("{path}/log?container={role}&tailLines=2000");
    let mut all = vec![get(server, &format!("logs/{name}.log"), log.clone())];
    if named(&pod["status"]["containerStatuses"], role).is_some_and(|it| it["restartCount"] != 0) {
        let file = format!("logs/{name}.previous.log");
        all.push(get(server, &file, log + "&previous=true"));
    }
    if let Some(port) = named(&container["ports"], "http").filter(|_| role != "console") {
        let path = format!("{path}:{}/proxy/metrics", port["containerPort"]);
        all.push(get(server, &format!("metrics/{name}.txt"), path));
    }
    all
}

fn named<'a>(list: &'a Value, name: &str) -> Option<&'a Value> {
    list.as_array()?.iter().find(|it| it["name"] == name)
}

impl Report {
    /// The cluster's objects in a list. They stay untyped, so that an invalid or newer one is reported too.
    fn objects(&mut self, cluster: &str, kind: &str, list: &str) -> anyhow::Result<Vec<Value>> {
        let list: Value = serde_json::from_str(list)?;
        if list["metadata"]["continue"].as_str() > Some("") {
            self.missing.push(format!(
                "objects/{kind}.json: only {OBJECTS_MAX} were read\n"
            ));
        }
        let mut objects = list["items"].as_array().cloned().unwrap_or_default();
        objects.retain(|it| match kind {
            "rocketmqclusters" => it["metadata"]["name"] == cluster,
            "events" => self.names.contains(&it["involvedObject"]["name"]),
            _ => it["spec"].get("cluster").is_none_or(|name| name == cluster),
        });
        for object in &mut objects {
            self.names.push(object["metadata"]["name"].clone());
            if let ("rocketmqclusters", Some(spec)) = (kind, object.get_mut("spec")) {
                redact::object(spec, false, &mut self.hidden);
            }
            redact::object(object, false, &mut Vec::new());
        }
        Ok(objects)
    }

    fn add(&mut self, name: &str, text: anyhow::Result<String>) -> anyhow::Result<()> {
        let text = match text {
            Ok(text) => text,
            // `admin status` prints its whole view before it fails for an unhealthy cluster.
            Err(error) if name.starts_with("admin/") && error.to_string().contains('\n') => {
                self.missing
                    .push(format!("{name}: it ends with an error\n"));
                redact::text(&error.to_string(), &self.hidden)
            }
            Err(error) => {
                self.missing.push(format!("{name}: {}\n", words(&error)));
                return Ok(());
            }
        };
        let end = text.floor_char_boundary(self.bytes_left.min(FILE_BYTES_MAX));
        if end < text.len() {
            self.missing
                .push(format!("{name}: cut off at {end} bytes\n"));
        }
        self.bytes_left -= end;
        self.append(name, &text[..end])
    }

    fn append(&mut self, name: &str, text: &str) -> anyhow::Result<()> {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(jiff::Timestamp::now().as_second().unsigned_abs());
        (self
            .archive
            .append_data(&mut header, format!("report/{name}"), text.as_bytes()))
        .context("cannot write the archive")
    }
}
