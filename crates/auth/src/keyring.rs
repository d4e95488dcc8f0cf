//! Encrypts stored passwords with AES-256-GCM. They are HMAC keys, so a hash of them would be useless.
//!
//! **Invariant:** a sealed password opens only under the name of its user.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use ring::{
    aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce},
    digest::{SHA256, digest},
    hkdf::{HKDF_SHA256, Salt},
    rand::SecureRandom,
};
use serde::{Deserialize, Serialize};

const KEY_BYTES_MIN: usize = 32;
const KEYS_MAX: usize = 16;
const FORMAT: &str = "v1:";

/// Why keys cannot be read or used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyringError {
    #[error(
        "the key in line {0} has fewer than {KEY_BYTES_MIN} characters; create one with `openssl rand -base64 32`"
    )]
    Short(usize),
    #[error("the file must hold 1 to {KEYS_MAX} keys, one per line")]
    Count,
    #[error("this broker has no key to encrypt passwords with; set authKeyFile")]
    NoKey,
    #[error("the password could not be encrypted; try again")]
    Encryption,
}

/// An encrypted password: the format's tag, then the nonce and the ciphertext in Base64.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sealed(String);

impl Sealed {
    fn open(&self, key: &LessSafeKey, user: &str) -> Option<String> {
        let mut bytes = STANDARD.decode(self.0.strip_prefix(FORMAT)?).ok()?;
        let (nonce, rest) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;
        let plain = key
            .open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(user), rest)
            .ok()?;
        String::from_utf8(plain.to_vec()).ok()
    }
}

/// The first key encrypts, and all of them decrypt. The default has none.
#[derive(Debug, Default)]
pub struct Keyring {
    keys: Vec<LessSafeKey>,
    /// A hash of the text, by which a reload notices a change.
    fingerprint: Vec<u8>,
}

impl PartialEq for Keyring {
    fn eq(&self, other: &Self) -> bool {
        self.fingerprint == other.fingerprint
    }
}

impl Keyring {
    /// Reads one key per line. Empty lines and lines that start with `#` are skipped.
    pub fn parse(text: &str) -> Result<Self, KeyringError> {
        let mut keys = Vec::new();
        for (index, line) in text
            .trim_start_matches('\u{feff}')
            .lines()
            .map(str::trim)
            .enumerate()
        {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            if line.len() < KEY_BYTES_MIN {
                return Err(KeyringError::Short(index + 1));
            }
            let secret =
                Salt::new(HKDF_SHA256, b"rocketmq user passwords").extract(line.as_bytes());
            let key = secret
                .expand(&[], &AES_256_GCM)
                .expect("HKDF can produce 32 bytes");
            keys.push(LessSafeKey::new(key.into()));
        }
        if !(1..=KEYS_MAX).contains(&keys.len()) {
            return Err(KeyringError::Count);
        }
        Ok(Self {
            keys,
            fingerprint: digest(&SHA256, text.as_bytes()).as_ref().to_vec(),
        })
    }

    pub(crate) fn open(&self, user: &str, sealed: &Sealed) -> Option<String> {
        self.keys.iter().find_map(|key| sealed.open(key, user))
    }

    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Whether [`Sealer::prove`] made `proof` with one of these keys.
    pub fn verifies(&self, purpose: &str, bytes: &[u8], proof: &str) -> bool {
        self.open(purpose, &Sealed(proof.to_owned())) == Some(hex::encode(digest(&SHA256, bytes)))
    }
}

/// Keys with a source of nonces.
#[derive(Clone, Copy, Debug)]
pub struct Sealer<'a> {
    pub keys: &'a Keyring,
    pub random: &'a dyn SecureRandom,
}

impl Sealer<'_> {
    /// Shows that `bytes` come from a holder of the key. `purpose` must not be a valid user name.
    pub fn prove(self, purpose: &str, bytes: &[u8]) -> Result<String, KeyringError> {
        Ok(self
            .seal(purpose, &hex::encode(digest(&SHA256, bytes)), None)?
            .0)
    }

    /// Returns `existing` if it holds this password under the first key, so that a repeated update changes nothing.
    pub(crate) fn seal(
        self,
        user: &str,
        password: &str,
        existing: Option<&Sealed>,
    ) -> Result<Sealed, KeyringError> {
        let key = self.keys.keys.first().ok_or(KeyringError::NoKey)?;
        if let Some(same) =
            existing.filter(|sealed| sealed.open(key, user).as_deref() == Some(password))
        {
            return Ok(same.clone());
        }
        let mut nonce = [0; NONCE_LEN];
        self.random
            .fill(&mut nonce)
            .map_err(|_| KeyringError::Encryption)?;
        let mut bytes = password.as_bytes().to_vec();
        key.seal_in_place_append_tag(
            Nonce::assume_unique_for_key(nonce),
            Aad::from(user),
            &mut bytes,
        )
        .map_err(|_| KeyringError::Encryption)?;
        Ok(Sealed(format!(
            "{FORMAT}{}",
            STANDARD.encode([nonce.as_slice(), bytes.as_slice()].concat())
        )))
    }
}
