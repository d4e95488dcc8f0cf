//! The driver for one host: it restarts `rocketmq up` with an edited manifest, and uses `rocketmq admin`.
//!
//! **Invariant:** it does only what the manual tells an administrator to do. After a refusal, the cluster runs with
//! its former manifest. Buckets are folders.

mod events;
mod manifest;
mod site;

use super::clients::group_name;
use super::play::Moment;
use super::shape::{Binary, MOST, QUOTA};
use super::{Attempt, Change, Clients, Consumer, Driver, Event, Life, Outcome, Shape, Topic, play};
use crate::cluster::program;
use crate::process::End;
use crate::suite::archive::lab::check_logs;
use crate::suite::fixtures::delivery::{Loss, Progress, Tally};
use crate::suite::fixtures::last_release;
use crate::variant;
use anyhow::Context as _;
use events::{Closed, NO_GRACE, SHORTEST_WINDOW};
use serde_json::Value;
use site::{Launch, Refusal, Site, asks_for_incarnation};
use std::fs;
use std::path::{Path, PathBuf};

/// Plays a life in a folder of its own.
pub(super) fn live(life: &Life, keeps_failure: bool) -> anyhow::Result<Tally> {
    let mut folder = tempfile::Builder::new().prefix("rmq-life-").tempdir()?;
    let root = Root(folder.path().to_owned());
    let played = Host::start(root, life.first_shape())
        .and_then(|mut host| play(life, &mut host))
        .and_then(|tally| check_logs(folder.path()).map(|()| tally));
    folder.disable_cleanup(keeps_failure && played.is_err());
    played.with_context(|| format!("logs and data: {}", folder.path().display()))
}

/// The binary that runs a shape. The last release is built if need be.
pub(super) fn binary(shape: &Shape) -> anyhow::Result<PathBuf> {
    match shape.binary {
        Binary::LastRelease => last_release::binary(),
        Binary::Tested => program(),
    }
}

/// The folder with the buckets and the clusters of a life.
struct Root(PathBuf);

impl Root {
    fn bucket(&self, number: u8) -> PathBuf {
        self.0.join(format!("bucket-{number}"))
    }

    fn url(&self, bucket: u8) -> String {
        url_of(&self.bucket(bucket))
    }

    fn launch(&self, folder: PathBuf, shape: &Shape) -> anyhow::Result<Launch> {
        let url = shape.archive.map(|bucket| self.url(bucket));
        let mut objects = vec![manifest::cluster(shape, url.as_deref())];
        objects.extend(manifest::objects(shape));
        Ok(Launch {
            binary: binary(shape)?,
            folder,
            objects,
            is_secured: shape.is_secured,
        })
    }
}

fn url_of(folder: &Path) -> String {
    format!("file://{}/mq", folder.display())
}

struct Host {
    root: Root,
    shape: Shape,
    site: Site,
    /// How many clusters have replaced the first.
    successors: u32,
    /// The log files that the next [`Event::Expire`] or [`Event::Fill`] deletes.
    closed: Vec<Closed>,
}

impl Host {
    fn start(root: Root, shape: Shape) -> anyhow::Result<Self> {
        for number in 0..MOST {
            let objects = root.0.join("store").join(number.to_string());
            fs::create_dir_all(&objects)?;
            events::point(&root.bucket(number), &objects)?;
        }
        let site = root.launch(root.0.join("site-0"), &shape)?.start(&[])?;
        site.pad(1)?;
        if let Some(drawn) = manifest::variant_of(&shape) {
            variant::check(drawn, &site.settings()?)?;
        }
        Ok(Self {
            root,
            shape,
            site,
            successors: 0,
            closed: Vec::new(),
        })
    }

    fn restart(&mut self, to: &Shape, attempt: Attempt) -> anyhow::Result<()> {
        self.site.stop()?;
        let folder = self.site.folder().to_owned();
        let mut launch = self.root.launch(folder.clone(), to)?;
        if attempt == Attempt::Confirmed {
            let others = (0..MOST).filter(|bucket| to.archive != Some(*bucket));
            let urls: Vec<_> = others.map(|bucket| self.root.url(bucket)).collect();
            launch.objects[0]["metadata"]["annotations"]["rocketmq.rs/give-up-archive"] =
                urls.join(",").into();
        }
        match launch.start(&[]) {
            Ok(site) => self.site = site,
            Err(error) if error.is::<Refusal>() => {
                let former = self.root.launch(folder, &self.shape)?.start(&[]);
                self.site =
                    former.map_err(|it| anyhow::anyhow!("no way back from \"{error}\": {it:#}"))?;
                return Err(error);
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// The bounds are raised without a restart, so the next check sees what the brokers loaded under them.
    fn squeeze(&mut self) -> anyhow::Result<()> {
        let mut usual = self.site.settings()?;
        usual.retain(|key, _| manifest::BOUNDS.contains(&key.as_str()));
        self.site.stop()?;
        let mut launch = self
            .root
            .launch(self.site.folder().to_owned(), &self.shape)?;
        manifest::set_bounds(&mut launch.objects[0]["spec"], manifest::LEAST);
        self.site = launch.start(&[])?;
        self.site.pad(1)?;
        self.site.configure(&usual)
    }

    /// In an empty folder, with the key of the passwords.
    fn successor(&mut self, shape: &Shape) -> anyhow::Result<Launch> {
        const KEY: &str = "security/users.key";
        self.successors += 1;
        let folder = self.root.0.join(format!("site-{}", self.successors));
        if let Ok(key) = fs::read(self.site.folder().join(KEY)) {
            fs::create_dir_all(folder.join("security"))?;
            fs::write(folder.join(KEY), key)?;
        }
        self.root.launch(folder, shape)
    }

    fn promote(&mut self, to: &Shape) -> anyhow::Result<()> {
        let source = self.root.url(self.shape.archive.context("no archive")?);
        let (launch, moment) = (self.successor(to)?, self.site.mark()?);
        let flags = [
            "--restore-from",
            &source,
            "--standby",
            "--incarnation",
            &moment.incarnation,
        ];
        let (mut standby, _) = match launch.begin(&flags[..3]) {
            Err(error) if asks_for_incarnation(&error) => launch.begin(&flags),
            begun => begun,
        }?;
        self.site.command("archive seal")?;
        standby.end(End::Orderly)?;
        self.site = launch.start(&["--promote"])?;
        Ok(())
    }

    /// `up` keeps the incarnation in a file, as the operator keeps it in the object that was deleted.
    fn forget_incarnation(&mut self) -> anyhow::Result<()> {
        self.site.stop()?;
        let file = self.site.folder().join("archive.json");
        if let Ok(bytes) = fs::read(&file) {
            let mut record: Value = serde_json::from_slice(&bytes)?;
            record["incarnation"] = Value::Null;
            fs::write(file, record.to_string())?;
        }
        Ok(())
    }

    fn apply(&mut self, change: Change, to: &Shape, attempt: Attempt) -> anyhow::Result<Outcome> {
        let lines = commands(change, to, attempt);
        match change {
            Change::Promote => self.promote(to)?,
            Change::Reapply => {
                self.forget_incarnation()?;
                self.restart(to, attempt)?;
            }
            Change::MoveTopic(_) | Change::AddQueues(_) | Change::CreateTopic(_)
                if to.keeps_order =>
            {
                self.restart(to, attempt)?;
            }
            // `up` opens the topic on its new group, and leaves the old ones as they are.
            Change::MoveTopic(topic) => {
                self.restart(to, attempt)?;
                for old in self
                    .shape
                    .groups_of(topic)
                    .filter(|old| to.groups_of(topic).all(|new| new != *old))
                {
                    self.site.command(&format!(
                        "topic alter {} -b {} --perm r",
                        topic.name(),
                        group_name(old)
                    ))?;
                }
            }
            // One topic's queues change through the manifest, and the others' through the CLI.
            Change::AddQueues(Topic::Audit) | Change::RemoveQueues(Topic::Audit)
                if attempt != Attempt::Confirmed =>
            {
                self.restart(to, attempt)?;
                let held = self
                    .site
                    .said(&["cannot apply topic", Topic::Audit.name()])?;
                return Ok(held.map_or(Outcome::Applied, Outcome::Held));
            }
            Change::RemoveGroup => {
                self.restart(to, attempt)?;
                let named = self.site.said(&[&group_name(to.groups), "not served"])?;
                return Ok(named.map_or(Outcome::Applied, |_| Outcome::Unserved));
            }
            _ if lines.is_empty() => self.restart(to, attempt)?,
            _ => lines.iter().try_for_each(|line| self.site.command(line))?,
        }
        Ok(Outcome::Applied)
    }
}

/// The lines of `rocketmq admin` that make a change; none for a change of the manifest.
fn commands(change: Change, to: &Shape, attempt: Attempt) -> Vec<String> {
    let yes = if attempt == Attempt::Confirmed {
        "--yes"
    } else {
        ""
    };
    let name = change.topic().map(Topic::name).unwrap_or_default();
    let topic = change.topic().and_then(|topic| to.topic(topic));
    let queues = topic.map_or(0, |it| it.queues);
    let retention = topic.and_then(|it| it.retention.text()).unwrap_or_default();
    vec![match change {
        Change::RemoveQueues(_) if to.keeps_order => {
            format!("topic scale {name} -q {queues} --no-wait {yes}")
        }
        Change::AddQueues(_) | Change::RemoveQueues(_) => {
            format!("topic alter {name} -q {queues} {yes}")
        }
        Change::LengthenRetention(_) | Change::ShortenRetention(_) => {
            format!("topic alter {name} --retention {retention} {yes}")
        }
        Change::CreateTopic(Topic::Sessions) => format!("topic create {name} -q {queues} --lite"),
        Change::CreateTopic(_) => format!("topic create {name} -q {queues}"),
        Change::DeleteTopic(_) => format!("topic delete {name}"),
        Change::CreateConsumer(group @ Consumer::Agents) => {
            format!(
                "group create {} --lite-parent {}",
                group.name(),
                Topic::Sessions.name()
            )
        }
        Change::SwitchMode | Change::CreateConsumer(Consumer::Poppers)
            if let Some(mode) = to.mode =>
        {
            format!("group create {} --mode {mode}", Consumer::Poppers.name())
        }
        Change::CreateConsumer(group) => format!("group create {}", group.name()),
        Change::DeleteConsumer(group) => format!("group delete {} --clean-offsets", group.name()),
        Change::Quota => {
            let limit = if to.has_quotas {
                QUOTA.to_string()
            } else {
                "none".to_owned()
            };
            let topics = Topic::ALL.into_iter().filter(|it| to.topic(*it).is_some());
            let topics = topics.map(|it| format!("--topic {} --send", it.name()));
            let groups = to
                .consumers()
                .map(|it| format!("--group {} --read", it.name()));
            return topics
                .chain(groups)
                .map(|of| format!("quota set {of}-messages-per-second {limit}"))
                .collect();
        }
        _ => return Vec::new(),
    }]
}

impl Driver for Host {
    fn clients(&self) -> &Clients {
        &self.site.clients
    }

    fn change(&mut self, change: Change, to: &Shape, attempt: Attempt) -> anyhow::Result<Outcome> {
        let outcome = match self.apply(change, to, attempt) {
            Ok(outcome) => outcome,
            Err(error) => Outcome::Held(error.downcast::<Refusal>()?.0),
        };
        if !matches!(outcome, Outcome::Held(_)) {
            self.shape = *to;
        }
        self.site
            .pad(1)
            .with_context(|| format!("after the outcome {outcome:?}"))?;
        Ok(outcome)
    }

    fn undergo(&mut self, event: Event) -> anyhow::Result<()> {
        let (site, shape) = (&self.site, self.shape);
        match event {
            Event::Expire => site.expire(&self.closed, shape.archive.is_some()),
            Event::Fill => site.fill(&self.closed, shape.archive.is_some()),
            Event::Compact => site.compact(&[]),
            Event::PassGrace => site.compact(&[NO_GRACE]),
            Event::PassWindow => site.compact(&[NO_GRACE, SHORTEST_WINDOW]),
            Event::Restart => self.restart(&shape, Attempt::First),
            Event::Squeeze => self.squeeze(),
            Event::Kill => site.kill_masters(),
            Event::Outage => {
                site.lose_bucket(&self.root.bucket(shape.archive.context("no archive")?))
            }
        }?;
        self.site.pad(1)
    }

    fn close_files(&mut self) -> anyhow::Result<()> {
        let shape = self.shape;
        if shape.archive.is_none() && self.site.holds_log()? {
            self.restart(&shape, Attempt::Confirmed)?;
        }
        self.closed = self.site.close_files()?;
        Ok(())
    }

    fn has_deleted_open_file(&self) -> anyhow::Result<bool> {
        self.site.has_deleted_open_file(&self.closed)
    }

    fn admin(&self, line: &str) -> anyhow::Result<String> {
        self.site.output(&format!("-o json {line}"))
    }

    fn losses(&self, consumer: Consumer) -> anyhow::Result<Vec<Loss>> {
        Ok(Progress::of(&|line| self.admin(line), consumer.name())?.losses)
    }

    fn mark(&mut self) -> anyhow::Result<Option<Moment>> {
        self.shape.archive.map(|_| self.site.mark()).transpose()
    }

    fn restore(&mut self, moment: &Moment, to: &Shape) -> anyhow::Result<()> {
        self.site.stop()?;
        let source = self.root.url(to.archive.context("no archive")?);
        let undoes_retention = self.shape.retains_more_topics_than(to);
        (self.site, self.shape) = (self.successor(to)?.restore(&source, moment)?, *to);
        if undoes_retention {
            self.site.leave_unretained(&moment.incarnation)?;
        }
        self.site.pad(1)
    }

    fn drill(&mut self, check: &dyn Fn(&Clients) -> anyhow::Result<()>) -> anyhow::Result<()> {
        let Some(bucket) = self.shape.archive else {
            return Ok(());
        };
        let (scratch, mut shape) = (self.root.0.join("drill"), self.shape);
        fs::create_dir(&scratch)?;
        (shape.replicas, shape.has_controllers, shape.is_secured) = (0, false, false);
        // Without other objects, so that topics and groups can only come from the archive.
        let launch = Launch {
            binary: program()?,
            folder: scratch.join("site"),
            objects: vec![manifest::cluster(
                &shape,
                Some(&url_of(&scratch.join("store"))),
            )],
            is_secured: false,
        };
        check(
            &launch
                .restore(&self.root.url(bucket), &self.site.mark()?)?
                .clients,
        )?;
        check_logs(&scratch)?;
        Ok(fs::remove_dir_all(scratch)?)
    }
}
