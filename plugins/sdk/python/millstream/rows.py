"""Row access to a columnar batch. A row reads a column only when it is asked for it."""

import json
from typing import Any, Protocol

# The span length that represents null, and the row index that represents no row.
NULL = 0xFFFFFFFF


class Batch(Protocol):
    """The WIT record `batch`."""

    input: int
    partition: int
    base_offset: int
    offset_deltas: list[int]
    timestamps: list[int]
    spans: list[int]
    header_index: list[int]
    header_spans: list[int]
    arena: bytes


class Row:
    __slots__ = ("_batch", "index")

    def __init__(self, batch: Batch, index: int) -> None:
        self._batch = batch
        self.index = index

    @property
    def key(self) -> bytes | None:
        return _part(self._batch.arena, self._batch.spans, 4 * self.index)

    @property
    def value(self) -> bytes | None:
        return _part(self._batch.arena, self._batch.spans, 4 * self.index + 2)

    def text(self) -> str:
        """The value as text. Raises ValueError if it is null or not UTF-8."""
        value = self.value
        if value is None:
            raise ValueError("the value is null")
        try:
            return value.decode()
        except UnicodeDecodeError:
            raise ValueError("the value is not UTF-8") from None

    def json(self) -> Any:
        """The parsed value. Raises ValueError if it is null or not JSON."""
        try:
            return _DECODER.decode(self.text())
        except json.JSONDecodeError as error:
            raise ValueError(f"the value is not JSON: {error}") from None

    @property
    def timestamp(self) -> int:
        """Milliseconds since 1970."""
        return self._batch.timestamps[self.index]

    @property
    def offset(self) -> int:
        return self._batch.base_offset + self._batch.offset_deltas[self.index]

    @property
    def partition(self) -> int:
        return self._batch.partition

    @property
    def input(self) -> int:
        """The index of the row's topic among the processor's inputs."""
        return self._batch.input

    @property
    def headers(self) -> list[tuple[str, bytes | None]]:
        """Names and values, in order."""
        arena, spans, sums = self._batch.arena, self._batch.header_spans, self._batch.header_index
        places = range(4 * sums[self.index], 4 * sums[self.index + 1], 4) if sums else ()
        return [((_part(arena, spans, at) or b"").decode(), _part(arena, spans, at + 2)) for at in places]


def to_bytes(data: bytes | str) -> bytes:
    """Encodes text as UTF-8. Bytes are returned unchanged."""
    if isinstance(data, str):
        return data.encode()
    if not isinstance(data, bytes):
        raise TypeError(f"expected bytes or str, got {type(data).__name__}; use json.dumps")
    return data


def append(arena: bytearray, data: bytes | str | None) -> tuple[int, int]:
    """Appends to an arena and returns the span."""
    if data is None:
        return 0, NULL
    position = len(arena)
    arena += to_bytes(data)
    return position, len(arena) - position


def _part(arena: bytes, spans: list[int], at: int) -> bytes | None:
    position, length = spans[at], spans[at + 1]
    return None if length == NULL else arena[position : position + length]


def _refuse(constant: str) -> None:
    raise ValueError(f"the value is not JSON: it contains {constant}")


# By default, Python accepts NaN and Infinity. One such row would spoil every later sum of its window.
_DECODER = json.JSONDecoder(parse_constant=_refuse)
