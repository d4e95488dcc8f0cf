//! A cluster of `rocketmq up` with keyed topics, and what the tests do to all of them.
//!
//! **Invariant:** the cluster's folder stays unless the test ends well. A list is given as the queues of each group.

use crate::client::{Caller, records};
use crate::cluster::{Builder, Cluster, manifest, program};
use crate::poll::{until, until_done, until_every};
use crate::report::BrokerReport;
use crate::requests;
use crate::suite::fixtures::group::Group;
use crate::suite::unnoticed::{Applications, Endpoints};
use anyhow::Context as _;
use rmq_admin::{
    OrderError, OrderPhase, OrderStatus, QueueCounts, Scope, TOOLS_GROUP, TopicChange,
};
use rmq_protocol::order::{ATTRIBUTE, OrderPlan, OrderReport, SYNC_ORDER};
use rmq_protocol::remoting::Command;
use rmq_types::TopicName;
use rustix::process::Signal;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::Path;
use std::time::Duration;

pub(super) const LITE: &str = "lite-keyed";
const LIMIT: Duration = Duration::from_secs(150);
const POLL: Duration = Duration::from_millis(500);
const SMALL_FILES: &str = "mappedFileSizeCommitLog: '16777216', mappedFileSizeConsumeQueue: '200000', \
    maxHashSlotNum: '1000', maxIndexNum: '100000'";

pub(super) struct Stage {
    caller: Caller,
    pub(super) group: Group,
    topics: &'static [&'static str],
}

pub(super) fn is_remoting(topic: &str) -> bool {
    ["java5-keyed", "java4-keyed", "go-keyed"].contains(&topic)
}

fn list(counts: &[u32]) -> QueueCounts {
    let used = counts.iter().enumerate().filter(|(_, count)| **count > 0);
    used.map(|(group, count)| (format!("broker-{group}"), *count))
        .collect()
}

/// As the clients derive it.
fn key_of(number: u64) -> u64 {
    number / 2 % if number.is_multiple_of(2) { 16 } else { 1000 }
}

impl Stage {
    pub(super) fn start(
        binary: &Path,
        (groups, replicas): (u32, u32),
        topics: &'static [&'static str],
    ) -> anyhow::Result<Self> {
        let controller = if replicas > 0 {
            "controller: {replicas: 1}"
        } else {
            ""
        };
        let fields = format!(
            "brokers: {{groups: {groups}, replicasPerGroup: {replicas}, config: {{{SMALL_FILES}}}}}, \
             proxy: {{replicas: 1}}, {controller}"
        );
        Self::up(
            Cluster::builder(manifest::cluster("order", &fields)),
            binary,
            topics,
        )
    }

    fn up(
        builder: Builder,
        binary: &Path,
        topics: &'static [&'static str],
    ) -> anyhow::Result<Self> {
        let cluster = builder
            .binary(binary)
            .restart_within(1)
            .kept_on_failure()
            .start()?;
        eprintln!("logs and data: {}", cluster.root().display());
        Ok(Self {
            caller: Caller::new(LIMIT),
            group: Group::of(cluster, binary.to_owned())?,
            topics,
        })
    }

    pub(super) fn upgrade(self) -> anyhow::Result<Self> {
        self.group.kill_proxy()?;
        let again = Cluster::builder(self.group.cluster.manifest());
        Self::up(
            again.folder(self.group.cluster.stop()?),
            &program()?,
            self.topics,
        )
    }

    pub(super) fn end(
        mut self,
        load: Applications,
        tables: anyhow::Result<Vec<String>>,
    ) -> anyhow::Result<String> {
        let tables = tables.with_context(|| load.logs())?;
        load.discard_logs()?;
        self.group.cluster.discard_data();
        self.group.kill_proxy()?;
        Ok(tables.join("\n"))
    }

    fn admin(&self, line: &str) -> anyhow::Result<()> {
        let words: Vec<_> = line.split_whitespace().collect();
        self.group.admin_verb(&words).map(drop)
    }

    /// Creates the topics on the first so many groups, and their consumer groups on all.
    pub(super) fn create(&self, groups: u32, queues: u32) -> anyhow::Result<()> {
        let on: Vec<_> = (0..groups).map(|it| format!("-b broker-{it}")).collect();
        for topic in self.topics {
            let (kind, reads) = match *topic {
                LITE => ("--lite", "--lite-parent lite-keyed"),
                _ => ("-a message.type=FIFO", "--ordered true"),
            };
            self.admin(&format!(
                "topic create {topic} -q {queues} {kind} {}",
                on.join(" ")
            ))?;
            self.admin(&format!("group create {topic} {reads}"))?;
        }
        Ok(())
    }

    pub(super) fn keep_order(&self) -> anyhow::Result<()> {
        let mut change = TopicChange::default();
        change.set.insert(ATTRIBUTE.into(), "true".into());
        for topic in self.topics {
            let topic = TopicName::parse(topic)?;
            let altered = self
                .group
                .admin
                .alter_topic(&topic, &change, &Scope::OnlyCluster);
            let answers = self.group.runtime.block_on(altered)?;
            anyhow::ensure!(answers.is_complete(), "{:?}", answers.errors());
        }
        self.await_all("the first list", |_, it| it.phase == OrderPhase::Stable)
    }

    /// Starts the clients, also of `others`, which are plain topics.
    pub(super) fn load(&self, others: &[&'static str]) -> anyhow::Result<Applications> {
        for topic in others {
            self.admin(&format!("topic create {topic}"))?;
            self.admin(&format!("group create {topic}"))?;
        }
        let endpoints = Endpoints {
            name_servers: self.group.cluster.name_servers(),
            proxy: self.group.cluster.gateway().to_owned(),
            network_of: None,
        };
        Applications::start_on(&[others, self.topics].concat(), &endpoints)
    }

    /// A pause is not made without a confirmation.
    pub(super) fn check_previews(&self, counts: &[u32]) -> anyhow::Result<()> {
        for topic in self.topics.iter().filter(|it| is_remoting(it)) {
            let (name, wanted) = (TopicName::parse(topic)?, list(counts));
            let asked =
                (self.group.runtime).block_on(self.group.admin.change_order(&name, &wanted, false));
            anyhow::ensure!(
                matches!(asked, Err(OrderError::NeedsPause)),
                "{topic}: {asked:?}"
            );
        }
        Ok(())
    }

    pub(super) fn wish(&self, counts: &[u32]) -> anyhow::Result<()> {
        for topic in self.topics {
            let (name, wanted) = (TopicName::parse(topic)?, list(counts));
            until_done(LIMIT, "the request for a list", || {
                Ok((self.group.runtime)
                    .block_on(self.group.admin.change_order(&name, &wanted, true))?)
            })?;
        }
        Ok(())
    }

    fn await_all(
        &self,
        what: &str,
        holds: impl Fn(&str, &OrderStatus) -> bool,
    ) -> anyhow::Result<()> {
        for topic in self.topics {
            let (name, mut last) = (TopicName::parse(topic)?, Ok(None));
            let waited = until_every(POLL, LIMIT, what, || {
                last = self
                    .group
                    .runtime
                    .block_on(self.group.admin.order_status(&name));
                Ok(matches!(&last, Ok(Some(it)) if it.waits_for.is_empty() && holds(topic, it)))
            });
            waited.with_context(|| format!("{topic}: {last:?}"))?;
        }
        Ok(())
    }

    /// Waits until each status names the topic's consumer group, whose backlog keeps a lite topic from changing at all.
    pub(super) fn await_blocked(&self) -> anyhow::Result<()> {
        self.await_all("a blocker", |topic, it| {
            let phase = if topic == LITE {
                OrderPhase::Waiting
            } else {
                OrderPhase::Draining
            };
            it.phase == phase && it.blockers.iter().any(|it| it.group == topic)
        })
    }

    pub(super) fn await_list(&self, counts: &[u32]) -> anyhow::Result<()> {
        self.await_all("the list", |_, it| {
            it.phase == OrderPhase::Stable && it.queues == list(counts)
        })
    }

    /// In the order of their groups' names.
    pub(super) fn masters(&self) -> anyhow::Result<Vec<&BrokerReport>> {
        let targets = self
            .group
            .runtime
            .block_on(self.group.admin.targets(&Scope::OnlyCluster))?;
        let brokers = &self.group.cluster.report().brokers;
        let masters = targets.iter().map(|it| {
            brokers
                .iter()
                .find(|one| Some(&one.address) == it.addr.as_ref())
        });
        masters
            .collect::<Option<_>>()
            .context("a group has no master")
    }

    /// Kills these brokers and the proxy, which `up` starts again.
    pub(super) fn kill(&self, brokers: &[&BrokerReport]) -> anyhow::Result<()> {
        for broker in brokers {
            self.group.signal(&broker.name, Signal::KILL)?;
        }
        self.group.kill_proxy()
    }

    /// Kills a broker, which cannot start again while the result locks its folder.
    pub(super) fn keep_down(&self, broker: &BrokerReport) -> anyhow::Result<File> {
        let lock = File::open(self.group.data_of(&broker.name).join("process.lock"))?;
        self.group.cluster.while_up_sleeps(|| {
            self.group.signal(&broker.name, Signal::KILL)?;
            until(LIMIT, "the end of the broker", || {
                Ok(lock.try_lock().is_ok())
            })
        })?;
        Ok(lock)
    }

    fn call(&self, address: &str, request: Command) -> anyhow::Result<Command> {
        self.group
            .runtime
            .block_on(self.caller.call(address, request))
    }

    /// Closing takes too short a time to hit. So this freezes one master, and hands the leader the plan that it would
    /// have written just before.
    pub(super) fn close_without(
        &self,
        frozen: &BrokerReport,
        counts: &[u32],
    ) -> anyhow::Result<()> {
        let leader = self.masters()?[0];
        self.group.signal(&frozen.name, Signal::STOP)?;
        for topic in self.topics {
            let offer = |plan: &OrderPlan| {
                let request = Command::request(SYNC_ORDER).with_ext("topic", *topic);
                let response = self.call(&leader.address, request.with_body(plan.to_json()))?;
                let order = OrderReport::from_json(&response.body)?.order;
                order.map(|it| it.plan).context("the leader has no plan")
            };
            let mut plan = offer(&OrderPlan::default())?;
            (plan.step, plan.is_closed, plan.wanted) = (plan.step + 1, true, Some(list(counts)));
            anyhow::ensure!(offer(&plan)?.is_closed, "{topic} did not close");
        }
        Ok(())
    }

    /// Fails unless all stored messages of each of the 1,000 keys are in one queue.
    pub(super) fn check_homes(&self) -> anyhow::Result<String> {
        for topic in self.topics {
            let route = self
                .group
                .runtime
                .block_on(self.group.admin.route(&TopicName::parse(topic)?))?;
            let mut homes = BTreeMap::<u64, BTreeSet<_>>::new();
            for queue in route.read_queues() {
                let master = route.master(&queue.broker).context("no master")?;
                for number in self.numbers_in(master, topic, queue.id as i32)? {
                    homes
                        .entry(key_of(number))
                        .or_default()
                        .insert(queue.clone());
                }
            }
            let (keys, moved) = (
                homes.len(),
                homes.values().filter(|it| it.len() > 1).count(),
            );
            anyhow::ensure!(
                moved == 0 && keys > 990,
                "{moved} of {keys} keys of {topic} moved"
            );
        }
        Ok(format!("no key of {} moved", self.topics.join(", ")))
    }

    fn numbers_in(&self, master: &str, topic: &str, queue: i32) -> anyhow::Result<Vec<u64>> {
        let mut numbers = Vec::new();
        loop {
            let pull = requests::pull(TOOLS_GROUP, topic, queue, numbers.len() as i64, 256);
            let response = self.call(master, pull)?;
            if response.body.is_empty() {
                return Ok(numbers);
            }
            for record in records(&response.body)? {
                numbers.push(str::from_utf8(record.body)?.parse()?);
            }
        }
    }
}
