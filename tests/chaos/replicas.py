"""Reads the replicas of a partition from the nodes' disks, and selects the batches that must be identical.

    | compacted on any replica | deleted on all replicas      | the rest |
    | left out                 | only if every replica has it | all      |

Each replica compacts on its own schedule. Deleted batches stay on disk until their segment is removed, and they are nearly all that a
repartition topic has. A replica that was behind lacks some of them, or still has those of a former leader in their place.
"""

import dataclasses
import hashlib
import pathlib
import struct

LOG_START_CHECKPOINT = "log-start-offset-checkpoint"
CLEANER_CHECKPOINT = "cleaner-offset-checkpoint"
# A batch begins with its base offset, the length of what follows that length, and its leader epoch.
BATCH_HEAD = struct.Struct(">qIi")
LENGTH_END_BYTES = 12


@dataclasses.dataclass
class Replica:
    log_start_offset: int
    # Compaction may have changed the batches below this offset.
    cleaned_to_offset: int
    # Both by base offset. The digests cover every byte of the segments, but not where the replica rolled them.
    digests: dict[int, str] = dataclasses.field(default_factory=dict)
    leader_epochs: dict[int, int] = dataclasses.field(default_factory=dict)


def comparable_digests(directories: dict[int, pathlib.Path]) -> dict[int, dict[int, str]]:
    """Returns node id → base offset → digest."""
    replicas = {node_id: _read(directory) for node_id, directory in directories.items()}
    log_start_offset = min(replica.log_start_offset for replica in replicas.values())
    cleaned_to_offset = max(replica.cleaned_to_offset for replica in replicas.values())

    def is_comparable(offset: int) -> bool:
        if offset < cleaned_to_offset:
            return False
        if offset >= log_start_offset:
            return True
        # A leader writes each offset only once in its epoch.
        return len({replica.leader_epochs.get(offset) for replica in replicas.values()}) == 1

    return {
        node_id: {offset: digest for offset, digest in replica.digests.items() if is_comparable(offset)}
        for node_id, replica in replicas.items()
    }


def _read(directory: pathlib.Path) -> Replica:
    replica = Replica(_checkpointed_offset(directory, LOG_START_CHECKPOINT), _checkpointed_offset(directory, CLEANER_CHECKPOINT))

    for path in sorted(directory.glob("*.log")):
        data = memoryview(path.read_bytes())
        while data:
            offset, length, leader_epoch = BATCH_HEAD.unpack(bytes(data[: BATCH_HEAD.size]).ljust(BATCH_HEAD.size))
            size_bytes = LENGTH_END_BYTES + length
            digest = hashlib.blake2b(data[:size_bytes], digest_size=8).hexdigest()

            replica.digests[offset] = replica.digests.get(offset, "") + digest
            replica.leader_epochs[offset] = leader_epoch
            data = data[size_bytes:]

    return replica


def _checkpointed_offset(directory: pathlib.Path, file_name: str) -> int:
    """Returns 0 if the checkpoint does not list the partition."""
    checkpoint = directory.with_name(file_name)
    if not checkpoint.exists():
        return 0

    entries = map(str.split, checkpoint.read_text().splitlines()[2:])
    return next((int(offset) for topic, partition, offset in entries if f"{topic}-{partition}" == directory.name), 0)
