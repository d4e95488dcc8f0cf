//! Registers handlers, and takes every request through the same checks.
//!
//! **Invariant:** no handler runs before the Host header, the CSRF token of a POST and, except on
//! the login pages, the user's identity have been checked.

use std::{sync::Arc, time::Duration};

use axum::{
    Router,
    extract::{Path, Request, State},
    http::{StatusCode, header},
    middleware::{self, Next},
    response::{IntoResponse as _, Redirect, Response},
    routing::{MethodFilter, get, on},
};
use futures::future::BoxFuture;

use super::{
    API, App, Context, Error, Plan, Result, View, action, error::Kind, guard, input::Input, login,
    view::Format,
};

const PAGE_TIMEOUT: Duration = Duration::from_mins(1);
const GET_OR_POST: MethodFilter = MethodFilter::GET.or(MethodFilter::POST);

type Handler = Arc<dyn Fn(Context) -> BoxFuture<'static, Result<View>> + Send + Sync>;

#[derive(Clone)]
struct Endpoint {
    handler: Handler,
    format: Format,
    is_public: bool,
}

pub(crate) struct Routes {
    app: Arc<App>,
    router: Router<Arc<App>>,
}

impl Routes {
    pub(crate) fn new(app: Arc<App>) -> Self {
        let mut routes = Self {
            app,
            router: Router::new(),
        };
        let public = |handler: Handler| Endpoint {
            handler,
            format: Format::Html,
            is_public: true,
        };
        routes.add("/login", GET_OR_POST, public(boxed(login::log_in)));
        routes.add(
            "/login/oidc",
            MethodFilter::GET,
            public(boxed(login::begin)),
        );
        routes.add(
            login::CALLBACK,
            MethodFilter::GET,
            public(boxed(login::finish)),
        );
        routes.add(
            "/logout",
            MethodFilter::POST,
            public(boxed(|cx| std::future::ready(Ok(login::log_out(&cx))))),
        );
        routes
    }

    /// Serves a view as a page at `path`, and as JSON under `/api/v1`.
    pub(crate) fn page<F>(
        &mut self,
        path: &str,
        handler: impl Fn(Context) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<View>> + Send + 'static,
    {
        let handler = boxed(move |cx| bounded(Arc::clone(&cx.app), Box::pin(handler(cx))));
        self.add_both(path, MethodFilter::GET, &handler);
    }

    /// Serves a page with a search form, which `template` shows again if the input is wrong.
    pub(crate) fn search_page<F>(
        &mut self,
        path: &str,
        template: &'static str,
        handler: impl Fn(Context) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<View>> + Send + 'static,
    {
        self.page(path, move |cx| {
            let view = Box::pin(handler(cx));
            async move {
                match view.await {
                    Err(error) if matches!(error.kind, Kind::Invalid | Kind::NotFound) => {
                        Ok(View::error_in(template, &error))
                    }
                    view => view,
                }
            }
        });
    }

    /// Serves a change, which is previewed until a POST confirms it.
    pub(crate) fn action<F>(
        &mut self,
        path: &str,
        handler: impl Fn(Context) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<Plan>> + Send + 'static,
    {
        let handler = boxed(move |cx| act(cx.clone(), Box::pin(handler(cx))));
        self.add_both(path, GET_OR_POST, &handler);
    }

    fn add_both(&mut self, path: &str, methods: MethodFilter, handler: &Handler) {
        let api = format!("{API}{}", if path == "/" { "/overview" } else { path });
        for (path, format) in [(path, Format::Html), (api.as_str(), Format::Json)] {
            self.add(
                path,
                methods,
                Endpoint {
                    handler: Arc::clone(handler),
                    format,
                    is_public: false,
                },
            );
        }
    }

    fn add(&mut self, path: &str, methods: MethodFilter, endpoint: Endpoint) {
        let path = format!("{}{path}", self.app.options.path_prefix);
        let serve =
            move |State(app): State<Arc<App>>, request: Request| endpoint.serve(app, request);
        self.router = std::mem::take(&mut self.router).route(&path, on(methods, serve));
    }

    pub(crate) fn finish(self) -> Router {
        let prefix = &self.app.options.path_prefix;
        let mut router = self
            .router
            .route(&format!("{prefix}/assets/{{version}}/{{name}}"), get(asset));
        if !prefix.is_empty() {
            let home = get(Redirect::temporary(&format!("{prefix}/")));
            router = router.route("/", home.clone()).route(prefix, home);
        }
        router
            .fallback(not_found)
            .layer(middleware::from_fn_with_state(
                Arc::clone(&self.app),
                protect,
            ))
            .route("/healthz", get("ok\n"))
            .with_state(self.app)
    }
}

impl Endpoint {
    async fn serve(self, app: Arc<App>, request: Request) -> Response {
        let (input, read) = Input::read(request).await;
        let mut cx = Context::new(app, input);
        let view = match self.admit(&mut cx, read).await {
            Ok(()) => (self.handler)(cx.clone()).await,
            Err(error) => Err(error),
        };
        view.and_then(|view| view.respond(&cx, self.format))
            .or_else(|error| View::error(&error, &cx, self.format).respond(&cx, self.format))
            .unwrap_or_else(|error| (error.status(), error.to_string()).into_response())
    }

    async fn admit(&self, cx: &mut Context, read: Result<()>) -> Result<()> {
        read?;
        if cx.input.is_post {
            cx.app.csrf.check(&cx.input)?;
        }
        if !self.is_public {
            cx.viewer = Arc::new(cx.app.access.identify(&cx.input).await?);
        }
        Ok(())
    }
}

fn boxed<F>(handler: impl Fn(Context) -> F + Send + Sync + 'static) -> Handler
where
    F: Future<Output = Result<View>> + Send + 'static,
{
    Arc::new(move |cx| Box::pin(handler(cx)))
}

async fn act(cx: Context, plan: BoxFuture<'static, Result<Plan>>) -> Result<View> {
    action::authorize(&cx)?;
    // Before the plan, which may no longer be possible once the change has been made.
    if let Some(first) = action::earlier_submission(&cx)? {
        return action::result(first, true).await;
    }
    let plan = bounded(Arc::clone(&cx.app), plan).await?;
    plan.preview_or_apply(&cx).await
}

/// Limits how many handlers run at once, and for how long.
async fn bounded<T>(app: Arc<App>, work: BoxFuture<'static, Result<T>>) -> Result<T> {
    let admitted = async {
        let _permit = app.permits.acquire().await;
        work.await
    };
    tokio::time::timeout(PAGE_TIMEOUT, admitted)
        .await
        .map_err(|_| Error::unavailable("the cluster did not respond within a minute"))?
}

async fn protect(State(app): State<Arc<App>>, request: Request, next: Next) -> Response {
    let host = request
        .headers()
        .get(header::HOST)
        .and_then(|host| host.to_str().ok());
    let is_allowed =
        host.is_some_and(|host| guard::is_allowed_host(host, &app.options.allowed_hosts));
    let mut response = if is_allowed {
        next.run(request).await
    } else {
        let text = "The console does not serve this host name. Add it with --allow-host or spec.console.hosts.\n";
        (StatusCode::FORBIDDEN, text).into_response()
    };
    guard::add_headers(response.headers_mut());
    response
}

async fn asset(
    State(app): State<Arc<App>>,
    Path((version, name)): Path<(String, String)>,
) -> Response {
    let Some(text) = app.files.asset(&name) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let content_type = match name.rsplit('.').next() {
        Some("css") => "text/css; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/plain; charset=utf-8",
    };
    let cache = if version == app.files.version {
        "max-age=31536000, immutable"
    } else {
        "no-store"
    };
    (
        [
            (header::CONTENT_TYPE, content_type),
            (header::CACHE_CONTROL, cache),
        ],
        text.to_owned(),
    )
        .into_response()
}

async fn not_found(State(app): State<Arc<App>>, request: Request) -> Response {
    let is_api = request
        .uri()
        .path()
        .starts_with(&format!("{}{API}/", app.options.path_prefix));
    let endpoint = Endpoint {
        handler: boxed(|_| {
            std::future::ready(Err(Error::not_found("there is no page at this address")))
        }),
        format: if is_api { Format::Json } else { Format::Html },
        is_public: false,
    };
    endpoint.serve(app, request).await
}
