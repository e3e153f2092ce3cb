"""Finds the smallest heap with which Flink runs at full speed."""

from collections.abc import Callable

from tests.bench.clients import ClientError
from tests.bench.nexmark.usage import COLLECTOR, CPU, Sample

# A heap is large enough if a larger one saves less than this share of the CPU time.
SAVING_MIN = 0.1
# A smaller saving is lost in the spread between runs.
SAVING_SECONDS_MIN = 0.5
# The rest is for the node, the JVM's other memory and the page cache.
MEMORY_SHARE_MAX = 0.7


class TooSmall(ClientError):
    """The job ran out of memory, or did little but collect garbage."""


def sizes_gib(memory_gib: float) -> list[int]:
    sizes = [1]
    while sizes[-1] * 2 <= memory_gib * MEMORY_SHARE_MAX:
        sizes.append(sizes[-1] * 2)
    return sizes


def smallest_sufficient(sizes: list[int], run: Callable[[int], Sample]) -> Sample:
    """Tries the sizes in order, and returns the sample of the chosen one."""
    best = None
    for size in sizes:
        try:
            sample = run(size)
        except TooSmall:
            continue

        if best and sample[CPU] > best[CPU] * (1 - SAVING_MIN):
            break

        best = sample
        # A larger heap can save only the collector's time.
        if sample[COLLECTOR] < max(SAVING_SECONDS_MIN, sample[CPU] * SAVING_MIN):
            break

    if best is None:
        raise TooSmall(f"Flink does not finish with a heap of {sizes[-1]} GiB")
    return best
