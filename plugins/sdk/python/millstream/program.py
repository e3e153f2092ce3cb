"""A project's own source, as the build hands it to the interpreter."""

import base64
import importlib
import json
import re
import sys
from contextlib import suppress
from dataclasses import asdict, dataclass
from datetime import datetime

from . import errors, files, imports, plugins

# Where a guest sees the project.
PROJECT_FOLDER = "/0"


@dataclass(frozen=True)
class Program:
    # The text of each file, by its path within the project.
    sources: dict[str, str]
    # The modules among them that an import statement names.
    modules: list[str]
    time_formats: list[str]
    # The files that the top-level code reads in each instance, compressed and in Base64.
    data: dict[str, str]

    @staticmethod
    def from_text(text: str) -> "Program":
        return Program(**json.loads(text))

    def to_text(self) -> str:
        return json.dumps(asdict(self), sort_keys=True)

    def start(self, folder: str = PROJECT_FOLDER) -> type[plugins.Plugin]:
        """Runs plugin.py as if the source were in the folder."""
        for path, text in self.sources.items():
            errors.own_files[f"{folder}/{path}"] = path
            files.sources[f"{folder}/{path}"] = text
        for path, encoded in self.data.items():
            files.compressed[f"{folder}/{path}"] = base64.b64decode(encoded)

        # The project's statistics.py hides the standard one, although that is already imported.
        names = {path.partition("/")[0].removesuffix(".py") for path in self.sources}
        for hidden in names & sys.modules.keys():
            for name in [name for name in sys.modules if imports.top_level(name) == hidden]:
                del sys.modules[name]

        sys.meta_path.insert(0, files.Finder(folder))
        return plugins.find(importlib.import_module("plugin"))

    def warm_up(self) -> None:
        """Does the work of a first use in advance, because a call has less time than the start of an instance."""
        for name in self.modules:
            imports.attempt(name)

        for time_format in self.time_formats:
            with suppress(ValueError, re.error):
                datetime.strptime("", time_format)
