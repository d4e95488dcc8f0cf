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

/// Somebody for whom the provider vouches.
pub(crate) struct Person {
    /// What people call them. At some providers they can change it themselves.
    pub(crate) name: String,
    /// The provider's permanent ID of them.
    pub(crate) id: String,
    /// `None` if the provider sent no such claim.
    groups: Option<Vec<String>>,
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
        if (lacks(&options.groups_claim) || lacks(&options.name_claim))
            && let Some(more) = self.provider.user_info(&tokens.access).await?
        {
            claims.add(more)?;
        }
        let logout_url = self.provider.logout_url(&tokens.id).await;
        Ok(Person::of(&claims, options, logout_url))
    }

    /// The first of the listed groups that the person is in.
    pub(crate) fn user_of(&self, person: &Person) -> Result<&GroupUser> {
        let name = &person.name;
        let Some(groups) = &person.groups else {
            return Err(Error::forbidden(format!(
                "the identity provider sent no claim {:?} for {name}; they are in no group, or the \
                 console's scopes or groups claim do not fit the provider",
                self.options.groups_claim
            )));
        };
        let mut listed = self.options.groups.iter();
        listed.find(|it| groups.contains(&it.group)).ok_or_else(|| {
            Error::forbidden(format!(
                "{name} is in no group that may use this console; ask the cluster's administrator"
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
        let groups = claims.get(&options.groups_claim).map(|claim| {
            let list = claim
                .as_array()
                .map_or(std::slice::from_ref(claim), Vec::as_slice);
            let texts = list.iter().filter_map(Value::as_str);
            texts.map(str::to_owned).collect()
        });
        Self {
            name: names.into_iter().find_map(text).unwrap_or_default(),
            id: text("sub").unwrap_or_default(),
            groups,
            logout_url,
        }
    }
}
