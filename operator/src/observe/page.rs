//! Asks a broker's `/restart-safety` endpoint whether it may be restarted.
//!
//! **Invariant:** the request is bounded in time and bytes, and one that fails is a risk. The guard
//! also judges by what the controllers report.

use crate::model::Risk;
use rmq_http::{GetOptions, Response};
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(2);
const PATH: &str = "/restart-safety";

/// Why the broker whose endpoint is at `address` should not be restarted now.
pub(crate) async fn risks(address: &str) -> Vec<Risk> {
    let options = GetOptions {
        timeout: DEADLINE,
        ..GetOptions::default()
    };
    match rmq_http::get(&format!("http://{address}{PATH}"), &options).await {
        Ok(answer) => read(&answer),
        Err(error) => {
            tracing::debug!(address, %error, "the restart safety check failed");
            vec![Risk::NoAnswer]
        }
    }
}

fn read(response: &Response) -> Vec<Risk> {
    Risk::all_in(response.status.as_u16(), &response.body)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(status: u16, body: &str) -> Response {
        Response {
            status: status.try_into().unwrap(),
            body: body.to_owned(),
        }
    }

    #[test]
    fn an_answer_is_read_by_its_words_and_a_no_without_one_stays_a_no() {
        let risky = r#"{"safe":false,"blocking":[{"class":"lastInSync","reason":"alone"}]}"#;
        assert_eq!(read(&answer(503, risky)), [Risk::LastInSync]);
        let small = risky.replace("lastInSync", "structurallyUnsafe");
        assert_eq!(read(&answer(503, &small)), [Risk::StructurallyUnsafe]);
        assert_eq!(read(&answer(200, r#"{"safe":true,"blocking":[]}"#)), []);
        assert_eq!(read(&answer(404, "")), []);
        for odd in [answer(500, "?"), answer(503, "busy")] {
            assert_eq!(read(&odd), [Risk::NoAnswer]);
        }
    }

    #[tokio::test]
    async fn a_page_that_is_not_there_is_a_risk() {
        let port = rmq_net::ReservedPort::take(([127, 0, 0, 1], 0).into()).unwrap();
        let address = port.addr().to_string();
        assert_eq!(risks(&address).await, [Risk::NoAnswer]);
    }
}
