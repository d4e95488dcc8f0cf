//! Credentials and broker keys for the tests and measurements that turn access control on.

use crate::cluster::program;
use crate::java::path_text;
use crate::process::output;
use rmq_net::ClientSecurity;
use serde_json::json;
use std::path::Path;
use std::process::Command;

/// A user's name and password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Login {
    pub user: &'static str,
    pub password: &'static str,
}

/// A Super user.
pub const ROOT: Login = Login {
    user: "root",
    password: "password-of-root",
};
/// A normal user.
pub const APPLICATION: Login = Login {
    user: "application",
    password: "password-of-application",
};

/// The password that tests give a user.
pub fn password_of(user: &str) -> String {
    format!("password-of-{user}")
}

impl Login {
    /// The binary under test, signing as this user.
    pub fn rocketmq(self) -> anyhow::Result<Command> {
        let mut command = Command::new(program()?);
        command
            .env("ROCKETMQ_ACCESS_KEY", self.user)
            .env("ROCKETMQ_SECRET_KEY", self.password);
        Ok(command)
    }

    /// Runs `rocketmq admin` with the words of `line`, and returns its output.
    pub fn admin(self, line: &str) -> anyhow::Result<String> {
        output(
            self.rocketmq()?
                .args(["admin", "--timeout=30"])
                .args(line.split(' ')),
        )
    }

    /// Creates this user on one broker, with these actions on these resources.
    pub fn create(self, broker: &str, resources: &str, actions: &str) -> anyhow::Result<()> {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, self.password)?;
        let (user, path) = (self.user, file.path().display());
        ROOT.admin(&format!(
            "user create {user} -b {broker} --password-file {path}"
        ))?;
        ROOT.admin(&format!(
            "acl set {user} {resources} -b {broker} --allow {actions}"
        ))
        .map(drop)
    }

    pub fn security(self) -> ClientSecurity {
        ClientSecurity {
            tls: None,
            credentials: Some(rmq_auth::Credentials::new(self.user, self.password)),
        }
    }

    /// As `innerClientAuthenticationCredentials` and `adminCredentialsFile` spell it.
    pub fn json(self) -> String {
        json!({ "accessKey": self.user, "secretKey": self.password }).to_string()
    }
}

/// Lines of `broker.conf` that enforce ACL 2.0 on Java's broker and on ours, with [`ROOT`] as the first user.
pub fn broker_keys(folder: &Path) -> anyhow::Result<Vec<(&'static str, String)>> {
    const PACKAGE: &str = "org.apache.rocketmq.auth";
    let key_file = folder.join("users.key");
    std::fs::write(&key_file, "a-key-for-tests-with-at-least-32-characters\n")?;
    let root = json!({ "username": ROOT.user, "password": ROOT.password });
    Ok(vec![
        ("authenticationEnabled", "true".to_owned()),
        ("authorizationEnabled", "true".to_owned()),
        ("initAuthenticationUser", root.to_string()),
        ("authKeyFile", path_text(&key_file)?.to_owned()),
        (
            "authenticationMetadataProvider",
            format!("{PACKAGE}.authentication.provider.LocalAuthenticationMetadataProvider"),
        ),
        (
            "authorizationMetadataProvider",
            format!("{PACKAGE}.authorization.provider.LocalAuthorizationMetadataProvider"),
        ),
    ])
}
