//! Telling the failures of a store apart, and wording them.
//!
//! `object_store` gives the store's error code only as text, and the same status for several causes.

use std::error::Error as _;

use object_store::Error;
use rmq_archive::{StorageError, StorageFault};

use crate::{Location, Scheme, client::Credentials};

/// The longest part of a store's own words in an error.
const DETAIL_CHARS_MAX: usize = 400;
/// Error codes of the three clouds, and words of the library and of the file system. The first match counts.
const SIGNS: &[(StorageFault, &[&str])] = &[
    (
        StorageFault::BucketMissing,
        &["NoSuchBucket", "ContainerNotFound"],
    ),
    (
        StorageFault::BadCredentials,
        &[
            "InvalidAccessKeyId",
            "SignatureDoesNotMatch",
            "Invalid signature",
            "No such key: GK",
            "ExpiredToken",
            "InvalidToken",
            "InvalidIdentityToken",
            "AuthenticationFailed",
            "invalid_grant",
            "401 Unauthorized",
            "code: 401",
            "/latest/api/token",
            "token request",
        ],
    ),
    (
        StorageFault::AccessDenied,
        &[
            "403 Forbidden",
            "code: 403",
            "AccessDenied",
            "Permission denied",
            "Read-only file system",
        ],
    ),
    (
        StorageFault::Refused,
        &["507 Insufficient", "No space left"],
    ),
    (
        StorageFault::Unreachable,
        &["code: 408", "code: 429", "code: 5"],
    ),
    (StorageFault::Refused, &["code: ", "redirect"]),
];
/// The library's words for a whole object in response to a range.
const WHOLE_OBJECT: &str = "non-partial response";
/// S3's words for a write without a checksum to a locked bucket.
pub(crate) const LOCKED: &str = "with Object Lock";
/// Causes whose status suggests another remedy. They outrank the [`SIGNS`].
const CAUSES: &[(&str, StorageFault, &str)] = {
    use StorageFault::{AccessDenied, BadSettings, Refused};
    const CLOCK: &str = "this host's clock differs too much from the store's; correct it";
    const FROZEN: &str = "the object is in a storage class that cannot be read at once; restore it, and remove the lifecycle rule that moved it";
    const KMS: &str = "the KMS key cannot be used; enable it, and allow these credentials kms:GenerateDataKey and kms:Decrypt on it";
    const HOST: &str = "the store needs the bucket in the host name; set virtualHosted, and an endpoint like https://BUCKET.HOST";
    const PUBLIC: &str = "the public endpoint is closed to this account; use the internal endpoint or a custom domain";
    const UNIFORM: &str =
        "this identity needs uniform bucket-level access; turn that on for the bucket";
    const CA: &str = "the store's own certificate is marked as a CA; issue it again with basicConstraints=critical,CA:FALSE";
    const RANGES: &str = "the store ignores ranges, which consumers of retained messages need; check any proxy in front of it";
    const CHECKSUM: &str = "Object Lock needs a checksum; set AWS_CHECKSUM_ALGORITHM=sha256";
    &[
        ("RequestTimeTooSkewed", Refused, CLOCK),
        ("Request date header too old", Refused, CLOCK),
        ("InvalidObjectState", Refused, FROZEN),
        ("BlobArchived", Refused, FROZEN),
        ("perform: kms:", AccessDenied, KMS),
        ("KMS.DisabledException", Refused, KMS),
        ("PathStyleDomainForbidden", BadSettings, HOST),
        ("SecondLevelDomainForbidden", BadSettings, HOST),
        ("PublicEndpointForbidden", BadSettings, PUBLIC),
        ("Uniform Bucket Level Access", AccessDenied, UNIFORM),
        ("CaUsedAsEndEntity", BadSettings, CA),
        (WHOLE_OBJECT, Refused, RANGES),
        (LOCKED, Refused, CHECKSUM),
    ]
};

/// Words the failures of one store.
pub(crate) struct Failures {
    location: Location,
    secrets: Vec<String>,
}

impl Failures {
    pub(crate) fn new(location: &Location, credentials: &Credentials) -> Self {
        let secrets = credentials.iter().map(|(_, value)| value.clone());
        // A shorter value protects nothing, and hiding it would garble the words around it.
        Self {
            location: location.clone(),
            secrets: secrets.filter(|it| it.len() > 3).collect(),
        }
    }

    pub(crate) fn of(&self, action: &str, error: &Error) -> StorageError {
        let text = whole_text(error);
        let is_local = self.location.scheme == Scheme::File;
        let sign = SIGNS
            .iter()
            .find(|(_, words)| words.iter().any(|it| text.contains(it)));
        let otherwise = if is_local {
            StorageFault::Refused
        } else {
            StorageFault::Unreachable
        };
        let fault = sign.map_or(otherwise, |(fault, _)| *fault);
        let remedy = match fault {
            _ if is_local => "check the folder's permissions and free space",
            StorageFault::BadCredentials => {
                "the credentials are wrong or missing; check them, or the workload identity"
            }
            StorageFault::BucketMissing => {
                "the bucket does not exist; create it, or correct the URL"
            }
            StorageFault::AccessDenied => {
                "access is denied; allow these credentials to list, read, write and delete there"
            }
            StorageFault::Unreachable => {
                "the store does not respond; check the endpoint, its CA and the network"
            }
            _ => "the store refuses the request; check the region, the encryption and the quota",
        };
        let cause = CAUSES.iter().find(|(words, ..)| text.contains(words));
        let (fault, remedy) = cause.map_or((fault, remedy), |it| (it.1, it.2));
        let message = format!(
            "cannot {action} {}: {remedy} ({})",
            self.location,
            self.detail(&text)
        );
        StorageError { fault, message }
    }

    /// The cause, without the request or the rest of the response: both can hold a key or a signature.
    pub(crate) fn detail(&self, text: &str) -> String {
        let between = |open: &str, close: &str| Some(text.split_once(open)?.1.split_once(close)?.0);
        let cause = text.split_once(" - ").map_or(text, |(_, cause)| cause);
        // Azure's further lines differ with each request.
        let message = between("<Message>", "</Message>").and_then(|it| it.lines().next());
        let cause = match (between("<Code>", "</Code>"), message) {
            (Some(code), Some(message)) => format!("{code}: {message}"),
            (code, _) => code.unwrap_or(cause).to_owned(),
        };
        let words = cause
            .split_whitespace()
            .filter(|word| !word.contains(['?', '&']));
        let mut detail = words.collect::<Vec<_>>().join(" ");
        for secret in &self.secrets {
            detail = detail.replace(secret, "***");
        }
        detail
            .chars()
            .filter(|it| !it.is_control())
            .take(DETAIL_CHARS_MAX)
            .collect()
    }
}

/// A missing bucket has the same status as a missing object.
pub(crate) fn is_missing_object(error: &Error) -> bool {
    let text = error.to_string();
    matches!(error, Error::NotFound { .. }) && !SIGNS[0].1.iter().any(|it| text.contains(it))
}

pub(crate) fn bad_settings(message: String) -> StorageError {
    StorageError {
        fault: StorageFault::BadSettings,
        message,
    }
}

/// With the root cause, such as an unknown CA, which the outer errors leave out.
fn whole_text(error: &Error) -> String {
    let text = error.to_string();
    let root = std::iter::successors(error.source(), |it| (*it).source()).last();
    match root.map(ToString::to_string) {
        Some(root) if !text.contains(&root) => format!("{text}: {root}"),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure(text: &str) -> StorageError {
        let location = Location::parse("s3://backups/mq").unwrap();
        let failures = Failures::new(
            &location,
            &vec![("AWS_SECRET_ACCESS_KEY", "hunter2".to_owned())],
        );
        failures.of(
            "write to",
            &Error::Generic {
                store: "S3",
                source: text.into(),
            },
        )
    }

    #[test]
    fn each_cause_has_its_own_reason() {
        for (text, fault) in [
            (
                "status code: 404 Not Found: <Code>NoSuchBucket</Code>",
                StorageFault::BucketMissing,
            ),
            (
                "status code: 403 Forbidden: <Code>SignatureDoesNotMatch</Code>",
                StorageFault::BadCredentials,
            ),
            (
                "status code: 403 Forbidden: <Code>AccessDenied</Code>",
                StorageFault::AccessDenied,
            ),
            (
                "status code: 503 Service Unavailable: <Code>SlowDown</Code>",
                StorageFault::Unreachable,
            ),
            (
                "status code: 400 Bad Request: <Code>QuotaExceeded</Code>",
                StorageFault::Refused,
            ),
            (
                "invalid peer certificate: Other(OtherError(CaUsedAsEndEntity))",
                StorageFault::BadSettings,
            ),
            (
                "HTTP error: error sending request",
                StorageFault::Unreachable,
            ),
        ] {
            assert_eq!(failure(text).fault, fault, "{text}");
        }
    }

    #[test]
    fn no_key_or_signature_reaches_the_message() {
        for text in [
            "Error performing PUT https://a/b?sig=token in 1s - <Code>X</Code><Key>token</Key>",
            "Error performing PUT x in 1s - error for url (https://a/b?sig=token) with hunter2",
        ] {
            let message = failure(text).message;
            assert!(
                !message.contains("token") && !message.contains("hunter2"),
                "{message}"
            );
        }
    }
}
