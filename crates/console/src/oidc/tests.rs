//! Tests of the checks on what a provider returns.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use jsonwebtoken::jwk::Jwk;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::json;

use super::*;

const ISSUER: &str = "https://login.example";

fn options() -> OidcOptions {
    let entry = |group: &str, user: &str| GroupUser {
        group: group.to_owned(),
        user: user.to_owned(),
        account: None,
    };
    OidcOptions {
        issuer: ISSUER.to_owned(),
        client_id: "console".to_owned(),
        client_secret: Some("hush".to_owned()),
        ca: None,
        scopes: Vec::new(),
        name_claim: "preferred_username".to_owned(),
        groups_claim: "groups".to_owned(),
        groups: vec![entry("platform", "root"), entry("support", "reader")],
    }
}

fn key(seed: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
}

fn published(seed: u8) -> Jwk {
    let x = URL_SAFE_NO_PAD.encode(key(seed).public_key());
    serde_json::from_value(json!({"kty": "OKP", "crv": "Ed25519", "x": x})).unwrap()
}

/// A token that is valid but for `changes`, in which null removes a claim.
fn signed(seed: u8, algorithm: &str, changes: &Value) -> String {
    let mut claims = json!({
        "iss": ISSUER, "aud": "console", "sub": "7", "nonce": "once", "iat": 1, "exp": 99_999_999_999_u64,
    });
    let all = claims.as_object_mut().unwrap();
    all.extend(changes.as_object().unwrap().clone());
    all.retain(|_, value| !value.is_null());
    let parts = [json!({"alg": algorithm}), claims];
    let message = parts
        .map(|it| URL_SAFE_NO_PAD.encode(it.to_string()))
        .join(".");
    let signature = URL_SAFE_NO_PAD.encode(key(seed).sign(message.as_bytes()));
    format!("{message}.{signature}")
}

fn verify(token: &str) -> Result<Claims> {
    token::verify(token, &[published(1), published(2)], &options(), "once")
}

fn claims(changes: &Value) -> Claims {
    verify(&signed(2, "EdDSA", changes)).unwrap()
}

#[test]
fn a_token_counts_only_for_this_provider_client_and_login() {
    assert_eq!(claims(&json!({})).get("sub"), Some(&json!("7")));
    let changed = |changes: Value| signed(1, "EdDSA", &changes);
    for (token, reason) in [
        (
            signed(3, "EdDSA", &json!({})),
            "none of the provider's keys",
        ),
        (
            signed(1, "ES256", &json!({})),
            "none of the provider's keys",
        ),
        (signed(1, "HS256", &json!({})), "shared secret"),
        (signed(1, "none", &json!({})), "not a signed JWT"),
        ("a.b".to_owned(), "not a signed JWT"),
        (
            changed(json!({"iss": "https://other.example"})),
            "another issuer",
        ),
        (changed(json!({"aud": "other"})), "another client"),
        (
            changed(json!({"aud": ["console", "other"], "azp": "other"})),
            "another client",
        ),
        (changed(json!({"nonce": "twice"})), "another login"),
        (changed(json!({"nonce": null})), "another login"),
        (changed(json!({"exp": 1})), "expired"),
        (changed(json!({"nbf": 99_999_999_998_u64})), "not valid yet"),
        (changed(json!({"exp": null})), "lacks the claim exp"),
        (changed(json!({"iat": null})), "lacks the claim iat"),
        (
            changed(json!({"aud": ["console", "other"]})),
            "lacks the claim azp",
        ),
        (changed(json!({"sub": null})), "lacks the claim sub"),
    ] {
        let error = verify(&token).err().unwrap().to_string();
        assert!(error.contains(reason), "{reason}: {error}");
    }
}

#[test]
fn user_info_adds_claims_about_the_same_person_only() {
    let mut claims = claims(&json!({"email": "a@example.com"}));
    let info = |sub: &str| {
        let info = json!({"sub": sub, "email": "b@example.com", "realm": {"roles": ["x"]}});
        serde_json::from_value(info).unwrap()
    };
    assert!(claims.add(info("8")).is_err());
    assert_eq!(claims.get("realm.roles"), None);
    claims.add(info("7")).unwrap();
    assert_eq!(claims.get("realm.roles"), Some(&json!(["x"])));
    assert_eq!(claims.get("email"), Some(&json!("a@example.com")));
}

#[test]
fn the_first_listed_group_of_a_person_decides_the_user() {
    let oidc = Oidc::new(options()).unwrap();
    let user = |groups: Value| {
        let claims = claims(&json!({"groups": groups, "email": "ada@example.com"}));
        match oidc.user_of(&Person::of(&claims, &oidc.options, None)) {
            Ok(entry) => entry.user.clone(),
            Err(error) => error.to_string(),
        }
    };
    assert_eq!(user(json!(["support", "platform"])), "root");
    assert_eq!(user(json!("support")), "reader");
    assert!(user(json!(["Platform", 1])).starts_with("ada@example.com is in no group"));
    assert!(user(Value::Null).contains("no claim \"groups\""));
}

#[test]
fn an_attempt_resumes_only_with_its_own_cookie_and_state_and_in_time() {
    let (attempts, at) = (Attempts::new().unwrap(), Timestamp::from_millis);
    let (first, cookie) = attempts.begin("/topics?q=a.b", at(1000)).unwrap();
    let (second, _) = attempts.begin("/", at(1000)).unwrap();
    assert!(first.nonce != second.nonce && first.verifier != first.nonce);
    let resumed = attempts.resume(&cookie, &first.state, at(2000)).unwrap();
    assert_eq!(resumed.next, "/topics?q=a.b");
    assert!(resumed.nonce == first.nonce && resumed.verifier == first.verifier);

    let late = at(1000 + LIFETIME_SECONDS * 1000);
    assert!(attempts.resume(&cookie, &first.state, late).is_none());
    assert!(
        attempts
            .resume(&format!("9{cookie}"), &first.state, late)
            .is_none()
    );
    assert!(attempts.resume(&cookie, &second.state, at(2000)).is_none());
    assert!(attempts.resume("", "", at(2000)).is_none());
    let restarted = Attempts::new().unwrap();
    assert!(restarted.resume(&cookie, &first.state, at(2000)).is_none());
}

#[test]
fn an_issuer_needs_https_unless_it_is_on_loopback() {
    let is_valid = |issuer: &str| {
        let issuer = issuer.to_owned();
        OidcOptions {
            issuer,
            ..options()
        }
        .check()
        .is_ok()
    };
    for issuer in [
        "https://a.example/realms/b",
        "http://127.0.0.1:1",
        "http://[::1]:1/",
    ] {
        assert!(is_valid(issuer), "{issuer}");
    }
    for issuer in [
        "http://a.example",
        "a.example",
        "https://u:p@a.example",
        "https://a.example?b",
    ] {
        assert!(!is_valid(issuer), "{issuer}");
    }
    assert!(!format!("{:?}", options()).contains("hush"));
}

/// Logs in at a provider that takes the secret only in the body, sends `expires_in` as text and denies UserInfo.
/// Returns the person's name, or the refusal.
async fn log_in(mut options: OidcOptions, mut claims: Value) -> String {
    use axum::http::{StatusCode, Uri};

    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let issuer = format!("http://{}", listener.local_addr().unwrap());
    let callback = Url::parse(&issuer).unwrap();
    options.issuer.clone_from(&issuer);
    let oidc = Oidc::new(options).unwrap();
    let (attempt, _) = oidc.attempts.begin("/", Timestamp::default()).unwrap();
    claims["iss"] = json!(issuer);
    claims["nonce"] = json!(attempt.nonce);
    let respond = move |uri: Uri, form: String| {
        let body = match uri.path() {
            "/.well-known/openid-configuration" => Some(json!({
                "issuer": issuer,
                "authorization_endpoint": issuer,
                "token_endpoint": format!("{issuer}/token"),
                "jwks_uri": format!("{issuer}/keys"),
                "userinfo_endpoint": format!("{issuer}/info"),
                "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post"],
            })),
            "/keys" => Some(json!({"keys": [published(1)]})),
            "/token" if form.contains("client_secret=hush") => Some(json!({
                "access_token": "a", "token_type": "Bearer", "expires_in": "3599",
                "id_token": signed(1, "EdDSA", &claims),
            })),
            _ => None,
        };
        let (status, body) = match body {
            Some(body) => (StatusCode::OK, body),
            None => (StatusCode::UNAUTHORIZED, json!({"error": "invalid_client"})),
        };
        std::future::ready((
            status,
            [("content-type", "application/json")],
            body.to_string(),
        ))
    };
    let mut server = tokio::task::JoinSet::new();
    server.spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());
    let person = Box::pin(oidc.finish(&attempt, ("code", None), callback)).await;
    let name = person.and_then(|person| oidc.user_of(&person).map(|_| person.name));
    name.unwrap_or_else(|error| error.to_string())
}

#[tokio::test]
async fn a_login_needs_neither_basic_authentication_nor_a_numeric_lifetime_nor_user_info() {
    let claims = json!({"groups": ["platform"], "email": "ada@example.com"});
    assert_eq!(log_in(options(), claims.clone()).await, "ada@example.com");
    let wrong = OidcOptions {
        client_secret: Some("wrong".to_owned()),
        ..options()
    };
    let said = log_in(wrong, claims).await;
    assert!(
        said.ends_with("client_secret_basic or client_secret_post"),
        "{said}"
    );
}

#[tokio::test]
async fn a_refused_login_says_what_the_provider_sent() {
    for (claims, says) in [
        (json!({"groups": ["/platform"]}), r#"has ["/platform"]"#),
        (json!({"groups": vec!["g"; 40]}), "and 10 more"),
        (json!({"_claim_names": {"groups": "src1"}}), "app roles"),
        (json!({"roles": ["platform"]}), r#""roles""#),
    ] {
        let said = log_in(options(), claims).await;
        assert!(said.contains(says), "{said}");
    }
}

#[test]
fn an_address_that_the_provider_has_not_verified_is_no_group() {
    for (verified, counts) in [
        (json!(true), true),
        (json!(false), false),
        (json!("false"), false),
    ] {
        let claims = claims(&json!({"email": "ada@example.com", "email_verified": verified}));
        assert_eq!(groups_of(&claims, "email", "ada").is_ok(), counts);
    }
}

#[test]
fn only_google_may_leave_the_scheme_out_of_its_name() {
    for (host, is_valid) in [("accounts.google.com", true), ("login.example", false)] {
        let options = OidcOptions {
            issuer: format!("https://{host}"),
            ..options()
        };
        let token = signed(1, "EdDSA", &json!({"iss": host}));
        let claims = token::verify(&token, &[published(1)], &options, "once");
        assert_eq!(claims.is_ok(), is_valid, "{host}");
    }
}
