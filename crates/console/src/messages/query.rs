//! Reads from a request's parameters which messages are meant.

use std::time::Duration;

use rmq_admin::{
    Budget, Found, MessageFilter, MessagePlace, Queue, Search, SearchError, TagFilter,
};
use rmq_types::{QueueOffset, Timestamp, TopicName};

use crate::frame::{CommandLine, Context, Error, Result};

const LIMIT_DEFAULT: u16 = 50;
const LIMIT_MAX: u16 = 500;
/// Short, so that progress shows and cancelling takes effect soon.
const STEP: Budget = Budget {
    messages: 50_000,
    bytes: 32 * 1024 * 1024,
    time: Duration::from_secs(1),
};

impl From<SearchError> for Error {
    fn from(error: SearchError) -> Self {
        match error {
            SearchError::NameServer(error) => error.into(),
            SearchError::NoQueue { .. } => Self::not_found(error),
            SearchError::Cursor | SearchError::Range => Self::invalid(error),
        }
    }
}

pub(super) fn limit(cx: &Context) -> Result<u16> {
    match cx.parse::<u16>("limit") {
        Ok(None) => Ok(LIMIT_DEFAULT),
        Ok(Some(limit @ 1..=LIMIT_MAX)) => Ok(limit),
        _ => Err(Error::invalid(format!(
            "invalid limit: expected 1 to {LIMIT_MAX}"
        ))),
    }
}

pub(super) fn key(cx: &Context) -> Option<&str> {
    cx.param("q").map(str::trim).filter(|key| !key.is_empty())
}

/// The search of one topic that the parameters describe.
pub(super) fn search(cx: &Context, topic: TopicName) -> Result<Search> {
    Ok(Search {
        topic,
        from: cx.time("from")?,
        to: cx.time("to")?,
        key: key(cx).map(str::to_owned),
        broker: cx.parse("broker")?,
        queue: cx.parse("queue")?,
        filter: MessageFilter {
            tags: TagFilter::tags(cx.param("tags").unwrap_or_default()),
            sql: cx.parse("sql")?,
            body: cx.param("contains").map(str::to_owned),
            fields: cx.parse("field")?,
            origin_topic: cx.parse("origin")?,
            min_attempts: cx.parse::<u16>("minAttempts")?.unwrap_or(0).into(),
            letters: None,
        },
        newest_first: cx.choice("order", &["desc", "asc"])? != Some("asc"),
        limit: limit(cx)?.into(),
        budget: STEP,
    })
}

/// Adds the options that all searching commands share.
pub(super) fn with_filters(command: CommandLine, cx: &Context, search: &Search) -> CommandLine {
    let from = search.from.map(|time| time.millis().to_string());
    command
        .option("--from", from.as_deref().unwrap_or("earliest"))
        .optional("--to", search.to.map(Timestamp::millis))
        .optional("--tags", cx.param("tags"))
        .optional("--sql", cx.param("sql"))
        .optional("--contains", cx.param("contains"))
        .optional("--field", cx.param("field"))
}

/// The message that the parameters name: by ID, by offset, or as a group's oldest in a queue.
pub(super) async fn message(cx: &Context) -> Result<Found> {
    if let Some(id) = cx.param("id") {
        return by_id(cx, id).await;
    }
    let (topic, queue) = (cx.topic()?, cx.require("queue")?);
    let offset = if cx.param("offset").is_none() && cx.param("group").is_some() {
        let queue = Queue {
            broker: cx.require("broker")?,
            id: queue,
        };
        cx.admin()
            .oldest_unconsumed(&cx.group()?, &topic, &queue)
            .await?
    } else {
        QueueOffset::new(cx.require("offset")?)
    };
    let place = MessagePlace {
        topic,
        broker: cx.parse("broker")?,
        queue,
        offset,
    };
    let (queue, message) = cx.admin().message_at(&place).await?;
    Ok(Found { queue, message })
}

pub(super) async fn by_id(cx: &Context, id: &str) -> Result<Found> {
    let Some(mut page) = cx.admin().find_by_id(id.trim()).await? else {
        return Err(Error::invalid(
            "invalid id: expected an offset ID of 32 or 56 hexadecimal digits",
        ));
    };
    page.found
        .pop()
        .ok_or_else(|| match page.coverage.gaps.first() {
            Some(gap) => {
                Error::caused_by(&gap.reason, format!("cannot read message {id} from {gap}"))
            }
            None => Error::not_found(format!("no broker has message {id}; it may have expired")),
        })
}
