"""The files that a module carries in its memory, and importing from them. They stand in for a file system."""

import importlib.util
import io
import zlib
from collections.abc import Sequence
from functools import cached_property
from importlib.machinery import ModuleSpec, SourceFileLoader
from types import CodeType

# The project's source, by absolute path.
sources: dict[str, str] = {}
# The files of libraries and the project's data, by absolute path.
compressed: dict[str, bytes] = {}
# The files of libraries that did not fit.
omitted: set[str] = set()


def exists(path: str) -> bool:
    return path in sources or path in compressed or path in omitted


def is_folder(path: str) -> bool:
    prefix = f"{path}/"
    return any(file.startswith(prefix) for paths in (sources, compressed) for file in paths)


def read(path: str) -> bytes:
    if path in sources:
        return sources[path].encode()
    if path in compressed:
        return zlib.decompress(compressed[path])

    # The real file is there during the build. After an OSError, a library might go on without its data.
    try:
        with io.FileIO(path) as file:
            return file.readall()
    except OSError:
        raise RuntimeError(f"the module lacks {path}, because the files of that library are too large") from None


class Finder:
    def __init__(self, project_folder: str) -> None:
        self._project_folder = project_folder

    def find_spec(self, name: str, path: Sequence[str] | None, _target: object = None, /) -> ModuleSpec | None:
        for folder in path or [self._project_folder]:
            stem = f"{folder}/{name.rpartition('.')[2]}"
            for file in (f"{stem}/__init__.py", f"{stem}.py"):
                if exists(file):
                    return importlib.util.spec_from_file_location(name, file, loader=_Loader(name, file))

            if any(file.startswith(f"{stem}/") for file in sources):
                namespace = ModuleSpec(name, None)
                namespace.submodule_search_locations = [stem]
                return namespace
        return None


class _Loader(SourceFileLoader):
    def get_source(self, _name: str) -> str:
        return sources[self.path] if self.path in sources else importlib.util.decode_source(read(self.path))

    def get_code(self, _name: str) -> CodeType:
        return self._code

    @cached_property
    def _code(self) -> CodeType:
        """It is kept, because the lambdas of stored accumulators are looked up in it."""
        return compile(self.get_source(self.name), self.path, "exec", dont_inherit=True)
