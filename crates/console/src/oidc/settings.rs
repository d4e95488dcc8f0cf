//! How single sign-on is set up.

use std::{fmt, net::IpAddr};

use oauth2::url::Url;
use rmq_auth::Credentials;

/// The identity provider, and which of its groups may do what.
#[derive(Clone)]
pub struct OidcOptions {
    /// The provider's URL, exactly as its tokens name it.
    pub issuer: String,
    /// The console's ID at the provider.
    pub client_id: String,
    /// The console's password at the provider; none for a public client.
    pub client_secret: Option<String>,
    /// PEM certificates that are trusted for the provider, beside the public ones.
    pub ca: Option<String>,
    /// What to ask for beside `openid`.
    pub scopes: Vec<String>,
    /// The claim that names a person.
    pub name_claim: String,
    /// The claim that lists a person's groups.
    pub groups_claim: String,
    /// Who may log in. The first entry that fits a person applies.
    pub groups: Vec<GroupUser>,
}

/// A group of the provider, whose members act as one user of the cluster.
#[derive(Clone)]
pub struct GroupUser {
    /// The group's name in the claim.
    pub group: String,
    /// What the configuration calls the user.
    pub user: String,
    /// The user's access key and credentials; none while they cannot be read.
    pub account: Option<(String, Credentials)>,
}

impl OidcOptions {
    /// Says what is wrong, if anything.
    pub(crate) fn check(&self) -> Result<(), &'static str> {
        let issuer = Url::parse(&self.issuer).ok().filter(|url| {
            let has_user = !url.username().is_empty() || url.password().is_some();
            is_protected(url) && !has_user && url.query().is_none() && url.fragment().is_none()
        });
        if issuer.is_none() {
            Err(
                "the issuer must be an https:// URL without credentials or a query; http:// is \
                 allowed only on a loopback address",
            )
        } else if self.client_id.is_empty() {
            Err("the client ID is empty")
        } else if self.groups.is_empty() {
            Err("no group is mapped to a user, so nobody could log in")
        } else {
            Ok(())
        }
    }
}

/// Whether nobody on the network can read or change what is sent to `url`.
pub(super) fn is_protected(url: &Url) -> bool {
    url.scheme() == "https" || (url.scheme() == "http" && is_loopback(url))
}

pub(super) fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || ip.is_ok_and(|ip| ip.is_loopback())
}

impl fmt::Debug for OidcOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OidcOptions")
            .field("issuer", &self.issuer)
            .field("client_id", &self.client_id)
            .field("groups", &self.groups)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for GroupUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.group, self.user)
    }
}
