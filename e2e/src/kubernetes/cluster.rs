//! A Kubernetes cluster as its users see it: through kubectl and helm.
//!
//! **Invariant:** a test changes nothing outside the namespaces that it made, but for what is meant
//! for all tests: the kinds and one operator.

use super::NotHere;
use super::api::{Api, path_of};
use super::command::{self, Progress, Said};
use super::crashes::Crashes;
use super::docker::{Docker, docker, load_into_node};
use super::namespace;
use super::node_image;
use super::own::OwnCluster;
use super::program;
use super::source::Source;
use super::tools;
use crate::lanes::side_by_side;
use anyhow::Context as _;
use rmq_types::build::VERSION;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// Seconds after which nobody follows an operation any more: it has ended by then, unless no operator works.
const FOLLOWED: &str = "660";
/// Between two looks at an object: the API server shares its cores with what is waited for.
const LOOK: Duration = Duration::from_millis(400);
/// Name under which the product's image is put into nodes.
const IMAGE: &str = "localhost/rocketmq";

/// A cluster to test on.
#[derive(Debug)]
pub(super) struct KubeCluster {
    kubectl: PathBuf,
    helm: PathBuf,
    kubeconfig: PathBuf,
    /// Repository and tag of the product's image.
    image: (String, String),
    /// Containers that are its nodes, where they are containers of this computer.
    nodes: Vec<String>,
    pub(super) crashes: Crashes,
    // In the order in which they are dropped: proxy, nodes, daemon, folder.
    api: Option<Api>,
    own: Option<OwnCluster>,
    docker_daemon: Option<Docker>,
    folder: tempfile::TempDir,
    /// Tells how far a test is.
    pub(super) progress: Progress,
}

impl KubeCluster {
    /// Gets a cluster with the product's image in its nodes.
    pub(super) fn ready(source: &Source) -> anyhow::Result<Self> {
        let mut cluster = Self::new(IMAGE)?;
        match source {
            Source::Own { keep } => cluster.start_own(*keep, tools::image_archive()?)?,
            Source::Kind(name) => cluster.find_kind(name)?,
            Source::Given { kubeconfig, image } => {
                cluster.kubectl = tools::own_kubectl()?;
                kubeconfig.clone_into(&mut cluster.kubeconfig);
                let (repository, tag) = image
                    .rsplit_once(':')
                    .context("E2E_IMAGE needs a tag: NAME:TAG")?;
                cluster.image = (repository.to_owned(), tag.to_owned());
            }
        }
        cluster.connect()
    }

    /// Starts a new cluster whose nodes have the product only as the image of this archive.
    pub(super) fn with_only(repository: &str, archive: &Path) -> anyhow::Result<Self> {
        let mut cluster = Self::new(repository)?;
        cluster.start_own(false, Some(archive.to_owned()))?;
        cluster.connect()
    }

    /// Starts a new cluster with an image of the tested binary.
    pub(super) fn with_tested_binary() -> anyhow::Result<Self> {
        let mut cluster = Self::new(IMAGE)?;
        cluster.start_own(false, None)?;
        cluster.connect()
    }

    fn new(repository: &str) -> anyhow::Result<Self> {
        let progress = Progress::start();
        let folder = tempfile::tempdir().context("no temporary folder")?;
        let program = crate::cluster::program()?.canonicalize()?;
        std::os::unix::fs::symlink(program, folder.path().join("kubectl-rmq"))?;
        Ok(Self {
            kubectl: PathBuf::new(),
            helm: tools::helm()?,
            kubeconfig: folder.path().join("kubeconfig"),
            image: (repository.to_owned(), VERSION.to_owned()),
            nodes: Vec::new(),
            crashes: Crashes::default(),
            api: None,
            own: None,
            docker_daemon: None,
            folder,
            progress,
        })
    }

    fn connect(mut self) -> anyhow::Result<Self> {
        let api = Api::start(
            &self.kubectl,
            &self.kubeconfig,
            self.folder.path(),
            self.progress,
        )?;
        self.api = Some(api);
        Ok(self)
    }

    /// Without a `shipped` archive, the nodes get an image of the tested binary.
    fn start_own(&mut self, keep: bool, shipped: Option<PathBuf>) -> anyhow::Result<()> {
        let mut daemon = Docker::ready(self.folder.path(), self.progress)?;
        if keep {
            daemon.keep()?;
        }
        // For what removes its containers after Ctrl-C: the fixture, and the build of the node image.
        let _lease = daemon.lease()?;
        self.docker_daemon = Some(daemon);
        let archive = if let Some(archive) = shipped {
            archive
        } else {
            self.progress
                .say("an image of the program that the tests built");
            program::archive(self.folder.path(), &self.image_name())?
        };
        let (own, kubectl) = node_image::cluster(self.folder.path(), keep, self.progress)?;
        self.kubectl = kubectl;
        self.kubeconfig = own.kubeconfig(self.folder.path())?;
        self.nodes = own.nodes();
        self.own = Some(own);
        self.crashes = Crashes::on(self.nodes.clone())?;
        self.load(&archive)?;
        self.clear()
    }

    /// Removes a cluster that this run started, and fails if anything of it is left on the host.
    pub(super) fn remove(mut self) -> anyhow::Result<()> {
        self.api = None;
        self.own.take().map_or(Ok(()), OwnCluster::remove)
    }

    /// Takes away what a run that was cut off left in a kept cluster.
    fn clear(&self) -> anyhow::Result<()> {
        let words = [
            "delete",
            "namespaces",
            "-l",
            namespace::LABEL,
            "--wait=false",
        ];
        self.kubectl(&words).map(|_| ())
    }

    fn find_kind(&mut self, name: &str) -> anyhow::Result<()> {
        let archive = match tools::image_archive()? {
            Some(archive) => archive,
            None => program::archive(self.folder.path(), &self.image_name())?,
        };
        self.kubectl = tools::own_kubectl()?;
        let filter = format!("label=io.x-k8s.kind.cluster={name}");
        let nodes = docker(&["ps", "--filter", &filter, "--format", "{{.Names}}"])?;
        self.nodes = nodes.lines().map(str::to_owned).collect();
        anyhow::ensure!(!self.nodes.is_empty(), "no kind cluster {name} runs here");
        let mut command = Command::new("kind");
        command.args(["get", "kubeconfig", "--name", name]);
        std::fs::write(&self.kubeconfig, command::output(command, None)?)?;
        self.load(&archive)
    }

    /// Puts the image of an archive into every node.
    pub(super) fn load(&self, archive: &Path) -> anyhow::Result<()> {
        self.progress.say("the product's image into every node");
        let loaded = side_by_side(&self.nodes, |node| load_into_node(node, archive));
        loaded.into_iter().collect()
    }

    /// Gives the product's image one more tag in every node.
    pub(super) fn tag_image(&self, tag: &str) -> anyhow::Result<()> {
        let (old, new) = (self.image_name(), format!("{}:{tag}", self.image.0));
        for node in &self.nodes {
            docker(&[
                "exec", node, "ctr", "-n", "k8s.io", "images", "tag", "--force", &old, &new,
            ])?;
        }
        Ok(())
    }

    /// The containers of this run; a promise that needs them is skipped on a cluster of somebody else.
    pub(super) fn own(&self) -> Result<&OwnCluster, NotHere> {
        self.own.as_ref().ok_or(NotHere("the nodes are not ours"))
    }

    /// Containers that are its nodes; none where they are not ours to touch.
    pub(super) fn nodes(&self) -> &[String] {
        &self.nodes
    }

    /// Repository and tag of the product's image.
    pub(super) fn image(&self) -> (&str, &str) {
        (&self.image.0, &self.image.1)
    }

    /// The product's image as pods name it.
    pub(super) fn image_name(&self) -> String {
        format!("{}:{}", self.image.0, self.image.1)
    }

    /// kubectl, whatever it answers.
    pub(super) fn try_kubectl(&self, words: &[&str], input: Option<&str>) -> anyhow::Result<Said> {
        let mut command = Command::new(&self.kubectl);
        command
            .env("KUBECONFIG", &self.kubeconfig)
            // It ends before it would gain from collecting garbage.
            .env("GOGC", "off")
            // Before the words: what follows `exec … --` is not kubectl's.
            .args(["--request-timeout", "30s"])
            .args(words);
        command::said(command, input)
    }

    /// kubectl for what takes as long as its own words allow.
    pub(super) fn slow_kubectl(&self, words: &[&str]) -> anyhow::Result<String> {
        command::output(self.kubectl_command(words), None)
    }

    /// kubectl, for the caller to start.
    pub(super) fn kubectl_command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(&self.kubectl);
        command
            .arg("--kubeconfig")
            .arg(&self.kubeconfig)
            .args(words);
        command
    }

    /// kubectl, which must succeed.
    pub(super) fn kubectl(&self, words: &[&str]) -> anyhow::Result<String> {
        let said = self.try_kubectl(words, None)?;
        anyhow::ensure!(said.ok, "kubectl {}: {}", words.join(" "), said.err.trim());
        Ok(said.out)
    }

    /// `kubectl rmq` about a namespace, which must succeed; what it answers, without what it says meanwhile.
    pub(super) fn plugin(&self, namespace: &str, words: &[&str]) -> anyhow::Result<String> {
        command::output(self.plugin_command(namespace, words), None)
    }

    /// The same command, not yet started.
    pub(super) fn plugin_command(&self, namespace: &str, words: &[&str]) -> Command {
        let folder = self.folder.path();
        // kubectl finds its plugins there.
        let path = std::env::var("PATH").unwrap_or_default();
        // The plugin in turn finds kubectl.
        let tools = self.kubectl.parent().unwrap_or(folder);
        let path = format!("{}:{path}:{}", folder.display(), tools.display());
        let mut command = Command::new("timeout");
        command
            .env("KUBECONFIG", &self.kubeconfig)
            .env("PATH", path)
            .env("KUBECTL_PATH", &self.kubectl)
            .arg(FOLLOWED)
            .arg(&self.kubectl)
            .args(["rmq", "--namespace", namespace])
            .args(words);
        command
    }

    /// Applies a manifest.
    pub(super) fn apply(&self, manifest: &str) -> anyhow::Result<()> {
        let said = self.try_kubectl(&["apply", "-f", "-"], Some(manifest))?;
        anyhow::ensure!(said.ok, "kubectl apply: {}", said.err.trim());
        Ok(())
    }

    /// helm, whatever it answers.
    pub(super) fn try_helm(&self, words: &[&str]) -> anyhow::Result<Said> {
        let mut command = Command::new(&self.helm);
        command
            .env("KUBECONFIG", &self.kubeconfig)
            .env("HELM_CACHE_HOME", self.folder.path().join("helm-cache"))
            .env("HELM_CONFIG_HOME", self.folder.path().join("helm-config"))
            .env("HELM_DATA_HOME", self.folder.path().join("helm-data"))
            .current_dir(tools::workspace())
            .args(words);
        command::said(command, None)
    }

    /// helm, which must succeed.
    pub(super) fn helm(&self, words: &[&str]) -> anyhow::Result<String> {
        let said = self.try_helm(words)?;
        anyhow::ensure!(
            said.ok,
            "helm {}: {}{}",
            words.join(" "),
            said.err.trim(),
            said.out.trim()
        );
        Ok(said.out)
    }

    /// An object, if it is there. `kind` as [`Api`] knows it.
    pub(super) fn get(
        &self,
        namespace: &str,
        kind: &str,
        name: &str,
    ) -> anyhow::Result<Option<Value>> {
        let api = self.api.as_ref().context("no proxy runs")?;
        api.get(namespace, kind, name)
    }

    /// What the API server says at a path that is no object.
    pub(super) fn text(&self, path: &str) -> anyhow::Result<String> {
        let api = self.api.as_ref().context("no proxy runs")?;
        api.text(path)
    }

    /// As [`Api::write`]: for what is not worth a start of kubectl.
    pub(super) fn write(&self, method: &str, path: &str, body: &str) -> anyhow::Result<()> {
        let api = self.api.as_ref().context("no proxy runs")?;
        api.write(method, path, body)
    }

    /// The socket at which the API server takes plain HTTP, with every right.
    pub(super) fn api_socket(&self) -> anyhow::Result<&Path> {
        Ok(&self.api.as_ref().context("no proxy runs")?.socket)
    }

    /// Whether the API server is ready.
    pub(super) fn answers(&self) -> bool {
        self.text("/readyz").is_ok()
    }

    /// The objects of a kind, or of several separated by commas, with these labels.
    pub(super) fn list(
        &self,
        namespace: &str,
        kinds: &str,
        labels: &str,
    ) -> anyhow::Result<Vec<Value>> {
        let text = match path_of(namespace, kinds) {
            Ok(path) => self.text(&format!("{path}?labelSelector={labels}"))?,
            Err(_) => self.kubectl(&["-n", namespace, "get", kinds, "-l", labels, "-o", "json"])?,
        };
        let mut list: Value = serde_json::from_str(&text)?;
        match list["items"].take() {
            Value::Array(items) => Ok(items),
            _ => anyhow::bail!("kubectl get {kinds}: no list"),
        }
    }

    /// Waits until an object is as it should be.
    pub(super) fn until_object(
        &self,
        (namespace, kind, name): (&str, &str, &str),
        limit: Duration,
        what: &str,
        mut holds: impl FnMut(&Value) -> bool,
    ) -> anyhow::Result<Value> {
        let mut last = None;
        crate::poll::until_every(LOOK, limit, what, || {
            last = self.get(namespace, kind, name)?;
            Ok(last.as_ref().is_some_and(&mut holds))
        })
        .with_context(|| match &last {
            Some(object) => format!("{kind}/{name} has the status {}", object["status"]),
            None => format!("{kind}/{name} is not there"),
        })?;
        last.with_context(|| format!("{kind}/{name} is gone"))
    }
}
