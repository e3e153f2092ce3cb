"""Prepares the memory that every instance starts from. This runs in the guest, during the build."""

import gc
import json
import os
import random
import sys
from dataclasses import asdict, dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

from . import libraries, plugins, printing, sandbox
from .program import PROJECT_FOLDER, Program

RECIPE_FILE = "/1/recipe.json"
# The answer to the build.
GAPS_FILE = "/1/gaps.json"


@dataclass(frozen=True)
class Recipe:
    """What the build asks for."""

    libraries: list[str]
    # Only a program that has to run during the build.
    program: str | None


class Snapshot:
    def __init__(self) -> None:
        recipe = Recipe(**json.loads(Path(RECIPE_FILE).read_text()))
        self.plugin: type[plugins.Plugin] | None = None

        sandbox.install()
        printing.install()
        with _Generators() as self.generators:
            sys.path.remove(PROJECT_FOLDER)
            Path(GAPS_FILE).write_text(json.dumps(asdict(libraries.include(recipe.libraries))))

            os.chdir(PROJECT_FOLDER)
            if recipe.program is not None:
                self._run(Program.from_text(recipe.program))

        # The first use builds tables, which a topic plugin's call has no time for.
        datetime.strptime("2000-01-01", "%Y-%m-%d")
        sys.path.clear()
        sys.path_importer_cache.clear()

        # A collection that visited all these objects would also take longer than such a call may.
        gc.collect()
        gc.freeze()

    def _run(self, program: Program) -> None:
        sys.path.insert(0, PROJECT_FOLDER)
        self.plugin = program.start()
        program.warm_up()


class _Generators:
    """Keeps instances from sharing the random numbers of generators that were made without a seed during the build."""

    def __init__(self) -> None:
        self._default: random.Random = vars(random)["_inst"]
        self._unseeded = {id(self._default): self._default}
        self._seed = random.Random.seed

    def __enter__(self) -> "_Generators":
        def seed(generator: random.Random, a: Any = None, version: int = 2) -> None:
            self._seed(generator, a, version)
            if a is None:
                self._unseeded[id(generator)] = generator
            else:
                self._unseeded.pop(id(generator), None)

        self._replace_seed(seed)
        return self

    def __exit__(self, *_exception: object) -> None:
        self._replace_seed(self._seed)
        self._default_state = self._default.getstate()

    def reseed(self) -> None:
        # componentize-py has just reseeded this one, even if the program chose its seed.
        self._default.setstate(self._default_state)
        for generator in self._unseeded.values():
            generator.seed()

    def _replace_seed(self, seed: Any) -> None:
        sandbox.replace(random.Random, "seed", seed)
        sandbox.replace(random, "seed", self._default.seed)
