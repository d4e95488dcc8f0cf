//! The two settings that change a broker's code path most: its number of I/O threads, and when it flushes.
//!
//! **Invariant:** a name or a seed draws the same variant on every host, unless `RMQ_VARIANT` forces a choice.

use std::fmt;

const VARIABLE: &str = "RMQ_VARIANT";

/// When a broker flushes a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flush {
    /// After it has acknowledged the message.
    Async,
    /// Before it acknowledges the message.
    Sync,
}

/// How the brokers of a test run. It is displayed as the assignment that forces it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Variant {
    /// One thread also serves the replicas; with four, a further thread does.
    pub io_threads: usize,
    /// When messages are flushed.
    pub flush: Flush,
}

impl Variant {
    /// The variant of the Rust test on this thread, which the test harness names after the test.
    pub fn of_this_test() -> Self {
        Self::of_name(std::thread::current().name().unwrap_or_default())
    }

    /// The variant of the test with this name.
    pub fn of_name(name: &str) -> Self {
        Self::of_seed(seed_of(name))
    }

    /// Four consecutive seeds draw all four variants.
    #[expect(clippy::panic, reason = "a mistyped choice must fail the test")]
    pub fn of_seed(seed: u64) -> Self {
        let variant = Self::drawn(seed).with_choice(&forced_choice());
        variant.unwrap_or_else(|error| panic!("{error}"))
    }

    /// What is wrong with `RMQ_VARIANT`, for a runner that checks it before its tests.
    pub fn forced_choice_error() -> Option<String> {
        Self::drawn(0).with_choice(&forced_choice()).err()
    }

    /// Its lines of `broker.conf`.
    pub fn broker_conf(self) -> String {
        let threads = self.io_threads;
        let flush = match self.flush {
            Flush::Async => "ASYNC_FLUSH",
            Flush::Sync => "SYNC_FLUSH",
        };
        format!("serverSelectorThreads={threads}\nflushDiskType={flush}\n")
    }

    fn drawn(seed: u64) -> Self {
        let (io_threads, flush) = match seed % 4 {
            0 => (1, Flush::Async),
            1 => (4, Flush::Sync),
            2 => (4, Flush::Async),
            _ => (1, Flush::Sync),
        };
        Self { io_threads, flush }
    }

    fn with_choice(mut self, choice: &str) -> Result<Self, String> {
        for word in choice.split(',') {
            match word.trim().to_ascii_lowercase().as_str() {
                "" => {}
                "1" => self.io_threads = 1,
                "4" => self.io_threads = 4,
                "async" => self.flush = Flush::Async,
                "sync" => self.flush = Flush::Sync,
                _ => {
                    return Err(format!(
                        "{VARIABLE} has the unknown choice {word:?}; give 1 or 4, sync or async, \
                         or one of each, as in {VARIABLE}=4,sync"
                    ));
                }
            }
        }
        Ok(self)
    }
}

impl fmt::Display for Variant {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flush = match self.flush {
            Flush::Async => "async",
            Flush::Sync => "sync",
        };
        write!(formatter, "{VARIABLE}={},{flush}", self.io_threads)
    }
}

fn forced_choice() -> String {
    let choice = std::env::var_os(VARIABLE).unwrap_or_default();
    choice.to_string_lossy().into_owned()
}

/// A plain sum, because the standard library's hash may change with the version of Rust.
fn seed_of(name: &str) -> u64 {
    name.bytes().map(u64::from).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn names_draw_all_four_variants() {
        let names = ["test_a", "test_b", "test_c", "test_d"];
        let drawn = names.map(|name| Variant::drawn(seed_of(name)).broker_conf());
        assert_eq!(BTreeSet::from(drawn).len(), 4);
    }

    #[test]
    fn a_choice_forces_only_what_it_names() {
        let forced = |choice| Variant::drawn(0).with_choice(choice).unwrap().to_string();
        assert_eq!(forced(""), "RMQ_VARIANT=1,async");
        assert_eq!(forced("4"), "RMQ_VARIANT=4,async");
        assert_eq!(forced("sync"), "RMQ_VARIANT=1,sync");
        assert_eq!(forced("Sync, 4"), "RMQ_VARIANT=4,sync");
    }

    #[test]
    fn an_unknown_choice_is_refused_by_name() {
        let error = Variant::drawn(0).with_choice("4,fast").unwrap_err();
        assert!(error.contains("\"fast\""), "{error}");
    }
}
