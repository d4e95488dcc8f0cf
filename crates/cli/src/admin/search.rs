//! The options and the page loop of the commands that search for messages.
//!
//! **Invariant:** a search says when it stops early, and fails if a broker's messages are missing.

use std::time::{Duration, Instant};

use rmq_admin::{
    AdminClient, Cursor, FieldFilter, Found, Gap, Search, SearchError, Selector, TagFilter,
};
use rmq_types::{Clock as _, SystemClock, TopicName};

use super::{advice::advise, time};
use crate::say::say;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
const PAGE_MESSAGES: usize = 1000;
/// How many messages a command prints unless `--max` says otherwise.
pub(super) const PRINTED_BY_DEFAULT: u64 = 100;

#[derive(Debug, clap::Args)]
#[group(id = "search")]
pub(super) struct SearchArgs {
    /// Earliest store time: earliest, an age such as 10m, or a time such as 2026-01-31T12:00:00Z
    #[arg(long, value_name = "TIME", visible_alias = "since")]
    from: Option<String>,
    /// Latest store time: latest, an age or a time
    #[arg(long, value_name = "TIME", visible_alias = "until")]
    to: Option<String>,
    /// Only messages with these tags, such as 'red || blue'
    #[arg(long, value_name = "TAGS")]
    tags: Option<String>,
    /// Only messages whose properties match, such as 'price > 3'
    #[arg(long, value_name = "SQL92")]
    sql: Option<Selector>,
    /// Only messages whose body contains this text
    #[arg(long, value_name = "TEXT")]
    contains: Option<String>,
    /// Only messages with a JSON body whose fields match, such as 'customer.id = 7 AND total > 100'
    #[arg(long, value_name = "CONDITIONS")]
    field: Option<FieldFilter>,
    /// Start with the newest message; a search by key always does
    #[arg(long)]
    newest_first: bool,
    /// Stop after this many messages [default: 100, or all when resending]
    #[arg(short = 'm', long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    max: Option<u64>,
    /// Continue where the same command stopped
    #[arg(long, value_name = "CURSOR")]
    cursor: Option<Cursor>,
}

impl SearchArgs {
    pub(super) fn is_given(&self) -> bool {
        let texts = [&self.from, &self.to, &self.tags, &self.contains];
        texts.iter().any(|text| text.is_some())
            || self.sql.is_some()
            || self.field.is_some()
            || self.newest_first
            || self.max.is_some()
            || self.cursor.is_some()
    }

    pub(super) fn is_limited(&self) -> bool {
        self.max.is_some()
    }

    /// Narrows `search` by these options, and visits each message until `visit` returns false.
    pub(super) async fn for_each(
        &self,
        admin: &AdminClient,
        mut search: Search,
        default_max: u64,
        mut visit: impl AsyncFnMut(&Found) -> anyhow::Result<bool>,
    ) -> anyhow::Result<()> {
        let now = SystemClock.now();
        let parse = |text: &str| time::parse(text, now);
        search.from = self.from.as_deref().map(parse).transpose()?;
        search.to = self.to.as_deref().map(parse).transpose()?;
        search.newest_first = self.newest_first;
        search.filter.tags = TagFilter::tags(self.tags.as_deref().unwrap_or_default());
        search.filter.sql.clone_from(&self.sql);
        search.filter.body.clone_from(&self.contains);
        search.filter.fields.clone_from(&self.field);

        let max = self.max.unwrap_or(default_max);
        let mut cursor = self.cursor.clone();
        let (mut scanned, mut matched) = (0, 0);
        let mut gaps: Vec<Gap> = Vec::new();
        let mut reported = Instant::now();
        if cursor.is_none() {
            let held = admin.held_matches(&search).await;
            // One place is left, so that the search still says where to continue.
            for found in held.iter().take((max - 1) as usize) {
                if !visit(found).await? {
                    return Ok(());
                }
                (scanned, matched) = (scanned + 1, matched + 1);
            }
        }
        let mut keys_since = None;
        while matched < max {
            search.limit = PAGE_MESSAGES.min((max - matched) as usize);
            let page = admin
                .search(&search, cursor.as_ref())
                .await
                .map_err(explain)?;
            for found in &page.found {
                if !visit(found).await? {
                    return Ok(());
                }
            }
            scanned += page.coverage.scanned;
            keys_since = keys_since.max(page.coverage.keys_since);
            matched += page.found.len() as u64;
            gaps.retain(|gap| !page.coverage.gaps.contains(gap));
            gaps.extend(page.coverage.gaps);
            cursor = page.next;
            if cursor.is_none() {
                break;
            }
            if let Some(reached) = page.coverage.reached
                && reported.elapsed() >= PROGRESS_INTERVAL
            {
                say!("examined {scanned} messages, up to {}", time::show(reached));
                reported = Instant::now();
            }
        }
        say!("{matched} of {scanned} examined messages matched");
        if let Some(since) = keys_since.map(time::show) {
            say!("the key was searched back to {since}; search the archive by time, without --key");
        }
        if let Some(cursor) = cursor {
            say!("stopped before the end; raise --max, or continue with --cursor {cursor}");
        }
        require_no_gaps(&gaps)
    }
}

pub(super) fn require_no_gaps<'a>(gaps: impl IntoIterator<Item = &'a Gap>) -> anyhow::Result<()> {
    let gaps: Vec<Gap> = gaps.into_iter().cloned().collect();
    if gaps.is_empty() {
        return Ok(());
    }
    let reasons: std::collections::BTreeSet<_> = gaps.iter().map(Gap::to_string).collect();
    let reasons = Vec::from_iter(reasons).join("; ");
    let message = format!("the result may be incomplete: {reasons}");
    Err(super::partial::Incomplete { message, gaps }.into())
}

/// The message with this offset ID, or else those to which the producer gave this ID, oldest first.
pub(super) async fn by_id(
    admin: &AdminClient,
    id: &str,
    topic: Option<&TopicName>,
) -> anyhow::Result<Vec<Found>> {
    let id = id.trim();
    let mut page = admin
        .find_by_id(id)
        .await
        .map_err(explain)?
        .unwrap_or_default();
    if page.found.is_empty() {
        let by_producer = admin.find_by_unique_id(topic, id).await.map_err(explain)?;
        page.found = by_producer.found;
        page.coverage.gaps.extend(by_producer.coverage.gaps);
    }
    if page.found.is_empty() {
        require_no_gaps(&page.coverage.gaps)?;
        anyhow::bail!("no broker has a message with the offset ID or the unique ID {id:?}");
    }
    Ok(page.found)
}

pub(super) fn explain(error: SearchError) -> anyhow::Error {
    match error {
        SearchError::NameServer(error) => advise(error),
        error => error.into(),
    }
}
