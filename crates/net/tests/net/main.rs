//! Listeners and clients on loopback.
#![cfg(test)]

mod client;
mod common;
mod fairness;
mod listener;
mod tls;
