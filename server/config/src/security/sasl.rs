//! The `sasl.*` keys.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use model::Secret;

use super::jaas;
use super::lookup::Lookup;
use super::tls::TlsSettings;
use crate::address::Address;
use crate::error::{ConfigError, cut};
use crate::layers::Configs;

pub(super) const KEYS_URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
pub(super) const JAAS: &str = "sasl.jaas.config";
/// Kafka's larger default is for Kerberos tickets. Anybody who reaches a port can make the node hold this much.
const LOGIN_BYTES_MAX: u64 = 64 * 1024;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mechanism {
    Plain,
    ScramSha256,
    ScramSha512,
    OAuthBearer,
}

impl Mechanism {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Mechanism::Plain => "PLAIN",
            Mechanism::ScramSha256 => "SCRAM-SHA-256",
            Mechanism::ScramSha512 => "SCRAM-SHA-512",
            Mechanism::OAuthBearer => "OAUTHBEARER",
        }
    }

    /// `key` is named in the error.
    pub(super) fn parse(key: &str, name: &str) -> Result<Self, ConfigError> {
        let all = [
            Mechanism::Plain,
            Mechanism::ScramSha256,
            Mechanism::ScramSha512,
            Mechanism::OAuthBearer,
        ];
        let found = all.into_iter().find(|it| it.name().eq_ignore_ascii_case(name));
        found.ok_or_else(|| {
            let default = if name == "GSSAPI" {
                ", which is Kafka's default"
            } else {
                ""
            };
            let known = all.map(Mechanism::name).join(", ");
            ConfigError::plain(format!(
                "{key} has {}{default}; Millstream supports only {known}",
                cut(name)
            ))
        })
    }
}

/// What a listener accepts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SaslSettings {
    pub mechanisms: Vec<ServedMechanism>,
    pub plain_users: BTreeMap<String, Secret>,
    pub oauth: Option<OAuthSettings>,
    pub failure_delay: Duration,
    /// The largest request before the login.
    pub request_bytes_max: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ServedMechanism {
    pub mechanism: Mechanism,
    /// `connections.max.reauth.ms`
    pub session_max: Option<Duration>,
}

/// How tokens are checked.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OAuthSettings {
    /// `https:`, `file:`, or `http:` on loopback.
    pub keys_url: String,
    pub keys_refresh: Duration,
    /// From the `ssl.*` options of the JAAS configuration, as in Kafka.
    pub keys_tls: TlsSettings,
    pub issuer: String,
    pub audiences: Vec<String>,
    pub subject_claim: String,
    pub clock_skew: Duration,
}

/// How a client or a node logs in. With OAUTHBEARER, it has the id and the secret of a client, which only the provider gets.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Login {
    pub mechanism: Mechanism,
    pub user: String,
    pub password: Secret,
}

impl SaslSettings {
    pub(super) fn read(listener: &Lookup<'_>) -> Result<Self, ConfigError> {
        const ENABLED: &str = "sasl.enabled.mechanisms";
        let mut settings = SaslSettings {
            mechanisms: Vec::new(),
            plain_users: BTreeMap::new(),
            oauth: None,
            failure_delay: Duration::from_millis(listener.number("connection.failed.authentication.delay.ms")?),
            request_bytes_max: listener.number("sasl.server.max.receive.size")?.min(LOGIN_BYTES_MAX) as usize,
        };
        for name in listener.list(ENABLED) {
            let mechanism = Mechanism::parse(ENABLED, &name)?;
            let keys = listener.of_mechanism(mechanism);
            keys.check_class("sasl.server.callback.handler.class")?;
            let options = options(&keys)?;
            if mechanism == Mechanism::Plain {
                let user = |(name, password): (&String, &String)| {
                    Some((name.strip_prefix("user_")?.to_owned(), Secret::new(password)))
                };
                settings.plain_users = options.iter().filter_map(user).collect();
                if settings.plain_users.is_empty() {
                    let key = keys.name(JAAS);
                    return Err(ConfigError::plain(format!(
                        "PLAIN has no users: add options user_NAME=\"PASSWORD\" to {key}"
                    )));
                }
            }
            if mechanism == Mechanism::OAuthBearer {
                settings.oauth = Some(OAuthSettings::read(&keys)?);
            }
            let session_max = Some(keys.number("connections.max.reauth.ms")?).filter(|it| *it > 0);
            settings.mechanisms.push(ServedMechanism {
                mechanism,
                session_max: session_max.map(Duration::from_millis),
            });
        }
        match settings.mechanisms.is_empty() {
            true => Err(ConfigError::plain(format!("{ENABLED} is empty"))),
            false => Ok(settings),
        }
    }
}

/// The options of a mechanism's login module.
fn options(keys: &Lookup<'_>) -> Result<Configs, ConfigError> {
    keys.own_text(JAAS)
        .map_or(Ok(Configs::new()), |text| jaas::parse(&keys.name(JAAS), text))
}

impl OAuthSettings {
    pub(super) fn read(keys: &Lookup<'_>) -> Result<Self, ConfigError> {
        const AUDIENCE: &str = "sasl.oauthbearer.expected.audience";
        keys.check_class("sasl.oauthbearer.jwt.validator.class")?;
        let missing = |key: &str| {
            ConfigError::plain(format!(
                "OAUTHBEARER needs {key}, because Millstream accepts no unchecked token"
            ))
        };
        let required = |key: &str| keys.text(key).map(str::to_owned).ok_or_else(|| missing(key));
        let keys_url = required(KEYS_URL)?;
        if !(keys_url.starts_with("file:") || is_safe_url(&keys_url)) {
            return Err(ConfigError::plain(format!(
                "{KEYS_URL} must begin with https:// or file:"
            )));
        }
        Ok(OAuthSettings {
            keys_url,
            keys_refresh: Duration::from_millis(keys.number("sasl.oauthbearer.jwks.endpoint.refresh.ms")?),
            keys_tls: TlsSettings::read(&Lookup::new(&options(keys)?))?,
            issuer: required("sasl.oauthbearer.expected.issuer")?,
            audiences: Some(keys.list(AUDIENCE))
                .filter(|it| !it.is_empty())
                .ok_or_else(|| missing(AUDIENCE))?,
            subject_claim: required("sasl.oauthbearer.sub.claim.name")?,
            clock_skew: Duration::from_secs(keys.number("sasl.oauthbearer.clock.skew.seconds")?),
        })
    }
}

/// Whether a request to this URL is encrypted, or stays on the machine.
#[must_use]
pub fn is_safe_url(url: &str) -> bool {
    let authority = url.strip_prefix("http://").and_then(|rest| rest.split('/').next());
    let host = authority.map(|it| Address::parse(it).map_or_else(|| it.to_owned(), |address| address.host));
    url.starts_with("https://")
        || host.is_some_and(|host| host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()))
}

impl Login {
    /// `key` names the mechanism with which nodes log in at this listener.
    pub(super) fn of_node(listener: &Lookup<'_>, key: &str) -> Result<Self, ConfigError> {
        let mechanism = Login::mechanism(key, listener.text(key).unwrap_or_default())?;
        let keys = listener.of_mechanism(mechanism);
        let options = options(&keys)?;
        Login::new(mechanism, options.get("username"), options.get("password")).ok_or_else(|| {
            let name = keys.name(JAAS);
            ConfigError::plain(format!(
                "nodes log in to each other here, so {name} needs the options username and password"
            ))
        })
    }

    fn mechanism(key: &str, name: &str) -> Result<Mechanism, ConfigError> {
        match Mechanism::parse(key, name)? {
            Mechanism::OAuthBearer => Err(ConfigError::plain(format!(
                "{key} cannot be OAUTHBEARER, because nodes check tokens but fetch none; use SCRAM or PLAIN"
            ))),
            mechanism => Ok(mechanism),
        }
    }

    pub(super) fn new(mechanism: Mechanism, user: Option<&String>, password: Option<&String>) -> Option<Self> {
        Some(Login {
            mechanism,
            user: user.filter(|it| !it.is_empty())?.clone(),
            password: Secret::new(password?),
        })
    }
}
