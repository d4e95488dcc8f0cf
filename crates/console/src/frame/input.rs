//! What a request carries: parameters from its path, query and body, its cookies and its headers.

use std::{collections::BTreeSet, net::IpAddr, time::Duration};

use axum::{
    RequestPartsExt as _,
    extract::{RawPathParams, Request},
    http::{HeaderMap, Method, Uri},
};
use jiff::tz::Offset;
use parking_lot::Mutex;
use serde_json::Value;

use super::error::{Error, Kind, Result};

const BODY_BYTES_MAX: usize = 1024 * 1024;
const BODY_TIMEOUT: Duration = Duration::from_secs(10);
const PARAMS_MAX: usize = 2000;

pub(super) type Params = Vec<(String, String)>;

/// No `Debug`: parameters and headers hold passwords.
pub(super) struct Input {
    pub(super) is_post: bool,
    pub(super) uri: Uri,
    pub(super) remote: Option<IpAddr>,
    /// The first value of a name wins, so a form cannot override the path.
    pub(super) params: Params,
    /// The names of the parameters that have been looked up.
    used: Mutex<BTreeSet<String>>,
    headers: HeaderMap,
}

impl Input {
    /// Reads a request. After an error, the input is still enough to render the error page.
    pub(super) async fn read(request: Request) -> (Self, Result<()>) {
        let (mut parts, body) = request.into_parts();
        let mut params = Params::new();
        if let Ok(path) = parts.extract::<RawPathParams>().await {
            params.extend(
                path.iter()
                    .map(|(name, value)| (name.to_owned(), value.to_owned())),
            );
        }
        params.extend(parse_form(parts.uri.query().unwrap_or_default().as_bytes()));
        let mut input = Self {
            is_post: parts.method == Method::POST,
            remote: parts
                .extensions
                .get::<rmq_http::Remote>()
                .map(|remote| remote.addr.ip()),
            uri: parts.uri,
            params,
            used: Mutex::default(),
            headers: parts.headers,
        };
        let outcome = if input.is_post {
            input.read_body(body).await
        } else {
            Ok(())
        };
        (input, outcome)
    }

    async fn read_body(&mut self, body: axum::body::Body) -> Result<()> {
        let body = tokio::time::timeout(BODY_TIMEOUT, axum::body::to_bytes(body, BODY_BYTES_MAX))
            .await
            .map_err(|_| Error::invalid("the request body did not arrive within 10 s"))?
            .map_err(|_| Error::new(Kind::TooLarge, "a request body may have at most 1 MiB"))?;
        let params = if self.is_json() {
            parse_json(&body)?
        } else {
            parse_form(&body)
        };
        if params.len() > PARAMS_MAX {
            return Err(Error::new(
                Kind::TooLarge,
                format!("a request may have at most {PARAMS_MAX} parameters"),
            ));
        }
        self.params.extend(params);
        Ok(())
    }

    pub(super) fn param(&self, name: &str) -> Option<&str> {
        self.values(name).next()
    }

    /// The values of a parameter that are not empty.
    pub(super) fn values<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        self.used.lock().insert(name.to_owned());
        self.params
            .iter()
            .filter(move |(key, value)| key == name && !value.is_empty())
            .map(|(_, value)| value.as_str())
    }

    /// A parameter that has a value, but that nothing has looked up.
    pub(super) fn unused(&self) -> Option<&str> {
        let used = self.used.lock();
        self.params
            .iter()
            .filter(|(name, value)| !value.is_empty() && !used.contains(name))
            .map(|(name, _)| name.as_str())
            .find(|name| !matches!(*name, "csrf" | "confirm" | "lang"))
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    pub(super) fn cookie(&self, name: &str) -> Option<&str> {
        // Another application on the same host may have set a cookie that is not ASCII.
        let headers = self.headers.get_all("cookie").iter();
        headers
            .flat_map(|header| header.as_bytes().split(|byte| *byte == b';'))
            .find_map(|pair| {
                str::from_utf8(pair)
                    .ok()?
                    .trim()
                    .strip_prefix(name)?
                    .strip_prefix('=')
            })
    }

    /// Whether a proxy in front says that the browser uses TLS.
    pub(super) fn is_https(&self) -> bool {
        let first = self
            .header("x-forwarded-proto")
            .and_then(|it| it.split(',').next());
        first == Some("https")
    }

    pub(super) fn is_json(&self) -> bool {
        let media_type = self
            .header("content-type")
            .and_then(|value| value.split(';').next());
        media_type.is_some_and(|value| value.trim().eq_ignore_ascii_case("application/json"))
    }

    pub(super) fn language(&self) -> &'static str {
        let wanted = self
            .param("lang")
            .or_else(|| self.cookie("rmq_lang"))
            .or_else(|| self.header("accept-language"));
        if wanted.is_some_and(|tag| tag.starts_with("zh")) {
            "zh"
        } else {
            "en"
        }
    }

    /// The browser's offset from UTC, which the script stores in minutes.
    pub(super) fn zone(&self) -> Offset {
        let minutes = self
            .cookie("rmq_zone")
            .and_then(|text| text.parse::<i16>().ok());
        minutes
            .and_then(|minutes| Offset::from_seconds(i32::from(minutes) * 60).ok())
            .unwrap_or(Offset::UTC)
    }
}

pub(super) fn parse_form(bytes: &[u8]) -> Params {
    form_urlencoded::parse(bytes)
        .into_owned()
        .take(PARAMS_MAX + 1)
        .collect()
}

/// Reads a flat object; an array gives its name several values.
fn parse_json(bytes: &[u8]) -> Result<Params> {
    let object: serde_json::Map<String, Value> =
        serde_json::from_slice(bytes).map_err(|error| {
            Error::invalid(format!("the request body must be a JSON object: {error}"))
        })?;
    let mut params = Params::new();
    for (name, value) in object {
        if name.len() > 64 {
            return Err(Error::invalid("a parameter name may have at most 64 bytes"));
        }
        let values = if let Value::Array(values) = value {
            values
        } else {
            vec![value]
        };
        for value in values.into_iter().take(PARAMS_MAX + 1 - params.len()) {
            match value {
                Value::Null => {}
                Value::String(text) => params.push((name.clone(), text)),
                Value::Bool(_) | Value::Number(_) => params.push((name.clone(), value.to_string())),
                Value::Array(_) | Value::Object(_) => {
                    return Err(Error::invalid(format!(
                        "{name} must be a string, a number, a boolean or a list of them"
                    )));
                }
            }
        }
    }
    Ok(params)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_json_body_gives_the_same_parameters_as_a_form() {
        let json = parse_json(br#"{"all":true,"id":["a","b c"],"none":null,"rate":5}"#);
        assert_eq!(json.unwrap(), parse_form(b"all=true&id=a&id=b+c&rate=5"));
    }

    #[test]
    fn nested_json_is_refused_by_name() {
        let error = parse_json(br#"{"spec":{"queues":4}}"#).unwrap_err();
        assert!(error.to_string().starts_with("spec must be"));
    }
}
