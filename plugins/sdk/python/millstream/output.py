"""Collects the rows that a plugin writes and passes them to the host as columns.

The rows of one output keep the order in which they were written.
"""

from collections.abc import Iterable

from .host import imported
from .rows import Row, append


class Output:
    def __init__(self) -> None:
        # The row, match or firing that new rows derive from. Timers have none. The SDK sets this.
        self.origin: int | None = None
        # Input rows by output. These and new rows are never pending together, which keeps the order.
        self._forwarded: dict[int, list[int]] = {}
        self._clear()

    def emit(
        self,
        key: bytes | str | None,
        value: bytes | str | None,
        *,
        output: int = 0,
        headers: Iterable[tuple[str, bytes | str | None]] = (),
        timestamp: int | None = None,
    ) -> None:
        """Writes a new row.

        Output 0 is the output topic, and the deployment's extra outputs follow. The headers are added after those that
        the row inherits. The default timestamp is that of the current row, match or window.
        """
        _check_output(output)
        if self._forwarded:
            self._flush_forwarded()
        # A column has a value for every row of a call to the host, or for none.
        if (timestamp is None) == bool(self._timestamps):
            self._flush_emitted()
        # The columns change only after everything that can raise, so that a rejected row leaves them consistent.
        arena = self._arena
        spans = append(arena, key) + append(arena, value)
        header_spans = [number for name, header in headers for number in append(arena, name) + append(arena, header)]
        if timestamp is not None:
            self._timestamps.append(int(timestamp))
        self._spans += spans
        self._header_spans += header_spans
        self._header_index.append(len(self._header_spans) // 4)
        self._outputs.append(output)
        if self.origin is not None:
            self._origins.append(self.origin)

    def forward(self, row: Row, output: int = 0) -> None:
        """Writes an input row without copying it. Only a transform can forward rows."""
        _check_output(output)
        if self._outputs:
            self._flush_emitted()
        self._forwarded.setdefault(output, []).append(row.index)

    def flush(self) -> None:
        """Passes pending rows to the host. The SDK calls this at the end of each call."""
        self._flush_emitted()
        self._flush_forwarded()

    def _flush_emitted(self) -> None:
        if not self._outputs:
            return
        host = imported("output")
        rows = host.Rows(
            outputs=self._outputs if any(self._outputs) else [],
            partitions=[],
            timestamps=self._timestamps,
            origins=self._origins,
            spans=self._spans,
            header_index=self._header_index if self._header_spans else [],
            header_spans=self._header_spans,
            arena=bytes(self._arena),
        )
        self._clear()
        host.emit(rows)

    def _flush_forwarded(self) -> None:
        for output, rows in self._forwarded.items():
            imported("output").forward(output, rows)
        self._forwarded.clear()

    def _clear(self) -> None:
        self._outputs: list[int] = []
        self._timestamps: list[int] = []
        self._origins: list[int] = []
        self._spans: list[int] = []
        self._header_index = [0]
        self._header_spans: list[int] = []
        self._arena = bytearray()


def _check_output(output: int) -> None:
    """A value that does not fit its WIT type would trap without a message."""
    if not isinstance(output, int) or output < 0:
        raise TypeError(f"the output must be a number from 0 on, not {output}")
