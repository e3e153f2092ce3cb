"""TransactionalProducers.java with librdkafka: the same arguments and the same output."""

import concurrent.futures
import sys
import threading
import time

from confluent_kafka import Producer

CALL_SECONDS_MAX = 120


def main():
    bootstrap, topic = sys.argv[1:3]
    producers, records, record_bytes = map(int, sys.argv[3:6])
    warm_up, seconds = map(float, sys.argv[6:])
    value, ready = bytes(record_bytes), threading.Barrier(producers)

    def commit_times(partition):
        producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": f"{topic}-{partition}", "log_level": 0})
        producer.init_transactions(CALL_SECONDS_MAX)
        producer.list_topics(topic, CALL_SECONDS_MAX)
        ready.wait(CALL_SECONDS_MAX)
        begin, times = time.monotonic(), []
        while not times or times[-1] < warm_up + seconds:
            producer.begin_transaction()
            for _ in range(records):
                producer.produce(topic, value, partition=partition)
            producer.commit_transaction(CALL_SECONDS_MAX)
            times.append(time.monotonic() - begin)
        return times

    with concurrent.futures.ThreadPoolExecutor(producers) as pool:
        times = [it for of_one in pool.map(commit_times, range(producers)) for it in of_one]
    print(f"committed={len(times)} measured={sum(warm_up <= it < warm_up + seconds for it in times)}")


if __name__ == "__main__":
    main()
