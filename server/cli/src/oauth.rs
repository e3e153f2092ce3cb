//! Gets access tokens with a client's id and secret (RFC 6749, section 4.4).
//!
//! A token is replaced in the background after half of its lifetime. Logins keep using it until shortly before it expires, so
//! a provider that is down for less than that delays nothing.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use client::http::{fetch_document, percent_encoded};
use client::{Boxed, Connector, TokenError, TokenSource};
use config::security::{Login, TokenEndpoint};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE};
use hyper::{Request, Response, StatusCode};
use model::Secret;
use model::causes::describe;
use serde_json::Value;
use tokio::time::Instant;

/// The shares of a token's lifetime after which it is replaced, and after which it is no longer used.
const REFRESH_SHARE: f64 = 0.5;
const USABLE_SHARE: f64 = 0.9;
/// For a token that does not tell its own.
const LIFETIME_DEFAULT: Duration = Duration::from_secs(300);
const LIFETIME_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// The pause after a failed request, and the age at which a refused token is replaced.
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// The errors of RFC 6749. Any other text of the provider could repeat the secret.
const KNOWN_ERRORS: [&str; 6] = [
    "invalid_request",
    "invalid_client",
    "invalid_grant",
    "unauthorized_client",
    "unsupported_grant_type",
    "invalid_scope",
];

#[derive(Clone, Debug)]
pub(crate) struct Tokens(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    endpoint: TokenEndpoint,
    login: Login,
    /// For `https`.
    connector: Connector,
    state: Mutex<State>,
    /// Held during a request to the provider.
    asking: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug, Default)]
struct State {
    token: Option<Token>,
    /// The error of the last request, and when the next may follow.
    failure: Option<(TokenError, Instant)>,
}

#[derive(Debug)]
struct Token {
    text: Secret,
    asked_at: Instant,
    refresh_at: Instant,
    usable_until: Instant,
}

impl Tokens {
    pub(crate) fn new(endpoint: TokenEndpoint, login: Login, connector: Connector) -> Self {
        Tokens(Arc::new(Shared {
            endpoint,
            login,
            connector,
            state: Mutex::default(),
            asking: Arc::default(),
        }))
    }

    async fn current(&self) -> Result<Secret, TokenError> {
        if self.state().wants_request()
            && let Ok(asking) = self.0.asking.clone().try_lock_owned()
        {
            // The request outlasts a login that gives up, so that a slow provider still helps the next one.
            let tokens = self.clone();
            tokio::spawn(async move {
                tokens.refresh().await;
                drop(asking);
            });
        }
        if let Some(token) = self.state().usable() {
            return Ok(token);
        }

        drop(self.0.asking.lock().await);
        let state = self.state();
        state.usable().ok_or_else(|| match &state.failure {
            Some((error, _)) => error.clone(),
            None => self.unavailable("its token has already expired".to_owned()),
        })
    }

    async fn refresh(&self) {
        let answer = self.request_token().await;
        let mut state = self.state();
        match answer {
            Ok(token) => (state.token, state.failure) = (Some(token), None),
            Err(error) => state.failure = Some((error, Instant::now() + RETRY_PAUSE)),
        }
    }

    async fn request_token(&self) -> Result<Token, TokenError> {
        let Shared { endpoint, login, .. } = &*self.0;
        let mut client = [login.user.clone(), login.password.expose().to_owned()];
        if endpoint.encodes_login {
            client = client.map(|part| percent_encoded(&part));
        }
        let mut form = "grant_type=client_credentials".to_owned();
        if let Some(scope) = &endpoint.scope {
            form = format!("{form}&scope={}", percent_encoded(scope));
        }
        let request = Request::post(&endpoint.url)
            .header(AUTHORIZATION, format!("Basic {}", STANDARD.encode(client.join(":"))))
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(Bytes::from(form))
            .map_err(|error| self.refused(error.to_string()))?;

        let asked_at = Instant::now();
        let response = fetch_document(&self.0.connector, request).await;
        self.read_token(&response.map_err(|error| self.unavailable(describe(&error)))?, asked_at)
    }

    fn read_token(&self, response: &Response<Bytes>, asked_at: Instant) -> Result<Token, TokenError> {
        let status = response.status();
        let document: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        if status.is_server_error() || [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS].contains(&status) {
            return Err(self.unavailable(format!("it answers {status}")));
        }
        if !status.is_success() {
            let known = KNOWN_ERRORS.into_iter().find(|error| document["error"] == *error);
            return Err(self.refused(known.map_or_else(|| format!("it answers {status}"), str::to_owned)));
        }

        let text = document["access_token"].as_str().unwrap_or_default();
        if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(self.refused("its answer has no valid access_token".to_owned()));
        }
        let lifetime = lifetime(&document["expires_in"], text, client::clock::now().millis() / 1000);
        Ok(Token {
            text: Secret::new(text),
            asked_at,
            refresh_at: asked_at + lifetime.mul_f64(REFRESH_SHARE),
            usable_until: asked_at + lifetime.mul_f64(USABLE_SHARE),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn unavailable(&self, reason: String) -> TokenError {
        let url = self.0.endpoint.url.clone();
        TokenError::Unavailable { url, reason }
    }

    fn refused(&self, reason: String) -> TokenError {
        let url = self.0.endpoint.url.clone();
        TokenError::Refused { url, reason }
    }
}

impl TokenSource for Tokens {
    fn token(&self) -> Boxed<'_, Result<Secret, TokenError>> {
        Box::pin(self.current())
    }

    fn note_refusal(&self) {
        if let Some(token) = &mut self.state().token {
            token.refresh_at = token.refresh_at.min(token.asked_at + RETRY_PAUSE);
        }
    }

    fn extensions(&self) -> &BTreeMap<String, String> {
        &self.0.endpoint.extensions
    }
}

impl State {
    fn usable(&self) -> Option<Secret> {
        let token = self.token.as_ref()?;
        (Instant::now() < token.usable_until).then(|| token.text.clone())
    }

    fn wants_request(&self) -> bool {
        let now = Instant::now();
        self.token.as_ref().is_none_or(|token| now >= token.refresh_at)
            && self.failure.as_ref().is_none_or(|(_, retry_at)| now >= *retry_at)
    }
}

/// The shorter of what the answer and a JWT tell. Brokers go by the latter, and some providers send the former as text.
fn lifetime(expires_in: &Value, token: &str, now_seconds: i64) -> Duration {
    let told = expires_in.as_i64().or_else(|| expires_in.as_str()?.parse().ok());
    let claims = token
        .split('.')
        .nth(1)
        .and_then(|part| URL_SAFE_NO_PAD.decode(part).ok());
    let claims: Value = serde_json::from_slice(&claims.unwrap_or_default()).unwrap_or_default();
    let claimed = claims["exp"].as_i64().map(|end| end.saturating_sub(now_seconds));

    // A new token that seems to have expired shows a wrong clock. The broker judges it.
    let seconds = [told, claimed]
        .into_iter()
        .flatten()
        .filter(|seconds| *seconds > 0)
        .min();
    seconds.map_or(LIFETIME_DEFAULT, |seconds| {
        Duration::from_secs(seconds.unsigned_abs()).min(LIFETIME_MAX)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_token_lasts_for_the_shorter_of_its_two_lifetimes() {
        let jwt = |end: i64| format!("a.{}.c", URL_SAFE_NO_PAD.encode(json!({"exp": end}).to_string()));
        for (expires_in, token, expected_seconds) in [
            (json!(60), "opaque".to_owned(), 60),
            (json!("60"), jwt(2000), 60),
            (json!(60), jwt(1030), 30),
            (json!(null), jwt(1030), 30),
            (json!(60), jwt(5), 60),
            (json!(null), "opaque".to_owned(), 300),
            (json!(i64::MAX), "opaque".to_owned(), 86_400),
        ] {
            assert_eq!(lifetime(&expires_in, &token, 1000).as_secs(), expected_seconds);
        }
    }
}
