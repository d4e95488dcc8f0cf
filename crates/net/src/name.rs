//! Where a `host:port` leads: looked up for every new connection, and remembered for the time when the
//! name service fails or does not answer.
//!
//! Invariant: at most one look-up of a name is under way, also when everybody who waited for it gave up.
//! One that hangs holds one thread, and not all of those that disks need.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

use tokio::task::{JoinError, JoinSet};
use tokio::time::timeout;

/// How long a name service is waited for that gave an answer before.
const ANSWER_MAX: Duration = Duration::from_millis(500);
/// The C library's words for a name that there is not; the standard library passes on nothing else.
const NO_SUCH_NAME: [&str; 2] = [
    "Name or service not known",
    "No address associated with hostname",
];

type Found = io::Result<Vec<SocketAddr>>;

/// What is known of one name.
#[derive(Debug, Default)]
pub(crate) struct Name {
    /// What the last look-up found that was answered.
    known: Vec<SocketAddr>,
    look_ups: JoinSet<Found>,
}

impl Name {
    /// The addresses of `host:port`, which is the same in every call.
    pub(crate) async fn addresses(&mut self, addr: &str) -> Found {
        if let Ok(literal) = addr.parse() {
            return Ok(vec![literal]);
        }
        let addr = addr.to_owned();
        self.ask(move || addr.to_socket_addrs().map(Iterator::collect))
            .await
    }

    async fn ask(&mut self, look_up: impl FnOnce() -> Found + Send + 'static) -> Found {
        // Nobody waited for this one any more. It may be old by now, so the question is asked again.
        if let Some(late) = self.look_ups.try_join_next() {
            let _ = self.learn(late);
        }
        let hangs = !self.look_ups.is_empty();
        if !hangs {
            self.look_ups.spawn_blocking(look_up);
        }
        let patience = if self.known.is_empty() {
            Duration::MAX
        } else if hangs {
            // Callers with little time would never come to the address that is known.
            Duration::ZERO
        } else {
            ANSWER_MAX
        };
        let answer = timeout(patience, self.look_ups.join_next()).await;
        if let Ok(Some(done)) = answer
            && let Err(error) = self.learn(done)
        {
            if self.known.is_empty() {
                return Err(error);
            }
            tracing::debug!(
                %error, known = ?self.known,
                "a DNS lookup failed; using the last known addresses"
            );
        }
        Ok(self.known.clone())
    }

    /// A failure takes nothing away. A name that is gone does: its address may be somebody else's by now.
    fn learn(&mut self, done: Result<Found, JoinError>) -> io::Result<()> {
        match done? {
            Ok(found) => {
                self.known = found;
                Ok(())
            }
            Err(error) => {
                let text = error.to_string();
                if NO_SUCH_NAME.iter().any(|words| text.contains(words)) {
                    self.known.clear();
                }
                Err(error)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::sync_channel;

    fn fails() -> Found {
        Err(io::Error::other("no name service"))
    }

    #[tokio::test]
    async fn the_last_answer_counts_while_a_name_service_fails_or_hangs() {
        let [first, second] =
            ["10.0.0.1:9876", "10.0.0.2:9876"].map(|at| vec![at.parse::<SocketAddr>().unwrap()]);
        let mut name = Name::default();
        name.ask(fails).await.unwrap_err();
        let answer = first.clone();
        assert_eq!(name.ask(move || Ok(answer)).await.unwrap(), first);
        assert_eq!(name.ask(fails).await.unwrap(), first);
        let (answers, awaited) = sync_channel(1);
        let hangs = move || awaited.recv().map_err(io::Error::other);
        assert_eq!(name.ask(hangs).await.unwrap(), first);
        let answer = second.clone();
        let again = name.ask(move || Ok(answer)).await.unwrap();
        assert_eq!(again, first, "a second look-up began beside one that hangs");
        answers.send(second.clone()).unwrap();
        rmq_testing::eventually("the new address is known", async || {
            name.ask(fails).await.unwrap() == second
        })
        .await;
        let gone = || Err(io::Error::other(NO_SUCH_NAME[0]));
        name.ask(gone).await.unwrap_err();
        name.ask(fails).await.unwrap_err();
    }
}
