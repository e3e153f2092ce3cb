"""Tests which batches Produce accepts and which errors it returns."""

from tests.clients.protocol.batches import (
    CODECS,
    LOG_APPEND_TIME,
    LZ4_HEADER,
    LZ4_LINKED_HEADER,
    batch,
    batch_around,
    compress,
    now,
    record,
)
from tests.clients.protocol.broker import LATEST, MAX_TIMESTAMP, Error
from tests.clients.python.suite import Suite, equal

CASES = Suite()
MIB = 1 << 20


def expect_size_error(broker, result, code, size, limit, key):
    equal(code, result["ErrorCode"], key)
    if broker.is_millstream:
        message = result["ErrorMessage"]
        assert f"batch of {size} bytes" in message and f" {limit} bytes ({key})" in message, message


@CASES.case("core")
def min_insync_replicas_of_a_topic_is_capped_by_its_replicas(broker):
    broker.append(broker.new_topic({"min.insync.replicas": "3"}), batch())


@CASES.case("core")
def a_batch_above_max_message_bytes_is_refused(broker):
    topic = broker.new_topic({"max.message.bytes": "500"})
    for codec in ("none", "lz4"):
        sent = batch(bytes(500), codec)
        result = broker.produce(topic, sent)
        expect_size_error(broker, result, Error.MESSAGE_TOO_LARGE, len(sent), 500, "max.message.bytes")


@CASES.case("core")
def a_batch_above_segment_bytes_is_refused(broker):
    configs = {"segment.bytes": str(MIB), "max.message.bytes": str(2 * MIB)}
    overhead = len(batch(bytes(10_000))) - 10_000
    value = bytes(MIB - overhead + 1)
    topic, large = broker.new_topic(configs), batch(value)
    broker.append(topic, batch(value[1:]))
    # The size that counts is the one after conversion to the topic's compression.
    broker.append(broker.new_topic({**configs, "compression.type": "lz4"}), large)
    inflating = broker.new_topic({**configs, "compression.type": "uncompressed"})
    for result in (broker.produce(topic, large), broker.produce(inflating, batch(value, "gzip"))):
        expect_size_error(broker, result, Error.RECORD_LIST_TOO_LARGE, MIB + 1, MIB, "segment.bytes")


@CASES.case("core")
def a_payload_that_cannot_be_decompressed_is_refused(broker):
    topic = broker.new_topic()
    payloads = [(codec, it) for codec in CODECS[1:] for it in (b"", b"not compressed", compress(codec, record())[:-4])]
    payloads.append(("lz4", compress("lz4", record()).replace(LZ4_HEADER, LZ4_LINKED_HEADER)))
    # Kafka's code depends on the exception that the codec's library throws.
    expected = [Error.INVALID_RECORD] + ([] if broker.is_millstream else [Error.UNKNOWN_SERVER_ERROR])
    for codec, payload in payloads:
        code = broker.produce(topic, batch_around(payload, codec))["ErrorCode"]
        assert code in expected, f"{codec} {payload}: {code}"
    equal(0, broker.offset(topic, LATEST), "log end offset")


@CASES.case("core")
def payloads_that_librdkafka_misreads_are_refused_by_millstream(broker):
    topic, first, second = broker.new_topic(), record(), record(index=1)
    frame = compress("lz4", first + second)
    expected = [Error.INVALID_RECORD] + ([] if broker.is_millstream else [Error.NONE])
    for codec, payload in (
        ("gzip", compress("gzip", first) + compress("gzip", second)),
        ("lz4", frame + bytes(4)),
        ("lz4", frame + frame),
    ):
        code = broker.produce(topic, batch_around(payload, codec, count=2))["ErrorCode"]
        assert code in expected, f"{codec} {payload}: {code}"


@CASES.case("core")
def compressed_records_must_match_their_batch_header(broker):
    topic = broker.new_topic()
    for codec in CODECS[1:]:
        for records in (record(), record() + record(index=1) + record(index=2), record() + record(index=1)[:-3]):
            code = broker.produce(topic, batch_around(compress(codec, records), codec, count=2))["ErrorCode"]
            equal(Error.INVALID_RECORD, code, f"{codec} {records}")
    equal(0, broker.offset(topic, LATEST), "log end offset")


@CASES.case("core")
def a_wrong_max_timestamp_is_corrected(broker):
    start = now() - 60_000
    for codec in CODECS:
        topic = broker.new_topic()
        broker.append(topic, batch(codec=codec, timestamp=start, max_timestamp=start + 9000))
        payload = compress(codec, record() + record(index=1, timestamp_delta=5000))
        broker.append(topic, batch_around(payload, codec, count=2, timestamp=start))
        equal([2, 2], [broker.offset(topic, time) for time in (start + 1000, MAX_TIMESTAMP)], codec)


@CASES.case("core")
def decompression_stops_at_the_configured_limit(broker):
    large = batch(bytes(3 * MIB), "gzip")
    broker.append(broker.new_topic(), large)
    for limit in (1000, 2 * MIB):
        topic = broker.new_topic({"max.decompressed.message.bytes": str(limit)})
        equal(Error.INVALID_RECORD, broker.produce(topic, large)["ErrorCode"], f"limit {limit}")
        broker.append(topic, batch(codec="zstd"))


@CASES.case("core")
def records_must_be_exactly_one_batch(broker):
    topic, whole = broker.new_topic(), batch()
    for version in (3, 9, 13):
        for records in (b"", whole[:5], whole[:30], whole[:-1], whole + whole, batch_around(b"", "none", count=0)):
            equal(Error.INVALID_RECORD, broker.produce(topic, records, version)["ErrorCode"], f"{len(records)} bytes")
        for records in (whole[:-1] + b"x", bytes(12), bytes(70)):
            equal(Error.CORRUPT_MESSAGE, broker.produce(topic, records, version)["ErrorCode"], records)


@CASES.case("core")
def zstd_needs_produce_version_7(broker):
    topic = broker.new_topic()
    codes = [broker.produce(topic, batch(codec="zstd"), version)["ErrorCode"] for version in range(3, 14)]
    equal([Error.UNSUPPORTED_COMPRESSION_TYPE] * 4 + [Error.NONE] * 7, codes, "versions 3 to 13")


@CASES.case("core")
def a_batch_marked_log_append_time_is_refused_unless_it_can_be_read_as_create_time(broker):
    create_time, append_time = broker.new_topic(), broker.new_topic({"message.timestamp.type": "LogAppendTime"})
    for codec in CODECS:
        broker.append(create_time, batch(codec=codec, flags=LOG_APPEND_TIME))
        for topic, timestamp in ((append_time, now()), (create_time, -1)):
            result = broker.produce(topic, batch(codec=codec, flags=LOG_APPEND_TIME, timestamp=timestamp))
            equal(Error.INVALID_TIMESTAMP, result["ErrorCode"], codec)
            equal([0], [error["BatchIndex"] for error in result["RecordErrors"]], codec)
