//! What the tests of all crates share.

mod chance;
mod variant;
mod wait;

pub use chance::Chance;
pub use variant::{Flush, Variant};
pub use wait::{Attempt, blocking, eventually, limit, patience, soon};

/// How much a costly search tries: `quick`, or `thorough` if `RMQ_THOROUGH` is set.
pub fn effort<T>(quick: T, thorough: T) -> T {
    std::env::var_os("RMQ_THOROUGH").map_or(quick, |_| thorough)
}
