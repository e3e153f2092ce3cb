//! What a caller must pass at one listener: the TLS handshake, and the settings of its SASL login.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use config::security::{Mechanism, SaslSettings};
use security::sasl::{self, Failure};
use security::scram::{self, Algorithm};
use security::{Accounts, Authorizer, Interface, Principal, PrincipalRules};
use tls::{Socket, Tls};
use tokio::net::TcpStream;

use crate::lobby::Seat;
use crate::spare_time;
use crate::token_verifier::TokenVerifier;

/// The first byte of a TLS connection. That of a Kafka request is at most 6, and that of an HTTP request a letter.
const TLS_HANDSHAKE: u8 = 22;

/// The default admits everybody.
#[derive(Default)]
pub struct Gate {
    pub tls: Option<Arc<Tls>>,
    /// Without them, a certificate names no user.
    pub principal_rules: Option<PrincipalRules>,
    pub sasl: ArcSwapOption<SaslSettings>,
    pub accounts: Accounts,
    pub tokens: Option<Arc<TokenVerifier>>,
}

/// Why a connection does not pass the gate.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// As the probes of load balancers do.
    #[error("the client has closed the connection")]
    Closed,
    #[error("the client does not use TLS")]
    Plaintext(TcpStream),
    #[error("the TLS handshake failed: {0}")]
    Handshake(io::Error),
    #[error("no rule of ssl.principal.mapping.rules matches the certificate of {0:?}")]
    Unmapped(String),
    #[error("the address is over its quota connection_creation_rate")]
    TooFrequent,
}

impl Refusal {
    /// Records a failed handshake as a failed login, because it may be that of a client certificate.
    pub fn record(&self, authorizer: &Authorizer, interface: Interface, address: IpAddr) {
        if matches!(self, Refusal::Handshake(_) | Refusal::Unmapped(_)) {
            authorizer.record_failed_login(interface, address, None, &self.to_string());
        }
    }
}

/// The server's side of a SASL exchange.
pub(crate) enum Exchange {
    First(Mechanism),
    Scram(Box<scram::Server>),
}

/// What follows a client's message.
pub(crate) enum Step {
    Next(Exchange),
    Done {
        principal: Principal,
        /// When the client must log in again, and when its connection is closed if it has not.
        lifetime: Option<(Duration, Duration)>,
    },
}

impl Gate {
    /// Performs the TLS handshake, if there is one. Returns the user that the client's certificate names.
    ///
    /// # Errors
    /// If the client must not be served.
    pub async fn open(&self, stream: TcpStream, seat: &Seat) -> Result<(Socket, Option<Principal>), Refusal> {
        let Some(tls) = &self.tls else {
            return Ok((Socket::plain(stream), None));
        };
        let mut first = [0];
        match stream.peek(&mut first).await {
            Ok(0) | Err(_) => return Err(Refusal::Closed),
            Ok(_) if first != [TLS_HANDSHAKE] => return Err(Refusal::Plaintext(stream)),
            Ok(_) => {}
        }
        let tls = tls.clone();
        // Boxed, because every connection would otherwise carry this large future.
        let handshake = Box::pin(async move { tls.accept(stream).await });
        // A handshake can take milliseconds of CPU time, and requests must not queue behind thousands of them.
        let accepted = match seat.is_in_crowd() {
            true => spare_time::run(handshake).await.ok_or(Refusal::Closed)?,
            false => handshake.await,
        };
        let socket = accepted.map_err(Refusal::Handshake)?;
        let Some((subject, rules)) = socket.peer_subject().zip(self.principal_rules.as_ref()) else {
            return Ok((socket, None));
        };
        let user = rules.user_of(&subject).filter(|it| !it.is_empty());
        Ok((socket, Some(Principal::user(&user.ok_or(Refusal::Unmapped(subject))?))))
    }

    /// The user that a client claims to be with this message, if that user exists.
    pub(crate) fn claimed_user(&self, settings: &SaslSettings, exchange: &Exchange, message: &[u8]) -> Option<String> {
        let user = match exchange {
            Exchange::Scram(server) => Some(server.user()).filter(|it| self.accounts.has_user(it)),
            Exchange::First(Mechanism::Plain) => {
                let user = std::str::from_utf8(message).ok()?.split('\0').nth(1);
                user.filter(|it| settings.plain_users.contains_key(*it))
            }
            Exchange::First(_) => None,
        };
        user.map(str::to_owned)
    }

    /// Returns the reply to a client's message.
    pub(crate) async fn step(
        &self,
        settings: &SaslSettings,
        exchange: Exchange,
        message: &[u8],
    ) -> Result<(Vec<u8>, Step), Failure> {
        let done = |user: &str, lifetime| Step::Done {
            principal: Principal::user(user),
            lifetime,
        };
        match exchange {
            Exchange::First(Mechanism::Plain) => Ok((
                Vec::new(),
                done(&sasl::check_plain(&settings.plain_users, message)?, None),
            )),
            Exchange::First(Mechanism::OAuthBearer) => {
                let (authorization_id, token) = sasl::read_bearer(message)?;
                let bearer = self.tokens.as_ref().ok_or(Failure::Credentials)?.verify(token).await?;
                sasl::check_authorization_id(authorization_id, &bearer.user)?;
                Ok((
                    Vec::new(),
                    done(&bearer.user, Some((bearer.expires_in, bearer.refused_in))),
                ))
            }
            Exchange::First(mechanism) => {
                let algorithm = Algorithm::from_mechanism(mechanism.name()).ok_or(Failure::Malformed)?;
                let (server, reply) = scram::Server::start(algorithm, &self.accounts.users(), message, &tls::random())?;
                Ok((reply, Step::Next(Exchange::Scram(Box::new(server)))))
            }
            Exchange::Scram(server) => server.finish(message).map(|(user, reply)| (reply, done(&user, None))),
        }
    }
}
