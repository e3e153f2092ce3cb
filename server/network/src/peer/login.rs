//! The client's side of a SASL login with PLAIN, SCRAM or OAUTHBEARER, and its renewal before the session ends (KIP-368).

use std::io;
use std::sync::Arc;
use std::time::Duration;

use config::security::{Login, Mechanism};
use model::{ErrorCode, Secret};
use protocol::messages::sasl_authenticate_request::SaslAuthenticateRequest;
use protocol::messages::sasl_authenticate_response::SaslAuthenticateResponse;
use protocol::messages::sasl_handshake_request::SaslHandshakeRequest;
use protocol::{Request, Response};
use security::sasl::{bearer_message, plain_message};
use security::scram::{self, Algorithm};
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::{CallError, Peer};
use crate::token_source::{TokenError, TokenSource};

/// The share of a session after which it is renewed. A request may wait behind a fetch before the server looks at it.
const RENEWAL_SHARE: f64 = 0.5;
const SESSION_MAX: Duration = Duration::from_secs(u32::MAX as u64);

pub(super) struct Session {
    login: Arc<Login>,
    tokens: Option<Arc<dyn TokenSource>>,
    renew_at: Mutex<Instant>,
}

/// No other request may be queued in the middle of a login.
pub(super) type Turn<'a> = MutexGuard<'a, Instant>;

impl Peer {
    pub(crate) async fn logged_in(
        mut self,
        login: Arc<Login>,
        tokens: Option<Arc<dyn TokenSource>>,
    ) -> Result<Self, CallError> {
        let renew_at = self.log_in(&login, tokens.as_deref()).await?.map(Mutex::new);
        self.session = renew_at.map(|renew_at| {
            Box::new(Session {
                login,
                tokens,
                renew_at,
            })
        });
        Ok(self)
    }

    pub(super) async fn renewed<'a>(&self, session: &'a Session) -> Result<Turn<'a>, CallError> {
        let mut renew_at = session.renew_at.lock().await;
        if Instant::now() >= *renew_at {
            *renew_at = self
                .log_in(&session.login, session.tokens.as_deref())
                .await?
                .unwrap_or(Instant::now() + SESSION_MAX);
        }
        Ok(renew_at)
    }

    /// Returns when to log in again.
    async fn log_in(&self, login: &Login, tokens: Option<&dyn TokenSource>) -> Result<Option<Instant>, CallError> {
        // The token comes first. Without one, an open session is then still intact.
        let bearer = match tokens.filter(|_| login.mechanism == Mechanism::OAuthBearer) {
            Some(tokens) => Some((tokens, tokens.token().await.map_err(|error| self.without_token(error))?)),
            None if login.mechanism == Mechanism::OAuthBearer => return Err(self.refused("the login has no tokens")),
            None => None,
        };
        let name = login.mechanism.name();
        let handshake = SaslHandshakeRequest { mechanism: name.into() };
        match self.ask(handshake.into()).await? {
            Response::SaslHandshake(it) if it.error_code == ErrorCode::None.code() => {}
            Response::SaslHandshake(it) if it.error_code == ErrorCode::UnsupportedSaslMechanism.code() => {
                let offered = Vec::from_iter(it.mechanisms.iter().map(|it| &**it)).join(", ");
                return Err(self.refused(format!("the listener offers {offered}, and not {name}")));
            }
            _ => return Err(self.refused("the listener has no SASL")),
        }
        let start = Instant::now();
        let last = match (bearer, Algorithm::from_mechanism(name)) {
            (Some((tokens, token)), _) => self.present(tokens, &token).await?,
            (None, None) => self.authenticate(plain_message(&login.user, &login.password)).await?,
            (None, Some(algorithm)) => {
                let (client, first) = scram::Client::start(algorithm, &login.user, &tls::random());
                let challenge = self.authenticate(first).await?.auth_bytes;
                let (proof, expected) = client
                    .prove(login.password.expose(), &challenge)
                    .map_err(|it| self.refused(it))?;
                let last = self.authenticate(proof).await?;
                if !scram::is_equal(&last.auth_bytes, &expected) {
                    return Err(self.refused("the server has not proved that it knows the password"));
                }
                last
            }
        };
        let lifetime = u64::try_from(last.session_lifetime_ms).ok().filter(|it| *it > 0);
        Ok(lifetime.map(|it| start + Duration::from_millis(it).min(SESSION_MAX).mul_f64(RENEWAL_SHARE)))
    }

    async fn present(&self, tokens: &dyn TokenSource, token: &Secret) -> Result<SaslAuthenticateResponse, CallError> {
        let mut answer = self.authenticate(bearer_message(token, tokens.extensions())).await;
        // A server refuses a token with a challenge, and ends the login once the client has confirmed it (RFC 7628).
        if answer.as_ref().is_ok_and(|answer| !answer.auth_bytes.is_empty()) {
            let ended = self.authenticate(vec![1]).await;
            answer = ended.and_then(|_| Err(self.refused("the server refused the token")));
        }

        if matches!(answer, Err(CallError::Login { .. })) {
            tokens.note_refusal();
        }
        answer
    }

    fn without_token(&self, error: TokenError) -> CallError {
        match error {
            TokenError::Refused { .. } => self.refused(error),
            TokenError::Unavailable { .. } => CallError::Connect {
                address: self.address.clone(),
                source: io::Error::other(error),
            },
        }
    }

    async fn authenticate(&self, message: Vec<u8>) -> Result<SaslAuthenticateResponse, CallError> {
        let request = SaslAuthenticateRequest {
            auth_bytes: message.into(),
            ..SaslAuthenticateRequest::default()
        };
        match self.ask(request.into()).await? {
            Response::SaslAuthenticate(it) if it.error_code == ErrorCode::None.code() => Ok(it),
            Response::SaslAuthenticate(it) => {
                Err(self.refused(it.error_message.as_deref().unwrap_or("the server refused")))
            }
            _ => Err(self.refused("the server has answered another request")),
        }
    }

    async fn ask(&self, request: Request) -> Result<Response, CallError> {
        let version = self.version(request.api_key(), i16::MAX);
        self.exchange_in_turn(
            request,
            version.map_err(|_| self.refused("the listener has no SASL"))?,
            None,
        )
        .await
    }

    fn refused(&self, reason: impl ToString) -> CallError {
        CallError::Login {
            address: self.address.clone(),
            reason: reason.to_string(),
        }
    }
}
