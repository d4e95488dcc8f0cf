//! The parts of TLS and access control that the operator and `rocketmq up` share.
//!
//! **Invariant:** time and stored state are arguments: nothing here reads a clock, a file or a Secret.

pub mod accounts;
pub mod certificates;
pub mod files;
pub mod passwords;
pub mod stage;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::rand::{SecureRandom as _, SystemRandom};

/// 256 random bits in Base64, for the key that encrypts stored passwords.
pub fn random_key() -> String {
    let mut bytes = [0; 32];
    SystemRandom::new()
        .fill(&mut bytes)
        .expect("the kernel provides random bytes");
    STANDARD.encode(bytes)
}

/// Letters and digits only, so that no shell, URL or properties file needs quoting.
pub fn random_password() -> String {
    random_key()
        .chars()
        .filter(char::is_ascii_alphanumeric)
        .collect()
}
