//! How a worker or a command reaches a schema registry. The keys are those of Confluent's serializers.

use model::Secret;

use super::lookup::Lookup;
use super::tls::TlsSettings;
use super::{ClientSecurity, Login, Mechanism};
use crate::error::ConfigError;
use crate::layers::Configs;

const PREFIX: &str = "schema.registry.";
const URL: &str = "schema.registry.url";
const USER_INFO: &str = "basic.auth.user.info";
const SOURCE: &str = "basic.auth.credentials.source";
const BEARER_SOURCE: &str = "bearer.auth.credentials.source";

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RegistryAccess {
    /// None ends in a slash.
    pub urls: Vec<String>,
    pub tls: TlsSettings,
    /// `USER:PASSWORD`
    pub user_info: Option<Secret>,
}

impl RegistryAccess {
    /// `None` without a URL.
    ///
    /// # Errors
    /// If a key is invalid, or asks for a login other than Basic.
    pub fn read(values: &Configs) -> Result<Option<Self>, ConfigError> {
        let own = without_prefix(values);
        let Some(urls) = own.get("url").filter(|it| !it.trim().is_empty()) else {
            return Ok(None);
        };
        let urls = Vec::from_iter(urls.split(',').map(|it| it.trim().trim_end_matches('/').to_owned()));
        // The message does not quote the URL, which may hold a password.
        let has_scheme = |url: &str| url.starts_with("http://") || url.starts_with("https://");
        if !urls
            .iter()
            .all(|it| has_scheme(it) && it.bytes().all(|it| it.is_ascii_graphic() && !b"@?#".contains(&it)))
        {
            return Err(ConfigError::plain(format!(
                "{URL} takes URLs such as https://registry:8081, and the login goes into {PREFIX}{USER_INFO}"
            )));
        }
        let either = |key: &str| own.get(key).or(values.get(key)).map(|it| it.trim());
        if either(SOURCE).is_some_and(|it| it != "USER_INFO") || either(BEARER_SOURCE).is_some() {
            return Err(ConfigError::plain(format!(
                "the only login for {URL} is Basic, with {PREFIX}{USER_INFO}"
            )));
        }
        let user_info = either(USER_INFO);
        if user_info.is_some_and(|it| !it.contains(':')) {
            return Err(ConfigError::plain(format!("{USER_INFO} must be USER:PASSWORD")));
        }
        let (tls, user_info) = (TlsSettings::read(&Lookup::new(&own))?, user_info.map(Secret::new));
        Ok(Some(RegistryAccess { urls, tls, user_info }))
    }
}

impl ClientSecurity {
    /// The login and the certificates of a client's file for a registry. The password for brokers is used only if the file has no
    /// key for a registry, or asks for it with `SASL_INHERIT`.
    ///
    /// # Errors
    /// If a key is invalid, or asks for a login other than Basic.
    pub fn read_for_registry(values: &Configs) -> Result<Self, ConfigError> {
        let own = without_prefix(values);
        let either = |key: &str| own.get(key).or(values.get(key)).map(|value| value.trim());
        if own.is_empty()
            && [USER_INFO, SOURCE, BEARER_SOURCE]
                .into_iter()
                .all(|key| either(key).is_none())
        {
            return ClientSecurity::read(values);
        }

        let login = match (either(SOURCE), either(BEARER_SOURCE)) {
            (Some("SASL_INHERIT"), None) => {
                let for_brokers = ClientSecurity::read(values)?;
                if for_brokers.token_endpoint.is_some() {
                    return Err(ConfigError::plain(format!(
                        "{SOURCE}=SASL_INHERIT needs a login with PLAIN or SCRAM"
                    )));
                }
                for_brokers.login
            }
            (Some("USER_INFO") | None, None) => either(USER_INFO).map(basic_login).transpose()?,
            _ => {
                return Err(ConfigError::plain(format!(
                    "the only login for a registry is Basic, with {USER_INFO} or {SOURCE}=SASL_INHERIT"
                )));
            }
        };

        let has_own_tls = own.keys().any(|key| key.starts_with("ssl."));
        let tls = TlsSettings::read(&Lookup::new(if has_own_tls { &own } else { values }))?;
        let has_tls = match own.get("url") {
            Some(urls) => urls.contains("https://"),
            None => {
                let protocol = values.get("security.protocol");
                has_own_tls || protocol.is_some_and(|name| name.to_ascii_uppercase().contains("SSL"))
            }
        };
        Ok(ClientSecurity {
            has_tls,
            tls,
            login,
            token_endpoint: None,
        })
    }
}

fn without_prefix(values: &Configs) -> Configs {
    let own = values
        .iter()
        .filter_map(|(key, value)| Some((key.strip_prefix(PREFIX)?.to_owned(), value.clone())));
    own.collect()
}

fn basic_login(user_info: &str) -> Result<Login, ConfigError> {
    let (user, password) = user_info
        .split_once(':')
        .ok_or_else(|| ConfigError::plain(format!("{USER_INFO} must be USER:PASSWORD")))?;
    Ok(Login {
        mechanism: Mechanism::Plain,
        user: user.to_owned(),
        password: Secret::new(password),
    })
}
