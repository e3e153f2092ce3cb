//! Adds defaults to a partial configuration: a combined broker and controller that is alone, unless the given keys say
//! otherwise. Explicit values are kept.

use crate::layers::Configs;

/// `log.dirs` of a node whose configuration names no directory.
pub const DEFAULT_LOG_DIRECTORY: &str = "./millstream-data/log";

/// Whether a file leaves out something that a node with both roles needs. A complete KRaft file keeps Kafka's defaults.
pub(super) fn is_partial(values: &Configs) -> bool {
    let roles: Vec<&str> = entries(values, "process.roles").collect();
    let has = |name: &str| entries(values, name).next().is_some();
    let is_complete =
        (has("node.id") || has("broker.id")) && names_controllers(values) && controller_address(values).is_some();
    roles.is_empty() || roles.contains(&"broker") && roles.contains(&"controller") && !is_complete
}

/// Whether the values say where the controllers are.
pub(super) fn names_controllers(values: &Configs) -> bool {
    let keys = ["controller.quorum.bootstrap.servers", "controller.quorum.voters"];
    keys.iter().any(|key| entries(values, key).next().is_some())
}

/// Fills in what is missing. Returns whether it added a controller listener on `controller_port`.
pub(super) fn complete(values: &mut Configs, has_file: bool, controller_port: u16) -> bool {
    let has_roles = entries(values, "process.roles").next().is_some();
    fill(values, "process.roles", "broker,controller");
    fill(values, "controller.listener.names", "CONTROLLER");
    // With ZooKeeper, -1 asked for a generated id.
    values.retain(|name, value| name != "broker.id" || value != "-1");
    let id = values.get("broker.id").map_or("1", String::as_str).to_owned();
    fill(values, "node.id", &id);
    // A KRaft file keeps Kafka's default directory, so that its data does not move when `--set listeners=…` is added.
    if !(values.contains_key("log.dir") || values.contains_key("log.dirs") || has_file && has_roles) {
        fill(values, "log.dirs", DEFAULT_LOG_DIRECTORY);
    }
    let added = complete_listeners(values, has_file, controller_port);
    if names_controllers(values) {
        return added;
    }
    // The replication factors and minimums of internal topics stay unset, so that the controller raises them when brokers
    // join.
    if let Some(address) = controller_address(values) {
        let host = if address.starts_with(':') { "127.0.0.1" } else { "" };
        let address = format!("{host}{address}");
        fill(values, "controller.quorum.bootstrap.servers", &address);
    }
    added
}

fn complete_listeners(values: &mut Configs, has_file: bool, controller_port: u16) -> bool {
    let controller = entries(values, "controller.listener.names")
        .next()
        .unwrap_or_default()
        .to_owned();
    let host = if has_file { default_host(values) } else { "127.0.0.1" };
    let [is_broker, is_controller] =
        ["broker", "controller"].map(|role| entries(values, "process.roles").any(|it| it == role));
    let listeners = match (is_broker, is_controller) {
        (true, false) => format!("PLAINTEXT://{host}:9092"),
        (false, true) => format!("{controller}://127.0.0.1:9093"),
        _ => format!("PLAINTEXT://{host}:9092,{controller}://127.0.0.1:9093"),
    };
    values.entry("listeners".to_owned()).or_insert(listeners);
    let is_missing = is_controller && controller_address(values).is_none();
    if is_missing {
        append(
            values,
            "listeners",
            &format!("{controller}://127.0.0.1:{controller_port}"),
        );
    }
    // Only a loopback listener is assumed to be plaintext.
    let is_loopback = controller_address(values).is_some_and(|address| address.starts_with("127.0.0.1:"));
    let map = "listener.security.protocol.map";
    if is_loopback && !names(values, map).any(|name| name.eq_ignore_ascii_case(&controller)) {
        append(values, map, &format!("{controller}:PLAINTEXT"));
    }
    let has_default = names(values, "listeners").any(|name| name.eq_ignore_ascii_case("PLAINTEXT"));
    let first = names(values, "listeners")
        .find(|name| !name.eq_ignore_ascii_case(&controller))
        .map(str::to_owned);
    if let Some(first) = first.filter(|_| !has_default && !values.contains_key("security.inter.broker.protocol")) {
        fill(values, "inter.broker.listener.name", &first);
    }
    is_missing
}

/// The host to bind for a file that names none. A file that advertises an external address relies on Kafka's default, which
/// is all interfaces.
pub(super) fn default_host(values: &Configs) -> &'static str {
    let is_local = |entry: &str| entry.contains("://localhost:") || entry.contains("://127.0.0.1:");
    if entries(values, "advertised.listeners").all(is_local) {
        "127.0.0.1"
    } else {
        ""
    }
}

/// The `host:port` of the first controller listener.
fn controller_address(values: &Configs) -> Option<&str> {
    let controller = entries(values, "controller.listener.names").next()?;
    entries(values, "listeners")
        .filter_map(|entry| entry.split_once("://"))
        .find_map(|(name, address)| name.eq_ignore_ascii_case(controller).then_some(address))
}

fn entries<'a>(values: &'a Configs, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let list = values.get(key).map_or("", String::as_str);
    list.split(',').map(str::trim).filter(|entry| !entry.is_empty())
}

/// The listener names in a list of `NAME:…` entries.
fn names<'a>(values: &'a Configs, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    entries(values, key).filter_map(|entry| Some(entry.split_once(':')?.0.trim()))
}

fn fill(values: &mut Configs, key: &str, value: &str) {
    if values.get(key).is_none_or(String::is_empty) {
        values.insert(key.to_owned(), value.to_owned());
    }
}

/// Adds an entry to a list, if the list is set.
fn append(values: &mut Configs, key: &str, entry: &str) {
    if values.contains_key(key) {
        let list: Vec<&str> = entries(values, key).chain([entry]).collect();
        values.insert(key.to_owned(), list.join(","));
    }
}
