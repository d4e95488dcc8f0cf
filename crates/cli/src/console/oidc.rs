//! The flags of single sign-on, and the files that they name.
//!
//! **Invariant:** a user whose password is missing locks out only its own group.

use super::files::{Account, read_text};
use rmq_console::{GroupUser, OidcOptions};
use rmq_net::Credentials;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Single sign-on")]
pub(super) struct OidcArgs {
    /// URL of an OpenID Connect provider through which people log in; needs brokers with access control
    #[arg(long, value_name = "URL", requires_all = ["oidc_client_id", "oidc_group", "oidc_users_dir"])]
    oidc_issuer: Option<String>,
    /// The console's client ID at the provider
    #[arg(long, value_name = "ID", requires = "oidc_issuer")]
    oidc_client_id: Option<String>,
    /// File with the client secret; leave it out for a public client
    #[arg(long, value_name = "FILE", requires = "oidc_issuer")]
    oidc_client_secret_file: Option<PathBuf>,
    /// PEM certificates that are trusted for the provider, beside the public ones
    #[arg(long, value_name = "FILE", requires = "oidc_issuer")]
    oidc_ca: Option<PathBuf>,
    /// Scopes to request beside openid, separated by ','
    #[arg(long, value_name = "SCOPES", default_value = "profile,email")]
    oidc_scopes: String,
    /// Claim that names a person on pages and in the audit log
    #[arg(long, value_name = "CLAIM", default_value = "preferred_username")]
    oidc_name_claim: String,
    /// Claim that lists a person's groups
    #[arg(long, value_name = "CLAIM", default_value = "groups")]
    oidc_groups_claim: String,
    /// Let the members of a group act as a user of the cluster; can be repeated, and the first that
    /// fits a person applies
    #[arg(long, value_name = "GROUP=USER", requires = "oidc_issuer", value_parser = group_and_user)]
    oidc_group: Vec<(String, String)>,
    /// Directory with an entry for each USER: a file with its password, or a directory with the files
    /// `accessKey` and `secretKey`
    #[arg(long, value_name = "DIR", requires = "oidc_issuer")]
    oidc_users_dir: Option<PathBuf>,
}

/// What single sign-on reads from files that may change.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct OidcSecrets {
    client_secret: Option<String>,
    users: BTreeMap<String, Account>,
}

impl OidcArgs {
    pub(super) fn secrets(&self) -> anyhow::Result<OidcSecrets> {
        let user = |(_, name): &(String, String)| {
            let account = account(self.oidc_users_dir.as_deref()?, name)?;
            Some((name.clone(), account))
        };
        let secret = self.oidc_client_secret_file.as_deref().map(read_text);
        Ok(OidcSecrets {
            client_secret: secret.transpose()?,
            users: self.oidc_group.iter().filter_map(user).collect(),
        })
    }

    /// The settings without the secrets.
    pub(super) fn options(&self) -> anyhow::Result<Option<OidcOptions>> {
        let Some(issuer) = self.oidc_issuer.clone() else {
            return Ok(None);
        };
        let scopes = self
            .oidc_scopes
            .split([',', ' '])
            .filter(|it| !it.is_empty());
        let groups = self.oidc_group.iter().cloned();
        let groups = groups.map(|(group, user)| GroupUser {
            group,
            user,
            account: None,
        });
        Ok(Some(OidcOptions {
            issuer,
            client_id: self.oidc_client_id.clone().unwrap_or_default(),
            client_secret: None,
            ca: self.oidc_ca.as_deref().map(read_text).transpose()?,
            scopes: scopes.map(str::to_owned).collect(),
            name_claim: self.oidc_name_claim.clone(),
            groups_claim: self.oidc_groups_claim.clone(),
            groups: groups.collect(),
        }))
    }
}

impl OidcSecrets {
    pub(super) fn add_to(self, options: &mut OidcOptions) {
        options.client_secret = self.client_secret;
        for entry in &mut options.groups {
            let account = self.users.get(&entry.user).cloned();
            entry.account =
                account.map(|it| (it.name.clone(), Credentials::new(it.name, it.password)));
            if entry.account.is_none() {
                tracing::warn!(
                    group = entry.group,
                    user = entry.user,
                    "cannot read a user's password in --oidc-users-dir, so its group cannot log in yet"
                );
            }
        }
    }
}

fn account(dir: &Path, user: &str) -> Option<Account> {
    let path = dir.join(user);
    let (name, password) = if path.is_dir() {
        (
            read_text(&path.join("accessKey")).ok()?,
            path.join("secretKey"),
        )
    } else {
        (user.to_owned(), path)
    };
    let password = read_text(&password).ok()?;
    Some(Account { name, password })
}

/// A group from a directory service may itself hold `=`.
fn group_and_user(text: &str) -> Result<(String, String), &'static str> {
    let parts = text.rsplit_once('=');
    let is_file_name = |user: &str| !user.contains('/') && !matches!(user, "" | "." | "..");
    let parts = parts.filter(|(group, user)| !group.is_empty() && is_file_name(user));
    let (group, user) = parts.ok_or("expected GROUP=USER, such as platform=admin")?;
    Ok((group.to_owned(), user.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_is_a_password_file_or_a_mounted_secret() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        std::fs::create_dir(dir.join("mounted")).unwrap();
        assert!(account(dir, "mounted").is_none() && account(dir, "plain").is_none());
        for (path, text) in [
            ("plain", "a\n"),
            ("mounted/accessKey", "App"),
            ("mounted/secretKey", "b"),
        ] {
            std::fs::write(dir.join(path), text).unwrap();
        }
        let read = |user| account(dir, user).map(|it| format!("{}:{}", it.name, it.password));
        assert_eq!(read("plain").unwrap(), "plain:a");
        assert_eq!(read("mounted").unwrap(), "App:b");
    }

    #[test]
    fn a_mapping_splits_at_its_last_equals_sign() {
        let (group, user) = group_and_user("cn=ops,dc=corp=root").unwrap();
        assert_eq!([group, user], ["cn=ops,dc=corp", "root"]);
        for text in ["ops", "=root", "ops=", "ops=../root"] {
            assert!(group_and_user(text).is_err(), "{text}");
        }
    }
}
