//! Parses and validates `listeners`, `advertised.listeners` and their security protocols (KIP-103, KIP-500).

use crate::address::Address;
use crate::error::ConfigError;
use crate::layers::BrokerValues;
use std::collections::BTreeMap;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum SecurityProtocol {
    Plaintext = 0,
    Ssl = 1,
    SaslPlaintext = 2,
    SaslSsl = 3,
}

impl SecurityProtocol {
    /// The number in metadata records and responses.
    #[must_use]
    pub const fn code(self) -> i16 {
        self as i16
    }

    #[must_use]
    pub fn has_tls(self) -> bool {
        matches!(self, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl)
    }

    #[must_use]
    pub fn has_sasl(self) -> bool {
        matches!(self, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl)
    }

    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        let known = [
            ("PLAINTEXT", SecurityProtocol::Plaintext),
            ("SSL", SecurityProtocol::Ssl),
            ("SASL_PLAINTEXT", SecurityProtocol::SaslPlaintext),
            ("SASL_SSL", SecurityProtocol::SaslSsl),
        ];
        let found = known.iter().find(|(each, _)| each.eq_ignore_ascii_case(name));
        found.map(|(_, protocol)| *protocol)
    }
}

/// An entry of `listeners`: a socket to open.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Listener {
    /// In upper case, as in Kafka.
    pub name: String,
    pub protocol: SecurityProtocol,
    /// `None` for all interfaces.
    pub host: Option<String>,
    /// 0 lets the system choose.
    pub port: u16,
}

/// An entry of `advertised.listeners`: where others reach a listener.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Endpoint {
    pub name: String,
    pub protocol: SecurityProtocol,
    pub address: Address,
}

/// All listeners of a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ListenerSettings {
    /// The sockets of the broker role; none on a pure controller.
    pub broker: Vec<Listener>,
    /// The sockets of the controller role; none on a pure broker.
    pub controller: Vec<Listener>,
    /// The endpoints that the broker registers. They default to its listeners. The binary replaces an empty host with
    /// the machine's host name.
    pub advertised: Vec<Endpoint>,
    /// The endpoints that the controller registers, by the same rules.
    pub advertised_controller: Vec<Endpoint>,
    /// The listener used for traffic between brokers.
    pub inter_broker_name: String,
    /// The controller listener names. Brokers connect to the first.
    pub controller_names: Vec<String>,
    /// The protocol of the first controller listener, even if this node is not a controller.
    pub controller_protocol: SecurityProtocol,
}

type ProtocolMap = BTreeMap<String, SecurityProtocol>;

impl ListenerSettings {
    /// # Errors
    /// If an entry is not written as `NAME://host:port`, a name has no protocol, or the rules between the keys fail.
    pub(crate) fn read(values: &BrokerValues, is_broker: bool, is_controller: bool) -> Result<Self, ConfigError> {
        let controller_names = uppercase(values.list("controller.listener.names")?);
        let entries = values.list("listeners")?;
        let protocols = protocol_map(values, &controller_names, &entries)?;
        let listeners = parse_listeners("listeners", &entries, &protocols)?;
        check_distinct(&listeners)?;
        let (controller, broker): (Vec<Listener>, Vec<Listener>) = listeners
            .into_iter()
            .partition(|listener| controller_names.contains(&listener.name));
        check_roles(&broker, &controller, &controller_names, is_broker, is_controller)?;
        let inter_broker_name = inter_broker_name(values, &protocols, is_broker)?;
        let stated = values.list("advertised.listeners")?;
        let stated = parse_listeners("advertised.listeners", &stated, &protocols)?;
        let advertised_broker = advertised(&broker, &stated, !stated.is_empty());
        if is_broker {
            check_advertised(&stated, &advertised_broker, &broker, &controller, &inter_broker_name)?;
        }
        let early_start_names = uppercase(values.list("early.start.listeners")?);
        for name in &early_start_names {
            if !broker.iter().any(|each| each.name == *name) && !controller_names.contains(name) {
                return Err(ConfigError::plain(format!(
                    "early.start.listeners contains {name}, which is not in listeners"
                )));
            }
        }
        let first = controller_names.first().cloned().unwrap_or_default();
        let controller_protocol = protocols.get(&first).copied().ok_or_else(|| no_protocol(&first))?;
        Ok(ListenerSettings {
            advertised: advertised_broker,
            advertised_controller: advertised(&controller, &stated, false),
            broker,
            controller,
            inter_broker_name,
            controller_names,
            controller_protocol,
        })
    }
}

fn no_protocol(name: &str) -> ConfigError {
    ConfigError::plain(format!(
        "No security protocol defined for listener {name}: add it to listener.security.protocol.map"
    ))
}

fn uppercase(names: Vec<String>) -> Vec<String> {
    names.into_iter().map(|name| name.to_ascii_uppercase()).collect()
}

/// Parses `NAME:PROTOCOL` pairs. If the key is unset, controller listeners default to PLAINTEXT, unless any listener is
/// named after an SSL or SASL protocol.
fn protocol_map(
    values: &BrokerValues,
    controller_names: &[String],
    entries: &[String],
) -> Result<ProtocolMap, ConfigError> {
    let key = "listener.security.protocol.map";
    let text = values.text(key)?.unwrap_or_default();
    let mut map = ProtocolMap::new();
    for pair in text.split(',').map(str::trim).filter(|pair| !pair.is_empty()) {
        let protocol = pair
            .rsplit_once(':')
            .and_then(|(name, protocol)| Some((name.trim(), SecurityProtocol::from_name(protocol.trim())?)));
        let Some((name, protocol)) = protocol.filter(|(name, _)| !name.is_empty()) else {
            return Err(ConfigError::invalid(
                key,
                &text,
                format!("{pair} is not LISTENER:PROTOCOL"),
            ));
        };
        map.insert(name.to_ascii_uppercase(), protocol);
    }
    let named = entries
        .iter()
        .filter_map(|entry| entry.split_once("://"))
        .map(|(name, _)| name);
    let protects = |name: &str| {
        !matches!(
            SecurityProtocol::from_name(name),
            None | Some(SecurityProtocol::Plaintext)
        )
    };
    let any_protects = controller_names.iter().map(String::as_str).chain(named).any(protects);
    if !values.texts().contains_key(key) && !any_protects {
        for name in controller_names {
            map.entry(name.clone()).or_insert(SecurityProtocol::Plaintext);
        }
    }
    Ok(map)
}

fn parse_listeners(key: &str, entries: &[String], map: &ProtocolMap) -> Result<Vec<Listener>, ConfigError> {
    entries
        .iter()
        .map(|entry| {
            let malformed = || ConfigError::invalid(key, entry, "expected NAME://host:port");
            let (name, address) = entry.split_once("://").ok_or_else(malformed)?;
            let address = Address::parse_with_any_host(address).ok_or_else(malformed)?;
            let name = name.to_ascii_uppercase();
            let protocol = map.get(&name).copied().ok_or_else(|| no_protocol(&name))?;
            let host = Some(address.host).filter(|host| !host.is_empty());
            Ok(Listener {
                name,
                protocol,
                host,
                port: address.port,
            })
        })
        .collect()
}

/// Checks that names and addresses are unique, except for port 0. An IPv4 and an IPv6 address may share a port.
fn check_distinct(listeners: &[Listener]) -> Result<(), ConfigError> {
    for (at, listener) in listeners.iter().enumerate() {
        for other in &listeners[..at] {
            if listener.name == other.name {
                return Err(ConfigError::plain(format!(
                    "Each listener must have a different name, but {} appears twice",
                    other.name
                )));
            }
            if listener.port != 0 && listener.port == other.port && listener.host == other.host {
                return Err(ConfigError::plain(format!(
                    "Each listener must have a different port, {} and {} share {}",
                    other.name, listener.name, listener.port
                )));
            }
        }
    }
    Ok(())
}

fn check_roles(
    broker: &[Listener],
    controller: &[Listener],
    controller_names: &[String],
    is_broker: bool,
    is_controller: bool,
) -> Result<(), ConfigError> {
    if controller_names.is_empty() {
        return Err(ConfigError::plain(
            "controller.listener.names must contain at least one name",
        ));
    }
    let is_there = |name: &String| controller.iter().any(|listener| listener.name == *name);
    if is_controller && !controller.is_empty() && !controller_names.iter().all(is_there) {
        return Err(ConfigError::plain(
            "on a controller, every name in controller.listener.names must appear in listeners",
        ));
    }
    if is_controller && controller.is_empty() {
        return Err(ConfigError::plain(format!(
            "on a controller, listeners must include a listener named in controller.listener.names ({})",
            controller_names.join(",")
        )));
    }
    if !is_controller && !controller.is_empty() {
        return Err(ConfigError::plain(
            "listeners may include a listener named in controller.listener.names only if process.roles includes \
             controller",
        ));
    }
    if is_broker && broker.is_empty() {
        return Err(ConfigError::plain(
            "There must be at least one broker listener in listeners",
        ));
    }
    if !is_broker && !broker.is_empty() {
        return Err(ConfigError::plain(
            "on a controller-only node, all listeners must be named in controller.listener.names",
        ));
    }
    Ok(())
}

/// Returns the name of the inter-broker listener.
fn inter_broker_name(values: &BrokerValues, protocols: &ProtocolMap, is_broker: bool) -> Result<String, ConfigError> {
    let by_protocol = values.text("security.inter.broker.protocol")?.unwrap_or_default();
    match values.text("inter.broker.listener.name")? {
        Some(_) if values.texts().contains_key("security.inter.broker.protocol") => Err(ConfigError::plain(
            "Only one of inter.broker.listener.name and security.inter.broker.protocol should be set.",
        )),
        Some(name) => {
            let name = name.to_ascii_uppercase();
            if is_broker && !protocols.contains_key(&name) {
                return Err(no_protocol(&name));
            }
            Ok(name)
        }
        None => Ok(by_protocol.to_ascii_uppercase()),
    }
}

/// Checks that the advertised listeners exist, are routable and include the inter-broker listener.
fn check_advertised(
    stated: &[Listener],
    advertised: &[Endpoint],
    broker: &[Listener],
    controller: &[Listener],
    inter_broker_name: &str,
) -> Result<(), ConfigError> {
    let exists = |name: &str| broker.iter().chain(controller).any(|each| each.name == name);
    if let Some(listener) = stated.iter().find(|listener| !exists(&listener.name)) {
        return Err(ConfigError::plain(format!(
            "advertised.listeners contains {}, which is not in listeners",
            listener.name
        )));
    }
    if advertised.is_empty() {
        return Err(ConfigError::plain(
            "There must be at least one broker advertised listener. Perhaps all listeners appear in \
             controller.listener.names?",
        ));
    }
    if advertised.iter().any(|endpoint| endpoint.address.host == "0.0.0.0") {
        return Err(ConfigError::plain(
            "advertised.listeners cannot use the nonroutable meta-address 0.0.0.0. Use a routable IP address.",
        ));
    }
    if !advertised.iter().any(|endpoint| endpoint.name == inter_broker_name) {
        let names: Vec<&str> = advertised.iter().map(|endpoint| endpoint.name.as_str()).collect();
        return Err(ConfigError::plain(format!(
            "inter.broker.listener.name must be a listener name defined in advertised.listeners. The valid options \
             based on currently configured listeners are {}",
            names.join(",")
        )));
    }
    Ok(())
}

/// With `only_stated`, listeners without an entry are not advertised.
fn advertised(listeners: &[Listener], stated: &[Listener], only_stated: bool) -> Vec<Endpoint> {
    let endpoint = |listener: &Listener| {
        let host = listener.host.clone();
        Endpoint {
            name: listener.name.clone(),
            protocol: listener.protocol,
            address: Address {
                host: host.unwrap_or_default(),
                port: listener.port,
            },
        }
    };
    listeners
        .iter()
        .filter_map(|listener| match stated.iter().find(|each| each.name == listener.name) {
            Some(stated) => Some(endpoint(stated)),
            None if only_stated => None,
            None => Some(endpoint(listener)),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::super::BrokerConfigs;
    use super::*;
    use proptest::prelude::*;

    fn read(lines: &str, is_broker: bool, is_controller: bool) -> Result<ListenerSettings, String> {
        let mut configs = BrokerConfigs::default();
        for line in lines.split('|') {
            let (name, value) = line.split_once('=').expect("a pair");
            configs.static_values.insert(name.to_owned(), value.to_owned());
        }
        ListenerSettings::read(&configs.values(), is_broker, is_controller).map_err(|error| error.to_string())
    }

    #[test]
    fn a_combined_node_has_listeners_of_both_kinds() {
        let settings = read(
            "listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093|controller.listener.names=controller",
            true,
            true,
        )
        .expect("valid");
        assert_eq!(settings.broker.len(), 1);
        assert_eq!(settings.controller[0].name, "CONTROLLER");
        assert_eq!(settings.controller[0].protocol, SecurityProtocol::Plaintext);
        assert_eq!(settings.inter_broker_name, "PLAINTEXT");
        assert_eq!(settings.advertised[0].address.to_string(), "127.0.0.1:9092");
    }

    #[test]
    fn names_are_mapped_to_protocols() {
        let settings = read(
            "listeners=INTERNAL://:9092,EXTERNAL://[::1]:9094|controller.listener.names=C|\
             listener.security.protocol.map=internal:PLAINTEXT,EXTERNAL:SASL_SSL,C:SSL|\
             inter.broker.listener.name=INTERNAL|advertised.listeners=INTERNAL://a.example:1,EXTERNAL://b.example:2",
            true,
            false,
        )
        .expect("valid");
        assert_eq!(settings.broker[0].host, None);
        assert_eq!(settings.broker[1].host.as_deref(), Some("::1"));
        assert_eq!(settings.broker[1].protocol, SecurityProtocol::SaslSsl);
        assert_eq!(settings.controller_protocol, SecurityProtocol::Ssl);
        assert_eq!(settings.advertised[1].address.to_string(), "b.example:2");
    }

    #[test]
    fn inconsistent_listeners_are_refused_with_the_reason() {
        for (lines, roles, reason) in [
            (
                "listeners=PLAINTEXT://:1,SSL://:1|controller.listener.names=C",
                (true, false),
                "different port",
            ),
            (
                "listeners=PLAINTEXT://:1,PLAINTEXT://:2|controller.listener.names=C",
                (true, false),
                "different name",
            ),
            (
                "listeners=FOO://:1|controller.listener.names=C",
                (true, false),
                "No security protocol defined",
            ),
            (
                "listeners=PLAINTEXT:1|controller.listener.names=C",
                (true, false),
                "NAME://host:port",
            ),
            (
                "listeners=PLAINTEXT://:1|controller.listener.names=C",
                (true, true),
                "listeners must include a listener",
            ),
            (
                "listeners=C://:1|controller.listener.names=C",
                (true, true),
                "at least one broker listener",
            ),
            (
                "listeners=SSL://:1|controller.listener.names=C|listener.security.protocol.map=SSL:SSL,C:SSL",
                (true, false),
                "must be a listener name defined in advertised.listeners",
            ),
            (
                "listeners=PLAINTEXT://:1|controller.listener.names=C|advertised.listeners=PLAINTEXT://0.0.0.0:1",
                (true, false),
                "0.0.0.0",
            ),
            (
                "listeners=PLAINTEXT://:1|controller.listener.names=C|advertised.listeners=SSL://h:1",
                (true, false),
                "not in listeners",
            ),
        ] {
            let error = read(lines, roles.0, roles.1).expect_err(lines);
            assert!(error.contains(reason), "{lines}: {error}");
        }
    }

    #[test]
    fn one_port_serves_both_families() {
        let lines = "listeners=PLAINTEXT://127.0.0.1:9092,A://[::1]:9092|controller.listener.names=C|\
                     listener.security.protocol.map=PLAINTEXT:PLAINTEXT,A:PLAINTEXT,C:PLAINTEXT";
        assert!(read(lines, true, false).is_ok());
    }

    proptest! {
        #[test]
        fn any_text_is_an_address_or_refused(text: String) {
            if let Some(address) = Address::parse(&text) {
                prop_assert_eq!(Address::parse(&address.to_string()), Some(address));
            }
        }
    }
}
