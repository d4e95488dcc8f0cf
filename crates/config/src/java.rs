//! Keys that several Java servers share, from RocketMQ 4.0 to 5.5.
//!
//! **Invariant:** a switch for encryption or access control is pinned, never ignored.

use crate::{Pinned, pin};

/// For a pinned switch that must be off.
pub const OFF: &[&str] = &["false"];
/// For a pinned text that must be empty.
pub const EMPTY: &[&str] = &[""];

const OPEN: &str = "access control is not supported, so every client that reaches the port may do \
                    everything";
const NO_ACL: &str = "restrict access to the port and set false, or keep this server on Java";
const PLAIN: &str = "connections are not encrypted here, so only false or a mode that allows \
                     plaintext is possible";
const NO_TLS: &str = "encrypt in front of this server and remove the key, or keep it on Java";

/// Switches for access control.
pub const ACCESS: &[Pinned] = &[
    pin("aclEnable", OFF, OPEN, NO_ACL),
    pin("enableACL", OFF, OPEN, NO_ACL),
    pin("authenticationEnabled", OFF, OPEN, NO_ACL),
    pin("authorizationEnabled", OFF, OPEN, NO_ACL),
];

/// Switches for TLS on the remoting protocol.
#[rustfmt::skip]
pub const TLS: &[Pinned] = &[
    pin("useTLS", OFF, PLAIN, NO_TLS),
    pin("tlsEnable", OFF, PLAIN, NO_TLS),
    pin("tls.enable", OFF, PLAIN, NO_TLS),
    pin("tls.server.mode", &["disabled", "permissive"], PLAIN, NO_TLS),
    pin("tls.server.need.client.auth", &["none", "optional"], PLAIN, NO_TLS),
];

/// Tuning of the network layer, and details of TLS that mean nothing while [`TLS`] is off.
#[rustfmt::skip]
pub const NETTY: &[&str] = &[
    "channelNotActiveInterval", "clientAsyncSemaphoreValue", "clientCallbackExecutorThreads",
    "clientChannelMaxIdleTimeSeconds", "clientCloseSocketIfTimeout", "clientOnewaySemaphoreValue",
    "clientPooledByteBufAllocatorEnable", "clientSocketRcvBufSize", "clientSocketSndBufSize",
    "clientWorkerThreads", "connectTimeoutMillis", "disableCallbackExecutor",
    "disableNettyWorkerGroup", "enableReconnectForGoAway", "enableShutdownGracefully",
    "isScanAvailableNameSrv", "maxReconnectIntervalTimeSeconds", "scanAvailableNameSrv",
    "serverAsyncSemaphoreValue", "serverCallbackExecutorThreads", "serverNettyWorkerGroupEnable",
    "serverOnewaySemaphoreValue", "serverPooledByteBufAllocatorEnable", "serverSocketBacklog",
    "serverSocketRcvBufSize", "serverSocketSndBufSize", "serverWorkerThreads",
    "shutdownWaitTimeSeconds", "socksProxyConfig", "tls.client.authServer", "tls.client.certPath",
    "tls.client.keyPassword", "tls.client.keyPath", "tls.client.trustCertPath", "tls.config.file",
    "tls.server.authClient", "tls.server.certPath", "tls.server.keyPassword", "tls.server.keyPath",
    "tls.server.trustCertPath", "tls.test.mode.enable", "useEpollNativeSelector",
    "writeBufferHighWaterMark", "writeBufferLowWaterMark",
];

/// Details of access control that mean nothing while [`ACCESS`] is off.
#[rustfmt::skip]
pub const AUTH: &[&str] = &[
    "aclCacheExpiredSecond", "aclCacheMaxNum", "aclCacheRefreshSecond", "authConfigPath",
    "authenticationMetadataProvider", "authenticationProvider", "authenticationStrategy",
    "authenticationWhitelist", "authorizationMetadataProvider", "authorizationProvider",
    "authorizationStrategy", "authorizationWhitelist", "clusterName", "configName",
    "initAuthenticationUser", "innerClientAuthenticationCredentials", "migrateAuthFromV1Enabled",
    "statefulAuthenticationCacheExpiredSecond", "statefulAuthenticationCacheMaxNum",
    "statefulAuthorizationCacheExpiredSecond", "statefulAuthorizationCacheMaxNum",
    "userCacheExpiredSecond", "userCacheMaxNum", "userCacheRefreshSecond",
];
