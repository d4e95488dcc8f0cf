//! The queue between the threads that log and the one that writes standard error.
//!
//! **Invariant:** logging never waits for the reader. Lines keep their order, the queue is bounded, and every dropped
//! line is counted. Ordinary lines cannot take the room of errors, nor those the room of the audit log.

use parking_lot::{Condvar, Mutex};
use std::collections::VecDeque;
use std::io::{self, Write};
use std::time::Duration;
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

const MIB: usize = 1024 * 1024;

/// How much a line matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Other,
    Error,
    Audit,
    /// The error that ends the process, or a report of dropped lines. There are only a few at a time.
    Essential,
}

impl Kind {
    fn of(event: &Metadata<'_>) -> Self {
        if event.module_path() == Some(module_path!()) {
            Self::Essential
        } else if event.target() == "audit" {
            Self::Audit
        } else if *event.level() == Level::ERROR {
            Self::Error
        } else {
            Self::Other
        }
    }

    /// A line of this kind is dropped while so many bytes wait.
    fn bytes_max(self) -> usize {
        match self {
            Self::Other => MIB,
            Self::Error => 2 * MIB,
            Self::Audit => 8 * MIB,
            Self::Essential => usize::MAX,
        }
    }
}

/// Numbers of lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) other: u64,
    pub(super) errors: u64,
    pub(super) audit: u64,
}

impl Counts {
    fn add(&mut self, kind: Kind) {
        match kind {
            Kind::Other => self.other += 1,
            Kind::Error | Kind::Essential => self.errors += 1,
            Kind::Audit => self.audit += 1,
        }
    }

    fn since(self, earlier: Self) -> Self {
        Self {
            other: self.other - earlier.other,
            errors: self.errors - earlier.errors,
            audit: self.audit - earlier.audit,
        }
    }
}

#[derive(Default)]
struct State {
    lines: VecDeque<(Kind, Vec<u8>)>,
    /// The line that is being written.
    writing: Option<Kind>,
    bytes: usize,
    dropped: Counts,
    /// The part of `dropped` that the log has reported.
    reported: Counts,
}

/// See the module.
#[derive(Default)]
pub(super) struct LogQueue {
    state: Mutex<State>,
    filled: Condvar,
    emptied: Condvar,
}

impl LogQueue {
    pub(super) fn push(&self, kind: Kind, line: &[u8]) {
        let mut state = self.state.lock();
        if state.bytes >= kind.bytes_max() {
            return state.dropped.add(kind);
        }
        state.bytes += line.len();
        state.lines.push_back((kind, line.to_vec()));
        self.filled.notify_one();
    }

    /// Waits for a line and writes it. Only one thread calls this.
    pub(super) fn write_next(&self, out: &mut impl Write) {
        let mut state = self.state.lock();
        self.filled.wait_while(&mut state, |it| it.lines.is_empty());
        let Some((kind, line)) = state.lines.pop_front() else {
            return;
        };
        state.bytes -= line.len();
        state.writing = Some(kind);
        drop(state);
        if out.write_all(&line).is_ok() {
            self.report_dropped();
        } else {
            self.state.lock().dropped.add(kind);
        }
        let mut state = self.state.lock();
        state.writing = None;
        if state.lines.is_empty() {
            self.emptied.notify_all();
        }
    }

    fn report_dropped(&self) {
        let mut state = self.state.lock();
        // One report waits at a time, or a slow reader would get little else.
        if state.dropped == state.reported || state.lines.iter().any(|it| it.0 == Kind::Essential) {
            return;
        }
        let Counts {
            other,
            errors,
            audit,
        } = state.dropped.since(state.reported);
        state.reported = state.dropped;
        drop(state);
        tracing::error!(
            other,
            errors,
            audit,
            "dropped log lines because standard error did not accept them"
        );
        if audit > 0 {
            tracing::error!(target: "audit", lines = audit, "audit: lines dropped");
        }
    }

    /// Waits until every line is written. The error is all that the log would lack if the process ended now.
    pub(super) fn flush(&self, within: Duration) -> Result<(), Counts> {
        let is_busy = |it: &mut State| it.writing.is_some() || !it.lines.is_empty();
        let mut state = self.state.lock();
        self.emptied.wait_while_for(&mut state, is_busy, within);
        if !is_busy(&mut state) {
            return Ok(());
        }
        // The report of the dropped lines may be among those that wait.
        let mut lost = state.dropped;
        for kind in state.lines.iter().map(|it| it.0).chain(state.writing) {
            lost.add(kind);
        }
        Err(lost)
    }

    pub(super) fn dropped(&self) -> Counts {
        self.state.lock().dropped
    }
}

/// Takes one event, which the subscriber writes in one piece.
pub(super) struct EventWriter {
    queue: &'static LogQueue,
    kind: Kind,
}

impl Write for EventWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.queue.push(self.kind, line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl MakeWriter<'_> for &'static LogQueue {
    type Writer = EventWriter;

    fn make_writer(&self) -> EventWriter {
        EventWriter {
            queue: self,
            kind: Kind::Other,
        }
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> EventWriter {
        EventWriter {
            queue: self,
            kind: Kind::of(event),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_and_audit_lines_outlast_others_and_every_loss_is_reported() {
        let queue: &LogQueue = Box::leak(Box::default());
        let subscriber = tracing_subscriber::fmt()
            .with_ansi(false)
            .with_writer(queue)
            .finish();
        let _guard = tracing::subscriber::set_default(subscriber);
        queue.push(Kind::Other, &vec![0; MIB]);
        tracing::warn!("lost");
        tracing::error!("first");
        queue.push(Kind::Error, &vec![0; MIB]);
        tracing::error!("lost");
        tracing::info!(target: "audit", "second");
        queue.push(Kind::Audit, &vec![0; 6 * MIB]);
        tracing::info!(target: "audit", "lost");
        queue.push(Kind::Essential, b"error: fatal\n");
        assert_eq!(queue.flush(Duration::ZERO).unwrap_err().audit, 3);

        let mut lines = Vec::new();
        while queue.flush(Duration::ZERO).is_err() {
            let mut line = Vec::new();
            queue.write_next(&mut line);
            if line.len() < MIB {
                lines.push(String::from_utf8(line).unwrap());
            }
        }
        let ends = [
            "first",
            "second",
            "error: fatal",
            "other=1 errors=1 audit=1",
            "audit: lines dropped lines=1",
        ];
        assert_eq!(lines.len(), ends.len(), "{lines:?}");
        for (line, end) in lines.iter().zip(ends) {
            assert!(line.trim_end().ends_with(end), "{line}");
        }
    }

    #[test]
    fn a_line_that_cannot_be_written_counts_as_dropped() {
        let queue = LogQueue::default();
        let mut full: &mut [u8] = &mut [];
        queue.push(Kind::Audit, b"line\n");
        queue.write_next(&mut full);
        assert_eq!(queue.dropped().audit, 1);
        assert_eq!(queue.flush(Duration::ZERO), Ok(()));
    }
}
