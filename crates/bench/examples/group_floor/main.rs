//! The floor broker for a replicated group: the least work that serves Apache's producer and push consumer.
//!
//! A message is acknowledged and visible once a replica has it. The master also answers as the NameServer, and
//! every topic exists. Start the replicas first.
//!
//! **Invariant:** each process has one thread, and does nothing that a broker could leave out. Logs are rings in
//! memory. There is no TLS, access control, filter, controller or failover, and all consumers are one group.

mod conn;
mod desk;
mod log;
mod master;
mod replica;
#[cfg(test)]
mod tests;

use std::io::{Write as _, stdout};
use std::net::{SocketAddr, TcpListener};

use anyhow::{Context as _, Result};
use clap::Parser;

const LOG_BYTES: usize = 256 << 20;

#[derive(Parser)]
enum Role {
    /// Serve clients, and copy their messages to the replicas
    Master {
        addr: SocketAddr,
        #[command(flatten)]
        options: master::Options,
    },
    /// Keep what a master sends, and acknowledge it
    Replica { addr: SocketAddr },
}

fn main() -> Result<()> {
    let role = Role::parse();
    // Not zero: pages of zeros would be handed out only when first written.
    let mut area = vec![1; LOG_BYTES];
    let (Role::Master { addr, .. } | Role::Replica { addr }) = &role;
    let listener = TcpListener::bind(addr).with_context(|| format!("cannot listen on {addr}"))?;
    writeln!(stdout(), "listens on {}", listener.local_addr()?)?;
    match role {
        Role::Master { options, .. } => master::serve(listener, &options, area),
        Role::Replica { .. } => loop {
            // A peer that leaves may only have probed the port.
            let _ = replica::follow(listener.accept()?.0, &mut area);
        },
    }
}
