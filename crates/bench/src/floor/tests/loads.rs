//! The loads of `bench` against the floor: counts only, never time or speed.

use std::time::Duration;

use anyhow::Result;

use super::{FLUSH_MODES, Group};
use crate::engine::{self, Measured, Plan};
use crate::frames::topic_names;
use crate::load::send::Sends;
use crate::report::Report;
use crate::{FlushMode, LatencyArgs, LoadArgs, MessageArgs, PullArgs, PullShape, RouteArgs, load};

fn alone(flush: FlushMode) -> String {
    Group::start(0, flush).args.addr
}

/// 400 requests, however long they take.
fn sends(addr: &str, rate: Option<f64>, batch: usize) -> Measured {
    let plan = Plan {
        title: "test".to_owned(),
        addr: addr.parse().unwrap(),
        connections: 4,
        inflight: 3,
        rate,
        warmup: Duration::ZERO,
        duration: Duration::ZERO,
        requests_max: Some(400),
        pid: None,
    };
    let message = MessageArgs { batch, ..message() };
    let mut sends = Sends::new(&topic_names("t", 2), &message).unwrap();
    engine::run(&plan, &mut sends).unwrap()
}

fn assert_all_answered(measured: &Measured, messages: u64) {
    assert_eq!((measured.requests, measured.messages), (400, messages));
    assert_eq!((measured.unanswered, measured.lost), (0, 0));
    assert_eq!(measured.latency.len(), 400);
    assert_eq!(measured.series.iter().sum::<u64>(), messages);
}

#[test]
fn a_closed_loop_against_the_floor_loses_nothing() {
    for flush in FLUSH_MODES {
        assert_all_answered(&sends(&alone(flush), None, 1), 400);
    }
}

#[test]
fn an_open_loop_of_batches_counts_messages_not_requests() {
    let measured = sends(&alone(FlushMode::Async), Some(20_000.0), 8);
    assert_all_answered(&measured, 3_200);
}

#[test]
fn a_group_of_three_acknowledges_every_send_with_either_flush() {
    for flush in FLUSH_MODES {
        let mut group = Group::start(2, flush);
        group.follow(0);
        assert_all_answered(&sends(&group.args.addr, None, 1), 400);
    }
}

fn message() -> MessageArgs {
    MessageArgs {
        size: 100,
        topic: "t".to_owned(),
        topics: 1,
        queues: 4,
        batch: 1,
        no_create: false,
        transactional: false,
    }
}

/// Measures for a moment; for a longer one if the floor's thread had no turn in it.
fn first_answers(measure: impl Fn(LoadArgs) -> Result<Report>) -> Report {
    let mut duration = Duration::from_millis(30);
    loop {
        let report = measure(LoadArgs {
            connections: 2,
            inflight: 2,
            rate: None,
            duration,
            warmup: Duration::ZERO,
            pid: None,
        });
        let empty = match &report {
            Ok(report) => report.is_clean() && report.requests == 0,
            Err(error) => error.to_string().starts_with("no messages were"),
        };
        if !empty || duration > Duration::from_secs(5) {
            return report.unwrap();
        }
        duration *= 4;
    }
}

#[test]
fn pulls_get_prepared_records_as_many_as_they_ask_for() {
    let addr = alone(FlushMode::Async);
    let report = first_answers(|moment| {
        load::pull::run(
            &PullArgs {
                addr: addr.clone(),
                load: moment,
                message: message(),
                pull: PullShape {
                    once: false,
                    sql: false,
                    max: 7,
                    fill: 64,
                    group: "g".to_owned(),
                },
            },
            load::pull::measure,
        )
    });
    assert!(report.is_clean(), "{report:?}");
    assert!(report.messages > report.requests && report.messages <= 7 * report.requests);
}

#[test]
fn route_queries_get_a_route() {
    let addr = alone(FlushMode::Async);
    let report = first_answers(|moment| {
        load::route::run(&RouteArgs {
            addr: addr.clone(),
            load: moment,
            topic: "t".to_owned(),
            topics: 3,
            queues: 8,
            register: true,
        })
    });
    assert!(report.is_clean() && report.requests > 0, "{report:?}");
}

#[test]
fn a_pull_that_may_wait_is_answered_by_the_next_send() {
    for flush in FLUSH_MODES {
        let report = load::latency::run(&LatencyArgs {
            addr: alone(flush),
            size: 100,
            topic: "t".to_owned(),
            count: 20,
            gap: Duration::ZERO,
            group: "g".to_owned(),
            pop: false,
            pid: None,
        });
        assert_eq!(report.unwrap().messages, 20);
    }
}
