//! The names of the files with certificates and keys. They are also the keys of the Secrets that hold them.

/// The trusted CAs.
pub const CA_CERT: &str = "ca.crt";

/// The private key of the operator's CA.
pub const CA_KEY: &str = "ca.key";

/// The servers' certificate.
pub const TLS_CERT: &str = "tls.crt";

/// The servers' private key.
pub const TLS_KEY: &str = "tls.key";

/// The key with which brokers encrypt stored passwords.
pub const USERS_KEY: &str = "users.key";

/// The super users, for NameServers and controllers.
pub const ADMINS: &str = "admins.json";

/// Subdirectory with the certificate that clients see and the CAs of their own.
pub(crate) const CLIENTS: &str = "clients";
