//! The files that the console follows while it runs, laid out as Kubernetes mounts Secrets and ConfigMaps.
//!
//! **Invariant:** a broken file fails the start. Later it is logged, and its last good content stays in use.

use super::oidc::OidcSecrets;
use anyhow::{Context as _, ensure};
use rmq_console::{Owner, Owners};
use rmq_operator::build::owners::{ObjectNames, OwnersFile};
use rmq_operator_api::API_VERSION;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// What a Secret or ConfigMap can hold.
const FILE_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Account {
    pub(super) name: String,
    pub(super) password: String,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Accounts {
    /// The login that the console checks itself.
    pub(super) login: Option<Account>,
    /// The brokers' user for background reads.
    pub(super) credentials: Option<Account>,
    pub(super) oidc: OidcSecrets,
}

impl Accounts {
    pub(super) fn read(
        login: Option<&Path>,
        credentials: Option<&Path>,
        oidc: OidcSecrets,
    ) -> anyhow::Result<Self> {
        let account = |dir: &Path, name: &str, password: &str| {
            anyhow::Ok(Account {
                name: read_text(&dir.join(name))?,
                password: read_text(&dir.join(password))?,
            })
        };
        let login = login.map(|dir| account(dir, "username", "password"));
        let credentials = credentials.map(|dir| account(dir, "accessKey", "secretKey"));
        Ok(Self {
            login: login.transpose()?,
            credentials: credentials.transpose()?,
            oidc,
        })
    }
}

/// Reads the owners now, and again whenever the file changes.
pub(super) fn watch_owners(
    path: PathBuf,
    tasks: &mut JoinSet<()>,
) -> anyhow::Result<watch::Receiver<Owners>> {
    let mut text = read_text(&path)?;
    let (sender, receiver) = watch::channel(parse_owners(&text)?);
    tasks.spawn(async move {
        loop {
            text = changed(&text, || read_text(&path)).await;
            match parse_owners(&text) {
                Ok(owners) => drop(sender.send_replace(owners)),
                Err(error) => tracing::warn!("{error:#}; keeping the previous content"),
            }
        }
    });
    Ok(receiver)
}

/// Polls until `read` returns something other than `current`.
pub(super) async fn changed<T: PartialEq>(current: &T, read: impl Fn() -> anyhow::Result<T>) -> T {
    let mut warned = false;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        match read() {
            Ok(value) if value != *current => return value,
            Ok(_) => warned = false,
            Err(_) if warned => {}
            Err(error) => {
                tracing::warn!("{error:#}; keeping the previous content");
                warned = true;
            }
        }
    }
}

fn parse_owners(text: &str) -> anyhow::Result<Owners> {
    let file: OwnersFile = serde_json::from_str(text).context("--owners-file is invalid")?;
    if file.omitted > 0 {
        tracing::warn!(
            count = file.omitted,
            "some objects do not fit in the owners file, so the console shows them as unmanaged"
        );
    }
    let owner = |title: String| {
        let (namespace, name) = title.split_once('/').unwrap_or((&file.namespace, &title));
        Owner {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            api_version: API_VERSION.to_owned(),
        }
    };
    let owners = |names: ObjectNames| {
        let entries = names.into_iter();
        entries.map(|(key, name)| (key, owner(name))).collect()
    };
    Ok(Owners {
        topics: owners(file.topics),
        groups: owners(file.groups),
        users: owners(file.users),
    })
}

/// The text of a file, without the byte order mark and final line break that editors add.
pub(super) fn read_text(path: &Path) -> anyhow::Result<String> {
    let (mut text, shown) = (String::new(), path.display());
    std::fs::File::open(path)
        .and_then(|file| {
            file.take(FILE_BYTES_MAX as u64 + 1)
                .read_to_string(&mut text)
        })
        .with_context(|| format!("cannot read {shown}"))?;
    ensure!(text.len() <= FILE_BYTES_MAX, "{shown} is larger than 1 MiB");
    let text = text
        .trim_start_matches('\u{feff}')
        .trim_end_matches(['\r', '\n']);
    ensure!(!text.is_empty(), "{shown} is empty");
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_keeps_its_spaces_and_an_empty_or_huge_file_is_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |text: &str| {
            std::fs::write(file.path(), text).unwrap();
            read_text(file.path()).map_err(|error| error.to_string())
        };
        assert_eq!(read("\u{feff} a b \r\n").unwrap(), " a b ");
        assert!(read("\n").unwrap_err().ends_with("is empty"));
        assert!(read(&"x".repeat(2 << 20)).unwrap_err().ends_with("1 MiB"));
    }

    #[tokio::test(start_paused = true)]
    async fn owners_follow_their_file_and_outlast_a_broken_one() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let write = |text: &str| std::fs::write(file.path(), text).unwrap();
        write(r#"{"namespace": "mq", "topics": {"Orders": "orders"}}"#);
        let mut tasks = JoinSet::new();
        let mut owners = watch_owners(file.path().to_owned(), &mut tasks).unwrap();
        write("{");
        let waited = tokio::time::timeout(POLL_INTERVAL * 3, owners.changed()).await;
        assert!(waited.is_err());
        assert_eq!(owners.borrow().topics["Orders"].name, "orders");
        write("{}");
        owners.changed().await.unwrap();
        assert!(owners.borrow().topics.is_empty());
    }
}
