//! The wire client of tests: it sends the [requests](crate::requests), and reads their responses.
//!
//! **Invariant:** nothing is sent twice, and every request has a deadline. An error names the server and the request,
//! and holds a [`rmq_net::CallError`] exactly if no response came.

use anyhow::Context as _;
use rmq_net::{Client, ClientOptions, ClientSecurity};
use rmq_protocol::message::{OffsetId, Record};
use rmq_protocol::remoting::{Command, response_code};
use std::str::FromStr;
use std::time::Duration;

/// The codes of a pull that is served and brings no message.
pub const NOTHING_PULLED: [i32; 3] = [
    response_code::PULL_NOT_FOUND,
    response_code::PULL_RETRY_IMMEDIATELY,
    response_code::PULL_OFFSET_MOVED,
];
/// The same for a pop.
pub const NOTHING_POPPED: [i32; 3] = [
    response_code::POLLING_TIMEOUT,
    response_code::POLLING_FULL,
    response_code::PULL_NOT_FOUND,
];

/// One connection to each server, opened by the first request. Clones share the connections.
#[derive(Clone, Debug)]
pub struct Caller {
    client: Client,
    limit: Duration,
}

impl Caller {
    /// A caller that waits so long for each response.
    pub fn new(limit: Duration) -> Self {
        Self::with(ClientOptions::default(), limit)
    }

    pub fn secured(security: ClientSecurity, limit: Duration) -> Self {
        let options = ClientOptions {
            security,
            ..ClientOptions::default()
        };
        Self::with(options, limit)
    }

    pub fn with(options: ClientOptions, limit: Duration) -> Self {
        let client = Client::new(options);
        Self { client, limit }
    }

    /// The same connections with another limit.
    pub fn within(&self, limit: Duration) -> Self {
        let client = self.client.clone();
        Self { client, limit }
    }

    pub fn security(&self) -> &ClientSecurity {
        self.client.security()
    }

    /// Returns the response, whatever its code.
    pub async fn call(&self, server: &str, request: Command) -> anyhow::Result<Command> {
        let code = request.code;
        let response = self.client.call(server, request, self.limit).await;
        response.with_context(|| format!("request {code} to {server}"))
    }

    /// Fails unless the response is a success.
    pub async fn ask(&self, server: &str, request: Command) -> anyhow::Result<Command> {
        self.ask_allowing(server, request, &[]).await
    }

    /// Fails unless the response is a success or has one of the codes in `also`.
    pub async fn ask_allowing(
        &self,
        server: &str,
        request: Command,
        also: &[i32],
    ) -> anyhow::Result<Command> {
        let code = request.code;
        let response = self.call(server, request).await?;
        anyhow::ensure!(
            response.code == response_code::SUCCESS || also.contains(&response.code),
            "{server} responded to request {code} with code {}: {}",
            response.code,
            response.remark.unwrap_or_default()
        );
        Ok(response)
    }

    /// Sends a one-way request.
    pub async fn notify(&self, server: &str, request: Command) -> anyhow::Result<()> {
        Ok(self.client.notify(server, request).await?)
    }
}

/// Where a send has put its message, or the first message of its batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Receipt {
    pub queue_offset: i64,
    pub log_offset: i64,
}

impl Receipt {
    /// Reads the response to a send that succeeded.
    pub fn of(response: &Command) -> anyhow::Result<Self> {
        let ids: String = field(response, "msgId")?;
        let first = OffsetId::parse(ids.split(',').next().unwrap_or_default());
        Ok(Self {
            queue_offset: field(response, "queueOffset")?,
            log_offset: first.with_context(|| format!("msgId is {ids:?}"))?.offset,
        })
    }
}

/// A field of a response's header.
pub fn field<T: FromStr>(response: &Command, name: &str) -> anyhow::Result<T> {
    let text = response.ext.get(name);
    let text = text.with_context(|| format!("the response has no {name}"))?;
    text.parse()
        .ok()
        .with_context(|| format!("{name} is {text:?}"))
}

/// The records of a response's body, which must hold nothing else.
pub fn records(mut body: &[u8]) -> anyhow::Result<Vec<Record<'_>>> {
    let mut records = Vec::new();
    while !body.is_empty() {
        let (record, length) = Record::decode(body).context("a record of the response")?;
        records.push(record);
        body = body.get(length..).unwrap_or_default();
    }
    Ok(records)
}
