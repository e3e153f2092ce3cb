"""Reads the commands of a manual page and runs them in one shell, as a reader would. Standard library only.

    with Shell(directory, node) as shell, Page("docs/processing/single-processors.md", shell) as page:
        assert "stock" in page.run("--table")     # the first remaining command that contains this text

Leaving a page's block fails if one of its commands was neither run nor skipped, so a new command needs a test.
"""

import contextlib
import json
import os
import pathlib
import re
import select
import signal
import subprocess
import textwrap

from tests.harness import server

COMMAND_SECONDS_MAX = 200
BLOCK = re.compile(r"^```(\w*)\n((?s:.*?))^```$|(?<=\n\n)((?: {4}.*\n)+)", re.M)
# An indented block has no language. It holds commands if a line starts with one of these programs.
PROGRAM = re.compile(r"^ *(\$ |(millstream|curl|sudo|docker|cargo|make|[\w-]+\.sh) )", re.M)
# Without fail-with-body, curl exits with 0 on an HTTP error.
CURL_OPTIONS = 'silent\nshow-error\nfail-with-body\nnoproxy = "*"\n'


def blocks(name):
    """Returns the language and the text of each code block. The language of indented commands is `sh`."""
    found = []
    for language, fenced, indented in BLOCK.findall((server.ROOT / name).read_text()):
        text = fenced or textwrap.dedent(indented)
        found.append((language or ("sh" if PROGRAM.search(text) else ""), text))
    return found


def commands(name):
    return [command for language, text in blocks(name) if language == "sh" for command in commands_in(text)]


def commands_in(block):
    """After a `$` prompt, the rest of a block is output."""
    found, command = [], ""
    for line in re.findall(r"^\$ (.*)", block, re.M) or block.splitlines():
        command += f"{line}\n"
        # Bash reports an open quote, loop, pipe or here-document.
        syntax = subprocess.run(["bash", "-n"], input=command, capture_output=True, text=True)
        if not line.endswith("\\") and not syntax.stderr:
            found.append(command.strip())
            command = ""
    assert not command, f"incomplete command: {command}"
    return list(filter(None, found))


class Page:
    def __init__(self, name, shell=None):
        self.name, self.shell, self.remaining = name, shell, commands(name)

    def __enter__(self):
        return self

    def __exit__(self, error, *_):
        assert error or not self.remaining, f"{self.name}: no test runs {self.remaining}"

    def take(self, text):
        """Returns the first remaining command that contains the text, for the caller to run."""
        command = next((it for it in self.remaining if text in it), None)
        assert command, f"{self.name}: no remaining command contains {text!r}"
        self.remaining.remove(command)
        return command

    def skip(self, *texts):
        for text in texts:
            self.take(text)

    def run(self, text, code=0):
        return self.shell.run(self.take(text), code)

    def run_all(self):
        """Runs every command. Each other block has the lines, in any order, that the command before it prints."""
        printed = ""
        for language, text in blocks(self.name):
            if language == "sh":
                *_, printed = map(self.run, commands_in(text))
            else:
                lines = printed.removeprefix("\N{BYTE ORDER MARK}").splitlines()
                assert sorted(lines) == sorted(text.splitlines()), f"{self.name} shows\n{text}instead of\n{printed}"

    def json(self, text):
        return json.loads(self.run(text))

    def block(self, text):
        """Returns the first block that contains the text and holds no commands."""
        found = [it for language, it in blocks(self.name) if language != "sh" and text in it]
        assert found, f"{self.name}: no block contains {text!r}"
        return found[0]

    def output(self):
        """Returns the first output that the page shows."""
        return next(text for language, text in blocks(self.name) if language == "text")

    def inline(self, text):
        """Returns the first code span that starts with the text."""
        found = re.search(f"`({re.escape(text)}[^`]*)`", (server.ROOT / self.name).read_text())
        assert found, f"{self.name}: no code span starts with {text!r}"
        return found[1]


class Shell:
    """Keeps variables and background jobs between commands. Leaving its block kills the jobs.

    With a node, commands go to that node instead of the default ports. Without one, use a network namespace.
    """

    def __init__(self, directory, node=None):
        self.directory, self.node = pathlib.Path(directory), node
        self._files = self.directory / ".shell"
        self._files.mkdir()
        (self._files / "millstream").symlink_to(server.binary().resolve())
        (self._files / ".curlrc").write_text(CURL_OPTIONS)
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("MILLSTREAM")}
        self.environment |= {"PATH": f"{self._files}{os.pathsep}{os.environ['PATH']}", "CURL_HOME": str(self._files)}
        self.environment["MILLSTREAM"] = str(server.binary().resolve())
        if node:
            self.environment |= {"MILLSTREAM_URL": node.http, "MILLSTREAM_BOOTSTRAP": node.bootstrap}

    def __enter__(self):
        self._stack = contextlib.ExitStack()
        self._bash = self._stack.enter_context(self.terminal("exec bash -o pipefail"))
        return self

    def __exit__(self, *_):
        self._stack.close()

    @contextlib.contextmanager
    def terminal(self, command):
        """Yields the process of a command that keeps running. It leads a process group, as in a second terminal."""
        if self.node:
            command = self._redirected(command)
        # A test that was started in the background ignores SIGINT, and a script that inherits this cannot handle Ctrl-C.
        words = ["env", "--default-signal=INT", "bash", "-c", command]
        with subprocess.Popen(
            words, cwd=self.directory, env=self.environment, start_new_session=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0,
        ) as process:  # fmt: skip
            try:
                yield process
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)

    def attempt(self, command):
        """Returns the exit code, the standard output and the standard error."""
        if self.node:
            command = self._redirected(command)
        output, errors = self._files / "output", self._files / "errors"
        self._bash.stdin.write(f"{{ {command}\n}} </dev/null >'{output}' 2>'{errors}'; echo $?\n".encode())
        return int(read_line(self._bash, command)), output.read_text(), errors.read_text()

    def run(self, command, code=0):
        """Returns the standard output of a command that must exit with the code."""
        found, output, errors = self.attempt(command)
        assert found == code, f"{command}\nexited with {found}:\n{output}{errors}"
        return output

    def until(self, command, accept=lambda _: True):
        """Repeats a command until it succeeds with an accepted output, and returns that output."""
        last = None

        def holds():
            nonlocal last
            last = self.attempt(command)
            return last[0] == 0 and accept(last[1])

        try:
            server.wait_for(holds, command, COMMAND_SECONDS_MAX)
        except server.ServerError as error:
            error.add_note(f"The last attempt: {last}")
            raise
        return last[1]

    def _redirected(self, command):
        command = command.replace("127.0.0.1:8080", self.node.http.removeprefix("http://"))
        assert not re.search(r":(8080|9092)\b", command), f"{command} uses a default port"
        return command


def read_line(process, what):
    assert select.select([process.stdout], [], [], COMMAND_SECONDS_MAX)[0], f"timed out: {what}"
    line = process.stdout.readline().decode()
    assert line, f"the output has ended: {what}"
    return line
