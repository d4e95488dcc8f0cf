//! How the connections of a thread share it, so that one that asks for little does not wait behind a flood.
//!
//! Work is counted in bytes, of which a KiB takes about a microsecond. A connection whose visits are short is
//! *light*, and is served as soon as it is readable. The others are *heavy*: between two polls of the sockets they get
//! one slice together. Beyond that they wait in a line, where the one that has had the least comes first.
//!
//! Slices are short only while the thread has light connections, so a flood that is alone keeps its large batches.
//!
//! Invariant: every poll of the sockets releases at least one waiting connection, and heavy connections get at least
//! as much of a saturated thread as light ones. Nobody waits while the thread is idle.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::task::{Context, Poll, Waker};

/// The work of a request, beside its bytes.
pub(crate) const REQUEST_WORK: usize = 1024;
/// The work of a visit's system calls.
const VISIT_WORK: usize = 4 * 1024;
/// The mean work of a visit up to which a connection is light.
const LIGHT_WORK_MAX: usize = 20 * 1024;
/// The slice while the thread has light connections, which wait for about one.
const SHORT_SLICE: usize = 64 * 1024;
/// The slice otherwise: replies that leave together wake their peers less often.
const LONG_SLICE: usize = 2 * 1024 * 1024;
/// Heavy work after a light visit during which slices stay short.
const SHORT_SLICES_WORK: usize = 128 * 1024 * 1024;

thread_local! {
    static LINE: RefCell<Line> = RefCell::default();
}

/// A place in the line: the work that a connection has had, and a number that breaks ties.
type Place = (u64, u64);

/// The heavy connections of a thread.
#[derive(Debug, Default)]
struct Line {
    /// Each with the work that is expected of its visit.
    waiting: BTreeMap<Place, (usize, Waker)>,
    next_number: u64,
    /// The work that the last one served had had. Nobody counts as having had less, so idle time is no credit.
    level: u64,
    /// The work that was let in since the sockets were last polled for the line.
    spent: usize,
    /// Light work that was done meanwhile, while others waited.
    overtaken_by: usize,
    short_slices_left: usize,
    /// Of [`usher`], while it has nothing to do.
    bell: Option<Waker>,
}

impl Line {
    fn slice(&self) -> usize {
        if self.short_slices_left > 0 {
            SHORT_SLICE
        } else {
            LONG_SLICE
        }
    }

    fn is_due(&self) -> bool {
        !self.waiting.is_empty() || self.spent >= self.slice()
    }

    fn note_light(&mut self, work: usize) {
        self.short_slices_left = SHORT_SLICES_WORK;
        if !self.waiting.is_empty() {
            self.overtaken_by += work;
        }
    }

    /// Returns the place in which the connection must wait, if it must.
    fn enter(&mut self, had: u64, expected: usize, waker: &Waker) -> Option<Place> {
        let place = self.is_due().then(|| {
            self.next_number += 1;
            (had, self.next_number)
        });
        match place {
            Some(place) => drop(self.waiting.insert(place, (expected, waker.clone()))),
            None => self.let_in(had, expected),
        }
        if self.is_due()
            && let Some(bell) = self.bell.take()
        {
            bell.wake();
        }
        place
    }

    fn let_in(&mut self, had: u64, expected: usize) {
        self.level = self.level.max(had);
        self.spent += expected;
        self.short_slices_left = self.short_slices_left.saturating_sub(expected);
    }

    /// Begins the next slice, after the sockets were polled.
    fn release(&mut self) {
        // Without this, a thousand light producers would leave their consumers one slice a round.
        let budget = self.slice() + 2 * std::mem::take(&mut self.overtaken_by);
        self.spent = 0;
        while self.spent < budget
            && let Some(((had, _), (expected, waker))) = self.waiting.pop_first()
        {
            self.let_in(had, expected);
            waker.wake();
        }
    }
}

/// Releases the line of this thread, slice by slice. It never ends.
pub(crate) async fn usher() {
    loop {
        poll_fn(|cx| {
            LINE.with_borrow_mut(|line| {
                if line.is_due() {
                    return Poll::Ready(());
                }
                line.bell = Some(cx.waker().clone());
                Poll::Pending
            })
        })
        .await;
        // Returns after the runtime has polled the sockets, and behind the tasks that this has woken.
        tokio::task::yield_now().await;
        LINE.with_borrow_mut(Line::release);
    }
}

/// What one connection has had of its thread, which must run [`usher`].
#[derive(Debug, Default)]
pub(crate) struct Share {
    mean_work: usize,
    had: u64,
    place: Option<Place>,
}

impl Share {
    /// Counts a visit that has ended.
    #[inline]
    pub(crate) fn note_visit(&mut self, work: usize) {
        let work = work + VISIT_WORK;
        self.mean_work = (self.mean_work * 3 + work) / 4;
        if self.is_heavy() {
            self.had += work as u64;
        } else {
            LINE.with_borrow_mut(|line| line.note_light(work));
        }
    }

    /// Whether its next visit needs [`Self::poll_slice`].
    #[inline]
    pub(crate) fn is_heavy(&self) -> bool {
        self.mean_work > LIGHT_WORK_MAX || self.place.is_some()
    }

    /// Ready when a heavy connection may be visited, with the work after which that visit should end.
    pub(crate) fn poll_slice(&mut self, cx: &Context<'_>) -> Poll<usize> {
        LINE.with_borrow_mut(|line| {
            self.place = if let Some(place) = self.place {
                line.waiting.contains_key(&place).then_some(place)
            } else {
                self.had = self.had.max(line.level);
                line.enter(self.had, self.mean_work, cx.waker())
            };
            match self.place {
                Some(_) => Poll::Pending,
                None => Poll::Ready(line.slice()),
            }
        })
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        if let Some(place) = self.place {
            // A thread that ends has dropped its line.
            let _ = LINE.try_with(|line| line.borrow_mut().waiting.remove(&place));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_visits_of(work: usize) -> Share {
        let mut share = Share::default();
        (0..32).for_each(|_| share.note_visit(work));
        share
    }

    fn is_let_in(share: &mut Share) -> bool {
        let cx = Context::from_waker(Waker::noop());
        share.poll_slice(&cx).is_ready()
    }

    fn count_let_in(shares: &mut [Share]) -> usize {
        shares.iter_mut().map(is_let_in).filter(|it| *it).count()
    }

    fn poll_sockets() {
        LINE.with_borrow_mut(Line::release);
    }

    fn flood(connections: usize) -> Vec<Share> {
        let heavy = |_| after_visits_of(SHORT_SLICE);
        let shares = (0..connections).map(heavy).collect();
        LINE.with_borrow_mut(|line| line.short_slices_left = 0);
        shares
    }

    #[test]
    fn one_burst_leaves_a_connection_light_and_a_flood_that_ends_is_forgotten() {
        let mut share = after_visits_of(2048);
        share.note_visit(32 * 1024);
        assert!(!share.is_heavy());
        let mut share = after_visits_of(256 * 1024);
        assert!(share.is_heavy());
        (0..12).for_each(|_| share.note_visit(2048));
        assert!(!share.is_heavy());
    }

    #[test]
    fn floods_are_served_together_until_a_light_connection_comes_and_again_after_it_has_left() {
        let mut shares = flood(8);
        assert_eq!(count_let_in(&mut shares), 8);
        poll_sockets();
        after_visits_of(2048);
        assert_eq!(count_let_in(&mut shares), 1);
        for _ in 0..SHORT_SLICES_WORK / SHORT_SLICE {
            poll_sockets();
            count_let_in(&mut shares);
        }
        poll_sockets();
        assert_eq!(count_let_in(&mut shares), 8);
    }

    #[test]
    fn heavy_connections_get_equal_work_whatever_the_size_of_their_visits() {
        let works = [SHORT_SLICE, 4 * SHORT_SLICE, SHORT_SLICE];
        let (mut shares, mut totals) = (works.map(after_visits_of), [0; 3]);
        for _ in 0..1000 {
            after_visits_of(0);
            for ((share, total), work) in shares.iter_mut().zip(&mut totals).zip(works) {
                while is_let_in(share) {
                    share.note_visit(work);
                    *total += work;
                }
            }
            LINE.with_borrow_mut(|line| line.overtaken_by = 0);
            poll_sockets();
        }
        let (least, most) = (totals.iter().min().unwrap(), totals.iter().max().unwrap());
        assert!(*least > most / 10 * 8, "{totals:?}");
    }

    #[test]
    fn many_light_connections_do_not_starve_the_heavy_ones() {
        let mut shares = flood(50);
        let mut light = after_visits_of(0);
        assert_eq!(count_let_in(&mut shares), 1);
        (0..1000).for_each(|_| light.note_visit(2048));
        poll_sockets();
        assert_eq!(count_let_in(&mut shares[1..]), 49);
    }

    #[test]
    fn a_connection_that_ends_while_it_waits_leaves_the_line() {
        let mut shares = flood(3);
        after_visits_of(0);
        assert_eq!(count_let_in(&mut shares), 1);
        drop(shares);
        LINE.with_borrow(|line| assert!(line.waiting.is_empty()));
    }
}
