//! `rocketmq check`: the checks that `up` makes before it starts, and the CRDs' bounds, for any number of files.
//!
//! **Invariant:** it reads only the files, reports every problem in one run, and says what it could not check.

mod bounds;

use super::{keys, manifest};
use crate::admin::output::Output;
use anyhow::ensure;
use kube::ResourceExt as _;
use rmq_operator::spec::config_files;
use rmq_operator_api::{
    MANIFEST_BYTES_MAX, Manifest, RocketMQCluster, nearest, read_manifest, read_manifest_or,
    too_old_problem,
};
use serde::Serialize;
use std::collections::BTreeSet;
use std::path::PathBuf;

const NEEDS_A_SERVER: &str = "the CRDs' patterns and rules between fields, and what an existing cluster may change; \
                              `kubectl apply --dry-run=server` and `kubectl rmq plan` check those";

/// `rocketmq check`
#[derive(Debug, clap::Args)]
pub(crate) struct CheckArgs {
    /// Files with clusters, topics, consumer groups, users or policies, or - for standard input
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Output format
    #[arg(short = 'o', long, value_enum, default_value_t = Output::Table)]
    output: Output,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Verdict {
    /// How many objects of our kinds were read.
    objects: usize,
    problems: Vec<String>,
    notes: Vec<String>,
    not_checked: Vec<String>,
}

pub(crate) fn run(args: &CheckArgs) -> anyhow::Result<()> {
    let mut verdict = Verdict::default();
    let mut all = stand_in()?;
    let mut clusters = Vec::new();
    for path in &args.files {
        let bytes = crate::input::read(path, MANIFEST_BYTES_MAX)?;
        match read_manifest_or(&bytes, Some(&all.cluster)) {
            Ok(file) => {
                for kind in &file.unknown_kinds {
                    let problem = format!("{}: {}", path.display(), unknown_kind(kind));
                    verdict.problems.push(problem);
                }
                clusters.extend(Some(file.cluster).filter(|it| *it != all.cluster));
                all.topics.extend(file.topics);
                all.consumer_groups.extend(file.consumer_groups);
                all.users.extend(file.users);
                all.acl_policies.extend(file.acl_policies);
                all.contents.extend(file.contents);
            }
            Err(error) => {
                let error = manifest::explained(&bytes, error);
                verdict
                    .problems
                    .push(format!("{}: {error}", path.display()));
            }
        }
    }
    verdict.objects = clusters.len() + cluster_names(&all).count();
    if verdict.objects == 0 && verdict.problems.is_empty() {
        let problem = "these files have no object of the API group rocketmq.rs";
        verdict.problems.push(problem.to_owned());
    }
    for cluster in &clusters {
        verdict.check_cluster(cluster, &all);
    }
    verdict.check_strays(&clusters, &all);
    verdict.problems.extend(bounds::problems(&all.topics));
    verdict
        .problems
        .extend(bounds::problems(&all.consumer_groups));
    verdict.problems.extend(bounds::problems(&all.users));
    verdict.problems.extend(bounds::problems(&all.acl_policies));
    verdict.problems = verdict.problems.into_iter().map(manifest::noted).collect();
    verdict.not_checked.push(NEEDS_A_SERVER.to_owned());
    args.output.answer(&verdict, Verdict::text)?;
    ensure!(verdict.problems.is_empty(), "the manifests have problems");
    Ok(())
}

fn unknown_kind(kind: &str) -> String {
    let kinds = [
        "RocketMQCluster",
        "Topic",
        "ConsumerGroup",
        "User",
        "AclPolicy",
    ];
    let hint = match nearest(&rmq_config::typed::plain(kind), kinds) {
        Some(meant) => format!("did you mean {meant}?"),
        None => format!("expected one of {}", kinds.join(", ")),
    };
    format!("the API group rocketmq.rs has no kind {kind:?}; {hint}")
}

/// No objects, and a cluster without a name that takes any.
fn stand_in() -> anyhow::Result<Manifest> {
    let mut cluster = read_manifest(manifest::QUICKSTART)?.cluster;
    cluster.metadata.name = None;
    cluster.spec.brokers.groups = i32::MAX;
    cluster.spec.security =
        serde_json::from_value(serde_json::json!({"accessControl": "Enforced"}))?;
    Ok(Manifest {
        cluster,
        topics: Vec::new(),
        consumer_groups: Vec::new(),
        users: Vec::new(),
        acl_policies: Vec::new(),
        others: Vec::new(),
        unknown_kinds: Vec::new(),
        contents: std::collections::BTreeMap::new(),
    })
}

/// The cluster that each object names.
fn cluster_names(all: &Manifest) -> impl Iterator<Item = &String> {
    let topics = all.topics.iter().map(|it| &it.spec.cluster);
    topics
        .chain(all.consumer_groups.iter().map(|it| &it.spec.cluster))
        .chain(all.users.iter().map(|it| &it.spec.cluster))
        .chain(all.acl_policies.iter().map(|it| &it.spec.cluster))
}

/// A cluster with those of all objects that name it.
fn with_objects(cluster: RocketMQCluster, all: &Manifest) -> Manifest {
    let name = cluster.name_any();
    let mut own = Manifest {
        cluster,
        ..all.clone()
    };
    own.topics.retain(|it| it.spec.cluster == name);
    own.consumer_groups.retain(|it| it.spec.cluster == name);
    own.users.retain(|it| it.spec.cluster == name);
    own.acl_policies.retain(|it| it.spec.cluster == name);
    own
}

impl Verdict {
    fn check_cluster(&mut self, cluster: &RocketMQCluster, all: &Manifest) {
        let merged = config_files::merged(cluster);
        let mut found = config_files::validate(&merged);
        let keys = keys::check(&merged, &found);
        found.extend(too_old_problem(&cluster.spec));
        let titled = |line: String| format!("RocketMQCluster {}: {line}", cluster.name_any());
        let problems = found.iter().map(ToString::to_string).chain(keys.problems);
        let mut problems: Vec<_> = problems.map(titled).collect();
        // The cluster's own rules repeat most of its bounds, in better words.
        if problems.is_empty() {
            problems = bounds::problems(std::slice::from_ref(cluster));
        }
        self.problems.extend(problems);
        self.notes.extend(keys.notes.into_iter().map(titled));
        let own = manifest::admitted(with_objects(cluster.clone(), all), &mut self.problems);
        self.check_objects(own);
    }

    fn check_objects(&mut self, own: Manifest) {
        let (_, left_out) = manifest::objects(own, &mut self.problems);
        let why = "whose user is not in these files or whose cluster has no access control";
        self.not_checked
            .extend(left_out.iter().map(|it| format!("{it}, {why}")));
    }

    /// The objects whose cluster is in none of the files.
    fn check_strays(&mut self, clusters: &[RocketMQCluster], all: &Manifest) {
        let known: Vec<_> = clusters.iter().map(kube::ResourceExt::name_any).collect();
        let named: BTreeSet<_> = cluster_names(all)
            .filter(|it| !known.contains(it))
            .collect();
        for name in named {
            if let Some(meant) = nearest(name, known.iter().map(String::as_str)) {
                self.problems.push(format!(
                    "objects name the cluster {name}, which is not in these files; did you mean {meant}? If not, add its file"
                ));
            }
            self.not_checked.push(format!(
                "whether the cluster {name} takes its objects; add its file to check that"
            ));
            let mut cluster = all.cluster.clone();
            cluster.metadata.name = Some(name.clone());
            self.check_objects(with_objects(cluster, all));
        }
    }

    fn text(&self) -> String {
        let kinds = [
            ("problem", &self.problems),
            ("note", &self.notes),
            ("not checked", &self.not_checked),
        ];
        let lines = kinds
            .into_iter()
            .flat_map(|(kind, lines)| lines.iter().map(move |it| format!("{kind}: {it}")));
        let count = |number: usize, noun: &str| {
            format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
        };
        let sum = format!(
            "{}, {}",
            count(self.objects, "object"),
            count(self.problems.len(), "problem")
        );
        lines.chain([sum]).collect::<Vec<_>>().join("\n")
    }
}
