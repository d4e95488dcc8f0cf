//! The allocator of the `rocketmq` binary.
//!
//! **Invariant:** the release profile optimises this crate. Every allocation runs through functions that are
//! compiled where the allocator is declared, and the binary's own crate is optimised only for size.
#![forbid(unsafe_code)]

/// Allocates from one thread and frees on another, as the roles do, without a shared lock.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
