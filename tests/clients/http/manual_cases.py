"""The first processor or validator of each manual page, with nothing but the binary."""

import os
import pathlib
import re
import subprocess
import tempfile

import server
from api import case, own_node, wait_ready

ROOT = pathlib.Path(__file__).resolve().parents[3]
# A block of commands with a `wasm` command, and the output that the page shows for it.
EXAMPLE = re.compile(r"^```sh\n([^`]*millstream wasm [^`]*)```\n.*?^```text\n([^`]*)```", re.M | re.S)


@case
def the_first_examples_of_the_manual_need_no_files():
    with own_node() as node, tempfile.TemporaryDirectory() as directory:
        wait_ready()
        pathlib.Path(directory, "millstream").symlink_to(server.binary().resolve())
        environment = os.environ | {"MILLSTREAM_URL": node.http, "MILLSTREAM_BOOTSTRAP": node.bootstrap}
        environment["PATH"] = f"{directory}{os.pathsep}{environment['PATH']}"
        for page in ("README.md", "docs/processors.md", "docs/windows.md", "docs/validators.md"):
            script, shown = EXAMPLE.findall((ROOT / page).read_text())[0]
            ended = subprocess.run(
                ["timeout", "300", "bash", "-e", "-o", "pipefail", "-c", script],
                cwd=directory, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True,
            )  # fmt: skip
            # `wasm deploy` prints a table before the records.
            assert ended.returncode == 0 and ended.stdout.endswith(shown), f"{page}: {ended.stdout}{ended.stderr}"


@case
def a_command_refuses_a_url_in_the_environment_that_belongs_to_another_cluster():
    with own_node() as first, own_node() as second:
        # The option counts although it has its usual value.
        environment = os.environ | {"MILLSTREAM_URL": second.http, "MILLSTREAM_BOOTSTRAP": first.bootstrap}
        for node, code in ((second, 0), (first, 1)):
            command = [server.binary(), "wasm", "list", "--bootstrap", node.bootstrap]
            ended = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=300)
            assert (ended.returncode, "another cluster" in ended.stderr) == (code, bool(code)), ended.stderr
