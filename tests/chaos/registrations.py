"""Registers schemas through every node. All nodes add versions to the same subjects, so their writes conflict."""

import http.client
import json
import time

from tests.chaos import processors
from tests.chaos.history import Actor

TOPIC = "_schemas"
PAUSE_SECONDS, RESPONSE_SECONDS = 0.5, 10
# Bounds the versions of a subject, and lets the nodes race for new subjects too.
SUBJECT_SECONDS = 20


def schema(field):
    """An Avro record, as the registry prints it. Each is compatible with all others."""
    fields = [{"name": field, "type": "int", "default": 0}]
    return json.dumps({"type": "record", "name": "Order", "fields": fields}, separators=(",", ":"))


def create_topic(node_id):
    """The first write does that."""
    processors.api(node_id, "PUT", "/config", {"compatibility": "BACKWARD"})


def versions(node_id):
    return [(it["subject"], it["version"], it["id"], it["schema"]) for it in processors.api(node_id, "GET", "/schemas")]


class Registrar(Actor):
    """Sends each schema once, so a failed registration may or may not have taken effect."""

    def __init__(self, node_id, history):
        super().__init__(f"registrar-{node_id}", history)
        self.node_id, self.sent, self.acknowledged = node_id, 0, 0

    def step(self):
        time.sleep(PAUSE_SECONDS)
        self.sent += 1
        subject, text = f"subject-{time.monotonic() // SUBJECT_SECONDS:.0f}", schema(f"field_{self.node_id}_{self.sent}")
        try:
            found = processors.api(self.node_id, "POST", f"/subjects/{subject}/versions", {"schema": text}, RESPONSE_SECONDS)
        except (OSError, http.client.HTTPException) as error:
            assert "returned 4" not in str(error), "a fault must not make a valid request look wrong"
            self.history.add("note", text=f"{self.name}: {error}")
            return
        self.history.add("registered", subject=subject, version=found["version"], id=found["id"], schema=text)
        self.acknowledged = self.sent
