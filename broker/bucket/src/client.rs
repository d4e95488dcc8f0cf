//! Building the client of a store from settings, credentials and certificates.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
    str::FromStr,
    sync::Arc,
    time::Duration,
};

use object_store::{
    Certificate, ClientOptions, ObjectStore, RetryConfig, aws::AmazonS3Builder,
    azure::MicrosoftAzureBuilder, gcp::GoogleCloudStorageBuilder, local::LocalFileSystem,
};
use rmq_archive::{StorageError, StorageFault};

use crate::{
    Location, Scheme,
    failure::{Failures, bad_settings},
};

/// The files that a folder of credentials may hold. Without a folder, the environment is read.
pub const CREDENTIAL_NAMES: [&str; 10] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "GOOGLE_SERVICE_ACCOUNT_KEY",
    "AZURE_STORAGE_ACCOUNT_NAME",
    "AZURE_STORAGE_ACCOUNT_KEY",
    "AZURE_STORAGE_SAS_TOKEN",
    "AZURE_CLIENT_ID",
    "AZURE_CLIENT_SECRET",
    "AZURE_TENANT_ID",
];
/// A request may take this long, which lets a full object through a link of 1 Mbit/s.
const REQUEST_MAX: Duration = Duration::from_mins(3);

/// How to reach a store. An empty text means that the setting is not given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BucketSettings {
    /// See [`Location`].
    pub url: String,
    /// The server of a compatible store. An Azure endpoint includes the account.
    pub endpoint: String,
    /// The region of an S3 bucket.
    pub region: String,
    /// The endpoint's host name includes the bucket, as Aliyun OSS requires.
    pub is_virtual_hosted: bool,
    /// Server-side encryption in S3: `AES256`, `aws:kms` or `aws:kms:dsse`.
    pub encryption: String,
    /// The KMS key for it.
    pub kms_key_id: String,
    /// PEM certificates to trust beside the public ones.
    pub ca_file: Option<PathBuf>,
    /// A folder with files of the [`CREDENTIAL_NAMES`], such as a mounted Secret.
    pub credentials_folder: Option<PathBuf>,
}

pub(crate) type Credentials = Vec<(&'static str, String)>;

pub(crate) fn credentials(folder: Option<&Path>) -> Result<Credentials, StorageError> {
    let mut found = Vec::new();
    for name in CREDENTIAL_NAMES {
        let value = match folder.map(|folder| folder.join(name)) {
            None => std::env::var(name).unwrap_or_default(),
            Some(file) => match std::fs::read_to_string(&file) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    return Err(bad_credentials(format!(
                        "cannot read {}: {error}",
                        file.display()
                    )));
                }
                value => value.unwrap_or_default(),
            },
        };
        // Editors and `echo` add these.
        let value = value.trim_start_matches('\u{feff}').trim();
        // The library panics on a header that holds anything else.
        if !name.starts_with("GOOGLE") && !value.chars().all(|c| c.is_ascii_graphic()) {
            let message = format!(
                "{name} holds spaces, line breaks or other special characters; store only the value"
            );
            return Err(bad_credentials(message));
        }
        if !value.is_empty() {
            found.push((name, value.to_owned()));
        }
    }
    Ok(found)
}

fn bad_credentials(message: String) -> StorageError {
    StorageError {
        fault: StorageFault::BadCredentials,
        message,
    }
}

pub(crate) fn connect(
    location: &Location,
    settings: &BucketSettings,
    credentials: &Credentials,
    failures: &Failures,
) -> Result<Arc<dyn ObjectStore>, StorageError> {
    check(location, settings, credentials)?;
    // The callers retry, and report meanwhile; the library's own three minutes would hide a failure.
    let retry = RetryConfig {
        max_retries: 2,
        retry_timeout: Duration::from_secs(10),
        ..RetryConfig::default()
    };
    // The library's three builders have the same methods, and no trait for them.
    macro_rules! build {
        ($builder:expr, $cloud:literal, $given:expr) => {
            keyed(credentials, $cloud, $given)
                .fold($builder, |it, (key, value)| it.with_config(key, value))
                .with_client_options(options(settings)?)
                .with_retry(retry)
                .build()
                .map(shared)
        };
    }
    let endpoint = settings.endpoint.trim_end_matches('/');
    let built = match location.scheme {
        Scheme::File => Ok(shared(
            LocalFileSystem::new()
                .with_fsync(true)
                .with_automatic_cleanup(true),
        )),
        Scheme::S3 => {
            let given = [
                ("aws_endpoint", endpoint),
                ("aws_region", &settings.region),
                ("aws_server_side_encryption", &settings.encryption),
                ("aws_sse_kms_key_id", &settings.kms_key_id),
            ];
            build!(s3(location, settings, endpoint), "AWS", &given)
        }
        Scheme::Gcs => {
            let builder = GoogleCloudStorageBuilder::from_env()
                .with_bucket_name(&location.bucket)
                .with_disable_bulk_delete(true);
            build!(builder, "GOOGLE", &[("google_base_url", endpoint)])
        }
        Scheme::Azure => {
            let builder = MicrosoftAzureBuilder::from_env().with_container_name(&location.bucket);
            build!(builder, "AZURE", &[("azure_endpoint", endpoint)])
        }
    };
    built.map_err(|error| {
        let detail = failures.detail(&error.to_string());
        bad_settings(format!(
            "cannot use {location}: check its settings and credentials ({detail})"
        ))
    })
}

fn s3(location: &Location, settings: &BucketSettings, endpoint: &str) -> AmazonS3Builder {
    AmazonS3Builder::from_env()
        .with_bucket_name(&location.bucket)
        .with_virtual_hosted_style_request(
            settings.is_virtual_hosted || endpoint.is_empty() && !location.bucket.contains('.'),
        )
        // Several compatible stores lack it, or want other checksums with it.
        .with_disable_bulk_delete(true)
        // TLS protects the transfer and our own checksums the content, so a hash would only cost CPU.
        .with_unsigned_payload(true)
}

fn shared(store: impl ObjectStore) -> Arc<dyn ObjectStore> {
    Arc::new(store)
}

/// The credentials of one cloud and the settings that are given, under the library's keys.
fn keyed<'a, K: FromStr>(
    credentials: &'a Credentials,
    cloud: &'a str,
    given: &'a [(&'a str, &'a str)],
) -> impl Iterator<Item = (K, &'a str)> {
    let own = credentials
        .iter()
        .filter(move |(name, _)| name.starts_with(cloud));
    let all = own
        .map(|(name, value)| (*name, value.as_str()))
        .chain(given.iter().copied());
    all.filter(|(_, value)| !value.is_empty())
        .filter_map(|(name, value)| Some((name.to_lowercase().parse().ok()?, value)))
}

/// Refuses what the library would ignore, or would answer by asking the cloud's metadata address.
fn check(
    location: &Location,
    settings: &BucketSettings,
    credentials: &Credentials,
) -> Result<(), StorageError> {
    let BucketSettings {
        endpoint,
        region,
        encryption,
        kms_key_id,
        ..
    } = settings;
    let is_for_s3 = settings.is_virtual_hosted
        || [region, encryption, kms_key_id]
            .iter()
            .any(|it| !it.is_empty());
    let is_plain = |text: &String| {
        text.chars()
            .all(|c| c.is_ascii_graphic() && !"@?#\"<>\\^`{|}".contains(c))
    };
    let is_url =
        reqwest::Url::parse(endpoint).is_ok_and(|url| matches!(url.scheme(), "http" | "https"));
    let wrong = if is_for_s3 && location.scheme != Scheme::S3 {
        "a region, virtual hosts and server-side encryption can be set only for an s3:// URL; other stores take them from the bucket"
    } else if !endpoint.is_empty() && location.scheme == Scheme::File {
        "a file:// URL takes no endpoint"
    } else if !(endpoint.is_empty() || is_url && is_plain(endpoint)) {
        "the archive's endpoint must be like https://HOST:PORT, without credentials or a query"
    } else if !region
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    {
        "the archive's region may hold only letters, digits, '-' and '_'"
    } else if !matches!(
        encryption.as_str(),
        "" | "AES256" | "aws:kms" | "aws:kms:dsse"
    ) {
        "server-side encryption must be AES256, aws:kms or aws:kms:dsse"
    } else if !(kms_key_id.is_empty() || encryption.starts_with("aws:kms") && is_plain(kms_key_id))
    {
        "a KMS key must be a key's id or ARN, and needs the encryption aws:kms or aws:kms:dsse"
    } else {
        ""
    };
    if !wrong.is_empty() {
        return Err(bad_settings(wrong.to_owned()));
    }
    let needed: &[&str] = match location.scheme {
        Scheme::S3 => &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
        Scheme::Gcs => &["GOOGLE_SERVICE_ACCOUNT_KEY"],
        Scheme::Azure => &["AZURE_STORAGE_ACCOUNT_NAME"],
        Scheme::File => &[],
    };
    let lacking = needed
        .iter()
        .find(|name| !credentials.iter().any(|(it, _)| it == *name));
    match (lacking, &settings.credentials_folder) {
        (Some(name), Some(folder)) => Err(bad_credentials(format!(
            "the credentials for {location} lack {name}: add that key to the Secret, or that file to {}",
            folder.display()
        ))),
        _ => Ok(()),
    }
}

fn options(settings: &BucketSettings) -> Result<ClientOptions, StorageError> {
    // An error only says that the process has a provider already.
    let _ = rustls::crypto::ring::default_provider().install_default();
    // The image has no certificates of its own.
    let public = webpki_root_certs::TLS_SERVER_ROOT_CERTS.iter();
    let mut roots: Vec<_> = public
        .filter_map(|it| Certificate::from_der(it).ok())
        .collect();
    if let Some(file) = &settings.ca_file {
        let wrong = |cause: String| {
            bad_settings(format!("cannot use the CA in {}: {cause}", file.display()))
        };
        let text = std::fs::read(file).map_err(|error| wrong(error.to_string()))?;
        let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&text);
        let own = Certificate::from_pem_bundle(text)
            .ok()
            .filter(|it| !it.is_empty());
        roots.extend(own.ok_or_else(|| wrong("it must hold PEM certificates".to_owned()))?);
    }
    let options = ClientOptions::new()
        .with_allow_http(settings.endpoint.starts_with("http://"))
        .with_timeout(REQUEST_MAX);
    Ok(roots
        .into_iter()
        .fold(options, ClientOptions::with_root_certificate))
}
