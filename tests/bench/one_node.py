"""A running broker for the cases in cells.py: its topics, its clients and its warm-up."""

import contextlib
import itertools
import os
import pathlib
import shutil
import tempfile
import threading

from confluent_kafka.admin import AdminClient, NewTopic

from tests.bench import cells, clients, measure, sides
from tests.harness import server as harness

TOPIC_SECONDS_MAX = 60
PAYLOADS_PER_FILE = 1000
LOG_BYTES_PER_VALUE_BYTE = 1.2
LOOK_AGAIN_SECONDS = 0.005
WARM_UP_RECORDS_PER_REQUEST = 10


class Bench:
    """One running side and what the cells need of it."""

    def __init__(self, side, server, scale, directory):
        self.side = side
        self.server = server
        self.bootstrap = server.bootstrap
        self.scale = scale
        self.directory = pathlib.Path(directory)
        self.topic_numbers = itertools.count()

    def create_topic(self, topic, partitions=1):
        """A floor has each topic that it is asked for."""
        if self.side in sides.FLOORS:
            return
        admin = AdminClient({"bootstrap.servers": self.bootstrap, "log_level": 0})
        new = NewTopic(topic, num_partitions=partitions, replication_factor=1)
        admin.create_topics([new])[topic].result(TOPIC_SECONDS_MAX)

    def new_topic(self):
        topic = f"measured{next(self.topic_numbers)}"
        self.create_topic(topic)
        return topic

    def segments(self, topic):
        return sorted((self.server.log_directory / f"{topic}-0").glob("*.log"))

    def delete_topic(self, topic):
        """Empties the segments too. A broker would free them a minute later, and another case would pay for that."""
        with contextlib.ExitStack() as stack:
            files = [stack.enter_context(path.open("r+b")) for path in self.segments(topic)]
            if self.side not in sides.FLOORS:
                sides.command(self.bootstrap, "topic", "delete", topic, "--yes")
                harness.wait_for(lambda: not (self.server.log_directory / f"{topic}-0").exists(), f"{topic} is deleted", TOPIC_SECONDS_MAX)
            for file in files:
                file.truncate(0)

    def run(self, command):
        return clients.run_without_compiler(command, self.server.process_id())

    def run_producer(self, command, topic, data_bytes):
        """Reserves page cache for the data in a file, and frees it when the first record arrives.

        A hypervisor reclaims memory that is unused for seconds. Getting a page back costs several times as much as writing
        to it. That cost varies between runs, and the broker does not cause it.
        """
        ballast = self.directory / "ballast"
        measure.fill(ballast, int(data_bytes * LOG_BYTES_PER_VALUE_BYTE))
        ended = threading.Event()

        def give_back():
            while not any(path.stat().st_size for path in self.segments(topic)):
                if ended.wait(LOOK_AGAIN_SECONDS):
                    break
            ballast.unlink()

        giver = threading.Thread(target=give_back)
        giver.start()
        try:
            return self.run(command)
        finally:
            ended.set()
            giver.join()

    def payload_file(self, record_bytes):
        """Lines of that size: the Java tool's own payloads cost it more than sending them."""
        path = self.directory / f"payloads-{record_bytes}"
        if not path.exists():
            line = "{:0" + str(record_bytes) + "d}\n"
            path.write_text("".join(line.format(number) for number in range(PAYLOADS_PER_FILE)))
        return path

    def filled_topic(self, record_bytes):
        return f"filled-{record_bytes}", self.scale.records(cells.CONSUME_RECORDS[record_bytes])

    def warm_up(self):
        """The same for every side: fills the topics that are consumed later; many small requests; each client once."""
        for record_bytes in cells.RECORD_BYTES:
            topic, records = self.filled_topic(record_bytes)
            self.create_topic(topic)
            command = clients.librdkafka_produce(self.bootstrap, topic, record_bytes, records, "all", None)
            clients.librdkafka_produced(self.run(command).output, records)
        topic = "warm-up"
        self.create_topic(topic)
        record_bytes = cells.RECORD_BYTES[0]
        records = self.scale.warm_up_requests * WARM_UP_RECORDS_PER_REQUEST // 2
        for acks in ("1", "all"):
            command = clients.librdkafka_produce(
                self.bootstrap, topic, record_bytes, records, acks, record_bytes * WARM_UP_RECORDS_PER_REQUEST
            )
            clients.librdkafka_produced(self.run(command).output, records)
        # The Java producer speaks other versions and is idempotent, so it takes other ways through the broker.
        topic, records = "warm-up-java", self.scale.records(cells.PRODUCE_RECORDS[cells.JAVA, record_bytes, 16])
        self.create_topic(topic)
        payloads = self.payload_file(record_bytes)
        command = clients.java_produce(self.bootstrap, topic, payloads, records, "all", 16 * cells.KIB)
        clients.java_produced(self.run(command).output, records)
        if self.side in sides.FLOORS:
            return
        for record_bytes in cells.RECORD_BYTES:
            topic, records = self.filled_topic(record_bytes)
            clients.librdkafka_consumed(
                self.run(clients.librdkafka_consume(self.bootstrap, topic, records)).output, records
            )
            clients.java_consumed(self.run(clients.java_consume(self.bootstrap, topic, records)).output, records)

    def warm_up_codecs(self):
        """Sends many small requests in each codec, so that Kafka's JIT compiler has seen every validation path."""
        topic, size = "warm-up", cells.RECORD_BYTES[0]
        self.create_topic(topic)
        batch_bytes = size * WARM_UP_RECORDS_PER_REQUEST
        records = self.scale.warm_up_requests * WARM_UP_RECORDS_PER_REQUEST // len(cells.VALIDATION_CODECS)
        for codec in cells.VALIDATION_CODECS:
            self.run(clients.json_produce(self.bootstrap, topic, codec, size, batch_bytes, records))


@contextlib.contextmanager
def running(side, options, slow_sync_ms):
    """A side in a directory of its own, of which nothing stays."""
    directory = tempfile.mkdtemp(prefix=f"millstream-bench-{side.key}-", dir=options.directory)
    server = None
    try:
        server = sides.start(side, pathlib.Path(directory) / "node", slow_sync_ms)
        yield Bench(side, server, options.scale, directory)
    finally:
        if server is not None:
            server.kill()
        shutil.rmtree(directory, ignore_errors=True)
        # What this side left to be written is not the next one's to pay.
        os.sync()
