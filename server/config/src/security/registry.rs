//! How a worker reaches the schema registry of its cluster. The keys are those of Confluent's serializers.

use model::Secret;

use super::lookup::Lookup;
use super::tls::TlsSettings;
use crate::error::ConfigError;
use crate::layers::Configs;

const PREFIX: &str = "schema.registry.";
const URL: &str = "schema.registry.url";
const USER_INFO: &str = "basic.auth.user.info";
const SOURCE: &str = "basic.auth.credentials.source";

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
        let own = values
            .iter()
            .filter_map(|(key, value)| Some((key.strip_prefix(PREFIX)?.to_owned(), value.clone())));
        let own: Configs = own.collect();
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
        if either(SOURCE).is_some_and(|it| it != "USER_INFO") || either("bearer.auth.credentials.source").is_some() {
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
