//! Rounds in simulated time, against servers that behave as their names say.

use tokio::time::{advance, sleep};

use super::*;

const MEMORY: Duration = Duration::from_secs(10);
const DEADLINE: Duration = Duration::from_secs(3);
const SLOW: Duration = Duration::from_secs(2);

async fn ask(addr: &str) -> Result<(), CallError> {
    let failure = Err(CallError::Closed {
        addr: addr.to_owned(),
        code: 0,
    });
    let (delay, outcome) = match addr {
        "frozen" => (DEADLINE, failure),
        "slow" => (SLOW, Ok(())),
        "down" => return failure,
        _ => return Ok(()),
    };
    sleep(delay).await;
    outcome
}

/// Who responded first, and after how long.
async fn first<'a>(asker: &'a Asker, servers: &'a [&str]) -> (Option<&'a str>, Duration) {
    let start = Instant::now();
    let mut round = asker.in_turn(servers, ask);
    while let Some((addr, outcome)) = round.next().await {
        if outcome.is_ok() {
            return (Some(addr), start.elapsed());
        }
    }
    (None, start.elapsed())
}

/// How many responded to a caller that can go on with one response, and after how long.
async fn most(asker: &Asker, servers: &[&str]) -> (usize, Duration) {
    let start = Instant::now();
    let mut round = asker.at_once(servers, ask);
    let mut count = 0;
    while let Some((_, outcome)) = round.next().await {
        if outcome.is_ok() {
            count += 1;
            round.have_enough();
        }
    }
    (count, start.elapsed())
}

#[tokio::test(start_paused = true)]
async fn a_frozen_server_delays_one_caller_and_is_asked_last_while_it_is_remembered() {
    let asker = Asker::new(MEMORY);
    let servers = ["frozen", "down", "a", "b"];
    assert_eq!(first(&asker, &servers).await, (Some("a"), PATIENCE));
    assert_eq!(first(&asker, &servers).await, (Some("a"), Duration::ZERO));
    assert!(!asker.is_silent("down"));
    advance(MEMORY).await;
    assert_eq!(first(&asker, &servers).await, (Some("a"), PATIENCE));
}

#[tokio::test(start_paused = true)]
async fn a_silent_server_gets_its_full_time_when_no_other_responds() {
    let asker = Asker::new(MEMORY);
    asker.note_silence("slow");
    assert_eq!(first(&asker, &["slow", "down"]).await, (Some("slow"), SLOW));
    assert!(!asker.is_silent("slow"));
    assert_eq!(first(&asker, &["frozen", "down"]).await, (None, DEADLINE));
    assert_eq!(first(&asker, &[]).await, (None, Duration::ZERO));
}

#[tokio::test(start_paused = true)]
async fn a_caller_that_has_enough_waits_briefly_and_notices_a_server_that_is_back() {
    let asker = Asker::new(MEMORY);
    let servers = ["frozen", "a", "b"];
    assert_eq!(most(&asker, &servers).await, (2, PATIENCE));
    asker.note_silence("b");
    assert_eq!(most(&asker, &servers).await, (2, PATIENCE_IF_SILENT));
    assert!(!asker.is_silent("b"));
}

#[tokio::test(start_paused = true)]
async fn a_caller_that_gives_up_still_leaves_what_it_learned() {
    let asker = Asker::new(MEMORY);
    assert!(timeout(SLOW, first(&asker, &["frozen"])).await.is_err());
    assert!(asker.is_silent("frozen"));
}

#[tokio::test(start_paused = true)]
async fn checks_of_a_silent_server_are_short_until_the_memory_runs_out() {
    let asker = Asker::new(MEMORY);
    assert!(asker.check("a", ask("frozen")).await.is_err());
    for _ in 0..MEMORY.as_secs() / CHECK_IF_SILENT.as_secs() {
        let outcome = asker.check("a", ask("slow")).await;
        assert!(matches!(outcome, Err(CallError::StillSilent { .. })));
    }
    assert!(asker.check("a", ask("slow")).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_silent_server_is_admitted_for_one_trial_at_a_time() {
    let asker = Asker::new(MEMORY);
    asker.note_silence("a");
    assert!(!asker.admit("a"));
    advance(MEMORY).await;
    assert_eq!([asker.admit("a"), asker.admit("a")], [true, false]);
    asker.note_response("a");
    assert_eq!([asker.admit("a"), asker.admit("a")], [true, true]);
}

#[tokio::test(start_paused = true)]
async fn the_memory_is_bounded() {
    let asker = Asker::new(MEMORY);
    for number in 0..2 * SERVERS_MAX {
        asker.note_silence(&number.to_string());
    }
    assert_eq!(asker.silent_until.read().len(), SERVERS_MAX);
    advance(MEMORY).await;
    asker.note_silence("a");
    assert!(asker.is_silent("a"));
}
