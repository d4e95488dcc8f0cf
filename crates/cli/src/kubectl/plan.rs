//! `kubectl rmq plan`: what a manifest would change, before anybody applies it.
//!
//! **Invariant:** nothing is written.

use super::{Server, admin, confirm};
use crate::operator;
use crate::say::say;
use rmq_operator::run::{Edit, ObjectChange, Preview, preview};
use rmq_operator_api::keys::{ANNOTATION_CONFIRM, ANNOTATION_GIVE_UP_ARCHIVE};
use rmq_operator_api::{RocketMQCluster, Topic};
use std::collections::BTreeSet;
use std::path::PathBuf;

/// `kubectl rmq plan`
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
pub(super) struct PlanArgs {
    /// Name of an existing RocketMQCluster
    cluster: Option<String>,
    /// YAML manifest that contains one RocketMQCluster
    #[arg(short = 'f', long, value_name = "FILE")]
    file: Option<PathBuf>,
}

pub(super) async fn show(
    server: &Server,
    context: Option<&str>,
    args: &PlanArgs,
) -> anyhow::Result<String> {
    let mut topics = Vec::new();
    let edit = match &args.file {
        None => Edit::default(),
        Some(path) => {
            let manifest = crate::up::manifest::read(path)?;
            let others =
                manifest.topics.len() + manifest.consumer_groups.len() + manifest.others.len();
            if others > 0 {
                say!(
                    "note: of the {others} other objects in the file, the plan covers only the \
                     queues of topics with keepOrder, and confirmations"
                );
            }
            if let Some(warning) = manifest.cluster.spec.brokers.memory_warning() {
                say!("warning: {warning}");
            }
            for topic in &manifest.topics {
                topics.extend(dry_run(topic, &manifest.cluster));
            }
            Edit {
                cluster: Some(manifest.cluster),
                topics: manifest.topics,
                consumer_groups: manifest.consumer_groups,
            }
        }
    };
    let name = edit
        .cluster
        .as_ref()
        .and_then(|manifest| manifest.metadata.name.clone());
    let name = name.or_else(|| args.cluster.clone()).unwrap_or_default();
    let namespace = namespace(edit.cluster.as_ref(), &server.namespace, server.is_named)?;
    let place = (namespace.as_str(), name.as_str());
    let options = operator::for_preview(&namespace);
    let found = Box::pin(preview(server.client.clone(), options, place, edit)).await?;
    let server = Server {
        client: server.client.clone(),
        namespace,
        is_named: server.is_named,
    };
    let mut sections = vec![text(&found)];
    sections.extend(confirmations(&found));
    let affected: BTreeSet<_> = found
        .removed
        .iter()
        .chain(found.abandoned_archives.keys())
        .collect();
    for broker in affected {
        let arguments = ["holdings", "--broker", broker];
        sections.push(
            match admin::output(&server, context, &name, &arguments).await {
                Ok(list) => format!("{broker} holds now:\n{}", list.trim_end()),
                Err(error) => format!("cannot list all that {broker} holds: {error:#}"),
            },
        );
    }
    for words in &topics {
        let words: Vec<_> = words.iter().map(String::as_str).collect();
        let said = admin::output(&server, context, &name, &words).await;
        sections.push(said.unwrap_or_else(|error| format!("no preview of a topic: {error:#}")));
    }
    Ok(sections.join("\n\n"))
}

/// A section for each confirmation that the edit may wait for.
fn confirmations(preview: &Preview) -> Vec<String> {
    let mut sections = Vec::new();
    for (object, requests) in &preview.confirmations {
        sections.extend(
            requests
                .iter()
                .map(|request| confirm::describe(object, request)),
        );
    }
    if !sections.is_empty() {
        let advice = format!(
            "to accept one of these losses in advance, add its token to the object's annotation {ANNOTATION_CONFIRM}:"
        );
        sections.insert(0, advice);
    }
    sections
}

/// The command that previews the change of a topic's fixed list.
fn dry_run(topic: &Topic, cluster: &RocketMQCluster) -> Option<Vec<String>> {
    let broker = |at: &i32| format!("--brokers={}", cluster.spec.brokers.broker_name(*at));
    let mut words = ["topic", "scale", "--dry-run"].map(str::to_owned).to_vec();
    words.push(format!("--queues={}", topic.spec.write_queues));
    words.extend(topic.spec.groups.iter().map(broker));
    words.extend(["--", topic.topic_name()].map(str::to_owned));
    topic.spec.keep_order?.then_some(words)
}

/// Where `kubectl apply` would put a manifest: its own namespace wins over that of the context, and must be the
/// one that `-n` names.
fn namespace(
    manifest: Option<&RocketMQCluster>,
    usual: &str,
    is_named: bool,
) -> anyhow::Result<String> {
    let own = manifest.and_then(|manifest| manifest.metadata.namespace.as_deref());
    let own = own.filter(|own| !own.is_empty()).unwrap_or(usual);
    anyhow::ensure!(
        !is_named || own == usual,
        "the manifest is for namespace {own}, but -n specifies {usual}"
    );
    Ok(own.to_owned())
}

fn text(preview: &Preview) -> String {
    if !preview.problems.is_empty() {
        let problems = preview
            .problems
            .iter()
            .map(|problem| format!("  {problem}"));
        let problems: Vec<String> = problems.collect();
        return format!(
            "nothing would be applied: the manifest is invalid\n{}",
            problems.join("\n")
        );
    }
    if let Some(why) = &preview.held {
        return format!("nothing would be applied: {why}");
    }
    let mut lines = Vec::new();
    let change = |change: &ObjectChange| match &change.field {
        None => format!("create  {}", change.object),
        Some(field) => format!("change  {} ({field})", change.object),
    };
    lines.extend(preview.changes.iter().map(change));
    lines.extend(
        preview
            .deleted
            .iter()
            .map(|object| format!("delete  {object}")),
    );
    let live = preview.live.iter();
    lines.extend(live.map(|(broker, keys)| format!("set     {broker}: {}", keys.join(", "))));
    lines.extend(preview.restarts.iter().map(|pod| format!("restart {pod}")));
    lines.extend(preview.moves.iter().map(|(name, outcome)| match outcome {
        Ok(how) => format!("move    {name} {how}"),
        Err(why) => format!("refuse  to move {name}: {why}"),
    }));
    let removed = preview.removed.iter();
    lines.extend(removed.map(|group| format!("remove  {group}, once it is empty")));
    lines.extend(preview.abandoned_archives.iter().map(|(broker, url)| {
        format!(
            "wait    nothing is applied while {broker} retains history, unless the cluster has the \
             annotation {ANNOTATION_GIVE_UP_ARCHIVE}={url}"
        )
    }));
    lines.extend(preview.order.iter().map(|note| format!("topic   {note}")));
    if lines.is_empty() {
        lines.push("no changes".to_owned());
    }
    let note = "note    the plan does not cover the objects in teams' namespaces";
    lines.extend(preview.omits_teams.then(|| note.to_owned()));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_operator_api::parse_manifest;

    #[test]
    fn a_version_that_is_refused_is_told_with_its_reason() {
        let why = "version 9.0.0 is newer than this operator, 0.1.0";
        let preview = Preview {
            held: Some(why.to_owned()),
            ..Preview::default()
        };
        assert_eq!(text(&preview), format!("nothing would be applied: {why}"));
    }

    #[test]
    fn the_namespace_of_a_manifest_wins_over_the_context_and_must_be_the_one_that_is_named() {
        let of = |metadata: &str, usual: &str, is_named: bool| {
            let text = format!(
                "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\n\
                 metadata: {{name: shop, {metadata}}}\nspec: {{version: 0.1.0}}"
            );
            let manifest = parse_manifest(&text).unwrap();
            namespace(Some(&manifest), usual, is_named).map_err(|error| error.to_string())
        };
        assert_eq!(of("namespace: mq", "default", false).unwrap(), "mq");
        assert_eq!(of("namespace: mq", "mq", true).unwrap(), "mq");
        assert_eq!(of("", "test", true).unwrap(), "test");
        assert_eq!(
            of("namespace: mq", "test", true).unwrap_err(),
            "the manifest is for namespace mq, but -n specifies test"
        );
    }

    #[test]
    fn a_plan_is_a_line_for_each_thing_that_would_be_done() {
        let mut preview = Preview::default();
        assert_eq!(text(&preview), "no changes");
        let object = |name: &str, field: Option<&str>| ObjectChange {
            object: name.to_owned(),
            field: field.map(str::to_owned),
        };
        preview.changes = vec![
            object("Service a", None),
            object("StatefulSet b", Some("spec.replicas")),
        ];
        preview.deleted = vec!["Deployment c".to_owned()];
        let keys = vec!["fileReservedTime".to_owned()];
        preview.live = [("broker-0".to_owned(), keys)].into();
        preview.restarts = vec!["b-1".to_owned()];
        preview.removed = vec!["broker-2".to_owned()];
        assert_eq!(
            text(&preview),
            "create  Service a\nchange  StatefulSet b (spec.replicas)\ndelete  Deployment c\n\
             set     broker-0: fileReservedTime\nrestart b-1\nremove  broker-2, once it is empty"
        );
        preview.omits_teams = true;
        assert!(text(&preview).ends_with("objects in teams' namespaces"));
    }
}
