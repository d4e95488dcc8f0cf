//! `rmq-e2e store`: has a binary write a cluster's data, and stores it with its description.
//!
//! **Invariant:** the servers' clocks are set back by years, so that the folder is old from its first day on. What is
//! pending for hours is then due whenever the folder is opened, and a test of today is the test of any later day.

use super::contents::{
    Contents, Drain, Feature, Features, Half, JOBS, LEDGER, LITE_TOPICS, NAMESPACE, ORDERS,
    PAYMENTS, POPPERS, PULLERS, Queue, SESSIONS, TELLERS, TIMERS, Timer,
};
use super::go_on::{commit_of, lite_queue};
use super::pack::{BUCKET, pack};
use super::site::{A_CENTURY, FILE_BYTES, LIMIT, Launch, PADDING, Site, properties_of};
use crate::access::APPLICATION;
use crate::client::{Receipt, field};
use crate::poll::{until, until_done};
use crate::process::output;
use crate::requests::{self, Batch};
use crate::suite::archive::retention::aging::{log_files, log_start};
use crate::suite::durability::build_preload;
use anyhow::{Context as _, ensure};
use clap::ValueEnum as _;
use rmq_admin::ConfigMap;
use rmq_protocol::header::{EndTransaction, SendMessageV2};
use rmq_protocol::message::sys_flag;
use rmq_protocol::order::{ATTRIBUTE, OrderPhase, STAMP};
use rmq_protocol::remoting::{Command as Request, request_code};
use rmq_types::TopicName;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};
use tempfile::TempDir;

/// 2020-01-01, in seconds since the epoch.
const WRITTEN_AT: i64 = 1_577_836_800;
const HOUR_MILLIS: i64 = 3_600_000;
const SIXTY_YEARS_MILLIS: i64 = 60 * 365 * 24 * HOUR_MILLIS;
/// The servers remember each other's addresses. No other test listens on this one, so those lead nowhere later.
const HOST: &str = "127.0.9.1";
/// Two hours.
const DELAY_LEVEL: i32 = 18;
const NO_MORE_RETRIES: i32 = -1;
/// More than a file of a consume queue holds.
const MESSAGES: usize = 12;
const AUDIT: &str = "audit";
const DELAYS: &str = "delays";
const AGENTS: &str = "agents";

/// `rmq-e2e store`
#[derive(Debug, clap::Args)]
pub struct StoreOptions {
    /// The `rocketmq` binary that writes the data. It must be linked dynamically
    binary: PathBuf,
    /// Where to put the data and its description, such as e2e/stored/format-6
    folder: PathBuf,
    /// What that binary lacks
    #[arg(long, value_enum, value_delimiter = ',')]
    without: Vec<Feature>,
}

/// Writes a stored folder.
pub fn store_folder(options: &StoreOptions) -> anyhow::Result<()> {
    let binary = options.binary.canonicalize()?;
    let all = Feature::value_variants().iter().copied();
    let features: Features = all.filter(|it| !options.without.contains(it)).collect();
    let root = TempDir::with_prefix("rmq-store-").context("no temporary folder")?;
    let lag_seconds = requests::now() / 1000 - WRITTEN_AT;
    let mut command = Command::new(&binary);
    command.env("LD_PRELOAD", build_preload(root.path())?);
    command.env("E2E_CLOCK_SECONDS", (-lag_seconds).to_string());
    let launch = Launch {
        command,
        arguments: &["--host", HOST],
        replicas: 2,
        bucket: BUCKET,
        keys: "",
        lag_millis: lag_seconds * 1000,
    };
    let site = launch.start(root, &features)?;
    let kept = format!("logs and data: {}", site.root().display());
    let version = output(Command::new(&binary).arg("--version"))?;
    let mut writer = Writer {
        site: &site,
        master: String::new(),
        contents: Contents {
            written_by: version.trim().to_owned(),
            features,
            ..Contents::default()
        },
    };
    writer.write_all().context(kept.clone())?;
    let contents = writer.contents;
    let stopped_at = site.now() / 1000;
    let cluster = site.into_cluster();
    cluster.refuse_panics().context(kept.clone())?;
    let mut root = cluster.stop().context(kept.clone())?;
    fs::create_dir_all(&options.folder)?;
    pack(root.path(), &options.folder, stopped_at).context(kept)?;
    root.disable_cleanup(false);
    contents.write(&options.folder)
}

struct Writer<'a> {
    site: &'a Site,
    master: String,
    contents: Contents,
}

impl Writer<'_> {
    fn write_all(&mut self) -> anyhow::Result<()> {
        let site = self.site;
        until_done(LIMIT, "the first topic", || self.topic(PADDING, 1, ""))?;
        self.master = site.settle()?;
        if self.contents.has(Feature::Archive) {
            self.history()?;
        }
        self.settings()?;
        self.orders()?;
        self.note_epoch()?;
        site.admin(&format!("switchover --group {}", site.group.name))?;
        self.master = site.settle()?;
        self.close_file()?;
        self.orders()?;
        self.note_epoch()?;
        ensure!(self.contents.epochs.len() == 2, "the master is the same");
        self.delays_and_retries()?;
        self.jobs()?;
        for feature in self.contents.features.clone() {
            match feature {
                Feature::Timers => self.timers(),
                Feature::Transactions => self.transactions(),
                Feature::Users => self.user(),
                Feature::Lite => self.light_queues(),
                Feature::KeptOrder => self.draining_list(),
                Feature::Archive => Ok(()),
            }
            .with_context(|| format!("{feature:?}"))?;
        }
        self.await_stored()
    }

    /// Waits until every member has the queues' messages, and none of those that must still be pending.
    fn await_stored(&self) -> anyhow::Result<()> {
        let mut present = self.contents.clone();
        present.due.clear();
        // The master comes first, because its first pull creates the tools' consumer group.
        let members = self.site.group.members().map(|it| &it.address);
        for member in [&self.master].into_iter().chain(members) {
            until_done(LIMIT, "every message on every member", || {
                self.site.check_queues(member, &present)
            })?;
        }
        if self.contents.has(Feature::Archive) {
            self.site.await_archived()?;
        }
        Ok(())
    }

    /// Returns the first queue.
    fn topic(&mut self, name: &str, queues: i32, flags: &str) -> anyhow::Result<Queue> {
        self.site
            .admin(&format!("topic create {name} -q {queues} {flags}"))?;
        self.contents.topics.insert(name.to_owned(), queues);
        Ok(Queue::new(name, 0))
    }

    /// Each consumer group gets another limit of retries.
    fn group(&mut self, name: &str, flags: &str) -> anyhow::Result<()> {
        let retries = 3 + self.contents.consumer_groups.len() as i32;
        self.site
            .admin(&format!("group create {name} --retries {retries} {flags}"))?;
        self.contents
            .consumer_groups
            .insert(name.to_owned(), retries);
        Ok(())
    }

    fn send(&mut self, queue: &Queue) -> anyhow::Result<(u64, Receipt)> {
        self.site
            .send_plain(&self.master, queue, &mut self.contents)
    }

    fn commit(&mut self, group: &str, queue: &Queue, offset: i64) -> anyhow::Result<()> {
        self.site
            .commit(&self.master, group, queue, offset, &mut self.contents)
    }

    fn ask(&self, request: Request) -> anyhow::Result<Request> {
        self.site.ask(&self.master, request, &[])
    }

    fn note_due(&mut self, queue: &Queue, number: u64) {
        self.contents.queues.entry(queue.clone()).or_default();
        self.contents
            .due
            .entry(queue.clone())
            .or_default()
            .push(number);
    }

    fn note_epoch(&mut self) -> anyhow::Result<()> {
        let log = self.site.wait(self.site.group.admin.epochs(&self.master))?;
        let newest = log.epoch_list.last().context("the master has no epoch")?;
        self.contents
            .epochs
            .insert(newest.epoch, newest.start_offset);
        Ok(())
    }

    /// Moves the log on to another file.
    fn close_file(&self) -> anyhow::Result<()> {
        (0..3).try_for_each(|_| self.site.pad(&self.master, FILE_BYTES / 3))
    }

    fn settings(&mut self) -> anyhow::Result<()> {
        let group = &self.site.group;
        let (key, value) = ("owner", "the tests");
        self.site.wait(group.admin.put_kv(NAMESPACE, key, value));
        let name_server = group.cluster.name_servers();
        let entries = self
            .site
            .wait(group.admin.kv_entries_at(&name_server, NAMESPACE))?;
        ensure!(entries.contains_key(key), "the NameServer has {entries:?}");
        self.contents.name_server_entries = [(key.to_owned(), value.to_owned())].into();
        // `up` does not set this key, so only the controllers' log can bring it back.
        let settings = ConfigMap::from([("scanInactiveMasterInterval".into(), "4321".into())]);
        self.site.wait(group.controllers.set_config(&settings))?;
        self.contents.controller_settings = settings;
        self.topic(ORDERS, 2, "")?;
        self.group(PULLERS, "")
    }

    /// Single messages in the first queue, a batch in the second, and an offset in each.
    fn orders(&mut self) -> anyhow::Result<()> {
        let first = Queue::new(ORDERS, 0);
        for _ in 0..MESSAGES {
            let (_, receipt) = self.send(&first)?;
            self.commit(PULLERS, &first, receipt.queue_offset)?;
        }
        let second = Queue::new(ORDERS, 1);
        let mut batch = Batch::default();
        let mut offsets = Vec::new();
        for _ in 0..MESSAGES {
            let number = self.contents.take_number();
            batch.add(
                number.to_string().as_bytes(),
                properties_of(number).as_bytes(),
            );
            offsets.push(self.contents.append(&second, number));
        }
        let receipt = Receipt::of(&self.ask(batch.send(self.site.header(&second)))?)?;
        ensure!(
            offsets.first() == Some(&receipt.queue_offset),
            "{receipt:?}"
        );
        self.commit(PULLERS, &second, receipt.queue_offset + 1)
    }

    fn delays_and_retries(&mut self) -> anyhow::Result<()> {
        let delays = self.topic(DELAYS, 1, "")?;
        for _ in 0..3 {
            let number = self.contents.take_number();
            self.ask(
                self.site
                    .send_of(&delays, number, &format!("DELAY\x01{DELAY_LEVEL}\x02")),
            )?;
            self.note_due(&delays, number);
        }
        let mut send_back = |level| {
            let (number, receipt) = self.send(&Queue::new(ORDERS, 1))?;
            self.ask(requests::send_back(
                PULLERS,
                ORDERS,
                receipt.log_offset,
                level,
                None,
            ))?;
            anyhow::Ok(number)
        };
        let retried = send_back(DELAY_LEVEL)?;
        let dead = send_back(NO_MORE_RETRIES)?;
        self.note_due(&Queue::new(&format!("%RETRY%{PULLERS}"), 0), retried);
        self.contents
            .append(&Queue::new(&format!("%DLQ%{PULLERS}"), 0), dead);
        Ok(())
    }

    /// Of six jobs, the first and the third are acknowledged, two are in flight, and two are unread.
    fn jobs(&mut self) -> anyhow::Result<()> {
        let jobs = self.topic(JOBS, 1, "")?;
        self.group(POPPERS, "")?;
        for _ in 0..6 {
            let (number, _) = self.send(&jobs)?;
            self.contents.unacknowledged.insert(number);
        }
        let popped = self.site.pop(&self.master, 4)?;
        ensure!(popped.len() == 4, "the pop gave {popped:?}");
        for job in popped.iter().step_by(2) {
            self.ask(job.ack_request(JOBS, POPPERS)?)?;
            self.contents.unacknowledged.remove(&(job.number as u64));
        }
        Ok(())
    }

    /// One timer is delivered, two are due within hours, one is recalled, and one is due in decades.
    fn timers(&mut self) -> anyhow::Result<()> {
        let queue = self.topic(TIMERS, 1, "")?;
        let mut send = |delay_millis: i64| {
            let number = self.contents.take_number();
            // A whole second, to which a broker may round.
            let due_at = (self.site.now() + delay_millis) / 1000 * 1000;
            let property = format!("TIMER_DELIVER_MS\x01{due_at}\x02");
            let response = self.ask(self.site.send_of(&queue, number, &property))?;
            anyhow::Ok(Timer {
                number,
                due_at,
                recall_handle: field(&response, "recallHandle")?,
            })
        };
        let delivered = send(5000)?;
        let later = send(3 * HOUR_MILLIS)?;
        let recalled = send(2 * HOUR_MILLIS)?;
        let sooner = send(HOUR_MILLIS)?;
        let distant = send(SIXTY_YEARS_MILLIS)?;
        self.site
            .wait(self.site.group.admin.recall(&recalled.recall_handle))?;
        self.contents.append(&queue, delivered.number);
        self.note_due(&queue, sooner.number);
        self.note_due(&queue, later.number);
        self.contents.distant_timer = Some(distant);
        Ok(())
    }

    /// One transaction is committed, one is open, and one is rolled back.
    fn transactions(&mut self) -> anyhow::Result<()> {
        let queue = self.topic(PAYMENTS, 1, "")?;
        let mut begin = || {
            let number = self.contents.take_number();
            let properties = format!("TRAN_MSG\x01true\x02PGROUP\x01{PAYMENTS}\x02");
            let header = SendMessageV2 {
                producer_group: PAYMENTS.into(),
                sys_flag: sys_flag::TRANSACTION_PREPARED,
                ..self.site.header_of(&queue, number, &properties)
            };
            let receipt = Receipt::of(&self.ask(requests::send(&header, number.to_string()))?)?;
            anyhow::Ok(Half {
                number,
                queue_offset: receipt.queue_offset,
                log_offset: receipt.log_offset,
            })
        };
        let committed = begin()?;
        let open = begin()?;
        let rollback = EndTransaction {
            commit_or_rollback: sys_flag::TRANSACTION_ROLLBACK,
            ..commit_of(begin()?)
        };
        self.ask(requests::end_transaction(&commit_of(committed)))?;
        self.ask(requests::end_transaction(&rollback))?;
        self.contents.append(&queue, committed.number);
        self.contents.open_transaction = Some(open);
        Ok(())
    }

    fn user(&self) -> anyhow::Result<()> {
        let user = APPLICATION.user;
        let password = tempfile::NamedTempFile::new()?;
        fs::write(&password, APPLICATION.password)?;
        let file = password.path().display();
        self.site
            .admin(&format!("user create {user} --password-file {file}"))?;
        self.site
            .admin(&format!("acl set {user} Topic:{ORDERS} --allow Get"))
    }

    /// Two lite topics, one of them partly read, and a light queue that a producer names itself.
    fn light_queues(&mut self) -> anyhow::Result<()> {
        self.topic(SESSIONS, 1, "--lite")?;
        self.group(AGENTS, &format!("--lite-parent {SESSIONS}"))?;
        for lite in LITE_TOPICS.into_iter().cycle().take(MESSAGES) {
            self.site
                .send_lite(&self.master, lite, &mut self.contents)?;
        }
        self.commit(AGENTS, &lite_queue(LITE_TOPICS[0]), 2)?;
        let orders = Queue::new(ORDERS, 1);
        let light = Queue::new("%LMQ%devices", 0);
        let property = format!("INNER_MULTI_DISPATCH\x01{}\x02", light.topic);
        for _ in 0..3 {
            let send = |number| self.site.send_of(&orders, number, &property);
            let (number, _) = self
                .site
                .append(&self.master, &orders, &mut self.contents, send)?;
            self.contents.append(&light, number);
        }
        Ok(())
    }

    /// Messages wait on both sides of the barrier between a list of one queue and a list of two.
    fn draining_list(&mut self) -> anyhow::Result<()> {
        let site = self.site;
        let first = self.topic(LEDGER, 1, "")?;
        self.group(TELLERS, "")?;
        self.commit(TELLERS, &first, 0)?;
        site.admin(&format!("topic alter {LEDGER} -a {ATTRIBUTE}=true"))?;
        let old = site.await_order(OrderPhase::Stable)?;
        let barrier = self.send_stamped(&first, old.version)?;
        let wanted = [(site.group.name.to_string(), 2)].into();
        site.wait(
            site.group
                .admin
                .change_order(&TopicName::parse(LEDGER)?, &wanted, true),
        )?;
        let new = site.await_order(OrderPhase::Draining)?;
        self.send_stamped(&first, new.version)?;
        self.send_stamped(&Queue::new(LEDGER, 1), new.version)?;
        self.contents.topics.insert(LEDGER.to_owned(), 2);
        self.contents.drain = Some(Drain {
            list_version: new.version,
            barrier,
        });
        Ok(())
    }

    /// Sends two messages as a proxy does, which spares the pause of remoting producers. Returns the queue's end.
    fn send_stamped(&mut self, queue: &Queue, version: u64) -> anyhow::Result<i64> {
        let mut end = 0;
        for _ in 0..2 {
            let send = |number| {
                self.site
                    .send_of(queue, number, "")
                    .with_ext(STAMP, version.to_string())
            };
            let (_, receipt) = self
                .site
                .append(&self.master, queue, &mut self.contents, send)?;
            end = receipt.queue_offset + 1;
        }
        Ok(end)
    }

    /// A topic whose first messages have left the volumes, and are only in compacted objects of the archive.
    fn history(&mut self) -> anyhow::Result<()> {
        let audit = self.topic(AUDIT, 1, &format!("--retention {A_CENTURY}"))?;
        let mut newest = 0;
        for _ in 0..2 * MESSAGES {
            newest = self.send(&audit)?.1.log_offset.try_into()?;
        }
        self.close_file()?;
        self.close_file()?;
        self.site.await_archived()?;
        self.expire(newest)?;
        self.compact()?;
        self.send(&audit).map(drop)
    }

    /// Has every member delete its log up to this offset.
    fn expire(&self, offset: u64) -> anyhow::Result<()> {
        let long_ago =
            UNIX_EPOCH + Duration::from_secs(WRITTEN_AT as u64) - Duration::from_hours(100);
        for member in self.site.group.members() {
            let store = self.site.group.data_of(&member.name);
            for (_, file) in log_files(&store)?.iter().filter(|it| it.0 <= offset) {
                File::open(file)?.set_modified(long_ago)?;
            }
            until(LIMIT, &format!("the expiry on {}", member.name), || {
                let delete = Request::request(request_code::DELETE_EXPIRED_COMMITLOG);
                self.site.ask(&member.address, delete, &[])?;
                Ok(log_start(&store)? > offset)
            })?;
        }
        Ok(())
    }

    /// Lets the expired log leave the recovery window, so that the catalogue has it only in compacted form.
    fn compact(&self) -> anyhow::Result<()> {
        let admin = &self.site.group.admin;
        let lowered = ConfigMap::from([
            ("archiveRecoveryWindowMillis".into(), "1000".into()),
            ("archiveGraceMillis".into(), "0".into()),
        ]);
        let mut usual = self.site.wait(admin.broker_config(&self.master))?;
        usual.retain(|key, _| lowered.contains_key(key));
        self.site
            .wait(admin.set_broker_config(&self.master, &lowered))?;
        let mut compacted_at = None;
        until_done(LIMIT, "compacted history", || {
            let status = self.site.wait(admin.flush_archive(&self.master))?;
            ensure!(status.compacted_bytes > 0, "{status:?}");
            let moment = *compacted_at.get_or_insert_with(|| self.site.now());
            let has_passed = status.window.is_some_and(|window| window.from > moment);
            ensure!(has_passed, "{status:?}");
            Ok(())
        })?;
        Ok(self
            .site
            .wait(admin.set_broker_config(&self.master, &usual))?)
    }
}
