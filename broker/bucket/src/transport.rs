//! HTTP for a store's client. The library's own limits a whole request, which fails large objects on a slow link.
//!
//! **Invariant:** a request fails only after a time without progress, and one for the host's identity never goes
//! to a proxy.

use std::{io, sync::Arc, time::Duration};

use futures::{future::BoxFuture, stream};
use http_body_util::{BodyExt as _, StreamBody};
use object_store::{
    ClientConfigKey, ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
        HttpResponseBody, HttpService,
    },
};
use reqwest::{Body, Certificate};
use tokio::{sync::Notify, time::timeout};

/// An upload shows progress with each piece of this size.
pub(crate) const PIECE_BYTES: usize = 64 << 10;
/// Long enough for a slow link to drain the socket's buffer.
const STALL_MAX: Duration = Duration::from_mins(3);
const CONNECT_MAX: Duration = Duration::from_secs(5);
/// A host that is in no cloud should learn soon that it has no identity.
const IDENTITY_CONNECT_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Connector {
    pub(crate) roots: Vec<Certificate>,
    pub(crate) allows_http: bool,
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let builder = reqwest::Client::builder()
            .user_agent(concat!("rocketmq/", env!("CARGO_PKG_VERSION")))
            .tls_certs_merge(self.roots.clone())
            .http1_only();
        // The library turns this option on exactly for the identity services of the host.
        let allows_http = options.get_config_value(&ClientConfigKey::AllowHttp);
        let builder = if allows_http.as_deref() == Some("true") {
            builder.no_proxy().connect_timeout(IDENTITY_CONNECT_MAX)
        } else {
            builder
                .https_only(!self.allows_http)
                .connect_timeout(CONNECT_MAX)
        };
        let client = builder
            .build()
            .map_err(|error| object_store::Error::Generic {
                store: "HTTP client",
                source: error.into(),
            })?;
        Ok(HttpClient::new(Transport(client)))
    }
}

#[derive(Debug)]
struct Transport(reqwest::Client);

impl HttpService for Transport {
    fn call<'a, 'call>(
        &'a self,
        request: HttpRequest,
    ) -> BoxFuture<'call, Result<HttpResponse, HttpError>>
    where
        'a: 'call,
        Self: 'call,
    {
        Box::pin(async move {
            let progress = Arc::new(Notify::new());
            let sent = progress.clone();
            let request = request.map(|body| match body.as_bytes() {
                Some(bytes) => Body::from(bytes.clone()),
                None => Body::wrap(body.map_frame(move |piece| {
                    sent.notify_one();
                    piece
                })),
            });
            let response = self.0.execute(request.try_into().map_err(failed)?);
            let response = unless_stalled(response, &progress).await?.map_err(failed)?;
            Ok(http::Response::<Body>::from(response).map(download))
        })
    }
}

async fn unless_stalled<T>(
    work: impl Future<Output = T>,
    progress: &Notify,
) -> Result<T, HttpError> {
    tokio::select! {
        outcome = work => Ok(outcome),
        () = async { while timeout(STALL_MAX, progress.notified()).await.is_ok() {} } => Err(stalled()),
    }
}

fn download(body: Body) -> HttpResponseBody {
    let pieces = stream::try_unfold(body, |mut body| async move {
        let piece = timeout(STALL_MAX, body.frame())
            .await
            .map_err(|_| stalled())?;
        Ok(piece.transpose().map_err(failed)?.map(|it| (it, body)))
    });
    HttpResponseBody::new(StreamBody::new(pieces))
}

fn stalled() -> HttpError {
    HttpError::new(
        HttpErrorKind::Timeout,
        io::Error::from(io::ErrorKind::TimedOut),
    )
}

/// Every request of an archive may be repeated, and this kind tells the library so. A URL can hold a signature.
fn failed(error: reqwest::Error) -> HttpError {
    HttpError::new(HttpErrorKind::Request, error.without_url())
}

#[cfg(test)]
mod tests {
    use futures::StreamExt as _;
    use tokio::{
        io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
        net::TcpListener,
        task::JoinSet,
        time::sleep,
    };

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_transfer_may_take_any_time_while_it_makes_progress() {
        for (pause, succeeds) in [(STALL_MAX / 2, true), (STALL_MAX * 2, false)] {
            let pieces = || stream::iter(0..10).then(move |_| sleep(pause));
            let progress = Notify::new();
            let upload = pieces().map(|()| progress.notify_one()).count();
            assert_eq!(unless_stalled(upload, &progress).await.is_ok(), succeeds);
            let body = Body::wrap_stream(pieces().map(|()| io::Result::Ok("piece")));
            assert_eq!(download(body).bytes().await.is_ok(), succeeds);
        }
    }

    /// A server on loopback that gives every request this status.
    async fn server(tasks: &mut JoinSet<()>, status: u16) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        tasks.spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let (mut socket, mut head) = (BufReader::new(socket), String::new());
                while socket.read_line(&mut head).await.unwrap() > 2 {}
                let response = format!("HTTP/1.1 {status} X\r\ncontent-length: 0\r\n\r\n");
                socket.write_all(response.as_bytes()).await.unwrap();
            }
        });
        url
    }

    #[tokio::test]
    async fn the_store_is_reached_through_the_proxy_and_an_identity_service_is_not() {
        const DIRECT: u16 = 201;
        const PROXIED: u16 = 202;
        // A process cannot safely change its own environment, so the test runs again in a child.
        let Ok(url) = std::env::var("RMQ_TEST_SERVER") else {
            let mut tasks = JoinSet::new();
            let mut child = std::process::Command::new(std::env::current_exe().unwrap());
            child
                .arg("the_store_is_reached_through_the_proxy")
                .env_clear();
            child.env("RMQ_TEST_SERVER", server(&mut tasks, DIRECT).await);
            child.env("HTTP_PROXY", server(&mut tasks, PROXIED).await);
            let output = tokio::task::spawn_blocking(move || child.output()).await;
            let printed = String::from_utf8(output.unwrap().unwrap().stdout).unwrap();
            assert!(printed.contains("ok. 1 passed"), "{printed}");
            return;
        };
        let _ = rustls::crypto::ring::default_provider().install_default();
        let root = Certificate::from_der(&webpki_root_certs::TLS_SERVER_ROOT_CERTS[0]).unwrap();
        let connector = Connector {
            roots: vec![root],
            allows_http: true,
        };
        for (is_identity, status) in [(false, PROXIED), (true, DIRECT)] {
            let client = connector
                .connect(&ClientOptions::new().with_allow_http(is_identity))
                .unwrap();
            let request = http::Request::get(&url)
                .body(Vec::<u8>::new().into())
                .unwrap();
            assert_eq!(client.execute(request).await.unwrap().status(), status);
        }
    }
}
