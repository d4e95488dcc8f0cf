//! A server whose host's clock is wrong, against the true time.

use super::*;

const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;
const YEAR: i64 = 365 * 24 * HOUR;
const WAIT: i64 = WAIT_MILLIS as i64;
const ERRORS: [i64; 4] = [8 * HOUR, -8 * HOUR, 2 * YEAR, -2 * YEAR];

/// The error of another clock, and whether it is settled.
type Other = (i64, bool);
const RIGHT: Other = (0, true);

struct Server {
    truth: i64,
    booted: i64,
    error: i64,
    others: Vec<Other>,
    agreement: Agreement,
}

fn witnesses(others: &[Other], truth: i64, at: Moment) -> Vec<Witness> {
    let witness = |&(error, is_settled): &Other| {
        let now = Timestamp::from_millis(truth + error);
        Witness::new(ClockReport { now, is_settled }, at)
    };
    others.iter().map(witness).collect()
}

impl Server {
    fn start(truth: i64, error: i64, record: Option<ClockRecord>, others: &[Other]) -> Self {
        let reading = Reading {
            wall: Timestamp::from_millis(truth + error),
            monotonic: Moment::default(),
        };
        let witnesses = witnesses(others, truth, reading.monotonic);
        Self {
            truth,
            booted: truth,
            error,
            others: others.to_vec(),
            agreement: Agreement::start(reading, record, &witnesses),
        }
    }

    fn settled(others: &[Other]) -> Self {
        let mut server = Self::start(50 * YEAR, 0, None, others);
        server.run(WAIT);
        server
    }

    fn restart(&mut self, stopped_for: i64) {
        let record = Some(self.agreement.record());
        *self = Self::start(self.truth + stopped_for, self.error, record, &self.others);
    }

    fn reading(&self) -> Reading {
        Reading {
            wall: Timestamp::from_millis(self.truth + self.error),
            monotonic: Moment::from_millis(self.truth.abs_diff(self.booted)),
        }
    }

    fn time(&self) -> AgreedTime {
        self.agreement.time(self.reading())
    }

    /// Reviews at both ends of the period.
    fn run(&mut self, millis: i64) {
        for passes in [0, millis] {
            self.truth += passes;
            let reading = self.reading();
            let witnesses = witnesses(&self.others, self.truth, reading.monotonic);
            self.agreement.review(reading, &witnesses);
        }
    }
}

#[test]
fn a_step_changes_no_time_until_it_has_lasted_for_the_wait() {
    for error in ERRORS {
        let mut server = Server::settled(&[]);
        server.error = error;
        assert_eq!(server.time().cutoff(0), server.truth);
        assert!(!server.time().trusts_file_times());
        server.run(WAIT - 1);
        assert_eq!(server.time().stamp(), server.truth);
        assert_eq!(server.agreement.skew_millis(), error);
        assert_eq!(server.agreement.report(Moment::default()), None);
        server.run(1);
        assert_eq!(server.time().cutoff(0), server.truth + error);
        assert!(!server.agreement.is_in_doubt());
    }
}

#[test]
fn a_step_counts_at_once_if_most_others_agree_and_never_if_most_disagree() {
    for error in ERRORS {
        let mut server = Server::settled(&[]);
        server.error = error;
        server.others = vec![(error, true), RIGHT, RIGHT];
        server.run(YEAR);
        assert_eq!(server.time().cutoff(0), server.truth);
        server.others[1] = (error + MINUTE, false);
        server.run(0);
        assert_eq!(server.time().cutoff(0), server.truth + error);
    }
}

#[test]
fn a_clock_that_was_outvoted_does_not_win_in_a_partition() {
    let mut server = Server::settled(&[RIGHT, RIGHT]);
    server.error = YEAR;
    server.run(MINUTE);
    server.others.clear();
    server.run(HOUR);
    assert_eq!(server.time().cutoff(0), server.truth);
}

#[test]
fn small_steps_do_not_prolong_the_wait_after_a_large_one() {
    let mut server = Server::settled(&[]);
    server.error = 8 * HOUR;
    for _ in 0..WAIT / MINUTE {
        server.error += 1000;
        server.run(MINUTE);
    }
    assert_eq!(server.time().stamp(), server.truth + server.error);
}

#[test]
fn a_server_that_starts_with_a_wrong_clock_takes_the_time_of_two_others() {
    for error in ERRORS {
        for record in [
            None,
            Some(ClockRecord::at(Timestamp::from_millis(49 * YEAR))),
            Some(ClockRecord::at(Timestamp::from_millis(50 * YEAR + error))),
        ] {
            let server = Server::start(50 * YEAR, error, record, &[RIGHT, RIGHT]);
            assert_eq!(server.time().stamp(), server.truth);
            assert_eq!(server.time().cutoff(HOUR), server.truth - HOUR);
        }
    }
}

#[test]
fn another_servers_wrong_clock_moves_nothing_and_shows_as_no_skew() {
    for error in ERRORS {
        let mut server = Server::start(50 * YEAR, 0, None, &[(error, true)]);
        server.run(HOUR);
        assert_eq!(server.time().stamp(), server.truth);
        assert!(server.time().cutoff(0) <= server.truth);
        server.others.push(RIGHT);
        server.run(WAIT);
        assert_eq!(server.time().cutoff(0), server.truth);
        assert_eq!(server.agreement.skew_millis(), 0);
    }
}

#[test]
fn after_a_long_stop_ages_wait_for_a_settled_clock_and_stamps_do_not() {
    let mut server = Server::settled(&[(0, false); 3]);
    server.restart(MINUTE);
    assert!(!server.agreement.is_in_doubt());
    server.run(WAIT);
    server.restart(YEAR);
    assert_eq!(server.time().stamp(), server.truth);
    assert_eq!(server.time().cutoff(0), server.truth - YEAR);
    server.others[0] = RIGHT;
    server.run(0);
    assert_eq!(server.time(), AgreedTime::assumed(server.truth));
}

#[test]
fn stored_data_stands_in_for_a_missing_record() {
    let mut server = Server::start(50 * YEAR, YEAR, None, &[]);
    let newest = Timestamp::from_millis(server.truth - HOUR);
    server.agreement.recall(server.reading(), newest);
    assert_eq!(server.time().cutoff(0), newest.millis());
}

/// The clock is wrong in the second and third period, and each period may begin with a restart.
#[test]
fn nothing_looks_older_than_it_is_whenever_the_server_restarts() {
    const STOPS: [Option<i64>; 4] = [None, Some(1000), Some(8 * HOUR), Some(10 * HOUR)];
    for error in ERRORS {
        for case in 0..STOPS.len().pow(5) {
            let digit = |place: usize| case / STOPS.len().pow(place as u32) % STOPS.len();
            let mut server = Server::settled(&vec![RIGHT; digit(4)]);
            let mut written = Vec::new();
            for period in 0..24 {
                server.error = if matches!(period, 1 | 2) { error } else { 0 };
                if let Some(stop) = (period < 4).then(|| STOPS[digit(period)]).flatten() {
                    server.restart(stop);
                }
                written.push((server.time().stamp(), server.truth));
                server.run(MINUTE / 2);
                for (stamp, at) in &written {
                    let age = server.truth - at + TOLERANCE_MILLIS;
                    let time = server.time();
                    assert!(time.age_of(*stamp) <= age, "{error} {case} {period}");
                    assert!(time.cutoff(age) <= *stamp, "{error} {case} {period}");
                }
            }
            server.run(HOUR);
            assert_eq!(server.time().cutoff(HOUR), server.truth - HOUR);
        }
    }
}

#[test]
fn a_report_is_read_back_and_an_absurd_one_moves_nothing() {
    let mut server = Server::settled(&[]);
    for millis in [i64::MIN, i64::MAX] {
        let report = ClockReport::parse(&format!("{millis},true,later")).unwrap();
        assert_eq!(ClockReport::parse(&report.to_string()), Some(report));
        let witness = Witness::new(report, server.reading().monotonic);
        server.agreement.review(server.reading(), &[witness; 3]);
        assert_eq!(server.time(), AgreedTime::assumed(server.truth));
    }
    assert_eq!(ClockReport::parse("12"), None);
}
