//! The way to the API server of a kubeconfig, through the proxy that kubectl would take.
//!
//! kube chooses differently: it compares `NO_PROXY` with the proxy instead of the server, lets it override the
//! kubeconfig's `proxy-url`, and ignores `HTTP_PROXY`. So the rules of Go's `httpproxy` are applied here.
//!
//! **Invariant:** no error shows a proxy's URL, which may hold a password.

use anyhow::Context as _;
use http::Uri;
use ipnet::IpNet;
use kube::Config;
use kube::config::{KubeConfigOptions, Kubeconfig, KubeconfigError};
use std::net::IpAddr;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

/// The settings of this context, or of the current one.
pub(crate) async fn read(context: Option<String>) -> anyhow::Result<Config> {
    let file = Kubeconfig::read()?;
    let own = own_proxy(&file, context.as_ref());
    let options = KubeConfigOptions {
        context,
        ..KubeConfigOptions::default()
    };
    let mut config = match Config::from_custom_kubeconfig(file, &options).await {
        Err(KubeconfigError::ParseNoProxy(_)) => return Err(restart_with_tidy_exceptions()),
        read => read?,
    };
    let proxy = own.or_else(|| proxy_for(&config.cluster_url, variable));
    config.proxy_url = proxy.as_deref().map(parse_proxy).transpose()?;
    Ok(config)
}

/// The `proxy-url` of a context's cluster.
fn own_proxy(file: &Kubeconfig, context: Option<&String>) -> Option<String> {
    let name = context.or(file.current_context.as_ref())?;
    let context = file.contexts.iter().find(|it| it.name == *name)?;
    let name = &context.context.as_ref()?.cluster;
    let cluster = file.clusters.iter().find(|it| it.name == *name)?;
    let url = cluster.cluster.as_ref()?.proxy_url.clone();
    url.filter(|it| !it.is_empty())
}

/// A variable that is not empty, by its name in upper or else in lower case.
fn variable(name: &str) -> Option<String> {
    let names = [name.to_owned(), name.to_lowercase()];
    let mut values = names.iter().filter_map(|it| std::env::var(it).ok());
    values.find(|it| !it.is_empty())
}

/// The proxy that the environment names for a server.
fn proxy_for(server: &Uri, variable: impl Fn(&str) -> Option<String>) -> Option<String> {
    let is_plain = server.scheme_str() == Some("http");
    let host = server.host()?.trim_matches(['[', ']']).to_lowercase();
    let port = server.port_u16().unwrap_or(if is_plain { 80 } else { 443 });
    let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let exceptions = variable("NO_PROXY").unwrap_or_default().to_lowercase();
    if is_local
        || exceptions
            .split(',')
            .any(|it| covers(it.trim(), &host, port))
    {
        return None;
    }
    variable(if is_plain {
        "HTTP_PROXY"
    } else {
        "HTTPS_PROXY"
    })
}

/// Whether an entry of `NO_PROXY` means this server. A name covers its subdomains; with a leading dot, only those.
fn covers(entry: &str, host: &str, port: u16) -> bool {
    if entry == "*" {
        return true;
    }
    let name = entry.strip_suffix(&format!(":{port}")).unwrap_or(entry);
    if let Ok(ip) = host.parse::<IpAddr>() {
        let is_ip = |text: &str| text.trim_matches(['[', ']']).parse() == Ok(ip);
        return is_ip(entry)
            || is_ip(name)
            || entry.parse().is_ok_and(|net: IpNet| net.contains(&ip));
    }
    let name = name
        .strip_prefix('*')
        .filter(|it| it.starts_with('.'))
        .unwrap_or(name);
    let domain = name.strip_prefix('.').unwrap_or(name);
    !domain.is_empty() && (host == name || host.ends_with(&format!(".{domain}")))
}

fn parse_proxy(text: &str) -> anyhow::Result<Uri> {
    const ADVICE: &str = "check proxy-url in the kubeconfig, HTTPS_PROXY and HTTP_PROXY";
    let (scheme, rest) = text.split_once("://").unwrap_or(("http", text));
    let scheme = match scheme.to_lowercase().as_str() {
        "http" => "http",
        "https" => "https",
        // With either, the proxy resolves the server's name.
        "socks5" | "socks5h" => "socks5",
        _ => anyhow::bail!("the proxy's scheme is not http, https or socks5: {ADVICE}"),
    };
    let url = format!("{scheme}://{rest}").parse();
    url.with_context(|| format!("the proxy's address is no URL: {ADVICE}"))
}

/// kube reads no kubeconfig while `NO_PROXY` has an entry that it cannot parse, such as the empty one after a last
/// comma. Such entries match no server. Safe Rust cannot change its own environment, so the program starts again
/// without them; it has done nothing yet. Returns why it could not.
fn restart_with_tidy_exceptions() -> anyhow::Error {
    let given = variable("NO_PROXY").unwrap_or_default();
    let is_sound = |entry: &&str| {
        entry.parse::<IpNet>().is_ok()
            || entry.parse::<IpAddr>().is_ok()
            || entry.parse().is_ok_and(|it: Uri| it.host().is_some())
    };
    let entries: Vec<_> = given.split(',').map(str::trim).collect();
    let sound: Vec<_> = entries.iter().copied().filter(is_sound).collect();
    let tidy = if entries.contains(&"*") {
        "*".to_owned()
    } else {
        sound.join(",")
    };
    let advice =
        "cannot use NO_PROXY: list only names, addresses and CIDR ranges, separated by commas";
    let mut arguments = std::env::args_os();
    match (std::env::current_exe(), arguments.next()) {
        (Ok(program), Some(name)) if tidy != given => {
            let mut again = Command::new(program);
            again.arg0(name).args(arguments);
            again.env("NO_PROXY", tidy).env_remove("no_proxy");
            anyhow::Error::from(again.exec()).context(advice)
        }
        _ => anyhow::anyhow!(advice),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy(server: &str, exceptions: &str) -> Option<String> {
        proxy_for(&server.parse().unwrap(), |name| {
            Some(if name == "NO_PROXY" { exceptions } else { name }.to_owned())
        })
    }

    #[test]
    fn the_scheme_of_the_server_chooses_the_variable_and_loopback_needs_no_proxy() {
        assert_eq!(proxy("https://api.test", "").unwrap(), "HTTPS_PROXY");
        assert_eq!(proxy("http://api.test", "").unwrap(), "HTTP_PROXY");
        for server in [
            "https://localhost:6443",
            "https://127.0.0.1",
            "https://[::1]:6443",
        ] {
            assert_eq!(proxy(server, ""), None, "{server}");
        }
    }

    #[test]
    fn exceptions_are_compared_with_the_server_as_kubectl_compares_them() {
        for (server, exceptions, is_direct) in [
            ("https://api.corp.test:6443", "other, API.corp.test", true),
            ("https://api.corp.test:6443", "corp.test", true),
            ("https://api.corp.test:6443", "*.corp.test", true),
            ("https://api.corp.test:6443", ".corp.test:6443", true),
            ("https://api.corp.test:6443", "corp.test:443", false),
            ("https://api.corp.test", "corp.test:443", true),
            ("https://api.corp.test", ".api.corp.test", false),
            ("https://api.corp.test", "orp.test,,", false),
            ("https://api.corp.test", "other,*", true),
            ("https://192.0.2.7:6443", "192.0.2.0/24", true),
            ("https://192.0.2.7:6443", "192.0.2.7:6443", true),
            ("https://192.0.2.7:6443", "2.7,192.0.3.0/24", false),
            ("https://[2001:db8::1]:6443", "2001:db8::1", true),
            ("https://[2001:db8::1]:6443", "[2001:db8::1]:6443", true),
        ] {
            assert_eq!(
                proxy(server, exceptions).is_none(),
                is_direct,
                "{server} {exceptions}"
            );
        }
    }

    #[test]
    fn a_proxy_needs_no_scheme_and_an_error_does_not_show_its_password() {
        assert_eq!(parse_proxy("proxy:3128").unwrap(), "http://proxy:3128/");
        assert_eq!(
            parse_proxy("socks5h://proxy:1080").unwrap().scheme_str(),
            Some("socks5")
        );
        for wrong in ["ftp://me:secret@proxy", "http://me:secret@pro xy"] {
            let error = format!("{:#}", parse_proxy(wrong).unwrap_err());
            assert!(
                error.contains("HTTPS_PROXY") && !error.contains("secret"),
                "{error}"
            );
        }
    }
}
