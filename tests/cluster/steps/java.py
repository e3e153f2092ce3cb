"""Runs the programs in java/, and those in Apache Kafka's jars that have no tool."""

import functools
import subprocess
import tempfile

from tests.cluster.steps.kafka_tools import PEER
from tests.harness import server as harness

SOURCES = harness.TESTS / "cluster" / "java"
LOG_TAIL_LINES = 60


@functools.cache
def _class_path(directory):
    libraries = subprocess.check_output([PEER / "fetch"], text=True).strip()
    classes = directory / "classes"
    subprocess.run(["javac", "-proc:none", "-cp", f"{libraries}/*", "-d", classes, *SOURCES.glob("*.java")], check=True)
    # Connect finds the connector through the manifest among the sources.
    return f"{classes}:{SOURCES}:{libraries}/*"


class Program:
    """A JVM that can be killed and started again. Leaving the block kills it, and adds its log to a failure."""

    def __init__(self, directory, main_class, *arguments, class_path=None):
        self.name, self.process = main_class.rpartition(".")[2], None
        self._log_file = directory / f"{self.name}.log"
        self._log_file.touch()
        # A killed JVM leaves its native libraries behind. They cannot go to /dev/shm, which may forbid execution.
        self._temporary = tempfile.TemporaryDirectory(dir=harness.TESTS / ".cache")
        self._command = [
            "java", "-Xmx512M", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", f"-Djava.io.tmpdir={self._temporary.name}",
            f"-Dlog4j2.configurationFile={PEER / 'log4j2-tools.xml'}", "-cp", class_path or _class_path(directory),
            main_class, *map(str, arguments),
        ]  # fmt: skip

    def __enter__(self):
        return self

    def __exit__(self, _kind, error, _traceback):
        self.close()
        if error:
            error.add_note(f"-- end of {self._log_file}:\n{self.log_tail()}")

    def start(self, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL):
        with open(self._log_file, "ab") as log:
            self.process = subprocess.Popen(
                self._command, stdin=stdin, stdout=stdout, stderr=log, text=True, preexec_fn=harness._die_with_parent
            )

    def has_finished(self):
        """Fails if the program has failed."""
        assert not self.process.poll(), f"{self.name} exited with {self.process.returncode}"
        return self.process.returncode == 0

    def kill(self):
        self.process.kill()
        self.process.wait()

    def close(self):
        if self.process:
            self.kill()
        self._temporary.cleanup()

    def log_tail(self):
        return "\n".join(self._log_file.read_text(errors="replace").splitlines()[-LOG_TAIL_LINES:])
