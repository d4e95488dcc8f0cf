//! Single sign-on: the authorization code flow of OpenID Connect, with PKCE.
//!
//! `provider` talks to the provider, `attempt` ties its response to the browser that asked, and `token`
//! checks who it names. `frame` turns that person into a session.
//!
//! **Invariant:** a person gets the rights of one of the cluster's users and no others. Of the provider's
//! tokens only the ID token is kept, for the logout.

mod attempt;
mod provider;
mod settings;
mod signature;
#[cfg(test)]
mod tests;
mod token;

use oauth2::url::Url;
use rmq_types::Timestamp;
use serde_json::Value;

pub(crate) use attempt::{Attempt, LIFETIME_SECONDS};
pub use settings::{GroupUser, OidcOptions};

use crate::frame::{Error, Result};
use attempt::Attempts;
use provider::Provider;
use token::Claims;

const NAME_CHARS_MAX: usize = 256;
/// Most groups or claims that a refusal lists.
const LISTED_MAX: usize = 30;

/// Somebody for whom the provider vouches.
pub(crate) struct Person {
    /// What people call them. At some providers they can change it themselves.
    pub(crate) name: String,
    /// The provider's permanent ID of them.
    pub(crate) id: String,
    /// Their groups, or why the claim cannot be used.
    groups: Result<Vec<String>>,
    /// Where their session at the provider can be ended.
    pub(crate) logout_url: Option<String>,
}

/// The console as a client of one provider.
pub(crate) struct Oidc {
    options: OidcOptions,
    provider: Provider,
    attempts: Attempts,
}

impl Oidc {
    pub(crate) fn new(options: OidcOptions) -> Result<Self> {
        Ok(Self {
            provider: Provider::new(&options)?,
            attempts: Attempts::new()?,
            options,
        })
    }

    /// Where to send the browser, and the cookie that it must bring back to `callback`.
    pub(crate) async fn begin(
        &self,
        callback: Url,
        next: &str,
        now: Timestamp,
    ) -> Result<(Url, String)> {
        let (attempt, cookie) = self.attempts.begin(next, now)?;
        let url = self.provider.authorize_url(&attempt, callback).await?;
        Ok((url, cookie))
    }

    /// The login that the browser with this cookie has begun, if `state` belongs to it.
    pub(crate) fn resume(&self, cookie: &str, state: &str, now: Timestamp) -> Result<Attempt> {
        self.attempts.resume(cookie, state, now).ok_or_else(|| {
            Error::forbidden("this login has expired or was begun in another window; log in again")
        })
    }

    /// Redeems the code, and returns whom it stands for. `issuer` is who the response claims to be from.
    pub(crate) async fn finish(
        &self,
        attempt: &Attempt,
        (code, issuer): (&str, Option<&str>),
        callback: Url,
    ) -> Result<Person> {
        let options = &self.options;
        if issuer.is_some_and(|issuer| issuer != options.issuer) {
            return Err(Error::forbidden(
                "the response is from another identity provider than the console's",
            ));
        }
        let tokens = self.provider.redeem(attempt, code, callback).await?;
        let keys = self.provider.keys().await?;
        let mut claims = token::verify(&tokens.id, &keys, options, &attempt.nonce)?;
        // Many providers keep the ID token small, and have the other claims fetched.
        let lacks = |name: &str| claims.get(name).is_none();
        let groups = options.groups_claim.as_str();
        let needs_groups = lacks(groups) && !claims.is_elsewhere(groups);
        let lacks_proof = groups == "email" && lacks("email_verified");
        if needs_groups || lacks_proof || lacks(&options.name_claim) {
            match self.provider.user_info(&tokens.access).await {
                Ok(Some(more)) => claims.add(more)?,
                Ok(None) => {}
                Err(error) if needs_groups || lacks_proof => {
                    let claim = if needs_groups {
                        groups
                    } else {
                        "email_verified"
                    };
                    return Err(Error::unavailable(format!(
                        "{error}; if this lasts, have it put the claim {claim:?} into the ID token, which has {}",
                        listed(claims.names())
                    )));
                }
                Err(error) => {
                    tracing::debug!(%error, "a login goes on with another claim as the name");
                }
            }
        }
        let logout_url = self.provider.logout_url(&tokens.id).await;
        Ok(Person::of(&claims, options, logout_url))
    }

    /// The first of the listed groups that the person is in.
    pub(crate) fn user_of(&self, person: &Person) -> Result<&GroupUser> {
        let name = &person.name;
        let groups = person.groups.as_ref().map_err(Error::clone)?;
        let mut mapped = self.options.groups.iter();
        mapped.find(|it| groups.contains(&it.group)).ok_or_else(|| {
            Error::forbidden(format!(
                "{name} is in no group that may use this console; ask the cluster's administrator. \
                 The identity provider's claim {:?} has {}",
                self.options.groups_claim,
                listed(groups.iter())
            ))
        })
    }
}

impl Person {
    fn of(claims: &Claims, options: &OidcOptions, logout_url: Option<String>) -> Self {
        let text = |claim: &str| {
            let text = claims.get(claim)?.as_str().filter(|it| !it.is_empty())?;
            Some(text.chars().take(NAME_CHARS_MAX).collect::<String>())
        };
        let names = [options.name_claim.as_str(), "email", "name", "sub"];
        let name = names.into_iter().find_map(text).unwrap_or_default();
        Self {
            groups: groups_of(claims, &options.groups_claim, &name),
            name,
            id: text("sub").unwrap_or_default(),
            logout_url,
        }
    }
}

fn groups_of(claims: &Claims, claim: &str, person: &str) -> Result<Vec<String>> {
    let why = match claims.get(claim) {
        Some(_) if claims.is_unverified(claim) => {
            format!(
                "has not verified the claim {claim:?} of {person}; verify it there and log in again"
            )
        }
        Some(value) => {
            let list = value
                .as_array()
                .map_or(std::slice::from_ref(value), Vec::as_slice);
            let texts = list.iter().filter_map(Value::as_str);
            return Ok(texts.map(str::to_owned).collect());
        }
        None if claims.is_elsewhere(claim) => format!(
            "left out the claim {claim:?} because {person} is in too many groups; have it send app \
             roles, or only the groups that are assigned to the application"
        ),
        None => format!(
            "sent no claim {claim:?} for {person}; they are in no group, or the console's scopes or \
             groups claim do not fit the provider. It sent {}",
            listed(claims.names())
        ),
    };
    Err(Error::forbidden(format!("the identity provider {why}")))
}

/// Names from the provider, escaped and bounded for a page and a log line.
fn listed<'a>(mut names: impl Iterator<Item = &'a String>) -> String {
    let short = |name: &String| name.chars().take(NAME_CHARS_MAX).collect();
    let shown: Vec<String> = names.by_ref().take(LISTED_MAX).map(short).collect();
    match names.count() {
        0 => format!("{shown:?}"),
        more => format!("{shown:?} and {more} more"),
    }
}
