"""Runs several Millstream nodes on loopback. Standard library only.

    with Cluster({"min.insync.replicas": 2}) as cluster:
        cluster.form(combined=3)                  # or: form(controllers=1, brokers=6, racks="abc")
        cluster[2].kill()
        until(lambda: cluster[1].live_brokers() == {1, 3}, "broker 2 is fenced")
        cluster.add(4, BROKER).start()

Leaving the block kills all nodes and deletes their files. It fails if a node panicked or exited unexpectedly. A failure
carries the end of each node's log. With $KEEP_FAILED set, the files of a failed cluster are kept.

A node dies with the thread that started it, so start nodes from the main thread.
"""

import base64
import collections
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import time

from tests.harness import server
from tests.harness.http_api import HttpApi
from tests.harness.messages import Request
from tests.harness.server import ServerError, claim_port

BROKER, CONTROLLER, COMBINED = "broker", "controller", "broker,controller"
FIRST_CONTROLLER_ID = 101
WAIT_SECONDS = 60
POLL_SECONDS_MIN, POLL_SECONDS_MAX = 0.01, 0.1
READY_LINE = "Kafka clients: "
PANIC = re.compile(r"^.*(panicked at|fatal runtime error).*\n?.*", re.MULTILINE)
REQUEST_COUNT = re.compile(r'^millstream_kafka_requests_total\{.*api="(\w+)".*\} (\S+)$', re.MULTILINE)
SETTINGS = {**server.TEST_SETTINGS, "millstream.log.reserve.bytes": 0}


def new_cluster_id():
    # The first byte keeps the id from starting with a dash.
    return base64.urlsafe_b64encode(b"\x30" + os.urandom(15)).decode().rstrip("=")


def until(probe, what, accept=bool, seconds=WAIT_SECONDS):
    """Polls until `accept(probe())` holds and returns the probe's value. A network error counts as "not yet"."""
    deadline, pause = time.monotonic() + seconds, POLL_SECONDS_MIN
    while True:
        try:
            last = probe()
            if accept(last):
                return last
        except OSError as error:
            last = error
        if time.monotonic() > deadline:
            raise ServerError(f"timed out after {seconds} s waiting until {what}; last seen: {last!r:.2000}")
        time.sleep(pause)
        pause = min(pause * 1.3, POLL_SECONDS_MAX)


def until_equal(expected, probe, what):
    until(probe, f"{what} is {expected!r:.2000}", lambda found: found == expected)


class Node(HttpApi):
    """One node. It keeps its ports across restarts. Each start reads `settings`, where None omits a key."""

    ready_line = READY_LINE
    stop_code = 0

    def __init__(self, directory, node_id, roles):
        self.id, self.directory = node_id, directory
        self.is_broker, self.is_controller = BROKER in roles, CONTROLLER in roles
        self.data_directory = directory / "data"
        self.log_directory = self.data_directory / "log"
        self.config_file, self.log_file = directory / "server.properties", directory / "server.log"
        self.port, self.controller_port, self.http_port = claim_port(), claim_port(), claim_port()
        self.bootstrap, self.controller_address = f"127.0.0.1:{self.port}", f"127.0.0.1:{self.controller_port}"
        self.http = f"http://127.0.0.1:{self.http_port}"
        listeners = [f"PLAINTEXT://{self.bootstrap}"] * self.is_broker
        listeners += [f"CONTROLLER://{self.controller_address}"] * self.is_controller
        self.settings = {
            "process.roles": roles,
            "node.id": node_id,
            "controller.listener.names": "CONTROLLER",
            "listeners": ",".join(listeners),
            "log.dirs": self.log_directory,
            "millstream.http.listeners": self.http,
        }
        self.arguments: list[str] = []
        self.process, self.is_frozen, self._log_start = None, False, 0
        directory.mkdir()
        self.log_file.touch()

    def __repr__(self):
        return f"node {self.id}"

    @property
    def is_up(self):
        return self.process is not None and not self.is_frozen

    def command(self):
        return [server.binary(), "serve", "--config", self.config_file, *self.arguments]

    def write_config(self):
        lines = [f"{key}={value}\n" for key, value in self.settings.items() if value is not None]
        self.config_file.write_text("".join(lines))

    def launch(self):
        """Starts the process without waiting for it."""
        assert self.process is None, f"{self} is already running"
        self.write_config()
        self._note("start")
        self._log_start = self.log_file.stat().st_size
        with open(self.log_file, "ab") as log:
            self.process = subprocess.Popen(
                self.command(), stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=server._die_with_parent
            )
        return self

    def wait_ready(self):
        """Waits until a broker serves clients, or until a dedicated controller answers requests."""

        def is_ready():
            if self.process.poll() is not None:
                raise ServerError(f"{self} exited with {self.process.returncode}")
            return self.ready_line in self.log() if self.is_broker else self.call_controller("api_versions", 0)

        until(is_ready, f"{self} is ready", seconds=server.READY_SECONDS_MAX)
        return self

    def wait_caught_up(self) -> None:
        """Waits for the readiness probe, which includes the node's vote and its replicas."""
        until_equal(200, lambda: self.request("GET", "/health/ready")[0], f"the readiness of {self}")

    def start(self):
        return self.launch().wait_ready()

    def wait_exit(self, seconds=WAIT_SECONDS):
        """Waits until the process ends and returns its exit code."""
        code = until(self.process.poll, f"{self} exits", lambda code: code is not None, seconds)
        self.process = None
        return code

    def stop(self):
        """Stops the node cleanly. It must exit with success."""
        self._signal(signal.SIGTERM)
        if (code := self.wait_exit(server.STOP_SECONDS_MAX)) != self.stop_code:
            raise ServerError(f"{self} exited with {code} after SIGTERM")

    def kill(self):
        self._signal(signal.SIGKILL)
        self.process.wait()
        self.process, self.is_frozen = None, False

    def freeze(self):
        """Suspends all threads. The kernel still accepts connections and buffers data for the process."""
        self._signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        self.is_frozen = True

    def thaw(self):
        self._signal(signal.SIGCONT)
        self.is_frozen = False

    def wipe(self):
        """Deletes the node's data, as a replaced disk would."""
        assert self.process is None, f"{self} is running"
        self._note("wipe")
        shutil.rmtree(self.data_directory)

    def log(self):
        """The output since the last start."""
        return self.log_file.read_bytes()[self._log_start :].decode(errors="replace")

    def log_tail(self, lines=25):
        return "\n".join(self.log_file.read_text(errors="replace").splitlines()[-lines:])

    def call(self, api, version, **fields):
        """Sends a Kafka request to the broker listener. See messages.py for the form of messages."""
        return Request(self.port, api, version, fields).response()

    def call_controller(self, api, version, **fields):
        return Request(self.controller_port, api, version, fields).response()

    def live_brokers(self):
        return {broker["NodeId"] for broker in self.call("metadata", 12)["Brokers"]}

    def _signal(self, number):
        if self.process.poll() is not None:
            raise ServerError(f"{self} exited unexpectedly with {self.process.returncode}")
        self._note(number.name)
        self.process.send_signal(number)

    def _note(self, event):
        now = time.time()
        with open(self.log_file, "a") as log:
            log.write(f"{time.strftime('%FT%T', time.gmtime(now))}.{int(now % 1 * 1e6):06}Z  TEST {event}\n")


class Worker(Node):
    """A `millstream worker` beside the cluster at `bootstrap`. `id` is only its number in the test."""

    def __init__(self, directory, number, bootstrap):
        super().__init__(directory, number, roles="")
        self.bootstrap, self.settings = bootstrap, {"millstream.http.listeners": self.http}

    def __repr__(self):
        return f"worker {self.id}"

    def command(self):
        settings = [f"--set={key}={value}" for key, value in self.settings.items() if value is not None]
        return [server.binary(), "worker", "--bootstrap", self.bootstrap, "--data-dir", self.data_directory, *settings]

    def wait_ready(self):
        def is_ready():
            if self.process.poll() is not None:
                raise ServerError(f"{self} exited with {self.process.returncode}")
            return self.request("GET", "/health/ready")[0] == 200

        until(is_ready, f"{self} is ready", seconds=server.READY_SECONDS_MAX)
        return self

    def worker_id(self):
        """The id under which it runs tasks."""
        return self.api("GET", "cluster")["worker_id"]


class Cluster:
    """A set of nodes in a temporary directory. `settings` apply to the nodes that are added afterwards."""

    def __init__(self, settings=None):
        self.id = new_cluster_id()
        self.settings = {**SETTINGS, **(settings or {})}
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="millstream-cluster-"))
        self.nodes = []

    def __enter__(self):
        signal.signal(signal.SIGTERM, server._terminated)
        return self

    def __exit__(self, _kind, error, _traceback):
        faults = self._kill_all()
        failure = error or (ServerError("a node failed") if faults else None)
        if failure:
            tails = [f"-- end of {node.log_file}:\n{node.log_tail()}" for node in self.nodes]
            failure.add_note("\n".join(faults + tails))
        if not (failure and os.environ.get("KEEP_FAILED")):
            shutil.rmtree(self.directory, ignore_errors=True)
        if failure is not error:
            raise failure

    def __getitem__(self, node_id):
        return {node.id: node for node in reversed(self.nodes)}[node_id]

    @property
    def brokers(self):
        """The brokers that are running and not frozen."""
        return [node for node in self.nodes if node.is_broker and node.is_up]

    @property
    def controllers(self):
        """The controllers that are running and not frozen."""
        return [node for node in self.nodes if node.is_controller and node.is_up]

    @property
    def workers(self):
        """The workers that are running and not frozen."""
        return [node for node in self.nodes if isinstance(node, Worker) and node.is_up]

    @property
    def bootstrap(self):
        return ",".join(node.bootstrap for node in self.brokers)

    def request_counts(self) -> collections.Counter[str]:
        """The Kafka requests that the running brokers have answered, by API. A node's calls to itself do not count."""
        counts: collections.Counter[str] = collections.Counter()
        for node in self.brokers:
            for api, count in REQUEST_COUNT.findall(node.text("GET", "/metrics")):
                counts[api] += int(float(count))
        return counts

    def add(self, node_id, roles, settings=None, kind=Node):
        """Defines a node that joins through the controllers defined so far. The first controller founds a cluster."""
        twins = sum(node.id == node_id for node in self.nodes)
        node = kind(self.directory / f"{node_id}{'-twin' * twins}", node_id, roles)
        controllers = [other for other in self.nodes if other.is_controller] or [node]
        node.settings |= {
            "millstream.cluster.id": self.id,
            "controller.quorum.bootstrap.servers": ",".join(other.controller_address for other in controllers),
            **self.settings,
            **(settings or {}),
        }
        self.nodes.append(node)
        return node

    def add_worker(self, bootstrap):
        """Defines a worker beside any cluster, such as a `server.Kafka`."""
        number = 1 + sum(isinstance(node, Worker) for node in self.nodes)
        self.nodes.append(Worker(self.directory / f"worker-{number}", number, bootstrap))
        return self.nodes[-1]

    def define(self, combined=0, controllers=0, brokers=0, racks=(), settings=None):
        """Defines the nodes of a new cluster and returns them, brokers first. All controllers are voters.

        Combined nodes and brokers get ids from 1 and take `racks` in turn. Dedicated controllers get ids from 101.
        """
        self.settings |= settings or {}
        voters = [self.add(1 + index, COMBINED) for index in range(combined)]
        voters += [self.add(FIRST_CONTROLLER_ID + index, CONTROLLER) for index in range(controllers)]
        for node in voters:
            node.settings["controller.quorum.bootstrap.servers"] = None
            node.settings["controller.quorum.voters"] = ",".join(f"{it.id}@{it.controller_address}" for it in voters)
        for index in range(brokers):
            self.add(1 + combined + index, BROKER)
        for node in self.nodes:
            if racks and node.is_broker:
                node.settings["broker.rack"] = racks[(node.id - 1) % len(racks)]
        return sorted(self.nodes, key=lambda node: node.id)

    def form(self, **shape):
        """Like `define`, and starts the nodes."""
        nodes = self.define(**shape)
        self.start()
        return nodes

    def start(self, *nodes):
        """Starts the given nodes together, or all that are down. Waits until all running brokers know each other."""
        nodes = nodes or [node for node in self.nodes if node.process is None]
        for node in nodes:
            node.launch()
        for node in nodes:
            node.wait_ready()
        ids = {node.id for node in self.brokers}
        for node in self.brokers:
            until(node.live_brokers, f"{node} knows the brokers {ids}", ids.issubset)

    def _kill_all(self):
        """Returns a line for each panic and each unexpected exit."""
        running = [node for node in self.nodes if node.process]
        exited = [node for node in running if node.process.poll() is not None]
        faults = [f"{node} exited unexpectedly with {node.process.returncode}" for node in exited]
        for node in running:
            node.process.kill()
        for node in running:
            node.process.wait()
            node.process = None
        for node in self.nodes:
            if panic := PANIC.search(node.log_file.read_text(errors="replace")):
                faults.append(f"{node}: {panic.group()}")
        return faults
