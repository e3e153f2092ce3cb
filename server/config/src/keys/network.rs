//! Broker keys of listeners, connections and requests.

use crate::check::Check;
use crate::definition::{KeyDefinition, int, list, long, string};

pub(super) const KEYS: &[KeyDefinition] = &[
    list("advertised.listeners")
        .check(Check::SomeEntries)
        .high()
        .in_effect()
        .doc("The addresses that clients and other brokers connect to, if they differ from listeners."),
    long("connections.max.idle.ms")
        .default("600000")
        .in_effect()
        .doc("How long a connection may be idle before it is closed."),
    int("delete.records.purgatory.purge.interval.requests")
        .default("1")
        .not_applicable()
        .doc("The number of requests between purges of Kafka's DeleteRecords purgatory."),
    list("early.start.listeners")
        .check(Check::Entries)
        .high()
        .doc("Listeners that open before the authorizer is ready."),
    int("fetch.max.bytes")
        .default("57671680")
        .at_least(1024)
        .in_effect()
        .doc("The maximum size of a Fetch response."),
    int("fetch.purgatory.purge.interval.requests")
        .default("1000")
        .not_applicable()
        .doc("The number of requests between purges of Kafka's Fetch purgatory."),
    string("inter.broker.listener.name")
        .in_effect()
        .doc("The listener used for traffic between brokers."),
    string("listener.security.protocol.map")
        .default("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT")
        .low()
        .per_broker()
        .in_effect()
        .doc("The security protocol of each listener, as NAME:PROTOCOL."),
    list("listeners")
        .default("PLAINTEXT://:9092")
        .check(Check::SomeEntries)
        .high()
        .per_broker()
        .in_effect()
        .doc("The addresses that the node listens on, as NAME://host:port."),
    int("max.connection.creation.rate")
        .default("2147483647")
        .at_least(0)
        .cluster_wide()
        .in_effect()
        .doc("The maximum number of new connections per second."),
    int("max.connections")
        .default("2147483647")
        .at_least(0)
        .cluster_wide()
        .in_effect()
        .doc("The maximum number of open connections."),
    int("max.connections.per.ip")
        .default("2147483647")
        .at_least(0)
        .cluster_wide()
        .in_effect()
        .doc("The maximum number of open connections from one IP address."),
    string("max.connections.per.ip.overrides")
        .default("")
        .cluster_wide()
        .in_effect()
        .doc("Overrides of max.connections.per.ip for individual addresses, as host:count."),
    int("max.incremental.fetch.session.cache.slots")
        .default("1000")
        .at_least(0)
        .in_effect()
        .doc("The maximum number of cached incremental fetch sessions."),
    int("max.request.partition.size.limit")
        .default("2000")
        .at_least(1)
        .in_effect()
        .doc("The maximum number of partitions described in one request or response."),
    int("num.io.threads")
        .default("8")
        .at_least(1)
        .high()
        .cluster_wide()
        .not_applicable()
        .doc("The number of request handler threads in Kafka."),
    int("num.network.threads")
        .default("3")
        .at_least(1)
        .high()
        .cluster_wide()
        .not_applicable()
        .doc("The number of network threads in Kafka."),
    int("producer.purgatory.purge.interval.requests")
        .default("1000")
        .not_applicable()
        .doc("The number of requests between purges of Kafka's Produce purgatory."),
    long("queued.max.request.bytes")
        .default("-1")
        .doc("The maximum total size of queued requests. -1 means no limit."),
    int("queued.max.requests")
        .default("500")
        .at_least(1)
        .high()
        .doc("The number of queued requests at which the broker stops reading from sockets."),
    int("request.timeout.ms")
        .default("30000")
        .high()
        .doc("The timeout for requests between nodes."),
    int("share.fetch.purgatory.purge.interval.requests")
        .default("1000")
        .not_applicable()
        .doc("The number of requests between purges of Kafka's ShareFetch purgatory."),
    long("socket.connection.setup.timeout.max.ms")
        .default("30000")
        .doc("The maximum timeout for connecting to another node."),
    long("socket.connection.setup.timeout.ms")
        .default("10000")
        .doc("The initial timeout for connecting to another node."),
    int("socket.listen.backlog.size")
        .default("50")
        .at_least(1)
        .in_effect()
        .doc("How many connections may wait to be accepted."),
    int("socket.receive.buffer.bytes")
        .default("102400")
        .high()
        .in_effect()
        .doc("The socket receive buffer size. -1 uses the operating system's default."),
    int("socket.request.max.bytes")
        .default("104857600")
        .at_least(1)
        .high()
        .in_effect()
        .doc("The maximum size of a request."),
    int("socket.send.buffer.bytes")
        .default("102400")
        .high()
        .in_effect()
        .doc("The socket send buffer size. -1 uses the operating system's default."),
];
