//! Makes Cargo build each dependency once, with one set of features.
//!
//! Cargo chooses the features of a dependency from the crates that a command selects. Without this crate,
//! `cargo run` and each `cargo test -p CRATE` would choose differently, and build hundreds of dependencies again.
//! Every crate's tests depend on this crate through `rmq-testing`, and its manifest asks for all the features that
//! the workspace uses. `cargo xtask tidy` names a feature that is missing here.
