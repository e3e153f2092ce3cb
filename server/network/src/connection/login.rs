//! The SASL login of a connection (KIP-43, KIP-152), and its renewal (KIP-368).
//!
//! ```text
//!   ApiVersions ─► SaslHandshake ─► SaslAuthenticate … ─► any request ─► SaslHandshake ─► SaslAuthenticate … ─► …
//! ```
//! After handshake version 0, the messages are bare frames. Until the login, the connection decodes only these three APIs, takes
//! only small frames, and has one deadline for all of them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use config::security::{Mechanism, SaslSettings, ServedMechanism};
use model::ErrorCode;
use protocol::messages::sasl_authenticate_response::SaslAuthenticateResponse;
use protocol::messages::sasl_handshake_response::SaslHandshakeResponse;
use protocol::{ApiKey, Request, Response, Text};
use security::Interface;
use security::sasl::Failure;
use tokio::time::{sleep, timeout};

use super::{Connection, ConnectionError, Decoded};
use crate::answers::RequestIdentity;
use crate::dispatch::{Answer, Dispatch};
use crate::frame::write_frames;
use crate::gate::{Exchange, Step};

/// How long a client may take from its handshake to its last message.
const EXCHANGE_WAIT_MAX: Duration = Duration::from_secs(10);

/// What a client gets for a refused token (RFC 7628, 3.2.2). It tells the client to fetch a new one.
const INVALID_TOKEN_CHALLENGE: &[u8] = br#"{"status":"invalid_token"}"#;

/// Where a connection stands.
#[derive(Clone, Copy)]
pub(super) enum Session {
    /// The listener has no SASL.
    NotNeeded,
    Awaited,
    Open {
        mechanism: Mechanism,
        ends_at: Option<Instant>,
    },
}

impl Session {
    /// # Errors
    /// If a request of this API must close the connection.
    pub(super) fn admit(self, api_key: ApiKey, now: Instant) -> Result<(), ConnectionError> {
        let is_login = matches!(api_key, ApiKey::SaslHandshake | ApiKey::SaslAuthenticate);
        match self {
            Session::Awaited if !is_login && api_key != ApiKey::ApiVersions => Err(ConnectionError::Login(format!(
                "the client sent {api_key} without a SASL login"
            ))),
            Session::Open { ends_at: Some(end), .. } if now >= end && !is_login => Err(ConnectionError::Login(
                "the SASL session has ended, and the client has not renewed it".to_owned(),
            )),
            _ => Ok(()),
        }
    }
}

impl<N: Dispatch> Connection<N> {
    /// Answers a SASL request. A handshake that is accepted is followed by the whole exchange.
    pub(super) async fn start_login(
        &mut self,
        asked: RequestIdentity,
        request: Request,
    ) -> Result<(), ConnectionError> {
        let (name, settings) = match (&request, self.session, self.gate.sasl.load_full()) {
            (Request::SaslHandshake(it), Session::Awaited, Some(settings)) => (&it.mechanism, settings),
            (Request::SaslHandshake(it), Session::Open { ends_at: Some(_), .. }, Some(settings))
                if asked.version > 0 =>
            {
                (&it.mechanism, settings)
            }
            (Request::SaslAuthenticate(_), Session::Awaited, _) => {
                return Err(ConnectionError::Login(
                    "the client sent SaslAuthenticate without a SaslHandshake".to_owned(),
                ));
            }
            _ => {
                let reason = "this listener has no SASL, or expects no login at this point";
                let refusal = request.refusal(asked.version, ErrorCode::IllegalSaslState, Some(reason));
                self.answers.push(asked, refusal.map_or(Answer::Close, Answer::now));
                return Ok(());
            }
        };
        let is_usable = |it: &&ServedMechanism| match self.session {
            Session::Open { mechanism, .. } => it.mechanism == mechanism,
            _ => true,
        };
        let usable = settings.mechanisms.iter().filter(is_usable);
        let served = usable.clone().find(|it| it.mechanism.name() == &**name).copied();
        let response = SaslHandshakeResponse {
            error_code: served
                .map_or(ErrorCode::UnsupportedSaslMechanism, |_| ErrorCode::None)
                .code(),
            mechanisms: usable.map(|it| Text::from(it.mechanism.name())).collect(),
        };
        let has_headers = asked.version > 0;
        self.reply(asked, response.into()).await?;
        let served = served.ok_or_else(|| {
            ConnectionError::Login("the client's mechanism is not in sasl.enabled.mechanisms".to_owned())
        })?;
        let exchanged = timeout(EXCHANGE_WAIT_MAX, self.exchange(settings, served, has_headers)).await;
        exchanged.map_err(|_| ConnectionError::Idle)?
    }

    async fn exchange(
        &mut self,
        settings: Arc<SaslSettings>,
        served: ServedMechanism,
        has_headers: bool,
    ) -> Result<(), ConnectionError> {
        let (mechanism, mut exchange) = (served.mechanism, Exchange::First(served.mechanism));
        loop {
            let (asked, message) = self.next_message(has_headers).await?;
            let user = self.gate.claimed_user(&settings, &exchange, &message);
            let stepped = self.gate.step(&settings, exchange, &message).await;
            let is_token_refused = matches!(stepped, Err(Failure::Token(_)));
            let stepped = match stepped {
                Ok((_, Step::Done { principal, .. }))
                    if matches!(self.session, Session::Open { .. }) && principal != self.caller.principal =>
                {
                    Err("only the same user can renew a session".to_owned())
                }
                stepped => stepped.map_err(|failure| failure.to_string()),
            };
            let (reply, step) = match stepped {
                Ok(stepped) => stepped,
                Err(cause) => {
                    let reason = format!("the login with {} failed: {cause}", mechanism.name());
                    let (authorizer, address) = (self.node.authorizer(), self.caller.address.ip());
                    authorizer.record_failed_login(Interface::Kafka, address, user.as_deref(), &reason);
                    sleep(settings.failure_delay).await;
                    if is_token_refused {
                        return self.refuse_token(asked, reason).await;
                    }
                    return self.refuse_login(asked, reason).await;
                }
            };
            let (principal, lifetime) = match step {
                Step::Next(next) => {
                    exchange = next;
                    self.send_message(asked, reply, None).await?;
                    continue;
                }
                Step::Done { principal, lifetime } => (principal, lifetime),
            };
            let shortest = |of_token: Option<Duration>| of_token.into_iter().chain(served.session_max).min();
            let ends_at =
                shortest(lifetime.map(|(_, refused_in)| refused_in)).and_then(|it| Instant::now().checked_add(it));
            (self.caller.principal, self.session) = (principal, Session::Open { mechanism, ends_at });
            self.frames.set_limit(self.limits.frame_bytes_max);
            return self
                .send_message(asked, reply, shortest(lifetime.map(|(expires_in, _)| expires_in)))
                .await;
        }
    }

    /// The request is `None` for a bare frame.
    async fn next_message(&mut self, has_headers: bool) -> Result<(Option<RequestIdentity>, Bytes), ConnectionError> {
        let frame = self.frames.next().await?.ok_or(ConnectionError::Idle)?;
        if !has_headers {
            return Ok((None, frame));
        }
        match self.decode(frame, Instant::now())? {
            Decoded::Request(asked, _, Request::SaslAuthenticate(request)) => Ok((Some(asked), request.auth_bytes)),
            _ => Err(ConnectionError::Login(
                "the client sent another request in the middle of its login".to_owned(),
            )),
        }
    }

    async fn send_message(
        &mut self,
        asked: Option<RequestIdentity>,
        reply: Vec<u8>,
        lifetime: Option<Duration>,
    ) -> Result<(), ConnectionError> {
        let Some(asked) = asked else {
            let (frames, wait) = ([[Bytes::from(reply)]], self.limits.write_wait_max);
            return write_frames(self.frames.stream(), &frames, wait)
                .await
                .map_err(ConnectionError::Write);
        };
        let response = SaslAuthenticateResponse {
            error_message: None,
            auth_bytes: reply.into(),
            session_lifetime_ms: lifetime.map_or(0, |it| i64::try_from(it.as_millis()).unwrap_or(i64::MAX)),
            ..SaslAuthenticateResponse::default()
        };
        self.reply(asked, response.into()).await
    }

    /// The client acknowledges the challenge, and then gets the error. No message of it can save the login.
    async fn refuse_token(&mut self, asked: Option<RequestIdentity>, reason: String) -> Result<(), ConnectionError> {
        let has_headers = asked.is_some();
        self.send_message(asked, INVALID_TOKEN_CHALLENGE.to_vec(), None).await?;

        match self.next_message(has_headers).await {
            Ok((acknowledgement, _)) => self.refuse_login(acknowledgement, reason).await,
            Err(_) => Err(ConnectionError::Login(reason)),
        }
    }

    async fn refuse_login(&mut self, asked: Option<RequestIdentity>, reason: String) -> Result<(), ConnectionError> {
        if let Some(asked) = asked {
            let response = SaslAuthenticateResponse {
                error_code: ErrorCode::SaslAuthenticationFailed.code(),
                error_message: Some(Text::from(&reason)),
                ..SaslAuthenticateResponse::default()
            };
            self.reply(asked, response.into()).await?;
        }
        Err(ConnectionError::Login(reason))
    }

    /// Sends the earlier responses, and then this one.
    async fn reply(&mut self, asked: RequestIdentity, response: Response) -> Result<(), ConnectionError> {
        self.answers.push(asked, Answer::now(response));
        match self.finish().await? {
            true => Ok(()),
            false => Err(ConnectionError::Idle),
        }
    }
}
