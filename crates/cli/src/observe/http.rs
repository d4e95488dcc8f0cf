//! The socket of the health page: HTTP/1.1, one request per connection.
//!
//! **Invariant:** bounded whoever connects: at most 64 connections, 8 KiB of head, five seconds
//! each; the oldest makes room for a new one, so that silent peers keep no probe waiting. It runs
//! beside the role, so that a start that takes long, or a hung role, can be seen.

use super::page::{self, Part};
use super::scrape::Scraper;
use super::{HealthSource, Starting};
use anyhow::Context as _;
use axum::extract::State;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::http::{StatusCode, Uri};
use axum::response::IntoResponse;
use axum::{Extension, Router, routing};
use rmq_http::{Remote, ServeOptions};
use rmq_net::tls::{Protocol, Tls, TlsMode};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

const DEADLINE: Duration = Duration::from_secs(5);
/// Leaves time to respond with the vital metrics.
const SCRAPE_DEADLINE: Duration = Duration::from_secs(4);

struct Shared {
    role: &'static str,
    starting: Starting,
    source: OnceLock<Arc<dyn HealthSource>>,
    stopping: AtomicBool,
    scraper: Scraper,
    tls: Tls,
}

/// The health page of a role.
pub(crate) struct Observer {
    addr: SocketAddr,
    shared: Arc<Shared>,
    // Dropping it ends the page.
    _tasks: JoinSet<()>,
}

impl Observer {
    /// Opens the page; until [`Observer::attach`] it says that the role is starting.
    /// It also speaks HTTPS if `tls` has a certificate.
    pub(crate) fn bind(
        addr: SocketAddr,
        role: &'static str,
        starting: Starting,
        tls: Tls,
    ) -> anyhow::Result<Self> {
        let listener = rmq_net::listen(addr)
            .and_then(TcpListener::from_std)
            .with_context(|| {
                format!(
                    "cannot listen on {addr} for metrics and health (--http sets another address)"
                )
            })?;
        let addr = listener
            .local_addr()
            .map(rmq_net::canonical)
            .context("cannot get the address of the metrics and health endpoint")?;
        let options = ServeOptions {
            // Probes keep working over HTTP, whatever clients have to use.
            tls: tls
                .acceptor(Protocol::Http)
                .map(|acceptor| acceptor.with_mode(TlsMode::Permissive)),
            lifetime: Some(DEADLINE),
            keep_alive: false,
            ..ServeOptions::default()
        };
        let shared = Arc::new(Shared {
            role,
            starting,
            source: OnceLock::new(),
            stopping: AtomicBool::new(false),
            scraper: Scraper::default(),
            tls,
        });
        let mut tasks = JoinSet::new();
        let pages = routing::get(respond).with_state(Arc::clone(&shared));
        let router = Router::new().fallback_service(pages);
        tasks.spawn(rmq_http::serve(listener, router, options));
        Ok(Self {
            addr,
            shared,
            _tasks: tasks,
        })
    }

    pub(crate) fn local_addr(&self) -> SocketAddr {
        self.addr
    }

    /// The role runs: from now on it is asked.
    pub(crate) fn attach(&self, source: Arc<dyn HealthSource>) {
        let _ = self.shared.source.set(source);
    }

    /// The role was asked to stop: it is not ready from now on.
    pub(crate) fn stopping(&self) {
        self.shared.stopping.store(true, Ordering::Release);
    }
}

async fn respond(
    State(shared): State<Arc<Shared>>,
    Extension(remote): Extension<Remote>,
    uri: Uri,
) -> impl IntoResponse {
    let (state, restore) = (shared.starting.state(), shared.starting.restore());
    let part = match shared.source.get() {
        None if restore.as_ref().is_some_and(page::is_under_way) => Part::Restoring(&state),
        None => Part::Starting(&state),
        Some(source) if shared.stopping.load(Ordering::Acquire) => Part::Stopping(&**source),
        Some(source) => Part::Running(&**source),
    };
    let (status, body) = match uri.path() {
        "/metrics" if shared.tls.settings().metrics_required && !remote.encrypted => {
            let reason = "metricsTlsRequired is set: request /metrics over HTTPS\n";
            (StatusCode::FORBIDDEN, reason.to_owned())
        }
        "/metrics" => {
            let mut text = page::metrics(shared.role, part);
            if let Some(source) = shared.source.get() {
                text += &shared.scraper.scrape(source, SCRAPE_DEADLINE).await;
            }
            shared.starting.metrics(&mut text);
            shared.tls.write_metrics(&mut text);
            (StatusCode::OK, text)
        }
        "/restore" => page::restore(restore.as_ref(), &shared.starting.source_groups(), part),
        path => page::probe(path, part),
    };
    let headers = [
        (CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8"),
        (CACHE_CONTROL, "no-store"),
    ];
    (status, headers, body)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;

    struct Sound;

    fn bind(addr: SocketAddr) -> anyhow::Result<Observer> {
        Observer::bind(
            addr,
            "test",
            Arc::new(|| "reading".to_owned()),
            Tls::default(),
        )
    }

    impl HealthSource for Sound {
        fn live(&self) -> Result<(), String> {
            Ok(())
        }
        fn ready(&self) -> Result<(), String> {
            Ok(())
        }
        fn metrics(&self, _: &mut String) {}
    }

    async fn get_text(addr: SocketAddr, path: &str) -> String {
        send(addr, &format!("GET {path}")).await
    }

    async fn send(addr: SocketAddr, request: &str) -> String {
        let mut stream = TcpStream::connect(addr).await.unwrap();
        stream
            .write_all(format!("{request} HTTP/1.1\r\n\r\n").as_bytes())
            .await
            .unwrap();
        let mut text = String::new();
        stream.read_to_string(&mut text).await.unwrap();
        text
    }

    async fn get(addr: SocketAddr, path: &str) -> String {
        let text = get_text(addr, path).await;
        text.split(' ').nth(1).unwrap_or_default().to_owned()
    }

    #[tokio::test]
    async fn the_page_is_there_before_the_role_and_follows_it_to_its_stop() {
        let observer = bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let addr = observer.local_addr();
        assert_eq!(get(addr, "/readyz").await, "503");
        assert!(get_text(addr, "/startupz").await.ends_with("reading\n"));
        observer.attach(Arc::new(Sound));
        assert_eq!(get(addr, "/readyz").await, "200");
        observer.stopping();
        assert_eq!(get(addr, "/readyz").await, "503");
        assert_eq!(get(addr, "/livez").await, "200");
    }

    #[tokio::test]
    async fn only_get_and_head_of_the_known_paths_are_served() {
        let observer = bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let addr = observer.local_addr();
        assert_eq!(get(addr, "/").await, "404");
        assert_eq!(get(addr, "/metrics?x=1").await, "200");
        assert!(send(addr, "POST /livez").await.starts_with("HTTP/1.1 405"));
        assert!(send(addr, "\u{0}\u{1}").await.starts_with("HTTP/1.1 400"));
        let head = send(addr, "HEAD /livez").await;
        assert!(head.starts_with("HTTP/1.1 200") && head.ends_with("\r\n\r\n"));
    }

    #[tokio::test]
    async fn a_taken_port_is_an_error_that_names_it() {
        let first = bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let error = bind(first.local_addr()).err().unwrap();
        assert!(format!("{error:#}").contains(&first.local_addr().to_string()));
    }
}
