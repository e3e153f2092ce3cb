"""Tests docs/guides/test-fixture.md: nodes on free ports, and the container with the variables of apache/kafka."""

import contextlib
import os
import pathlib
import re
import shutil
import subprocess

from confluent_kafka import Consumer, KafkaError, Producer
from confluent_kafka.admin import AdminClient, ConfigResource

from tests.harness.manual import Page, Shell
from tests.install import usage
from tests.install.container_file import Image
from tests.install.debian_root import Root
from tests.install.isolation import SCRATCH, run
from tests.install.usage import KAFKA, WAIT_SECONDS_MAX, listening, passed, running, succeeds, wait_for

PAGE = Page("docs/guides/test-fixture.md")
COMPOSE = dict(re.findall(r"^ +([A-Z_]+): (.*)", PAGE.block("services:"), re.M))
OWN_LOG, KAFKA_LOG = "/var/lib/millstream/log", "/var/lib/kafka/data"
SECRET = "hunter2"
PASSWORD = f"{SECRET} //;}}&$x"
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
SERVICE_VARIABLES = {
    "KAFKA_PORT": "tcp://127.0.0.9:9092",
    "KAFKA_SERVICE_HOST": "127.0.0.9",
    "KAFKA_SSL_PORT": "tcp://127.0.0.9:9093",
    "KAFKA_SSL_PORT_9093_TCP_ADDR": "127.0.0.9",
    "KAFKA_SSL_SERVICE_PORT_TLS": "9093",
}


def fixture(dist):
    free_ports()
    image = Image(dist / "Containerfile", Root("fixture"))
    (image.root / "etc/hosts").write_text("127.0.0.1 localhost broker\n")
    for case in (single_node, precedence, existing_data, mount_point, clusters, tls, sasl, refusals):
        case(image)
        for directory in ("/var/lib/millstream", KAFKA_LOG, "/tmp", "/mnt"):
            image.root.run("find", directory, "-mindepth", "1", "-delete")


def free_ports():
    example = {}
    exec(PAGE.block("def millstream"), example)
    os.environ["PATH"] = Shell(SCRATCH).environment["PATH"]
    with example["millstream"]() as first, example["millstream"]() as second:
        assert len({*first, *second}) == 4
        for bootstrap, url in (first, second):
            round_trip({"bootstrap.servers": bootstrap})
            run("millstream", "health", "--url", url)
    assert not listening()
    passed("the manual's fixture runs two nodes at once on free ports")


def single_node(image):
    unused = {"KAFKA_HEAP_OPTS": "-Xmx1G", "KAFKA_VERSION": "4", "KAFKA_SOME__PLUGIN___KEY_NAME": "1"}
    with node(image, COMPOSE | SERVICE_VARIABLES | unused | {"KAFKA_LOG_DIRS": "/tmp/kraft-combined-logs"}) as process:
        assert round_trip(KAFKA).cluster_id == COMPOSE["CLUSTER_ID"]
        assert "fixture" in run(*image.command("millstream", "topic", "list", **COMPOSE))
        log = exposed(process)
        assert "KAFKA_HEAP_OPTS" in log and "some_plugin-key.name is ignored" in log, log
        assert not re.search("KAFKA_(NODE_ID|PORT)|service.host", log), log
    assert (image.root / "tmp/kraft-combined-logs/fixture-0").is_dir()
    passed("the manual's Compose file works beside variables of the JVM and of Kubernetes")


def precedence(image):
    keys = ["num.partitions", "log.retention.hours", "log.roll.hours", "num.io.threads", "num.network.threads"]
    write(image, "/tmp/own.properties", "".join(f"{key}=11\n" for key in keys) + "listeners=PLAINTEXT://:1\\")
    mounted = "".join(f"{key} = 12\n" for key in keys[1:]) + "advertised.listeners=\\\n  OUTER://localhost:9094"
    write(image, "/mnt/shared/config/server.properties", mounted)
    names = [key.upper().replace(".", "_") for key in keys]
    variables = {f"KAFKA_{name}": 13 for name in names[2:]} | {f"MILLSTREAM_{name}": 14 for name in names[3:]}
    variables |= {"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "OUTER:PLAINTEXT\\", "KAFKA_CONFIG_PROVIDERS": "env"}
    variables |= {"KAFKA_BROKER_RACK": "${env:KAFKA_ZONE}", "KAFKA_ZONE": "west"}
    for file in (["/tmp/own.properties"], ["--config", "/tmp/own.properties"]):
        with node(image, variables, *file, "--set", f"{keys[4]}=15"):
            admin = AdminClient({"bootstrap.servers": "127.0.0.1:9094", "log_level": 0})
            (answer,) = admin.describe_configs([ConfigResource("broker", "1")]).values()
            values = [answer.result()[key].value for key in [*keys, "broker.rack"]]
            assert values == ["11", "12", "13", "14", "15", "west"], values
    passed("files, KAFKA_*, MILLSTREAM_* and --set override each other in this order")


def existing_data(image):
    moved = COMPOSE | {"KAFKA_LOG_DIRS": KAFKA_LOG}
    with node(image, SERVICE_VARIABLES):
        usage.write_records()
    with node(image, moved) as process:
        usage.check_records()
        assert f"using {OWN_LOG}" in exposed(process) and "ignoring CLUSTER_ID" in exposed(process)
    with node(image, COMPOSE | {"MILLSTREAM_LOG_DIRS": KAFKA_LOG}):
        assert "installed" not in round_trip(KAFKA).topics
    refused(image, moved, f"both {OWN_LOG} and {KAFKA_LOG} hold data")
    with node(image, moved | {"MILLSTREAM_LOG_DIRS": OWN_LOG}):
        usage.check_records()
    shutil.rmtree(image.root / OWN_LOG)
    refused(image, COMPOSE, f"{KAFKA_LOG} holds data")
    refused(image, moved | {"CLUSTER_ID": "another"}, "belongs to cluster")
    with node(image, moved):
        assert usage.records("fixture")
    passed("a node keeps its data, or exits, when the variables name another directory or cluster")


def mount_point(image):
    image.root.run("install", "--directory", "--owner=millstream", "/mnt/data")
    with node(image, {"KAFKA_LOG_DIR": "/mnt/data"}):
        usage.check_processor()
    assert (image.root / "mnt/data/delays-0").is_dir()
    passed("a processor runs although the log directory's parent is read-only")


def clusters(image):
    """The nodes share a network and a root, so each has its own ports and directory. None has CLUSTER_ID."""
    for layout in (["broker,controller"] * 3, ["controller", "broker", "broker"]):
        voters = ",".join(f"{n}@broker:9{n}93" for n, roles in enumerate(layout, 1) if "controller" in roles)
        with contextlib.ExitStack() as stack:
            for n, roles in enumerate(layout, 1):
                listeners = {"broker": f"PLAINTEXT://:9{n}92", "controller": f"CONTROLLER://:9{n}93"}
                command = image.entry_point(
                    KAFKA_NODE_ID=n,
                    KAFKA_PROCESS_ROLES=roles,
                    KAFKA_LISTENERS=",".join(listeners[role] for role in roles.split(",")),
                    KAFKA_ADVERTISED_LISTENERS=f"PLAINTEXT://localhost:9{n}92" if "broker" in roles else "",
                    KAFKA_CONTROLLER_LISTENER_NAMES="CONTROLLER",
                    KAFKA_CONTROLLER_QUORUM_VOTERS=voters,
                    KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1,
                    KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0,
                    KAFKA_LOG_DIRS=f"/tmp/{roles.replace(',', '-')}-{n}",
                    MILLSTREAM_HTTP_LISTENERS=f"http://127.0.0.1:808{n}",
                )
                stack.enter_context(running(command, lambda: True))
            for n in (1, 2, 3):
                wait_for(f"node {n}", lambda: succeeds(image.health_check(MILLSTREAM_URL=f"http://127.0.0.1:808{n}")))
            cluster = round_trip({"bootstrap.servers": "127.0.0.1:9292"})
            assert len(cluster.brokers) == sum("broker" in roles for roles in layout)
        if layout[-1] == "broker,controller":
            run(*command[:-1], "cluster", "recover", "--yes")
    passed("clusters start with combined roles and with a separate controller; `cluster recover` reads the variables")


def tls(image):
    password = f"{PASSWORD}\\u"
    secrets = write(image, "/etc/kafka/secrets/password", f"{password}\n").parent
    for command in (
        "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout key.pem -out node.pem"
        " -addext basicConstraints=CA:FALSE",
        "openssl pkcs12 -export -in node.pem -inkey key.pem -passout file:password -out node.p12",
        "keytool -importcert -noprompt -file node.pem -storetype JKS -storepass:file password -keystore trust.jks",
        "chown 10001 node.p12",
    ):
        run(*command.split(), cwd=secrets)
    variables = COMPOSE | {f"KAFKA_SSL_{it}_CREDENTIALS": "password" for it in ("KEY", "KEYSTORE", "TRUSTSTORE")}
    variables |= {
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "HOST:SSL,INTERNAL:SSL,CONTROLLER:PLAINTEXT",
        "KAFKA_SECURITY_PROTOCOL": "SSL",
        "KAFKA_SSL_KEYSTORE_FILENAME": "node.p12",
        "KAFKA_SSL_TRUSTSTORE_FILENAME": "trust.jks",
        "KAFKA_SSL_CLIENT_AUTH": "required",
        "KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM": "",
    }
    certificate, key = str(secrets / "node.pem"), str(secrets / "key.pem")
    client = {"bootstrap.servers": "localhost:9092", "security.protocol": "SSL", "ssl.ca.location": certificate}
    with node(image, variables) as process:
        round_trip(client | {"ssl.certificate.location": certificate, "ssl.key.location": key})
        wait_for_error(client, lambda error: "certificate required" in error.str())
        assert "127.0.0.1:8080" in listening() and SECRET not in exposed(process)
    assert not succeeds(["grep", "-rqF", SECRET, image.root / "tmp", image.root / "var/lib/millstream"])
    passed("the store variables give TLS with client certificates; no password is exposed; HTTP stays on loopback")


def sasl(image):
    jaas = f"""Client {{ org.example.Other required; }};
        /* user_old="{PASSWORD}" */ KafkaServer {{
          {PLAIN} // user_old="{PASSWORD}"
          user_file="{PASSWORD}";
        }};
        internal.KafkaServer {{ {PLAIN} username="node" password="{PASSWORD}" user_node="{PASSWORD}"; }};"""
    write(image, "/tmp/jaas.conf", jaas)
    variables = COMPOSE | {
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "HOST:SASL_PLAINTEXT,INTERNAL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "KAFKA_SASL_ENABLED_MECHANISMS": "PLAIN",
        "KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL": "PLAIN",
        "KAFKA_OPTS": f"-Dother={SECRET} -Djava.security.auth.login.config=/tmp/jaas.conf",
    }
    inline = {"KAFKA_LISTENER_NAME_HOST_PLAIN_SASL_JAAS_CONFIG": f'{PLAIN} \\\n a="b"\n user_inline="{PASSWORD}";\n'}
    client = KAFKA | {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.password": PASSWORD}
    for more, user, stranger in (({}, "file", "old"), (inline, "inline", "file")):
        with node(image, variables | more) as process:
            round_trip(client | {"sasl.username": user}, topic=user)
            wait_for_error(client | {"sasl.username": stranger}, lambda it: it.code() == KafkaError._AUTHENTICATION)
            assert SECRET not in exposed(process)
    for old, new, cause in ((PLAIN, "org.example.Own required", "login module"), ('";', '"', "not a valid JAAS")):
        write(image, "/tmp/jaas.conf", jaas.replace(old, new))
        refused(image, variables, cause)
    passed("SASL users come from a JAAS file, or from a variable of several lines")


def refusals(image):
    for name, value, cause in (
        ("KAFKA_AUTHORIZER_CLASS_NAME", "org.example.Own", "authorizer.class.name"),
        ("KAFKA_SSL_CLIENT_AUHT", "required", "did you mean ssl.client.auth"),
        ("KAFKA_REQUIRE-TLS_ALWAYS", "true", "require-tls.always"),
        ("KAFKA_TLS", "true", "tls"),
        ("KAFKA_SECURITY_PROTOCOL", "SSL", "no listener has that protocol"),
        ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "PLAINTEXT:SSL", "ssl.keystore"),
        ("KAFKA_SSL_KEY_CREDENTIALS", SECRET, "must name a file"),
        ("KAFKA_SSL_KEY_PASSWORD", f"{SECRET}\\user", "malformed"),
        ("KAFKA_OPTS", f"-Djavax.net.ssl.keyStorePassword={SECRET}", "cannot enforce"),
        ("KAFKA_OPTS", "-Djava.security.auth.login.config=/missing", "cannot read"),
    ):
        refused(image, {name: value}, cause)
    write(image, "/mnt/shared/config/server.properties", "ssl.client.auth=required").parent.chmod(0o700)
    refused(image, {}, "cannot read")
    passed("protection that cannot be applied prevents startup, and the error quotes no secret")


def node(image, variables, *arguments):
    return running([*image.entry_point(**variables), *arguments], lambda: succeeds(image.health_check(**variables)))


def refused(image, variables, cause):
    result = subprocess.run(image.entry_point(**variables), capture_output=True, text=True, timeout=WAIT_SECONDS_MAX)
    assert result.returncode == 1 and cause in result.stderr and SECRET not in result.stderr, result


def write(image, path, text):
    file = image.root / path
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)
    return file


def exposed(process):
    """Returns a node's command line and log."""
    return "".join(pathlib.Path(f"/proc/{process.pid}/{name}").read_text() for name in ("cmdline", "fd/2"))


def round_trip(client, topic="fixture"):
    """Writes a record and reads it in a group. Returns the cluster's metadata."""
    producer = Producer(client)
    producer.produce(topic, b"1")
    assert producer.flush(WAIT_SECONDS_MAX) == 0
    with contextlib.closing(Consumer(client | {"group.id": topic, "auto.offset.reset": "earliest"})) as consumer:
        consumer.subscribe([topic])
        assert consumer.poll(WAIT_SECONDS_MAX).value() == b"1"
        return consumer.list_topics(timeout=WAIT_SECONDS_MAX)


def wait_for_error(client, is_expected):
    errors = []
    producer = Producer(client | {"error_cb": errors.append, "log_level": 0})
    producer.produce("fixture", b"2")
    wait_for("the node to refuse the client", lambda: producer.poll(0.1) and any(map(is_expected, errors)))
