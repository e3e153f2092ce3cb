"""Helpers for the plugin acceptance tests: build plugins, wait for a node and its processors, report results."""

import pathlib
import subprocess

from tests.harness import server as harness
from tests.harness.api_client import ApiClient, Unreachable

TESTS = pathlib.Path(__file__).resolve().parent.parent
ROOT = TESTS.parent
PLUGINS = ROOT / "target" / "plugins"
WAIT_SECONDS_MAX = 300


def plugin(name):
    """Returns the path of a component from plugins/, and builds it if it is missing or out of date."""
    path = PLUGINS / f"{name}.wasm"
    subprocess.run(["cargo", "xtask", "plugins"], cwd=ROOT, check=True, stdout=subprocess.DEVNULL)
    return path


def wait_until(holds, what, seconds=WAIT_SECONDS_MAX):
    """Polls until the condition holds. An unreachable node counts as false."""

    def asked():
        try:
            return holds()
        except Unreachable:
            return False

    harness.wait_for(asked, what, seconds)


def status(api, processor):
    return api.get(f"/api/v1/processors/{processor}/status")


def wait_for_http(server):
    api = ApiClient(server.http)
    wait_until(lambda: api.get("/health/ready") is not None, "the node is ready")
    return api


def wait_processed(api, processor, topic):
    """Waits until every task is running and has reached the end of its input partition."""

    def is_done():
        found = status(api, processor)
        if found["state"] == "failed":
            raise AssertionError(f"{processor} has stopped: {found}")
        active = [task for task in found["tasks"] if task["state"] in ("running", "rejecting")]
        positions = {task["partition"]: task["position"] for task in active}
        return positions == dict(enumerate(api.ends(topic)))

    wait_until(is_done, f"{processor} has processed {topic}")
    return status(api, processor)


class Report:
    """Counts cases, and prints what went wrong."""

    SHOWN_MAX = 10

    def __init__(self):
        self.passed = self.failed = 0

    def case(self, name, differences, compared):
        if differences:
            self.failed += 1
            print(f"FAILED {name}: {len(differences)} differences in {compared} compared", flush=True)
            for line in differences[: self.SHOWN_MAX]:
                print(f"    {line}")
        else:
            self.passed += 1
            print(f"ok {name}: {compared} compared", flush=True)

    def close(self):
        print(f"{self.passed} passed, {self.failed} failed")
        return 0 if self.passed and not self.failed else 1
