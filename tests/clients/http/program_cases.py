"""Sample programs in other languages."""

import json
import os
import subprocess
import sys
import tempfile

from api import base, case, topic

HERE = os.path.dirname(os.path.abspath(__file__))


def program(command, key):
    def run_it():
        name = topic()
        with tempfile.TemporaryDirectory() as scratch:
            done = subprocess.run(command + [base(), name], capture_output=True, text=True, timeout=300, cwd=scratch)
        assert done.returncode == 0, done.stderr
        written, found = done.stdout.strip().split("\n")
        assert json.loads(written)["offsets"][0]["offset"] == 0, written
        stored = json.loads(found)["records"]
        assert [row["key"] for row in stored] == [key] and '"n":9223372036854775807' in found.replace(" ", ""), found

    run_it.__name__ = f"a_program_of_{key}_writes_and_reads"
    return case(run_it)


def path_of(name):
    return os.path.join(HERE, "programs", name)


program(["sh", path_of("records.sh")], "curl")
program([sys.executable, path_of("records.py")], "python")
program(["node", path_of("records.mjs")], "node")
program(["go", "run", path_of("records.go")], "go")
program(["java", path_of("Records.java")], "java")
