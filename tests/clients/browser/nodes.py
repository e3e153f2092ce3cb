"""Runs a cluster for nodes.js until standard input closes: nodes.py COUNT|secured [KEY=VALUE...]

Prints the HTTP address of node 1. Then reads lines such as `kill 3` and `start 3`, and prints `done` after each.
"""

import sys

from tests.harness.cluster import COMBINED, Cluster, Node
from tests.harness.identity_provider import Provider

# The node reaches itself as ANONYMOUS, and HTTP admits nobody under that name.
SECURED = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS;User:admin",
    "millstream.bootstrap.scram": "SCRAM-SHA-512=[name=admin,password=admin-password]",
}

SETTINGS = {
    # An automatic election would race with the one that the test requests.
    "auto.leader.rebalance.enable": "false",
    # browser.js maps this name to the loopback address.
    "millstream.http.allowed.hosts": "millstream.test",
    # The first import creates them all.
    "transaction.state.log.num.partitions": "3",
}

with Cluster(SETTINGS | dict(setting.split("=", 1) for setting in sys.argv[2:])) as cluster:
    if sys.argv[1] == "secured":
        cluster.settings |= SECURED | Provider(cluster.directory).settings()
        cluster.add(1, COMBINED).start()
    else:
        cluster.form(combined=int(sys.argv[1]), racks="abc")
    print(cluster[1].http, flush=True)
    for line in sys.stdin:
        action, node_id = line.split()
        {"kill": Node.kill, "start": Node.start}[action](cluster[int(node_id)])
        print("done", flush=True)
