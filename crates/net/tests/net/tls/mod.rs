//! TLS between a listener and its clients, on loopback.

mod certificates;
mod handshakes;
mod openssl;
mod reload;
mod traffic;

use std::path::PathBuf;
use std::time::Duration;

use crate::common::{self, LONG, Server};
use rmq_net::tls::{
    ClientTls, ClientTlsOptions, PeerMode, Pem, TestCluster, Tls, TlsSettings, Verify,
};
use rmq_net::x509::{self, Issued, Validity};
use rmq_net::{CallError, Client, ClientSecurity};
use rmq_protocol::remoting::Command;
use tempfile::TempDir;

const PEER_NAME: &str = TestCluster::PEER_NAME;
const EXPIRED: Validity = Validity {
    not_before: 1_600_000_000,
    not_after: 1_600_086_400,
};

/// How the server sees a connection.
#[derive(Debug, PartialEq, Eq)]
enum Seen {
    Plain,
    Encrypted,
    Peer,
}

struct Rig {
    server: Server,
    tls: Tls,
    cluster: TestCluster,
    /// A second CA, in the file of `tls.server.trustCertPath`.
    users: Issued,
    folder: TempDir,
}

impl Rig {
    fn start() -> Self {
        Self::with(|_| {})
    }

    fn with(change: impl FnOnce(&mut TlsSettings)) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let cluster = TestCluster::create(folder.path()).unwrap();
        let users = authority("Users");
        std::fs::write(folder.path().join("users.crt"), &users.certificate).unwrap();
        let mut settings = TlsSettings {
            trust_path: Some(folder.path().join("users.crt")),
            watch: Duration::from_hours(1),
            ..cluster.settings(PeerMode::Dial)
        };
        change(&mut settings);
        let tls = Tls::open(&settings).unwrap();
        let server = Server::with(|options| options.tls = tls.clone());
        Self {
            server,
            tls,
            cluster,
            users,
            folder,
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        std::fs::write(self.path(name), content).unwrap();
    }

    fn install(&self, own: &Issued) {
        self.write("tls.crt", &own.certificate);
        self.write("tls.key", &own.key);
    }

    /// A client that trusts the cluster's CA and asks for `name`.
    fn client(&self, name: &str, own: Option<&Issued>) -> ClientSecurity {
        client(&self.cluster.ca, Verify::Name(name.to_owned()), own)
    }

    async fn visit(&self, security: ClientSecurity) -> Result<Seen, CallError> {
        let (client, addr) = (Client::secured(security), self.server.addr());
        let own = client.connection(&addr).await?;
        own.call(Command::request(common::ECHO), LONG).await?;
        let open = self.server.toy.open.lock().unwrap();
        let conn = open
            .values()
            .find(|conn| conn.peer_addr() == own.local_addr())
            .unwrap();
        Ok(match (conn.is_peer(), conn.is_encrypted()) {
            (true, _) => Seen::Peer,
            (false, true) => Seen::Encrypted,
            (false, false) => Seen::Plain,
        })
    }

    async fn refusal(&self, security: ClientSecurity) -> String {
        self.visit(security).await.unwrap_err().to_string()
    }

    fn metrics(&self) -> String {
        let mut text = String::new();
        self.tls.write_metrics(&mut text);
        text
    }
}

fn authority(name: &str) -> Issued {
    x509::authority(name, Validity::ALWAYS).unwrap()
}

fn issue(ca: &Issued, name: &str, validity: Validity) -> Issued {
    x509::issue(ca, "test", &[name.to_owned()], validity).unwrap()
}

fn client(ca: &Issued, verify: Verify, own: Option<&Issued>) -> ClientSecurity {
    let options = ClientTlsOptions {
        trust: Some(Pem::Text(ca.certificate.clone())),
        identity: own.map(Issued::identity),
        verify,
    };
    ClientSecurity {
        tls: Some(ClientTls::new(options).unwrap()),
        credentials: None,
    }
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in: {text}");
}
