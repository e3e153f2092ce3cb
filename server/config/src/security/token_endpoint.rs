//! The keys with which a client gets its tokens for OAUTHBEARER, as Java (KIP-768, KIP-1139) or librdkafka writes them.

use std::collections::BTreeMap;

use super::lookup::Lookup;
use super::sasl::{JAAS, Login, Mechanism, is_safe_url};
use super::tls::TlsSettings;
use crate::error::ConfigError;
use crate::layers::Configs;

const URL: &str = "sasl.oauthbearer.token.endpoint.url";
const CLASSES: [&str; 2] = [
    "sasl.login.callback.handler.class",
    "sasl.oauthbearer.jwt.retriever.class",
];
const EXTENSIONS: &str = "sasl.oauthbearer.extensions";

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TokenEndpoint {
    /// `https:`, or `http:` on loopback.
    pub url: String,
    pub tls: TlsSettings,
    pub scope: Option<String>,
    /// Whether the client's id and secret are URL-encoded in their header.
    pub encodes_login: bool,
    pub extensions: BTreeMap<String, String>,
}

impl TokenEndpoint {
    /// Also returns the client's id and secret. `options` are those of the JAAS configuration.
    pub(super) fn read(keys: &Lookup<'_>, options: &Configs) -> Result<(Self, Login), ConfigError> {
        CLASSES.into_iter().try_for_each(|key| keys.check_class(key))?;
        let missing = |what: &str| ConfigError::plain(format!("OAUTHBEARER needs {what}"));
        let url = keys.own_text(URL).ok_or_else(|| missing(URL))?;
        // The message does not quote the URL, which may hold a password.
        if !is_safe_url(url) || url.contains('@') {
            return Err(ConfigError::plain(format!(
                "{URL} must begin with https://, and have no user name"
            )));
        }

        let first = |names: &[&str], option: &str| {
            let set = names.iter().find_map(|name| keys.own_text(name));
            set.map(str::to_owned).or_else(|| options.get(option).cloned())
        };
        let id = [
            "sasl.oauthbearer.client.credentials.client.id",
            "sasl.oauthbearer.client.id",
        ];
        let secret = [
            "sasl.oauthbearer.client.credentials.client.secret",
            "sasl.oauthbearer.client.secret",
        ];
        let login = Login::new(
            Mechanism::OAuthBearer,
            first(&id, "clientId").as_ref(),
            first(&secret, "clientSecret").as_ref(),
        );
        let login = login.ok_or_else(|| {
            missing(&format!(
                "{} and {}, or {JAAS} with clientId and clientSecret",
                id[0], secret[0]
            ))
        })?;

        // As in Kafka's clients, the certificates for the brokers do not apply to the provider.
        let mut for_tls = options.clone();
        for (librdkafka, key) in [("https.ca.location", "ssl.ca.location"), ("https.ca.pem", "ssl.ca.pem")] {
            for_tls.extend(
                keys.own_text(librdkafka)
                    .map(|value| (key.to_owned(), value.to_owned())),
            );
        }
        let encodes_login = keys.own_text("sasl.oauthbearer.header.urlencode");
        let endpoint = TokenEndpoint {
            url: url.to_owned(),
            tls: TlsSettings::read(&Lookup::new(&for_tls))?,
            scope: first(&["sasl.oauthbearer.scope"], "scope").filter(|scope| !scope.is_empty()),
            encodes_login: encodes_login.is_some_and(|value| value.eq_ignore_ascii_case("true")),
            extensions: extensions(keys, options)?,
        };
        Ok((endpoint, login))
    }
}

/// RFC 7628 says what a name and a value may have.
fn extensions(keys: &Lookup<'_>, options: &Configs) -> Result<BTreeMap<String, String>, ConfigError> {
    let listed = keys.list(EXTENSIONS);
    let listed = listed.iter().map(|pair| pair.split_once('=').unwrap_or(("", "")));
    let of_jaas = options
        .iter()
        .filter_map(|(name, value)| Some((name.strip_prefix("extension_")?, value.as_str())));

    let mut extensions = BTreeMap::new();
    for (name, value) in listed.chain(of_jaas) {
        let is_name = !name.is_empty() && name != "auth" && name.bytes().all(|byte| byte.is_ascii_alphabetic());
        if !is_name || !value.bytes().all(|byte| byte.is_ascii_graphic() || byte == b' ') {
            return Err(ConfigError::plain(format!(
                "an extension in {EXTENSIONS} or {JAAS} is not NAME=VALUE, with a name of letters other than `auth`"
            )));
        }
        extensions.insert(name.to_owned(), value.to_owned());
    }
    Ok(extensions)
}
