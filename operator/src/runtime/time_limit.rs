//! A time limit for every call to the API server. kube has none, so a stalled connection would block its caller
//! for good.
//!
//! **Invariant:** a call returns its whole response or fails within [`LIMIT`]. Of a stream only the headers are
//! awaited here; [`super::watch`] opens a silent one again.

use http::{Request, Response};
use kube::client::Body;
use kube::{Client, Config};
use std::time::Duration;

/// Longer than the limits of callers that are in a hurry, and enough for a page of a large list.
const LIMIT: Duration = Duration::from_secs(30);

/// The API server sends the headers of a watch before it has any event.
const WATCH_LIMIT: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
#[error("the Kubernetes API server did not respond within {} s", .0.as_secs())]
struct TimedOut(Duration);

/// Has connections closed that were silent for [`LIMIT`], idle ones too. When the path to the API server dies without
/// a reset, each connection in the pool would otherwise cost another call its whole time.
pub fn close_silent_connections(config: &mut Config) {
    config.read_timeout = Some(LIMIT);
    config.reset_reader_on_write = true;
}

/// Returns a client whose calls fail when the API server takes too long. The stalled connection is closed.
#[must_use]
pub fn time_limited(client: Client) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = tower::service_fn(move |request| {
        let limit = if asks(&request, "watch=true") {
            WATCH_LIMIT
        } else {
            LIMIT
        };
        let call = tokio::time::timeout(limit, call(client.clone(), request));
        async move { (call.await).unwrap_or_else(|_| Err(kube::Error::Service(TimedOut(limit).into()))) }
    });
    Client::new(service, namespace)
}

fn asks(request: &Request<Body>, pair: &str) -> bool {
    let query = request.uri().query().unwrap_or_default();
    query.split('&').any(|it| it == pair)
}

async fn call(client: Client, request: Request<Body>) -> kube::Result<Response<Body>> {
    let is_stream = asks(&request, "watch=true") || asks(&request, "follow=true");
    let response = client.send(request).await?;
    if is_stream {
        return Ok(response);
    }
    let (head, body) = response.into_parts();
    Ok(Response::from_parts(
        head,
        body.collect_bytes().await?.into(),
    ))
}
