//! `rocketmq health`: asks a role's health page, for images that have no curl.
//!
//! **Invariant:** exit code 0 only if the page answered 2xx within the time; every wait has an end.

use crate::security::TlsArgs;
use anyhow::Context as _;
use rmq_http::GetOptions;
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_millis(500);

/// `rocketmq health`
#[derive(Debug, clap::Args)]
pub(crate) struct HealthArgs {
    /// URL of the endpoint, such as http://HOST:PORT/readyz
    url: String,
    /// Keep retrying for up to this many seconds until the check succeeds
    #[arg(
        long, value_name = "SECONDS", default_value_t = 0,
        value_parser = crate::admin::time::seconds(0..=u64::from(u32::MAX))
    )]
    within: u64,
    #[command(flatten)]
    tls: TlsArgs,
}

pub(crate) fn run(args: &HealthArgs) -> anyhow::Result<()> {
    let deadline = Instant::now() + Duration::from_secs(args.within);
    let options = GetOptions {
        tls: args.tls.resolve()?,
        ..GetOptions::default()
    };
    let runtime = crate::runtime::single()?;
    loop {
        match runtime.block_on(ask(&args.url, &options)) {
            Ok(()) => return Ok(()),
            Err(error) if Instant::now() + PAUSE >= deadline => return Err(error),
            Err(_) => std::thread::park_timeout(PAUSE),
        }
    }
}

async fn ask(url: &str, options: &GetOptions) -> anyhow::Result<()> {
    let response = rmq_http::get(url, options)
        .await
        .with_context(|| format!("cannot get {url}"))?;
    anyhow::ensure!(
        response.status.is_success(),
        "{url} returned {}: {}",
        response.status.as_str(),
        response.body.trim()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;

    fn check(url: String, within: u64) -> anyhow::Result<()> {
        let tls = TlsArgs::default();
        run(&HealthArgs { url, within, tls })
    }

    /// A page that gives these answers, one a connection.
    fn page(answers: &'static [&'static str]) -> String {
        let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let url = format!("http://{}/readyz", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            for answer in answers {
                let (mut stream, _) = listener.accept().unwrap();
                let mut request = Vec::new();
                let mut part = [0; 1024];
                // A request may come in pieces.
                while !request.ends_with(b"\r\n\r\n") {
                    let length = stream.read(&mut part).unwrap();
                    assert!(length > 0, "the request ended early");
                    request.extend_from_slice(&part[..length]);
                }
                assert!(request.starts_with(b"GET /readyz HTTP/1.1\r\n"));
                stream.write_all(answer.as_bytes()).unwrap();
            }
        });
        url
    }

    #[test]
    fn a_page_that_is_not_well_is_an_error_with_its_words() {
        let url = page(&["HTTP/1.1 503 Service Unavailable\r\n\r\nstarting\n"]);
        let error = check(url, 0).unwrap_err().to_string();
        assert!(
            error.contains("503") && error.contains("starting"),
            "{error}"
        );
    }

    #[test]
    fn a_page_that_becomes_well_in_time_is_well() {
        let url = page(&["HTTP/1.1 503 No\r\n\r\n", "", "HTTP/1.1 200 OK\r\n\r\nok\n"]);
        check(url, 60).unwrap();
    }

    #[test]
    fn an_address_that_is_none_is_an_error() {
        for url in [
            "127.0.0.1:1/readyz",
            "http://127.0.0.1:99999/readyz",
            "http:///readyz",
        ] {
            let url = url.to_owned();
            assert!(check(url, 0).is_err());
        }
    }
}
