//! A whole broker on a free port and an empty folder, asked over the wire.
//!
//! One file per subject; `fixture` starts the broker and speaks to it as a client does. Tests wait on
//! answers, never on the clock.

mod disks;
mod fixture;

mod access;
mod activity;
mod archive;
mod assign;
mod bad_input;
mod bad_pull;
mod bad_send;
mod busy;
mod client;
mod cold;
mod compatibility;
mod config;
mod damage;
mod delay;
mod deletions;
mod delivery;
mod fan_out;
mod figures;
mod filter;
mod flow;
mod gathered;
mod group;
mod group_of_brokers;
mod holdings;
mod host;
mod json;
mod keep_order;
mod light;
mod limits;
mod lite;
mod metrics;
mod migrate;
mod name_server;
mod namespaces;
mod new_queues;
mod offset;
mod pages;
mod pop;
mod pop_bad;
mod pop_client;
mod pop_crash;
mod pop_disk;
mod pop_figures;
mod pop_order;
mod pop_retry;
mod pop_takeover;
mod pop_wait;
mod priority;
mod progress;
mod pull;
mod query;
mod quota;
mod rebuild;
mod register;
mod relay;
mod reply;
mod reset;
mod restore;
mod retention;
mod send;
mod sql;
mod stop;
mod storage;
mod test_clock;
mod timer;
mod topic;
mod transaction;
mod wrong_clock;

use fixture::{Consumer, Peer, TestBroker, ok, own_port, pull_header, refused, send_header};
