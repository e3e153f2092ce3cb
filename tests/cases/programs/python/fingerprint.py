"""Fingerprint, shard and sign a record."""
import hashlib
import hmac
import json

INPUTS = [{"b": 2, "a": 1}, {"name": "Zoë"}]


def handle(value):
    body = json.dumps(value, sort_keys=True, separators=(",", ":")).encode()
    key = hashlib.md5(body).hexdigest()
    signature = hmac.new(b"example-key", body, hashlib.sha256).hexdigest()
    return {"key": key, "shard": int(key, 16) % 12, "signature": signature}
