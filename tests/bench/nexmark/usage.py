"""Measures what some processes use during a run."""

import time

from tests.bench import measure

Sample = dict[str, float]

CPU = "cpu_seconds"
MEMORY = "resident_mib"
WALL = "wall_seconds"
INTERNAL = "internal_mib"
HEAP = "heap_gib"
COLLECTOR = "collector_seconds"
COMPILER = "compiler_seconds"

IDLE_CORES_MAX = 0.05
IDLE_PROBE_SECONDS = 0.2
IDLE_PROBES_MAX = 100


class Meter:
    """Starts once the processes are idle, so that a run does not pay for earlier work."""

    def __init__(self, *process_ids: int) -> None:
        self._process_ids = process_ids
        self._wait_until_idle()

        self._began = time.monotonic()
        self._cpu_before = self._cpu_seconds()
        self._busy_before = measure.machine_busy_seconds()

    def read(self) -> Sample:
        wall = time.monotonic() - self._began
        cpu = self._cpu_seconds() - self._cpu_before
        busy = measure.machine_busy_seconds() - self._busy_before

        peaks = (measure.resident_mebibytes(process_id, "VmHWM") for process_id in self._process_ids)
        return {CPU: cpu, MEMORY: sum(peaks), WALL: wall, "other_cores": max(0, busy - cpu) / wall}

    def _cpu_seconds(self) -> float:
        return sum(map(measure.cpu_seconds, self._process_ids))

    def _wait_until_idle(self) -> None:
        for _ in range(IDLE_PROBES_MAX):
            before = self._cpu_seconds()
            time.sleep(IDLE_PROBE_SECONDS)
            if self._cpu_seconds() - before < IDLE_CORES_MAX * IDLE_PROBE_SECONDS:
                return
