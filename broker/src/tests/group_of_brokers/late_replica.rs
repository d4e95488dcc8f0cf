//! A replica whose log begins later than its master's.

use rmq_protocol::{header::PULL_SUSPEND, remoting::response_code};
use rmq_testing::eventually;

use super::{super::pull_header, Group, failover::placed, repair::SHORT_WAIT};

/// Master 0 has five messages in each of `Old` and `Both` that replica 1 lacks; a sixth of `Both` both have.
async fn late_pair() -> Group {
    let lines = "syncFromLastFile=true\nslaveReadEnable=true\nslaveReadPreferred=true\n";
    let mut group = Group::start(1, lines, &SHORT_WAIT).await;
    assert_eq!(group.master().await, 0);
    group.brokers[0].group("G").await;
    group.send_all("Old", 0..5).await;
    group.send_all("Both", 0..5).await;
    // More than a file of the log.
    let large = "x".repeat(1 << 20);
    for _ in 0..5 {
        group.send("New", &large).await;
    }
    group.join(lines).await;
    group.in_sync(1).await;
    group.send("Both", "5").await;
    // Then it knows of both what it lacks.
    for topic in ["Old", "Both"] {
        let back = async || (told(&group, 1, (topic, 2), 0).await? == SENT_BACK).then_some(());
        eventually("the reader is sent back", back).await;
    }
    group
}

/// What a reader at offset 2 is told of messages that only the master has.
const SENT_BACK: (i32, i64, i64) = (response_code::PULL_RETRY_IMMEDIATELY, 2, 0);

/// Code, next offset and next broker in the answer to a pull that may wait so long.
async fn told(
    group: &Group,
    broker: usize,
    (topic, offset): (&str, i64),
    millis: i64,
) -> Option<(i32, i64, i64)> {
    let mut header = pull_header("G", (topic, 0), offset);
    header.sys_flag |= PULL_SUSPEND;
    header.suspend_timeout_millis = millis;
    header.max_msg_nums = 1;
    let answer = group.brokers[broker].pull_as(&header).await.answer;
    let number = |name| answer.ext.get(name)?.parse().ok();
    Some((
        answer.code,
        number("nextBeginOffset")?,
        number("suggestWhichBrokerId")?,
    ))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_reader_of_what_a_replica_never_got_stays_in_place_and_with_the_master() {
    let mut group = late_pair().await;
    let named = async || {
        told(&group, 0, ("Both", 4), 0)
            .await
            .filter(|told| *told == (0, 5, 2))
    };
    eventually("the master suggests a replica", named).await;
    assert_eq!(told(&group, 0, ("Both", 2), 0).await, Some((0, 3, 0)));
    // Without a master it is not told to ask again at once, but after a wait.
    group.stop_controller().await;
    group.brokers[0].kill();
    let nothing = (response_code::PULL_NOT_FOUND, 2, 0);
    let waits = async || {
        told(&group, 1, ("Both", 2), 0)
            .await
            .filter(|told| *told == nothing)
    };
    eventually("the replica has nothing new", waits).await;
    assert_eq!(told(&group, 1, ("Both", 2), 300_000).await, Some(SENT_BACK));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_queue_that_a_new_master_has_nothing_of_gives_no_offset_twice_also_after_a_restart() {
    let mut group = late_pair().await;
    group.brokers[0].commit("G", ("Old", 0), 2).await;
    group.brokers[0].kill();
    assert_eq!(group.master().await, 1);
    group.brokers[1].restart().await;
    assert_eq!(placed(&group, 1, "Old").await, 5);
    assert_eq!(placed(&group, 1, "Both").await, 6);
}
