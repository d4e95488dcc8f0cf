//! What the tests of all crates share.

mod wait;

pub use wait::{Attempt, blocking, eventually, limit, patience, soon};
