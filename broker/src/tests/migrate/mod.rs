//! Taking over from a static master.

mod cutover;
mod follow;
pub(super) mod source;
