//! The suite `release`: a rehearsal of publishing, verifying and installing a release.
//!
//! **Invariant:** the cluster is new and its nodes have only the published image, so nothing works by what
//! another test installed.

mod published;

use super::cluster::KubeCluster;
use super::command::{self, timeout};
use super::rocketmq::{CHANGE, READY, RocketMq};
use super::{Found, tools};
use crate::process::output;
use crate::suite::{Case, Chosen, table};
use crate::tutorial::Tutorial;
use anyhow::{Context as _, ensure};
use published::Published;
use rmq_types::build::VERSION;
use serde_json::Value;
use std::fs;

type Test = (&'static str, fn(&Published) -> Found);

const TESTS: &[Test] = &[
    (
        "the manual's commands verify the release and copy it to a private registry",
        follow_manual,
    ),
    (
        "a changed image, a changed install.yaml and another key are refused",
        refuse_changes,
    ),
    (
        "the image also has a signature in the older format, which admission controllers read",
        has_older_signature,
    ),
    (
        "the image carries the license, the notices and the SBOM",
        carries_notices,
    ),
    (
        "install.yaml runs the quickstart, which view can read and edit changes only if allowed",
        install,
    ),
];

pub(crate) fn tests() -> Vec<String> {
    table::names(TESTS)
}

pub(crate) fn run(chosen: &Chosen) -> anyhow::Result<Vec<Case>> {
    let release = Published::start()?;
    Ok(chosen.in_turn(TESTS, |(_, test)| test(&release)))
}

fn follow_manual(release: &Published) -> Found {
    let mirror = format!("{}/mirror", release.registry);
    let page = Tutorial::read("start/release.md", "\n## Verify it")?;
    let mut shell = page.shell(&[]);
    release.prepare(&mut shell);
    shell
        .env("SOURCE", release.place())
        .env("MIRROR", &mirror)
        .env("VERSION", VERSION);
    ensure!(page.check(&mut shell)? > 0, "the page shows no output");
    let manifest = fs::read_to_string(release.file("install-mirror.yaml"))?;
    ensure!(manifest.contains(&format!("{mirror}/rocketmq:{VERSION}")));
    ensure!(
        !manifest.contains(&release.place()),
        "the source is still named"
    );
    Ok(String::new())
}

fn refuse_changes(release: &Published) -> Found {
    let refuses = |line: &str, reason: &str| {
        let verify = release.command(&format!("cosign {line} --insecure-ignore-tlog"));
        let said = command::said(verify, None)?;
        ensure!(!said.ok && said.err.contains(reason), "{line}: {said:?}");
        Ok(())
    };
    // In the same repository, where the signatures of the real image are.
    let changed = format!("{}/rocketmq:changed", release.place());
    let image = release.image();
    let mut manifest = image_manifest(release)?;
    manifest["layers"] = Value::from(vec![manifest["layers"][0].clone(); 2]);
    fs::write(release.file("changed.json"), manifest.to_string())?;
    release.run(&format!("oras manifest push {changed} changed.json"))?;
    refuses(
        &format!("verify --key cosign.pub {changed}"),
        "no signatures found",
    )?;

    let text = fs::read_to_string(release.file("install.yaml"))?;
    fs::write(release.file("changed.yaml"), text.replace(&image, &changed))?;
    refuses(
        "verify-blob --key cosign.pub --bundle install.yaml.sigstore.json changed.yaml",
        "failed to verify signature",
    )?;

    release.run("cosign generate-key-pair --output-key-prefix other")?;
    refuses(
        &format!("verify --key other.pub {image}"),
        "failed to verify signature",
    )?;
    Ok(String::new())
}

fn has_older_signature(release: &Published) -> Found {
    release.run(&format!(
        "cosign verify --new-bundle-format=false --key cosign.pub --insecure-ignore-tlog {}",
        release.image()
    ))?;
    Ok(String::new())
}

fn image_manifest(release: &Published) -> anyhow::Result<Value> {
    let manifest = release.run(&format!("oras manifest fetch {}", release.image()))?;
    Ok(serde_json::from_str(&manifest)?)
}

fn carries_notices(release: &Published) -> Found {
    const FOLDER: &str = "usr/share/doc/rocketmq";
    let manifest = image_manifest(release)?;
    let layer = manifest["layers"][0]["digest"]
        .as_str()
        .context("no layer")?;
    release.run(&format!(
        "oras blob fetch --output layer.tgz {}/rocketmq@{layer}",
        release.place()
    ))?;
    release.run(&format!("tar -xzf layer.tgz {FOLDER}"))?;
    for (name, expected) in [
        ("LICENSE", "Apache License"),
        (
            "THIRD-PARTY-NOTICES.txt",
            "GNU LESSER GENERAL PUBLIC LICENSE",
        ),
        ("THIRD-PARTY-NOTICES.txt", "Tokio Contributors"),
        ("THIRD-PARTY-NOTICES-RUST.html", "Rust Standard Library"),
        ("sbom.cdx.json", "/glibc@2."),
    ] {
        let text = fs::read_to_string(release.file(FOLDER).join(name)).context(name)?;
        ensure!(text.contains(expected), "{name} lacks {expected:?}");
    }
    Ok(String::new())
}

fn install(release: &Published) -> Found {
    // The nodes cannot reach this host's loopback, so the image is pulled for them.
    let image = release.image();
    release.run(&format!(
        "skopeo copy --src-tls-verify=false docker://{image} docker-archive:pulled.tar:{image}"
    ))?;
    let repository = format!("{}/rocketmq", release.place());
    let kube = KubeCluster::with_only(&repository, &release.file("pulled.tar"))?;
    let manifest = fs::read_to_string(release.file("install.yaml"))?;
    kube.apply(&manifest)?;
    let rollout = [
        "rollout",
        "status",
        "--namespace=rocketmq-system",
        "deployment/rocketmq-operator",
    ];
    output(kube.kubectl_command(&rollout).arg(timeout(CHANGE)))?;

    let cluster = RocketMq::prepare(&kube, "quickstart")?;
    let example = tools::workspace().join("examples/quickstart.yaml");
    kube.kubectl(&[
        "-n",
        cluster.namespace(),
        "apply",
        "-f",
        &example.to_string_lossy(),
    ])?;
    cluster.until_ready(READY)?;
    cluster.until_toolbox()?;
    cluster.admin(&["topic", "create", "hello"])?;
    cluster.send_and_count("hello", 1, 1)?;
    // As an upgrade does.
    kube.apply(&manifest)?;
    check_roles(&kube, cluster.namespace(), release)?;
    kube.crashes.check()?;
    Ok(String::new())
}

fn check_roles(kube: &KubeCluster, namespace: &str, release: &Published) -> anyhow::Result<()> {
    let kubectl = |line: &str| {
        let words: Vec<&str> = ["-n", namespace]
            .into_iter()
            .chain(line.split(' '))
            .collect();
        kube.try_kubectl(&words, None)
    };
    let allowed = |line: &str| command::until(CHANGE, line, || Ok(kubectl(line)?.ok));
    let forbidden = |line: &str| {
        let said = kubectl(line)?;
        ensure!(said.err.contains("is forbidden"), "{line}: {said:?}");
        Ok(())
    };
    let change = |role: &str| format!("--as={role} label rmq quickstart {role}=yes");
    for role in ["view", "edit", "admin"] {
        allowed(&format!(
            "create rolebinding {role} --clusterrole={role} --user={role}"
        ))?;
        allowed(&format!(
            "--as={role} get rmq,rmqbg,rmqt,rmqcg,rmquser,rmqacl,rmqop"
        ))?;
        forbidden(&change(role))?;
    }
    let chart = format!("oci://{}/charts/rocketmq-operator-crds", release.place());
    release.run(&format!(
        "helm pull --plain-http --untar --version {VERSION} {chart}"
    ))?;
    kube.apply(&release.run("helm template rocketmq-operator-crds --show-only templates/roles.yaml --set rbac.aggregateToEdit=true")?)?;
    allowed(&change("edit"))?;
    allowed(&change("admin"))?;
    forbidden(&change("view"))?;
    forbidden("--as=admin label rmqbg --all admin=yes")
}
