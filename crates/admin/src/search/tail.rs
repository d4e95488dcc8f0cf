//! Polls a topic for its newest messages, with all state in the cursor.
//!
//! **Invariant:** a poll does at most one page of work, however busy the topic is. Each new message
//! is either examined once or counted as skipped.

use std::collections::BTreeMap;

use super::{Cursor, Search, SearchError, SearchPage, cursor::Position, merge::Merge};
use crate::AdminClient;

/// An offset for each broker group and queue ID.
type Offsets = BTreeMap<(String, u32), u64>;

impl AdminClient {
    /// The messages stored since the poll that returned `since`, newest first. The first poll returns
    /// the newest of all. `remaining` counts the older ones that were skipped. The search's key is
    /// not used.
    pub async fn tail(
        &self,
        search: &Search,
        since: Option<&Cursor>,
    ) -> Result<SearchPage, SearchError> {
        let search = Search {
            key: None,
            newest_first: true,
            ..search.clone()
        };
        let mut seen = since.map(ends).transpose()?.unwrap_or_default();
        let route = self.route(&search.topic).await?;
        let status = self.topic_status(&search.topic).await?;
        let queues = status.successes().flat_map(|(_, queues)| queues);
        let bounds: BTreeMap<_, _> = queues
            .map(|it| ((it.queue.broker.clone(), it.queue.id), it))
            .collect();
        let mut unread = Cursor {
            sources: Vec::new(),
        };
        for (broker, position) in search.start(&route)?.sources {
            let Position::Unopened { id } = position else {
                continue;
            };
            let queue = (broker, id);
            if let Some(bounds) = bounds.get(&queue) {
                let start = seen
                    .get(&queue)
                    .copied()
                    .unwrap_or(bounds.min.max(0) as u64);
                let end = bounds.max.max(0) as u64;
                unread
                    .sources
                    .push((queue.0, Position::Queue { id, start, end }));
            }
        }
        let mut reached = ends(&unread)?;
        let mut page = Merge::open(self, &search, route, unread)
            .await
            .into_page()
            .await;
        let gaps = &mut page.coverage.gaps;
        if !gaps.is_empty() {
            page.coverage.remaining = None;
        }
        gaps.extend(status.gaps());
        // A broker that failed is read again from the same offsets by the next poll.
        let responded = |broker: &str| gaps.iter().all(|gap| gap.broker != broker);
        page.found.retain(|found| responded(&found.queue.broker));
        reached.retain(|(broker, _), _| responded(broker));
        seen.extend(reached);
        page.next = cursor_after(seen);
        Ok(page)
    }
}

fn cursor_after(seen: Offsets) -> Option<Cursor> {
    let mut sources = Vec::new();
    for ((broker, id), end) in seen {
        let start = end;
        sources.push((broker, Position::Queue { id, start, end }));
    }
    (!sources.is_empty()).then_some(Cursor { sources })
}

fn ends(cursor: &Cursor) -> Result<Offsets, SearchError> {
    let end = |(broker, position): &(String, Position)| match *position {
        Position::Queue { id, end, .. } => Ok(((broker.clone(), id), end)),
        Position::Unopened { .. } | Position::Index { .. } => Err(SearchError::Cursor),
    };
    cursor.sources.iter().map(end).collect()
}
