"""The topics and processors of `millstream demo`, for tests that feed their own data. Every step is idempotent."""

import hashlib
import pathlib

PARTITIONS = 3
MODULE = pathlib.Path(__file__).resolve().parents[2] / "target" / "plugins" / "delay-statistics.wasm"

HOUR = 3_600_000
DAY = 24 * HOUR
MIB = 1 << 20

# Retention is by size. Results carry timestamps from 2001, so retention by time would delete them immediately.
BOUNDED = {"retention.ms": -1, "segment.bytes": 16 * MIB}
TOPICS = {
    "flights": {**BOUNDED, "retention.bytes": 64 * MIB},
    "stocks": {**BOUNDED, "retention.bytes": 64 * MIB},
    "flight-delays-by-origin": {**BOUNDED, "retention.bytes": 256 * MIB},
    "stock-prices-by-symbol": {**BOUNDED, "retention.bytes": 256 * MIB},
}

PROCESSORS = {
    "flight-delays": {
        "input": "flights",
        "from": "earliest",
        "output": "flight-delays-by-origin",
        "window": {"type": "hopping", "size_ms": HOUR, "advance_ms": HOUR // 4, "grace_ms": 0},
        "emit": "update",
        "config": {"value_field": "delay", "time_field": "date"},
    },
    "stock-prices": {
        "input": "stocks",
        "from": "earliest",
        "output": "stock-prices-by-symbol",
        "window": {"type": "hopping", "size_ms": 90 * DAY, "advance_ms": 30 * DAY, "grace_ms": 0},
        "emit": "update",
        "config": {"value_field": "price", "time_field": "date"},
    },
}


def create_topic(api, name, configs, partitions=PARTITIONS):
    if api.get_or_none(f"/api/v1/topics/{name}") is None:
        api.call("POST", "/api/v1/topics", {"name": name, "partitions": partitions, "configs": configs})


def upload(api, path=MODULE):
    """Uploads the module if needed and returns its digest."""
    data = pathlib.Path(path).read_bytes()
    digest = hashlib.sha256(data).hexdigest()
    if api.get_or_none(f"/api/v1/modules/{digest}") is None:
        api.call("POST", "/api/v1/modules", data, content_type="application/wasm")
    return digest


def deploy(api, name, wanted):
    """Returns "deployed", "changed" or "nothing". A paused processor stays paused."""
    found = api.get_or_none(f"/api/v1/processors/{name}")
    if found is not None and all(found.get(field) == value for field, value in wanted.items()):
        return "nothing"
    status, _ = api.call("PUT", f"/api/v1/processors/{name}", wanted)
    return "deployed" if status == 201 else "changed"


def create_all(api, log):
    for name, configs in TOPICS.items():
        create_topic(api, name, configs)
    module = upload(api)
    for name, wanted in PROCESSORS.items():
        done = deploy(api, name, {**wanted, "module": module})
        if done != "nothing":
            log(f"processor {name} {done}: {wanted['input']} -> {wanted['output']}")
