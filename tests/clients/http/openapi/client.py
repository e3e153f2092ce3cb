"""Uses the generated Python client: client.py BASE_URL NEW_TOPIC."""

import importlib
import pkgutil
import sys

import millstream_client
from millstream_client import Client
from millstream_client.api.groups import commit_consumer, delete_consumer, list_groups, poll_consumer
from millstream_client.api.modules import upload_module
from millstream_client.api.records import consume, ingest, read_latest_record, produce
from millstream_client.api.topics import create_topic, delete_topic, describe_topic
from millstream_client.models import ConsumerCommit, ConsumerPoll, CreateTopic, NewRecord, Problem, Produce
from millstream_client.types import File

for module in pkgutil.walk_packages(millstream_client.__path__, "millstream_client."):
    importlib.import_module(module.name)

client = Client(base_url=sys.argv[1])
name = sys.argv[2]
made = create_topic.sync(client=client, body=CreateTopic(name=name, partitions=2))
assert made.name == name, made
rows = [NewRecord(key="k", value={"n": 9223372036854775807}), NewRecord(key="k", value=None)]
written = produce.sync(name, client=client, body=Produce(records=rows))
assert [row.offset for row in written.offsets] == [0, 1], written
read = consume.sync(name, client=client, from_="earliest", wait=5000)
assert [row.value for row in read.records] == [{"n": 9223372036854775807}, None], read
assert consume.sync(name, client=client, cursor=read.next_).records == []
assert len(describe_topic.sync(name, client=client).partitions) == 2
assert isinstance(list_groups.sync(client=client).groups, list)

polled = poll_consumer.sync(name, "worker-1", client=client, body=ConsumerPoll(topics=[name], wait=30000))
assert len(polled.records) == 2, polled
committed = commit_consumer.sync(name, "worker-1", client=client, body=ConsumerCommit(offsets=polled.offsets))
assert 2 in [partition.offset for partition in committed.offsets], committed
delete_consumer.sync_detailed(name, "worker-1", client=client)

with open("rows.csv.gz", "rb") as file:
    loaded = ingest.sync(name, client=client, body=File(file), filename=file.name, key="id")
assert loaded.written == 1, loaded
assert read_latest_record.sync(name, client=client, key="c").value == {"id": "c", "city": "Oslo"}

with open("module.wasm", "rb") as file:
    print(upload_module.sync(client=client, body=File(file)).sha256)

delete_topic.sync_detailed(name, client=client)
gone = describe_topic.sync(name, client=client)
assert isinstance(gone, Problem) and gone.code == "unknown_topic_or_partition", gone
