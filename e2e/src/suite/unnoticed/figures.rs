//! What one event cost each application, computed from the journal.
//!
//! **Invariant:** pure. A message belongs to the event during which its send began.

use super::journal::{Handled, History, Sent};
use std::collections::HashMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

const ERROR_CHARS_MAX: usize = 400;

/// The time that belongs to one event.
#[derive(Clone, Debug)]
pub(super) struct Window {
    pub(super) event: &'static str,
    pub(super) during: Range<u64>,
    /// When the group could serve again: the restart of a killed broker, or an election.
    pub(super) recovered: Option<u64>,
}

/// What one topic's producer and consumers saw of one event.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Figures {
    pub(super) client: &'static str,
    pub(super) sends: usize,
    pub failed: usize,
    /// The longest time without an acknowledged send.
    pub send_pause_millis: u64,
    /// From [`Window::recovered`] to the next acknowledged send.
    pub(super) resumed_millis: Option<u64>,
    /// The longest time without a first delivery.
    pub consumer_gap_millis: u64,
    /// The longest time from an acknowledgement to the delivery. It shows a single queue that stalls.
    pub(super) delivery_delay_millis: u64,
    /// Deliveries after a message's first.
    pub(super) repeated: usize,
    /// Acknowledged messages that were never delivered.
    pub lost: usize,
    /// Acknowledged messages that were first delivered before an earlier one of their key.
    pub(super) reordered: usize,
    /// Deliveries that began while another consumer was handling the same queue.
    pub(super) overlaps: usize,
    pub(super) first_error: Option<String>,
}

impl Figures {
    /// Order and overlap are checked only for a topic that `is_ordered`.
    pub(super) fn of(
        client: &'static str,
        is_ordered: bool,
        history: &History,
        window: &Window,
    ) -> Self {
        let during = &window.during;
        let is_inside = |sent: &&Sent| during.contains(&sent.began);
        let sent = || history.sent.iter().filter(is_inside);
        let acknowledged = || history.acknowledged().filter(is_inside);
        let errors = || sent().filter_map(|sent| sent.error.as_ref());
        let acks = || history.acknowledged().map(|sent| sent.ended);
        let delivery = |number| history.first_delivery.get(&number).copied();
        let delays = acknowledged()
            .filter_map(|sent| Some(delivery(sent.number)?.saturating_sub(sent.ended)));
        let is_now = |handled: &&Handled| during.contains(&handled.began);
        let handled = history.handled.iter().filter(is_now);
        let mut figures = Self {
            client,
            sends: sent().count(),
            failed: errors().count(),
            send_pause_millis: longest_gap(acks(), during) / 1000,
            resumed_millis: window
                .recovered
                .and_then(|moment| Some(acks().find_map(|ack| ack.checked_sub(moment))? / 1000)),
            consumer_gap_millis: longest_gap(history.first_delivery.values().copied(), during)
                / 1000,
            delivery_delay_millis: delays.max().unwrap_or(0) / 1000,
            repeated: handled
                .filter(|handled| delivery(handled.number) != Some(handled.began))
                .count(),
            lost: acknowledged()
                .filter(|sent| !history.is_delivered(sent))
                .count(),
            first_error: errors()
                .next()
                .map(|error| error.chars().take(ERROR_CHARS_MAX).collect()),
            ..Self::default()
        };
        if is_ordered {
            figures.reordered = reordered(history).filter(is_inside).count();
            figures.overlaps = overlapping(history).filter(is_now).count();
        }
        figures
    }
}

fn longest_gap(moments: impl Iterator<Item = u64>, during: &Range<u64>) -> u64 {
    let mut moments: Vec<u64> = moments.filter(|at| during.contains(at)).collect();
    moments.extend([during.start, during.end]);
    moments.sort_unstable();
    let pairs = moments.iter().zip(moments.iter().skip(1));
    pairs.map(|(one, next)| next - one).max().unwrap_or(0)
}

fn reordered(history: &History) -> impl Iterator<Item = &Sent> {
    let mut latest: HashMap<u64, u64> = HashMap::new();
    history.acknowledged().filter(move |sent| {
        let delivered = history.first_delivery.get(&sent.number);
        delivered.is_some_and(|delivered| {
            let latest = latest.entry(sent.key).or_default();
            *latest = (*latest).max(*delivered);
            *delivered < *latest
        })
    })
}

fn overlapping(history: &History) -> impl Iterator<Item = &Handled> {
    let mut handled: Vec<&Handled> = history.handled.iter().collect();
    handled.sort_by_key(|handled| handled.began);
    // By queue, the call that ends last of those that have begun.
    let mut running: HashMap<u64, &Handled> = HashMap::new();
    handled.into_iter().filter(move |next| {
        let last = running.entry(next.queue).or_insert(next);
        let overlaps = last.consumer != next.consumer && next.began < last.ended;
        if next.ended > last.ended {
            *last = next;
        }
        overlaps
    })
}

/// What all applications saw of one event.
#[derive(Clone, Debug)]
pub struct EventReport {
    pub(super) event: &'static str,
    pub clients: Vec<Figures>,
}

impl EventReport {
    /// Fails if a send failed; returns the table otherwise.
    pub(crate) fn no_send_failed(&self) -> anyhow::Result<String> {
        let failed: usize = self.clients.iter().map(|client| client.failed).sum();
        anyhow::ensure!(failed == 0, "{failed} sends failed\n{self}");
        self.nothing_lost_or_reordered()
    }

    /// As [`Self::nothing_lost_or_reordered`], and fails if a topic had more than `repeats` deliveries again, or if
    /// its sends paused for longer than `pause` allows. Where that allows no pause, no send may fail.
    pub(crate) fn within(
        &self,
        repeats: usize,
        pause: impl Fn(&str) -> Duration,
    ) -> anyhow::Result<String> {
        for one in &self.clients {
            let (topic, allowed) = (one.client, pause(one.client));
            if allowed.is_zero() {
                anyhow::ensure!(one.failed == 0, "sends to {topic} failed\n{self}");
            } else {
                anyhow::ensure!(
                    Duration::from_millis(one.send_pause_millis) <= allowed,
                    "sends to {topic} paused for more than {allowed:?}\n{self}"
                );
            }
            anyhow::ensure!(
                one.repeated <= repeats,
                "{topic} had more than {repeats} repeated deliveries\n{self}"
            );
        }
        self.nothing_lost_or_reordered()
    }

    /// Fails if a message was lost or overtaken, or if ordered consumers overlapped; returns the table otherwise.
    pub fn nothing_lost_or_reordered(&self) -> anyhow::Result<String> {
        let sum = |count: fn(&Figures) -> usize| self.clients.iter().map(count).sum::<usize>();
        let (lost, reordered) = (sum(|one| one.lost), sum(|one| one.reordered));
        let overlaps = sum(|one| one.overlaps);
        anyhow::ensure!(
            lost + reordered + overlaps == 0,
            "{lost} acknowledged messages were not delivered, {reordered} were delivered out of order, and \
             ordered consumers overlapped {overlaps} times\n{self}"
        );
        Ok(self.to_string())
    }
}

impl fmt::Display for EventReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} (times in ms)\n{:<14}  sends  failed  send pause  resumed  consumer gap  delivery delay  \
             repeated  lost  reordered  overlaps",
            self.event, "client"
        )?;
        for one in &self.clients {
            let resumed = one.resumed_millis.map(|millis| millis.to_string());
            write!(
                f,
                "\n{:<14}{:>7}{:>8}{:>12}{:>9}{:>14}{:>16}{:>10}{:>6}{:>11}{:>10}",
                one.client,
                one.sends,
                one.failed,
                one.send_pause_millis,
                resumed.as_deref().unwrap_or("-"),
                one.consumer_gap_millis,
                one.delivery_delay_millis,
                one.repeated,
                one.lost,
                one.reordered,
                one.overlaps
            )?;
        }
        for one in &self.clients {
            if let Some(error) = &one.first_error {
                write!(f, "\nfirst error of {}: {error}", one.client)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::journal::Journal;
    use super::*;

    /// Lines of topic `t`, with commas for tabs.
    fn figures(lines: &[&str]) -> Figures {
        let mut journal = Journal::default();
        for line in lines {
            journal.add(&line.replace(',', "\t")).unwrap();
        }
        let window = Window {
            event: "test",
            during: 1000..20_000,
            recovered: Some(5000),
        };
        Figures::of("t", true, journal.of("t").unwrap(), &window)
    }

    #[test]
    fn failures_and_gaps_are_counted_inside_the_window_only() {
        let found = figures(&[
            "sent,t,0,0,100,200,too early",
            "sent,t,1,0,1000,2000,",
            "sent,t,2,0,3000,4000,refused",
            "sent,t,3,0,5000,12000,",
            "handled,t,1,0,3000,3100,0",
            "handled,t,3,0,16000,16100,0",
            "handled,t,1,0,17000,17100,0",
        ]);
        let expected = Figures {
            client: "t",
            sends: 3,
            failed: 1,
            send_pause_millis: 10,
            resumed_millis: Some(7),
            consumer_gap_millis: 13,
            delivery_delay_millis: 4,
            repeated: 1,
            first_error: Some("refused".to_owned()),
            ..Figures::default()
        };
        assert_eq!(found, expected);
    }

    #[test]
    fn a_message_is_reordered_only_if_it_overtakes_one_of_its_own_key() {
        let found = figures(&[
            "sent,t,0,0,1000,1100,",
            "sent,t,1,1,1200,1300,",
            "sent,t,2,0,1400,1500,",
            "sent,t,3,1,1600,1700,",
            "handled,t,1,1,2000,2100,0",
            "handled,t,2,0,3000,3100,0",
            "handled,t,0,0,4000,4100,0",
        ]);
        assert_eq!((found.reordered, found.lost), (1, 1));
    }

    #[test]
    fn consumers_overlap_only_on_one_queue_at_one_time() {
        let found = figures(&[
            "handled,t,0,0,2000,3000,0",
            "handled,t,1,1,2500,3500,1",
            "handled,t,2,0,3000,4000,1",
            "handled,t,2,0,3900,4900,0",
        ]);
        assert_eq!(found.overlaps, 1);
    }
}
