//! Adapts the file of a ZooKeeper-mode broker, which has no `process.roles`, to a node with both roles.

use crate::layers::Configs;
use crate::names::Notice;

const REPLICATION_FACTORS: [&str; 3] = [
    "default.replication.factor",
    "offsets.topic.replication.factor",
    "transaction.state.log.replication.factor",
];

pub(super) fn adapt(values: &mut Configs) -> Vec<Notice> {
    if !values.contains_key("listeners") {
        translate_addresses(values);
    }
    let mut notices = Vec::new();
    if super::single_node::names_controllers(values) {
        return notices;
    }
    // With more replicas than brokers, no topic, consumer group or transaction could be created. Unset, these keys give a
    // single node one replica.
    for key in REPLICATION_FACTORS {
        if values
            .get(key)
            .is_some_and(|value| value.parse().is_ok_and(|factor: i16| factor > 1))
        {
            values.remove(key);
            notices.push(Notice::OneReplica(key));
        }
    }
    notices
}

/// Turns the host and port keys of Kafka before 3.0 into `listeners` and `advertised.listeners`.
fn translate_addresses(values: &mut Configs) {
    let [host, port, advertised_host, advertised_port] =
        ["host.name", "port", "advertised.host.name", "advertised.port"]
            .map(|key| values.remove(key).filter(|value| !value.is_empty()));
    let listener = |host: &str, port: Option<&String>| {
        let port = port.map_or("9092", String::as_str);
        if host.contains(':') {
            format!("PLAINTEXT://[{host}]:{port}")
        } else {
            format!("PLAINTEXT://{host}:{port}")
        }
    };
    if advertised_host.is_some() || advertised_port.is_some() {
        let host = advertised_host.as_deref().or(host.as_deref()).unwrap_or("127.0.0.1");
        values
            .entry("advertised.listeners".to_owned())
            .or_insert(listener(host, advertised_port.as_ref().or(port.as_ref())));
    }
    if host.is_some() || port.is_some() {
        let host = host.as_deref().unwrap_or(super::single_node::default_host(values));
        values.insert("listeners".to_owned(), listener(host, port.as_ref()));
    }
}
