"""Group uploaded object keys by file type."""
from itertools import groupby
from operator import attrgetter
from pathlib import PurePosixPath

INPUTS = [["raw/a.csv", "raw/b.json", "old/c.csv"], []]


def handle(value):
    suffix = attrgetter("suffix")
    paths = sorted(map(PurePosixPath, value), key=suffix)
    return {ext: [path.stem for path in group] for ext, group in groupby(paths, suffix)}
