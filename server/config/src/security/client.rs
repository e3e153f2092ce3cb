//! The security keys of a client's properties file, as Java or librdkafka writes them. Other keys are ignored.

use super::lookup::Lookup;
use super::sasl::{JAAS, Login, Mechanism};
use super::{TlsSettings, TokenEndpoint, jaas};
use crate::error::ConfigError;
use crate::layers::Configs;
use crate::listeners::SecurityProtocol;

const PROTOCOL: &str = "security.protocol";

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClientSecurity {
    /// Whether connections to brokers use `tls`. An `https` URL always does.
    pub has_tls: bool,
    pub tls: TlsSettings,
    pub login: Option<Login>,
    /// Set for a login with OAUTHBEARER.
    pub token_endpoint: Option<TokenEndpoint>,
}

impl ClientSecurity {
    /// # Errors
    /// If a key is missing or invalid, or would have no effect with the file's `security.protocol`.
    pub fn read(values: &Configs) -> Result<Self, ConfigError> {
        let keys = Lookup::new(values);
        let protocol = match keys.text(PROTOCOL) {
            Some(name) => SecurityProtocol::from_name(name).ok_or_else(|| {
                ConfigError::invalid(PROTOCOL, name, "expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")
            })?,
            None if values
                .keys()
                .any(|key| key.starts_with("sasl.") || key.starts_with("ssl.")) =>
            {
                return Err(ConfigError::plain(format!(
                    "the file has keys for TLS or SASL, but no {PROTOCOL}"
                )));
            }
            None => SecurityProtocol::Plaintext,
        };
        let (login, token_endpoint) = protocol.has_sasl().then(|| login(values, &keys)).transpose()?.unzip();
        Ok(ClientSecurity {
            has_tls: protocol.has_tls(),
            tls: TlsSettings::read(&keys)?,
            login,
            token_endpoint: token_endpoint.flatten(),
        })
    }
}

fn login(values: &Configs, keys: &Lookup<'_>) -> Result<(Login, Option<TokenEndpoint>), ConfigError> {
    let name = keys.text("sasl.mechanism").or(keys.text("sasl.mechanisms"));
    let mechanism = Mechanism::parse("sasl.mechanism", name.unwrap_or("GSSAPI"))?;
    let options = keys.text(JAAS).map(|text| jaas::parse(JAAS, text)).transpose()?;
    if mechanism == Mechanism::OAuthBearer {
        let (endpoint, login) = TokenEndpoint::read(keys, &options.unwrap_or_default())?;
        return Ok((login, Some(endpoint)));
    }

    let login = match &options {
        Some(options) => Login::new(mechanism, options.get("username"), options.get("password")),
        None => Login::new(mechanism, values.get("sasl.username"), values.get("sasl.password")),
    };
    login.map(|login| (login, None)).ok_or_else(|| {
        ConfigError::plain(format!(
            "SASL needs {JAAS} with username and password, or sasl.username and sasl.password"
        ))
    })
}
