//! What earlier runs left in the data folder, and whether it fits the manifest.
//!
//! **Invariant:** [`judge`] is a function of its arguments. What would serve one cluster's messages as
//! another's, or give a group to a broker that may lack messages, is refused before anything starts.

use crate::plan::{LocalPlan, ProcessPlan, Role};
use rmq_protocol::java_properties;
use std::path::{Path, PathBuf};

/// The file that a broker writes once controllers gave it an id.
const IDENTITY: &str = "brokerIdentity";
/// Names in one line.
const NAMES_MAX: usize = 8;

/// Data that does not fit the manifest.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FoundError {
    /// Messages of a cluster of another name.
    #[error(
        "{path} holds messages of cluster {theirs}, but the manifest is for cluster {ours}: \
         choose another directory with --data"
    )]
    OtherCluster {
        /// Folder of the first such broker.
        path: PathBuf,
        /// Whose they are.
        theirs: String,
        /// The manifest's cluster.
        ours: String,
    },
    /// A group that had controllers, and the manifest has none.
    #[error(
        "{name} was one of several replicas, and only the controllers know which of them has the \
         newest messages: keep spec.controller in the manifest, or choose another directory with \
         --data"
    )]
    WasReplicated {
        /// The broker.
        name: String,
    },
}

/// The folder of a process of an earlier run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Found {
    /// Its name.
    pub(crate) name: String,
    pub(crate) role: Role,
    /// A broker's cluster.
    pub(crate) cluster: Option<String>,
    /// Whether controllers gave it an id.
    pub(crate) is_member: bool,
}

/// Every folder in `dir` in which a process had its data, by name.
pub(crate) fn look(dir: &Path) -> Vec<Found> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let mut found: Vec<Found> = entries.filter_map(|entry| one(&entry.path())).collect();
    found.sort_by(|a, b| a.name.cmp(&b.name));
    found
}

/// Whether `dir` is the folder of a broker to which the controllers of `cluster` gave an id.
pub(crate) fn is_member(dir: &Path, cluster: &str) -> bool {
    one(dir).is_some_and(|it| it.is_member && it.cluster.as_deref() == Some(cluster))
}

fn one(dir: &Path) -> Option<Found> {
    let data = dir.join("data");
    let roles = [Role::NameServer, Role::Controller, Role::Broker];
    let role = roles
        .into_iter()
        .find(|role| dir.join(role.config_file()).is_file() && data.is_dir())?;
    let text = std::fs::read(dir.join(role.config_file())).unwrap_or_default();
    let mut keys = java_properties::parse_map(&text).unwrap_or_default();
    Some(Found {
        name: dir.file_name()?.to_str()?.to_owned(),
        role,
        cluster: keys.remove("brokerClusterName"),
        is_member: data.join(IDENTITY).is_file(),
    })
}

/// Keeps in the plan those former controllers that an earlier run had. Numbers keep no gap: peers are told
/// by their place.
pub(crate) fn keep_former(found: &[Found], plan: &mut LocalPlan) {
    let former = &mut plan.former_controllers;
    let last = former.iter().rposition(|one| was_controller(found, one));
    former.truncate(last.map_or(0, |last| last + 1));
}

fn was_controller(found: &[Found], process: &ProcessPlan) -> bool {
    let mut controllers = found.iter().filter(|one| one.role == Role::Controller);
    controllers.any(|one| one.name == process.name)
}

/// What a person should know of these folders, a line each.
pub(crate) fn judge(
    dir: &Path,
    found: &[Found],
    plan: &LocalPlan,
) -> Result<Vec<String>, FoundError> {
    let planned = |one: &Found| plan.processes().any(|process| process.name == one.name);
    let brokers = found.iter().filter(|one| one.role == Role::Broker);
    let (kept, strange): (Vec<_>, Vec<_>) = brokers.partition(|one| planned(one));
    let theirs = |one: &&Found| one.cluster.as_ref().is_some_and(|c| *c != plan.cluster);
    if let Some(other) = kept.iter().copied().find(theirs) {
        return Err(FoundError::OtherCluster {
            path: dir.join(&other.name),
            theirs: other.cluster.clone().unwrap_or_default(),
            ours: plan.cluster.clone(),
        });
    }
    if plan.controllers.is_empty()
        && let Some(member) = kept.iter().find(|one| one.is_member)
    {
        let name = member.name.clone();
        return Err(FoundError::WasReplicated { name });
    }
    let (others, own): (Vec<_>, Vec<_>) = strange.into_iter().partition(theirs);
    let mut lines = changes_of_controllers(dir, found, plan);
    if !own.is_empty() {
        lines.push(format!(
            "{} holds data of {}, which the manifest no longer includes: the data is kept but not \
             served",
            dir.display(),
            names(own.iter().map(|one| one.name.as_str()))
        ));
    }
    if !others.is_empty() {
        lines.push(format!(
            "{} also holds data of another cluster ({}), which is not touched; use --data to give \
             each cluster its own directory",
            dir.display(),
            names(others.iter().map(|one| one.name.as_str()))
        ));
    }
    Ok(lines)
}

/// Which controllers come to those that there were, and which ones go.
fn changes_of_controllers(dir: &Path, found: &[Found], plan: &LocalPlan) -> Vec<String> {
    let all = plan.controllers.iter();
    let (old, new): (Vec<_>, Vec<_>) = all.partition(|one| was_controller(found, one));
    let former = &plan.former_controllers;
    let mut lines = Vec::new();
    if !new.is_empty() && old.len() + former.len() > 0 {
        lines.push(format!(
            "{} holds no data for {}: new controllers copy the state of the others and join the \
             quorum",
            dir.display(),
            names(new.iter().map(|one| one.name.as_str()))
        ));
    }
    if !former.is_empty() {
        lines.push(format!(
            "{} holds data of {}, which the manifest no longer includes: such controllers are \
             removed from the quorum and their data is deleted",
            dir.display(),
            names(former.iter().map(|one| one.name.as_str()))
        ));
    }
    lines
}

fn names<'a>(names: impl ExactSizeIterator<Item = &'a str>) -> String {
    let more = names.len() > NAMES_MAX;
    let mut text = names.take(NAMES_MAX).collect::<Vec<_>>().join(", ");
    if more {
        text.push_str(" and others");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{Placement, PortChoice, plan};

    fn planned(spec: &str) -> LocalPlan {
        let text = format!(
            "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata:\n  name: a\n\
             spec: {{version: 0.1.0, nameServer: {{replicas: 1}}, {spec}}}\n"
        );
        let placement = Placement {
            host: "127.0.0.1".parse().unwrap(),
            ports: PortChoice::Free,
            data_dir: "/d".into(),
            program_version: "0.1.0".to_owned(),
        };
        plan(
            &rmq_operator_api::parse_manifest(&text).unwrap(),
            &placement,
        )
    }

    fn found(name: &str, role: Role) -> Found {
        Found {
            name: name.to_owned(),
            role,
            cluster: (role == Role::Broker).then(|| "a".to_owned()),
            is_member: false,
        }
    }

    fn judged(found: &[Found], spec: &str) -> Result<Vec<String>, String> {
        let mut plan = planned(spec);
        keep_former(found, &mut plan);
        judge(Path::new("/d"), found, &plan).map_err(|error| error.to_string())
    }

    const ALONE: &str = "brokers: {groups: 1, replicasPerGroup: 0}";

    #[test]
    fn data_of_this_cluster_is_no_news() {
        let all = [
            found("broker-0-0", Role::Broker),
            found("namesrv-0", Role::NameServer),
        ];
        assert_eq!(judged(&all, ALONE), Ok(Vec::new()));
        assert_eq!(judged(&[], ALONE), Ok(Vec::new()));
    }

    #[test]
    fn messages_of_another_cluster_are_never_served_as_this_ones() {
        let mut other = found("broker-0-0", Role::Broker);
        other.cluster = Some("b".to_owned());
        let said = judged(&[other.clone()], ALONE).unwrap_err();
        assert!(said.starts_with("/d/broker-0-0 holds messages of cluster b"));
        assert!(said.ends_with("--data"), "{said}");
        other.name = "mq-0-0".to_owned();
        let lines = judged(&[other, found("broker-1-0", Role::Broker)], ALONE).unwrap();
        assert_eq!(lines.len(), 2, "{lines:?}");
        assert!(lines[0].contains("data of broker-1-0, which the manifest"));
        assert!(lines[1].contains("another cluster (mq-0-0)"), "{lines:?}");
    }

    #[test]
    fn a_replica_does_not_become_a_single_broker_by_a_shorter_manifest() {
        let mut member = found("broker-0-0", Role::Broker);
        member.is_member = true;
        let said = judged(&[member.clone()], ALONE).unwrap_err();
        assert!(said.contains("keep spec.controller"), "{said}");
        let spec = "brokers: {groups: 1, replicasPerGroup: 2}";
        assert_eq!(judged(&[member], spec), Ok(Vec::new()));
    }

    #[test]
    fn another_number_of_controllers_is_told_before_they_change() {
        let three = ["controller-0", "controller-1", "controller-2"];
        let three = three.map(|name| found(name, Role::Controller));
        for spec in ["brokers: {replicasPerGroup: 2}", ALONE] {
            assert_eq!(judged(&three, spec), Ok(vec![]));
            assert_eq!(judged(&[], spec), Ok(vec![]));
        }
        let more = judged(&three, "controller: {replicas: 5}").unwrap();
        assert_eq!(more.len(), 1, "{more:?}");
        assert!(more[0].starts_with("/d holds no data for controller-3, controller-4: "));
        let fewer = judged(&three, "controller: {replicas: 1}").unwrap();
        assert_eq!(fewer.len(), 1, "{fewer:?}");
        assert!(fewer[0].starts_with("/d holds data of controller-1, controller-2, which"));
    }

    #[test]
    fn former_controllers_run_up_to_the_last_one_that_has_data() {
        let former = |names: &[&str]| {
            let all = names.iter().map(|name| found(name, Role::Controller));
            let mut plan = planned("controller: {replicas: 1}");
            keep_former(&all.collect::<Vec<_>>(), &mut plan);
            plan.former_controllers.len()
        };
        assert_eq!(former(&["controller-0"]), 0);
        assert_eq!(former(&["controller-0", "controller-2"]), 2);
    }

    #[test]
    fn folders_are_known_by_the_file_that_every_start_writes() {
        let dir = tempfile::tempdir().unwrap();
        let broker = dir.path().join("b-0-0");
        std::fs::create_dir_all(broker.join("data")).unwrap();
        std::fs::create_dir_all(dir.path().join("other/data")).unwrap();
        std::fs::write(broker.join("broker.conf"), "brokerClusterName=c\n").unwrap();
        std::fs::write(broker.join("data").join(IDENTITY), "").unwrap();
        let wanted = Found {
            name: "b-0-0".to_owned(),
            role: Role::Broker,
            cluster: Some("c".to_owned()),
            is_member: true,
        };
        assert_eq!(look(dir.path()), [wanted]);
        assert_eq!(look(&dir.path().join("absent")), []);
    }
}
