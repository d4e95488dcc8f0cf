//! `admin message`: messages by queue offset, ID, key or time range.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use clap::ArgGroup;
use rmq_admin::{AdminClient, Answers, Found, KeyKind, Message, MessagePlace, Queue, Search};
use rmq_types::{GroupName, QueueOffset, TopicName};

use super::{
    advice::advise,
    delivery,
    outcome::require_all,
    output::{Output, json_line, write_line},
    search::{self, PRINTED_BY_DEFAULT, SearchArgs},
    view::{self, MessageView},
};

/// A message just sent is found by its key only after the broker's index has followed: so often
/// and with this pause a key that nobody has yet is looked for.
const LOOKS: u32 = 6;
const PAUSE: Duration = Duration::from_millis(200);

#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(group(ArgGroup::new("which").args(["offset", "id", "key", "unique_id"])))]
#[command(group(
    ArgGroup::new("any")
        .required(true)
        .multiple(true)
        .args(["offset", "id", "key", "unique_id", "from", "to"])
))]
#[command(group(ArgGroup::new("single").args(["offset", "id"]).conflicts_with("search")))]
#[command(group(ArgGroup::new("by_queue").multiple(true).args(["offset", "from", "to"])))]
pub(super) struct MessageArgs {
    /// Name of the topic
    #[arg(
        short = 't',
        long,
        value_name = "TOPIC",
        value_parser = TopicName::parse_for_reader,
        required_unless_present = "id"
    )]
    topic: Option<TopicName>,
    /// Queue ID; use with --offset or a time range
    #[arg(short = 'q', long, value_name = "N", requires = "by_queue")]
    queue: Option<u32>,
    /// Offset of the message in the queue
    #[arg(long, value_name = "N", requires = "queue")]
    offset: Option<u64>,
    /// Name of the broker; needed if several brokers have the queue
    #[arg(
        short = 'b',
        long = "broker-group",
        value_name = "NAME",
        requires = "by_queue"
    )]
    broker: Option<String>,
    /// Offset ID (offsetMsgId) or unique ID (msgId); without --topic, a unique ID is
    /// looked up in every topic
    #[arg(long, value_name = "ID")]
    id: Option<String>,
    /// Message key, also of timers and open transactions; shows the newest 64 matches from each broker, or more with --max
    #[arg(short = 'k', long, value_name = "KEY")]
    key: Option<String>,
    /// Unique ID, which the producer assigned (msgId, UNIQ_KEY)
    #[arg(long, value_name = "ID")]
    unique_id: Option<String>,
    /// Hand the message to a running push consumer of this group and show its result
    #[arg(long, value_name = "GROUP", requires = "single")]
    consume_directly: Option<GroupName>,
    /// Client ID of that consumer [default: the group's first]
    #[arg(long, value_name = "ID", requires = "consume_directly")]
    client: Option<String>,
    /// Show the message's state in each consumer group
    #[arg(long, requires = "single", conflicts_with = "consume_directly")]
    groups: bool,
    #[command(flatten)]
    options: SearchArgs,
}

pub(super) async fn run(
    admin: &AdminClient,
    args: &MessageArgs,
    out: Output,
) -> anyhow::Result<()> {
    if let Some(id) = &args.id {
        return by_id(admin, id, args, out).await;
    }
    let topic = args.topic.as_ref().context("--topic is required")?;
    match (args.queue, args.offset) {
        (Some(queue), Some(offset)) => {
            let place = MessagePlace {
                topic: topic.clone(),
                broker: args.broker.clone(),
                queue,
                offset: QueueOffset::new(offset),
            };
            let (queue, message) = admin.message_at(&place).await.map_err(advise)?;
            act_on(admin, &Found { queue, message }, args, out).await
        }
        _ if args.options.is_given() => by_search(admin, topic, args, out).await,
        _ => by_key(admin, topic, args, out).await,
    }
}

async fn by_id(
    admin: &AdminClient,
    id: &str,
    args: &MessageArgs,
    out: Output,
) -> anyhow::Result<()> {
    let acts = args.groups || args.consume_directly.is_some();
    let found = match search::by_id(admin, id, args.topic.as_ref()).await {
        Ok(found) => found,
        Err(error) if acts => return Err(error),
        // An offset ID names its broker, which may respond although no NameServer lists it.
        Err(error) => {
            let message = admin.message_by_id(id, args.topic.as_ref()).await;
            let message = message.map_err(|_| error)?;
            check_topic(&message, args)?;
            return print(&message, None, out);
        }
    };
    // A producer that retried has stored one message several times, and a consumer needs it once.
    let count = if acts { 1 } else { found.len() };
    for (index, found) in found.iter().take(count).enumerate() {
        check_topic(&found.message, args)?;
        if index > 0 && out == Output::Table {
            write_line("")?;
        }
        act_on(admin, found, args, out).await?;
    }
    Ok(())
}

fn check_topic(message: &Message, args: &MessageArgs) -> anyhow::Result<()> {
    if let Some(topic) = &args.topic {
        ensure!(
            message.topic == topic.as_str() || message.held_for() == Some(topic.as_str()),
            "the message with this ID belongs to topic {}, not {topic}",
            message.topic
        );
    }
    Ok(())
}

async fn act_on(
    admin: &AdminClient,
    found: &Found,
    args: &MessageArgs,
    out: Output,
) -> anyhow::Result<()> {
    match &args.consume_directly {
        Some(group) => {
            delivery::consume_directly(admin, found, group, args.client.as_deref(), out).await
        }
        None if args.groups => delivery::show_groups(admin, found, out).await,
        None => print(&found.message, Some(&found.queue), out),
    }
}

async fn by_search(
    admin: &AdminClient,
    topic: &TopicName,
    args: &MessageArgs,
    out: Output,
) -> anyhow::Result<()> {
    let search = Search {
        key: args.key.clone().or_else(|| args.unique_id.clone()),
        broker: args.broker.clone(),
        queue: args.queue,
        ..Search::new(topic.clone())
    };
    let visit = async |Found { queue, message }: &Found| match out {
        Output::Json => write_line(&json_line(&MessageView::new(message, Some(queue)))?),
        Output::Table => {
            let stored = super::time::show(message.stored_at);
            write_line(&format!("{stored}\t{}", view::line(message, queue)))
        }
    };
    args.options
        .for_each(admin, search, PRINTED_BY_DEFAULT, visit)
        .await
}

fn print(message: &Message, queue: Option<&Queue>, out: Output) -> anyhow::Result<()> {
    let text = view::page(message, queue);
    out.answer(&MessageView::new(message, queue), |_| text)
}

async fn by_key(
    admin: &AdminClient,
    topic: &TopicName,
    args: &MessageArgs,
    out: Output,
) -> anyhow::Result<()> {
    let (key, kind) = match (&args.key, &args.unique_id) {
        (Some(key), _) => (key, KeyKind::Key),
        (None, Some(id)) => (id, KeyKind::UniqueId),
        (None, None) => bail!("pass --queue with --offset, or one of --id, --key and --unique-id"),
    };
    // The lookup below reports a topic or a broker that cannot be reached.
    let mut found = admin.find_held(topic, key).await.unwrap_or_default();
    found.retain(|held| kind == KeyKind::Key || held.message.unique_id() == Some(key.as_str()));
    let ask = async || admin.messages_by_key(topic, key, kind).await;
    let answers = until_found(ask, |answers| !found.is_empty() || is_settled(answers));
    let answers = answers.await.map_err(advise)?;
    for (target, messages) in answers.successes() {
        found.extend(
            messages
                .iter()
                .map(|it| Found::new(target.label(), it.clone())),
        );
    }
    for (index, Found { queue, message }) in found.iter().enumerate() {
        if index > 0 && out == Output::Table {
            write_line("")?;
        }
        print(message, Some(queue), out)?;
    }
    require_all(&answers)?;
    ensure!(
        !found.is_empty(),
        "topic {topic} has no message with the key {key:?}; a key must match exactly, and its \
         message may have expired or moved to the archive, which has no index of keys"
    );
    Ok(())
}

/// True if looking again would not help.
fn is_settled(answers: &Answers<Vec<Message>>) -> bool {
    !answers.is_complete() || answers.successes().any(|(_, found)| !found.is_empty())
}

/// Asks until the answer is settled, but not for ever; gives the last answer.
async fn until_found<T, E>(
    mut ask: impl AsyncFnMut() -> Result<T, E>,
    is_settled: impl Fn(&T) -> bool,
) -> Result<T, E> {
    let mut answer = ask().await?;
    for _ in 1..LOOKS {
        if is_settled(&answer) {
            break;
        }
        tokio::time::sleep(PAUSE).await;
        answer = ask().await?;
    }
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        _message: MessageArgs,
    }

    fn refusal(args: &[&str]) -> Option<String> {
        let words = ["message"].iter().chain(args);
        Line::try_parse_from(words).err().map(|e| e.to_string())
    }

    #[test]
    fn without_arguments_every_way_to_name_a_message_is_told() {
        for args in [&[][..], &["-t", "T"]] {
            let text = refusal(args).unwrap();
            for way in ["--offset", "--id", "--key", "--unique-id"] {
                assert!(text.contains(way), "{args:?}: {text}");
            }
        }
    }

    #[test]
    fn one_way_is_enough_and_two_are_refused() {
        for args in [
            &["--id", "X"][..],
            &["-t", "T", "-k", "K", "--from", "1h", "--to", "1m"],
            &["--id", "X", "--consume-directly", "G"],
            &["-t", "T", "--id", "X"],
            &["-t", "T", "-k", "K"],
            &["-t", "T", "--unique-id", "U"],
            &["-t", "T", "-q", "0", "--offset", "5", "-b", "a"],
        ] {
            assert_eq!(refusal(args), None, "{args:?}");
        }
        for args in [
            &["-k", "K"][..],
            &["--id", "X", "--from", "1h"],
            &["-t", "T", "-k", "K", "--consume-directly", "G"],
            &["-t", "T", "--from", "1h", "--groups"],
            &["-t", "T", "--from", "1h", "--sql", "a >"],
            &["-t", "T", "-q", "0"],
            &["-t", "T", "--offset", "0"],
            &["-t", "T", "-k", "K", "--unique-id", "U"],
            &["-t", "T", "-k", "K", "-q", "0", "--offset", "5"],
        ] {
            assert!(refusal(args).is_some(), "{args:?}");
        }
    }

    #[tokio::test]
    async fn what_is_not_there_yet_is_looked_for_again_but_not_for_ever() {
        tokio::time::pause();
        let mut asked = 0;
        let mut ask = async || {
            asked += 1;
            Ok::<u32, ()>(asked)
        };
        assert_eq!(until_found(&mut ask, |found| *found == 3).await, Ok(3));
        assert_eq!(until_found(ask, |_| false).await, Ok(3 + LOOKS));
        let broken = async || Err::<(), _>("no answer");
        assert_eq!(until_found(broken, |()| false).await, Err("no answer"));
    }
}
