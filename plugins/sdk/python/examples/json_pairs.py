import json

from millstream import Joiner, Output, Row


class JsonPairs(Joiner):
    """Joins two JSON values into the array [left,right]."""

    name = "json-pairs"

    def join(self, left: Row | None, right: Row | None, output: Output) -> None:
        key = next((row.key for row in (left, right) if row and row.key is not None), None)
        pair = [row.json() if row and row.value is not None else None for row in (left, right)]
        output.emit(key, json.dumps(pair, separators=(",", ":")))
