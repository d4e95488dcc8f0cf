//! The ID token and its claims.
//!
//! **Invariant:** claims exist only for a token that a key of the provider has signed, for this client and this
//! attempt, and that has not expired. No error repeats a token.

use std::fmt::Display;

use jsonwebtoken::{
    AlgorithmFamily, DecodingKey, Validation,
    errors::ErrorKind,
    jwk::{Jwk, PublicKeyUse},
};
use serde_json::{Map, Value};

use super::{OidcOptions, signature};
use crate::frame::{Error, Result};

pub(super) struct Claims(Map<String, Value>);

impl Claims {
    /// A claim by its name, or else by a path such as `realm_access.roles`.
    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        let nested = || {
            let (first, rest) = name.split_once('.')?;
            rest.split('.')
                .try_fold(self.0.get(first)?, |value, key| value.get(key))
        };
        self.0.get(name).or_else(nested).filter(|it| !it.is_null())
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    /// Whether a pointer stands in for a claim, as Entra ID sends for a person in too many groups.
    pub(super) fn is_elsewhere(&self, name: &str) -> bool {
        self.get("_claim_names")
            .is_some_and(|it| it.get(name).is_some())
            || (name == "groups" && self.get("hasgroups").is_some())
    }

    /// Whether the provider says that it has not checked a claim, as in `email_verified`. Some say so in a string.
    pub(super) fn is_unverified(&self, name: &str) -> bool {
        let verified = self.get(&format!("{name}_verified"));
        verified.is_some_and(|it| it.as_bool() != Some(true) && it.as_str() != Some("true"))
    }

    /// Adds what the provider's UserInfo endpoint says about the same person. The token's claims win.
    pub(super) fn add(&mut self, more: Map<String, Value>) -> Result<()> {
        if more.get("sub") != self.0.get("sub") {
            return Err(Error::forbidden(
                "the identity provider's UserInfo is about another person than its ID token",
            ));
        }
        for (name, value) in more {
            self.0.entry(name).or_insert(value);
        }
        Ok(())
    }
}

pub(super) fn verify(
    token: &str,
    keys: &[Jwk],
    options: &OidcOptions,
    nonce: &str,
) -> Result<Claims> {
    signature::install();
    let header = jsonwebtoken::decode_header(token)
        .map_err(|_| refused("it is not a signed JWT with a supported algorithm"))?;
    if header.alg.family() == AlgorithmFamily::Hmac {
        return Err(refused(
            "it is signed with a shared secret; have the provider use RS256 or ES256",
        ));
    }
    let mut rules = Validation::new(header.alg);
    rules.set_required_spec_claims(&["exp", "iss", "aud", "sub"]);
    match options.issuer.as_str() {
        // Google documents both spellings.
        google @ "https://accounts.google.com" => {
            rules.set_issuer(&[google, "accounts.google.com"]);
        }
        issuer => rules.set_issuer(&[issuer]),
    }
    rules.set_audience(&[&options.client_id]);
    rules.validate_nbf = true;
    let candidates = keys
        .iter()
        .filter(|key| header.kid.is_none() || key.common.key_id == header.kid)
        .filter(|key| {
            matches!(
                key.common.public_key_use,
                None | Some(PublicKeyUse::Signature)
            )
        })
        .filter_map(|key| DecodingKey::from_jwk(key).ok())
        .filter(|key| key.family() == header.alg.family());
    for key in candidates {
        match jsonwebtoken::decode(token, &key, &rules) {
            Ok(data) => return for_this_login(Claims(data.claims), options, nonce),
            Err(error) if matches!(error.kind(), ErrorKind::InvalidSignature) => {}
            Err(error) => return Err(explain(&error)),
        }
    }
    Err(refused("none of the provider's keys has signed it"))
}

fn for_this_login(claims: Claims, options: &OidcOptions, nonce: &str) -> Result<Claims> {
    let party = claims.get("azp");
    if party.is_some_and(|party| party.as_str() != Some(&options.client_id)) {
        return Err(refused("it was issued to another client"));
    }
    let mut audiences = claims
        .get("aud")
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    if party.is_none() && audiences.any(|it| it.as_str() != Some(&options.client_id)) {
        return Err(refused("it has several audiences and lacks the claim azp"));
    }
    if !claims.get("iat").is_some_and(Value::is_number) {
        return Err(refused("it lacks the claim iat"));
    }
    if claims.get("nonce").and_then(Value::as_str) != Some(nonce) {
        return Err(refused("it belongs to another login"));
    }
    Ok(claims)
}

fn explain(error: &jsonwebtoken::errors::Error) -> Error {
    match error.kind() {
        ErrorKind::ExpiredSignature | ErrorKind::ImmatureSignature => refused(
            "it has expired or is not valid yet; compare the clocks of the console and the provider",
        ),
        ErrorKind::InvalidIssuer => refused("it is from another issuer"),
        ErrorKind::InvalidAudience => refused("it was issued to another client"),
        ErrorKind::MissingRequiredClaim(name) => refused(format!("it lacks the claim {name}")),
        _ => refused("it is malformed"),
    }
}

fn refused(reason: impl Display) -> Error {
    Error::forbidden(format!(
        "the identity provider's ID token was refused: {reason}"
    ))
}
