//! `admin consume`: messages of a topic as they come.
//!
//! **Invariant:** from where a group starts, its offset moves only past messages that were written to standard output.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context as _, ensure};
use rmq_admin::{
    AdminClient, Batch, Event, FollowOptions, Follower, Gap, Position, Selector, StartAt,
    TagFilter, Trouble,
};
use rmq_types::{Clock, GroupName, QueueOffset, SystemClock, TopicName};
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::say::{self, say};

use super::{
    advice::advise,
    output::{Output, json_line, write_line},
    search::require_no_gaps,
    time,
    view::{self, MessageView},
};
use crate::role::StopSignal;

/// How often a group's progress is stored.
const COMMIT_EVERY: Duration = Duration::from_secs(1);
/// How long the end of a queue waits for others with the same cause.
const GATHER_ENDED: Duration = Duration::from_secs(3);

#[derive(Debug, clap::Args)]
pub(super) struct ConsumeArgs {
    /// Name of the topic
    #[arg(value_name = "TOPIC", value_parser = TopicName::parse_for_reader)]
    topic: TopicName,
    #[arg(help = time::position_help!("Where to start in each queue that has no offset of --consumer-group; latest unless given"))]
    #[arg(long, value_name = "POSITION", value_parser = time::position, conflicts_with_all = ["since", "offset"])]
    from: Option<Position>,
    /// The same as --from with an age or a time
    #[arg(long, value_name = "TIME", conflicts_with = "offset")]
    since: Option<String>,
    /// The same as --from offset:N
    #[arg(long, value_name = "N")]
    offset: Option<u64>,
    /// Show only messages with these tags, such as 'red || blue'
    #[arg(long, value_name = "TAGS", conflicts_with = "sql")]
    tags: Option<String>,
    /// Show only messages whose properties match, such as 'price > 3'
    #[arg(long, value_name = "SQL92")]
    sql: Option<String>,
    /// Start at this consumer group's committed offsets, and commit progress for it
    #[arg(
        short = 'g',
        long = "consumer-group",
        visible_alias = "group",
        value_name = "GROUP"
    )]
    group: Option<GroupName>,
    /// With --consumer-group, do not commit offsets
    #[arg(long, requires = "group")]
    no_commit: bool,
    /// Read only from the broker with this name
    #[arg(short = 'b', long = "broker-group", value_name = "NAME")]
    broker: Option<String>,
    /// Read only from this queue
    #[arg(short = 'q', long, value_name = "N")]
    queue: Option<u32>,
    /// Exit after this many messages
    #[arg(short = 'm', long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    max: Option<u64>,
    /// Exit after the newest existing message instead of waiting for more
    #[arg(long)]
    no_follow: bool,
    /// Print only the raw message bodies, one per line
    #[arg(long)]
    body_only: bool,
}

impl ConsumeArgs {
    fn options(&self) -> anyhow::Result<FollowOptions> {
        let start = match (self.from, &self.since, self.offset) {
            (_, Some(text), _) => StartAt::Timestamp(time::parse(text, SystemClock.now())?),
            (_, _, Some(offset)) => StartAt::Offset(QueueOffset::new(offset)),
            (Some(Position::Earliest), ..) => StartAt::First,
            (Some(Position::Latest) | None, ..) => StartAt::Last,
            (Some(Position::Offset(offset)), ..) => StartAt::Offset(offset),
            (Some(Position::Last(count)), ..) => StartAt::BeforeEnd(count.get()),
            (Some(Position::Time(time)), ..) => StartAt::Timestamp(time),
        };
        let filter = match (&self.tags, &self.sql) {
            (_, Some(expression)) => {
                // A broker would report the error only for a queue that has messages.
                Selector::parse(expression).context("--sql is not valid")?;
                TagFilter::Sql(expression.clone())
            }
            (Some(tags), None) => TagFilter::tags(tags),
            (None, None) => TagFilter::All,
        };
        Ok(FollowOptions {
            broker: self.broker.clone(),
            queue: self.queue,
            start,
            filter,
            group: self.group.clone(),
            stop_at_end: self.no_follow,
            pulled_max: self.max.filter(|_| self.group.is_some()),
            ..FollowOptions::new(self.topic.clone())
        })
    }
}

pub(super) async fn run(admin: &AdminClient, args: ConsumeArgs, out: Output) -> anyhow::Result<()> {
    ensure!(
        !(args.body_only && out == Output::Json),
        "--body-only cannot be combined with -o json; use one or the other"
    );
    let mut stop = StopSignal::listen(false)?;
    let options = args.options()?;
    warn_of_members(admin, &args).await;
    let gaps = gaps_of(admin, &args).await?;
    let follower = admin.follow(options).await.map_err(advise)?;
    if !args.no_follow {
        say!("following topic {}; press Ctrl-C to stop", args.topic);
        for gap in &gaps {
            say!(
                "warning: {}; its queues are read when it returns",
                gap.reason
            );
        }
    }
    let mut reading = Reading {
        follower,
        args,
        out,
        shown: 0,
        troubles: BTreeMap::new(),
        ended: BTreeMap::new(),
    };
    let outcome = reading.until_end(&mut stop).await;
    let failure = outcome
        .as_ref()
        .err()
        .map(ToString::to_string)
        .unwrap_or_default();
    reading.ended.retain(|cause, _| !failure.contains(cause));
    reading.report_ended(Duration::ZERO);
    let committed = reading.commit().await;
    let plural = if reading.shown == 1 { "" } else { "s" };
    say!("{} message{plural}", reading.shown);
    outcome.and(committed)?;
    if !reading.args.no_follow {
        return Ok(());
    }
    if reading.args.body_only {
        return require_no_gaps(&gaps);
    }
    out.end_list(require_no_gaps(&gaps))
}

/// The missing groups whose queues would have been read.
async fn gaps_of(admin: &AdminClient, args: &ConsumeArgs) -> anyhow::Result<Vec<Gap>> {
    let route = admin.route(&args.topic).await.map_err(advise)?;
    let mut gaps = route.gaps();
    gaps.retain(|gap| args.broker.as_ref().is_none_or(|only| *only == gap.broker));
    if route.read_queues().is_empty() {
        require_no_gaps(&gaps)?;
    }
    Ok(gaps)
}

/// Members online go on from offsets of their own, so that messages may come to both.
async fn warn_of_members(admin: &AdminClient, args: &ConsumeArgs) {
    let (Some(group), false) = (&args.group, args.no_commit) else {
        return;
    };
    let Ok(route) = admin.route(&args.topic).await else {
        return;
    };
    for addr in route.masters().into_iter().filter_map(|master| master.addr) {
        if let Ok(members) = admin.members(&addr, group).await
            && !members.connections.is_empty()
        {
            let ids = members.connections.iter().map(|it| &it.client_id);
            let count = ids.collect::<std::collections::BTreeSet<_>>().len();
            say!(
                "warning: {count} members of group {group} are online and also consuming; pass \
                 --no-commit to avoid changing their offsets"
            );
            return;
        }
    }
}

struct Reading {
    follower: Follower,
    args: ConsumeArgs,
    out: Output,
    shown: u64,
    /// The last thing said about each broker.
    troubles: BTreeMap<String, String>,
    /// The queues that have ended and were not reported yet, by cause. One cause often ends them all.
    ended: BTreeMap<String, Ended>,
}

struct Ended {
    since: Instant,
    queues: Vec<String>,
}

impl Reading {
    async fn until_end(&mut self, stop: &mut StopSignal) -> anyhow::Result<()> {
        let mut commit = interval(COMMIT_EVERY);
        commit.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            self.report_ended(GATHER_ENDED);
            tokio::select! {
                biased;
                _ = stop.wait() => return Ok(()),
                _ = commit.tick() => match self.commit().await {
                    Ok(()) => drop(self.troubles.remove("commit")),
                    Err(error) => self.say("commit", &error.to_string()),
                },
                event = self.follower.next() => match event.map_err(advise)? {
                    None => return Ok(()),
                    Some(Event::Trouble(trouble)) => self.trouble(&trouble),
                    Some(Event::Messages(batch)) => {
                        if !self.show(&batch)? {
                            return Ok(());
                        }
                    }
                }
            }
        }
    }

    /// Writes a batch; false when that was all.
    fn show(&mut self, batch: &Batch) -> anyhow::Result<bool> {
        if self.troubles.remove(&batch.queue.broker).is_some() {
            say!("broker {} is responding again", batch.queue.broker);
        }
        for message in &batch.messages {
            if self.has_shown_all() {
                return Ok(false);
            }
            let goes_on = if self.args.body_only {
                say::answer(&[&message.body[..], b"\n"].concat())?
            } else if self.out == Output::Json {
                write_line(&json_line(&MessageView::new(message, Some(&batch.queue)))?)?
            } else {
                write_line(&view::line(message, &batch.queue))?
            };
            if !goes_on {
                return Ok(false);
            }
            self.shown += 1;
            self.follower
                .consumed(&batch.queue, message.queue_offset.advance(1));
        }
        self.follower.consumed(&batch.queue, batch.next);
        Ok(!self.has_shown_all())
    }

    fn has_shown_all(&self) -> bool {
        self.args.max.is_some_and(|max| self.shown >= max)
    }

    fn trouble(&mut self, trouble: &Trouble) {
        match trouble {
            Trouble::Failed { queue, error } => {
                let broker = queue.broker.clone();
                self.say(&broker, &format!("broker {broker}: {error}; retrying"));
            }
            Trouble::Moved { queue, from, to } => {
                say!("queue {queue}: offset {from} is out of range, continuing at {to}");
            }
            Trouble::Ended { queue, error } => {
                let ended = self
                    .ended
                    .entry(error.to_string())
                    .or_insert_with(|| Ended {
                        since: Instant::now(),
                        queues: Vec::new(),
                    });
                ended.queues.push(queue.to_string());
            }
        }
    }

    /// Says each cause that is at least so old, once for all its queues.
    fn report_ended(&mut self, age: Duration) {
        for (cause, ended) in self.ended.extract_if(.., |_, it| it.since.elapsed() >= age) {
            let plural = if ended.queues.len() == 1 { "" } else { "s" };
            let queues = ended.queues.join(", ");
            say!("queue{plural} {queues} cannot be read: {cause}");
        }
    }

    /// Says it unless it was the last thing said about this subject.
    fn say(&mut self, subject: &str, text: &str) {
        if self.troubles.get(subject).is_none_or(|last| last != text) {
            say!("{text}");
            self.troubles.insert(subject.to_owned(), text.to_owned());
        }
    }

    async fn commit(&mut self) -> anyhow::Result<()> {
        if self.args.no_commit {
            return Ok(());
        }
        self.follower.commit().await.map_err(advise)
    }
}
