//! A connection to the master that stands for one client.
//!
//! It opens with the client's address and group memberships, so the master stores the right born host, counts
//! the client in rebalances, and can send requests to it.
//!
//! **Invariant:** no client request is sent before the master has accepted the introduction. Dropping the link
//! closes the connection, which ends the client's memberships at the master.

use std::{
    net::SocketAddr,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use rmq_locks::Mutex;
use rmq_net::{
    CallError, Client, ClientOptions, Connection, Outbox, Request, Service, tls::PeerMode,
};
use rmq_protocol::{
    body::{HeartbeatData, ProducerData},
    header::{FORWARD_FOR, ForwardFor},
    remoting::{Command, request_code, response_code},
};
use tokio::task::JoinSet;

use super::{Forwarding, REQUESTS_MAX};
use crate::{
    replication::UNACKED_MAX,
    shared::{Answer, Call, Failure, KeptCall, Shared, success},
};

/// The limit for each step of opening a link.
const OPEN_STEP_MAX: Duration = Duration::from_secs(1);
/// How long a client may take over a request from the master.
const CALLBACK_MAX: Duration = Duration::from_secs(10);

/// Why a link was not opened.
#[derive(Debug, thiserror::Error)]
pub(super) enum OpenError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("the broker refused the link with code {0}")]
    Refused(i32),
}

impl OpenError {
    pub(super) fn is_timeout(&self) -> bool {
        matches!(
            self,
            Self::Call(CallError::ConnectTimeout { .. } | CallError::Timeout { .. })
        )
    }
}

/// An open link.
#[derive(Debug)]
pub(super) struct Link {
    /// The master's address, as the group names it.
    pub(super) address: String,
    pub(super) conn: Arc<Connection>,
    /// The master takes this link for a server's.
    is_peer: bool,
    _client: Client,
}

impl Link {
    /// Connects to the master at `address` on behalf of `client`.
    pub(super) async fn open(
        forwarding: &Forwarding,
        client: &Arc<Connection>,
        address: String,
    ) -> Result<Self, OpenError> {
        let callbacks = Callbacks {
            client: Arc::clone(client),
            shared: forwarding.shared.get().cloned().unwrap_or_default(),
            calls: Mutex::default(),
        };
        let own = Client::new(ClientOptions {
            connect_timeout: OPEN_STEP_MAX,
            unacked_max: UNACKED_MAX,
            // What is written here has been counted when it entered the relay.
            outbound_bytes_max: usize::MAX / 4,
            pending_max: REQUESTS_MAX,
            on_request: Some(Arc::new(callbacks)),
            security: forwarding.tls.client_security().without_credentials(),
            ..ClientOptions::default()
        });
        let conn = own.connection(&address).await?;
        // Only this broker's own requests are signed. The master checks the client's signature on the others.
        let signed = |mut command: Command| {
            if let Some(credentials) = &forwarding.tls.settings().credentials {
                credentials.sign(&mut command);
            }
            command
        };
        let introduction = Command::request(FORWARD_FOR).with_header(&ForwardFor {
            broker_name: forwarding.initial.broker_name.as_str().into(),
            client_address: client.peer_addr().to_string().into(),
        });
        match conn.call(signed(introduction), OPEN_STEP_MAX).await?.code {
            // Java brokers serve the link like any client, and never forward.
            response_code::SUCCESS | response_code::REQUEST_CODE_NOT_SUPPORTED => {}
            code => return Err(OpenError::Refused(code)),
        }
        if let Some(heartbeat) = forwarding
            .shared()
            .and_then(|shared| heartbeat_of(&shared, client))
        {
            // Without it only pulls can fail, and the client's next heartbeat repairs that.
            if let Err(error) = conn.call(signed(heartbeat), OPEN_STEP_MAX).await {
                tracing::debug!(%error, "the master did not confirm a forwarded client's groups");
            }
        }
        Ok(Self {
            address,
            conn,
            is_peer: forwarding.tls.peer_mode() >= PeerMode::Dial,
            _client: own,
        })
    }

    /// A client's request as the master must see it: with the client's rights, not this broker's.
    pub(super) fn relayed(&self, kept: &KeptCall) -> Command {
        let mut command = kept.to_command();
        if self.is_peer && !kept.conn.is_peer() {
            rmq_auth::mark_relayed(&mut command.ext, kept.conn.peer_addr());
        }
        command
    }
}

/// A heartbeat with the groups that the client has joined on this broker.
fn heartbeat_of(shared: &Shared, client: &Connection) -> Option<Command> {
    let consumers = shared.sessions.consumers().memberships(client.id().0);
    let producers = shared.sessions.producers().memberships(client.id().0);
    let as_consumer = consumers.first().map(|(_, member)| member);
    let as_consumer = as_consumer.map(|one| (one.client_id.clone(), one.language, one.version));
    let as_producer = producers.first().map(|(_, producer)| producer);
    let as_producer = as_producer.map(|one| (one.client_id.clone(), one.language, one.version));
    let (client_id, language, version) = as_consumer.or(as_producer)?;
    let producers = producers.into_iter();
    let data = HeartbeatData {
        client_id,
        consumer_data_set: consumers.into_iter().map(|(group, _)| group).collect(),
        producer_data_set: producers
            .map(|(group_name, _)| ProducerData { group_name })
            .collect(),
        ..HeartbeatData::default()
    };
    let mut beat = Command::request(request_code::HEART_BEAT).with_body(data.to_json());
    if let Some(namespace) = shared.sessions.namespace_of(client) {
        beat = beat.with_ext("ns", namespace.to_string());
    }
    // In this broker's name, the client could have any id at the master.
    if let Some(user) = shared.access.client_user(client) {
        rmq_auth::act_for(&mut beat.ext, &user, client.peer_addr());
    }
    Some(Command {
        language,
        version,
        ..beat
    })
}

/// Passes the master's own requests, such as rebalance notices and replies, on to the client.
struct Callbacks {
    client: Arc<Connection>,
    shared: Weak<Shared>,
    calls: Mutex<JoinSet<()>>,
}

impl Callbacks {
    /// A Java master does not check a user that this broker has only named.
    fn may_pass(&self, request: &Request<'_>) -> bool {
        let topic = request.header.ext.get("topic").unwrap_or_default();
        request.header.code != request_code::CHECK_TRANSACTION_STATE
            || self
                .shared
                .upgrade()
                .is_none_or(|shared| shared.access.may_be_asked(&self.client, topic))
    }
}

impl Service for Callbacks {
    fn serve(&self, master: &Arc<Connection>, requests: &[Request<'_>], _out: &mut Outbox) {
        for request in requests.iter().filter(|one| self.may_pass(one)) {
            let body = Bytes::copy_from_slice(request.body);
            let command = Command::from_parts(request.header.clone(), body);
            // A client that is gone or silent leaves the master to its own timeout.
            if !request.wants_reply() {
                let _ = self.client.send(&command);
            } else if let Ok(call) = self.client.start_call(command, CALLBACK_MAX) {
                let (master, opaque) = (Arc::clone(master), request.header.opaque);
                let mut calls = self.calls.lock();
                while calls.try_join_next().is_some() {}
                calls.spawn(async move {
                    if let Ok(response) = call.await {
                        let _ = master.send(&Command { opaque, ..response });
                    }
                });
            }
        }
    }
}

/// The other end of a link: a member says for which client this connection stands.
pub(crate) fn introduce(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let header: ForwardFor<'_> = call.decode()?;
    let own = shared.identity.name.as_str();
    if !shared.role.is_member() || header.broker_name != own {
        let remark = format!("this broker takes forwarded requests only from the group {own}");
        return Err(Failure::no_permission(remark));
    }
    let client: SocketAddr = (header.client_address.parse())
        .map_err(|_| Failure::parameter("clientAddress must be an IP address and a port"))?;
    if !call.conn.stand_for(client) {
        return Err(Failure::parameter(
            "this connection already stands for a client",
        ));
    }
    Ok(success())
}
