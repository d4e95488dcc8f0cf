//! Clients that told their settings.
//!
//! **Invariant:** at most `max` clients. A client stays for [`SILENCE`] after its last word, for
//! [`STREAM_SILENCE`] while its stream of telemetry is open; then it counts as gone.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use rmq_protocol::remoting::Language;
use rmq_types::{Moment, Timestamp};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Notify, OwnedSemaphorePermit, mpsc};

use super::members::Line;
use super::shares::Shares;
use crate::access::Claim;
use crate::proto::v2::{ClientType, Code, Settings, TelemetryCommand};
use crate::rules::refusal::Refusal;

/// A client without a stream that says nothing for so long is gone, in milliseconds: Java clients
/// send heartbeats every 10 s and open a lost stream again within seconds.
const SILENCE: u64 = 60_000;
/// So is one with a stream after so long, as in Java: Go's clients end without a word and leave
/// their stream open as long as their process runs.
const STREAM_SILENCE: u64 = 120_000;
/// Brokers hear of a client this often, in milliseconds; they forget one after 120 s.
const BEAT: u64 = 30_000;

/// Where commands for a client go.
pub(crate) type Sender = mpsc::Sender<Result<TelemetryCommand, tonic::Status>>;

/// A client's open stream of telemetry.
#[derive(Clone, Debug)]
pub(crate) struct Channel {
    /// Its number, unique in this proxy.
    pub(crate) id: u64,
    /// Who opened it, if authentication is enforced.
    pub(crate) user: Option<String>,
    /// The credentials that it was opened with.
    pub(crate) claim: Option<Claim>,
    pub(crate) sender: Sender,
    /// Rings when the stream is to end because its client is gone.
    pub(crate) end: Arc<Notify>,
}

/// What is known of a client.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    /// What it told last.
    pub(crate) settings: Arc<Settings>,
    /// What it is written in.
    pub(crate) language: Language,
    /// Since when it is here.
    pub(crate) since: Timestamp,
    /// Since when its settings are as they are.
    pub(crate) changed: Timestamp,
    /// The credentials that came with its settings.
    pub(crate) claim: Option<Claim>,
    /// Its own connections to brokers.
    pub(crate) line: Option<Arc<Line>>,
}

#[derive(Debug)]
struct Session {
    client: Client,
    seen: Moment,
    /// Last heartbeat to brokers; `None` if a new master has not had it.
    beaten: Option<Moment>,
    channels: Vec<Channel>,
    /// The user who holds the client id until the session ends, also between two streams.
    owner: Option<String>,
    /// One for each KiB of its largest settings.
    seats: Vec<OwnedSemaphorePermit>,
}

impl Session {
    /// Clients choose their ids. Under another user's id, a stream would receive that user's transaction checks.
    fn check_owner(&self, user: Option<&str>) -> Result<(), Refusal> {
        if user
            .zip(self.owner.as_deref())
            .is_some_and(|(user, owner)| user != owner)
        {
            return Err(Refusal::new(
                Code::Unauthorized,
                "another user is connected with this client id",
            ));
        }
        Ok(())
    }

    /// Transaction checks reach a producer over its stream. Brokers must not know one that has none, or they
    /// would use up checks on it.
    fn is_unreachable_producer(&self) -> bool {
        self.channels.is_empty() && self.client.settings.client_type() == ClientType::Producer
    }
}

/// See the module.
#[derive(Debug)]
pub(crate) struct Sessions {
    table: Mutex<HashMap<String, Session>>,
    max: usize,
    shares: Shares,
}

impl Sessions {
    pub(crate) fn new(max: usize) -> Self {
        Self {
            table: Mutex::default(),
            shares: Shares::default(),
            max,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.table.lock().len()
    }

    /// Takes a client's settings, told on a stream for the first time or again.
    pub(crate) fn told(
        &self,
        client: &str,
        (settings, language): (Settings, Language),
        channel: &Channel,
        (wall, now): (Timestamp, Moment),
    ) -> Result<(), Refusal> {
        let mut table = self.table.lock();
        if !table.contains_key(client) && table.len() >= self.max {
            return Err(Refusal::new(
                Code::TooManyRequests,
                "the proxy has reached its limit of gRPC clients",
            ));
        }
        let held = table.get(client).into_iter().flat_map(|it| &it.seats);
        let wanted = 1 + prost::Message::encoded_len(&settings) / 1024;
        let more = wanted.saturating_sub(held.map(OwnedSemaphorePermit::num_permits).sum());
        let limit = ("grpcClientsMax", self.max);
        let seats = self.shares.take(channel.user.as_deref(), limit, more)?;
        let settings = Arc::new(settings);
        let session = table.entry(client.to_owned()).or_insert_with(|| Session {
            client: Client {
                settings: Arc::clone(&settings),
                language,
                since: wall,
                changed: wall,
                claim: None,
                line: None,
            },
            seen: now,
            beaten: Some(now),
            channels: Vec::new(),
            owner: None,
            seats: Vec::new(),
        });
        session.check_owner(channel.user.as_deref())?;
        session.owner.clone_from(&channel.user);
        session.seats.extend((more > 0).then_some(seats));
        if session.client.settings != settings {
            session.client.changed = wall;
        }
        session.client.settings = settings;
        session.client.language = language;
        session.client.claim.clone_from(&channel.claim);
        session.seen = now;
        session.beaten = Some(now);
        if !session.channels.iter().any(|known| known.id == channel.id) {
            session.channels.push(channel.clone());
        }
        Ok(())
    }

    /// Refuses a client id that another user holds.
    pub(crate) fn check_owner(&self, client: &str, user: Option<&str>) -> Result<(), Refusal> {
        if user.is_none() {
            return Ok(());
        }
        self.table
            .lock()
            .get(client)
            .map_or(Ok(()), |session| session.check_owner(user))
    }

    /// A stream has ended.
    pub(crate) fn stream_ended(&self, client: &str, channel: u64, now: Moment) {
        if let Some(session) = self.table.lock().get_mut(client) {
            session.channels.retain(|known| known.id != channel);
            session.seen = now;
            if session.is_unreachable_producer() {
                session.client.line = None;
            }
        }
    }

    /// The client's settings, if it told them; it is heard of now.
    pub(crate) fn seen(&self, client: &str, now: Moment) -> Option<Arc<Settings>> {
        let mut table = self.table.lock();
        let session = table.get_mut(client)?;
        session.seen = now;
        Some(Arc::clone(&session.client.settings))
    }

    /// What is known of a client.
    pub(crate) fn get(&self, client: &str) -> Option<Client> {
        self.table
            .lock()
            .get(client)
            .map(|session| session.client.clone())
    }

    /// Gives a client its connections to brokers; what it has already stays. `None`: it is gone.
    pub(crate) fn connect(&self, client: &str, line: Arc<Line>) -> Option<Arc<Line>> {
        let mut table = self.table.lock();
        let session = table.get_mut(client)?;
        if session.is_unreachable_producer() {
            return None;
        }
        Some(Arc::clone(session.client.line.get_or_insert(line)))
    }

    /// Sends a command to a client, by its newest stream that takes it.
    pub(crate) fn tell(&self, client: &str, command: TelemetryCommand) -> bool {
        let channels = self
            .table
            .lock()
            .get(client)
            .map(|session| session.channels.clone());
        let mut command = Ok(command);
        for channel in channels.unwrap_or_default().iter().rev() {
            match channel.sender.try_send(command) {
                Ok(()) => return true,
                Err(TrySendError::Full(back) | TrySendError::Closed(back)) => command = back,
            }
        }
        false
    }

    /// Has brokers hear of every client with the next beat.
    pub(crate) fn make_all_due(&self) {
        for session in self.table.lock().values_mut() {
            session.beaten = None;
        }
    }

    /// Clients of which brokers should hear again; the next time is a beat away.
    pub(crate) fn due(&self, now: Moment) -> Vec<String> {
        let mut table = self.table.lock();
        let due = table
            .iter_mut()
            .filter(|(_, session)| session.beaten.is_none_or(|at| now.since(at) >= BEAT));
        due.map(|(client, session)| {
            session.beaten = Some(now);
            client.clone()
        })
        .collect()
    }

    /// Takes a client out that says it ends.
    pub(crate) fn leave(&self, client: &str) -> bool {
        self.table.lock().remove(client).is_some()
    }

    /// Takes out the clients that are gone, and ends their streams.
    pub(crate) fn gone(&self, now: Moment) -> Vec<String> {
        let mut table = self.table.lock();
        let is_gone = |session: &Session| {
            let patience = if session.channels.is_empty() {
                SILENCE
            } else {
                STREAM_SILENCE
            };
            now.since(session.seen) > patience
        };
        let mut gone = Vec::new();
        for (client, session) in table.extract_if(|_, session| is_gone(session)) {
            gone.push(client);
            for channel in session.channels {
                channel.end.notify_one();
            }
        }
        gone
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    const T0: Moment = Moment::from_millis(0);
    const BEGIN: (Timestamp, Moment) = (Timestamp::from_millis(0), T0);

    fn channel(
        id: u64,
    ) -> (
        Channel,
        mpsc::Receiver<Result<TelemetryCommand, tonic::Status>>,
    ) {
        let (sender, receiver) = mpsc::channel(1);
        let end = Arc::default();
        (
            Channel {
                id,
                user: None,
                claim: None,
                sender,
                end,
            },
            receiver,
        )
    }

    fn tell(sessions: &Sessions, client: &str, id: u64) -> Result<(), Refusal> {
        let told = (Settings::default(), Language::Java);
        sessions.told(client, told, &channel(id).0, BEGIN)
    }

    #[test]
    fn a_client_with_a_stream_stays_and_one_without_goes_after_its_silence() {
        let sessions = Sessions::new(8);
        tell(&sessions, "a", 1).unwrap();
        tell(&sessions, "a", 1).unwrap();
        assert!(sessions.gone(T0.plus_millis(SILENCE + 1)).is_empty());
        sessions.stream_ended("a", 1, T0);
        assert!(sessions.gone(T0.plus_millis(SILENCE)).is_empty());
        assert_eq!(sessions.gone(T0.plus_millis(SILENCE + 1)), ["a"]);
        assert!(sessions.seen("a", T0).is_none());
    }

    #[test]
    fn a_silent_client_goes_with_its_open_stream_and_may_come_again() {
        let sessions = Sessions::new(1);
        let (open, _receiver) = channel(1);
        let told = (Settings::default(), Language::Go);
        sessions.told("a", told, &open, BEGIN).unwrap();
        let heartbeat = T0.plus_millis(STREAM_SILENCE);
        assert!(sessions.seen("a", heartbeat).is_some());
        let last = heartbeat.plus_millis(STREAM_SILENCE);
        assert!(sessions.gone(last).is_empty());
        assert!(open.end.notified().now_or_never().is_none());
        assert_eq!(sessions.gone(last.plus_millis(1)), ["a"]);
        assert!(open.end.notified().now_or_never().is_some());
        assert!(tell(&sessions, "a", 2).is_ok() && sessions.get("a").is_some());
    }

    #[test]
    fn a_client_that_opens_a_second_stream_survives_the_end_of_the_first() {
        let sessions = Sessions::new(8);
        tell(&sessions, "a", 1).unwrap();
        tell(&sessions, "a", 2).unwrap();
        sessions.stream_ended("a", 1, T0);
        assert!(sessions.gone(T0.plus_millis(SILENCE + 1)).is_empty());
    }

    #[test]
    fn a_client_id_stays_with_its_user_between_two_streams() {
        let sessions = Sessions::new(8);
        let tell_as = |user: &str, id| {
            let channel = Channel {
                user: Some(user.to_owned()),
                ..channel(id).0
            };
            sessions.told("a", (Settings::default(), Language::Java), &channel, BEGIN)
        };
        tell_as("alice", 1).unwrap();
        sessions.stream_ended("a", 1, T0);
        assert_eq!(tell_as("bob", 2).unwrap_err().code, Code::Unauthorized);
        sessions.gone(T0.plus_millis(SILENCE + 1));
        tell_as("bob", 3).unwrap();
    }

    #[test]
    fn beyond_the_bound_only_known_clients_are_taken() {
        let sessions = Sessions::new(1);
        tell(&sessions, "a", 1).unwrap();
        let refusal = tell(&sessions, "b", 2).unwrap_err();
        assert_eq!(refusal.code, Code::TooManyRequests);
        assert!(tell(&sessions, "a", 3).is_ok());
        assert!(sessions.leave("a") && !sessions.leave("a"));
        assert!(tell(&sessions, "b", 4).is_ok());
    }

    #[test]
    fn a_command_goes_to_the_newest_stream_that_has_room() {
        let sessions = Sessions::new(1);
        let told = || (Settings::default(), Language::Java);
        let ((old, mut first), (new, mut second)) = (channel(1), channel(2));
        sessions.told("a", told(), &old, BEGIN).unwrap();
        sessions.told("a", told(), &new, BEGIN).unwrap();
        assert!(sessions.tell("a", TelemetryCommand::default()));
        assert!(second.try_recv().is_ok() && first.try_recv().is_err());
        assert!(sessions.tell("a", TelemetryCommand::default()));
        // The new one is full now.
        assert!(sessions.tell("a", TelemetryCommand::default()));
        assert!(first.try_recv().is_ok());
        assert!(!sessions.tell("b", TelemetryCommand::default()));
    }

    #[test]
    fn brokers_hear_of_a_client_once_a_beat() {
        let sessions = Sessions::new(1);
        tell(&sessions, "a", 1).unwrap();
        assert!(sessions.due(T0.plus_millis(BEAT - 1)).is_empty());
        assert_eq!(sessions.due(T0.plus_millis(BEAT)), ["a"]);
        assert!(sessions.due(T0.plus_millis(BEAT)).is_empty());
    }
}
