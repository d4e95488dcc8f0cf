//! Listeners and clients on loopback.
#![cfg(test)]

mod client;
mod common;
mod fairness;
mod last_requests;
mod listener;
mod tls;
