//! Free ports on loopback, for servers that cannot choose their own.
//!
//! **Invariant:** a port stays free while its server starts or is away: it lies below those that the kernel gives
//! to outgoing connections, and no runner names it again while this one lives.

use anyhow::Context as _;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::sync::{Mutex, PoisonError};

/// Above RocketMQ's usual ports.
const FIRST: u16 = 12_000;
/// A broker's fast channel is two below its port, the one for replicas one above.
const BLOCK: u16 = 4;
const BLOCKS: u32 = 4000;
/// Blocks between the first ones of processes that were started after each other.
const APART: u32 = 397;
/// A block belongs to the process that has its first port in UDP, which no server here uses.
static CLAIMS: Mutex<Vec<UdpSocket>> = Mutex::new(Vec::new());

/// A port that nothing listens on, nor on the neighbours that a broker brings along.
pub fn free() -> anyhow::Result<u16> {
    let own = std::process::id() % BLOCKS * APART;
    let is_free = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
    let (first, claim) = (0..BLOCKS)
        .map(|step| FIRST + ((own + step) % BLOCKS) as u16 * BLOCK)
        .filter_map(|first| Some((first, UdpSocket::bind((Ipv4Addr::LOCALHOST, first)).ok()?)))
        .find(|(first, _)| (*first..first + BLOCK).all(is_free))
        .context("no four free ports in a row")?;
    let mut claims = CLAIMS.lock().unwrap_or_else(PoisonError::into_inner);
    claims.push(claim);
    Ok(first + 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_that_were_named_are_not_named_again_though_nothing_listens() {
        assert!(free().unwrap().abs_diff(free().unwrap()) >= BLOCK);
    }
}
