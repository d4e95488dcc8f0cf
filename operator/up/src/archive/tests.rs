//! What a data folder allows, and what its brokers are told.

use super::*;
use crate::plan::{Placement, PortChoice, plan};
use std::os::unix::fs::PermissionsExt as _;
use tempfile::TempDir;

const RESTORE: &str = "restoreFrom: {url: 'file:///a'}";
const EARLIER: &str = "restoreFrom: {url: 'file:///a', time: '2030-01-31T09:00:00Z'}";
const STANDBY: &str = "restoreFrom: {url: 'file:///a', standby: true}";
const ARCHIVE: &str = "archive: {url: 's3://a', credentialsSecret: keys}";

#[derive(Debug)]
struct Run {
    archive: LocalArchive,
    plan: LocalPlan,
    notes: Vec<String>,
}

/// `spec` may be followed by further objects.
fn run_with(
    dir: &TempDir,
    (spec, objects): (&str, &str),
    promotes: bool,
    holder: Option<&str>,
) -> Result<Run, ArchiveError> {
    let text = format!(
        "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata: {{name: a}}\n\
         spec: {{version: 0.1.0, brokers: {{groups: 2, replicasPerGroup: 1}}, {spec}}}\n{objects}"
    );
    let manifest = rmq_operator_api::read_manifest(text.as_bytes()).unwrap();
    let placement = Placement {
        host: "127.0.0.1".parse().unwrap(),
        ports: PortChoice::Free,
        data_dir: dir.path().to_owned(),
        program_version: "0.1.0".to_owned(),
    };
    let mut plan = plan(&manifest.cluster, &placement);
    let given = (&manifest.cluster, &manifest.contents);
    let (archive, notes) = LocalArchive::prepare(dir.path(), &mut plan, given, promotes, holder)?;
    archive.set_restore_keys(&mut plan, None);
    Ok(Run {
        archive,
        plan,
        notes,
    })
}

fn run(dir: &TempDir, spec: &str) -> Result<Run, ArchiveError> {
    run_with(dir, (spec, ""), false, None)
}

impl Run {
    /// The value of a key for each broker.
    fn values(&self, key: &str) -> Vec<&str> {
        let lines =
            (self.plan.brokers.iter()).flat_map(|it| it.config.lines().chain(it.restore.lines()));
        lines
            .filter_map(|line| line.strip_prefix(key)?.strip_prefix('='))
            .collect()
    }
}

#[test]
fn a_cluster_without_an_archive_leaves_no_record_and_gets_no_keys() {
    let dir = TempDir::new().unwrap();
    let run = run(&dir, "").unwrap();
    assert!(run.values("archiveUrl").is_empty() && run.values("restoreUrl").is_empty());
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[test]
fn the_incarnation_outlasts_runs_without_an_archive_but_not_a_restore() {
    let dir = TempDir::new().unwrap();
    let incarnation = |spec: &str| {
        run(&dir, spec)
            .unwrap()
            .values("archiveIncarnation")
            .join(" ")
    };
    let first = incarnation(ARCHIVE);
    assert_eq!(first.split(' ').count(), 4);
    assert!(run(&dir, "").unwrap().notes[0].contains("this run archives nothing"));
    assert_eq!(incarnation(ARCHIVE), first);
    assert_ne!(incarnation(&format!("{ARCHIVE}, {RESTORE}")), first);
}

#[test]
fn a_restore_needs_an_empty_folder_but_resumes_in_its_own_without_being_named_again() {
    let dir = TempDir::new().unwrap();
    let holding = |spec| run_with(&dir, (spec, ""), false, Some("broker-0-0"));
    assert!(matches!(holding(RESTORE), Err(ArchiveError::HoldsData(_))));
    run(&dir, RESTORE).unwrap();
    let modes = ["Restore", "Wait", "Restore", "Wait"];
    assert_eq!(holding("").unwrap().values("restoreMode"), modes);
    assert_eq!(holding(EARLIER).unwrap().values("restoreTime").len(), 4);
}

#[test]
fn once_a_group_is_restored_another_time_is_refused_and_afterwards_the_same_is_ignored() {
    let dir = TempDir::new().unwrap();
    let mut archive = run(&dir, RESTORE).unwrap().archive;
    for stage in [Stage::SomeGroups, Stage::AllGroups] {
        archive.reach(stage).unwrap();
        assert!(matches!(
            run(&dir, EARLIER),
            Err(ArchiveError::AlreadyRestored)
        ));
    }
    let again = run(&dir, RESTORE).unwrap();
    assert!(again.values("restoreUrl").is_empty());
    assert!(again.notes[0].contains("restored already"));
}

#[test]
fn a_restored_cluster_keeps_the_way_to_its_source_only_with_an_archive() {
    let dir = TempDir::new().unwrap();
    let mut archive = run(&dir, RESTORE).unwrap().archive;
    archive.reach(Stage::AllGroups).unwrap();
    assert_eq!(run(&dir, "").unwrap().plan.brokers[0].restored, "");
    for broker in run(&dir, ARCHIVE).unwrap().plan.brokers {
        assert!(broker.restored.contains("restoreMode=Completed\n"));
        assert!(broker.restored.contains("restoreUrl=") && broker.restore.is_empty());
    }
}

#[test]
fn a_standby_ends_only_by_a_promotion_that_reaches_every_group() {
    let dir = TempDir::new().unwrap();
    let promote = || run_with(&dir, ("", ""), true, None);
    assert!(matches!(promote(), Err(ArchiveError::NoStandby)));
    run(&dir, STANDBY).unwrap();
    assert_eq!(
        run(&dir, RESTORE).unwrap().values("restoreMode")[0],
        "Standby"
    );
    let mut run_on = promote().unwrap();
    let forced = Some(Promotion::Forced);
    run_on.archive.set_restore_keys(&mut run_on.plan, forced);
    assert_eq!(run_on.values("restoreMode")[..2], ["ForcePromote", "Wait"]);
    run_on.archive.reach(Stage::SomeGroups).unwrap();
    assert!(matches!(
        run(&dir, STANDBY),
        Err(ArchiveError::PartlyPromoted)
    ));
    run_on.archive.reach(Stage::AllGroups).unwrap();
    assert!(promote().unwrap().archive.source().is_none());
}

#[test]
fn a_damaged_record_is_an_error_and_not_a_new_incarnation() {
    let dir = TempDir::new().unwrap();
    std::fs::write(dir.path().join(RECORD_FILE), "{").unwrap();
    let error = run(&dir, ARCHIVE).unwrap_err().to_string();
    assert!(error.ends_with(RECORD_FILE), "{error}");
}

fn secret(body: &str) -> String {
    format!("---\napiVersion: v1\nkind: Secret\nmetadata: {{name: keys}}\n{body}\n")
}

#[test]
fn a_secret_of_the_manifest_becomes_private_files_that_go_with_it() {
    let dir = TempDir::new().unwrap();
    let spec =
        "archive: {url: 's3://a', credentialsSecret: keys, caBundle: {secret: keys, key: B}}";
    let objects = secret("data: {A: aHVudGVyMg==}\nstringData: {B: pem}");
    let with = run_with(&dir, (spec, &objects), false, None).unwrap();
    let file = Path::new(with.values("archiveCredentialsDir")[0]).join("A");
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "hunter2");
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o077, 0);
    let ca = std::fs::read_to_string(with.values("archiveCaFile")[0]);
    assert_eq!(ca.unwrap(), "pem");
    let without = run(&dir, ARCHIVE).unwrap();
    assert!(without.notes[0].ends_with("come from the environment"));
    assert!(without.values("archiveCredentialsDir").is_empty() && !file.exists());
}

#[test]
fn a_malformed_secret_is_refused_without_its_value() {
    let dir = TempDir::new().unwrap();
    for body in [
        "data: {A: hunter2!}",
        "stringData: {../A: hunter2}",
        "stringData: {A: [hunter2]}",
    ] {
        let error = run_with(&dir, (ARCHIVE, &secret(body)), false, None).unwrap_err();
        let error = error.to_string();
        assert!(
            error.starts_with("Secret keys: ") && !error.contains("hunter2"),
            "{error}"
        );
    }
}

#[test]
fn a_default_retention_is_lengthened_as_written_but_not_shortened() {
    let dir = TempDir::new().unwrap();
    for (field, millis, stays) in [
        (", retention: 1h", Some("3600000"), false),
        ("", None, false),
        (", retention: 10d", Some("864000000"), false),
        ("", Some("864000000"), true),
        (", retention: 5d", Some("864000000"), true),
    ] {
        let run = run(&dir, &format!("archive: {{url: 's3://a'{field}}}")).unwrap();
        assert_eq!(run.values(archive_keys::RETENTION).pop(), millis);
        assert_eq!(run.notes.concat().contains("allow-retention"), stays);
    }
}

#[test]
fn a_lower_file_reserved_time_is_refused_until_it_is_confirmed_if_a_log_file_is_older() {
    let dir = TempDir::new().unwrap();
    let broker = run(&dir, "").unwrap().plan.brokers.remove(0);
    let log = broker.data_dir().join("commitlog");
    std::fs::create_dir_all(&log).unwrap();
    std::fs::write(broker.config_path(), "fileReservedTime=100").unwrap();
    let file = std::fs::File::create(log.join("0")).unwrap();
    run(&dir, "").unwrap();
    file.set_modified(std::time::UNIX_EPOCH).unwrap();
    let error = run(&dir, "").unwrap_err().to_string();
    assert!(error.ends_with("allow-retention=3d"), "{error}");
    let confirmed = "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nspec: {version: 0.1.0}\n\
                     metadata: {name: a, annotations: {rocketmq.rs/allow-retention: 3d}}";
    let confirmed = rmq_operator_api::parse_manifest(confirmed).unwrap();
    assert_eq!(loses_log(&confirmed, &broker), None);
}
