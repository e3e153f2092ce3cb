"""Records the commands, flags and flag values of a release, and checks that they still parse.

Every probe ends with --help. The parser rejects an unknown flag or a bad value before it reaches --help, so hidden
flags are found and no command runs.
"""

import os
import re
import subprocess

from tests.harness import server as harness
from tests.released.node import TIMEOUT_SECONDS

OPTION = re.compile(r"^ {2,6}(?:(-\w), )?(--[\w-]+)(?: <(\S+)>)?(.*(?:\n {8,}.*)*)", re.MULTILINE)
# A flag without a default or a list of values is recorded with the first of these that it accepts.
SAMPLES = ("1", "10s", "a=b", "earliest", "tumbling:10s", "0" * 64, "record", "http://127.0.0.1:1", "127.0.0.1", "Read")


def run(*arguments, environment=None):
    return subprocess.run(
        [harness.binary(), *arguments],
        env={**os.environ, **(environment or {})},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_SECONDS,
    )


def _parses(*arguments):
    return run(*arguments, "--help").returncode == 0


def record(aliases, command=()):
    """Maps each command to its probes. Help does not list `aliases`, so each is tried everywhere."""
    text = run(*command, "-h").stdout.partition("\nExamples:")[0]
    probes = [f"--{alias}" for alias in aliases if _parses(*command, f"--{alias}")]
    for short, long, value_name, description in OPTION.findall(text):
        values = [f"={value}" for value in _values(command, long, description)] if value_name else [""]
        flags = short, long, *re.findall(r"\[alias: (--[\w-]+)\]", description)
        probes += [flag + value for flag in flags if flag for value in values]
    commands = {" ".join(command): probes}
    if listed := re.search(r"^Commands:\n((?:.+\n)+)", text, re.MULTILINE):
        names = re.findall(r"^  (\S+)", listed[1], re.MULTILINE)
        for name in names + [alias for alias in aliases if _parses(*command, alias)]:
            if name != "help":
                commands |= record(aliases, (*command, name))
    return commands


def _values(command, flag, description):
    description = " ".join(description.split())
    if listed := re.search(r"\[possible values: (.*?)\]", description):
        return listed[1].split(", ")
    for value in (*re.findall(r"\[default: (.*?)\]", description), *SAMPLES):
        if _parses(*command, f"{flag}={value}"):
            return [value]
    raise ValueError(f"add a value for {' '.join(command)} {flag} to SAMPLES")


def check(commands):
    for command, probes in commands.items():
        if _parses(*command.split(), "--no-such-flag"):
            yield f"millstream {command} accepts an unknown flag, so its flags cannot be checked"
        for probe in probes:
            if not _parses(*command.split(), probe):
                yield f"millstream {command} {probe} is rejected"


def check_variables(node):
    for variable, value, command, expected in (
        ("MILLSTREAM_BOOTSTRAP", node.bootstrap, ("topic", "list"), "statistics-results"),
        ("MILLSTREAM_URL", node.http, ("wasm", "list"), "statistics"),
    ):
        # Without the variable the command would contact the default port, which is not this test's node.
        if variable not in run(*command, "--help").stdout:
            yield f"{variable} is missing"
        elif expected not in run(*command, environment={variable: value}).stdout:
            yield f"{variable} has no effect"
