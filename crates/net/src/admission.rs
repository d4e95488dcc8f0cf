//! Who may send a request to a NameServer or a controller. These roles have no users: they know the
//! cluster's servers, and administrators from a file.
//!
//! **Invariant:** a signature admits only the request that carries it, never its connection. A file that cannot
//! be used changes nothing.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::time::Duration;

use parking_lot::RwLock;
use rmq_auth::{ACCESS_KEY, AuditEvent, AuditLog, Credentials, Denial, Signed};
use rmq_metrics::{Page, counter};
use rmq_protocol::remoting::{Command, response_code};
use rmq_types::{Clock as _, SystemClock};

use crate::tls::{PeerMode, Tls};
use crate::{Connection, Request};

const FILE_BYTES_MAX: u64 = 1 << 20;
const RELOAD_EVERY: Duration = Duration::from_secs(2);

/// Who a request code is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// Anybody: clients read routes before they reach a broker that knows them.
    Open,
    /// A read for administrators and servers, once authentication is on.
    AdminRead,
    /// A change by administrators and servers, once authentication is on. It is written to the audit log.
    AdminChange,
    /// Only servers, once authentication is on or peers are required.
    Server,
}

/// The admission keys of a NameServer or controller.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AdmissionOptions {
    /// `authenticationEnabled`.
    pub authentication: bool,
    /// `authAuditOnly`.
    pub audit_only: bool,
    /// `adminCredentialsFile`.
    pub administrators: Option<PathBuf>,
}

/// Why admission cannot be set up.
#[derive(Debug, thiserror::Error)]
pub enum AdmissionError {
    /// No server could prove that it is one.
    #[error(
        "authenticationEnabled would lock the cluster's own servers out; set peerTlsMode to dial or \
         require, or set innerClientAuthenticationCredentials"
    )]
    NoPeers,
    /// The administrators' file.
    #[error("cannot use adminCredentialsFile {}: {problem}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// What is wrong. It quotes nothing from the file.
        problem: String,
    },
    /// The thread that reloads the file.
    #[error("cannot start the thread that reloads adminCredentialsFile: {0}")]
    Thread(#[source] std::io::Error),
}

/// See the module.
#[derive(Debug)]
pub struct Admission {
    options: AdmissionOptions,
    requires_peers: bool,
    inner: Option<Credentials>,
    administrators: Arc<Administrators>,
    audit: AuditLog,
    /// Dropping it ends the reload thread.
    _reloading: Option<SyncSender<()>>,
}

impl Admission {
    /// Reads the administrators' file, and reloads it until this value is dropped.
    pub fn open(options: &AdmissionOptions, tls: &Tls) -> Result<Self, AdmissionError> {
        let tls = tls.settings();
        let has_peers = tls.peer_mode >= PeerMode::Dial || tls.credentials.is_some();
        if options.authentication && !options.audit_only && !has_peers {
            return Err(AdmissionError::NoPeers);
        }
        let administrators = Arc::new(Administrators::default());
        let path = options.administrators.clone();
        let reloading = path.map(|path| Arc::clone(&administrators).follow(path));
        Ok(Self {
            options: options.clone(),
            requires_peers: tls.peer_mode == PeerMode::Require,
            inner: tls.credentials.clone(),
            administrators,
            audit: AuditLog::default(),
            _reloading: reloading.transpose()?,
        })
    }

    /// The response that denies a request, or `None` if it may be served.
    #[must_use]
    pub fn deny(&self, conn: &Connection, request: &Request<'_>, class: Class) -> Option<Command> {
        let peers_only = class == Class::Server && self.requires_peers;
        if class == Class::Open || !(peers_only || self.options.authentication) {
            return None;
        }
        let header = &request.header;
        let event = AuditEvent {
            at: SystemClock.now(),
            user: header.ext.get(ACCESS_KEY),
            source: conn.peer_addr(),
            request: &header.code,
        };
        let Err(denial) = self.check(conn, request, class) else {
            if class == Class::AdminChange {
                let names = ["topic", "brokerName", "key", "controllerId"];
                let subject = names.into_iter().find_map(|name| header.ext.get(name));
                self.audit
                    .changed(&event, subject.unwrap_or("configuration"));
            }
            return None;
        };
        let enforced = peers_only || !self.options.audit_only;
        self.audit.denied(&event, &denial, enforced);
        let remark = match class {
            Class::Server => denial.to_string(),
            _ => format!("{denial} (this request needs a user from adminCredentialsFile)"),
        };
        let response = Command::response(header.opaque, response_code::NO_PERMISSION);
        enforced.then(|| response.with_remark(remark))
    }

    /// The log of denials, for its counters.
    #[must_use]
    pub fn audit(&self) -> &AuditLog {
        &self.audit
    }

    fn check(&self, conn: &Connection, request: &Request<'_>, class: Class) -> Result<(), Denial> {
        if conn.is_peer() {
            return Ok(());
        }
        let signed = Signed::remoting(&request.header, request.body);
        if matches!((&self.inner, &signed), (Some(inner), Ok(signed)) if inner.verifies(signed)) {
            Ok(())
        } else if class == Class::Server {
            Err(Denial::ServersOnly)
        } else if self.administrators.verify(&signed?) {
            Ok(())
        } else {
            Err(Denial::BadCredentials)
        }
    }
}

/// Adds the denials of an audit log as the counter `name`.
pub fn write_denials(name: &'static str, audit: &AuditLog, page: &mut Page<'_>) {
    let help = "Number of requests that were denied, or would have been without authAuditOnly.";
    page.by(counter(name, help), "reason", audit.denials());
}

/// The last usable content of the administrators' file.
#[derive(Debug, Default)]
struct Administrators(RwLock<Vec<Credentials>>);

impl Administrators {
    fn verify(&self, signed: &Signed<'_>) -> bool {
        let all = self.0.read();
        all.iter().any(|one| one.verifies(signed))
    }

    fn load(&self, path: &Path) -> Result<(), AdmissionError> {
        let read = read_file(path).map_err(|problem| AdmissionError::File {
            path: path.to_owned(),
            problem,
        })?;
        let mut all = self.0.write();
        if *all != read {
            tracing::info!(entries = read.len(), "loaded adminCredentialsFile");
            *all = read;
        }
        Ok(())
    }

    /// Loads the file now, and again on a thread of its own, because io threads never wait for a disk.
    fn follow(self: Arc<Self>, path: PathBuf) -> Result<SyncSender<()>, AdmissionError> {
        self.load(&path)?;
        let (running, stopped) = mpsc::sync_channel(0);
        let reload = move || {
            let mut reported = None;
            while stopped.recv_timeout(RELOAD_EVERY) == Err(RecvTimeoutError::Timeout) {
                let failure = self.load(&path).err().map(|error| error.to_string());
                if let Some(error) = failure.as_ref().filter(|_| failure != reported) {
                    tracing::warn!(%error, "keeping the previous administrators");
                }
                reported = failure;
            }
        };
        let thread = std::thread::Builder::new().name("administrators".to_owned());
        thread.spawn(reload).map_err(AdmissionError::Thread)?;
        Ok(running)
    }
}

fn read_file(path: &Path) -> Result<Vec<Credentials>, String> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| error.to_string())?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err("the file is larger than 1 MiB".to_owned());
    }
    let text = rmq_config::decode_secret(&bytes).map_err(|error| error.to_string())?;
    Credentials::list_from_json(&text).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unusable_file_keeps_the_administrators_and_its_error_has_no_secret() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("administrators.json");
        let administrators = Administrators::default();
        assert!(administrators.load(&path).is_err());
        let good = r#"[{"accessKey":"root","secretKey":"hidden"}]"#;
        std::fs::write(&path, format!("\u{feff}{good}")).unwrap();
        administrators.load(&path).unwrap();
        let oversized = format!("[]{}", " ".repeat(1 << 20));
        let no_secret = r#"[{"accessKey":"root","secretKey":""}]"#;
        for bad in [
            "",
            &good[..good.len() - 2],
            r#"["hidden"]"#,
            no_secret,
            &oversized,
        ] {
            std::fs::write(&path, bad).unwrap();
            let error = administrators.load(&path).unwrap_err().to_string();
            assert!(!error.contains("hidden"), "{error}");
            assert_eq!(
                *administrators.0.read(),
                [Credentials::new("root", "hidden")]
            );
        }
    }

    #[test]
    fn authentication_that_no_server_could_pass_is_refused() {
        let options = AdmissionOptions {
            authentication: true,
            ..AdmissionOptions::default()
        };
        let opened = Admission::open(&options, &Tls::default());
        assert!(matches!(opened, Err(AdmissionError::NoPeers)));
    }
}
