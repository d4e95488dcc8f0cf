//! A handler's result, which becomes either a page or JSON.
//!
//! **Invariant:** a template sees the same data that the JSON API returns.

use axum::{
    body::Body,
    http::{HeaderValue, StatusCode, header},
    response::{Html, IntoResponse as _, Response},
};
use minijinja::{Value, value::Serde};
use serde::Serialize;
use serde_json::json;

use super::{Context, Error, Result, error::Kind, guard, template::Visit};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Html,
    Json,
}

pub(crate) struct View {
    content: Content,
    status: StatusCode,
    cookies: Vec<String>,
}

enum Content {
    Data {
        template: &'static str,
        data: Value,
    },
    Download {
        file_name: String,
        content_type: &'static str,
        body: Body,
    },
    Redirect(String),
    /// A redirect to another site.
    Leave(String),
}

impl View {
    pub(crate) fn new(template: &'static str, data: &impl Serialize) -> Self {
        Self::of(Content::Data {
            template,
            data: Value::from(Serde(data)),
        })
    }

    pub(crate) fn download(
        file_name: &str,
        content_type: &'static str,
        body: impl Into<Body>,
    ) -> Self {
        let file_name = file_name.replace(
            |c: char| !c.is_ascii_alphanumeric() && !".-".contains(c),
            "_",
        );
        Self::of(Content::Download {
            file_name,
            content_type,
            body: body.into(),
        })
    }

    /// Redirects to a path of the console, given without the prefix.
    pub(crate) fn redirect(path: &str) -> Self {
        let path = if guard::is_local_path(path) {
            path
        } else {
            "/"
        };
        Self::of(Content::Redirect(path.to_owned())).status(StatusCode::SEE_OTHER)
    }

    /// Redirects to another site, whose address must not come from the request.
    pub(super) fn leave(url: String) -> Self {
        Self::of(Content::Leave(url)).status(StatusCode::SEE_OTHER)
    }

    pub(super) fn error(error: &Error, cx: &Context, format: Format) -> Self {
        if error.kind == Kind::LoginRequired && format == Format::Html {
            let here = cx.input.uri.path_and_query().map_or("/", |it| it.as_str());
            let here = here
                .strip_prefix(&cx.app.options.path_prefix)
                .unwrap_or(here);
            let next: String = form_urlencoded::byte_serialize(here.as_bytes()).collect();
            return Self::redirect(&format!("/login?next={next}"));
        }
        Self::error_in("error.html", error)
    }

    pub(super) fn error_in(template: &'static str, error: &Error) -> Self {
        Self::new(template, &json!({ "error": error })).status(error.status())
    }

    fn of(content: Content) -> Self {
        Self {
            content,
            status: StatusCode::OK,
            cookies: Vec::new(),
        }
    }

    pub(super) fn status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    /// Sets a cookie, given as `name=value` with optional attributes.
    pub(super) fn cookie(mut self, cookie: String) -> Self {
        self.cookies.push(cookie);
        self
    }

    pub(super) fn respond(mut self, cx: &Context, format: Format) -> Result<Response> {
        let prefix = &cx.app.options.path_prefix;
        let mut response = match self.content {
            Content::Data { data, .. } if format == Format::Json => {
                let json = serde_json::to_vec(&data).map_err(Error::internal)?;
                ([(header::CONTENT_TYPE, "application/json")], json).into_response()
            }
            Content::Data { template, data } => {
                let browser = if let Some(known) = cx.input.cookie(guard::SESSION_COOKIE) {
                    known.to_owned()
                } else {
                    let token = guard::random_token()?;
                    self.cookies
                        .push(format!("{}={token}", guard::SESSION_COOKIE));
                    token
                };
                let visit = Visit {
                    cx: cx.clone(),
                    csrf: cx.app.csrf.token(&browser),
                };
                Html(cx.app.templates.render(template, data, visit)?).into_response()
            }
            Content::Download {
                file_name,
                content_type,
                body,
            } => {
                let disposition = format!("attachment; filename=\"{file_name}\"");
                let headers = [
                    (header::CONTENT_TYPE, content_type.to_owned()),
                    (header::CONTENT_DISPOSITION, disposition),
                ];
                (headers, body).into_response()
            }
            Content::Redirect(path) => {
                let api = if format == Format::Json {
                    super::API
                } else {
                    ""
                };
                [(header::LOCATION, format!("{prefix}{api}{path}"))].into_response()
            }
            Content::Leave(url) => [(header::LOCATION, url)].into_response(),
        };
        *response.status_mut() = self.status;
        if cx.param("lang").is_some() {
            self.cookies.push(format!(
                "rmq_lang={}; Max-Age=31536000",
                cx.input.language()
            ));
        }
        let secure = if cx.input.is_https() { "; Secure" } else { "" };
        for cookie in self.cookies {
            let cookie = format!("{cookie}; Path={prefix}/; HttpOnly; SameSite=Lax{secure}");
            response.headers_mut().append(
                header::SET_COOKIE,
                HeaderValue::try_from(cookie).map_err(Error::internal)?,
            );
        }
        Ok(response)
    }
}
