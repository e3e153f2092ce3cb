"""Defines the three-node benchmarks. A side starts once per section and runs all its rounds on the same nodes."""

import dataclasses
import itertools
import time

from tests.bench import cells, clients, cluster_clients, clusters, measure, sides
from tests.bench.cells import KIB
from tests.bench.clusters import NODE_IDS

FAILOVER_ROUNDS = 20
CONTROLLER_TOPICS, CONTROLLER_PARTITIONS_PER_TOPIC = 10, 1_000
REPLICATION_LEADERS = NODE_IDS * 2
# Three JIT compilers share the cores with the load. Millstream only has buffers to allocate.
KAFKA_WARM_UP_SECONDS, OUR_WARM_UP_SECONDS = 300, 2
_topic_numbers = itertools.count()


def new_topic():
    return f"bench{next(_topic_numbers)}"


@dataclasses.dataclass(frozen=True)
class Failover:
    """The stall of an acks=all producer after kill -9 of its partition's leader."""

    section = "failover"
    measured_on = (sides.FSYNC, sides.REPLICATED, sides.KAFKA)

    @classmethod
    def samples(cls, nodes, _side, options):
        for turn in range(options.kills):
            # One leader in three is the active controller, as it would be by chance.
            controller, topic = nodes.controller(), new_topic()
            victim = NODE_IDS[(NODE_IDS.index(controller) + turn) % len(NODE_IDS)]
            nodes.create_topic(topic, [victim])
            if nodes.partitions(victim, topic)[0]["LeaderId"] != victim:
                raise clients.ClientError(f"node {victim} does not lead {topic}")
            seconds = cluster_clients.stall_seconds(nodes.bootstrap, topic, lambda: nodes.kill(victim))
            yield cls(), {"stall_seconds": seconds, "was_controller": victim == controller}
            if turn + 1 < options.kills:
                nodes.restart(victim)
                nodes.wait_in_sync(topic)


@dataclasses.dataclass(frozen=True)
class ControllerFailover:
    """The time from kill -9 of the active controller until a surviving node creates a topic, and until it lists it.

    The partitions are empty, so each replica needs one open file.
    """

    section = "controller-failover"
    measured_on = (sides.FSYNC,)

    @classmethod
    def samples(cls, nodes, _side, options):
        topics = [new_topic() for _ in range(options.scale.records(CONTROLLER_TOPICS))]
        for topic in topics:
            nodes.create_topic(topic, itertools.islice(itertools.cycle(NODE_IDS), CONTROLLER_PARTITIONS_PER_TOPIC))
        for turn in range(options.rounds):
            victim = nodes.controller()
            survivor = min(set(NODE_IDS) - {victim})
            begin = time.monotonic()
            nodes.kill(victim)
            created = clusters.until(lambda: cls._create(nodes, survivor), "a topic is created")
            sample = {"created_seconds": time.monotonic() - begin}
            clusters.until(lambda: nodes.partitions(survivor, created), "the new topic is listed")
            sample["listed_seconds"] = time.monotonic() - begin
            yield cls(), {**sample, "partitions": len(topics) * CONTROLLER_PARTITIONS_PER_TOPIC}
            if turn + 1 < options.rounds:
                nodes.restart(victim)
                for topic in topics:
                    nodes.wait_in_sync(topic)

    @staticmethod
    def _create(nodes, node_id):
        new = {"Name": new_topic(), "NumPartitions": 1, "ReplicationFactor": len(NODE_IDS) - 1}
        (result,) = nodes.call(node_id, "create_topics", 4, Topics=[new])["Topics"]
        return None if result["ErrorCode"] else new["Name"]


@dataclasses.dataclass(frozen=True)
class Replication:
    """Throughput and the CPU time of all nodes, with three replicas and acks=all."""

    record_bytes: int
    batch_kib: int
    records: int

    section = "replication"
    measured_on = (sides.REPLICATED, sides.FSYNC, sides.KAFKA)

    def labels(self):
        return cells.bytes_text(self.record_bytes), f"{self.batch_kib} KiB"

    @classmethod
    def warm_up(cls, nodes, side, options):
        end = time.monotonic() + options.scale.seconds(OUR_WARM_UP_SECONDS if side.ours else options.kafka_warm_up)
        warm_up = itertools.cycle(WARM_UP)
        while time.monotonic() < end:
            next(warm_up).measure(nodes, options.scale)

    def measure(self, nodes, scale):
        topic, records = new_topic(), scale.records(self.records)
        nodes.create_topic(topic, REPLICATION_LEADERS)
        ports = [nodes.ports[leader] for leader in REPLICATION_LEADERS]
        flood = cluster_clients.Flood(topic, ports, self.record_bytes, self.batch_kib * KIB)
        # The first acknowledgements wait for the followers to begin fetching.
        flood.send(1)
        measure.provide_page_cache(nodes.directory, records * (self.record_bytes + cluster_clients.RECORD_OVERHEAD_BYTES) * len(NODE_IDS))

        def clocks():
            spent = nodes.cpu_seconds(), nodes.compiler_seconds(), time.process_time()
            return *spent, time.monotonic(), measure.machine_busy_seconds()

        before = clocks()
        records = flood.send(records)
        brokers, compilers, client, wall, busy = (now - then for now, then in zip(clocks(), before))
        if any(len(it["IsrNodes"]) < len(NODE_IDS) for it in nodes.partitions(NODE_IDS[0], topic)):
            raise clients.ClientError("a replica left the in-sync set during the measurement")
        nodes.delete_topic(topic)
        # A broker that has run for hours no longer compiles, so that time is not charged to Kafka.
        load = clients.Load("", brokers - compilers, client, wall, max(0.0, busy - brokers - client) / wall)
        sample = cells.throughput(load, records / wall, records, self.record_bytes)
        return {**sample, "client_cores": client / wall, "compiler_share": compilers / brokers}


# Three copies of a cell's data fit the page cache without forcing write-back.
REPLICATION = [Replication(KIB, 128, 500_000), Replication(100, 16, 2_500_000)]
# The JIT compiler counts calls, so most of the warm-up is small requests.
WARM_UP = [Replication(KIB, 128, 100_000), Replication(100, 16, 1_000_000), *[Replication(100, 1, 1_000_000)] * 2]
SECTIONS = {kind.section: kind for kind in (Failover, ControllerFailover, Replication)}
CELLS = [Failover(), ControllerFailover(), *REPLICATION]
SIDE_KEYS = [side.key for side in Replication.measured_on]
