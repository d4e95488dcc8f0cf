//! Our encodings against those of the official Java classes.
#![cfg(test)]

mod common;
mod golden;
mod pop_golden;
