"""Assign a stable order id and a random trace id."""
import uuid
from datetime import datetime, timezone

INPUTS = [{"order": 17}, {"order": 18}]


def handle(value):
    stable = uuid.uuid5(uuid.NAMESPACE_URL, f"https://example.com/orders/{value['order']}")
    trace = uuid.uuid4()
    print(f"{datetime.now(timezone.utc):%H:%M:%S} {trace=}")
    return {"id": str(stable), "trace_version": trace.version}
