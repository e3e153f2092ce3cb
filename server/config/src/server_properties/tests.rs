//! The properties format, and the merge of file, environment and command line.

use super::*;
use crate::{BrokerSettings, Change, Operation, Scope, Target, all, alter};
use proptest::prelude::*;

fn pairs(text: &str) -> Vec<(String, String)> {
    parse_properties(text).expect("a properties file").into_iter().collect()
}

fn pair(name: &str, value: &str) -> (String, String) {
    (name.to_owned(), value.to_owned())
}

#[test]
fn separators_are_equals_colon_and_blanks() {
    for line in ["a=b", "a:b", "a b", "a = b", "  a\t:  b", "a   b", "a=b  "] {
        assert_eq!(pairs(line), [pair("a", "b")], "{line:?}");
    }
    assert_eq!(pairs("a"), [pair("a", "")]);
    assert_eq!(pairs("a=b=c"), [pair("a", "b=c")]);
    assert_eq!(
        pairs("listeners=A://h:1,B://h:2"),
        [pair("listeners", "A://h:1,B://h:2")]
    );
}

#[test]
fn comments_and_blank_lines_are_passed_over() {
    assert_eq!(
        pairs("# a=b\n\n  ! c=d\r\ne=f\rg=h # not a comment"),
        [pair("e", "f"), pair("g", "h # not a comment")]
    );
}

#[test]
fn a_backslash_at_the_end_joins_the_next_line() {
    assert_eq!(
        pairs("a=b,\\\n   c,\\\n# d\ne=f"),
        [pair("a", "b,c,# d"), pair("e", "f")]
    );
    assert_eq!(pairs("a=b\\\\\nc=d"), [pair("a", "b\\"), pair("c", "d")]);
    assert_eq!(pairs("a=b\\"), [pair("a", "b")]);
}

#[test]
fn escapes_are_javas() {
    assert_eq!(
        pairs("a\\ b\\=c\\:=\\t\\u00e4\\ud83d\\ude00\\q"),
        [pair("a b=c:", "\tä😀q")]
    );
    assert!(parse_properties("a=\\u12").is_err());
    assert!(parse_properties("a=\\u12x4").is_err());
}

#[test]
fn the_last_value_of_a_repeated_key_wins() {
    assert_eq!(pairs("a=1\na=2"), [pair("a", "2")]);
}

#[test]
fn environment_wins_over_the_file_and_the_command_line_over_both() {
    let loaded = ServerProperties::from_file("num.partitions=1\nlog.segment.bytes=2000000\nmessage.max.bytes=1")
        .and_then(|properties| {
            properties.with_environment([
                ("MILLSTREAM_LOG_SEGMENT_BYTES", "3000000"),
                ("MILLSTREAM_MESSAGE_MAX_BYTES", "2"),
                ("PATH", "/bin"),
            ])
        })
        .map(|properties| properties.with_settings(["message.max.bytes=3".parse().expect("a setting")]))
        .and_then(ServerProperties::load)
        .expect("valid");
    let values = ["log.segment.bytes", "message.max.bytes", "num.partitions"]
        .map(|key| loaded.configs.static_values[key].as_str());
    assert_eq!(values, ["3000000", "3", "1"]);
    assert!(loaded.notices.is_empty());
}

#[test]
fn variables_find_their_keys() {
    for (variable, key) in [
        ("MILLSTREAM_NODE_ID", "node.id"),
        ("MILLSTREAM_ACKS_DURABILITY", "millstream.acks.durability"),
        ("MILLSTREAM_MILLSTREAM_ACKS_DURABILITY", "millstream.acks.durability"),
        ("MILLSTREAM_HTTP_LISTENERS", "millstream.http.listeners"),
        (
            "MILLSTREAM_LISTENER_NAME_INTERNAL_SSL_KEYSTORE_TYPE",
            "listener.name.internal.ssl.keystore.type",
        ),
        (
            "MILLSTREAM_LISTENER_NAME_MY_NET_MAX_CONNECTIONS",
            "listener.name.my_net.max.connections",
        ),
        (
            "MILLSTREAM_LISTENER_NAME_MY_NET_SCRAM_SHA_512_SASL_JAAS_CONFIG",
            "listener.name.my_net.scram-sha-512.sasl.jaas.config",
        ),
        ("MILLSTREAM_ZOOKEEPER_CONNECT", "zookeeper.connect"),
    ] {
        assert_eq!(
            environment::classify(variable),
            Ok(Variable::Key(key.to_owned())),
            "{variable}"
        );
    }
    let error = environment::classify("MILLSTREAM_LOG_SEGMNET_BYTES")
        .expect_err("misspelt")
        .to_string();
    assert!(
        error.contains("MILLSTREAM_LOG_SEGMNET_BYTES") && error.contains("log.segment.bytes?"),
        "{error}"
    );
}

#[test]
fn no_two_keys_share_a_variable() {
    let mut variables = std::collections::BTreeSet::new();
    for key in all(Scope::Broker) {
        assert!(variables.insert(key.name.replace(['.', '-'], "_")), "{}", key.name);
    }
}

#[test]
fn without_a_file_a_node_is_alone_and_on_loopback() {
    let loaded = ServerProperties::single_node().load().expect("valid");
    let settings = BrokerSettings::resolve(&loaded.configs).expect("valid");
    assert!(settings.roles.broker && settings.roles.controller);
    assert!(!loaded.names_controllers);
    assert_eq!(settings.listeners.broker[0].host.as_deref(), Some("127.0.0.1"));
    assert_eq!(settings.log.directories, ["./millstream-data/log"]);
}

#[test]
fn a_lone_node_on_other_ports_finds_its_own_controller() {
    let setting = "listeners=PLAINTEXT://127.0.0.1:1,CONTROLLER://127.0.0.1:2"
        .parse()
        .expect("a setting");
    let loaded = ServerProperties::single_node()
        .with_settings([setting])
        .load()
        .expect("valid");
    let settings = BrokerSettings::resolve(&loaded.configs).expect("valid");
    assert_eq!(settings.quorum.bootstrap_servers[0].to_string(), "127.0.0.1:2");
}

#[test]
fn unknown_names_are_refused_with_a_hint() {
    let load = |text: &str| ServerProperties::from_file(text).and_then(ServerProperties::load);
    let error = load("log.segment.ms=5").expect_err("a wrong name").to_string();
    assert_eq!(
        error,
        "Unknown broker config name: log.segment.ms (did you mean log.roll.ms?)"
    );
    let error = load("bogus=5").expect_err("a wrong name").to_string();
    assert_eq!(error, "Unknown broker config name: bogus");
}

#[test]
fn a_file_written_for_kafka_works_as_it_is() {
    let text = include_str!("kafka-server.properties");
    let loaded = ServerProperties::from_file(text)
        .and_then(ServerProperties::load)
        .expect("valid");
    let settings = BrokerSettings::resolve(&loaded.configs).expect("valid");
    assert_eq!(settings.partitions, 1);
    assert_eq!(settings.connections.request_bytes_max, 104_857_600);
    let notices: Vec<String> = loaded.notices.iter().map(ToString::to_string).collect();
    assert!(
        notices.iter().any(|notice| notice.starts_with("num.io.threads")),
        "{notices:?}"
    );
}

#[test]
fn secrets_do_not_reach_a_log() {
    let text = "ssl.key.password=hush\nlistener.name.x.sasl.jaas.config=hush\nrsm.config.key=hush";
    let properties = ServerProperties::from_file(text).expect("valid");
    let settings: Setting = "ssl.key.password=hush".parse().expect("a setting");
    let shown = format!("{properties:?} {settings:?} {:?}", properties.clone().load());
    assert!(!shown.contains("hush") && shown.contains("ssl.key.password"), "{shown}");
}

fn load(text: &str) -> Result<Loaded, ConfigError> {
    ServerProperties::from_file(text)?.with_controller_port(4000).load()
}

#[test]
fn every_common_encoding_gives_the_same_text() {
    let text = "broker.rack=Zürich\r\n";
    let marked = format!("\u{feff}{text}");
    for bytes in [
        text.as_bytes().to_vec(),
        marked.as_bytes().to_vec(),
        b"broker.rack=Z\xfcrich\r\n".to_vec(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ] {
        assert_eq!(decode_text(&bytes).as_deref(), Ok(text));
    }
    for bytes in [&b"a\0=\0"[..], b"\xff\xfea", b"\xff\xfe\0\0a\0\0\0"] {
        assert!(decode_text(bytes).unwrap_err().to_string().contains("UTF-16"));
    }
}

#[test]
fn foreign_variables_are_ignored_with_one_notice() {
    let variables = [
        "KAFKA_NUM_PARTITIONS",
        "MILLSTREAM_ENV_LOG_RETENTION_HOURS",
        "MILLSTREAM_HTTP_PORT",
        "MILLSTREAM_HTTP_SERVICE_HOST",
        "MILLSTREAM_PORT",
        "MILLSTREAM_PORT_9092_TCP_ADDR",
        "MILLSTREAM_SERVICE_PORT_KAFKA",
        "MILLSTREAM_VERSION",
    ];
    let properties = ServerProperties::single_node().with_environment(variables.map(|name| (name, "x")));
    let loaded = properties.unwrap().load().unwrap();
    assert_eq!(
        loaded.notices,
        [Notice::IgnoredVariables(variables.map(str::to_owned).into())]
    );
    assert_eq!(loaded.configs, ServerProperties::single_node().load().unwrap().configs);
    for near_miss in [
        "MILLSTREAM_HTTP_LISTENER",
        "MILLSTREAM_SUPER_USER",
        "MILLSTREAM_DATA_DIR",
    ] {
        assert!(
            environment::classify(near_miss)
                .unwrap_err()
                .to_string()
                .contains("did you mean")
        );
    }
}

#[test]
fn bytes_that_are_not_utf8_matter_only_in_the_value_of_a_key() {
    let bytes = <OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(b"Z\xfcrich");
    let with = |name: &OsStr| ServerProperties::single_node().with_environment([(name, bytes)]);
    assert!(with(bytes).is_ok() && with("MILLSTREAM_CITY".as_ref()).is_ok());
    let error = with("MILLSTREAM_BROKER_RACK".as_ref()).unwrap_err();
    assert!(error.to_string().contains("MILLSTREAM_BROKER_RACK"));
}

#[test]
fn a_partial_file_is_completed_to_a_single_node() {
    for (text, id, controller_port, directory) in [
        ("", 1, 9093, DEFAULT_LOG_DIRECTORY),
        (
            "listeners=PLAINTEXT://:9093\nbroker.id=0\nlog.dir=/d\nzookeeper.sync.time.ms=1",
            0,
            4000,
            "/d",
        ),
        (
            "broker.id=-1\nlog.dirs=/d\nadvertised.listeners=PLAINTEXT://h:9092\ncruise.control.topic=x",
            1,
            9093,
            "/d",
        ),
        (
            "listeners=IN://:1,OUT://:2\nlistener.security.protocol.map=IN:PLAINTEXT,OUT:PLAINTEXT",
            1,
            4000,
            DEFAULT_LOG_DIRECTORY,
        ),
        (
            "process.roles=controller,broker\nnode.id=5\nlisteners=PLAINTEXT://:1",
            5,
            4000,
            "/tmp/kafka-logs",
        ),
    ] {
        let loaded = load(text).expect(text);
        let settings = BrokerSettings::resolve(&loaded.configs).expect(text);
        let controller = &settings.listeners.controller[0];
        assert_eq!(
            (controller.host.as_deref(), controller.port),
            (Some("127.0.0.1"), controller_port),
            "{text}"
        );
        assert_eq!(loaded.has_added_controller, controller_port == 4000, "{text}");
        assert_eq!(settings.node_id.get(), id, "{text}");
        assert_eq!(settings.log.directories, [directory], "{text}");
    }
}

#[test]
fn old_address_keys_bind_no_more_than_the_file_asks_for() {
    for (text, bound, advertised) in [
        ("port=1", (Some("127.0.0.1"), 1), "127.0.0.1:1"),
        ("host.name=::1", (Some("::1"), 9092), "[::1]:9092"),
        (
            "host.name=127.0.0.1\nport=1\nadvertised.listeners=PLAINTEXT://h:1",
            (Some("127.0.0.1"), 1),
            "h:1",
        ),
        (
            "advertised.listeners=PLAINTEXT://localhost:9092",
            (Some("127.0.0.1"), 9092),
            "localhost:9092",
        ),
        ("advertised.host.name=h\nport=1", (None, 1), "h:1"),
    ] {
        let listeners = BrokerSettings::resolve(&load(text).unwrap().configs).unwrap().listeners;
        assert_eq!(
            (listeners.broker[0].host.as_deref(), listeners.broker[0].port),
            bound,
            "{text}"
        );
        assert_eq!(listeners.advertised[0].address.to_string(), advertised, "{text}");
    }
}

#[test]
fn replication_factors_of_a_zookeeper_mode_file_are_lowered_with_a_notice() {
    for key in [
        "offsets.topic.replication.factor",
        "transaction.state.log.replication.factor",
    ] {
        let loaded = load(&format!("{key}=3")).unwrap();
        assert_eq!(loaded.configs.static_values.get(key), None);
        let member = load(&format!("controller.quorum.voters=1@a:1,2@b:1\n{key}=3")).unwrap();
        assert_eq!(member.configs.static_values[key], "3");
        assert_eq!(loaded.notices, [Notice::OneReplica(key)]);
        let kraft = load(&format!("process.roles=broker,controller\n{key}=3")).unwrap();
        assert_eq!(kraft.configs.static_values[key], "3");
    }
}

#[test]
fn transaction_keys_without_effect_say_why() {
    for (line, reason) in [
        (
            "transaction.two.phase.commit.enable=true",
            "two-phase commit is not supported",
        ),
        ("transaction.partition.verification.enable=false", "always verified"),
        (
            "transaction.abort.timed.out.transaction.cleanup.interval.ms=1",
            "as soon as it times out",
        ),
    ] {
        let notices: Vec<String> = load(line).unwrap().notices.iter().map(ToString::to_string).collect();
        assert!(
            matches!(notices.as_slice(), [notice] if notice.contains(reason)),
            "{notices:?}"
        );
    }
    assert_eq!(
        load("transaction.max.timeout.ms=1\ntransaction.state.log.min.isr=3")
            .unwrap()
            .notices,
        []
    );
}

#[test]
fn a_cluster_member_gets_the_listeners_of_its_roles_and_no_built_in_quorum() {
    for (roles, voter, listeners) in [
        ("broker", 2, (1, 0)),
        ("controller", 1, (0, 1)),
        ("broker,controller", 1, (1, 1)),
    ] {
        let given = [
            format!("process.roles={roles}"),
            format!("controller.quorum.voters={voter}@a:1,3@b:1"),
            "millstream.cluster.id=blue".to_owned(),
        ];
        let properties = ServerProperties::single_node().with_settings(given.map(|text| text.parse().unwrap()));
        let loaded = properties.load().unwrap();
        let settings = BrokerSettings::resolve(&loaded.configs).expect(roles);
        assert!(loaded.names_controllers && !loaded.has_added_controller);
        assert_eq!(
            (settings.listeners.broker.len(), settings.listeners.controller.len()),
            listeners
        );
        assert_eq!(settings.quorum.bootstrap_servers, []);
        assert_eq!(settings.cluster_id.as_deref(), Some("blue"));
    }
}

#[test]
fn a_complete_file_is_left_as_it_is() {
    let text = include_str!("kafka-server.properties");
    assert_eq!(
        load(text).unwrap().configs.static_values,
        parse_properties(text).unwrap()
    );
}

#[test]
fn protection_that_cannot_be_enforced_is_rejected_by_key() {
    for text in [
        "authorizer.class.name=x.Authorizer",
        "super.users=User:admin",
        "allow.everyone.if.no.acl.found=false",
        "create.topic.policy.class.name=x.Policy",
        "alter.config.policy.class.name=x.Policy",
        "vendor.authorization.url=x",
    ] {
        let error = load(text).unwrap_err().to_string();
        assert!(error.contains(text.split_once('=').unwrap().0), "{error}");
    }
    let harmless = "authorizer.class.name=\nsuper.users=\nallow.everyone.if.no.acl.found=true\nssl.keystore.location=/k\n\
                    listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL";
    assert!(load(harmless).is_ok());
}

#[test]
fn the_protocol_of_clients_is_ignored_unless_no_listener_has_it() {
    let secured = "listeners=INSIDE://:9092\nlistener.security.protocol.map=INSIDE:SSL,CONTROLLER:PLAINTEXT";
    for (text, protocol) in [(secured, "ssl"), ("", "PLAINTEXT"), ("process.roles=controller", "SSL")] {
        let notices = load(&format!("{text}\nsecurity.protocol={protocol}")).unwrap().notices;
        let is_named = |notice: &Notice| notice.to_string().starts_with("security.protocol is ignored");
        assert!(notices.iter().any(is_named), "{notices:?}");
    }

    for (text, protocol) in [(secured, "SASL_SSL"), ("", "SSL")] {
        let error = load(&format!("{text}\nsecurity.protocol={protocol}")).unwrap_err();
        assert!(error.to_string().contains("no listener has that protocol"), "{error}");
    }
}

#[test]
fn protection_cannot_be_requested_at_run_time_either() {
    let broker = load("").unwrap().configs;
    for (name, value) in [
        ("super.users", "User:admin"),
        ("listener.security.protocol.map", "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT"),
    ] {
        let change = Change {
            name,
            operation: Operation::Set,
            value: Some(value),
        };
        let error = alter(Target::Broker, &Configs::new(), &[change], &broker).unwrap_err();
        assert!(error.to_string().contains("unsupported security settings"), "{error}");
    }
}

/// Escapes text like Java's `Properties.store`.
fn escaped(text: &str) -> String {
    let mut out = String::new();
    for character in text.chars() {
        match character {
            ' ' | '\\' | '=' | ':' | '#' | '!' => out.extend(['\\', character]),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{c}' => out.push_str("\\f"),
            other if (' '..='~').contains(&other) => out.push(other),
            other => {
                for unit in other.encode_utf16(&mut [0; 2]) {
                    out.push_str(&format!("\\u{unit:04X}"));
                }
            }
        }
    }
    out
}

proptest! {
    #[test]
    fn properties_written_by_java_are_read(name in "[^\\s\\x00]{1,12}", value in "\\PC{0,20}") {
        let line = format!("{}={}", escaped(&name), escaped(&value));
        prop_assert_eq!(pairs(&line), [(name, value.trim_end().to_owned())]);
    }

    #[test]
    fn any_text_is_read_or_refused(text in "[a\\\\=: \\n\\r\\tu0#]{0,40}") {
        let _ = parse_properties(&text);
    }
}
