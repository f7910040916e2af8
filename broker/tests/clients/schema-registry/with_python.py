"""Confluent's Python serializers against the registry. The argument names a function."""
import json
import os
import sys

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

KAFKA = {"bootstrap.servers": os.environ["RINGLANE_BOOTSTRAP"]}
AVRO = {"type": "record", "name": "Note", "namespace": "test",
        "fields": [{"name": "author", "type": "string"}]}
JSON = {"title": "Note", "type": "object", "properties": {"author": {"type": "string"}}}


def registry():
    """A client with an empty cache."""
    return SchemaRegistryClient({"url": os.environ["RINGLANE_REGISTRY"]})


def context(topic, headers=None):
    return SerializationContext(topic, MessageField.VALUE, headers)


def send(topic, value, headers=None):
    """Returns the error, if any."""
    producer, errors = Producer(KAFKA), []
    producer.produce(topic, value, headers=headers, on_delivery=lambda it, _: errors.append(it))
    producer.flush(30)
    return errors[0]


def receive(topic, count):
    consumer = Consumer({**KAFKA, "group.id": "unused", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, 0, 0)])
    return consumer.consume(count, 30)


def write():
    serializers = {"avro": AvroSerializer(registry(), json.dumps(AVRO)),
                   "json": JSONSerializer(json.dumps(JSON), registry())}
    for topic, serialize in serializers.items():
        assert send(topic, serialize({"author": "python"}, context(topic))) is None


def read():
    deserializers = {"avro": AvroDeserializer(registry()),
                     "json": JSONDeserializer(None, schema_registry_client=registry())}
    for topic, deserialize in deserializers.items():
        for record in receive(topic, 3):
            print(f"{topic}:{deserialize(record.value(), context(topic))['author']}")


def protobuf():
    pool, field = descriptor_pool.DescriptorPool(), descriptor_pb2.FieldDescriptorProto
    author = descriptor_pb2.FileDescriptorProto(name="author.proto", syntax="proto3")
    author.message_type.add(name="Author").field.add(name="name", number=1, type=field.TYPE_STRING)
    note = descriptor_pb2.FileDescriptorProto(name="note.proto", syntax="proto3",
                                              dependency=["author.proto"])
    note.message_type.add(name="Note").field.add(name="author", number=1, type=field.TYPE_MESSAGE,
                                                 type_name=".Author")
    for file in (author, note):
        pool.AddSerializedFile(file.SerializeToString())
    kind, headers = message_factory.GetMessageClass(pool.FindMessageTypeByName("Note")), []
    settings = {"schema.id.serializer": header_schema_id_serializer}
    sent = kind(author={"name": "python"})
    shared = registry()
    value = ProtobufSerializer(kind, shared, settings)(sent, context("protobuf", headers))
    assert headers and send("protobuf", value, headers) is None
    [record] = receive("protobuf", 1)
    for client in (registry(), shared):
        deserialize = ProtobufDeserializer(kind, schema_registry_client=client)
        assert deserialize(record.value(), context("protobuf", record.headers())) == sent
    latest = registry().get_latest_version("protobuf-value").schema
    assert "message Note" in latest.schema_str and latest.references[0].subject == "author.proto"


def unregistered():
    for value in (b"plain", b"\0\0\0\xff\xff"):
        assert send("avro", value).code() == KafkaError.INVALID_RECORD
    assert send("avro", None) is None


def ordered():
    """Batches without a schema must not overtake the first, which waits for the registry."""
    serialize, keys = AvroSerializer(registry(), '"int"'), [str(it).encode() for it in range(50)]
    value = serialize(1, context("ordered"))
    producer = Producer({**KAFKA, "batch.num.messages": 1, "linger.ms": 0})
    producer.list_topics("ordered", 30)
    for key in keys:
        producer.produce("ordered", value if key == b"0" else None, key)
    producer.flush(30)
    assert [record.key() for record in receive("ordered", len(keys))] == keys


globals()[sys.argv[1]]()
