//! `spec.console.oidc` on this host: the console's flags, and the Secret and CA bundle that the manifest holds.
//!
//! **Invariant:** only their owner can read the files, and no error repeats a value.

use super::archive::{Contents, values};
use super::security::{self, SecurityPlan};
use rmq_operator::build::oidc_arguments;
use rmq_operator_api::{OidcSpec, User};
use std::ffi::OsString;
use std::io;
use std::path::Path;

/// Single sign-on, with everything that its section refers to.
pub struct OidcPlan {
    /// With each user's name on the brokers, which also names its password file.
    spec: OidcSpec,
    /// The flag and the content of each file.
    files: Vec<(&'static str, String)>,
}

impl OidcPlan {
    /// Fails if the manifest lacks an object that the section names.
    pub fn new(spec: &OidcSpec, users: &[User], contents: &Contents) -> Result<Self, String> {
        let mut spec = spec.clone();
        for (index, entry) in spec.groups.iter_mut().enumerate() {
            let name = &entry.user;
            let user = users
                .iter()
                .find(|it| it.metadata.name.as_ref() == Some(name));
            let user = user.ok_or_else(|| {
                format!("spec.console.oidc.groups[{index}].user: the manifest has no User {name}: add it")
            })?;
            entry.user = user.username().to_owned();
        }
        let text = |field: &str, kind: &str, name: &str, key: &str| {
            let found = values(contents, kind, name).map_err(|error| error.to_string())?;
            found.and_then(|mut it| it.remove(key)).ok_or_else(|| {
                format!("spec.console.oidc.{field}: the manifest has no {kind} {name} with the key {key}: add it")
            })
        };
        let mut files = Vec::new();
        if let Some(secret) = &spec.client_secret_ref {
            let key = OidcSpec::CLIENT_SECRET_KEY;
            let secret = text("clientSecretRef", "Secret", &secret.name, key)?;
            files.push(("oidc-client-secret-file", secret));
        }
        if let Some(ca) = &spec.ca_bundle {
            let (kind, name) = match &ca.secret {
                Some(name) => ("Secret", name.as_str()),
                None => ("ConfigMap", ca.config_map.as_deref().unwrap_or_default()),
            };
            files.push(("oidc-ca", text("caBundle", kind, name, &ca.key)?));
        }
        Ok(Self { spec, files })
    }

    /// Writes the files below the data folder, and returns the console's flags.
    pub fn provide(&self, dir: &Path, security: &SecurityPlan) -> io::Result<Vec<OsString>> {
        let mut arguments: Vec<OsString> = oidc_arguments(&self.spec)
            .into_iter()
            .map(Into::into)
            .collect();
        arguments.extend(["--oidc-users-dir".into(), security.passwords_dir().into()]);
        for (flag, text) in &self.files {
            let path = dir.join("secrets/console").join(flag);
            security::write(&path, text)?;
            arguments.extend([format!("--{flag}").into(), path.into()]);
        }
        Ok(arguments)
    }
}

impl std::fmt::Debug for OidcPlan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("OidcPlan")
            .field(&self.spec)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn the_manifest_must_hold_the_users_and_the_secret_that_the_section_names() {
        let spec = json!({
            "issuer": "https://a.example", "clientId": "mq", "clientSecretRef": {"name": "sso"},
            "groups": [{"group": "dev", "user": "app"}],
        });
        let spec: OidcSpec = from_value(spec).unwrap();
        let user = from_value(json!({"cluster": "shop", "username": "App"})).unwrap();
        let users = [User::new("app", user)];
        let secret = json!({"stringData": {"clientSecret": "hush"}});
        let contents = Contents::from([("Secret sso".to_owned(), secret)]);

        let plan = OidcPlan::new(&spec, &users, &contents).unwrap();
        assert_eq!(plan.spec.groups[0].user, "App");
        assert_eq!(plan.files[0].1, "hush");
        assert!(!format!("{plan:?}").contains("hush"));
        let error = OidcPlan::new(&spec, &[], &contents).unwrap_err();
        assert!(error.contains("no User app"), "{error}");
        let error = OidcPlan::new(&spec, &users, &Contents::new()).unwrap_err();
        assert!(
            error.contains("no Secret sso with the key clientSecret"),
            "{error}"
        );
    }
}
