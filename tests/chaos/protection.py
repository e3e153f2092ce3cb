"""TLS and ACLs for `--secure`. Each party logs in with a certificate: `node` is a super user, and `stranger` has no rights."""

import ssl
import subprocess

from tests.chaos.machines import BROKER_PORT, CONTROLLER_PORT, HTTP_PORT, NODE_IDS, SCRATCH, address

TOPIC_RESOURCE, GROUP_RESOURCE, CLUSTER_RESOURCE, TRANSACTION_RESOURCE = 2, 3, 4, 5
LITERAL, ALL, ALLOW = 3, 2, 3
CLIENT_ACLS = [
    {
        "ResourceType": kind,
        "ResourceName": "kafka-cluster" if kind == CLUSTER_RESOURCE else "*",
        "ResourcePatternType": LITERAL,
        "Principal": "User:CN=client",
        "Host": "*",
        "Operation": ALL,
        "PermissionType": ALLOW,
    }
    for kind in (TOPIC_RESOURCE, GROUP_RESOURCE, CLUSTER_RESOURCE, TRANSACTION_RESOURCE)
]
AUTHORITY = str(SCRATCH / "ca.pem")
LIBRDKAFKA = {
    "security.protocol": "SSL",
    "ssl.ca.location": AUTHORITY,
    "ssl.certificate.location": str(SCRATCH / "client.pem"),
    "ssl.key.location": str(SCRATCH / "client.pem"),
}
# By party. It stays empty in a run without TLS.
contexts = {}


def issue_certificates():
    def openssl(words):
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
        return subprocess.run(f"{request} {words}".split(), cwd=SCRATCH, check=True, capture_output=True).stdout

    openssl("-subj /CN=authority -keyout ca.key -out ca.pem")
    hosts = ",".join(f"IP:{address(it)}" for it in NODE_IDS)
    extensions = f"-addext subjectAltName={hosts} -addext basicConstraints=CA:FALSE"
    for name in ("node", "client", "stranger"):
        file = SCRATCH / f"{name}.pem"
        file.write_bytes(openssl(f"-subj /CN={name} -CA ca.pem -CAkey ca.key {extensions} -keyout -"))
        contexts[name] = ssl.create_default_context(cafile=AUTHORITY)
        contexts[name].load_cert_chain(file)


def node_settings(node_id):
    host = address(node_id)
    return {
        "listeners": f"SSL://{host}:{BROKER_PORT},CONTROLLER://{host}:{CONTROLLER_PORT}",
        "listener.security.protocol.map": "SSL:SSL,CONTROLLER:SSL",
        "inter.broker.listener.name": "SSL",
        "millstream.http.listeners": f"https://{host}:{HTTP_PORT}",
        "ssl.keystore.location": SCRATCH / "node.pem",
        "ssl.truststore.location": AUTHORITY,
        "ssl.client.auth": "required",
        "listener.name.http.ssl.client.auth": "required",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:CN=node",
    }
