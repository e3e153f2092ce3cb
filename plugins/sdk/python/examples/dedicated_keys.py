import zlib

from millstream import Parameter, Partitioner, Row, config


class DedicatedKeys(Partitioner):
    """Gives chosen keys a partition of their own, and spreads the other keys over the remaining partitions."""

    name = "dedicated-keys"
    parameters = [Parameter("keys", "Comma-separated keys. The first gets partition 0.", required=True)]

    def __init__(self) -> None:
        self.keys = [key.strip().encode() for key in config["keys"].split(",") if key.strip()]

    def partition(self, row: Row, partition_count: int) -> int:
        shared = partition_count - len(self.keys)
        if shared <= 0:
            raise ValueError("the topic needs more partitions than there are dedicated keys")

        key = row.key or b""
        if key in self.keys:
            return self.keys.index(key)
        return len(self.keys) + zlib.crc32(key) % shared
