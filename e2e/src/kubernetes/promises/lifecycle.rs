//! The lifecycle test's changes that only the operator makes, in chosen pairs and judged by the same model.
//!
//! **Invariant:** every drain here meets messages, so it must wait. It is confirmed only with the values that its test
//! lists, and only after the status has asked for exactly those.

use super::super::Found;
use super::super::cluster::KubeCluster;
use super::super::command::timeout;
use super::super::minio::Minio;
use super::super::rocketmq::{CHANGE, RocketMq, condition, is, message};
use super::storage::{SECOND_CLASS, add_class, ensure_all};
use super::under_load::name_server_outside;
use crate::poll::until_done;
use crate::suite::lifecycle::{
    self, Attempt, Change, Clients, Driver, Event, Life, Outcome, Shape,
};
use anyhow::{Context as _, bail, ensure};
use rmq_net::ClientOptions;
use rmq_types::build::VERSION;
use serde_json::{Value, json};

const NAME: &str = "life";

#[derive(Clone, Copy, Default)]
struct Script {
    steps: &'static str,
    /// The first of its node ports.
    port: u16,
    /// What a removed group still holds when the consumers have caught up.
    give_up: &'static [&'static str],
    /// Whether an object that shrinks is deleted and applied again, instead of edited.
    recreates: bool,
}

pub(super) fn topics(kube: &KubeCluster) -> Found {
    let steps = "AddGroup Start Send(Lite,Sessions) MoveTopic(Sessions) \
                 Send(InFlight,Orders) Send(Transactional,Orders) MoveTopic(Orders) \
                 Send(Plain,Orders) RemoveQueues(Orders) AddQueues(Orders) \
                 Send(Delayed,Orders) MoveTopic(Orders) Send(Batch,Orders)";
    play(
        kube,
        Script {
            steps,
            port: 30811,
            ..Script::default()
        },
    )
}

pub(super) fn groups(kube: &KubeCluster) -> Found {
    let steps = "Start AddGroup Send(Retried,Orders) Send(Timer,Audit) Read Send(Lite,Sessions) RemoveGroup \
                 DeleteTopic(Audit) DeleteTopic(Orders) CreateTopic(Orders) AddGroup Send(Plain,Orders)";
    play(
        kube,
        Script {
            steps,
            port: 30821,
            ..Script::default()
        },
    )
}

pub(super) fn confirmations(kube: &KubeCluster) -> Found {
    let steps = "AddGroup ArchiveOn LengthenRetention(Audit) DeleteConsumer(Agents) Start \
                 Send(Dead,Orders) Send(Plain,Audit) Send(Lite,Sessions) RemoveGroup ArchiveOff";
    let give_up = &["DeadLetters", "History", "TopicsWithoutReader"];
    play(
        kube,
        Script {
            steps,
            port: 30831,
            give_up,
            recreates: false,
        },
    )?;
    let steps = "AddGroup DeleteConsumer(Pullers) DeleteConsumer(Poppers) Start Send(Plain,Orders) RemoveGroup";
    let give_up = &["TopicsWithoutReader"];
    play(
        kube,
        Script {
            steps,
            port: 30836,
            give_up,
            recreates: false,
        },
    )
}

pub(super) fn adoptions(kube: &KubeCluster) -> Found {
    let steps = "AddGroup Start Send(Plain,Orders) RemoveQueues(Orders) Send(Plain,Audit) RemoveGroup AddGroup";
    play(
        kube,
        Script {
            steps,
            port: 30841,
            give_up: &[],
            recreates: true,
        },
    )
}

/// On Kubernetes, `Tune` moves the brokers to smaller volumes of another class, or back.
pub(super) fn moves(kube: &KubeCluster) -> Found {
    add_class(kube)?;
    let steps = "AddReplica Start Send(Retried,Orders) Send(Dead,Orders) Send(Lite,Sessions) \
                 Send(Transactional,Orders) Send(Timer,Orders) Send(InFlight,Orders) Tune \
                 Send(Delayed,Orders) Send(Batch,Orders) RemoveReplica Tune";
    play(
        kube,
        Script {
            steps,
            port: 31641,
            ..Script::default()
        },
    )
}

fn play(kube: &KubeCluster, script: Script) -> Found {
    kube.own()?;
    let life: Life = script.steps.parse()?;
    let shape = life.first_shape();
    let minio = shape.archive.map(|_| Minio::start(kube)).transpose()?;
    let cluster = RocketMq::prepare(kube, NAME)?;
    let bucket = minio
        .as_ref()
        .map(|it| it.offer_to(cluster.namespace()))
        .transpose()?;
    let name_server = name_server_outside(kube, script.port.into())?;
    let mut driver = Administrator {
        cluster,
        script,
        archive: serde_json::from_str(&format!("{{{}}}", bucket.unwrap_or_default()))?,
        clients: Clients::new(&name_server, ClientOptions::default())?,
    };
    driver.apply(&shape, None)?;
    driver.until_applied()?;
    lifecycle::play(&life, &mut driver)?;
    Ok(String::new())
}

/// Changes a cluster with kubectl alone.
struct Administrator<'a> {
    cluster: RocketMq<'a>,
    script: Script,
    archive: Value,
    clients: Clients,
}

impl Administrator<'_> {
    fn apply(&self, shape: &Shape, confirmed: Option<Change>) -> anyhow::Result<()> {
        let mut cluster = json!({
            "apiVersion": "rocketmq.rs/v1alpha1", "kind": "RocketMQCluster", "metadata": {"name": NAME},
            "spec": {
                "version": VERSION,
                "nameServer": {"replicas": 1},
                "listeners": [{"name": "outside", "type": "NodePort", "port": self.script.port}],
                "brokers": {
                    "groups": shape.groups, "replicasPerGroup": shape.replicas,
                    "storage": {"size": "1Gi"}, "terminationGracePeriod": "10s",
                    // No message counts as recent, so only an existing reader begins a queue at its start.
                    "config": {"accessMessageInMemoryMaxRatio": "0"},
                },
                "updateStrategy": {"canary": {"soak": "1s"}},
                "scaleIn": {"quietPeriod": "2s"},
            },
        });
        if shape.archive.is_some() {
            cluster["spec"]["archive"] = self.archive.clone();
        }
        if confirmed == Some(Change::RemoveGroup) {
            cluster["spec"]["scaleIn"]["giveUp"] = json!(self.script.give_up);
        }
        if shape.is_tuned {
            cluster["spec"]["brokers"]["storage"] = json!({"class": SECOND_CLASS, "size": "512Mi"});
        }
        // Kubernetes refuses the change of a topic's type that `Tune` makes on one host.
        let mut untuned = *shape;
        untuned.is_tuned = false;
        let mut items = untuned.objects(NAME);
        items.push(cluster);
        for object in &mut items {
            object["metadata"]["namespace"] = self.cluster.namespace().into();
            if confirmed == Some(Change::ArchiveOff) {
                object["metadata"]["annotations"] = json!({
                    "rocketmq.rs/give-up-archive": self.archive["url"],
                    "rocketmq.rs/allow-retention": object["spec"]["retention"].as_str().unwrap_or("default"),
                });
            }
        }
        let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
        self.cluster.kube.apply(&list.to_string())
    }

    fn kubectl(&self, words: &[&str]) -> Found {
        self.cluster
            .kube
            .slow_kubectl(&[&["-n", self.cluster.namespace()], words].concat())
    }

    /// What the statuses say is outstanding. Fails while one of them is about an earlier spec.
    fn outstanding(&self) -> anyhow::Result<Vec<String>> {
        let mut reasons = Vec::new();
        let list = |kind| self.cluster.kube.list(self.cluster.namespace(), kind, "");
        for object in [list("rmq")?, list("rmqt")?, list("rmqcg")?].concat() {
            let (status, metadata) = (&object["status"], &object["metadata"]);
            let name = &metadata["name"];
            ensure!(
                status["observedGeneration"] == metadata["generation"],
                "{name} is not reconciled"
            );
            for kind in ["Ready", "Stable"] {
                if condition(&object, kind).0 == "False" {
                    reasons.push(format!("{name}: {}", message(&object, kind)));
                }
            }
        }
        Ok(reasons)
    }

    fn until_applied(&self) -> anyhow::Result<Outcome> {
        until_done(CHANGE, "the end of the change", || {
            let reasons = self.outstanding()?;
            ensure!(reasons.is_empty(), "{}", reasons.join("; "));
            Ok(Outcome::Applied)
        })
    }

    fn until_held(&self, words: &str) -> anyhow::Result<Outcome> {
        let reasons = until_done(CHANGE, &format!("a status with {words:?}"), || {
            let reasons = self.outstanding()?.join("; ");
            ensure!(reasons.is_empty() || reasons.contains(words), "{reasons}");
            Ok(reasons)
        })?;
        ensure!(
            !reasons.is_empty(),
            "the change did not wait with {words:?}"
        );
        self.cluster.kube.progress.say(&reasons);
        Ok(Outcome::Held(reasons))
    }

    /// The preview of a group's removal must name what the group holds.
    fn preview(&self, to: &Shape) -> anyhow::Result<()> {
        let mut object = self.cluster.object()?;
        object["spec"]["brokers"]["groups"] = to.groups.into();
        object["metadata"] = json!({"name": NAME});
        object
            .as_object_mut()
            .context("no object")?
            .remove("status");
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, object.to_string())?;
        let words = ["plan", "-f", &file.path().display().to_string()];
        let plan = self.cluster.kube.plugin(self.cluster.namespace(), &words)?;
        ensure!(
            plan.contains("holds now") && plan.contains("orders"),
            "{plan}"
        );
        Ok(())
    }

    fn recreate_without_a_group(&self, to: &Shape) -> anyhow::Result<Outcome> {
        self.cluster.delete()?;
        self.apply(to, None)?;
        let volume = format!("data-{NAME}-broker-{}-0", to.groups);
        self.cluster
            .until(CHANGE, "the undrained volume is named", |it| {
                is(it, "Ready") && message(it, "Degraded").contains(&volume)
            })?;
        Ok(Outcome::Unserved)
    }
}

impl Driver for Administrator<'_> {
    fn clients(&self) -> &Clients {
        &self.clients
    }

    fn change(&mut self, change: Change, to: &Shape, attempt: Attempt) -> anyhow::Result<Outcome> {
        let Script {
            give_up, recreates, ..
        } = self.script;
        let delete = |topic: &str| {
            self.kubectl(&["delete", "rmqt", topic, &timeout(CHANGE)])
                .map(drop)
        };
        match (attempt, change) {
            (Attempt::First, Change::RemoveGroup) if recreates => {
                return self.recreate_without_a_group(to);
            }
            (Attempt::First, Change::RemoveGroup) => self.preview(to)?,
            (Attempt::First, Change::RemoveQueues(topic)) if recreates => {
                self.kubectl(&[
                    "annotate",
                    "rmqt",
                    topic.name(),
                    "rocketmq.rs/skip-cleanup=true",
                ])?;
                delete(topic.name())?;
            }
            (Attempt::First, Change::DeleteTopic(topic)) => delete(topic.name())?,
            _ => {}
        }
        self.apply(to, (attempt == Attempt::Confirmed).then_some(change))?;
        match (attempt, change) {
            (
                Attempt::First,
                Change::RemoveGroup | Change::RemoveQueues(_) | Change::MoveTopic(_),
            ) => self.until_held("it still holds"),
            (Attempt::First, Change::ArchiveOff) => self.until_held("give-up-archive"),
            (Attempt::Drained, Change::RemoveGroup) if !give_up.is_empty() => {
                self.until_held(&format!("add {} to", give_up.join(" and ")))
            }
            (_, Change::Tune) => {
                self.cluster
                    .until(3 * CHANGE, "the move has ended", |it| is(it, "Stable"))?;
                let class = if to.is_tuned {
                    SECOND_CLASS
                } else {
                    "standard"
                };
                ensure_all(&self.cluster, "broker", "/spec/storageClassName", class)?;
                self.until_applied()
            }
            _ => self.until_applied(),
        }
    }

    fn undergo(&mut self, event: Event) -> anyhow::Result<()> {
        bail!("{event:?} is played only on one host")
    }
}
