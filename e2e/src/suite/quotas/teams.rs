//! A secured group of three with a proxy, shared by teams that each have a user, a topic and a consumer group.
//!
//! **Invariant:** every flow has a team of its own, so exactly one quota can slow it. Only the least duration of a
//! flow is asserted, but the host must let its client reach the quota.

use crate::access::{ROOT, password_of};
use crate::client::Caller;
use crate::cluster::{Cluster, manifest, program};
use crate::poll::until_done;
use crate::suite::fixtures::group::Group;
use crate::suite::fixtures::jobs::{Jobs, Library};
use crate::target::one_below;
use anyhow::Context as _;
use rmq_admin::ConfigMap;
use rmq_protocol::body::{LimitUsage, QuotaKind, QuotaLimit, QuotaUsageList};
use rmq_protocol::header::{GET_QUOTA_USAGE, LIST_QUOTAS};
use rmq_protocol::remoting::Command;
use std::time::Duration;

const TEAMS: usize = 40;
/// Messages a second that every quota allows.
const RATE: usize = 10;
/// Every message has at least so many bytes.
const BODY_BYTES: usize = 1000;
/// Messages of a flow that one member serves.
pub(super) const COUNT: usize = 50;
/// Messages of a flow that several members serve.
pub(super) const LONG_COUNT: usize = 2 * COUNT;
/// Messages that may pass at once: what a second saves up, and as much on credit.
const BURST: usize = 2 * RATE;
pub(super) const LIMIT: Duration = Duration::from_secs(30);

/// How a client reaches the brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Path {
    Java,
    JavaPop,
    JavaThroughProxy,
    Go,
    Grpc,
}

/// One producer or consumer under one limit.
#[derive(Debug)]
pub(super) struct Flow {
    pub(super) team: String,
    path: Path,
    kind: QuotaKind,
    limit: QuotaLimit,
    count: usize,
}

impl Flow {
    fn sends(&self) -> bool {
        use QuotaLimit::{SendBytesPerSecond, SendMessagesPerSecond};
        matches!(self.limit, SendMessagesPerSecond | SendBytesPerSecond)
    }
}

pub(super) struct Teams {
    pub(super) jobs: Jobs,
    pub(super) group: Group,
    taken: usize,
}

pub(super) fn login(team: &str) -> String {
    format!("{team} {}", password_of(team))
}

fn team_name(number: usize) -> String {
    format!("team-{number:02}")
}

fn manifest() -> String {
    let mut text = manifest::cluster(
        "shared",
        "controller: {replicas: 1}, proxy: {replicas: 1}, brokers: {groups: 1, replicasPerGroup: 2}, \
         security: {accessControl: Enforced, tls: {mode: Permissive}}",
    );
    let mut add = |kind: &str, name: &str, fields: &str| {
        text += &manifest::resource("shared", kind, name, fields);
    };
    add("User", ROOT.user, "type: Super");
    add("Topic", "declared", "quota: {sendMessagesPerSecond: 777}");
    for team in (0..TEAMS).map(team_name) {
        let own = format!("{{topics: ['{team}*'], groups: ['{team}*'], actions: [All]}}");
        add("User", &team, &format!("permissions: [{own}]"));
        add("Topic", &team, "writeQueues: 2, readQueues: 2");
        add("ConsumerGroup", &team, "");
    }
    text
}

impl Teams {
    /// The cluster's folder, with the clients' logs, stays until [`Cluster::discard_data`].
    pub(super) fn start() -> anyhow::Result<Self> {
        let cluster = Cluster::builder(manifest())
            .users((0..TEAMS).map(team_name))
            .users([ROOT.user])
            .restart_within(1)
            .without_console()
            .kept_on_failure()
            .start()?;
        let group = Group::signed(cluster, program()?, Some(ROOT))?;
        group.create_topic()?;
        group.await_whole()?;
        Ok(Self {
            jobs: Jobs::start(&Library::ALL, &group.cluster.root().join("clients"))?,
            group,
            taken: 0,
        })
    }

    /// Runs `rocketmq admin` as the super user.
    pub(super) fn admin(&self, line: &str) -> anyhow::Result<String> {
        self.group.admin_verb(&line.split(' ').collect::<Vec<_>>())
    }

    /// Runs mqadmin as the super user.
    pub(super) fn mqadmin(&mut self, line: &str) -> anyhow::Result<String> {
        let name_servers = self.group.cluster.name_servers();
        self.jobs.mqadmin(&name_servers, &login(ROOT.user), line)
    }

    pub(super) fn set_key(&self, key: &str, value: bool) -> anyhow::Result<()> {
        let keys = ConfigMap::from([(key.to_owned(), value.to_string())]);
        self.group.members().try_for_each(|member| {
            let setting = self.group.admin.set_broker_config(&member.address, &keys);
            Ok(self.group.runtime.block_on(setting)?)
        })
    }

    pub(super) fn take(&mut self) -> anyhow::Result<String> {
        anyhow::ensure!(self.taken < TEAMS, "all {TEAMS} teams are taken");
        self.taken += 1;
        Ok(team_name(self.taken - 1))
    }

    /// Gives a new team a quota of [`RATE`] messages, or of their bytes. A consumer's topic is filled first.
    pub(super) fn flow(
        &mut self,
        (path, kind, limit): (Path, QuotaKind, QuotaLimit),
        count: usize,
    ) -> anyhow::Result<Flow> {
        let flow = Flow {
            team: self.take()?,
            count,
            path,
            kind,
            limit,
        };
        let team = &flow.team;
        if !flow.sends() {
            let body = format!("0/0{}", ".".repeat(BODY_BYTES));
            self.admin(&format!("send {team} {body} --count {count}"))?;
        }
        if path == Path::JavaPop {
            let mode = format!("setConsumeMode -c shared -t {team} -g {team} -m POP -q 8");
            self.mqadmin(&mode)?;
        }
        let owner = match kind {
            QuotaKind::DefaultUser => "--default-user".to_owned(),
            QuotaKind::User => format!("--user {team}"),
            QuotaKind::Topic => format!("--topic {team}"),
            QuotaKind::ConsumerGroup => format!("--group {team}"),
        };
        let verb = if flow.sends() { "send" } else { "read" };
        let (unit, value) = if limit.name().contains("Bytes") {
            ("bytes", RATE * BODY_BYTES)
        } else {
            ("messages", RATE)
        };
        let line = format!("quota set {owner} --{verb}-{unit}-per-second {value}");
        self.admin(&line).map(|_| flow)
    }

    /// Starts the clients. A producer tries to send at ten times its quota.
    pub(super) fn begin(&mut self, flows: &[Flow]) -> anyhow::Result<()> {
        for flow in flows {
            let cluster = &self.group.cluster;
            let (library, address) = match flow.path {
                Path::Java | Path::JavaPop => (Library::Java, cluster.name_servers()),
                Path::JavaThroughProxy => (Library::Java, one_below(cluster.gateway())),
                Path::Go => (Library::Go, cluster.name_servers()),
                Path::Grpc => (Library::Grpc, cluster.gateway().to_owned()),
            };
            let Flow { team, count, .. } = flow;
            let job = format!("{team} {address} {team} {}", login(team));
            let order = match flow.path {
                _ if flow.sends() => format!("send {job} {count} {}", 10 * RATE),
                Path::JavaPop => format!("pop {job}"),
                _ => format!("push {job}"),
            };
            self.jobs.order(library, &order)?;
        }
        Ok(())
    }

    /// Waits for the flows. Each must have had no failure, kept to its quota, and be reported as slowed by it.
    pub(super) fn expect_slowed(&mut self, flows: &[Flow]) -> anyhow::Result<String> {
        let mut rates = Vec::new();
        for flow in flows {
            let slowed = self.slowed(flow);
            rates.push(slowed.with_context(|| format!("{flow:?}"))?);
        }
        Ok(format!("{rates:.1?} a second under a quota of {RATE}"))
    }

    fn slowed(&mut self, flow: &Flow) -> anyhow::Result<f64> {
        let span = self.jobs.await_done(&flow.team, flow.count)?.span();
        // A flow that is longer than the others spans several members, of which each allows a burst.
        let burst = if flow.count > COUNT { 2 * BURST } else { BURST };
        let least = Duration::from_secs(((flow.count - burst) / RATE) as u64);
        anyhow::ensure!(span >= least, "it took only {span:?}");
        until_done(LIMIT, "throttled time in the usage", || {
            let usage = self.usage(flow)?;
            anyhow::ensure!(usage.throttled_millis > 0, "{usage:?}");
            let is_default = flow.kind == QuotaKind::DefaultUser;
            anyhow::ensure!(usage.is_default == is_default, "{usage:?}");
            Ok(())
        })?;
        Ok(flow.count as f64 / span.as_secs_f64())
    }

    /// Waits until every member lists the quota of each flow. A replica applies one a moment after its master.
    pub(super) fn await_replicated(&self, flows: &[Flow]) -> anyhow::Result<()> {
        until_done(LIMIT, "the quotas on every member", || {
            for member in self.group.members() {
                let listed = self.ask(&member.address, LIST_QUOTAS)?;
                let listed = String::from_utf8_lossy(&listed.body);
                let missing = flows.iter().find(|flow| !listed.contains(&flow.team));
                anyhow::ensure!(missing.is_none(), "{} lacks {missing:?}", member.name);
            }
            Ok(())
        })
    }

    fn ask(&self, address: &str, code: i32) -> anyhow::Result<Command> {
        let caller = Caller::secured(ROOT.security(), LIMIT);
        self.group
            .runtime
            .block_on(caller.call(address, Command::request(code)))
    }

    fn usage(&self, flow: &Flow) -> anyhow::Result<LimitUsage> {
        let response = self.ask(&self.group.master_address()?, GET_QUOTA_USAGE)?;
        let all = QuotaUsageList::from_json(&response.body)?;
        let kind = flow.kind.max(QuotaKind::User);
        let own = all.usage.into_iter();
        let own = own.filter(|it| it.kind == kind && it.name == flow.team);
        let usage = own
            .flat_map(|it| it.limits)
            .find(|it| it.limit == flow.limit);
        usage.context("the master reports no use of this limit")
    }
}
