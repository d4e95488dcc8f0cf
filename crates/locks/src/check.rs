//! The checks of a debug build. Each thread records the locks that it holds, and whether it may wait for the disk.

use std::{
    any::type_name,
    backtrace::Backtrace,
    cell::{Cell, RefCell},
    collections::BTreeSet,
    fmt,
    fs::File,
    io::Write as _,
    panic::Location,
    sync::LazyLock,
};

use crate::rank::Level;

type Place = &'static Location<'static>;

thread_local! {
    static HELD: RefCell<Vec<Lock>> = const { RefCell::new(Vec::new()) };
    /// The name of the running code, if that may not wait for the disk.
    static DISK_BAN: Cell<Option<&'static str>> = const { Cell::new(None) };
}

/// The file that `ROCKETMQ_TEST_LOCK_SURVEY` names.
static SURVEY: LazyLock<Option<File>> =
    LazyLock::new(|| file_named_by("ROCKETMQ_TEST_LOCK_SURVEY"));

fn file_named_by(variable: &str) -> Option<File> {
    let path = std::env::var_os(variable)?;
    File::options().create(true).append(true).open(path).ok()
}

/// A lock that a thread holds or is about to take.
#[derive(Clone, Copy)]
struct Lock {
    level: Level,
    content: &'static str,
    created_at: Place,
    taken_at: Place,
}

impl fmt::Display for Lock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "[{} lock of {}, created at {}, taken at {}]",
            self.level.name, self.content, self.created_at, self.taken_at
        )
    }
}

/// Where a lock was created.
pub(crate) struct Origin(Place);

impl Origin {
    #[track_caller]
    pub(crate) const fn caller() -> Self {
        Self(Location::caller())
    }

    /// Checks that this thread may wait for the lock, and records it as held. The check comes before the wait, so a
    /// deadlock is reported instead of entered.
    #[track_caller]
    pub(crate) fn before_waiting<T>(&self, level: Level) -> Held {
        let lock = self.lock::<T>(level);
        check_wait(&lock);
        Held::record(lock)
    }

    /// Records a lock that was free. An attempt that does not wait can neither deadlock nor stall.
    #[track_caller]
    pub(crate) fn without_waiting<T>(&self, level: Level) -> Held {
        Held::record(self.lock::<T>(level))
    }

    #[track_caller]
    fn lock<T>(&self, level: Level) -> Lock {
        Lock {
            level,
            content: type_name::<T>(),
            created_at: self.0,
            taken_at: Location::caller(),
        }
    }
}

fn check_wait(lock: &Lock) {
    if let Some(name) = DISK_BAN.get() {
        let rule = Rule::broken_if(lock.level.spans_disk);
        let text = format_args!("{name} may not wait for the disk, and takes {lock}");
        report(rule, (lock.taken_at, lock.created_at), text);
    }
    for_each_held(|held| {
        let rule = Rule::broken_if(held.level.position >= lock.level.position);
        let text = format_args!("{lock} is taken under {held}");
        report(rule, (lock.taken_at, held.taken_at), text);
    });
}

/// The record of a held lock, which ends with its guard.
pub(crate) struct Held(Lock);

impl Held {
    fn record(lock: Lock) -> Self {
        let held = Self(lock);
        held.push();
        held
    }

    /// Runs `work`, during which the lock is free, and after which this thread waits for it again.
    pub(crate) fn released<T>(&mut self, work: impl FnOnce() -> T) -> T {
        self.remove();
        let result = work();
        check_wait(&self.0);
        self.push();
        result
    }

    fn push(&self) {
        let _ = HELD.try_with(|held| held.borrow_mut().push(self.0));
    }

    /// Guards may be dropped in any order.
    fn remove(&self) {
        let is_this = |lock: &Lock| {
            std::ptr::eq(lock.taken_at, self.0.taken_at)
                && std::ptr::eq(lock.created_at, self.0.created_at)
        };
        let _ = HELD.try_with(|held| {
            let mut held = held.borrow_mut();
            if let Some(index) = held.iter().rposition(is_this) {
                held.remove(index);
            }
        });
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.remove();
    }
}

/// Restores the previous ban of this thread when it is dropped.
pub(crate) struct DiskBan(Option<&'static str>);

impl DiskBan {
    pub(crate) fn set(name: Option<&'static str>) -> Self {
        Self(DISK_BAN.replace(name))
    }
}

impl Drop for DiskBan {
    fn drop(&mut self) {
        DISK_BAN.set(self.0);
    }
}

#[track_caller]
pub(crate) fn disk_access() {
    let place = Location::caller();
    if let Some(name) = DISK_BAN.get() {
        let text = format_args!("{name} may not wait for the disk, and accesses it at {place}");
        report(Rule::Broken, (place, place), text);
    }
    for_each_held(|held| {
        let rule = Rule::broken_if(!held.level.spans_disk);
        let text = format_args!("the disk is accessed at {place} under {held}");
        report(rule, (place, held.taken_at), text);
    });
}

#[track_caller]
pub(crate) fn none_held_from(level: Level) {
    let place = Location::caller();
    for_each_held(|held| {
        let rule = Rule::broken_if(held.level.position >= level.position);
        let text = format_args!("a callback runs at {place} under {held}");
        report(rule, (place, held.taken_at), text);
    });
}

/// A thread that is ending may have dropped its list already.
fn for_each_held(mut visit: impl FnMut(&Lock)) {
    let _ = HELD.try_with(|held| {
        for lock in held.borrow().iter() {
            visit(lock);
        }
    });
}

#[derive(Clone, Copy, PartialEq)]
enum Rule {
    Followed,
    Broken,
}

impl Rule {
    fn broken_if(is_broken: bool) -> Self {
        if is_broken {
            Self::Broken
        } else {
            Self::Followed
        }
    }
}

/// Aborts if the rule is broken. A survey records the event instead, once for each pair of places.
fn report(rule: Rule, places: (Place, Place), text: fmt::Arguments<'_>) {
    static SEEN: parking_lot::Mutex<BTreeSet<(usize, usize)>> =
        parking_lot::Mutex::new(BTreeSet::new());
    if let Some(mut survey) = SURVEY.as_ref() {
        let address = |place: Place| std::ptr::from_ref(place).addr();
        if SEEN.lock().insert((address(places.0), address(places.1))) {
            let verdict = if rule == Rule::Broken {
                "violation"
            } else {
                "allowed"
            };
            let _ = survey.write_all(format!("{verdict}: {text}\n").as_bytes());
        }
    } else if rule == Rule::Broken {
        let thread = std::thread::current();
        let name = thread.name().unwrap_or("<unnamed>");
        let trace = Backtrace::force_capture();
        let message = format!(
            "thread '{name}' broke a rule for locks: {text}; see crates/locks/src/rank.rs\n{trace}\n"
        );
        let _ = std::io::stderr().write_all(message.as_bytes());
        if let Some(mut file) = file_named_by("ROCKETMQ_TEST_CRASHES") {
            let _ = file.write_all(message.as_bytes());
        }
        std::process::abort();
    }
}
