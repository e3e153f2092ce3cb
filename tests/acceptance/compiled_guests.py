"""The checks that ordinary-go.py and ordinary-rust.py share. Their guest is a transform that runs the command in each value."""

import contextlib
import json
import time

from tests.acceptance.poison import records
from tests.acceptance.processing import wait_for_http, wait_processed, wait_until
from tests.feed import deployments
from tests.harness import server as harness
from tests.harness.plugin_projects import succeed

SECRET = "a-secret-value"
HOUR_MS = 3_600_000


class Guest:
    def __init__(self, node, component, report):
        self.api = wait_for_http(node)
        self.port = node.port
        self.module = deployments.upload(self.api, component)
        self.report = report
        self.count = 0
        self.processor = None

    def run(self, *commands):
        """Runs the commands in a new processor, and so in a new instance."""
        self.count += 1
        name = self.processor = f"guest-{self.count}"
        deployments.create_topic(self.api, f"{name}-in", {}, partitions=1)
        rows = [{"key": "k", "value": command} for command in commands]
        self.api.call("POST", f"/api/v1/topics/{name}-in/records?value_format=text", {"records": rows})

        spec = {"module": self.module, "input": f"{name}-in", "from": "earliest", "output": f"{name}-out"}
        deployments.deploy(self.api, name, {**spec, "config": {"token": SECRET}})
        wait_processed(self.api, name, f"{name}-in")

    def answer(self, command):
        """Returns the command's result, or "rejected: " and the reason in its dead letter."""
        self.run(command)

        def found():
            results = [value.decode() for _, value, _ in self.records("out")]
            return results + [f"rejected: {headers['dead-letter.reason']}" for _, _, headers in self.records("dead-letter")]

        wait_until(found, f"an answer to {command}")
        return found()[0]

    def records(self, suffix):
        topic = f"{self.processor}-{suffix}"
        return records(self.api, topic) if self.api.get_or_none(f"/api/v1/topics/{topic}") else []

    def log(self):
        entries = self.api.get(f"/api/v1/processors/{self.processor}/logs")["entries"]
        return "".join(f"{entry['level']} {entry['message']}\n" for entry in entries)

    def check(self, name, holds, found):
        self.report.case(name, [] if holds else [repr(found)], 1)

    def expect(self, command, *parts):
        answer = self.answer(command)
        self.check(command, all(part in answer for part in parts), answer)

    def expect_log(self, command, *parts):
        self.run(command)
        log = self.log()
        self.check(command, all(part in log for part in parts), log)


@contextlib.contextmanager
def deployed(directory, component, report):
    node = harness.Millstream(directory).start()
    try:
        yield Guest(node, component, report)
    finally:
        node.kill()


def check_ordinary_code(guest, existing_file):
    now = guest.answer("now")
    guest.check("now", now.isdigit() and abs(int(now) - time.time() * 1000) < HOUR_MS, now)

    numbers = guest.answer("random").split() + guest.answer("random").split()
    guest.check("random numbers differ between instances", len(set(numbers)) == len(numbers) >= 4, numbers)

    guest.expect_log("print", "info to standard output\n", "warn to standard error\n")
    guest.expect("sleep", "rejected: ", "can set a timer")
    guest.expect(f"read {existing_file}", "no such file")
    guest.expect(f"connect 127.0.0.1:{guest.port}", "not connected")
    guest.expect("environment", "found 0 variables")

    guest.expect("secret", SECRET)
    shown = guest.api.get(f"/api/v1/processors/{guest.processor}")
    guest.check("the API hides a secret", SECRET not in json.dumps(shown), shown)


def check_steps(report, name, component, deployment, steps):
    """Runs `wasm test`."""
    file = component.with_suffix(".test.yaml")
    file.write_text(json.dumps({"deployment": deployment, "tests": [{"name": name, "steps": steps}]}))

    problems = []
    try:
        succeed("test", component, file)
    except harness.ServerError as error:
        problems = [str(error)]
    report.case(name, problems, len(steps))


def check_simulated_clock(report, component):
    """The wall clock of `wasm test` moves only when a step waits, so the guest's two clocks must agree exactly."""
    step = {"send": [{"key": "k", "value": "clock-difference"}], "expect": [{"value": "0 ms"}]}
    check_steps(report, "the clock is the host's", component, {"config": {"token": SECRET}}, [step, {"wait": "5m", **step}])
