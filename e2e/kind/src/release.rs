//! What ends the fixture: its standard input, or a signal.
//!
//! The library's watchdog is not used, because it would end the process with the network and its rule in place.
//!
//! **Invariant:** once [`Releases::listen`] has returned, SIGINT, SIGTERM and SIGHUP no longer end the process.

use anyhow::Context as _;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;

/// What is to become of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Release {
    Remove,
    Keep,
}

#[derive(Debug)]
pub(crate) struct Releases {
    input: mpsc::Receiver<Release>,
    interrupt: Signal,
    terminate: Signal,
    hangup: Signal,
}

impl Releases {
    pub(crate) fn listen() -> anyhow::Result<Self> {
        let (sender, input) = mpsc::channel(1);
        let reader = std::thread::Builder::new().name("input".to_owned());
        let spawned = reader.spawn(move || sender.blocking_send(read_input()));
        spawned.context("cannot start a thread")?;
        Ok(Self {
            input,
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: signal(SignalKind::hangup())?,
        })
    }

    pub(crate) async fn next(&mut self) -> Release {
        tokio::select! {
            release = self.input.recv() => release.unwrap_or(Release::Remove),
            _ = self.interrupt.recv() => Release::Remove,
            _ = self.terminate.recv() => Release::Remove,
            _ = self.hangup.recv() => Release::Remove,
        }
    }

    /// One that has already arrived.
    pub(crate) async fn pending(&mut self) -> Option<Release> {
        tokio::select! {
            biased;
            release = self.next() => Some(release),
            () = std::future::ready(()) => None,
        }
    }
}

fn read_input() -> Release {
    let mut lines = std::io::stdin().lines().map_while(Result::ok);
    if lines.any(|line| line == "keep") {
        Release::Keep
    } else {
        Release::Remove
    }
}
