"""The verbs of `millstream cluster` and their HTTP routes behind one interface. Both return the same documents."""

import json
import subprocess

from tests.cluster.steps.errors import Refused
from tests.cluster.steps.scenario import contains, equal
from tests.harness import server as harness
from tests.harness.cluster import WAIT_SECONDS, until_equal


def _flags(options):
    for name, value in options.items():
        yield f"--{name.replace('_', '-')}"
        if value is not True:
            yield ",".join(map(str, value)) if isinstance(value, list) else value


def expect_refusal(reason, verb, *arguments, **options):
    try:
        verb(*arguments, **options)
    except Refused as error:
        contains(str(error), reason)
    else:
        raise AssertionError(f"{verb.__name__}{arguments} succeeded; expected: {reason}")


class CommandLine:
    def __init__(self, node):
        self.node = node

    def _execute(self, *words):
        command = [harness.binary(), "--bootstrap", self.node.bootstrap, "cluster", *map(str, words)]
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=WAIT_SECONDS)

    def run(self, *words):
        result = self._execute(*words)
        if result.returncode == 1:
            raise Refused(None, result.stdout + result.stderr)
        equal(0, result.returncode, f"the exit code of {words}: {result.stderr}")
        return result.stdout

    def _json(self, *words, **options):
        return json.loads(self.run(*words, *_flags(options), "-o", "json"))

    def describe(self):
        return self._json("describe")

    def health(self):
        result = self._execute("health", "-o", "json")
        health = json.loads(result.stdout)
        equal(0 if health["healthy"] else 1, result.returncode, "the exit code of health")
        return health

    def move(self, topic, **options):
        return self._json("move", topic.name, **options)["moves"]

    def moves(self):
        return self._json("moves")["moves"]

    def cancel_moves(self, topic):
        return self._json("moves", topic.name, cancel=True)["moves"]

    def wait_for_moves(self):
        self.run("moves", "--wait")

    def balance(self, **options):
        return self._json("balance", **options)["moves"]

    def notes(self):
        return self._execute("health").stderr

    def drain(self, node, **options):
        return self._json("drain", node.id, **options)["moves"]

    def undrain(self, node):
        self.run("undrain", node.id)

    def unregister(self, node):
        self.run("unregister", node.id)

    def elect(self, topic, **options):
        return self._json("elect", topic.name, "--yes", **options)["elections"]

    def voters(self):
        return self._json("voters", "list")

    def add_voter(self, node):
        """Returns the configuration line that names all voters."""
        return self.run("voters", "add", node.id).strip()

    def remove_voter(self, node):
        self.run("voters", "remove", node.id)


class Http:
    def __init__(self, node):
        self.node = node

    def _call(self, method, path, body=None):
        status, text = self.node.request(method, f"cluster/{path}", body)
        if 400 <= status < 500:
            raise Refused(None, text)
        assert status < 300, f"{method} {path} returned {status}: {text}"
        return json.loads(text) if text else None

    def _start_moves(self, method, path, dry_run=False, wait=False, **body):
        moves = self._call(method, f"{path}?validate_only={json.dumps(dry_run)}", body)["moves"]
        if wait:
            self.wait_for_moves()
        return moves

    def describe(self):
        return self._call("GET", "status?partitions=true")

    def health(self):
        return self._call("GET", "health")

    def move(self, topic, **options):
        return self._start_moves("POST", "moves", topic=topic.name, **options)

    def moves(self):
        return self._call("GET", "moves")["moves"]

    def cancel_moves(self, topic):
        return self._call("DELETE", f"moves?topic={topic.name}")["moves"]

    def wait_for_moves(self):
        until_equal([], self.moves, "the list of moves")
        self._call("DELETE", "throttles")

    def balance(self, **options):
        return self._start_moves("POST", "balance", **options)

    def balance_plan(self):
        return self._call("GET", "balance")

    def drain(self, node, **options):
        return self._start_moves("PUT", f"brokers/{node.id}/drain", **options)

    def undrain(self, node):
        self._call("DELETE", f"brokers/{node.id}/drain")

    def unregister(self, node):
        self._call("DELETE", f"brokers/{node.id}")

    def elect(self, topic, **options):
        return self._call("POST", "elections", {"topic": topic.name, **options})["elections"]

    def voters(self):
        return self._call("GET", "voters")

    def add_voter(self, node):
        return self._call("PUT", f"voters/{node.id}", {})["bootstrap_line"]

    def remove_voter(self, node):
        self._call("DELETE", f"voters/{node.id}")
