//! Sends a test message.

use rmq_admin::{LiteName, Outgoing, SendError, SendStatus, SendTo, Sent};
use rmq_protocol::message::properties::names;
use rmq_types::TopicName;
use serde::Serialize;

use crate::frame::{CommandLine, Context, Error, Outcome, Plan, Result};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Preview {
    body_bytes: usize,
    delay_seconds: Option<u32>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Receipt {
    unique_id: String,
    offset_id: String,
    broker: String,
    queue: u32,
    offset: u64,
    status: &'static str,
    recall_handle: Option<String>,
}

pub(super) async fn plan(cx: Context) -> Result<Plan> {
    // Browsers submit the line breaks of a form as CRLF, whatever was typed.
    let body = match cx.param("body").unwrap_or_default() {
        typed if cx.flag("lf") => typed.replace("\r\n", "\n"),
        exact => exact.to_owned(),
    };
    let delay_seconds = cx
        .parse::<u32>("delaySeconds")?
        .filter(|seconds| *seconds > 0);
    let plan = Plan::new(
        "message.send",
        "messages/send.html",
        &Preview {
            body_bytes: body.len(),
            delay_seconds,
        },
    );
    let Some(topic) = cx.parse::<TopicName>("topic")?.filter(|_| !body.is_empty()) else {
        return Ok(plan.refuse("the parameters topic and body are required"));
    };
    let to = SendTo {
        broker: cx.parse("broker")?,
        queue: cx.parse("queue")?,
    };
    let mut message = Outgoing {
        body: body.clone().into(),
        tags: cx.parse("tags")?,
        keys: cx.parse("keys")?,
        properties: Vec::new(),
    };
    let mut command = CommandLine::new("send")
        .optional("--tags", message.tags.as_ref())
        .optional("--keys", message.keys.as_ref())
        .optional("--broker-group", to.broker.as_ref())
        .optional("--queue", to.queue);
    for line in cx
        .params("properties")
        .flat_map(str::lines)
        .filter(|line| !line.trim().is_empty())
    {
        let (name, value) = property(line)?;
        command = command.option("--property", format!("{name}={value}"));
        message.properties.push((name, value));
    }
    if let Some(seconds) = delay_seconds {
        command = command.option("--delay", format!("{seconds}s"));
        message
            .properties
            .push((names::TIMER_DELAY_SEC.to_owned(), seconds.to_string()));
    }
    if let Some(lite) = cx.parse::<LiteName>("liteTopic")? {
        if to != SendTo::default() || delay_seconds.is_some() {
            return Err(Error::invalid(
                "a message for a lite topic takes no delay, broker or queue; leave them out",
            ));
        }
        command = command.option("--lite-topic", &lite);
        message
            .properties
            .push((names::LITE_TOPIC.to_owned(), lite.to_string()));
    }
    let mut sender = cx.admin().sender(&topic, &to).await?;
    // Without `--` the user can append options, such as the NameServer.
    let looks_like_option = topic.as_str().starts_with('-') || body.starts_with('-');
    let plan = plan
        .subject(&topic)
        .command(command.flag("--", looks_like_option).arg(&topic).arg(body))
        .private_command();
    Ok(plan.apply(async move {
        let sent = sender.send(&message).await?;
        let unconfirmed = usize::from(sent.status != SendStatus::Ok);
        Ok(Outcome::new(&Receipt::from(sent)).failed(unconfirmed))
    }))
}

fn property(line: &str) -> Result<(String, String)> {
    let (name, value) = line.split_once('=').ok_or_else(|| {
        Error::invalid("invalid properties: expected one NAME=VALUE on each line")
    })?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

impl From<Sent> for Receipt {
    fn from(sent: Sent) -> Self {
        Self {
            unique_id: sent.unique_id,
            offset_id: sent.offset_id,
            broker: sent.queue.broker,
            queue: sent.queue.id,
            offset: sent.queue_offset.get(),
            status: sent.status.name(),
            recall_handle: sent.recall_handle,
        }
    }
}

impl From<SendError> for Error {
    fn from(error: SendError) -> Self {
        match error {
            SendError::NameServer(error) => error.into(),
            SendError::Broker(error) => super::refusal(&error),
            SendError::Unknown(_) | SendError::NoHome { .. } => Self::unavailable(error),
            SendError::NoQueue { .. }
            | SendError::Property { .. }
            | SendError::PropertiesTooLong { .. } => Self::invalid(error),
        }
    }
}
