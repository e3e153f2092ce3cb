"""Writes or reads trips with confluent-kafka-python's serializers. ../schema-clients.py describes the arguments."""

import json
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, text_format

WAIT_SECONDS = 60
# What protoc makes of the Protobuf schema. The serializer registers this descriptor, and not a text.
DESCRIPTOR = """
name: "trip.proto" package: "city" syntax: "proto3"
message_type {
  name: "Trip"
  field { name: "id" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING }
  field { name: "seats" number: 2 label: LABEL_OPTIONAL type: TYPE_INT32 }
  field { name: "stops" number: 3 label: LABEL_REPEATED type: TYPE_MESSAGE type_name: ".city.Trip.Stop" }
  nested_type { name: "Stop" field { name: "zone" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING } }
}
"""
descriptor_pool.Default().Add(text_format.Parse(DESCRIPTOR, descriptor_pb2.FileDescriptorProto()))
Trip = message_factory.GetMessageClass(descriptor_pool.Default().FindMessageTypeByName("city.Trip"))


def write(job, registry):
    producer, kind = Producer({"bootstrap.servers": job["bootstrap"]}), job["format"]
    settings = {"schema.id.serializer": header_schema_id_serializer} if job.get("in_header") else {}
    if kind == "PROTOBUF":
        serialize, value = ProtobufSerializer(Trip, registry, settings), json_format.ParseDict(job["value"], Trip())
    elif kind == "AVRO":
        serialize, value = AvroSerializer(registry, job["schema"], conf=settings), job["value"]
    else:
        serialize, value = JSONSerializer(job["schema"], registry, conf=settings), job["value"]
    context, errors = SerializationContext(job["topic"], MessageField.VALUE, []), []
    data = serialize(value, context)
    assert bool(context.headers) == bool(settings), context.headers
    producer.produce(job["topic"], data, headers=context.headers, on_delivery=lambda error, _: errors.append(error))
    producer.flush(WAIT_SECONDS)
    assert errors == [None], errors


def read(job, registry):
    kind = job["format"]
    if kind == "PROTOBUF":
        deserialize = ProtobufDeserializer(Trip, schema_registry_client=registry)
    else:
        deserialize = AvroDeserializer(registry) if kind == "AVRO" else JSONDeserializer(None, schema_registry_client=registry)
    consumer = Consumer({"bootstrap.servers": job["bootstrap"], "group.id": "python", "enable.auto.commit": False})
    consumer.assign([TopicPartition(job["topic"], 0, OFFSET_BEGINNING)])
    for message in consumer.consume(job["count"], WAIT_SECONDS):
        value = deserialize(message.value(), SerializationContext(job["topic"], MessageField.VALUE, message.headers()))
        print(json.dumps(json_format.MessageToDict(value) if kind == "PROTOBUF" else value))
    consumer.close()


if __name__ == "__main__":
    asked = json.loads(sys.argv[1])
    (write if "value" in asked else read)(asked, SchemaRegistryClient({"url": asked["url"]}))
