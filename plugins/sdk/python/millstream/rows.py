"""Row access to a columnar batch. A row reads a column only when it is asked for it."""

import json
from itertools import pairwise
from typing import Any

# The span length that represents null, and the row index that represents no row.
NULL = 0xFFFFFFFF
# The values of a larger batch are decoded one by one, because their text can take eight times the memory.
DECODED_TOGETHER_BYTES_MAX = 3 << 19


class Batch:
    """Views of the columns in a packed WIT `batch`. A list of numbers would cost more to receive than most plugins' work."""

    def __init__(self, packed: Any, conversions: Any) -> None:
        self.input: int = packed.input
        self.partition: int = packed.partition
        self.base_offset: int = packed.base_offset
        self.arena: bytes = packed.arena
        timestamps, *others = (memoryview(self.arena)[start:end] for start, end in pairwise(packed.spans))
        self.timestamps = timestamps.cast("q")
        self.offset_deltas, self.spans, self.header_index, self.header_spans = (it.cast("I") for it in others)
        self.texts: list[str] = []
        self._span_bounds: list[int] = packed.spans[2:4]
        self._conversions = conversions

    def __len__(self) -> int:
        return len(self.timestamps)

    def decode_values(self) -> list[str]:
        """Decodes all values in one call to the host. A value that is null, is not UTF-8 or contains U+0000 stays empty."""
        if len(self.arena) > DECODED_TOGETHER_BYTES_MAX:
            self.texts = [""] * len(self)
        else:
            self.texts = self._conversions.values_as_text(self.arena, *self._span_bounds).split("\0")
        return self.texts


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
        if text := (self._batch.texts or self._batch.decode_values())[self.index]:
            return text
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


def _part(arena: bytes, spans: memoryview, at: int) -> bytes | None:
    position, length = spans[at], spans[at + 1]
    return None if length == NULL else arena[position : position + length]


def _refuse(constant: str) -> None:
    raise ValueError(f"the value is not JSON: it contains {constant}")


# By default, Python accepts NaN and Infinity. One such row would spoil every later sum of its window.
_DECODER = json.JSONDecoder(parse_constant=_refuse)
