//! The requests to the identity provider.
//!
//! **Invariant:** each goes over TLS or loopback, follows no redirect, and has a limit in time and bytes. The
//! provider is first asked at a login, so the console starts, and passwords work, while it is away.

use std::{
    error::Error as StdError,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::future::BoxFuture;
use jsonwebtoken::jwk::Jwk;
use oauth2::{
    AsyncHttpClient, AuthType, AuthUrl, AuthorizationCode, ClientId, ClientSecret, CsrfToken,
    EndpointNotSet, EndpointSet, ExtraTokenFields, HttpRequest, HttpResponse, PkceCodeChallenge,
    PkceCodeVerifier, RedirectUrl, RequestTokenError, Scope, StandardRevocableToken,
    StandardTokenResponse, TokenResponse as _, TokenUrl,
    basic::{
        BasicErrorResponse, BasicErrorResponseType, BasicRevocationErrorResponse,
        BasicTokenIntrospectionResponse, BasicTokenType,
    },
    url::Url,
};
use parking_lot::Mutex;
use reqwest::{Certificate, RequestBuilder};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Map, Value};

use super::{
    Attempt, OidcOptions,
    settings::{is_loopback, is_protected},
};
use crate::frame::{Error, Result};

const TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 256 * 1024;
const REDISCOVER_AFTER: Duration = Duration::from_mins(5);
/// A longer token would not fit in a URL.
const HINT_BYTES_MAX: usize = 6000;
const BASIC: &str = "client_secret_basic";
const POST: &str = "client_secret_post";

type Client<HasUrls = EndpointSet> = oauth2::Client<
    BasicErrorResponse,
    StandardTokenResponse<IdToken, BasicTokenType>,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
    HasUrls,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    HasUrls,
>;

#[derive(Clone, Debug, Deserialize, Serialize)]
struct IdToken {
    id_token: Option<String>,
}

impl ExtraTokenFields for IdToken {}

/// What the console reads of the discovery document.
#[derive(Deserialize)]
struct Metadata {
    issuer: String,
    authorization_endpoint: Url,
    token_endpoint: Url,
    jwks_uri: Url,
    userinfo_endpoint: Option<Url>,
    end_session_endpoint: Option<Url>,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<Value>,
}

pub(super) struct Tokens {
    pub(super) id: String,
    pub(super) access: String,
}

pub(super) struct Provider {
    options: OidcOptions,
    http: Http,
    discovered: Mutex<Option<(Instant, Arc<Metadata>)>>,
}

impl Provider {
    pub(super) fn new(options: &OidcOptions) -> Result<Self> {
        Ok(Self {
            http: Http::new(options)?,
            options: options.clone(),
            discovered: Mutex::default(),
        })
    }

    pub(super) async fn authorize_url(&self, attempt: &Attempt, callback: Url) -> Result<Url> {
        let verifier = PkceCodeVerifier::new(attempt.verifier.clone());
        let more = self.options.scopes.iter().map(String::as_str);
        let scopes = std::iter::once("openid").chain(more.filter(|it| *it != "openid"));
        let scopes: Vec<_> = scopes.map(|it| Scope::new(it.to_owned())).collect();
        let client = self.client(callback).await?;
        let (url, _) = client
            .authorize_url(|| CsrfToken::new(attempt.state.clone()))
            .add_scopes(scopes)
            .add_extra_param("nonce", attempt.nonce.as_str())
            .set_pkce_challenge(PkceCodeChallenge::from_code_verifier_sha256(&verifier))
            .url();
        Ok(url)
    }

    pub(super) async fn redeem(
        &self,
        attempt: &Attempt,
        code: &str,
        callback: Url,
    ) -> Result<Tokens> {
        let client = self.client(callback).await?;
        let exchange = |method: AuthType| {
            let client = client.clone().set_auth_type(method);
            async move {
                client
                    .exchange_code(AuthorizationCode::new(code.to_owned()))
                    .set_pkce_verifier(PkceCodeVerifier::new(attempt.verifier.clone()))
                    .request_async(&self.http)
                    .await
            }
        };
        let metadata = self.metadata().await?;
        let has_secret = self.options.client_secret.is_some();
        let may_post = has_secret && metadata.offers(POST);
        let (mut tried, method) = if may_post && !metadata.offers(BASIC) {
            (vec![POST], AuthType::RequestBody)
        } else {
            (
                vec![if has_secret { BASIC } else { "none" }],
                AuthType::BasicAuth,
            )
        };
        let mut response = exchange(method).await;
        // Discovery lists the provider's methods, but a client may be registered for only one of them.
        let is_unknown = matches!(&response, Err(RequestTokenError::ServerResponse(refusal))
            if *refusal.error() == BasicErrorResponseType::InvalidClient);
        if is_unknown && may_post && !tried.contains(&POST) {
            tried.push(POST);
            response = exchange(AuthType::RequestBody).await;
        }
        let response = response.map_err(|error| match error {
            RequestTokenError::Request(error) => error,
            RequestTokenError::ServerResponse(refusal) => Error::forbidden(format!(
                "the identity provider refused to complete the login: {refusal}; if this happens \
                 again, check the console's client ID and secret, and that the client's authentication \
                 method is {}", tried.join(" or ")
            )),
            // The cause of a parse error may quote a token.
            RequestTokenError::Parse(..) => unusable("its token response is malformed"),
            RequestTokenError::Other(cause) => unusable(&cause),
        })?;
        let id = response.extra_fields().id_token.clone();
        Ok(Tokens {
            id: id.ok_or_else(|| unusable("it sent no ID token"))?,
            access: response.access_token().secret().clone(),
        })
    }

    /// Fetched for every login, so that a new key counts at once, and a withdrawn one no longer.
    pub(super) async fn keys(&self) -> Result<Vec<Jwk>> {
        let url = self.metadata().await?.jwks_uri.clone();
        let set: KeySet = self.http.json("keys", self.http.0.get(url)).await?;
        // A key of an unknown kind must not hide the others.
        let keys = set.keys.into_iter().map(serde_json::from_value);
        Ok(keys.flatten().collect())
    }

    pub(super) async fn user_info(&self, access_token: &str) -> Result<Option<Map<String, Value>>> {
        let Some(url) = self.metadata().await?.userinfo_endpoint.clone() else {
            return Ok(None);
        };
        let request = self.http.0.get(url).bearer_auth(access_token);
        self.http.json("UserInfo", request).await.map(Some)
    }

    pub(super) async fn logout_url(&self, id_token: &str) -> Option<String> {
        let mut url = self.metadata().await.ok()?.end_session_endpoint.clone()?;
        let hint = Some(("id_token_hint", id_token)).filter(|_| id_token.len() <= HINT_BYTES_MAX);
        url.query_pairs_mut()
            .append_pair("client_id", &self.options.client_id)
            .extend_pairs(hint);
        Some(url.into())
    }

    async fn client(&self, callback: Url) -> Result<Client> {
        let metadata = self.metadata().await?;
        let client = Client::<EndpointNotSet>::new(ClientId::new(self.options.client_id.clone()))
            .set_auth_uri(AuthUrl::from_url(metadata.authorization_endpoint.clone()))
            .set_token_uri(TokenUrl::from_url(metadata.token_endpoint.clone()))
            .set_redirect_uri(RedirectUrl::from_url(callback));
        Ok(match &self.options.client_secret {
            Some(secret) => client.set_client_secret(ClientSecret::new(secret.clone())),
            None => client,
        })
    }

    async fn metadata(&self) -> Result<Arc<Metadata>> {
        let known = self.discovered.lock().clone();
        if let Some((_, metadata)) = known.filter(|(at, _)| at.elapsed() < REDISCOVER_AFTER) {
            return Ok(metadata);
        }
        let issuer = &self.options.issuer;
        let base = issuer.trim_end_matches('/');
        let url = format!("{base}/.well-known/openid-configuration");
        let request = self.http.0.get(url);
        let metadata: Metadata = self.http.json("discovery document", request).await?;
        metadata.check(issuer)?;
        let metadata = Arc::new(metadata);
        *self.discovered.lock() = Some((Instant::now(), Arc::clone(&metadata)));
        Ok(metadata)
    }
}

impl Metadata {
    fn offers(&self, method: &str) -> bool {
        let mut methods = self.token_endpoint_auth_methods_supported.iter();
        methods.any(|it| it == method)
    }

    fn check(&self, issuer: &str) -> Result<()> {
        if self.issuer != issuer {
            return Err(unusable(&format!(
                "it calls itself {:?}, and the console's issuer must be exactly that",
                self.issuer
            )));
        }
        let mut urls = [
            &self.authorization_endpoint,
            &self.token_endpoint,
            &self.jwks_uri,
        ]
        .into_iter()
        .chain(&self.userinfo_endpoint)
        .chain(&self.end_session_endpoint);
        match urls.find(|url| !is_protected(url)) {
            Some(url) => Err(unusable(&format!("its endpoint {url} does not use https"))),
            None => Ok(()),
        }
    }
}

struct Http(reqwest::Client);

impl Http {
    fn new(options: &OidcOptions) -> Result<Self> {
        // An error only says that the process has a provider already.
        let _ = rustls::crypto::ring::default_provider().install_default();
        // The image has no certificates of its own.
        let public = webpki_root_certs::TLS_SERVER_ROOT_CERTS.iter();
        let mut roots: Vec<_> = public
            .filter_map(|it| Certificate::from_der(it).ok())
            .collect();
        if let Some(text) = &options.ca {
            let own = Certificate::from_pem_bundle(text.as_bytes()).ok();
            roots.extend(own.filter(|it| !it.is_empty()).ok_or_else(|| {
                Error::invalid("the identity provider's CA file holds no PEM certificate")
            })?);
        }
        let mut builder = reqwest::Client::builder()
            .tls_certs_only(roots)
            .redirect(reqwest::redirect::Policy::none())
            .user_agent("rocketmq-console")
            .timeout(TIMEOUT);
        if Url::parse(&options.issuer).is_ok_and(|url| is_loopback(&url)) {
            builder = builder.no_proxy();
        }
        builder.build().map(Self).map_err(Error::internal)
    }

    async fn json<T: DeserializeOwned>(&self, what: &str, request: RequestBuilder) -> Result<T> {
        let request = request.header("accept", "application/json").build();
        let response = self.send(request).await?;
        if !response.status().is_success() {
            let status = response.status();
            return Err(unusable(&format!(
                "the request for its {what} got {status}"
            )));
        }
        serde_json::from_slice(response.body())
            .map_err(|error| unusable(&format!("cannot read its {what}: {error}")))
    }

    async fn send(&self, request: reqwest::Result<reqwest::Request>) -> Result<HttpResponse> {
        let request = request.map_err(|error| unreachable(&error))?;
        let response = self.0.execute(request).await;
        let mut response = response.map_err(|error| unreachable(&error))?;
        let mut whole = HttpResponse::default();
        *whole.status_mut() = response.status();
        *whole.headers_mut() = response.headers().clone();
        while let Some(chunk) = response.chunk().await.map_err(|it| unreachable(&it))? {
            if whole.body().len() + chunk.len() > RESPONSE_BYTES_MAX {
                return Err(unusable("a response is larger than 256 KiB"));
            }
            whole.body_mut().extend_from_slice(&chunk);
        }
        Ok(whole)
    }
}

impl<'c> AsyncHttpClient<'c> for Http {
    type Error = Error;
    type Future = BoxFuture<'c, Result<HttpResponse>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(async move { Ok(self.send(request.try_into()).await?.map(without_unused)) })
    }
}

/// Drops the members of a token response that the console does not use, since providers disagree on their types.
fn without_unused(body: Vec<u8>) -> Vec<u8> {
    let Ok(mut members) = serde_json::from_slice::<Map<String, Value>>(&body) else {
        return body;
    };
    members.retain(|name, _| !matches!(name.as_str(), "expires_in" | "refresh_token" | "scope"));
    Value::Object(members).to_string().into_bytes()
}

/// The innermost cause says most: a refused connection, an unknown name or certificate.
fn unreachable(error: &reqwest::Error) -> Error {
    let mut cause: &dyn StdError = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    Error::unavailable(format!("cannot reach the identity provider: {cause}"))
}

fn unusable(reason: &str) -> Error {
    Error::unavailable(format!("cannot use the identity provider: {reason}"))
}
