//! A bucket in a real store on loopback, and the ways to name it to the product.
//!
//! **Invariant:** every command from [`Bucket::command`] has static keys and no endpoint but one on loopback. Without
//! either, a cloud's client would call the cloud or its metadata address.

mod proxy;
mod servers;

use crate::cluster::program;
use crate::ports;
use crate::process::Process;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

pub use proxy::{Fault, FaultProxy};
pub(crate) use servers::{MINIO_VARIABLES, minio_binary};

/// The name of the bucket or container.
pub const NAME: &str = "backups";
/// In the form that Garage demands, which MinIO takes too.
pub const ACCESS_KEY: &str = "GK0123456789abcdef01234567";
/// Hexadecimal for Garage, and so also Base64 for Azurite.
pub const SECRET_KEY: &str = "5ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2";
const ACCOUNT: &str = "tests";
const CREDENTIALS: [(&str, &str); 4] = [
    ("AWS_ACCESS_KEY_ID", ACCESS_KEY),
    ("AWS_SECRET_ACCESS_KEY", SECRET_KEY),
    ("AZURE_STORAGE_ACCOUNT_NAME", ACCOUNT),
    ("AZURE_STORAGE_ACCOUNT_KEY", SECRET_KEY),
];

/// What holds the objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Store {
    /// A `file://` URL.
    Folder,
    /// MinIO behind a [`FaultProxy`].
    Minio,
    /// MinIO with a certificate of a private CA.
    MinioWithTls,
    /// Garage behind a [`FaultProxy`]. It ignores conditions on writes.
    Garage,
    /// The emulator of Azure Blob Storage.
    Azurite,
}

/// An empty bucket. Its server is killed when this is dropped.
#[derive(Debug)]
pub struct Bucket {
    pub(crate) url: String,
    /// Empty for a folder.
    pub endpoint: String,
    /// The server's own address, without the proxy.
    pub direct: String,
    ca_file: Option<PathBuf>,
    folder: PathBuf,
    /// An endpoint at which nothing listens, for a client that was given none.
    nowhere: String,
    proxy: Option<FaultProxy>,
    _server: Option<Process>,
}

impl Bucket {
    /// Starts the store with its files in `folder`.
    pub(crate) fn start(store: Store, folder: &Path) -> anyhow::Result<Self> {
        std::fs::create_dir_all(folder.join("data").join(NAME))?;
        write_credentials(&folder.join("credentials"))?;
        let direct = format!("127.0.0.1:{}", ports::free()?);
        let has_tls = store == Store::MinioWithTls;
        let ca_file = has_tls.then(|| servers::certify(folder)).transpose()?;
        let server = match store {
            Store::Folder => None,
            Store::Minio | Store::MinioWithTls => Some(servers::minio(folder, &direct)?),
            Store::Garage => Some(servers::garage(folder, &direct)?),
            Store::Azurite => Some(servers::azurite(folder, &direct)?),
        };
        let has_proxy = matches!(store, Store::Minio | Store::Garage);
        let proxy = has_proxy.then(|| FaultProxy::start(&direct)).transpose()?;
        let front = proxy.as_ref().map_or(direct.as_str(), FaultProxy::address);
        let s3 = format!("s3://{NAME}/mq");
        let (url, endpoint) = match store {
            Store::Folder => (
                format!("file://{}/data/{NAME}/mq", folder.display()),
                String::new(),
            ),
            Store::Minio | Store::Garage => (s3, format!("http://{front}")),
            Store::MinioWithTls => (s3, format!("https://{front}")),
            Store::Azurite => (
                format!("az://{NAME}/mq"),
                format!("http://{front}/{ACCOUNT}"),
            ),
        };
        Ok(Self {
            url,
            endpoint,
            direct,
            ca_file,
            folder: folder.to_owned(),
            nowhere: format!("http://127.0.0.1:{}", ports::free()?),
            proxy,
            _server: server,
        })
    }

    pub fn proxy(&self) -> anyhow::Result<&FaultProxy> {
        let proxy = self.proxy.as_ref();
        proxy.ok_or_else(|| anyhow::anyhow!("this store has no fault proxy"))
    }

    /// A program with the bucket's credentials in its environment, and none of the developer's.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy().to_uppercase();
            let is_foreign = ["AWS_", "AZURE_", "GOOGLE_", "NAMESRV_"]
                .iter()
                .any(|start| text.starts_with(start));
            if is_foreign || text.ends_with("_PROXY") {
                command.env_remove(name);
            }
        }
        command.envs(CREDENTIALS);
        command.env("AWS_ENDPOINT", &self.nowhere);
        command.env("AZURE_STORAGE_ENDPOINT", &self.nowhere);
        command
    }

    /// `rocketmq archive` for this bucket, through `endpoint`; the verb is still to be added.
    pub fn archive_command(&self, endpoint: &str) -> anyhow::Result<Command> {
        let mut command = self.command(program()?);
        command.args(["archive", "--url", &self.url]);
        if !endpoint.is_empty() {
            command.args(["--endpoint", endpoint]);
        }
        if let Some(file) = &self.ca_file {
            command.arg("--ca-file").arg(file);
        }
        Ok(command)
    }

    /// The broker keys that begin with `archive` or with `restore`.
    pub(crate) fn keys(&self, prefix: &str) -> Vec<(String, String)> {
        let mut keys = vec![("Url", self.url.clone())];
        if !self.endpoint.is_empty() {
            let credentials = self.folder.join("credentials").display().to_string();
            keys.push(("Endpoint", self.endpoint.clone()));
            keys.push(("CredentialsDir", credentials));
        }
        let ca_file = self.ca_file.iter();
        keys.extend(ca_file.map(|file| ("CaFile", file.display().to_string())));
        let named = |(name, value)| (format!("{prefix}{name}"), value);
        keys.into_iter().map(named).collect()
    }

    /// The fields of `spec.archive` and `spec.restoreFrom` that name it, without the braces.
    pub(crate) fn fields(&self) -> String {
        let Self { url, endpoint, .. } = self;
        if endpoint.is_empty() {
            format!("url: '{url}'")
        } else {
            format!("url: '{url}', endpoint: '{endpoint}'")
        }
    }

    /// The folder of the bucket. In it a key is a file; under MinIO, a folder.
    pub fn files(&self) -> PathBuf {
        self.folder.join("data").join(NAME)
    }

    /// The keys that MinIO holds, in order, each with the size of its files.
    pub fn objects(&self) -> anyhow::Result<Vec<(String, u64)>> {
        let (mut objects, mut folders) = (Vec::new(), vec![self.files()]);
        while let Some(folder) = folders.pop() {
            if folder.join("xl.meta").exists() {
                let key = folder.strip_prefix(self.files())?.display().to_string();
                objects.push((key, size_of_files(&folder)));
            } else if let Ok(entries) = folder.read_dir() {
                folders.extend(entries.flatten().map(|it| it.path()));
            }
        }
        objects.sort();
        Ok(objects)
    }
}

fn size_of_files(path: &Path) -> u64 {
    match path.read_dir() {
        Ok(entries) => entries.flatten().map(|it| size_of_files(&it.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

/// Fills a folder as a mounted Secret would.
pub(crate) fn write_credentials(folder: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(folder)?;
    let mut files = CREDENTIALS.iter();
    files.try_for_each(|(name, value)| std::fs::write(folder.join(name), value))
}
