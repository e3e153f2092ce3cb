"""Runs Debezium in a standalone Kafka Connect worker, on loopback."""

import pathlib
import subprocess
from typing import Any

from tests.cluster.steps.java import Program
from tests.harness import server as harness
from tests.harness.cluster import claim_port

JSON_CONVERTER = "org.apache.kafka.connect.json.JsonConverter"


def connect_worker(directory: pathlib.Path, bootstrap: str, connector: str, settings: dict[str, Any] | None = None) -> Program:
    """`connector` is the text of its properties file. The worker has the converters of Kafka's own example file."""
    worker = {
        "bootstrap.servers": bootstrap,
        "listeners": f"http://127.0.0.1:{claim_port()}",
        "key.converter": JSON_CONVERTER,
        "value.converter": JSON_CONVERTER,
        "offset.storage.file.filename": directory / "connect.offsets",
        # This only makes the worker start sooner.
        "plugin.discovery": "service_load",
        **(settings or {}),
    }
    worker_file = directory / "worker.properties"
    worker_file.write_text("".join(f"{key}={value}\n" for key, value in worker.items()))
    connector_file = directory / "connector.properties"
    connector_file.write_text(connector)

    libraries = subprocess.check_output([harness.TESTS / "peers" / "debezium" / "fetch"], text=True).strip()
    main_class = "org.apache.kafka.connect.cli.ConnectStandalone"
    return Program(directory, main_class, worker_file, connector_file, class_path=f"{libraries}/*")
