//! Building the client of a store from settings, credentials and certificates.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
    str::FromStr,
    sync::Arc,
    time::Duration,
};

use object_store::{
    ObjectStore, RetryConfig,
    aws::{AmazonS3Builder, AmazonS3ConfigKey},
    azure::MicrosoftAzureBuilder,
    gcp::GoogleCloudStorageBuilder,
    list::PaginatedListStore,
    local::LocalFileSystem,
};
use reqwest::{Certificate, Url};
use rmq_archive::{StorageError, StorageFault};

use crate::{
    Location, Scheme,
    environment::{self, Environment},
    failure::{Failures, bad_settings},
    transport::Connector,
};

/// The files that a folder of credentials may hold. Without a folder, the environment is read.
pub const CREDENTIAL_NAMES: [&str; 11] = [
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
    "AZURE_AUTHORITY_HOST",
];
const AMAZON: [&str; 2] = [".amazonaws.com", ".amazonaws.com.cn"];
/// Other providers whose own host names are no custom domains.
const PROVIDERS: [&str; 3] = [
    ".aliyuncs.com",
    ".myqcloud.com",
    ".r2.cloudflarestorage.com",
];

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

/// The library's client of one store.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) objects: Arc<dyn ObjectStore>,
    /// `None` for a folder.
    pub(crate) pages: Option<Arc<dyn PaginatedListStore>>,
}

/// `needs_checksum` says that the store has refused a write without one.
pub(crate) fn connect(
    location: &Location,
    settings: &BucketSettings,
    credentials: &Credentials,
    needs_checksum: bool,
) -> Result<Client, StorageError> {
    let environment: Environment<'_> = &environment::of_process;
    let settings = &environment::complete(settings, location.scheme, environment);
    let values = environment::with_credentials(credentials, location.scheme, environment);
    check(location, settings)?;
    if let Some(folder) = &settings.credentials_folder {
        check_credentials(location, folder, &values)?;
    }
    // The callers retry, and report meanwhile; the library's own three minutes would hide a failure.
    let retry = RetryConfig {
        max_retries: 2,
        retry_timeout: Duration::from_secs(10),
        ..RetryConfig::default()
    };
    // The library's three builders have the same methods, and no trait for them.
    macro_rules! build {
        ($builder:expr, $given:expr) => {
            keyed(&values, $given)
                .fold($builder, |it, (key, value)| it.with_config(key, value))
                .with_client_options(object_store::ClientOptions::new())
                .with_http_connector(connector(settings)?)
                .with_retry(retry)
                .build()
                .map(shared)
        };
    }
    let endpoint = settings.endpoint.trim_end_matches('/');
    let built = match location.scheme {
        Scheme::File => {
            let folder = LocalFileSystem::new().with_fsync(true);
            Ok(Client {
                objects: Arc::new(folder.with_automatic_cleanup(true)),
                pages: None,
            })
        }
        Scheme::S3 => {
            let chosen = environment("AWS_CHECKSUM_ALGORITHM");
            let checksum = checksum(chosen.as_deref(), needs_checksum || is_amazon(endpoint));
            let given = [
                ("aws_checksum_algorithm", checksum),
                ("aws_endpoint", endpoint),
                ("aws_region", &settings.region),
                ("aws_server_side_encryption", &settings.encryption),
                ("aws_sse_kms_key_id", &settings.kms_key_id),
            ];
            build!(s3(location, settings, endpoint), &given)
        }
        Scheme::Gcs => {
            let builder = GoogleCloudStorageBuilder::new()
                .with_bucket_name(&location.bucket)
                .with_disable_bulk_delete(true);
            build!(builder, &[("google_base_url", endpoint)])
        }
        Scheme::Azure => {
            let builder = MicrosoftAzureBuilder::new().with_container_name(&location.bucket);
            build!(builder, &[("azure_endpoint", endpoint)])
        }
    };
    built.map_err(|error| {
        let detail = Failures::new(location, credentials).detail(&error.to_string());
        bad_settings(format!(
            "cannot use {location}: check its settings and credentials ({detail})"
        ))
    })
}

/// Object Lock needs a checksum, and some compatible stores refuse one.
fn checksum(chosen: Option<&str>, may_need_one: bool) -> &str {
    match chosen {
        None if may_need_one => "sha256",
        None | Some("none") => "",
        Some(algorithm) => algorithm,
    }
}

fn s3(location: &Location, settings: &BucketSettings, endpoint: &str) -> AmazonS3Builder {
    let (mut builder, region) = (AmazonS3Builder::new(), &settings.region);
    let is_virtual_hosted =
        settings.is_virtual_hosted || endpoint.is_empty() && !location.bucket.contains('.');
    // The library knows only the global domain. An endpoint that is given replaces these.
    if region.starts_with("cn-") && is_amazon(endpoint) {
        let url = |service: &str| format!("https://{service}.{region}.amazonaws.com.cn");
        let own = format!("{}.s3", location.bucket);
        builder = builder
            .with_endpoint(url(if is_virtual_hosted { &own } else { "s3" }))
            .with_config(AmazonS3ConfigKey::StsEndpoint, url("sts"));
    }
    builder
        .with_bucket_name(&location.bucket)
        .with_virtual_hosted_style_request(is_virtual_hosted)
        // Several compatible stores lack it, or want other checksums with it.
        .with_disable_bulk_delete(true)
        // TLS protects the transfer and our own checksums the content, so a hash would only cost CPU.
        .with_unsigned_payload(true)
}

fn is_amazon(endpoint: &str) -> bool {
    endpoint.is_empty() || AMAZON.iter().any(|it| endpoint.ends_with(it))
}

fn shared(store: impl ObjectStore + PaginatedListStore) -> Client {
    let store = Arc::new(store);
    Client {
        objects: store.clone(),
        pages: Some(store),
    }
}

/// The values and then the settings that are given, under the keys that one cloud's builder knows.
fn keyed<'a, K: FromStr>(
    values: &'a Credentials,
    given: &'a [(&'a str, &'a str)],
) -> impl Iterator<Item = (K, &'a str)> {
    let values = values.iter().map(|(name, value)| (*name, value.as_str()));
    let all = values.chain(given.iter().copied());
    all.filter(|(_, value)| !value.is_empty())
        .filter_map(|(name, value)| Some((name.to_lowercase().parse().ok()?, value)))
}

/// Refuses what the library would ignore, or would send to another bucket.
fn check(location: &Location, settings: &BucketSettings) -> Result<(), StorageError> {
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
    let url = Url::parse(endpoint)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https"));
    let wrong = if is_for_s3 && location.scheme != Scheme::S3 {
        "a region, virtual hosts and server-side encryption can be set only for an s3:// URL; other stores take them from the bucket"
    } else if !endpoint.is_empty() && location.scheme == Scheme::File {
        "a file:// URL takes no endpoint"
    } else if !(endpoint.is_empty() || url.is_some() && is_plain(endpoint)) {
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
    } else if let Some(url) = url.filter(|_| location.scheme == Scheme::S3) {
        misplaced_bucket(&url, &location.bucket, settings.is_virtual_hosted)
    } else {
        ""
    };
    if !wrong.is_empty() {
        return Err(bad_settings(wrong.to_owned()));
    }
    Ok(())
}

/// Empty unless the endpoint alone shows the mistake. The round trip finds the other cases.
fn misplaced_bucket(endpoint: &Url, bucket: &str, is_virtual_hosted: bool) -> &'static str {
    let host = endpoint.host_str().unwrap_or_default();
    let is_provider = AMAZON.iter().chain(&PROVIDERS).any(|it| host.ends_with(it));
    let is_in_path = endpoint.path().trim_end_matches('/').rsplit('/').next() == Some(bucket);
    if is_in_path && !is_virtual_hosted {
        "remove the bucket from the endpoint's path: the archive's URL names it"
    } else if is_virtual_hosted && is_provider && !is_in_path && !host.starts_with(bucket) {
        "with virtualHosted, the endpoint must begin with the bucket, as in https://BUCKET.HOST"
    } else {
        ""
    }
}

/// Refuses a folder with which the library would ask for the identity of the host.
fn check_credentials(
    location: &Location,
    folder: &Path,
    values: &Credentials,
) -> Result<(), StorageError> {
    let has = |name: &str| values.iter().any(|(it, _)| *it == name);
    let files = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let mut names = files.map(|it| it.file_name().to_string_lossy().into_owned());
    let misspelt = names.find(|it| {
        it.to_uppercase().starts_with("AZURE") && !CREDENTIAL_NAMES.contains(&it.as_str())
    });
    let account = "AZURE_STORAGE_ACCOUNT_NAME";
    let needed: &[&str] = match location.scheme {
        Scheme::S3 => &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
        Scheme::Gcs => &["GOOGLE_SERVICE_ACCOUNT_KEY"],
        Scheme::Azure if has("AZURE_STORAGE_ACCOUNT_KEY") || has("AZURE_STORAGE_SAS_TOKEN") => {
            &[account]
        }
        Scheme::Azure
            if has("AZURE_CLIENT_SECRET")
                || has("AZURE_FEDERATED_TOKEN_FILE") && misspelt.is_none() =>
        {
            &[account, "AZURE_CLIENT_ID", "AZURE_TENANT_ID"]
        }
        Scheme::Azure => &[
            account,
            "AZURE_STORAGE_ACCOUNT_KEY, AZURE_STORAGE_SAS_TOKEN or AZURE_CLIENT_SECRET",
        ],
        Scheme::File => &[],
    };
    let Some(name) = needed.iter().find(|name| !has(name)) else {
        return Ok(());
    };
    let hint = misspelt.map(|it| format!("; {it} is not a known name"));
    Err(bad_credentials(format!(
        "the credentials for {location} lack {name}: add that key to the Secret, or that file to {}{}",
        folder.display(),
        hint.unwrap_or_default()
    )))
}

fn connector(settings: &BucketSettings) -> Result<Connector, StorageError> {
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
    let allows_http = settings.endpoint.starts_with("http://");
    Ok(Connector { roots, allows_http })
}

/// These only compare texts, and build no client.
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_region_in_china_has_its_own_domain_for_objects_and_for_tokens() {
        let settings = BucketSettings {
            region: "cn-north-1".into(),
            ..BucketSettings::default()
        };
        let builder = s3(&Location::parse("s3://b").unwrap(), &settings, "");
        for (key, service) in [
            (AmazonS3ConfigKey::Endpoint, "b.s3"),
            (AmazonS3ConfigKey::StsEndpoint, "sts"),
        ] {
            let url = format!("https://{service}.cn-north-1.amazonaws.com.cn");
            assert_eq!(builder.get_config_value(&key), Some(url));
        }
    }

    #[test]
    fn a_virtual_host_of_a_provider_must_name_the_bucket_and_a_custom_domain_need_not() {
        let judge = |url| misplaced_bucket(&Url::parse(url).unwrap(), "backups", true);
        assert!(judge("https://oss-cn-hangzhou.aliyuncs.com").contains("BUCKET.HOST"));
        assert_eq!(judge("https://backups.oss-cn-hangzhou.aliyuncs.com"), "");
        assert_eq!(judge("https://archive.example"), "");
    }
}
