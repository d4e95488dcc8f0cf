//! `spec.security` on one host: the files that stand in for the operator's Secrets.
//!
//! **Invariant:** only their owner can read them, and keys and passwords survive restarts. All processes start
//! together, so they start at the final stage.

use super::plan::{LocalPlan, Placement, PortChoice, Role};
use rmq_admin::ClientSecurity;
use rmq_operator::build::labels::Component;
use rmq_operator::build::security_keys::Settings;
use rmq_operator::security::certificates::{Files, Material, renew};
use rmq_operator::security::files::{ADMINS, CA_CERT, CA_KEY, TLS_CERT, TLS_KEY, USERS_KEY};
use rmq_operator::security::passwords::{Passwords, is_admin};
use rmq_operator::security::{random_key, random_password, stage};
use rmq_operator_api::{CertificatesSpec, RocketMQCluster, User};
use rmq_protocol::java_properties;
use std::fmt::Write as _;
use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

const PEER_NAME: &str = "peer.rocketmq.internal";

/// The certificates and passwords of a cluster on this host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecurityPlan {
    dir: PathBuf,
    names: Vec<String>,
    certificates: CertificatesSpec,
}

/// Adds what `spec.security` asks for to a plan.
pub(super) fn add(plan: &mut LocalPlan, cluster: &RocketMQCluster, placement: &Placement) {
    let Some(mut spec) = cluster
        .spec
        .security
        .clone()
        .filter(|spec| spec.internal_tls)
    else {
        return;
    };
    // These name Secrets, which a host does not have. A note says so.
    (spec.tls.secret_ref, spec.tls.client_certificates) = (None, None);
    let dir = placement.data_dir.join("security");
    let settings = Settings {
        spec: &spec,
        stage: stage::target(&cluster.spec, false),
        peer_name: PEER_NAME,
        dir: &dir.display().to_string(),
    };
    for (component, processes) in [
        (Component::NameServer, &mut plan.name_servers),
        (Component::Controller, &mut plan.controllers),
        (Component::Controller, &mut plan.former_controllers),
        (Component::Broker, &mut plan.brokers),
        (Component::Proxy, &mut plan.proxies),
    ] {
        let keys = settings.keys(component);
        for process in processes {
            if process.role == Role::Proxy {
                for (key, value) in &keys {
                    // A JSON string is a YAML string too.
                    let _ = writeln!(process.config, "{key}: {}", serde_json::json!(value));
                }
            } else {
                process.config.push_str(&java_properties::write(&keys));
            }
        }
    }
    let mut names = vec![
        PEER_NAME.to_owned(),
        "localhost".to_owned(),
        placement.host.to_string(),
    ];
    names.extend((placement.ports == PortChoice::Container).then(|| "127.0.0.1".to_owned()));
    names.extend_from_slice(&spec.certificates.extra_names);
    plan.security = Some(SecurityPlan {
        dir,
        names,
        certificates: spec.certificates,
    });
}

impl SecurityPlan {
    /// The file with the CA that clients should trust.
    #[must_use]
    pub fn ca_path(&self) -> PathBuf {
        self.dir.join(CA_CERT)
    }

    /// The file with a user's password. The user's name must have been checked.
    #[must_use]
    pub fn password_path(&self, user: &User) -> PathBuf {
        self.passwords_dir().join(user.username())
    }

    /// The folder with an empty file for each user that a team has ever declared.
    pub fn team_users_dir(&self) -> PathBuf {
        self.dir.join("team-users")
    }

    pub(super) fn passwords_dir(&self) -> PathBuf {
        self.dir.join("users")
    }

    /// Creates or renews every file that the servers read, and returns the means to connect as their peer.
    pub(super) fn provide(&self, users: &[User], now: i64) -> io::Result<ClientSecurity> {
        let mut files = Files::new();
        for name in [CA_CERT, CA_KEY, TLS_CERT, TLS_KEY] {
            files.extend(read(&self.dir.join(name))?.map(|text| (name.to_owned(), text)));
        }
        renew(&mut files, &self.certificates, &self.names, now).map_err(io::Error::other)?;
        for (name, text) in &files {
            write(&self.dir.join(name), text)?;
        }
        read_or_create(&self.dir.join(USERS_KEY), random_key)?;
        let mut admins = Vec::new();
        for user in users.iter().filter(|user| is_admin(user)) {
            admins.extend(self.passwords(user)?.admin_entries(user, now));
        }
        write(
            &self.dir.join(ADMINS),
            &serde_json::json!(admins).to_string(),
        )?;
        let material = Material::read(&files, PEER_NAME, now).map_err(io::Error::other)?;
        Ok(ClientSecurity {
            tls: Some(material.peer(PEER_NAME).map_err(io::Error::other)?),
            credentials: None,
        })
    }

    pub(super) fn passwords(&self, user: &User) -> io::Result<Passwords> {
        let text = read_or_create(&self.password_path(user), random_password)?;
        Ok(Passwords::only(
            text.trim_end_matches(['\r', '\n']).to_owned(),
        ))
    }
}

fn read_or_create(path: &Path, generate: fn() -> String) -> io::Result<String> {
    if let Some(text) = read(path)? {
        return Ok(text);
    }
    let text = generate();
    write(path, &text)?;
    Ok(text)
}

fn read(path: &Path) -> io::Result<Option<String>> {
    rmq_files::if_present(std::fs::read_to_string(path)).map_err(|error| at(path, &error))
}

/// A crash must not leave half of a key that brokers then encrypt with.
pub(super) fn write(path: &Path, text: &str) -> io::Result<()> {
    let replace = || {
        let dir = path.parent().unwrap_or(path);
        DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        rmq_files::replace_secret(path, text.as_bytes())
    };
    replace().map_err(|error| at(path, &error))
}

fn at(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
