//! The floor broker: the least work that serves producers and consumers, to show what the host can do at all.
//!
//! It runs alone or as a group, with async or sync flush, and serves `rocketmq bench` as well as Apache's producer and
//! push consumer. There is no TLS, access control, filter, controller or failover, and all consumers are one group.
//!
//! Invariant: each process has one thread, and does nothing that a broker could leave out.

mod log;
mod master;
mod peer;
mod prepared;
mod queue;
mod replica;
mod requests;
#[cfg(test)]
mod tests;

use std::io::{self, Write, stdin, stdout};
use std::net::TcpListener;

use anyhow::{Context, Result};

use crate::FloorArgs;
use crate::control::resolve;
use log::Log;

/// The start of the line that reports the address.
pub(crate) const READY: &str = "floor broker listens on";

/// `bench floor`: serves until the process ends.
pub(crate) fn run(args: &FloorArgs) -> Result<()> {
    let log = Log::create(args)?;
    let addr = resolve(&args.addr)?;
    let listener = TcpListener::bind(addr).with_context(|| format!("cannot listen on {addr}"))?;
    if args.until_stdin_ends {
        std::thread::Builder::new()
            .name("stdin".to_owned())
            .spawn(|| {
                // However reading ends, the parent is gone.
                let _ = io::copy(&mut stdin().lock(), &mut io::sink());
                std::process::exit(0);
            })?;
    }
    writeln!(stdout(), "{READY} {}", listener.local_addr()?)?;
    if args.follow {
        replica::serve(&listener, log)
    } else {
        master::serve(listener, args, log)
    }
}
