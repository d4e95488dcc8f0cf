//! Logging in, with a password or through the identity provider, and logging out.

use oauth2::url::Url;
use serde_json::json;

use super::{Context, Error, Result, View, guard::SESSION_COOKIE};
use crate::oidc::{LIFETIME_SECONDS, Oidc, Person};

/// Where the identity provider sends the browser back to.
pub(super) const CALLBACK: &str = "/login/callback";
/// Holds the login that a browser has begun at the identity provider.
const ATTEMPT_COOKIE: &str = "rmq_oidc";

pub(super) async fn log_in(cx: Context) -> Result<View> {
    let [user, password, next] =
        ["user", "password", "next"].map(|name| cx.param(name).unwrap_or_default());
    if !cx.input.is_post {
        return page(&cx, next, None).await;
    }
    match cx.app.access.log_in(&cx.input, user.trim(), password).await {
        Ok(key) => Ok(View::redirect(next).cookie(format!("{SESSION_COOKIE}={key}"))),
        Err(error) => page(&cx, next, Some(&error)).await,
    }
}

async fn page(cx: &Context, next: &str, error: Option<&Error>) -> Result<View> {
    let acl_enabled = cx.app.access.is_acl_enabled().await?;
    let data = json!({
        "aclEnabled": acl_enabled,
        "possible": acl_enabled || cx.app.options.local_user.is_some(),
        "singleSignOn": cx.app.oidc.is_some(),
        "ended": cx.app.access.has_ended(&cx.input),
        "next": next,
        "error": error,
    });
    let view = View::new("login.html", &data);
    Ok(match error {
        Some(error) => view.status(error.status()),
        None => view,
    })
}

/// Sends the browser to the identity provider.
pub(super) async fn begin(cx: Context) -> Result<View> {
    let next = cx.param("next").unwrap_or_default();
    match oidc(&cx)?.begin(callback(&cx)?, next, cx.now()).await {
        Ok((url, attempt)) => Ok(View::leave(url.into()).cookie(format!(
            "{ATTEMPT_COOKIE}={attempt}; Max-Age={LIFETIME_SECONDS}"
        ))),
        Err(error) => {
            tracing::warn!(error = error.to_string(), "cannot begin a single sign-on");
            page(&cx, next, Some(&error)).await
        }
    }
}

/// Takes the identity provider's response.
pub(super) async fn finish(cx: Context) -> Result<View> {
    let (oidc, access) = (oidc(&cx)?, &cx.app.access);
    let cookie = cx.input.cookie(ATTEMPT_COOKIE).unwrap_or_default();
    let attempt = match oidc.resume(cookie, cx.param("state").unwrap_or_default(), cx.now()) {
        Ok(attempt) => attempt,
        // The cookie stays, because it may belong to a login in another window.
        Err(error) => return page(&cx, "", Some(&error)).await,
    };
    let person = match cx.param("code") {
        Some(code) => {
            Box::pin(oidc.finish(&attempt, (code, cx.param("iss")), callback(&cx)?)).await
        }
        None => Err(refusal(&cx)),
    };
    let person = person.map(std::sync::Arc::new);
    let entry = (person.clone()).and_then(|person| Ok((oidc.user_of(&person)?, person)));
    let session = match entry.clone() {
        Ok((entry, person)) => access.log_in_person(&cx.input, person, entry).await,
        Err(error) => Err(error),
    };
    let user = entry.ok().map(|(entry, _)| match &entry.account {
        Some((access_key, _)) => access_key.as_str(),
        None => entry.user.as_str(),
    });
    audit(&cx, user, person.as_deref().ok(), session.as_ref().err());
    let view = match session {
        Ok(key) => View::redirect(&attempt.next).cookie(format!("{SESSION_COOKIE}={key}")),
        Err(error) => page(&cx, &attempt.next, Some(&error)).await?,
    };
    Ok(view.cookie(format!("{ATTEMPT_COOKIE}=; Max-Age=0")))
}

fn audit(cx: &Context, user: Option<&str>, person: Option<&Person>, error: Option<&Error>) {
    tracing::info!(
        target: "audit",
        user,
        person = person.map(|it| it.name.as_str()),
        person_id = person.map(|it| it.id.as_str()),
        remote = cx.input.remote.map(tracing::field::display),
        outcome = if error.is_some() { "refused" } else { "ok" },
        reason = error.map(ToString::to_string),
        "console login"
    );
}

fn refusal(cx: &Context) -> Error {
    let reason = cx.param("error_description").or_else(|| cx.param("error"));
    let reason: String = reason.unwrap_or("no reason").chars().take(300).collect();
    Error::forbidden(format!("the identity provider refused the login: {reason}"))
}

fn oidc(cx: &Context) -> Result<&Oidc> {
    let oidc = cx.app.oidc.as_ref();
    oidc.ok_or_else(|| Error::not_found("this console has no single sign-on"))
}

/// The Host header has been checked, and the provider accepts only the addresses that it knows.
fn callback(cx: &Context) -> Result<Url> {
    let scheme = if cx.input.is_https() { "https" } else { "http" };
    let host = cx.input.header("host").unwrap_or_default();
    let prefix = &cx.app.options.path_prefix;
    Url::parse(&format!("{scheme}://{host}{prefix}{CALLBACK}"))
        .map_err(|_| Error::invalid("the Host header is malformed"))
}

pub(super) fn log_out(cx: &Context) -> View {
    let (user, person) = cx.app.access.log_out(&cx.input).unzip();
    let person = person.flatten();
    if let Some(user) = user {
        tracing::info!(
            target: "audit",
            user,
            person = person.as_ref().map(|it| it.name.as_str()),
            person_id = person.as_ref().map(|it| it.id.as_str()),
            remote = cx.input.remote.map(tracing::field::display),
            "console logout"
        );
    }
    let view = match person {
        Some(person) => View::new("logout.html", &json!({ "providerUrl": person.logout_url })),
        None => View::redirect("/"),
    };
    view.cookie(format!("{SESSION_COOKIE}=; Max-Age=0"))
}
