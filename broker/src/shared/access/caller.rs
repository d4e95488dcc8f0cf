//! Who sent a request: a server, a user, or a server on behalf of a user.
//!
//! **Invariant:** only a server is believed about another's name or address, and a request that a server merely
//! relays has none of that server's rights.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use rmq_auth::{
    ACCESS_KEY, ANONYMOUS, Actions, AuditEvent, Credentials, Denial, Resource, Signed, User,
};
use rmq_protocol::header::{ACTING_USER, RELAYED_FOR};

use super::{Access, Directory};
use crate::shared::Call;

/// The verified origin of a request.
pub(super) struct Identity<'a> {
    /// `None` for a server.
    pub(super) user: Option<&'a Arc<User>>,
    /// Set if the user signed the request itself.
    pub(super) credentials: Option<&'a Credentials>,
    pub(super) source: SocketAddr,
}

/// The rights of a request's sender, for a handler that filters its response.
#[derive(Debug)]
pub(crate) enum Caller {
    Unrestricted,
    Restricted { user: Arc<User>, source: IpAddr },
    Unknown,
}

impl Caller {
    pub(crate) fn is_unrestricted(&self) -> bool {
        matches!(self, Self::Unrestricted)
    }

    /// Whether `other` is an application of the caller's team.
    pub(crate) fn oversees(&self, other: &User) -> bool {
        matches!(self, Self::Restricted { user, source }
            if !other.is_super() && user.acl().oversees(other.acl(), *source))
    }

    pub(crate) fn may(&self, resource: Resource<'_>, actions: Actions) -> bool {
        match self {
            Self::Restricted { user, source } => user.acl().allows(resource, actions, *source),
            _ => self.is_unrestricted(),
        }
    }
}

fn source_of(call: &Call<'_>, is_from_server: bool) -> SocketAddr {
    let relayed = is_from_server.then(|| call.header.ext.get(RELAYED_FOR)?.parse().ok());
    relayed.flatten().unwrap_or_else(|| call.conn.peer_addr())
}

impl Access {
    pub(super) fn identify<'d>(
        &self,
        directory: &'d Directory,
        call: &Call<'_>,
    ) -> Result<Identity<'d>, Denial> {
        let (ext, is_peer) = (&call.header.ext, call.conn.is_peer());
        let is_peers_own =
            is_peer && (ext.get(RELAYED_FOR).is_none() || ext.get(ACTING_USER).is_some());
        if !is_peers_own {
            let signed = Signed::remoting(call.header, call.body)?;
            let login = directory.authenticate(&signed, self.clock.as_ref())?;
            if !self.is_inner(login.user.name()) {
                return Ok(Identity {
                    user: Some(login.user),
                    credentials: Some(login.credentials),
                    source: source_of(call, is_peer),
                });
            }
        }
        let user = ext
            .get(ACTING_USER)
            .map(|name| match name {
                ANONYMOUS => Err(Denial::Unsigned),
                _ => directory.get(name).ok_or(Denial::BadCredentials),
            })
            .transpose()?;
        if user.is_some_and(|user| user.is_disabled()) {
            return Err(Denial::Disabled);
        }
        Ok(Identity {
            user,
            credentials: None,
            source: source_of(call, true),
        })
    }

    fn is_inner(&self, name: &str) -> bool {
        self.inner
            .as_ref()
            .is_some_and(|inner| inner.access_key() == name)
    }

    /// Identifies the sender again, without an audit line.
    pub(crate) fn caller(&self, call: &Call<'_>) -> Caller {
        if !self.authorizes || self.audit_only {
            return Caller::Unrestricted;
        }
        let directory = self.directory();
        match self.identify(&directory, call) {
            Ok(Identity {
                user: Some(user),
                source,
                ..
            }) if !user.is_super() => Caller::Restricted {
                user: Arc::clone(user),
                source: source.ip(),
            },
            Ok(_) => Caller::Unrestricted,
            Err(_) => Caller::Unknown,
        }
    }

    /// The user of a request that was admitted; `None` for a server, and without authentication. While denials are
    /// only logged, the name is not verified.
    pub(crate) fn user_name<'a>(&self, call: &Call<'a>) -> Option<&'a str> {
        if !self.authenticates || self.unauthenticated_codes.contains(&call.header.code) {
            return None;
        }
        let ext = &call.header.ext;
        let signer = ext.get(ACCESS_KEY);
        match signer {
            Some(name) if self.is_inner(name) => ext.get(ACTING_USER),
            _ if call.conn.is_peer() => ext.get(ACTING_USER).or(signer),
            _ => signer,
        }
    }

    /// Describes a request for the audit log. A server's own request has no user, unless it is signed.
    pub(crate) fn event<'a>(&self, call: &Call<'a>) -> AuditEvent<'a> {
        let (header, is_peer) = (call.header, call.conn.is_peer());
        let signer = header.ext.get(ACCESS_KEY);
        let may_act = is_peer || signer.is_some_and(|name| self.is_inner(name));
        AuditEvent {
            at: self.clock.now(),
            user: header.ext.get(ACTING_USER).filter(|_| may_act).or(signer),
            source: source_of(call, is_peer),
            request: &header.code,
        }
    }
}
