//! The routes that begin and end a session of the web UI.

use axum::Json;
use axum::body::{Body, to_bytes};
use axum::extract::State;
use axum::http::header::{CACHE_CONTROL, LOCATION};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{AppendHeaders, IntoResponse, Response};
use client::CallContext;
use gateway::authentication::cookies::{SESSION, SIGN_ON};
use gateway::authentication::sign_on::{self, Attempt, SignOn};
use gateway::authentication::tokens::NewToken;
use gateway::authentication::{Proof, unauthenticated};
use gateway::base_url::base_url;
use gateway::bodies::{SmallBody, expect_nothing};
use gateway::problem::{Document, Problem};
use gateway::routes::parameters::{Caller, Parameters};
use gateway::{Gateway, Shared};
use model::Secret;
use security::tokens::Kind;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use utoipa::{IntoParams, ToSchema};

/// The caller is not known yet, so the body does not get the memory of those who are.
const BODY_BYTES_MAX: usize = 8 << 10;

/// The ways to log in at this node.
#[derive(Serialize, ToSchema)]
pub(crate) struct LoginMethods {
    /// False if `millstream.http.authentication` is `none`.
    password: bool,
    single_sign_on: bool,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Login {
    username: String,
    password: String,
}

/// A session that has begun.
#[derive(Serialize, ToSchema)]
pub(crate) struct Session {
    /// Such as `User:ada`.
    principal: String,
    expires_at_ms: i64,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct SignOnParameters {
    /// The node's URL as the browser knows it. By default, it comes from the request's headers.
    server: Option<String>,
    /// The page below `/ui/` to come back to.
    page: Option<String>,
}

// Providers add parameters of their own.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct CallbackParameters {
    /// The provider's authorization code.
    code: Option<String>,
    /// The value that the login has sent to the provider.
    state: Option<String>,
    /// Why the provider has refused.
    error: Option<String>,
    /// The provider's explanation of `error`.
    error_description: Option<String>,
}

/// List the ways to log in
#[utoipa::path(
    get,
    path = "/api/v1/login",
    tag = "security",
    operation_id = "login_methods",
    responses((status = 200, description = "The ways to log in", body = LoginMethods))
)]
pub(crate) async fn methods(State(gateway): State<Gateway>) -> Json<LoginMethods> {
    Json(LoginMethods {
        password: gateway.authenticator.has_logins(),
        single_sign_on: gateway.authenticator.logins.sign_on.is_some(),
    })
}

/// Log in with a password
///
/// Sets the cookie `millstream_session` for 12 hours. With it, a request other than GET needs the header `X-Millstream-Csrf`, with any
/// value.
#[utoipa::path(
    post,
    path = "/api/v1/login",
    tag = "security",
    operation_id = "log_in",
    request_body = Login,
    responses(
        (status = 200, description = "The session has begun", body = Session),
        (status = 401, description = "The user name or the password is wrong", body = Document),
    )
)]
pub(crate) async fn log_in(
    State(gateway): State<Gateway>,
    Caller(caller): Caller,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let bytes = timeout(gateway.limits.header_wait_max, to_bytes(body, BODY_BYTES_MAX)).await;
    // The parser's own error could quote the password.
    let login = bytes
        .ok()
        .and_then(|it| serde_json::from_slice::<Login>(&it.ok()?).ok());
    let login = login
        .ok_or_else(|| Problem::invalid("the body must be a JSON object with the texts `username` and `password`"))?;
    let authenticator = &gateway.authenticator;
    authenticator.require_logins()?;
    let checked = authenticator
        .check_password(&login.username, &login.password, caller.address)
        .await;
    let checked = authenticator
        .note(caller.address, Some(&login.username), checked)
        .await?;
    let (token, session) = begin(&gateway, &login.username, Some(&checked)).await?;
    Ok((no_store(), [SESSION.set(&headers, token.expose(), None)], Json(session)).into_response())
}

/// Log out
///
/// Ends the session on all brokers. Without a session, it only deletes the cookie.
#[utoipa::path(
    post,
    path = "/api/v1/logout",
    tag = "security",
    operation_id = "log_out",
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses((status = 204, description = "The session has ended"))
)]
pub(crate) async fn log_out(
    State(gateway): State<Gateway>,
    headers: HeaderMap,
    body: SmallBody,
) -> Result<Response, Problem> {
    expect_nothing(&body)?;
    // The request may have logged in with a password that the browser remembers.
    if let Some(session) = gateway.authenticator.session(&headers).await? {
        gateway.authenticator.tokens.revoke(session.stored.id()).await?;
    }
    Ok((StatusCode::NO_CONTENT, [SESSION.set(&headers, "", None)]).into_response())
}

/// Begin a single sign-on
#[utoipa::path(
    get,
    path = "/api/v1/login/sso",
    tag = "security",
    operation_id = "begin_sign_on",
    params(SignOnParameters),
    responses((status = 303, description = "The browser goes on to the identity provider"))
)]
pub(crate) async fn begin_sign_on(
    State(gateway): State<Gateway>,
    Parameters(wanted): Parameters<SignOnParameters>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let server = wanted.server.unwrap_or_else(|| base_url(&headers));
    // A page whose URL is too long for a cookie is given up.
    let attempt = Attempt::new(&server, &wanted.page.unwrap_or_default()).or_else(|| Attempt::new(&server, ""));
    let attempt = attempt.ok_or_else(|| Problem::invalid("invalid query: `server` must be an http or https URL"))?;
    let url = provider(&gateway)?.authorization_url(&attempt).await?;
    let cookie = SIGN_ON.set(&headers, &attempt.encode(), None);
    Ok((StatusCode::SEE_OTHER, no_store(), [cookie], [(LOCATION, url)]).into_response())
}

/// Finish a single sign-on
///
/// This is the redirect URI to register at the identity provider.
#[utoipa::path(
    get,
    path = "/api/v1/login/callback",
    tag = "security",
    operation_id = "finish_sign_on",
    params(CallbackParameters),
    responses((status = 303, description = "The session has begun, and the browser goes back to the web UI"))
)]
pub(crate) async fn finish_sign_on(
    State(gateway): State<Gateway>,
    Caller(caller): Caller,
    Parameters(answer): Parameters<CallbackParameters>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let (attempt, user) = signed_on(&gateway, &caller, &answer, &headers).await?;
    let (token, _) = begin(&gateway, &user, None).await?;
    let cookies = AppendHeaders([
        SESSION.set(&headers, token.expose(), Some(&format!("{}/api/v1", attempt.prefix()))),
        SIGN_ON.set(&headers, "", None),
    ]);
    // A relative URL cannot lead to another site.
    let page = [(LOCATION, format!("../../../ui/{}", attempt.page))];
    Ok((StatusCode::SEE_OTHER, no_store(), cookies, page).into_response())
}

async fn signed_on(
    gateway: &Shared,
    caller: &CallContext,
    answer: &CallbackParameters,
    headers: &HeaderMap,
) -> Result<(Attempt, String), Problem> {
    let (provider, attempt) = (provider(gateway)?, SIGN_ON.read(headers).and_then(Attempt::decode));
    let finished = match (attempt, &answer.state, &answer.code) {
        (Some(attempt), Some(state), Some(code)) => {
            let user = provider.finish(&attempt, state, code).await;
            user.map(|user| (attempt, user))
        }
        (None, ..) => Err(unauthenticated(
            "this browser has begun no login in the last ten minutes; log in again",
        )),
        (Some(attempt), state, _) => {
            // Anybody can make a link with a text of their own, but not with the state.
            let is_from_provider = state.as_ref().is_some_and(|state| attempt.has_state(state));
            let description = answer.error_description.as_deref().filter(|_| is_from_provider);
            Err(sign_on::refused(
                answer.error.as_deref().unwrap_or("no_code"),
                description,
            ))
        }
    };
    gateway.authenticator.note(caller.address, None, finished).await
}

async fn begin(gateway: &Shared, user: &str, proof: Option<&Proof>) -> Result<(Secret, Session), Problem> {
    let wanted = NewToken {
        kind: Kind::Session,
        name: String::new(),
        lifetime_ms: SESSION.lifetime.as_millis() as i64,
        rights: None,
    };
    let (token, stored) = gateway.authenticator.make_token(user, proof, wanted).await?;
    let session = Session {
        principal: format!("User:{user}"),
        expires_at_ms: stored.expires_at_ms,
    };
    Ok((token, session))
}

fn provider(gateway: &Shared) -> Result<&SignOn, Problem> {
    let detail = "single sign-on is off, because millstream.http.oidc.client.id is not set";
    let provider = gateway.authenticator.logins.sign_on.as_deref();
    provider.ok_or_else(|| Problem::conflict("logins_off", detail))
}

/// For a response with a secret.
pub(super) fn no_store() -> [(axum::http::HeaderName, &'static str); 1] {
    [(CACHE_CONTROL, "no-store")]
}
