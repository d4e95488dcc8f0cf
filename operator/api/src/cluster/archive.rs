//! The archive in object storage, and a restore from one.
//!
//! **Invariant:** a manifest names Secrets and never holds a credential.

use crate::duration::{DurationText, LongDurationText};
use crate::{defaults, rules};
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// Continuous copy of the brokers' logs in object storage.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[x_kube(
    validation = Rule::new(
        "duration(self.interval) >= duration('100ms') && duration(self.interval) <= duration('1h')"
    ).message(rules::ARCHIVE_INTERVAL),
    validation = Rule::new(URL_RULE).message(rules::ARCHIVE_URL)
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ArchiveSpec {
    /// Where to write: `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX`, `az://CONTAINER/PREFIX` or
    /// `file:///FOLDER`. Several clusters may share it.
    #[schemars(length(min = 1, max = 1024))]
    pub url: String,
    /// Server of an S3-compatible or other private store, such as `https://minio:9000`.
    #[schemars(length(min = 1, max = 1024))]
    pub endpoint: Option<String>,
    /// Region of an S3 bucket.
    #[schemars(length(min = 1, max = 64))]
    pub region: Option<String>,
    /// Whether the host name in `endpoint` includes the bucket, as Aliyun OSS requires.
    #[serde(default)]
    pub virtual_hosted: bool,
    /// Certificates that are trusted for `endpoint`, beside the public ones.
    pub ca_bundle: Option<CaBundleRef>,
    /// Secret with the credentials: `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`,
    /// `GOOGLE_SERVICE_ACCOUNT_KEY`, or `AZURE_STORAGE_ACCOUNT_NAME` and
    /// `AZURE_STORAGE_ACCOUNT_KEY`. If omitted, brokers use the workload identity of
    /// `brokers.podTemplate.serviceAccountName`.
    #[schemars(length(min = 1, max = 253))]
    pub credentials_secret: Option<String>,
    /// Server-side encryption in S3: `AES256`, `aws:kms` or `aws:kms:dsse`. If omitted, the
    /// bucket's default applies.
    #[schemars(regex(pattern = r"^(AES256|aws:kms|aws:kms:dsse)$"))]
    pub encryption: Option<String>,
    /// ID or ARN of the KMS key for `encryption`.
    #[schemars(length(min = 1, max = 2048))]
    pub kms_key_id: Option<String>,
    /// Time between uploads, which is the most that a disaster loses while the bucket responds. A
    /// change restarts no pod.
    #[serde(default = "defaults::archive_interval")]
    pub interval: DurationText,
    /// How far back a restore can go, such as `36h` or `7d`. A change restarts no pod.
    #[serde(default = "defaults::recovery_window")]
    pub recovery_window: LongDurationText,
    /// How long topics without a `retention` of their own keep their messages, such as `90d`. If
    /// omitted, as long as the log (`fileReservedTime`). A change restarts no pod; shortening it
    /// waits for `kubectl rmq confirm`.
    pub retention: Option<LongDurationText>,
}

/// The archive from which a new cluster gets its data.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[x_kube(
    validation = Rule::new("!(self.standby && has(self.time))").message(rules::STANDBY_HAS_NO_TIME),
    validation = Rule::new(URL_RULE).message(rules::ARCHIVE_URL)
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RestoreFromSpec {
    /// The source's `archive.url`. It is only read.
    #[schemars(length(min = 1, max = 1024))]
    pub url: String,
    /// Server of an S3-compatible or other private store, such as `https://minio:9000`.
    #[schemars(length(min = 1, max = 1024))]
    pub endpoint: Option<String>,
    /// Region of an S3 bucket.
    #[schemars(length(min = 1, max = 64))]
    pub region: Option<String>,
    /// Whether the host name in `endpoint` includes the bucket, as Aliyun OSS requires.
    #[serde(default)]
    pub virtual_hosted: bool,
    /// Certificates that are trusted for `endpoint`, beside the public ones.
    pub ca_bundle: Option<CaBundleRef>,
    /// Secret with the credentials, as in `archive`. If omitted, brokers use their workload
    /// identity.
    #[schemars(length(min = 1, max = 253))]
    pub credentials_secret: Option<String>,
    /// Cluster name of the source. A restore keeps that name, so it must equal `clusterName`, or
    /// `metadata.name` without one.
    #[schemars(length(min = 1, max = 127))]
    pub cluster: Option<String>,
    /// The source's `status.archive.incarnation`; `rocketmq archive list` shows them. Needed only if
    /// the choice among several is not evident.
    #[schemars(length(min = 1, max = 200))]
    pub incarnation: Option<String>,
    /// Moment to restore, such as `2030-01-31T09:00:00Z`. If omitted, the latest is restored.
    #[schemars(length(max = 64), extend("format" = "date-time"))]
    pub time: Option<String>,
    /// Whether the cluster keeps following the archive, and serves no clients, until a `Promote`
    /// operation.
    #[serde(default)]
    pub standby: bool,
    /// Confirms that the restore may go on past gaps and damaged objects, whose messages are then
    /// missing.
    #[serde(default)]
    pub accept_gaps: bool,
}

/// Keeps credentials out of stored objects; `validate` has the details.
const URL_RULE: &str = "self.url.matches('^((s3|gs|az)://[A-Za-z0-9._-]+(/[^?#]*)?|file:///.+)$')";

/// PEM certificates in a Secret or a ConfigMap of the cluster's namespace.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[x_kube(validation = Rule::new("has(self.secret) != has(self.configMap)")
    .message(rules::ONE_CA_SOURCE))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CaBundleRef {
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub secret: Option<String>,
    /// Name of the ConfigMap.
    #[schemars(length(min = 1, max = 253))]
    pub config_map: Option<String>,
    /// Key that holds the certificates.
    #[serde(default = "defaults::ca_bundle_key")]
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[A-Za-z0-9._-]+$"))]
    pub key: String,
}

/// How a store is reached: the fields that [`ArchiveSpec`] and [`RestoreFromSpec`] share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BucketRef<'a> {
    /// The section of the spec: `archive` or `restoreFrom`.
    pub section: &'static str,
    /// `url`.
    pub url: &'a str,
    /// `endpoint`.
    pub endpoint: Option<&'a str>,
    /// `region`.
    pub region: Option<&'a str>,
    /// `virtualHosted`.
    pub virtual_hosted: bool,
    /// `caBundle`.
    pub ca_bundle: Option<&'a CaBundleRef>,
    /// `credentialsSecret`.
    pub credentials_secret: Option<&'a str>,
}

impl<'a> BucketRef<'a> {
    /// The folder of a `file://` URL.
    #[must_use]
    pub fn folder(&self) -> Option<&'a str> {
        self.url.strip_prefix("file://")
    }
}

impl ArchiveSpec {
    /// An archive at `url`, with the defaults.
    #[must_use]
    pub fn at(url: &str) -> Self {
        Self {
            url: url.to_owned(),
            endpoint: None,
            region: None,
            virtual_hosted: false,
            ca_bundle: None,
            credentials_secret: None,
            encryption: None,
            kms_key_id: None,
            interval: defaults::archive_interval(),
            recovery_window: defaults::recovery_window(),
            retention: None,
        }
    }

    /// How its store is reached.
    #[must_use]
    pub fn bucket(&self) -> BucketRef<'_> {
        BucketRef {
            section: "archive",
            url: &self.url,
            endpoint: self.endpoint.as_deref(),
            region: self.region.as_deref(),
            virtual_hosted: self.virtual_hosted,
            ca_bundle: self.ca_bundle.as_ref(),
            credentials_secret: self.credentials_secret.as_deref(),
        }
    }
}

impl RestoreFromSpec {
    /// How its store is reached.
    #[must_use]
    pub fn bucket(&self) -> BucketRef<'_> {
        BucketRef {
            section: "restoreFrom",
            url: &self.url,
            endpoint: self.endpoint.as_deref(),
            region: self.region.as_deref(),
            virtual_hosted: self.virtual_hosted,
            ca_bundle: self.ca_bundle.as_ref(),
            credentials_secret: self.credentials_secret.as_deref(),
        }
    }
}
