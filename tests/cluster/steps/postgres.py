"""Runs PostgreSQL on loopback, or in a test's own network namespace."""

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

from tests.harness.cluster import WAIT_SECONDS, claim_port, until

ACCESS_RULES = "host all postgres samenet trust\nhost all all samenet scram-sha-256\n"


def postgres_programs() -> pathlib.Path:
    """Debian keeps the server's programs off the path."""
    if on_path := shutil.which("initdb"):
        return pathlib.Path(on_path).resolve().parent

    folders = sorted(pathlib.Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    assert folders, "PostgreSQL is missing: run tests/setup --install"
    return folders[-1].parent


class Postgres:
    """The user `postgres` needs no password. All others do."""

    def __init__(self, directory: pathlib.Path, host: str) -> None:
        self.directory = directory
        self.host = host
        self.port = claim_port()
        self.url = f"postgres://postgres@{host}:{self.port}/postgres?sslmode=disable"
        self._process: subprocess.Popen[bytes] | None = None
        # PostgreSQL refuses to run as root. A change of user clears the signal for the parent's death, so setpriv sets it.
        self._launcher = ["setpriv", "--pdeathsig=QUIT"]
        if os.geteuid() == 0:
            self._launcher += ["--reuid=nobody", "--regid=nogroup", "--clear-groups"]
            shutil.chown(directory, "nobody")

    def create(self, certificate: tuple[str, str] | None) -> None:
        options = ["--pgdata=data", "--username=postgres", "--auth=trust", "--encoding=UTF8", "--no-locale", "--no-sync"]
        subprocess.run([*self._launcher, postgres_programs() / "initdb", *options], cwd=self.directory, stdout=subprocess.DEVNULL, check=True)
        data = self.directory / "data"
        (data / "pg_hba.conf").write_text(ACCESS_RULES)

        if certificate:
            for source, name in zip(certificate, ("server.crt", "server.key"), strict=True):
                shutil.copy(source, data / name)
                (data / name).chmod(0o600)
                shutil.chown(data / name, data.owner())
            (data / "postgresql.auto.conf").write_text("ssl = on\n")

    def start(self) -> None:
        command = [postgres_programs() / "postgres", "-D", "data", "-h", self.host, "-p", str(self.port), "-k", ""]
        with (self.directory / "log").open("a") as log:
            self._process = subprocess.Popen(
                [*self._launcher, *command, "--wal_level=logical", "--fsync=off"], cwd=self.directory, stdout=log, stderr=log
            )
        until(self.is_ready, "PostgreSQL is ready")

    def kill(self) -> None:
        """Ends all its processes at once, so that the next start recovers as after a crash."""
        if self._process:
            self._process.send_signal(signal.SIGQUIT)
            self._process.wait(WAIT_SECONDS)
            self._process = None

    def log(self) -> str:
        return (self.directory / "log").read_text(errors="replace")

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
            f"--host={self.host}", f"--port={self.port}", "--username=postgres", "--dbname=postgres",
        ]  # fmt: skip
        return subprocess.run(command, input=statements, capture_output=True, text=True, timeout=WAIT_SECONDS)


@contextlib.contextmanager
def postgres(certificate: tuple[str, str] | None = None, host: str = "127.0.0.1") -> Iterator[Postgres]:
    """Yields a new server with logical replication. With the files of a certificate and its key, it offers TLS."""
    with tempfile.TemporaryDirectory(prefix="millstream-postgres-") as directory:
        database = Postgres(pathlib.Path(directory), host)
        database.create(certificate)
        try:
            database.start()
            yield database
        except Exception as error:
            error.add_note(f"-- end of PostgreSQL's log:\n{database.log()[-2000:]}")
            raise
        finally:
            database.kill()
