//! Finds out who has sent an HTTP request. What they may do is decided in `routes::access`.

mod cluster_passwords;
pub mod cookies;
pub(crate) mod forwarded;
mod passwords;
pub(crate) mod provider_documents;
pub mod sign_on;
pub mod tokens;

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, StatusCode};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::{CallContext, Client};
use config::security::HttpAuthentication;
use model::Secret;
use network::{Connector, TokenVerifier};
use security::acl::Hosts;
use security::scram::Credential;
use security::tokens::{Kind, Stored, Token};
use security::{Accounts, Authorizer, Interface, Outdated, Principal};
use tokio::time::{Instant, sleep};

use crate::connection::ConnectionEnds;
use crate::consumers::FORWARDED_TO;
use crate::problem::Problem;
use cluster_passwords::{Accepted, ClusterPasswords};
use passwords::Passwords;
use sign_on::SignOn;
use tokens::{NewToken, TokenStore};

/// It slows down guessing on one connection.
const FAILURE_DELAY: Duration = Duration::from_millis(100);
const OPEN_FOLDERS: [&str; 4] = ["/ui", "/docs", "/health", LOGIN_PATH];
pub(crate) const LOGIN_PATH: &str = "/api/v1/login";

/// How callers log in. The default asks nobody to.
#[derive(Clone, Default)]
pub struct Logins {
    pub authentication: HttpAuthentication,
    pub has_public_metrics: bool,
    /// The proxies whose `X-Forwarded-For` counts.
    pub trusted_proxies: Vec<Hosts>,
    pub accounts: Accounts,
    /// It records the logins that fail.
    pub authorizer: Authorizer,
    pub jwts: Option<Arc<TokenVerifier>>,
    pub sign_on: Option<Arc<SignOn>>,
    /// For requests that are forwarded to an HTTPS listener.
    pub to_other_nodes: Connector,
}

/// What a login rests on. A response that lasts must end with it.
#[derive(Clone, Debug)]
pub enum Proof {
    Password(Arc<Credential>),
    ClusterPassword(Arc<Accepted>),
    /// An API token or a session.
    Token(Arc<Token>),
    JwtUntil(Instant),
}

impl Proof {
    /// Whether it is an API token or a JWT.
    pub fn is_bearer(&self) -> bool {
        matches!(self, Proof::JwtUntil(_)) || matches!(self, Proof::Token(it) if it.stored.kind == Kind::Api)
    }
}

pub struct Authenticator {
    pub logins: Logins,
    pub tokens: Arc<TokenStore>,
    passwords: Passwords,
    /// On a worker, they take the place of `passwords`.
    cluster_passwords: OnceLock<Arc<ClusterPasswords>>,
}

impl Authenticator {
    pub(crate) fn new(logins: Logins) -> Self {
        Authenticator {
            tokens: Arc::new(TokenStore::new(logins.accounts.clone(), logins.authorizer.clone())),
            passwords: Passwords::new(logins.accounts.clone()),
            cluster_passwords: OnceLock::new(),
            logins,
        }
    }

    /// Has the cluster behind `client` judge the passwords from now on.
    pub(crate) fn ask_cluster(&self, client: &Client) {
        self.cluster_passwords
            .get_or_init(|| ClusterPasswords::new(client.clone()));
    }

    pub fn has_logins(&self) -> bool {
        self.logins.authentication != HttpAuthentication::None
    }

    pub fn require_logins(&self) -> Result<(), Problem> {
        let detail = "this node has no logins, because millstream.http.authentication is none";
        self.has_logins()
            .then_some(())
            .ok_or_else(|| Problem::conflict("logins_off", detail))
    }

    /// Whether every request has the caller of its connection.
    pub(crate) fn is_off(&self) -> bool {
        let logins = &self.logins;
        !self.has_logins() && logins.trusted_proxies.is_empty() && !logins.has_public_metrics
    }

    pub(crate) async fn identify(
        &self,
        head: &Parts,
        ends: &ConnectionEnds,
    ) -> Result<(CallContext, Option<Proof>), Problem> {
        let (path, is_read) = (head.uri.path(), matches!(head.method, Method::GET | Method::HEAD));
        if is_read && path == "/metrics" && self.logins.has_public_metrics {
            return Ok((CallContext::node(), None));
        }
        let address = self.address(&head.headers, ends.caller.address);
        let as_user = |principal: &Principal| CallContext::new(principal.clone(), address).via(Interface::Http);
        let is_open = path == LOGIN_PATH || ((is_read || head.method == Method::OPTIONS) && is_open(path));
        if is_open || !self.has_logins() {
            return Ok((as_user(&ends.caller.principal), None));
        }
        if let Some((principal, proof)) = self.check_headers(head, address).await? {
            let mut caller = as_user(&principal);
            if let Proof::Token(token) = &proof {
                caller.token = token.number.filter(|_| token.stored.kind == Kind::Api);
                caller.limit.clone_from(&token.limit);
            }
            return Ok((caller, Some(proof)));
        }
        // A node has a certificate too, but lends its rights to no request that it forwards.
        match ends
            .certified
            .as_ref()
            .filter(|_| !head.headers.contains_key(FORWARDED_TO))
        {
            Some(principal) => Ok((as_user(principal), None)),
            None if self.logins.authentication == HttpAuthentication::Optional => {
                Ok((as_user(&ends.caller.principal), None))
            }
            None => Err(unauthenticated(
                "this request needs a login, such as `curl --user NAME`",
            )),
        }
    }

    /// Fails once the password has changed or the token has ended.
    pub(crate) fn confirm(&self, user: &str, proof: &Proof) -> Result<(), Problem> {
        let changed = || Err(unauthenticated("the password has changed, or the user was deleted"));
        match proof {
            Proof::Password(credential) if !self.passwords.is_current(user, credential) => changed(),
            Proof::ClusterPassword(accepted) if accepted.has_ended() => changed(),
            Proof::Token(token) => self.tokens.confirm(token),
            Proof::JwtUntil(end) if Instant::now() >= *end => Err(unauthenticated("the token has expired")),
            _ => Ok(()),
        }
    }

    /// A token rests on the passwords of the moment. It must not outlive the one that `proof` has shown.
    pub async fn make_token(
        &self,
        user: &str,
        proof: Option<&Proof>,
        wanted: NewToken,
    ) -> Result<(Secret, Stored), Problem> {
        let users = self.logins.accounts.users();
        proof.map(|proof| self.confirm(user, proof)).transpose()?;
        self.tokens.make(user, &users, wanted).await
    }

    pub async fn check_password(&self, user: &str, password: &str, address: SocketAddr) -> Result<Proof, Problem> {
        let proof = match self.cluster_passwords.get() {
            Some(cluster) => Box::pin(cluster.check(user, password))
                .await?
                .map(Proof::ClusterPassword),
            None => self.passwords.check(user, password, address).await.map(Proof::Password),
        };
        proof.ok_or_else(|| unauthenticated("the user name or the password is wrong"))
    }

    /// Records a login if it has failed, and delays the answer. `user` is the name that the caller has claimed.
    pub async fn note<T>(
        &self,
        address: SocketAddr,
        user: Option<&str>,
        login: Result<T, Problem>,
    ) -> Result<T, Problem> {
        if let Some(problem) = login
            .as_ref()
            .err()
            .filter(|it| it.status() == StatusCode::UNAUTHORIZED)
        {
            let (cause, user) = (problem.detail(), user.filter(|it| self.logins.accounts.has_user(it)));
            tracing::info!(%address, cause, "an HTTP login has failed");
            self.logins
                .authorizer
                .record_failed_login(Interface::Http, address.ip(), user, cause);
            sleep(FAILURE_DELAY).await;
        }
        login
    }

    /// `None` if the headers name nobody. An error never quotes them.
    async fn check_headers(&self, head: &Parts, address: SocketAddr) -> Result<Option<(Principal, Proof)>, Problem> {
        let Some(header) = head.headers.get(AUTHORIZATION) else {
            return Box::pin(self.check_session(head)).await;
        };
        let (scheme, rest) = header.to_str().unwrap_or_default().split_once(' ').unwrap_or_default();
        let basic = scheme
            .eq_ignore_ascii_case("basic")
            .then(|| basic_credentials(rest.trim()));
        let checked = match &basic {
            Some(Some((user, password))) => {
                let proof = self.check_password(user, password, address).await;
                proof.map(|proof| (Principal::user(user), proof))
            }
            Some(None) => Err(unauthenticated(
                "the Basic credentials are not `user:password` in UTF-8 and base64",
            )),
            None if scheme.eq_ignore_ascii_case("bearer") => self.check_bearer(rest.trim()).await,
            None => Err(unauthenticated(
                "the `authorization` header must begin with Basic or Bearer",
            )),
        };
        let user = basic.flatten().map(|(user, _)| user);
        self.note(address, user.as_deref(), checked).await.map(Some)
    }

    async fn check_bearer(&self, text: &str) -> Result<(Principal, Proof), Problem> {
        if text.starts_with(tokens::PREFIX) {
            let token = self.tokens.find(Kind::Api, text).await?;
            if token.limit.is_some() && !self.logins.authorizer.has_policy() {
                return Err(unauthenticated(
                    "the token has limited rights, which a node without an authorizer cannot enforce",
                ));
            }
            return Ok((token.principal.clone(), Proof::Token(token)));
        }
        let detail =
            "this is no API token, and the node takes no JWT, because sasl.oauthbearer.jwks.endpoint.url is not set";
        let verifier = self.logins.jwts.as_ref().ok_or_else(|| unauthenticated(detail))?;
        let bearer = Box::pin(verifier.verify(text))
            .await
            .map_err(|error| unauthenticated(error.to_string()))?;
        Ok((
            Principal::user(&bearer.user),
            Proof::JwtUntil(Instant::now() + bearer.refused_in),
        ))
    }

    /// A browser keeps sending a session that has ended, so that counts as none.
    pub async fn session(&self, headers: &HeaderMap) -> Result<Option<Arc<Token>>, Problem> {
        let Some(cookie) = cookies::SESSION.read(headers) else {
            return Ok(None);
        };
        match self.tokens.find(Kind::Session, cookie).await {
            Err(problem) if problem.status() == StatusCode::UNAUTHORIZED => Ok(None),
            found => found.map(Some),
        }
    }

    async fn check_session(&self, head: &Parts) -> Result<Option<(Principal, Proof)>, Problem> {
        let is_valid_here = head.uri.path().starts_with("/api/v1/");
        let session = if is_valid_here {
            self.session(&head.headers).await?
        } else {
            None
        };
        let Some(token) = session else { return Ok(None) };
        if !matches!(head.method, Method::GET | Method::HEAD) && !head.headers.contains_key(cookies::CSRF) {
            let detail = "with a session's cookie, this request needs the header X-Millstream-Csrf";
            return Err(Problem::new(StatusCode::FORBIDDEN, "csrf_header_missing", detail));
        }
        Ok(Some((token.principal.clone(), Proof::Token(token))))
    }

    /// Each proxy appends its client, so the list is true from its end up to the first address that is not trusted.
    fn address(&self, headers: &HeaderMap, socket: SocketAddr) -> SocketAddr {
        let is_trusted = |address: SocketAddr| self.logins.trusted_proxies.iter().any(|it| it.contains(address.ip()));
        if !is_trusted(socket) {
            return socket;
        }
        let lists = headers.get_all("x-forwarded-for").into_iter().rev();
        let mut address = socket;
        for entry in lists.flat_map(|list| list.as_bytes().rsplit(|byte| *byte == b',')) {
            let entry = std::str::from_utf8(entry).unwrap_or_default().trim();
            match entry
                .parse()
                .or_else(|_| entry.parse::<IpAddr>().map(|ip| (ip, 0).into()))
            {
                Ok(client) if is_trusted(address) => address = client,
                _ => break,
            }
        }
        address
    }
}

/// The user and the password.
fn basic_credentials(encoded: &str) -> Option<(String, String)> {
    let mut text = String::from_utf8(STANDARD.decode(encoded).ok()?).ok()?;
    let password = text.split_off(text.find(':')? + 1);
    text.pop();
    Some((text, password))
}

/// These paths serve files of the binary, the node's readiness, and the ways to log in.
fn is_open(path: &str) -> bool {
    let is_in = |folder: &&str| {
        path.strip_prefix(folder)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    matches!(path, "/" | "/openapi.json") || OPEN_FOLDERS.iter().any(is_in)
}

pub(crate) fn outdated(cause: Outdated) -> Problem {
    Problem::unavailable("outdated_acls", cause.to_string())
}

pub fn unauthenticated(detail: impl Into<String>) -> Problem {
    Problem::new(StatusCode::UNAUTHORIZED, "unauthenticated", detail)
}

#[cfg(test)]
mod tests {
    use axum::http::{HeaderName, HeaderValue};
    use proptest::prelude::*;

    use super::*;

    /// Headers whose beginnings are valid, so that their ends reach the parsers.
    fn header() -> impl Strategy<Value = (&'static str, Vec<u8>)> {
        const BEGINNINGS: [(&str, &str); 8] = [
            ("authorization", ""),
            ("authorization", "Basic "),
            ("authorization", "bearer mst_"),
            ("cookie", "a=b; millstream_session=mst_"),
            ("cookie", "millstream_sign_on="),
            ("x-forwarded-for", "10.0.0.1, "),
            ("x-millstream-caller", ""),
            ("forwarded", "proto=https;host="),
        ];
        let text = r#"(\{"secret":"a?","server":"https?://[ -~]{0,9}","page":"\PC{0,5}"\}|[a:_0-9.,;=\[\]é -]{0,40})"#;
        let end = prop_oneof![
            text.prop_map(String::into_bytes),
            text.prop_map(|it| STANDARD.encode(it).trim_end_matches('=').into()),
            text.prop_map(|it| STANDARD.encode(it).into()),
            prop::collection::vec(32..=255_u8, 0..60),
        ];
        (prop::sample::select(&BEGINNINGS[..]), end)
            .prop_map(|((name, start), end)| (name, [start.as_bytes(), &end].concat()))
    }

    proptest! {
        #[test]
        fn made_up_headers_log_nobody_in(headers in prop::collection::vec(header(), 1..4)) {
            let mut head = axum::http::Request::post("/api/v1/topics").body(()).unwrap().into_parts().0;
            for (name, value) in headers {
                head.headers.extend(HeaderValue::from_bytes(&value).ok().map(|it| (HeaderName::from_static(name), it)));
            }
            let authenticator = Authenticator::new(Logins {
                trusted_proxies: vec![Hosts::All],
                ..Logins::default()
            });
            let address = authenticator.address(&head.headers, "127.0.0.1:1".parse().unwrap());
            let attempt = cookies::SIGN_ON.read(&head.headers).and_then(sign_on::Attempt::decode);
            cookies::SESSION.set(&head.headers, "a", attempt.as_ref().map(sign_on::Attempt::prefix));
            prop_assert!(forwarded::verify(b"key", &head).is_none());
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
            let checked = runtime.unwrap().block_on(authenticator.check_headers(&head, address));
            prop_assert!(!matches!(checked, Ok(Some(_))));
        }
    }

    #[test]
    fn only_trusted_proxies_name_the_client() {
        let authenticator = Authenticator::new(Logins {
            trusted_proxies: vec![Hosts::parse("10.0.0.0/8").unwrap()],
            ..Logins::default()
        });
        for (socket, list, expected) in [
            ("192.0.2.1", "10.0.0.2", "192.0.2.1"),
            ("10.0.0.1", "192.0.2.1", "192.0.2.1"),
            ("10.0.0.1", "127.0.0.1, 192.0.2.1:4711, 10.0.0.2", "192.0.2.1"),
            ("10.0.0.1", "127.0.0.1, unknown", "10.0.0.1"),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert("x-forwarded-for", HeaderValue::from_static(list));
            let address = authenticator.address(&headers, (socket.parse::<IpAddr>().unwrap(), 1).into());
            assert_eq!(address.ip().to_string(), expected, "{socket} with {list}");
        }
    }
}
