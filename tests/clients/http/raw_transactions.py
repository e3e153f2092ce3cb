"""Opens, commits and aborts transactions with the raw producer of the protocol suite."""

import contextlib

from tests.clients.http.api import call
from tests.clients.protocol.broker import Broker
from tests.clients.protocol.transactions import ABORT, COMMIT, Producer


class RawProducer:
    """Writes numbers to partition 0. The first write begins a transaction."""

    def __init__(self, broker, transactional_id):
        self.raw = Producer(broker, transactional_id=transactional_id).start()
        self.name = self.raw.transactional_id

    def write(self, name, *numbers):
        # These versions identify a topic by its name.
        self.raw.broker.topic_ids[name] = bytes(16)
        for number in numbers:
            self.raw.write(name, value=str(number).encode())
        return self

    def commit(self):
        self.raw.finish(COMMIT)

    def abort(self):
        self.raw.finish(ABORT)


@contextlib.contextmanager
def raw_producer(transactional_id=None, leaves_open=False):
    """Aborts at the end, because an open transaction would become a fault in later cases."""
    [node] = call("GET", "/api/v1/cluster", ok=200).json["brokers"]
    with Broker(f"{node['host']}:{node['port']}") as broker:
        producer = RawProducer(broker, transactional_id)
        try:
            yield producer
        finally:
            if not leaves_open:
                # A fenced producer gets an error, and has nothing open.
                producer.raw.end_txn(ABORT)
