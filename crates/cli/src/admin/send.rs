//! `admin send`: one body so many times, or every line of standard input.

use std::{
    collections::BTreeMap,
    io::{BufRead, IsTerminal as _, Read},
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context as _, anyhow, bail, ensure};
use bytes::Bytes;
use rmq_admin::{AdminClient, LiteName, Outgoing, SendStatus, SendTo, Sender, Sent};
use rmq_protocol::message::properties::names;
use rmq_types::{Timestamp, TopicName, limits};
use serde::Serialize;
use tokio::{sync::mpsc, time::Instant};

use crate::say::say;

use super::{
    advice::advise,
    output::{Output, json_line, visible, write_line},
    time,
    topic::pair,
};
use crate::role::StopSignal;

/// Up to here every message has its own line; beyond it only their number is told.
const LINES_MAX: u64 = 20;
/// Between two words about a send that takes long.
const SIGN_OF_LIFE: Duration = Duration::from_secs(2);
/// Long enough for a switchover, and for most elections after a crash.
const ELECTION_WAIT: Duration = Duration::from_secs(5);
/// Lines read ahead of sending.
const LINES_AHEAD: usize = 16;

#[derive(Debug, clap::Args)]
pub(super) struct SendArgs {
    /// Name of the topic
    #[arg(value_name = "TOPIC")]
    topic: TopicName,
    /// Message body; if omitted, each line of standard input is sent as a message
    #[arg(value_name = "BODY")]
    body: Option<String>,
    /// Send this whole file as one message, or with - all of standard input
    #[arg(short = 'f', long, value_name = "FILE", conflicts_with = "body")]
    file: Option<PathBuf>,
    /// Keep the order of the messages that have this group, by sending them to one queue
    #[arg(long, value_name = "NAME", conflicts_with_all = ["delay", "deliver_at", "priority", "lite_topic", "broker", "queue"])]
    message_group: Option<String>,
    /// Message tag
    #[arg(long, value_name = "TAG")]
    tags: Option<String>,
    /// Message keys for later lookup, separated by spaces
    #[arg(short = 'k', long, value_name = "KEYS")]
    keys: Option<String>,
    /// Message property; can be repeated
    #[arg(short = 'p', long = "property", value_name = "NAME=VALUE", value_parser = pair)]
    properties: Vec<(String, String)>,
    /// Deliver after this delay, such as 500ms, 90s, 10m, 2h or 1d
    #[arg(long, value_name = "DELAY", value_parser = time::delay_millis)]
    delay: Option<i64>,
    /// Deliver at this time: 2026-01-31T12:00:00Z, or milliseconds since the Unix epoch
    #[arg(long, value_name = "TIME", value_parser = time::instant, conflicts_with = "delay")]
    deliver_at: Option<Timestamp>,
    /// Priority of the message, from 0 (lowest); it selects the queue
    #[arg(long, value_name = "N", conflicts_with_all = ["delay", "deliver_at", "queue"])]
    priority: Option<u16>,
    /// Send to this lite topic of TOPIC, which must be of type LITE; it selects the queue
    #[arg(long, value_name = "NAME", conflicts_with_all = ["delay", "deliver_at", "priority", "broker", "queue"])]
    lite_topic: Option<LiteName>,
    /// Send only to the broker with this name
    #[arg(short = 'b', long = "broker-group", value_name = "NAME")]
    broker: Option<String>,
    /// Send only to this queue
    #[arg(short = 'q', long, value_name = "N")]
    queue: Option<u32>,
    /// Number of times to send the body
    #[arg(
        long,
        value_name = "N",
        default_value_t = 1,
        requires = "body",
        value_parser = clap::value_parser!(u64).range(1..)
    )]
    count: u64,
}

impl SendArgs {
    /// The properties that were given, and those that the other options stand for.
    fn all_properties(&self) -> Vec<(String, String)> {
        let options = [
            (names::TIMER_DELAY_MS, self.delay),
            (
                names::TIMER_DELIVER_MS,
                self.deliver_at.map(Timestamp::millis),
            ),
            (names::PRIORITY, self.priority.map(i64::from)),
        ];
        let set = options
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value?.to_string())));
        let lite =
            (self.lite_topic.iter()).map(|it| (names::LITE_TOPIC.to_owned(), it.to_string()));
        self.properties
            .iter()
            .cloned()
            .chain(set)
            .chain(lite)
            .chain((self.message_group.clone()).map(|it| (names::SHARDING_KEY.to_owned(), it)))
            .collect()
    }
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct SentView<'a> {
    topic: &'a str,
    broker: &'a str,
    queue: u32,
    offset: u64,
    unique_id: &'a str,
    offset_id: &'a str,
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    recall_handle: Option<&'a str>,
}

pub(super) async fn run(admin: &AdminClient, args: &SendArgs, out: Output) -> anyhow::Result<()> {
    let to = SendTo {
        broker: args.broker.clone(),
        queue: args.queue,
    };
    let whole = args.file.as_deref().map(read_whole).transpose()?;
    let body = whole.or_else(|| args.body.clone().map(Bytes::from));
    let mut stop = StopSignal::listen(false)?;
    let sender = admin.patient_sender(&args.topic, &to, ELECTION_WAIT).await;
    let mut sender = sender.map_err(advise)?;
    if args.message_group.is_some() {
        sender.keep_homes().await.map_err(advise)?;
    }
    let shows_each = args.body.is_none() || args.count <= LINES_MAX || out == Output::Json;
    let mut sending = Sending {
        sender,
        args,
        out,
        shows_each,
        is_read: true,
        by_queue: BTreeMap::new(),
        sent: 0,
        said_at: Instant::now(),
    };
    let outcome = tokio::select! {
        biased;
        reason = stop.wait() => Err(anyhow!("interrupted by {reason}: a message that was in flight may also have been stored")),
        outcome = sending.all(body) => outcome,
    };
    if let Err(error) = outcome {
        let sent = sending.sent;
        return Err(if sent > 0 {
            error.context(format!("after {sent} messages"))
        } else {
            error
        });
    }
    sending.finish()
}

struct Sending<'a> {
    sender: Sender,
    args: &'a SendArgs,
    out: Output,
    shows_each: bool,
    /// Whether somebody reads standard output.
    is_read: bool,
    by_queue: BTreeMap<String, u64>,
    sent: u64,
    said_at: Instant,
}

impl Sending<'_> {
    async fn all(&mut self, body: Option<Bytes>) -> anyhow::Result<()> {
        match body {
            Some(body) => self.repeat(body).await,
            None => self.lines().await,
        }
    }

    /// What was asked for is sent even if nobody reads on (`… | head`).
    async fn repeat(&mut self, body: Bytes) -> anyhow::Result<()> {
        ensure!(
            !body.is_empty(),
            "the body is empty: a message needs at least one byte"
        );
        for _ in 0..self.args.count {
            self.one(body.clone()).await?;
        }
        Ok(())
    }

    /// Standard input may be without end: when nobody reads on, neither does this.
    async fn lines(&mut self) -> anyhow::Result<()> {
        if std::io::stdin().is_terminal() {
            say!("each line is sent as a message; press Ctrl-D to finish");
        }
        let mut lines = read_lines()?;
        while let Some(line) = lines.recv().await {
            let line = line?;
            if !line.is_empty() {
                self.one(line).await?;
            }
            if !self.is_read {
                break;
            }
        }
        Ok(())
    }

    /// Sends one message and says so.
    async fn one(&mut self, body: Bytes) -> anyhow::Result<()> {
        let message = Outgoing {
            body,
            tags: self.args.tags.clone(),
            keys: self.args.keys.clone(),
            properties: self.args.all_properties(),
        };
        let sent = self.sender.send(&message).await.map_err(advise)?;
        // Brokers accept it, as Java's do, and scripts may rely on that.
        if self.sent == 0 && self.sender.loses_order(&message).await {
            say!(
                "warning: {} is a FIFO topic, but a message without --message-group goes to any queue and keeps no order",
                self.args.topic
            );
        }
        // All messages of a run have one key, so only a new queue can mean that it has moved.
        if !self.by_queue.contains_key(&sent.queue.to_string())
            && let Some(broker) = self.sender.home_moved_by(&message).await
        {
            say!(
                "warning: broker group {} is down, so earlier messages with this sharding key or lite topic may be in \
                 another queue; a topic with keep.order=true moves none",
                visible(&broker)
            );
        }
        self.sent += 1;
        *self.by_queue.entry(sent.queue.to_string()).or_default() += 1;
        if !self.shows_each {
            self.sign_of_life();
        } else if self.is_read {
            self.is_read = match self.out {
                Output::Json => write_line(&json_line(&self.view(&sent))?)?,
                Output::Table => write_line(&text(&sent, self.args.lite_topic.as_ref()))?,
            };
        }
        Ok(())
    }

    fn sign_of_life(&mut self) {
        if self.said_at.elapsed() >= SIGN_OF_LIFE {
            say!("{} of {} messages stored", self.sent, self.args.count);
            self.said_at = Instant::now();
        }
    }

    fn view<'v>(&'v self, sent: &'v Sent) -> SentView<'v> {
        SentView {
            topic: self.args.topic.as_str(),
            broker: &sent.queue.broker,
            queue: sent.queue.id,
            offset: sent.queue_offset.get(),
            unique_id: &sent.unique_id,
            offset_id: &sent.offset_id,
            status: sent.status.name(),
            recall_handle: sent.recall_handle.as_deref(),
        }
    }

    fn finish(&self) -> anyhow::Result<()> {
        if !self.is_read {
            let sent = self.sent;
            say!(
                "{sent} messages stored; standard output was closed, so not all results were \
                 printed"
            );
        }
        if !self.shows_each {
            let queues = self.by_queue.len();
            write_line(&format!("{} messages stored in {queues} queues", self.sent))?;
        }
        if self.sent == 0 {
            bail!("nothing was sent: standard input has no non-empty lines");
        }
        Ok(())
    }
}

fn text(sent: &Sent, lite_topic: Option<&LiteName>) -> String {
    let mut text = match &sent.recall_handle {
        Some(handle) => format!(
            "scheduled for queue {}, recall handle {}",
            sent.queue,
            visible(handle)
        ),
        None => format!(
            "stored in queue {} at offset {}, id {}",
            sent.queue, sent.queue_offset, sent.offset_id
        ),
    };
    // The response has no offset in the lite topic.
    if let Some(lite) = lite_topic {
        text = format!("lite topic {lite}; in its parent, {text}");
    }
    if sent.status != SendStatus::Ok {
        text = format!("{text} ({})", sent.status.name());
    }
    text
}

/// All bytes of a file, or of standard input for `-`.
fn read_whole(path: &Path) -> anyhow::Result<Bytes> {
    let max = limits::BODY_BYTES_MAX;
    let bytes = crate::input::read(path, max)?;
    ensure!(
        bytes.len() <= max,
        "{} is longer than a message's {max} bytes",
        path.display()
    );
    Ok(bytes.into())
}

/// Lines of standard input, read on a thread of its own: reading must not stop the connection.
fn read_lines() -> anyhow::Result<mpsc::Receiver<anyhow::Result<Bytes>>> {
    let (sender, receiver) = mpsc::channel(LINES_AHEAD);
    std::thread::Builder::new()
        .name("stdin".to_owned())
        .spawn(move || {
            let mut stdin = std::io::stdin().lock();
            while let Some(line) = next_line(&mut stdin) {
                let is_last = line.is_err();
                if sender.blocking_send(line).is_err() || is_last {
                    break;
                }
            }
        })
        .context("cannot start a thread")?;
    Ok(receiver)
}

/// The next line without its end; `None` after the last.
fn next_line(input: &mut impl BufRead) -> Option<anyhow::Result<Bytes>> {
    let mut line = Vec::new();
    let limit = limits::BODY_BYTES_MAX as u64 + 1;
    match input.take(limit + 1).read_until(b'\n', &mut line) {
        Ok(0) => return None,
        Ok(_) => {}
        Err(error) => {
            return Some(Err(error).context("cannot read standard input"));
        }
    }
    if line.last() == Some(&b'\n') {
        line.pop();
    }
    if line.len() > limits::BODY_BYTES_MAX {
        let max = limits::BODY_BYTES_MAX;
        return Some(Err(anyhow::anyhow!(
            "a line of standard input is longer than {max} bytes"
        )));
    }
    Some(Ok(line.into()))
}

#[cfg(test)]
mod tests {
    use rmq_admin::Queue;
    use rmq_types::QueueOffset;

    use super::*;

    fn lines(mut text: &[u8]) -> Vec<Result<Bytes, String>> {
        let next = || next_line(&mut text).map(|line| line.map_err(|error| error.to_string()));
        std::iter::from_fn(next).take(10).collect()
    }

    #[test]
    fn every_line_is_a_body_whether_the_last_one_ends_or_not() {
        let two = [Ok(Bytes::from("a")), Ok(Bytes::from("b"))];
        assert_eq!(lines(b"a\nb\n"), two);
        assert_eq!(lines(b"a\nb"), two);
        assert!(lines(b"").is_empty());
    }

    #[test]
    fn a_line_longer_than_any_body_is_refused_without_reading_it_all() {
        let long = vec![b'x'; limits::BODY_BYTES_MAX + 10];
        assert!(
            lines(&long)[0]
                .as_ref()
                .unwrap_err()
                .contains("longer than 4194304 bytes")
        );
        let mut fits = vec![b'x'; limits::BODY_BYTES_MAX];
        fits.push(b'\n');
        assert_eq!(lines(&fits).len(), 1);
    }

    #[test]
    fn a_message_that_is_not_yet_safe_says_so() {
        let sent = |status| Sent {
            unique_id: "U".into(),
            offset_id: "ID".into(),
            queue: Queue {
                broker: "a".into(),
                id: 1,
            },
            queue_offset: QueueOffset::new(7),
            recall_handle: None,
            status,
        };
        assert_eq!(
            text(&sent(SendStatus::Ok), None),
            "stored in queue a/1 at offset 7, id ID"
        );
        let late = text(
            &sent(SendStatus::FlushDiskTimeout),
            Some(&"chat-1".parse().unwrap()),
        );
        assert_eq!(
            late,
            "lite topic chat-1; in its parent, stored in queue a/1 at offset 7, id ID (FLUSH_DISK_TIMEOUT)"
        );
    }
}
