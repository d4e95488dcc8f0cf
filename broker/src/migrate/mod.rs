//! Taking over from a Java master that has no controllers.

#[allow(dead_code, unused_imports, reason = "the cut-over is its caller")]
pub(crate) mod follow;
