"""Produces compressible JSON events with confluent-kafka, whose librdkafka has every codec.

    json_producer.py BOOTSTRAP TOPIC CODEC RECORD_BYTES BATCH_BYTES RECORDS

Prints the records per second. Fails unless every record was acknowledged.
"""

import itertools
import random
import sys
import time

from confluent_kafka import Producer

# More than a batch holds, so that no value repeats within one.
DISTINCT_BYTES = 1 << 20
FLUSH_SECONDS_MAX = 120
# Long enough for a Python producer to fill every batch.
LINGER_MS = 100
ACTIONS = ("view", "search", "add_to_cart", "checkout", "sign_in", "sign_out")


def values(record_bytes):
    """JSON lines cut to the record size; the same in every run."""
    dice = random.Random(1)
    for _ in range(DISTINCT_BYTES // record_bytes):
        text = ""
        while len(text) < record_bytes:
            text += (
                f'{{"time":{1_700_000_000_000 + dice.randrange(10**5)},"user":"user-{dice.randrange(10**4)}",'
                f'"action":"{dice.choice(ACTIONS)}","path":"/products/{dice.randrange(500)}","status":200}}\n'
            )
        yield text[:record_bytes].encode()


def main():
    bootstrap, topic, codec = sys.argv[1:4]
    record_bytes, batch_bytes, records = map(int, sys.argv[4:])
    errors = []
    producer = Producer(
        {
            "bootstrap.servers": bootstrap,
            "acks": 1,
            "compression.type": codec,
            "batch.size": batch_bytes,
            "linger.ms": LINGER_MS,
            "delivery.report.only.error": True,
            "on_delivery": lambda error, _: errors.append(error),
            "log_level": 0,
        }
    )
    producer.list_topics(topic, FLUSH_SECONDS_MAX)
    payloads = itertools.cycle(list(values(record_bytes)))
    begin = time.monotonic()
    for value in itertools.islice(payloads, records):
        while True:
            try:
                producer.produce(topic, value, partition=0)
                break
            except BufferError:
                producer.poll(0.005)
    unsent = producer.flush(FLUSH_SECONDS_MAX)
    if unsent or errors:
        sys.exit(f"{unsent} records unsent, {len(errors)} failed: {errors[:1]}")
    print(records / (time.monotonic() - begin))


if __name__ == "__main__":
    main()
