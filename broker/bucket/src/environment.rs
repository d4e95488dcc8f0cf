//! The environment variables that reach a store's client.
//!
//! **Invariant:** only the variables that are named here count. A setting outranks them, and a key replaces the
//! workload identity.

use crate::{BucketSettings, Scheme, client::Credentials};

/// Gives the value of a variable, unless it is empty.
pub(crate) type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// These choose neither the store nor the identity.
const OPTIONS: &[&str] = &[
    "AWS_ENDPOINT_URL_STS",
    "AWS_REQUEST_PAYER",
    "AWS_USE_DUALSTACK_ENDPOINT",
    "AWS_SERVER_SIDE_ENCRYPTION",
    "AWS_SSE_KMS_KEY_ID",
    "AWS_SSE_BUCKET_KEY_ENABLED",
    "AWS_SSE_CUSTOMER_KEY_BASE64",
    "AZURE_STORAGE_ENCRYPTION_KEY",
    "AZURE_AUTHORITY_HOST",
];
/// What the platforms set for a workload identity.
const IDENTITY: &[&str] = &[
    "AWS_ROLE_ARN",
    "AWS_ROLE_SESSION_NAME",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    "GOOGLE_APPLICATION_CREDENTIALS",
    "AZURE_CLIENT_ID",
    "AZURE_TENANT_ID",
    "AZURE_FEDERATED_TOKEN_FILE",
    "IDENTITY_ENDPOINT",
];

pub(crate) fn of_process(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|it| !it.is_empty())
}

/// Fills in the endpoint and the region, which then behave as if they had been set.
pub(crate) fn complete(
    settings: &BucketSettings,
    scheme: Scheme,
    environment: Environment<'_>,
) -> BucketSettings {
    let (endpoints, regions): (&[&str], &[&str]) = match scheme {
        Scheme::S3 => (
            &["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"],
            &["AWS_REGION", "AWS_DEFAULT_REGION"],
        ),
        Scheme::Gcs => (&["GOOGLE_BASE_URL"], &[]),
        Scheme::Azure => (&["AZURE_STORAGE_ENDPOINT"], &[]),
        Scheme::File => (&[], &[]),
    };
    let mut settings = settings.clone();
    for (value, names) in [
        (&mut settings.endpoint, endpoints),
        (&mut settings.region, regions),
    ] {
        if value.is_empty() {
            *value = names
                .iter()
                .find_map(|it| environment(it))
                .unwrap_or_default();
        }
    }
    settings
}

/// The variables that apply, and then the credentials. The last value of a name counts.
pub(crate) fn with_credentials(
    credentials: &Credentials,
    scheme: Scheme,
    environment: Environment<'_>,
) -> Credentials {
    let keys: &[&str] = match scheme {
        Scheme::S3 => &["AWS_SECRET_ACCESS_KEY"],
        Scheme::Gcs => &["GOOGLE_SERVICE_ACCOUNT_KEY"],
        Scheme::Azure => &[
            "AZURE_STORAGE_ACCOUNT_KEY",
            "AZURE_STORAGE_SAS_TOKEN",
            "AZURE_CLIENT_SECRET",
        ],
        Scheme::File => &[],
    };
    let has_key = credentials.iter().any(|(name, _)| keys.contains(name));
    let names = OPTIONS.iter().chain(IDENTITY.iter().filter(|_| !has_key));
    let set = names.filter_map(|name| Some((*name, environment(name)?)));
    set.chain(credentials.iter().cloned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_outranks_the_environment_which_only_fills_in_the_rest() {
        let all = |name: &str| Some(name.to_owned());
        let mut settings = BucketSettings::default();
        assert_eq!(
            complete(&settings, Scheme::S3, &all).endpoint,
            "AWS_ENDPOINT_URL_S3"
        );
        assert_eq!(complete(&settings, Scheme::File, &all), settings);
        settings.endpoint = "set".to_owned();
        let completed = complete(&settings, Scheme::S3, &all);
        assert_eq!(
            [completed.endpoint, completed.region],
            ["set", "AWS_REGION"]
        );
    }

    #[test]
    fn a_key_is_not_mixed_with_the_identity_or_the_token_of_the_environment() {
        let passes = |scheme, key, variable| {
            let all = with_credentials(&vec![(key, String::new())], scheme, &|it| {
                Some(it.to_owned())
            });
            all.iter().any(|(name, _)| *name == variable)
        };
        let identity = "AZURE_FEDERATED_TOKEN_FILE";
        assert!(!passes(
            Scheme::S3,
            "AWS_SECRET_ACCESS_KEY",
            "AWS_SESSION_TOKEN"
        ));
        assert!(!passes(Scheme::Azure, "AZURE_STORAGE_SAS_TOKEN", identity));
        assert!(passes(
            Scheme::Azure,
            "AZURE_STORAGE_ACCOUNT_NAME",
            identity
        ));
        assert!(passes(
            Scheme::Azure,
            "AZURE_CLIENT_SECRET",
            "AZURE_AUTHORITY_HOST"
        ));
    }
}
