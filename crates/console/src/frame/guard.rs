//! Defences against other web sites: the Host check, CSRF tokens and the security headers.

use std::{
    net::IpAddr,
    sync::atomic::{AtomicU64, Ordering},
};

use axum::http::{HeaderMap, HeaderValue, uri::Authority};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::{
    hmac,
    rand::{SecureRandom as _, SystemRandom},
};

use super::{Error, Result, input::Input};

/// Identifies a browser. Logging in replaces its value with the key of a session.
pub(super) const SESSION_COOKIE: &str = "rmq_session";

const HEADERS: [(&str, &str); 7] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
         connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("x-frame-options", "DENY"),
    ("referrer-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("x-robots-tag", "noindex"),
    ("cache-control", "no-store"),
];

pub(super) fn add_headers(headers: &mut HeaderMap) {
    for (name, value) in HEADERS {
        headers
            .entry(name)
            .or_insert(HeaderValue::from_static(value));
    }
}

/// DNS rebinding needs a name that the attacker controls, so IP addresses are always allowed.
pub(super) fn is_allowed_host(header: &str, allowed: &[String]) -> bool {
    let Ok(authority) = header.parse::<Authority>() else {
        return false;
    };
    let host = authority.host().trim_end_matches('.').to_ascii_lowercase();
    let matches = |pattern: &String| match pattern.strip_prefix('*') {
        Some(suffix) => host.ends_with(&suffix.to_ascii_lowercase()),
        None => host.eq_ignore_ascii_case(pattern),
    };
    host == "localhost"
        || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || allowed.iter().any(matches)
}

/// Whether a browser that is redirected to `path` stays on this site.
pub(super) fn is_local_path(path: &str) -> bool {
    path.starts_with('/')
        && !path.starts_with("//")
        && path
            .bytes()
            .all(|byte| byte.is_ascii_graphic() && byte != b'\\')
}

pub(crate) fn random_token() -> Result<String> {
    let mut bytes = [0; 32];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(|_| Error::internal("the system's random number generator failed"))?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}

/// The serial number of a posted form whose token [`Csrf::check`] has accepted.
pub(super) fn form_serial(input: &Input) -> Option<u64> {
    let token = input
        .param("csrf")
        .filter(|_| input.is_post && !input.is_json())?;
    token.split_once('.')?.0.parse().ok()
}

/// A form's token is a serial number, and a MAC of it and the browser's cookie, so anonymous visitors
/// cost no memory.
pub(super) struct Csrf {
    key: hmac::Key,
    next_serial: AtomicU64,
}

impl Csrf {
    pub(super) fn new() -> Result<Self> {
        Ok(Self {
            key: hmac::Key::new(hmac::HMAC_SHA256, random_token()?.as_bytes()),
            next_serial: AtomicU64::new(0),
        })
    }

    pub(super) fn token(&self, cookie: &str) -> String {
        let serial = self.next_serial.fetch_add(1, Ordering::Relaxed);
        let mac = hmac::sign(&self.key, format!("{serial}.{cookie}").as_bytes());
        format!("{serial}.{}", URL_SAFE_NO_PAD.encode(mac))
    }

    pub(super) fn check(&self, input: &Input) -> Result<()> {
        if matches!(
            input.header("sec-fetch-site"),
            Some("cross-site" | "same-site")
        ) {
            return Err(Error::forbidden("the request came from another web site"));
        }
        // Another site can send JSON only after a CORS preflight, which the console never grants.
        if input.is_json() {
            return Ok(());
        }
        let token = input.param("csrf").and_then(|token| {
            let (serial, mac) = token.split_once('.')?;
            Some((serial, URL_SAFE_NO_PAD.decode(mac).ok()?))
        });
        match (input.cookie(SESSION_COOKIE), token) {
            (Some(cookie), Some((serial, mac)))
                if hmac::verify(&self.key, format!("{serial}.{cookie}").as_bytes(), &mac)
                    .is_ok() =>
            {
                Ok(())
            }
            _ => Err(Error::forbidden(
                "the form's CSRF token is missing or has expired; reload the page, or send application/json from a script",
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_localhost_and_listed_names_are_allowed_hosts() {
        let allowed = ["MQ.example".to_owned(), "*.corp.example".to_owned()];
        for host in [
            "localhost:80",
            "127.0.0.1",
            "[::1]:8",
            "mq.EXAMPLE.:1",
            "a.corp.example",
        ] {
            assert!(is_allowed_host(host, &allowed), "{host}");
        }
        for host in [
            "",
            "localhost.example",
            "127.0.0.1.example",
            "xcorp.example",
            "a.mq.example",
        ] {
            assert!(!is_allowed_host(host, &allowed), "{host}");
        }
    }

    #[test]
    fn redirects_stay_on_this_site() {
        assert!(is_local_path("/topics?q=a"));
        for path in [
            "//a.example",
            "/\\a.example",
            "/\t/a.example",
            "https://a.example",
            "",
        ] {
            assert!(!is_local_path(path), "{path}");
        }
    }
}
