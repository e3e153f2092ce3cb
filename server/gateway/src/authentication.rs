//! Finds out who has sent an HTTP request. What they may do is decided in `routes::access`.

pub(crate) mod forwarded;
mod passwords;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, StatusCode};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::CallContext;
use config::security::HttpAuthentication;
use network::{Connector, TokenVerifier};
use security::acl::Hosts;
use security::scram::Credential;
use security::{Accounts, Authorizer, Interface, Principal};
use tokio::time::{Instant, sleep};

use crate::consumers::FORWARDED_TO;
use crate::guard::ConnectionEnds;
use crate::problem::Problem;
use passwords::Passwords;

/// It slows down guessing on one connection.
const FAILURE_DELAY: Duration = Duration::from_millis(100);
const OPEN_FOLDERS: [&str; 3] = ["/ui", "/docs", "/health"];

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
    pub tokens: Option<Arc<TokenVerifier>>,
    /// For requests that are forwarded to an HTTPS listener.
    pub to_other_nodes: Connector,
}

/// What a login rests on. A response that lasts must end with it.
#[derive(Clone, Debug)]
pub(crate) enum Proof {
    Password(Arc<Credential>),
    TokenUntil(Instant),
}

pub(crate) struct Authenticator {
    pub(crate) logins: Logins,
    passwords: Passwords,
}

impl Authenticator {
    pub(crate) fn new(logins: Logins) -> Self {
        Authenticator {
            passwords: Passwords::new(logins.accounts.clone()),
            logins,
        }
    }

    /// Whether every request has the caller of its connection.
    pub(crate) fn is_off(&self) -> bool {
        let logins = &self.logins;
        logins.authentication == HttpAuthentication::None
            && logins.trusted_proxies.is_empty()
            && !logins.has_public_metrics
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
        let is_open = (is_read || head.method == Method::OPTIONS) && is_open(path);
        if is_open || self.logins.authentication == HttpAuthentication::None {
            return Ok((as_user(&ends.caller.principal), None));
        }
        if let Some(header) = head.headers.get(AUTHORIZATION) {
            let header = header.to_str().unwrap_or_default();
            return match self.check(header).await {
                Ok((user, proof)) => Ok((as_user(&Principal::user(&user)), Some(proof))),
                Err(cause) => {
                    tracing::info!(%address, cause, "an HTTP login has failed");
                    let user = basic_credentials(header)
                        .map(|(user, _)| user)
                        .filter(|it| self.logins.accounts.has_user(it));
                    self.logins
                        .authorizer
                        .record_failed_login(Interface::Http, address.ip(), user.as_deref(), &cause);
                    sleep(FAILURE_DELAY).await;
                    Err(unauthenticated(cause))
                }
            };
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

    /// Fails once the password has changed or the token has expired.
    pub(crate) fn confirm(&self, caller: &CallContext, proof: &Proof) -> Result<(), Problem> {
        match proof {
            Proof::Password(credential) if !self.passwords.is_current(&caller.principal.name, credential) => {
                Err(unauthenticated("the password has changed, or the user was deleted"))
            }
            Proof::TokenUntil(end) if Instant::now() >= *end => Err(unauthenticated("the token has expired")),
            _ => Ok(()),
        }
    }

    /// The error never quotes the header.
    async fn check(&self, header: &str) -> Result<(String, Proof), String> {
        let (scheme, rest) = header.split_once(' ').unwrap_or_default();
        if scheme.eq_ignore_ascii_case("basic") {
            let (user, password) =
                basic_credentials(header).ok_or("the Basic credentials are not `user:password` in UTF-8 and base64")?;
            let credential = self.passwords.check(&user, &password).await;
            Ok((
                user,
                Proof::Password(credential.ok_or("the user name or the password is wrong")?),
            ))
        } else if scheme.eq_ignore_ascii_case("bearer") {
            let tokens = self.logins.tokens.as_ref();
            let tokens =
                tokens.ok_or("this node takes no tokens, because sasl.oauthbearer.jwks.endpoint.url is not set")?;
            let bearer = tokens.verify(rest.trim()).await.map_err(|error| error.to_string())?;
            Ok((bearer.user, Proof::TokenUntil(Instant::now() + bearer.refused_in)))
        } else {
            Err("the `authorization` header must begin with Basic or Bearer".to_owned())
        }
    }

    /// Each proxy appends its client, so the list is true from its end up to the first address that is not trusted.
    fn address(&self, headers: &HeaderMap, socket: SocketAddr) -> SocketAddr {
        let is_trusted = |address: SocketAddr| self.logins.trusted_proxies.iter().any(|it| it.contains(address.ip()));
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
fn basic_credentials(header: &str) -> Option<(String, String)> {
    let text = String::from_utf8(STANDARD.decode(header.split_once(' ')?.1.trim()).ok()?).ok()?;
    text.split_once(':')
        .map(|(user, password)| (user.to_owned(), password.to_owned()))
}

/// These paths serve files of the binary and the node's readiness.
fn is_open(path: &str) -> bool {
    let is_in = |folder: &&str| {
        path.strip_prefix(folder)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    matches!(path, "/" | "/openapi.json") || OPEN_FOLDERS.iter().any(is_in)
}

fn unauthenticated(detail: impl Into<String>) -> Problem {
    Problem::new(StatusCode::UNAUTHORIZED, "unauthenticated", detail)
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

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
