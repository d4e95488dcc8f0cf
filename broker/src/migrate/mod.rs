//! Taking over from a Java master that has no controllers.

pub(crate) mod cutover;
pub(crate) mod follow;
