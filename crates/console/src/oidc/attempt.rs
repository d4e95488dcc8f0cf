//! A login between the redirect to the provider and the browser's return.
//!
//! **Invariant:** the console remembers nothing, so anonymous visitors cost no memory. The browser keeps a signed
//! cookie, and the nonce and the PKCE verifier follow from it only with the console's key.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::hmac;
use rmq_types::Timestamp;
use subtle::ConstantTimeEq as _;

use crate::frame::{Result, random_token};

/// How long a person may take at the provider.
pub(crate) const LIFETIME_SECONDS: i64 = 600;
/// Browsers drop a cookie of more than 4 KiB.
const NEXT_BYTES_MAX: usize = 2048;

/// No `Debug`: the verifier is a secret.
pub(crate) struct Attempt {
    pub(super) state: String,
    pub(super) nonce: String,
    pub(super) verifier: String,
    /// The page that the person asked for.
    pub(crate) next: String,
}

pub(super) struct Attempts(hmac::Key);

impl Attempts {
    pub(super) fn new() -> Result<Self> {
        let key = hmac::Key::new(hmac::HMAC_SHA256, random_token()?.as_bytes());
        Ok(Self(key))
    }

    /// A new attempt, and its cookie.
    pub(super) fn begin(&self, next: &str, now: Timestamp) -> Result<(Attempt, String)> {
        let next = if next.len() <= NEXT_BYTES_MAX {
            next
        } else {
            "/"
        };
        let state = random_token()?;
        let content = format!("{}.{}", now.millis(), URL_SAFE_NO_PAD.encode(next));
        let cookie = format!("{content}.{}", self.seal(&state, &content));
        Ok((self.attempt(state, next.to_owned()), cookie))
    }

    pub(super) fn resume(&self, cookie: &str, state: &str, now: Timestamp) -> Option<Attempt> {
        let (content, seal) = cookie.rsplit_once('.')?;
        let is_ours = self.seal(state, content).as_bytes().ct_eq(seal.as_bytes());
        let (begun, next) = content.split_once('.').filter(|_| is_ours.into())?;
        let age = now.millis().saturating_sub(begun.parse().ok()?);
        let next = String::from_utf8(URL_SAFE_NO_PAD.decode(next).ok()?).ok()?;
        (age < LIFETIME_SECONDS * 1000).then(|| self.attempt(state.to_owned(), next))
    }

    fn attempt(&self, state: String, next: String) -> Attempt {
        Attempt {
            nonce: self.derive("nonce", &state),
            verifier: self.derive("verifier", &state),
            state,
            next,
        }
    }

    fn seal(&self, state: &str, content: &str) -> String {
        self.derive("cookie", &format!("{} {state} {content}", state.len()))
    }

    fn derive(&self, purpose: &str, text: &str) -> String {
        URL_SAFE_NO_PAD.encode(hmac::sign(&self.0, format!("{purpose} {text}").as_bytes()))
    }
}
