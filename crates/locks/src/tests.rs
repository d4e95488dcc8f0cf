//! A violation aborts its process, so each of those tests runs itself again as a child.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    pin::pin,
    process::{Command, Output},
    task::{Context, Waker},
    thread,
};

use super::*;

const CHILD: &str = "RMQ_LOCKS_CHILD";
const SURVEY: &str = "ROCKETMQ_TEST_LOCK_SURVEY";

#[derive(Default)]
struct Locks {
    fence: Mutex<(), rank::Fence>,
    file: Mutex<(), rank::File>,
    state: Mutex<(), rank::ReplicationState>,
    leaf: Mutex<()>,
    table: RwLock<()>,
}

/// Runs `work` in a child process, on a thread whose panic nobody sees. Returns `None` in that child.
fn in_child(work: fn(&Locks), prepare: impl FnOnce(&mut Command)) -> Option<Output> {
    if std::env::var_os(CHILD).is_some() {
        let _ = thread::spawn(move || work(&Locks::default())).join();
        return None;
    }
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", thread::current().name().unwrap()]);
    command.env(CHILD, "1").env_remove(SURVEY);
    // A core dump must not land in the source tree.
    let folder = tempfile::tempdir().unwrap();
    prepare(command.current_dir(&folder));
    Some(command.output().unwrap())
}

fn assert_aborts(expected: &str, work: fn(&Locks)) {
    let file = tempfile::NamedTempFile::new().unwrap();
    let prepare = |command: &mut Command| {
        command.env("ROCKETMQ_TEST_CRASHES", file.path());
    };
    if let Some(output) = in_child(work, prepare) {
        assert!(std::fs::read_to_string(&file).unwrap().contains(expected));
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success(), "the child passed");
        assert!(errors.contains(expected), "{errors}");
    }
}

#[test]
fn locks_may_be_taken_in_the_order_of_their_ranks_and_released_in_any() {
    let locks = Locks::default();
    let (fence, file) = (locks.fence.lock(), locks.file.lock());
    disk_access();
    let state = locks.state.lock();
    drop(fence);
    drop(locks.table.write());
    drop((file, state));
    drop(locks.fence.lock());
}

#[test]
fn a_lock_out_of_order_ends_the_process() {
    assert_aborts("is taken under [File lock", |locks| {
        let _guards = (locks.file.lock(), locks.fence.lock());
    });
}

#[test]
fn a_second_lock_of_one_rank_ends_the_process() {
    assert_aborts("is taken under [Leaf lock", |locks| {
        let _guards = (locks.table.read(), locks.table.read());
    });
}

#[test]
fn a_disk_access_under_a_lock_for_memory_ends_the_process() {
    assert_aborts("under [ReplicationState lock", |locks| {
        let _state = locks.state.try_lock();
        disk_access();
    });
}

#[test]
fn a_disk_access_by_a_task_that_may_not_wait_ends_the_process() {
    assert_aborts(
        "a heartbeat may not wait for the disk, and accesses",
        |_| {
            let task = pin!(task_without_disk("a heartbeat", async { disk_access() }));
            let _ = task.poll(&mut Context::from_waker(Waker::noop()));
        },
    );
}

#[test]
fn a_wait_for_a_lock_that_spans_the_disk_counts_as_a_disk_access() {
    assert_aborts(
        "a probe may not wait for the disk, and takes [File",
        |locks| {
            without_disk("a probe", || drop(locks.file.lock()));
        },
    );
}

#[test]
fn a_callback_under_a_lock_that_it_excludes_ends_the_process() {
    assert_aborts("under [File lock", |locks| {
        let _fence = locks.fence.lock();
        assert_none_held_from::<rank::File>();
        let _file = locks.file.lock();
        assert_none_held_from::<rank::File>();
    });
}

#[test]
fn taking_a_lock_again_after_a_pause_follows_the_order_too() {
    assert_aborts("is taken under [Leaf lock", |locks| {
        let (mut state, _leaf) = (locks.state.lock(), locks.leaf.lock());
        MutexGuard::unlocked(&mut state, || ());
    });
}

#[test]
fn an_attempt_that_does_not_wait_is_allowed_anywhere() {
    let locks = Locks::default();
    let _leaf = locks.leaf.lock();
    without_disk("a probe", || assert!(locks.file.try_lock().is_some()));
}

#[test]
fn a_mutex_does_not_count_while_it_is_unlocked() {
    let locks = Locks::default();
    MutexGuard::unlocked(&mut locks.leaf.lock(), disk_access);
}

#[test]
fn a_ban_can_be_suspended_and_ends_with_its_scope_even_after_a_panic() {
    let locks = Locks::default();
    without_disk("a probe", || allow_disk(disk_access));
    let panics = || {
        let _leaf = locks.leaf.lock();
        without_disk("a probe", || panic!("on purpose"));
    };
    assert!(catch_unwind(AssertUnwindSafe(panics)).is_err());
    disk_access();
}

#[test]
fn a_survey_lists_nestings_and_violations_and_lets_the_process_go_on() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let work = |locks: &Locks| {
        let _guards = (locks.file.lock(), locks.leaf.lock());
        disk_access();
    };
    let prepare = |command: &mut Command| {
        command.env(SURVEY, file.path());
    };
    if let Some(output) = in_child(work, prepare) {
        assert!(output.status.success());
        let survey = std::fs::read_to_string(&file).unwrap();
        let verdicts: Vec<_> = survey
            .lines()
            .filter_map(|line| line.split(':').next())
            .collect();
        assert_eq!(verdicts, ["allowed", "allowed", "violation"]);
    }
}
