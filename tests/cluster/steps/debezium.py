"""Runs PostgreSQL, and Debezium in a standalone Kafka Connect worker, on loopback."""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from typing import Any

from tests.cluster.steps.java import Program
from tests.harness import server as harness
from tests.harness.cluster import WAIT_SECONDS, claim_port, until

JSON_CONVERTER = "org.apache.kafka.connect.json.JsonConverter"


def postgres_programs() -> pathlib.Path:
    """Debian keeps the server's programs off the path."""
    if on_path := shutil.which("initdb"):
        return pathlib.Path(on_path).resolve().parent

    folders = sorted(pathlib.Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    assert folders, "PostgreSQL is missing: run tests/setup --install packages soak"
    return folders[-1].parent


class Postgres:
    """The user `postgres` needs no password."""

    def __init__(self, port: int) -> None:
        self.port = port

    def run(self, statements: str) -> str:
        """Returns what the statements print. Each is a transaction, unless it follows BEGIN."""
        ended = self._psql(statements)
        assert ended.returncode == 0, f"{statements:.500}\nfailed: {ended.stderr}"
        return ended.stdout

    def error_of(self, statement: str) -> str:
        ended = self._psql(statement)
        assert ended.returncode != 0, f"{statement} has succeeded"
        return ended.stderr

    def rows(self, query: str) -> list[dict[str, Any]]:
        return json.loads(self.run(f"SELECT coalesce(json_agg(found), '[]') FROM ({query}) AS found"))

    def is_ready(self) -> bool:
        return self._psql("SELECT 1").returncode == 0

    def _psql(self, statements: str) -> subprocess.CompletedProcess[str]:
        command = [
            postgres_programs() / "psql", "--no-psqlrc", "--quiet", "--tuples-only", "--no-align", "--set=ON_ERROR_STOP=1",
            "--host=127.0.0.1", f"--port={self.port}", "--username=postgres", "--dbname=postgres",
        ]  # fmt: skip
        return subprocess.run(command, input=statements, capture_output=True, text=True, timeout=WAIT_SECONDS)


@contextlib.contextmanager
def postgres() -> Iterator[Postgres]:
    """Yields a new server with logical replication."""
    # PostgreSQL refuses to run as root. A change of user clears the signal for the parent's death, so setpriv sets it.
    is_root = os.geteuid() == 0
    launcher = ["setpriv", "--pdeathsig=QUIT"]
    if is_root:
        launcher += ["--reuid=nobody", "--regid=nogroup", "--clear-groups"]

    with tempfile.TemporaryDirectory(prefix="millstream-postgres-") as directory, tempfile.TemporaryFile("w+") as log:
        if is_root:
            shutil.chown(directory, "nobody")
        programs = postgres_programs()
        initdb = [programs / "initdb", "--pgdata=data", "--username=postgres", "--auth=trust", "--encoding=UTF8", "--no-locale"]
        subprocess.run([*launcher, *initdb, "--no-sync"], cwd=directory, stdout=subprocess.DEVNULL, check=True)

        database = Postgres(claim_port())
        command = [programs / "postgres", "-D", "data", "-h", "127.0.0.1", "-p", str(database.port), "-k", ""]
        settings = ["--wal_level=logical", "--fsync=off"]
        with subprocess.Popen([*launcher, *command, *settings], cwd=directory, stdout=log, stderr=log) as process:
            try:
                until(database.is_ready, "PostgreSQL is ready")
                yield database
            except Exception as error:
                log.seek(0)
                error.add_note(f"-- end of PostgreSQL's log:\n{log.read()[-2000:]}")
                raise
            finally:
                process.send_signal(signal.SIGQUIT)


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
