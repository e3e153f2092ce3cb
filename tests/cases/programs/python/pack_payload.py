"""Compress and encode a payload, checking the round trip."""
import base64
import gzip
import zlib

INPUTS = ["ok ok ok ok ok", "Grüße"]


def handle(value):
    raw = value.encode("utf-8")
    packed = base64.b64encode(gzip.compress(raw))
    return {"crc": f"{zlib.crc32(raw):08x}", "intact": gzip.decompress(base64.b64decode(packed)) == raw}
