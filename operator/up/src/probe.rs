//! Probes as a kubelet makes them: HTTP GET with a deadline; 2xx is success.
//!
//! **Invariant:** a probe ends within its deadline and reads a bounded answer. A role that cannot
//! be reached is not ready, whatever the reason.

use std::net::SocketAddr;

use rmq_http::{GetOptions, Response};

/// Asks `path` of the health page at `addr`; the error is what a person should read.
pub(crate) async fn get(addr: SocketAddr, path: &str) -> Result<(), String> {
    let response = rmq_http::get(&format!("http://{addr}{path}"), &GetOptions::default()).await;
    judge(&response.map_err(|error| format!("{path}: {error}"))?)
}

fn judge(response: &Response) -> Result<(), String> {
    match response.body.trim() {
        _ if response.status.is_success() => Ok(()),
        "" => Err(format!("HTTP {}", response.status.as_str())),
        reason => Err(reason.chars().take(300).collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_is_judged_by_its_code_and_the_body_is_the_reason() {
        let judged = |status: u16, body: &str| {
            judge(&Response {
                status: status.try_into().unwrap(),
                body: body.to_owned(),
            })
        };
        assert_eq!(judged(200, "ok"), Ok(()));
        assert_eq!(
            judged(503, "not registered\n"),
            Err("not registered".to_owned())
        );
        assert_eq!(judged(404, ""), Err("HTTP 404".to_owned()));
    }

    #[tokio::test]
    async fn nobody_there_is_not_ready() {
        let port = rmq_net::ReservedPort::take(([127, 0, 0, 1], 0).into()).unwrap();
        let addr = port.addr();
        assert!(
            get(addr, "/readyz")
                .await
                .unwrap_err()
                .starts_with("/readyz: ")
        );
    }
}
