//! The `ssl.*` keys.

use std::path::PathBuf;

use model::Secret;

use super::lookup::Lookup;
use crate::error::ConfigError;
use crate::layers::Configs;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TlsSettings {
    /// The own key and its certificates.
    pub key_store: Option<Store>,
    /// `None` trusts the authorities of the operating system.
    pub trust_store: Option<Store>,
    pub client_auth: ClientAuth,
    pub has_tls_12: bool,
    pub has_tls_13: bool,
    /// Empty allows all that the library has.
    pub cipher_suites: Vec<String>,
    pub checks_host_name: bool,
}

/// Keys and certificates. Their format is told by their content.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Store {
    /// Each with the key that sets it.
    pub sources: Vec<(&'static str, Source)>,
    pub password: Option<Secret>,
    pub key_password: Option<Secret>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Source {
    File(PathBuf),
    Text(Secret),
}

/// `ssl.client.auth`
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClientAuth {
    None,
    Requested,
    Required,
}

/// In place of PEM text, a value may name its file after this prefix. The node then rereads it like any store.
pub const PEM_FILE_PREFIX: &str = "file:";

/// Java's keys, then librdkafka's.
const KEY_SOURCES: &[&str] = &[
    "ssl.keystore.location",
    "ssl.keystore.key",
    "ssl.keystore.certificate.chain",
    "ssl.key.location",
    "ssl.key.pem",
    "ssl.certificate.location",
    "ssl.certificate.pem",
];
const TRUST_SOURCES: &[&str] = &[
    "ssl.truststore.location",
    "ssl.truststore.certificates",
    "ssl.ca.location",
    "ssl.ca.pem",
];

impl Default for TlsSettings {
    /// A client without a certificate, which trusts what the operating system trusts.
    fn default() -> Self {
        TlsSettings {
            key_store: None,
            trust_store: None,
            client_auth: ClientAuth::None,
            has_tls_12: true,
            has_tls_13: true,
            cipher_suites: Vec::new(),
            checks_host_name: true,
        }
    }
}

impl TlsSettings {
    /// The settings of a client whose keys stand alone, such as `ssl.truststore.location`.
    ///
    /// # Errors
    /// If a key is invalid.
    pub fn of_client(values: &Configs) -> Result<Self, ConfigError> {
        TlsSettings::read(&Lookup::new(values))
    }

    /// The settings for outgoing connections.
    pub(super) fn read(keys: &Lookup<'_>) -> Result<Self, ConfigError> {
        keys.check_class("ssl.engine.factory.class")?;
        let versions = keys.list("ssl.enabled.protocols");
        let has = |version: &str| versions.is_empty() || versions.iter().any(|it| it == version);
        if !has("TLSv1.2") && !has("TLSv1.3") {
            return Err(ConfigError::invalid(
                "ssl.enabled.protocols",
                &versions.join(","),
                "expected TLSv1.2 or TLSv1.3",
            ));
        }
        let host_check = keys.text("ssl.endpoint.identification.algorithm");
        Ok(TlsSettings {
            key_store: Store::read(keys, KEY_SOURCES, "ssl.keystore.password"),
            trust_store: Store::read(keys, TRUST_SOURCES, "ssl.truststore.password"),
            client_auth: ClientAuth::None,
            has_tls_12: has("TLSv1.2"),
            has_tls_13: has("TLSv1.3"),
            cipher_suites: keys.list("ssl.cipher.suites"),
            // librdkafka writes `none`.
            checks_host_name: host_check.is_some_and(|it| !it.eq_ignore_ascii_case("none")),
        })
    }

    /// The settings of a listener. With `inherits_client_auth`, the node's `ssl.client.auth` counts for it.
    pub(super) fn read_served(keys: &Lookup<'_>, inherits_client_auth: bool) -> Result<Self, ConfigError> {
        const KEY: &str = "ssl.client.auth";
        let client_auth = match if inherits_client_auth {
            keys.text(KEY)
        } else {
            keys.own_text(KEY)
        } {
            Some("required") => ClientAuth::Required,
            Some("requested") => ClientAuth::Requested,
            Some("none") | None => ClientAuth::None,
            Some(other) => return Err(ConfigError::invalid(KEY, other, "expected required, requested or none")),
        };
        let settings = TlsSettings::read(keys)?;
        if settings.key_store.is_none() {
            return Err(ConfigError::plain(
                "TLS needs a key and a certificate: set ssl.keystore.location, or ssl.keystore.key and ssl.keystore.certificate.chain",
            ));
        }
        // Otherwise any public authority could issue a certificate for a super user.
        if client_auth != ClientAuth::None && settings.trust_store.is_none() {
            return Err(ConfigError::plain(format!(
                "{KEY} needs the authorities that issue client certificates: set ssl.truststore.location"
            )));
        }
        Ok(TlsSettings {
            client_auth,
            ..settings
        })
    }
}

impl Store {
    fn read(keys: &Lookup<'_>, names: &[&'static str], password: &str) -> Option<Self> {
        // A listener's own store replaces that of the node, whichever keys each of them uses.
        let has_own = names.iter().any(|name| keys.own_text(name).is_some());
        let source = |name: &&'static str| {
            let text = if has_own { keys.own_text(name) } else { keys.text(name) }?;
            let source = match text.strip_prefix(PEM_FILE_PREFIX) {
                _ if name.ends_with(".location") => Source::File(text.into()),
                Some(path) => Source::File(path.into()),
                None => Source::Text(Secret::new(text)),
            };
            Some((*name, source))
        };
        let store = Store {
            sources: names.iter().filter_map(source).collect(),
            password: keys.secret(password),
            key_password: keys.secret("ssl.key.password"),
        };
        (!store.sources.is_empty()).then_some(store)
    }
}
