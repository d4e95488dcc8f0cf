//! A time limit for every call to the API server. kube has none, so a stalled connection would block its caller
//! for good.
//!
//! **Invariant:** a call returns its whole response or fails within [`LIMIT`]. Of a stream only the headers are
//! awaited here; kube's watcher reconnects one that stays silent.

use http::{Request, Response};
use kube::Client;
use kube::client::Body;
use std::time::Duration;

/// Longer than the limits of callers that are in a hurry, and enough for a page of a large list.
const LIMIT: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
#[error("the Kubernetes API server did not respond within {} s", LIMIT.as_secs())]
struct TimedOut;

/// Returns a client whose calls fail when the API server takes too long. The stalled connection is closed.
#[must_use]
pub fn time_limited(client: Client) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = tower::service_fn(move |request| {
        let call = tokio::time::timeout(LIMIT, call(client.clone(), request));
        async { (call.await).unwrap_or_else(|_| Err(kube::Error::Service(TimedOut.into()))) }
    });
    Client::new(service, namespace)
}

async fn call(client: Client, request: Request<Body>) -> kube::Result<Response<Body>> {
    let mut query = request.uri().query().unwrap_or_default().split('&');
    let is_stream = query.any(|pair| matches!(pair, "watch=true" | "follow=true"));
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
