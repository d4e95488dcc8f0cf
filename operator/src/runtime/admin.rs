//! One client of brokers and NameServers for each cluster.
//!
//! **Invariant:** a client is kept while the NameServers it asks are the cluster's own; every
//! request through it has a deadline.

use parking_lot::Mutex;
use rmq_admin::{AdminClient, AdminOptions, ClientSecurity};
use rmq_net::dial::AddressMap;
use rmq_net::tls::{ClientTls, TlsError};
use std::collections::HashMap;
use std::time::Duration;

/// Longest wait for one answer of a broker or NameServer.
const DEADLINE: Duration = Duration::from_secs(3);

/// Clients by cluster.
#[derive(Debug, Default)]
pub(crate) struct AdminPool(Mutex<HashMap<String, Entry>>);

#[derive(Debug, Default)]
struct Entry {
    client: Option<AdminClient>,
    uses_tls: bool,
    addresses: AddressMap,
    identity: Option<ClientTls>,
    /// Version of the Secret that `identity` comes from.
    version: Option<String>,
}

impl AdminPool {
    /// The client of the cluster `key`, which asks these NameServers.
    pub(crate) fn of(
        &self,
        key: &str,
        name_servers: &[String],
        uses_tls: bool,
        addresses: AddressMap,
    ) -> AdminClient {
        let mut entries = self.0.lock();
        let entry = entries.entry(key.to_owned()).or_default();
        if let Some(client) = &entry.client
            && client.name_servers() == name_servers
            && entry.uses_tls == uses_tls
            && entry.addresses == addresses
        {
            return client.clone();
        }
        entry.uses_tls = uses_tls;
        entry.addresses.clone_from(&addresses);
        let tls = entry.identity.clone().filter(|_| uses_tls);
        entry
            .client
            .insert(client(name_servers, tls, addresses))
            .clone()
    }

    /// The certificate with which the operator is a peer of the cluster.
    pub(crate) fn identity(&self, key: &str) -> Option<ClientTls> {
        self.0.lock().get(key)?.identity.clone()
    }

    /// Replaces the identity and its connections, unless it comes from this version of its Secret already.
    pub(crate) fn identify(
        &self,
        key: &str,
        version: Option<String>,
        load: impl FnOnce() -> Result<ClientTls, TlsError>,
    ) -> Result<(), TlsError> {
        let mut entries = self.0.lock();
        let entry = entries.entry(key.to_owned()).or_default();
        if entry.version != version {
            *entry = Entry {
                identity: Some(load()?),
                version,
                ..Entry::default()
            };
        }
        Ok(())
    }

    pub(crate) fn forget(&self, key: &str) {
        self.0.lock().remove(key);
    }
}

/// A client with the operator's deadline.
pub(crate) fn client(
    name_servers: &[String],
    tls: Option<ClientTls>,
    addresses: AddressMap,
) -> AdminClient {
    let options = AdminOptions {
        timeout: DEADLINE,
        addresses,
        security: ClientSecurity {
            tls,
            credentials: None,
        },
        ..AdminOptions::default()
    };
    AdminClient::new(name_servers, options)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_keeps_its_client_until_its_name_servers_change() {
        let pool = AdminPool::default();
        let one = ["a:1".to_owned()];
        let two = ["a:1".to_owned(), "b:1".to_owned()];
        assert_eq!(
            pool.of("ns/c", &one, false, AddressMap::default())
                .name_servers(),
            one
        );
        assert_eq!(
            pool.of("ns/c", &two, false, AddressMap::default())
                .name_servers(),
            two
        );
        pool.forget("ns/c");
        assert!(pool.0.lock().is_empty());
    }
}
