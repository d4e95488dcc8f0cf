//! TLS and credentials for our servers and for Java's.
//!
//! **Invariant:** a secured master has refused a client without TLS, and one with a wrong password, before its load
//! starts.

use super::Keys;
use crate::systems::Servers;
use rmq_e2e::access::{APPLICATION, Login, ROOT};
use rmq_e2e::process::output;
use rmq_net::tls::PeerMode;

/// Creates the load's topic, group and user, and checks that others are refused.
pub(super) fn prepare(servers: &Servers, name_servers: &str, master: &str) -> anyhow::Result<()> {
    let ca = servers.file("ca.crt");
    let admin =
        |login: Login, line: &str| login.admin(&format!("-n {name_servers} --tls-ca {ca} {line}"));
    let (user, password) = (APPLICATION.user, servers.file("password"));
    std::fs::write(&password, APPLICATION.password)?;
    for line in [
        "topic create load -q 8".to_owned(),
        "group create load".to_owned(),
        format!("user create {user} --password-file {password}"),
        format!("acl set {user} Topic:load Group:load --allow Pub,Sub"),
    ] {
        servers.await_done(&line, || admin(ROOT, &format!("{line} -b {master}")))?;
    }
    // The load ignores this message.
    let send = "send load probe";
    servers.await_done("an accepted send", || admin(APPLICATION, send))?;
    let mistyped = Login {
        password: "mistyped",
        ..APPLICATION
    };
    let refused = admin(mistyped, send);
    let is_denied = |error: &anyhow::Error| error.to_string().contains("NO_PERMISSION");
    anyhow::ensure!(
        refused.as_ref().is_err_and(is_denied),
        "a send with a wrong password: {refused:?}"
    );
    let users = ["admin", "user", "list", "-b", master];
    output(ROOT.rocketmq()?.args(users).args(["--tls-ca", &ca]))?;
    let plain = output(ROOT.rocketmq()?.args(users));
    anyhow::ensure!(plain.is_err(), "the master served a client without TLS");
    Ok(())
}

pub(super) fn our_keys(servers: &Servers) -> Keys {
    let mut keys = servers.certificates.keys(PeerMode::Require);
    keys.push(("tls.server.mode", "enforcing".to_owned()));
    keys
}

/// These cover remoting, also between servers. Java cannot encrypt its replication.
pub(super) fn java_options(servers: &Servers) -> [String; 6] {
    [
        "-Dtls.server.mode=enforcing".to_owned(),
        "-Dtls.test.mode.enable=false".to_owned(),
        "-Dtls.client.authServer=true".to_owned(),
        format!("-Dtls.server.certPath={}", servers.file("tls.crt")),
        format!("-Dtls.server.keyPath={}", servers.file("tls.key")),
        format!("-Dtls.client.trustCertPath={}", servers.file("ca.crt")),
    ]
}

/// Java's cheapest settings: it remembers the verdicts on a connection, and has no timer wheel to scan.
pub(super) fn java_broker_keys() -> Keys {
    const PACKAGE: &str = "org.apache.rocketmq.auth";
    vec![
        ("innerClientAuthenticationCredentials", ROOT.json()),
        (
            "authenticationStrategy",
            format!("{PACKAGE}.authentication.strategy.StatefulAuthenticationStrategy"),
        ),
        (
            "authorizationStrategy",
            format!("{PACKAGE}.authorization.strategy.StatefulAuthorizationStrategy"),
        ),
        ("timerWheelEnable", "false".to_owned()),
    ]
}
