"""Edge cases of the Kafka protocol, sent as raw requests. Every case passes on Millstream and on Apache Kafka 4.4.0.

Where the two differ on purpose, a case asks `is_millstream`. Cases that need other broker settings or the controller's
port run on a second node of the same kind, which this suite starts. They are left out for a server given by address.
"""

import contextlib
import functools
import sys
import tempfile

from tests.clients.protocol import (
    admin_cases,
    consumer_group_cases,
    fetch_cases,
    fetch_session_cases,
    produce_cases,
    second_node_cases,
    share_cases,
    transaction_cases,
    transaction_log_cases,
    transaction_offset_cases,
)
from tests.clients.protocol.broker import Broker
from tests.clients.python.suite import Suite
from tests.harness import server as harness


def run_on_bootstrap(case, bootstrap):
    with Broker(bootstrap) as broker:
        case(broker)


def run_on_node(case, node, _bootstrap):
    controller_port = node.controller_port if node.name == "millstream" else node.port + 1
    with Broker(node.bootstrap) as broker, Broker(f"127.0.0.1:{controller_port}") as controller:
        case(broker, controller)


def start_second_node(stack):
    with Broker(sys.argv[sys.argv.index("--bootstrap") + 1]) as broker:
        kind = "millstream" if broker.is_millstream else "kafka"
    directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="millstream-protocol-"))
    node = harness.make(kind, directory, second_node_cases.SETTINGS)
    stack.callback(node.kill)
    return node.start()


def main():
    suite = Suite()
    transactions = (transaction_cases, transaction_log_cases, transaction_offset_cases)
    consumers = (fetch_session_cases, consumer_group_cases, share_cases)
    for module in (produce_cases, fetch_cases, admin_cases, *transactions, *consumers):
        for name, (part, case) in module.CASES.cases.items():
            suite.add(part, name, functools.partial(run_on_bootstrap, case))
    with contextlib.ExitStack() as stack:
        # tests/run passes a log directory only for a server that it has started itself.
        if "--log-dir" in sys.argv:
            node = start_second_node(stack)
            for name, (part, case) in second_node_cases.CASES.cases.items():
                suite.add(part, name, functools.partial(run_on_node, case, node))
        suite.main()


if __name__ == "__main__":
    main()
