//! Taking over from a static master.

mod follow;
pub(super) mod source;
