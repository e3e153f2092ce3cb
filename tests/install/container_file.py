"""Executes a container file in a chroot instead of a container engine. An unsupported instruction fails the test."""

import json
import shlex

from tests.install.isolation import run


class Image:
    def __init__(self, file, root):
        self.root = root
        self.environment = {}
        self.settings = {"USER": "0:0", "WORKDIR": "/"}
        for line in file.read_text().replace("\\\n", " ").splitlines():
            if line and not line.startswith("#"):
                self.apply(*line.split(" ", 1), context=file.parent)

    def apply(self, instruction, argument, context):
        match instruction:
            case "ARG" | "FROM" | "LABEL":
                pass  # The root stands in for the base image.
            case "ADD":
                archive, directory = argument.split()
                run("tar", "--extract", "--file", context / archive, "--directory", self.root / directory)
            case "RUN":
                run(*self.command("sh", "-c", argument))
            case "ENV":
                self.environment.update(pair.split("=", 1) for pair in shlex.split(argument))
            case "USER" | "WORKDIR" | "EXPOSE" | "HEALTHCHECK":
                self.settings[instruction] = argument
            case "ENTRYPOINT" | "CMD" | "VOLUME":
                self.settings[instruction] = json.loads(argument)
            case _:
                raise AssertionError(f"unsupported instruction {instruction}")

    def mount(self, volume):
        """Acts like --read-only with a named volume. A new volume gets its owner and mode from the image."""
        (path,) = self.settings["VOLUME"]
        if not volume.exists():
            run("cp", "--archive", self.root / path, volume)
        run("mount", "--rbind", self.root.path, self.root.path)
        run("mount", "-o", "remount,bind,ro", self.root.path)
        run("mount", "--bind", volume, self.root / path)

    def command(self, *words, **environment):
        user, directory = self.settings["USER"], self.settings["WORKDIR"]
        return self.root.command(*words, user=user, directory=directory, environment=self.environment | environment)

    def entry_point(self, **environment):
        return self.command(*self.settings["ENTRYPOINT"], *self.settings["CMD"], **environment)

    def health_check(self, **environment):
        return self.command("sh", "-c", self.settings["HEALTHCHECK"].split("CMD ", 1)[1], **environment)
