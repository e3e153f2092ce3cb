"""The Java client, franz-go and kafkajs log in with each mechanism, over TLS and with ACLs.

Each client has a program that takes the authority's certificate as its argument. It reads lines with the tab-separated
fields action, address, mechanism, secret, topic and name, and makes a new client of `ada` for each. `produce` writes the
name. `consume` joins the group of that name, reads up to that value, and commits. It prints `ok` or the error for each line.
"""

import re
import subprocess

from tests.cluster.security import PLAIN_MODULE, Listeners, new_authority, values
from tests.cluster.steps.java import Program
from tests.cluster.steps.scenario import equal, extended_scenario
from tests.cluster.steps.security import Authority, User, run
from tests.harness import server as harness
from tests.harness.identity_provider import AUDIENCE, ISSUER, Issuer

CLIENTS = harness.TESTS / "clients"


def certificate_with_key(authority):
    authority.issue("ada")
    path = authority.directory / "ada-with-key.pem"
    path.write_text(authority.openssl("pkey -in ada.key") + authority.openssl("x509 -in ada.pem"))
    return str(path)


def expect_logins(cluster, admin, client, wrong_login, wrong_certificate, denied, wrong_token=None):
    """`client` runs the program with an argument and an input. The other arguments are patterns of its errors."""
    authority, ada = new_authority(cluster), User("ada")
    issuer, forger = Issuer(cluster.directory / "issuer"), Issuer(cluster.directory / "forger")
    # Clients withhold a certificate unless its issuer has the name that the node asks for.
    namesake = Authority(authority.directory / authority.directory.name)
    secrets = dict.fromkeys(["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"], (ada.password, "wrong"))
    secrets["OAUTHBEARER"] = issuer.token("ada"), forger.token("ada")
    settings = {
        "sasl.enabled.mechanisms": ",".join(secrets),
        "listener.name.sasl.plain.sasl.jaas.config": f'{PLAIN_MODULE} user_ada="{ada.password}";',
        "sasl.oauthbearer.jwks.endpoint.url": issuer.keys_file.as_uri(),
        "sasl.oauthbearer.expected.issuer": ISSUER,
        "sasl.oauthbearer.expected.audience": AUDIENCE,
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": authority["ca.pem"],
        "ssl.client.auth": "required",
        "ssl.principal.mapping.rules": "RULE:^CN=(.*),O=Shop$/$1/",
        "group.initial.rebalance.delay.ms": 0,
    }
    secrets["certificate"] = certificate_with_key(authority), certificate_with_key(namesake)
    node = Listeners(cluster, admin, authority, {"SASL": "SASL_SSL", "TLS": "SSL"}, settings)
    # Metadata already fails for `payments`. With Describe, the client gets as far as Produce and Fetch.
    node.run("acl allow ada --operation Describe --topic invoices")
    admin.create("invoices", [1])
    node.set_password(ada)

    attempts = []
    for mechanism, (valid, wrong) in secrets.items():
        listener, refused = ("TLS", wrong_certificate) if mechanism == "certificate" else ("SASL", wrong_login)
        if mechanism == "OAUTHBEARER" and wrong_token:
            refused = wrong_token
        cases = [(valid, "orders", "^ok$"), (wrong, "orders", refused), (valid, "payments", denied), (valid, "invoices", denied)]
        for secret, topic, expected in cases:
            name = f"billing-{mechanism}" if (secret, topic) == (valid, "orders") else f"billing-{len(attempts)}"
            for action in ("produce", "consume"):
                line = "\t".join([action, node.addresses[listener], mechanism, secret, topic, name])
                attempts.append((line, expected, f"{action} {topic} with {mechanism}"))
    outcomes = client(authority["ca.pem"], "".join(f"{line}\n" for line, _, _ in attempts)).splitlines()
    failures = [
        f"{what}: expected {expected}, found {outcome}"
        for (_, expected, what), outcome in zip(attempts, outcomes, strict=True)
        if not re.search(expected, outcome)
    ]
    assert not failures, "\n".join(failures)
    equal([f"billing-{it}" for it in secrets], values(node.https(ada.headers), "orders"), "the records")


@extended_scenario
def the_java_client_logs_in_with_each_mechanism(cluster, admin):
    def client(authority, text):
        with Program(cluster.directory, "Logins", authority) as program:
            program.start(stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            output, _ = program.process.communicate(text)
            assert program.has_finished()
            return output

    expect_logins(cluster, admin, client, "SaslAuthenticationException", "SslAuthenticationException", "TopicAuthorizationException")


@extended_scenario
def franz_go_logs_in_with_each_mechanism(cluster, admin):
    def client(authority, text):
        return run("go", "run", "./logins", authority, text=text, directory=CLIENTS / "go")

    expect_logins(cluster, admin, client, "SASL_AUTHENTICATION_FAILED", "remote error: tls", "TOPIC_AUTHORIZATION_FAILED")


@extended_scenario
def kafkajs_logs_in_with_each_mechanism(cluster, admin):
    def client(authority, text):
        return run("node", CLIENTS / "node" / "logins.js", authority, text=text)

    run(harness.TESTS / "setup", "node")
    # kafkajs ignores the challenge for a refused token, so its next request closes the connection.
    errors = "KafkaJSSASLAuthenticationError", "SSL alert", "Topic authorization failed"
    expect_logins(cluster, admin, client, *errors, wrong_token="Closed connection")
