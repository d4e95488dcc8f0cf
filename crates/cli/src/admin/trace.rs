//! `admin trace`: the sends, deliveries and results of one message.

use rmq_admin::{AdminClient, NameServerError, SearchError, Trace, TraceEvent};
use rmq_types::{TopicName, system};
use serde::Serialize;

use super::{
    archive::text::moment,
    output::{Output, Table, cell},
    search::{explain, require_no_gaps},
};

#[derive(Debug, clap::Args)]
pub(super) struct TraceArgs {
    /// Unique ID of the message, which the producer assigned (msgId); its send may have failed
    #[arg(value_name = "ID")]
    unique_id: String,
    /// Leave out what proxies report about other topics' messages with this ID
    #[arg(short = 't', long, value_name = "TOPIC")]
    topic: Option<TopicName>,
    /// Topic that holds the traces
    #[arg(long, value_name = "TOPIC", default_value = system::TRACE_TOPIC)]
    trace_topic: TopicName,
}

#[derive(Serialize)]
struct TraceView<'a> {
    events: Vec<EventView<'a>>,
    truncated: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct EventView<'a> {
    kind: &'static str,
    at: i64,
    group: Option<&'a str>,
    host: String,
    client_id: Option<&'a str>,
    unacknowledged: bool,
    millis: Option<i64>,
    retries: Option<i64>,
    transaction_state: Option<&'a str>,
}

pub(super) async fn run(admin: &AdminClient, args: &TraceArgs, out: Output) -> anyhow::Result<()> {
    let id = args.unique_id.trim();
    let topics = Vec::from_iter(args.topic.as_ref().map(TopicName::to_string));
    let trace = match admin.trace(args.trace_topic.clone(), id, &topics).await {
        Err(SearchError::NameServer(NameServerError::NoSuchTopic { .. })) => Trace::default(),
        read => read.map_err(explain)?,
    };
    if trace.events.is_empty() {
        require_no_gaps(&trace.gaps)?;
        anyhow::bail!(
            "{} has no trace of the unique ID {id:?} that you may read; gRPC clients are traced with spec.proxy.traceOn \
             or the proxy's traceOn, and remoting clients trace themselves",
            args.trace_topic
        );
    }
    let view = TraceView {
        events: trace.events.iter().map(EventView::from).collect(),
        truncated: trace.truncated,
    };
    out.answer_with_gaps(&view, &trace.gaps, TraceView::text)?;
    if trace.truncated {
        out.remark("only the newest trace records are shown");
    }
    require_no_gaps(&trace.gaps)
}

impl<'a> From<&'a TraceEvent> for EventView<'a> {
    fn from(event: &'a TraceEvent) -> Self {
        let record = &event.record;
        Self {
            kind: event.kind(),
            at: event.at.millis(),
            group: record.group.as_deref(),
            host: event.client.to_string(),
            client_id: event.client_id.as_deref(),
            unacknowledged: event.is_unacknowledged,
            millis: record.millis,
            retries: record.retries,
            transaction_state: record.transaction_state.as_deref(),
        }
    }
}

impl TraceView<'_> {
    fn text(&self) -> String {
        Table::of(&self.events)
            .column("TIME", |it| moment(it.at))
            .column("EVENT", |it| it.kind)
            .column("GROUP", |it| cell(it.group))
            .column("HOST", |it| it.host.clone())
            .column("CLIENT", |it| cell(it.client_id))
            .column("DETAILS", EventView::details)
            .render()
    }
}

impl EventView<'_> {
    fn details(&self) -> String {
        let facts = [
            self.transaction_state.map(str::to_owned),
            self.millis.map(|it| format!("{it} ms")),
            (self.retries.filter(|it| *it > 0)).map(|it| format!("retry {it}")),
            self.unacknowledged.then(|| "no acknowledgement".to_owned()),
        ];
        facts.into_iter().flatten().collect::<Vec<_>>().join(", ")
    }
}
