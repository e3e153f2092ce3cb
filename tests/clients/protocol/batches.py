"""Builds record batches with a valid checksum and any content.

Snappy, lz4 and zstd payloads use the uncompressed blocks of those formats, so no library is needed.
"""

import gzip
import struct
import time

from tests.harness.messages import unsigned_varint
from tests.harness.wire import crc32c, varint

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
LOG_APPEND_TIME, TRANSACTIONAL = 0x08, 0x10
LZ4_HEADER = bytes.fromhex("04224d18604082")
LZ4_LINKED_HEADER = bytes.fromhex("04224d184040c0")
# Declares a window of 8 MiB, as streaming encoders do at high levels.
ZSTD_HEADER = bytes.fromhex("28b52ffd0068")


def now():
    return int(time.time() * 1000)


def pair(key, value):
    """The encoding of a header, and of a record's key and value."""
    return varint(len(key)) + key + varint(len(value)) + value


def record(value=b"value", index=0, timestamp_delta=0, headers=()):
    body = b"\0" + varint(timestamp_delta) + varint(index) + pair(b"k", value) + varint(len(headers)) + b"".join(headers)
    return varint(len(body)) + body


def compress(codec, data):
    """For lz4 and zstd, `data` must fit into one block of 64 KiB."""
    match codec:
        case "gzip":
            return gzip.compress(data)
        case "snappy":
            return unsigned_varint(len(data)) + struct.pack("<BI", 63 << 2, len(data) - 1) + data
        case "lz4":
            return LZ4_HEADER + struct.pack("<I", len(data) | 1 << 31) + data + bytes(4)
        case "zstd":
            return ZSTD_HEADER + (len(data) << 3 | 1).to_bytes(3, "little") + data
    return data


def batch(value=b"value", codec="none", **header):
    return batch_around(compress(codec, record(value)), codec, **header)


def batch_around(payload, codec, count=1, flags=0, timestamp=None, max_timestamp=None, producer=(-1, -1, -1)):
    """`producer` is the producer id, its epoch and the first sequence number."""
    timestamp = timestamp or now()
    fields = (CODECS.index(codec) | flags, count - 1, timestamp, max_timestamp or timestamp, *producer, count)
    checked = struct.pack(">hiqqqhii", *fields) + payload
    return struct.pack(">qiibI", 0, len(checked) + 9, -1, 2, crc32c(checked)) + checked
