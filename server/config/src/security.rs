//! The settings for TLS, SASL and ACLs, of a node and of a client. Secrets are [`Secret`]s, so all these types can be printed.
//!
//! Only the keys that a listener needs are read. One that asks for what Millstream does not have is an error.

mod client;
mod first_users;
mod jaas;
mod lookup;
mod registry;
mod sasl;
#[cfg(test)]
mod tests;
mod tls;
mod token_endpoint;

use std::collections::BTreeMap;

use model::Secret;

pub use client::ClientSecurity;
pub use first_users::FirstUser;
pub use registry::RegistryAccess;
pub use sasl::{Login, Mechanism, OAuthSettings, SaslSettings, ServedMechanism, is_safe_url};
pub use tls::{ClientAuth, PEM_FILE_PREFIX, Source, Store, TlsSettings};
pub use token_endpoint::TokenEndpoint;

use crate::broker_settings::BrokerSettings;
use crate::error::ConfigError;
use crate::layers::{BrokerConfigs, Configs};
use crate::listeners::SecurityProtocol;
use crate::protection::{ALLOW_EVERYONE, AUTHORIZER, AUTHORIZER_MODE, SUPER_USERS, is_dynamic, is_security_key};
use lookup::Lookup;

/// The name under which the HTTPS listeners have their keys.
pub const HTTP_LISTENER: &str = "HTTP";
/// The package of the classes that Kafka itself has for logins.
pub(crate) const KAFKA_CLASSES: &str = "org.apache.kafka.common.security.";

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SecuritySettings {
    /// By name. It includes the first controller listener on a broker, and [`HTTP_LISTENER`] if an address is `https`.
    pub listeners: BTreeMap<String, ListenerSecurity>,
    /// How this node logs in at the inter-broker listener and at the first controller listener, if they have SASL.
    pub broker_login: Option<Login>,
    pub controller_login: Option<Login>,
    pub acls: Option<AclSettings>,
    pub http: HttpSecurity,
    pub first_users: Vec<FirstUser>,
    pub open_listeners: OpenListeners,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ListenerSecurity {
    pub tls: Option<TlsSettings>,
    /// `ssl.principal.mapping.rules`
    pub principal_rules: String,
    pub sasl: Option<SaslSettings>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AclSettings {
    /// Each is `TYPE:NAME`.
    pub super_users: Vec<String>,
    pub allows_without_acls: bool,
    /// False with `millstream.authorizer.mode=audit`.
    pub is_enforced: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HttpSecurity {
    pub authentication: HttpAuthentication,
    pub has_public_metrics: bool,
    pub trusted_proxies: Vec<String>,
    /// How bearer tokens are checked.
    pub oauth: Option<OAuthSettings>,
    /// For single sign-on. It implies `oauth`.
    pub oidc: Option<OidcClient>,
}

/// How the web UI is known to the identity provider.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OidcClient {
    pub id: String,
    pub secret: Option<Secret>,
}

/// `millstream.http.authentication`
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum HttpAuthentication {
    #[default]
    None,
    Optional,
    Required,
}

/// `millstream.open.listeners`
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OpenListeners {
    Warn,
    Allow,
    Refuse,
}

impl SecuritySettings {
    /// `node` has the listeners that the node started with. Dynamic values can change their stores and their SASL settings.
    ///
    /// # Errors
    /// The first setting that is missing, invalid or not supported.
    pub fn resolve(configs: &BrokerConfigs, node: &BrokerSettings) -> Result<Self, ConfigError> {
        let mut values = configs.static_values.clone();
        let dynamic = configs.dynamic_default.iter().chain(&configs.dynamic_broker);
        let dynamic = dynamic.filter(|(name, _)| is_security_key(name) && is_dynamic(name));
        values.extend(dynamic.map(|(name, value)| (name.clone(), value.clone())));
        let (all, names) = (Lookup::new(&values), &node.listeners);
        let mut listeners = BTreeMap::new();
        for listener in names.broker.iter().chain(&names.controller) {
            let security = ListenerSecurity::read(&all.of_listener(&listener.name), listener.protocol);
            listeners.insert(listener.name.clone(), security.map_err(in_listener(&listener.name))?);
        }
        let controller = names.controller_names.first().map_or("", String::as_str);
        if !node.roles.controller {
            let outgoing = names
                .controller_protocol
                .has_tls()
                .then(|| TlsSettings::read(&all.of_listener(controller)));
            let security = ListenerSecurity {
                tls: outgoing.transpose().map_err(in_listener(controller))?,
                principal_rules: String::new(),
                sasl: None,
            };
            listeners.insert(controller.to_owned(), security);
        }
        if node
            .http_listeners
            .iter()
            .chain(&node.webhook_listeners)
            .any(|listener| listener.has_tls)
        {
            let security =
                ListenerSecurity::read_https(&all.of_listener(HTTP_LISTENER)).map_err(in_listener("http"))?;
            if listeners.insert(HTTP_LISTENER.to_owned(), security).is_some() {
                return Err(ConfigError::plain(
                    "the listener name HTTP is reserved for millstream.http.listeners",
                ));
            }
        }
        let between_brokers = listeners.get(&names.inter_broker_name).filter(|_| node.roles.broker);
        let login =
            |listener: &str, key: &str| Login::of_node(&all.of_listener(listener), key).map_err(in_listener(listener));
        let broker_login = between_brokers
            .and_then(|it| it.sasl.as_ref())
            .map(|_| login(&names.inter_broker_name, "sasl.mechanism.inter.broker.protocol"));
        let controller_login = names
            .controller_protocol
            .has_sasl()
            .then(|| login(controller, "sasl.mechanism.controller.protocol"));
        let acls = AclSettings::read(&values)?;
        let settings = SecuritySettings {
            http: HttpSecurity::read(&all, &listeners, acls.is_some())?,
            broker_login: broker_login.transpose()?,
            controller_login: controller_login.transpose()?,
            first_users: first_users::parse(all.text("millstream.bootstrap.scram").unwrap_or_default())?,
            open_listeners: match all.text("millstream.open.listeners") {
                Some("allow") => OpenListeners::Allow,
                Some("refuse") => OpenListeners::Refuse,
                _ => OpenListeners::Warn,
            },
            listeners,
            acls,
        };
        settings.check_controller_login(node)?;
        Ok(settings)
    }

    /// Voters need a quorum to read the SCRAM credentials, and a login to form a quorum (KAFKA-15513).
    fn check_controller_login(&self, node: &BrokerSettings) -> Result<(), ConfigError> {
        let uses_scram = self
            .controller_login
            .as_ref()
            .is_some_and(|it| it.mechanism != Mechanism::Plain);
        if uses_scram && node.roles.controller && node.quorum.voters.len().max(node.quorum.bootstrap_servers.len()) > 1
        {
            return Err(ConfigError::plain(
                "sasl.mechanism.controller.protocol cannot be SCRAM with several controllers, because they need a quorum to \
                 read the credentials; use PLAIN or client certificates",
            ));
        }
        Ok(())
    }
}

fn in_listener(name: &str) -> impl Fn(ConfigError) -> ConfigError {
    move |error| ConfigError::plain(format!("listener {name}: {error}"))
}

impl ListenerSecurity {
    fn read(keys: &Lookup<'_>, protocol: SecurityProtocol) -> Result<Self, ConfigError> {
        if protocol != SecurityProtocol::Plaintext {
            keys.check_class("principal.builder.class")?;
        }
        // As in Kafka, a listener with SASL asks for certificates only if its own key says so.
        let tls = protocol
            .has_tls()
            .then(|| TlsSettings::read_served(keys, !protocol.has_sasl()));
        Ok(ListenerSecurity {
            tls: tls.transpose()?,
            principal_rules: keys.text("ssl.principal.mapping.rules").unwrap_or_default().to_owned(),
            sasl: protocol.has_sasl().then(|| SaslSettings::read(keys)).transpose()?,
        })
    }

    fn read_https(keys: &Lookup<'_>) -> Result<Self, ConfigError> {
        keys.check_class("principal.builder.class")?;
        Ok(ListenerSecurity {
            tls: Some(TlsSettings::read_served(keys, false)?),
            ..ListenerSecurity::read(keys, SecurityProtocol::Plaintext)?
        })
    }

    /// Whether every caller must prove who they are.
    #[must_use]
    pub fn needs_login(&self) -> bool {
        self.sasl.is_some()
            || self
                .tls
                .as_ref()
                .is_some_and(|it| it.client_auth == ClientAuth::Required)
    }
}

impl AclSettings {
    fn read(values: &Configs) -> Result<Option<Self>, ConfigError> {
        let value = |key: &str| values.get(key).map_or("", |it| it.trim());
        if value(AUTHORIZER).is_empty() {
            return Ok(None);
        }
        let super_users = value(SUPER_USERS).split(';').map(str::trim).filter(|it| !it.is_empty());
        let super_users = Vec::from_iter(super_users.map(str::to_owned));
        if let Some(user) = super_users.iter().find(|it| !it.contains(':') || it.contains(",User:")) {
            return Err(ConfigError::invalid(
                SUPER_USERS,
                user,
                "expected User:NAME, with a semicolon between users",
            ));
        }
        let allows_without_acls = match value(ALLOW_EVERYONE).to_ascii_lowercase().as_str() {
            "true" => true,
            "false" | "" => false,
            other => return Err(ConfigError::invalid(ALLOW_EVERYONE, other, "expected true or false")),
        };
        Ok(Some(AclSettings {
            super_users,
            allows_without_acls,
            is_enforced: value(AUTHORIZER_MODE) != "audit",
        }))
    }
}

impl HttpSecurity {
    fn read(
        all: &Lookup<'_>,
        listeners: &BTreeMap<String, ListenerSecurity>,
        has_acls: bool,
    ) -> Result<Self, ConfigError> {
        let authentication = match all.text("millstream.http.authentication") {
            Some("none") => HttpAuthentication::None,
            Some("optional") => HttpAuthentication::Optional,
            None if !has_acls && !listeners.values().any(ListenerSecurity::needs_login) => HttpAuthentication::None,
            _ => HttpAuthentication::Required,
        };
        let keys = all.of_listener(HTTP_LISTENER);
        let oauth = match keys.text(sasl::KEYS_URL) {
            _ if authentication == HttpAuthentication::None => None,
            Some(_) => {
                Some(OAuthSettings::read(&keys.of_mechanism(Mechanism::OAuthBearer)).map_err(in_listener("http"))?)
            }
            None => listeners.values().find_map(|it| it.sasl.as_ref()?.oauth.clone()),
        };
        Ok(HttpSecurity {
            authentication,
            has_public_metrics: all
                .text("millstream.http.metrics.public")
                .is_some_and(|it| it.eq_ignore_ascii_case("true")),
            trusted_proxies: all.list("millstream.http.trusted.proxies"),
            oidc: OidcClient::read(all, oauth.as_ref())?,
            oauth,
        })
    }
}

impl OidcClient {
    fn read(all: &Lookup<'_>, oauth: Option<&OAuthSettings>) -> Result<Option<Self>, ConfigError> {
        const ID: &str = "millstream.http.oidc.client.id";
        const SECRET: &str = "millstream.http.oidc.client.secret";
        let (id, secret) = (all.text(ID).map(str::to_owned), all.secret(SECRET));
        Err(ConfigError::plain(match (id, oauth) {
            (None, _) if secret.is_none() => return Ok(None),
            (Some(id), Some(oauth)) if is_safe_url(&oauth.issuer) => return Ok(Some(OidcClient { id, secret })),
            (None, _) => format!("{SECRET} needs {ID}"),
            (Some(_), Some(_)) => format!("{ID} needs an https:// URL in sasl.oauthbearer.expected.issuer"),
            (Some(_), None) => format!(
                "{ID} needs HTTP logins (millstream.http.authentication) and the provider's keys ({})",
                sasl::KEYS_URL
            ),
        }))
    }
}
