"""Makes a broker offer fewer APIs and lower versions than it has."""

import contextlib
import socket
import struct
import threading

from tests.harness.cluster import claim_port
from tests.harness.messages import Codec, schema

API_VERSIONS_KEY = 18
# The highest versions, chosen at or below those of Redpanda's releases of 2024. They have no topic ids and no DescribeCluster.
REDPANDA = {
    "produce": 7, "fetch": 11, "list_offsets": 4, "metadata": 7, "offset_commit": 8, "offset_fetch": 7, "find_coordinator": 3,
    "join_group": 5, "heartbeat": 3, "leave_group": 3, "sync_group": 3, "describe_groups": 4, "list_groups": 2,
    "api_versions": 3, "create_topics": 5, "delete_topics": 3, "delete_records": 1, "init_producer_id": 3,
    "offset_for_leader_epoch": 3, "add_partitions_to_txn": 3, "add_offsets_to_txn": 1, "end_txn": 3, "txn_offset_commit": 3,
    "describe_acls": 1, "create_acls": 1, "delete_acls": 1, "describe_configs": 2, "incremental_alter_configs": 0,
    "describe_log_dirs": 1, "create_partitions": 1, "delete_groups": 1, "alter_partition_reassignments": 0,
    "list_partition_reassignments": 0, "describe_producers": 0, "describe_transactions": 0, "list_transactions": 0,
}  # fmt: skip


class VersionRelay:
    """Forwards its address to a listener, which must advertise that address."""

    def __init__(self, target_port, versions):
        self._target_port, port = target_port, claim_port()
        self._versions = {int(schema(f"{api}_request").options["key"]): highest for api, highest in versions.items()}
        self._listener, self.address = socket.create_server(("127.0.0.1", port)), f"127.0.0.1:{port}"
        threading.Thread(target=self._accept, daemon=True).start()

    def offer_all_versions(self):
        """As after an upgrade. Clients notice it when they connect."""
        self._versions = None

    def _accept(self):
        with contextlib.suppress(OSError), self._listener:
            while True:
                threading.Thread(target=self._serve, args=[self._listener.accept()[0]], daemon=True).start()

    def _serve(self, client):
        # The version of each open ApiVersions request, by its correlation id.
        asked = {}

        def note(request):
            key, version = struct.unpack_from(">hh", request)
            if key == API_VERSIONS_KEY and self._versions:
                asked[request[4:8]] = version
            return request

        def lower(response):
            version = asked.pop(response[:4], None)
            return response if version is None or any(response[4:6]) else self._lowered(response, version)

        with contextlib.suppress(OSError), client, socket.create_connection(("127.0.0.1", self._target_port)) as broker:
            threading.Thread(target=forward, args=[client, broker, note], daemon=True).start()
            forward(broker, client, lower)

    def _lowered(self, response, version):
        codec = Codec("api_versions", version)
        offered = [api for api in codec.decode_response(response)["ApiKeys"] if api["ApiKey"] in self._versions]
        lowered = [api | {"MaxVersion": min(api["MaxVersion"], self._versions[api["ApiKey"]])} for api in offered]
        return response[:4] + codec.encode_response({"ApiKeys": lowered})


def forward(source, target, change):
    """Passes frames on until `source` ends, and then ends `target`."""
    with contextlib.suppress(OSError), source.makefile("rb") as frames:
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while length := int.from_bytes(frames.read(4), "big"):
            frame = frames.read(length)
            if len(frame) < length:
                break
            frame = change(frame)
            target.sendall(len(frame).to_bytes(4, "big") + frame)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)
