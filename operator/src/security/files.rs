//! The names of the files with certificates and keys. They are also the keys of the Secrets that hold them.

/// The trusted CAs.
pub(crate) const CA_CERT: &str = "ca.crt";

pub(crate) const CA_KEY: &str = "ca.key";

pub(crate) const TLS_CERT: &str = "tls.crt";

pub(crate) const TLS_KEY: &str = "tls.key";

/// The key with which brokers encrypt stored passwords.
pub(crate) const USERS_KEY: &str = "users.key";

/// The super users, for NameServers and controllers.
pub(crate) const ADMINS: &str = "admins.json";

/// Subdirectory with the certificate that clients see and the CAs of their own.
pub(crate) const CLIENTS: &str = "clients";
