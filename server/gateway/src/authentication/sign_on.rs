//! Single sign-on with the code flow of OpenID Connect, and PKCE (RFC 7636).
//!
//! ```text
//!   browser ── GET /login/sso ──► node: a cookie with a random secret, and a redirect to the provider
//!   browser ── GET /login/callback?code&state ──► any node ── code, secret ──► provider: an ID token
//! ```
//! The state, the nonce and the PKCE challenge all derive from the cookie's secret. No node keeps anything in between.

use std::sync::Arc;
use std::time::Duration;

use axum::http::header::{AUTHORIZATION, CONTENT_TYPE};
use axum::http::{Request, Response, StatusCode};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use client::http::fetch_document;
use client::http::percent_encoded;
use config::security::{OidcClient, is_safe_url};
use network::{Connector, TokenVerifier};
use security::scram::{Algorithm, is_equal};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};
use tokio::sync::{Mutex, Semaphore};
use tokio::time::Instant;

use super::provider_documents::fetch_provider_document;
use super::unauthenticated;
use crate::problem::Problem;

/// `profile` and `email` bring the claims that commonly name a user.
const SCOPE: &str = "openid profile email";
const ENDPOINTS_AGE_MAX: Duration = Duration::from_secs(3600);
/// Anybody can start a login, and must not make the node flood its provider.
const REQUESTS_MAX: usize = 4;
const DESCRIPTION_LETTERS_MAX: usize = 300;

/// The identity provider.
pub struct SignOn {
    client: OidcClient,
    issuer: String,
    connector: Connector,
    verifier: Arc<TokenVerifier>,
    endpoints: Mutex<Option<(Endpoints, Instant)>>,
    requests: Semaphore,
}

#[derive(Clone, Deserialize)]
struct Endpoints {
    authorization_endpoint: String,
    token_endpoint: String,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
    jwks_uri: Option<String>,
}

/// Where a request for tokens has the client's secret (RFC 6749, 2.3.1).
#[derive(Clone, Copy, PartialEq, Eq)]
enum SecretIn {
    /// `client_secret_basic`
    Header,
    /// `client_secret_post`
    Body,
}

/// One login, as its cookie holds it.
#[derive(Serialize, Deserialize)]
pub struct Attempt {
    secret: String,
    /// The URL of this node as the browser knows it, without a slash at the end.
    pub(crate) server: String,
    /// The page to come back to, below `/ui/`.
    pub page: String,
}

impl Attempt {
    /// `None` if a part could not stand in a header, or would lead elsewhere.
    pub fn new(server: &str, page: &str) -> Option<Self> {
        let attempt = Attempt {
            secret: URL_SAFE_NO_PAD.encode(tls::random()),
            server: server.trim_end_matches('/').to_owned(),
            page: page.to_owned(),
        };
        attempt.is_valid().then_some(attempt)
    }

    pub fn encode(&self) -> String {
        URL_SAFE_NO_PAD.encode(serde_json::to_vec(self).expect("texts are JSON"))
    }

    pub fn decode(cookie: &str) -> Option<Self> {
        let attempt: Attempt = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(cookie).ok()?).ok()?;
        attempt.is_valid().then_some(attempt)
    }

    /// The path prefix of a reverse proxy.
    pub fn prefix(&self) -> &str {
        let rest = self.server.split_once("://").map_or("", |(_, rest)| rest);
        rest.find('/').map_or("", |at| &rest[at..])
    }

    /// Whether an answer belongs to this login. Only the provider and the browser know the state.
    pub fn has_state(&self, state: &str) -> bool {
        is_equal(state.as_bytes(), self.derived("state").as_bytes())
    }

    fn is_valid(&self) -> bool {
        /// A browser keeps a cookie of 4,096 bytes.
        const BYTES_MAX: usize = 2_500;
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/-._~%:[]".contains(&byte);
        ["http://", "https://"].iter().any(|it| self.server.starts_with(it))
            && self.server.bytes().all(is_plain)
            && self.page.bytes().all(|byte| byte.is_ascii_graphic())
            && self.server.len() + self.page.len() <= BYTES_MAX
    }

    fn derived(&self, purpose: &str) -> String {
        URL_SAFE_NO_PAD.encode(Algorithm::Sha256.sign(self.secret.as_bytes(), purpose.as_bytes()))
    }

    fn redirect_uri(&self) -> String {
        format!("{}/api/v1/login/callback", self.server)
    }
}

impl SignOn {
    /// `connector` is for `https` URLs.
    #[must_use]
    pub fn new(client: OidcClient, issuer: String, connector: Connector, verifier: Arc<TokenVerifier>) -> Self {
        SignOn {
            client,
            issuer,
            connector,
            verifier,
            endpoints: Mutex::default(),
            requests: Semaphore::new(REQUESTS_MAX),
        }
    }

    /// Where the browser logs in.
    pub async fn authorization_url(&self, attempt: &Attempt) -> Result<String, Problem> {
        let endpoint = self.endpoints().await?.authorization_endpoint;
        let query = form(&[
            ("response_type", "code"),
            ("client_id", &self.client.id),
            ("redirect_uri", &attempt.redirect_uri()),
            ("scope", SCOPE),
            ("state", &attempt.derived("state")),
            ("nonce", &attempt.derived("nonce")),
            (
                "code_challenge",
                &URL_SAFE_NO_PAD.encode(Sha256::digest(&attempt.secret)),
            ),
            ("code_challenge_method", "S256"),
        ]);
        Ok(format!(
            "{endpoint}{}{query}",
            if endpoint.contains('?') { '&' } else { '?' }
        ))
    }

    /// The user that the provider has logged in.
    pub async fn finish(&self, attempt: &Attempt, state: &str, code: &str) -> Result<String, Problem> {
        if !attempt.has_state(state) {
            return Err(unauthenticated("this answer belongs to another login; log in again"));
        }

        let answer = self.redeem(attempt, code).await?;
        let Some(token) = answer["id_token"].as_str() else {
            let error = answer["error"].as_str().unwrap_or("no_id_token");
            return Err(refused(error, answer["error_description"].as_str()));
        };

        let bearer = self.verifier.verify_for(token, &self.client.id).await;
        let bearer = bearer.map_err(|error| unauthenticated(format!("the provider's ID token is refused: {error}")))?;
        if bearer.nonce != Some(attempt.derived("nonce")) {
            return Err(unauthenticated("the provider's ID token belongs to another login"));
        }
        Ok(bearer.user)
    }

    /// Where the provider now says that its keys are.
    pub async fn keys_url(&self) -> Option<String> {
        let url = self.discover().await.ok()?.jwks_uri?;
        let keeps_tls = url.starts_with("https://") || !self.issuer.starts_with("https://");
        (keeps_tls && is_safe_url(&url)).then_some(url)
    }

    /// Exchanges a code for tokens. A provider may offer both ways to send the secret, and take only one from this client. It keeps the
    /// code when it refuses the client, so the other way can follow.
    async fn redeem(&self, attempt: &Attempt, code: &str) -> Result<Value, Problem> {
        let endpoints = self.endpoints().await?;
        let methods = endpoints.token_endpoint_auth_methods_supported.unwrap_or_default();
        let offers = |name: &str| methods.iter().any(|method| method == name);
        let first = if offers("client_secret_post") && !offers("client_secret_basic") {
            SecretIn::Body
        } else {
            SecretIn::Header
        };

        let url = &endpoints.token_endpoint;
        let response = self.ask_for_tokens(url, attempt, code, first).await?;
        let answer = json_of(&response);
        let refuses_client = response.status() == StatusCode::UNAUTHORIZED
            || answer.as_ref().is_ok_and(|answer| answer["error"] == "invalid_client");

        if refuses_client && first == SecretIn::Header && self.client.secret.is_some() {
            return json_of(&self.ask_for_tokens(url, attempt, code, SecretIn::Body).await?);
        }
        answer
    }

    async fn ask_for_tokens(
        &self,
        url: &str,
        attempt: &Attempt,
        code: &str,
        place: SecretIn,
    ) -> Result<Response<Bytes>, Problem> {
        let id = self.client.id.as_str();
        let redirect_uri = attempt.redirect_uri();
        let mut fields = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &redirect_uri),
            ("code_verifier", &attempt.secret),
        ];
        let mut request = Request::post(url).header(CONTENT_TYPE, "application/x-www-form-urlencoded");

        match (&self.client.secret, place) {
            (Some(secret), SecretIn::Header) => {
                let pair = format!("{}:{}", percent_encoded(id), percent_encoded(secret.expose()));
                request = request.header(AUTHORIZATION, format!("Basic {}", STANDARD.encode(pair)));
            }
            (Some(secret), SecretIn::Body) => fields.extend([("client_id", id), ("client_secret", secret.expose())]),
            (None, _) => fields.push(("client_id", id)),
        }
        let request = request.body(form(&fields).into()).map_err(unreachable)?;

        let _permit = self.requests.acquire().await;
        fetch_document(&self.connector, request).await.map_err(unreachable)
    }

    async fn endpoints(&self) -> Result<Endpoints, Problem> {
        let known = self.endpoints.lock().await.clone();
        match known.filter(|(_, since)| since.elapsed() < ENDPOINTS_AGE_MAX) {
            Some((endpoints, _)) => Ok(endpoints),
            None => self.discover().await,
        }
    }

    async fn discover(&self) -> Result<Endpoints, Problem> {
        let url = format!("{}/.well-known/openid-configuration", self.issuer.trim_end_matches('/'));
        let _permit = self.requests.acquire().await;
        let response = fetch_provider_document(&self.connector, &url).await;
        let document = json_of(&response.map_err(unreachable)?)?;

        let is_usable = |url: &str| is_safe_url(url) && url.bytes().all(|byte| byte.is_ascii_graphic());
        let endpoints = Endpoints::deserialize(&document).ok();
        let endpoints = endpoints.filter(|it| is_usable(&it.authorization_endpoint) && is_usable(&it.token_endpoint));
        let endpoints = endpoints.ok_or_else(|| unreachable(format!("{url} names no https endpoints")))?;
        *self.endpoints.lock().await = Some((endpoints.clone(), Instant::now()));
        Ok(endpoints)
    }
}

/// An error of the provider is JSON too.
fn json_of(response: &Response<Bytes>) -> Result<Value, Problem> {
    let status = response.status();
    serde_json::from_slice(response.body()).map_err(|_| unreachable(format!("it has answered {status} without JSON")))
}

/// `error` is a code of RFC 6749. Any other text could be made up, and is not repeated. `description` must be known to come from the
/// provider.
pub fn refused(error: &str, description: Option<&str>) -> Problem {
    let is_code = error.len() <= 40 && error.bytes().all(|it| it.is_ascii_lowercase() || it == b'_');
    let code = if is_code { error } else { "unknown_error" };
    let mut detail = format!("the identity provider has refused the login with {code}");

    if let Some(description) = description.map(str::trim).filter(|text| !text.is_empty()) {
        let letters = description.chars().take(DESCRIPTION_LETTERS_MAX);
        detail += ": ";
        detail.extend(letters.map(|letter| if letter.is_control() { ' ' } else { letter }));
    }
    unauthenticated(detail)
}

fn unreachable(cause: impl std::fmt::Display) -> Problem {
    let detail = format!("cannot use the identity provider: {cause}");
    Problem::new(StatusCode::BAD_GATEWAY, "provider_unavailable", detail)
}

fn form(fields: &[(&str, &str)]) -> String {
    Vec::from_iter(
        fields
            .iter()
            .map(|(name, value)| format!("{name}={}", percent_encoded(value))),
    )
    .join("&")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attempt_holds_only_what_can_stand_in_a_cookie_and_a_redirect() {
        let attempt = Attempt::new("https://[::1]:8443/kafka/", "topics?filter=a;b").unwrap();
        assert_eq!(Attempt::decode(&attempt.encode()).unwrap().prefix(), "/kafka");
        assert_eq!(Attempt::new("http://a", "").unwrap().prefix(), "");
        for (server, page) in [
            ("javascript:a", ""),
            ("http://a/; Domain=b", ""),
            ("http://a", "b\r\nc: d"),
        ] {
            assert!(Attempt::new(server, page).is_none(), "{server} {page}");
        }
    }
}
