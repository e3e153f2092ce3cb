#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Runs each of Apache Kafka's tools against Kafka and Millstream, and compares the output and the exit code.

    kafka-tools.py [--only SECTION,...] [--transcripts DIR]

kafka-tools/calls.txt has the calls and explains each line that differs. The test fails for a tool without a call, a
difference without an explanation, and an explanation without its difference.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import dataclasses
import difflib
import json
import os
import pathlib
import re
import shlex
import string
import subprocess
import sys
import tempfile
import threading

from tests.harness import server as harness
from tests.harness.cluster import until, until_equal
from tests.harness.messages import Request

HERE = pathlib.Path(__file__).resolve().parent
DATA = HERE / "kafka-tools"
PEER = harness.TESTS / "peers" / "kafka"
CLASSES = dict(re.findall(r"\[([\w-]+)\]=(?:\$T\.)?(\S+)", (PEER / "tool").read_text()))
# These call System.exit, so they cannot share a JVM.
OWN_PROCESS = ("verifiable-consumer", "verifiable-producer", "verifiable-share-consumer")
JAVA_OPTIONS = ["-XX:TieredStopAtLevel=1", f"-Dlog4j2.configurationFile={DATA / 'log4j2.xml'}"]
CALL_SECONDS_MAX = 180
MARKER_TOPIC, TOPIC_RESOURCE = "marker", 2
AUDIT_TOPIC = "__millstream_audit"
STATE_TOPICS = ("transaction.state.log", "share.coordinator.state.topic")
SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "auto.create.topics.enable": "false",
    # tests/peers/kafka/broker sets these for Kafka.
    "inter.broker.listener.name": "PLAINTEXT",
    "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
    **{f"{topic}.replication.factor": 1 for topic in ("offsets.topic", *STATE_TOPICS)},
    **{f"{topic}.min.isr": 1 for topic in STATE_TOPICS},
    # These only make the test quicker.
    **{f"{topic}.num.partitions": 2 for topic in STATE_TOPICS},
    **{f"group.{kind}.{bound}heartbeat.interval.ms": 500 for kind in ("consumer", "share") for bound in ("", "min.")},
}
# What varies in any call. As in a call's own `mask`, the groups of a match are replaced.
MASKS = [
    r"([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})",
    r"\b(\d{13})\b",
    r"(?:adminclient-|producerId: |crc: )(\d+)",
    r"(?:^| )([\w-]{22}) (?:/127.0.0.1|with epoch)",
    r"(\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d[:,.]\d{3})",
    r"(?i)(?:topic|cluster|directory)[ .]?id\"?[:=]\s*\"?([\w-]{22})",
]
# Stack frames, and the error with which Tool.java takes the place of an exit.
NOISE = re.compile(r"(stderr: )?\s+(at |\.\.\. \d+ more)|stderr: (Tool\$Ended: )?exit \d+$")


@dataclasses.dataclass
class Call:
    """One entry of calls.txt, whose head describes the fields."""

    line_number: int
    section: str
    kind: str
    command: str
    options: dict = dataclasses.field(default_factory=lambda: collections.defaultdict(list))
    explained: list = dataclasses.field(default_factory=list)

    @property
    def tool(self):
        return self.command.split()[0]

    def text(self, option):
        return "".join(f"{line}\n" for line in self.options[option])

    def is_awaited(self, output):
        return all(re.search(pattern, output) for pattern in self.options["until"])


def read_calls():
    calls, section = [], None
    for number, line in enumerate((DATA / "calls.txt").read_text().splitlines(), 1):
        if line.startswith("== "):
            section = line[3:]
        elif line[:2] in ("$ ", "! ", "& "):
            calls.append(Call(number, section, line[0], line[2:]))
        elif line[:4] in ("  - ", "  + ") and calls[-1].options["why"]:
            calls[-1].explained.append(line[2:])
        elif option := re.fullmatch(r"  (stdin|file|until|mask|sort|unordered|repeats|stop|why): (.+)", line):
            calls[-1].options[option[1]].append(option[2])
        elif line and not line.startswith("#"):
            sys.exit(f"calls.txt:{number}: neither a call, an option nor a difference after its `why`")
    return calls


class Session:
    """Makes calls against one node. `outputs` has the masked lines of each, by its line number."""

    def __init__(self, node, jmx_port):
        self.node, self.outputs, self._background = node, {}, []
        self._file = node.directory / "input"
        self._places = {
            "BROKER": node.bootstrap,
            "CONTROLLER": f"127.0.0.1:{node.port + 1}",
            "JMX": f"127.0.0.1:{jmx_port}",
            "LOGS": str(node.log_directory),
            "FILE": str(self._file),
            "DIR": str(node.directory),
        }

    def run(self, calls):
        libraries = subprocess.check_output([PEER / "fetch"], text=True).strip()
        class_path = f"{harness.TESTS / '.cache' / 'java'}:{libraries}/*"
        command = ["java", "-Xmx512M", "-XX:+UseSerialGC", *JAVA_OPTIONS, "-cp", class_path, "ToolRunner"]
        with contextlib.ExitStack() as self._processes:
            self._runner = self._start(command, stdout=subprocess.PIPE)
            for call in calls:
                try:
                    self._wait_for_metadata()
                    self._call(call)
                except (harness.ServerError, subprocess.SubprocessError, OSError) as error:
                    self.outputs[call.line_number] = [f"aborted: {error}"]
                    return

    def _start(self, command, **options):
        process = subprocess.Popen(
            command, stdin=subprocess.PIPE, text=True, preexec_fn=harness._die_with_parent, **options
        )
        self._processes.enter_context(process)
        self._processes.callback(process.kill)
        return process

    def _wait_for_metadata(self):
        """Kafka's broker applies a change after it has answered. Two later changes show that it has finished."""
        resource, key = {"ResourceType": TOPIC_RESOURCE, "ResourceName": MARKER_TOPIC}, "max.message.bytes"

        def described():
            response = request(self.node, "describe_configs", 4, Resources=[resource | {"ConfigurationKeys": [key]}])
            return [config["Value"] for config in response["Results"][0]["Configs"]]

        for value in ("1000", "2000"):
            change = resource | {"Configs": [{"Name": key, "Value": value}]}
            request(self.node, "incremental_alter_configs", 1, Resources=[change])
            until_equal([value], described, "the marker")

    def _expand(self, text):
        return string.Template(text).substitute(self._places, B=f"--bootstrap-server {self.node.bootstrap}")

    def _call(self, call):
        if call.options["file"]:
            self._file.write_text(self._expand(call.text("file")))
        arguments = shlex.split(self._expand(call.command))[1:]
        if call.kind == "&" or call.tool in OWN_PROCESS:
            self._call_script(call, arguments)
        else:
            self._record(call, **until(
                lambda: self._call_runner(call, arguments),
                f"the output matches {call.options['until']}",
                lambda result: call.is_awaited(result["output"] + result["errors"]),
            ))  # fmt: skip
        if call.options["stop"]:
            for process, finish in self._background:
                process.terminate()
                finish()
            self._background.clear()

    def _call_runner(self, call, arguments):
        message = {"name": CLASSES[call.tool], "input": call.text("stdin"), "arguments": arguments}
        print(json.dumps(message), file=self._runner.stdin, flush=True)
        watchdog = threading.Timer(CALL_SECONDS_MAX, self._runner.kill)
        watchdog.start()
        line = self._runner.stdout.readline()
        watchdog.cancel()
        if not line:
            raise harness.ServerError(f"the tool ended its JVM, or took over {CALL_SECONDS_MAX} s")
        return json.loads(line)

    def _call_script(self, call, arguments):
        output, errors = (self.node.directory / f"{call.line_number}.{name}" for name in ("out", "err"))
        with open(output, "w") as stdout, open(errors, "w") as stderr:
            environment = os.environ | {"KAFKA_OPTS": " ".join(JAVA_OPTIONS)}
            process = self._start([PEER / "tool", call.tool, *arguments], stdout=stdout, stderr=stderr, env=environment)

        def finish():
            self._record(call, process.wait(CALL_SECONDS_MAX), output.read_text(), errors.read_text())

        until(output.read_text, f"the output matches {call.options['until']}", call.is_awaited)
        if call.kind == "&":
            self._background.append((process, finish))
        else:
            finish()

    def _record(self, call, code, output, errors):
        lines = output.splitlines() + [f"stderr: {line}" for line in errors.splitlines() if line.strip()]
        lines = [self._mask(line, call) for line in lines if line.strip() and not NOISE.match(line)]
        if call.options["repeats"]:
            lines = list(dict.fromkeys(lines))
        if call.options["unordered"]:
            lines.sort()
        self.outputs[call.line_number] = [*lines, f"exit {code}"]

    def _mask(self, line, call):
        for name, place in self._places.items():
            line = line.replace(place, f"${name}")
        # The width of a column depends on the masked values in it.
        line = " ".join(line.split())
        for pattern in MASKS + call.options["mask"]:
            spans = [it.span(group + 1) for it in re.finditer(pattern, line) for group in range(it.re.groups)]
            for start, end in reversed(spans):
                line = f"{line[:start]}*{line[end:]}"
        for pattern in call.options["sort"]:
            line = re.sub(pattern, lambda it: ", ".join(sorted(re.split(", ?", it[0]))), line)
        return line


def request(node, api, version, **fields):
    return Request(node.port, api, version, fields).response()


def topics_of(node):
    return [topic["Name"] for topic in request(node, "metadata", 12, Topics=None)["Topics"]]


def run_sessions(calls, directory):
    """Returns Kafka's outputs and Millstream's."""
    kafka, ours = (harness.make(kind, directory / kind, SETTINGS) for kind in ("kafka", "millstream"))
    jmx_port = harness.claim_port()
    # Nothing listens on Millstream's port, because it has no JMX.
    sessions = [Session(kafka, jmx_port), Session(ours, harness.claim_port())]
    jmx = {"host": "127.0.0.1", "port": jmx_port, "rmi.port": jmx_port, "authenticate": "false", "ssl": "false"}
    options = [f"-Dcom.sun.management.jmxremote.{key}={value}" for key, value in jmx.items()]
    os.environ["KAFKA_OPTS"] = " ".join([*options, "-Djava.rmi.server.hostname=127.0.0.1", "-XX:TieredStopAtLevel=1"])
    with concurrent.futures.ThreadPoolExecutor() as pool, contextlib.ExitStack() as nodes:
        for node in (ours, kafka):
            nodes.callback(node.kill)
            node.start()
            marker = {"Name": MARKER_TOPIC, "NumPartitions": 1, "ReplicationFactor": 1}
            request(node, "create_topics", 7, Topics=[marker])
        until(lambda: AUDIT_TOPIC in topics_of(ours), "Millstream has created its audit log")
        list(pool.map(lambda session: session.run(calls), sessions))
        ours.stop()
    return [session.outputs for session in sessions]


def judge(call, kafka, ours):
    """Returns the lines of a complaint about the two outputs of a call."""
    for name, lines in (("Kafka", kafka), ("Millstream", ours)):
        if not lines or not lines[-1].startswith("exit "):
            return [f"{name}: {lines[-1] if lines else 'not finished'}"]
    if call.kind != "&" and (kafka[-1] == "exit 0") != (call.kind == "$"):
        return ["the call has the wrong result on Kafka:", *kafka]
    differences = []
    for tag, start, end, our_start, our_end in difflib.SequenceMatcher(None, kafka, ours, False).get_opcodes():
        if tag != "equal":
            differences += [f"- {it}" for it in kafka[start:end]] + [f"+ {it}" for it in ours[our_start:our_end]]
    found, explained = collections.Counter(differences), collections.Counter(call.explained)
    complaint = []
    if unexplained := found - explained:
        complaint += ["not explained (- Kafka, + Millstream):", *unexplained.elements()]
    if stale := explained - found:
        complaint += ["explained, but not found:", *stale.elements()]
    if call.options["why"] and not explained:
        complaint += ["the explanation names no lines"]
    return complaint


def compare(calls, kafka, ours):
    """Prints the result of each section, and returns how many failed."""
    failed = 0
    for section in dict.fromkeys(call.section for call in calls):
        own = [call for call in calls if call.section == section]
        complaints = [(call, judge(call, kafka.get(call.line_number), ours.get(call.line_number))) for call in own]
        complaints = [(call, lines) for call, lines in complaints if lines]
        explained = sum(bool(call.explained) for call in own)
        print(f"{'FAILED' if complaints else 'ok'} {section}: {len(own)} calls, {explained} with explained differences")
        for call, lines in complaints:
            print(f"calls.txt:{call.line_number}: {call.command}", *lines, sep="\n  ")
        failed += bool(complaints)
    return failed


def write_transcript(path, calls, outputs):
    path.parent.mkdir(parents=True, exist_ok=True)
    with open(path, "w") as file:
        for call in calls:
            print(f"{call.kind} {call.command}", *outputs.get(call.line_number, ()), sep="\n  ", file=file)


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--only", help="names of sections, separated by commas")
    parser.add_argument("--transcripts", type=pathlib.Path, metavar="DIR", help="write both masked outputs there")
    options, calls = parser.parse_args(), read_calls()
    sections = list(dict.fromkeys(call.section for call in calls))
    wanted = options.only.split(",") if options.only else sections
    if unknown := [name for name in wanted if name not in sections]:
        parser.error(f"unknown section {', '.join(unknown)}; choose from {', '.join(sections)}")
    tools = subprocess.run([PEER / "tool"], capture_output=True, text=True).stdout.split()
    if uncalled := set(tools) ^ {call.tool for call in calls}:
        print(f"FAILED tools that are not both in `tool` and in calls.txt: {', '.join(sorted(uncalled))}")
    else:
        print(f"ok all {len(tools)} tools have calls", flush=True)
    calls = [call for call in calls if call.section in wanted]
    subprocess.run([harness.TESTS / "setup", "java"], check=True)
    with tempfile.TemporaryDirectory(prefix="millstream-kafka-tools-") as directory:
        kafka, ours = run_sessions(calls, pathlib.Path(directory))
    if options.transcripts:
        write_transcript(options.transcripts / "kafka.txt", calls, kafka)
        write_transcript(options.transcripts / "millstream.txt", calls, ours)
    failed = compare(calls, kafka, ours) + bool(uncalled)
    print(f"{len(set(wanted)) + 1 - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
