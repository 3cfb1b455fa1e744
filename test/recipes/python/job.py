"""Sends an event for each number on standard input.

The events are equal but for their ids. Each has its number in a header, so that the
test can count them without reading ids as Oncegate does.
"""

import argparse
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from cloudevents.core.bindings.kafka import to_binary_event, to_structured_event
from cloudevents.core.v1.event import CloudEvent
from confluent_kafka import KafkaError, Message, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, message_factory

HERE = Path(__file__).parent

# An encoder returns the value and the headers of the event with a number.
Encoder = Callable[[int], tuple[bytes | None, dict[str, bytes]]]


def cloud_events(args: argparse.Namespace) -> Encoder:
    """Two tills count their sales from 1. The SDK adds the present time."""
    to_message = to_binary_event if args.format == "binary" else to_structured_event

    def encode(number: int) -> tuple[bytes | None, dict[str, bytes]]:
        sale, till = divmod(number, 2)
        attributes = {"type": "sale", "source": f"/tills/{till}", "id": str(sale + 1)}
        message = to_message(CloudEvent(attributes, {"item": "coffee"}))
        return message.value, message.headers

    return encode


def order(number: int, version: int) -> dict[str, Any]:
    """Returns the fields of an order in a version of the schema."""
    fields: dict[str, Any] = {"item": "coffee", "metadata": {"id": f"order-{number}"}}
    if version == 2:
        fields["tags"] = ["hot", "large"]
        fields["metadata"]["region"] = "north"
    return fields


def avro(args: argparse.Namespace) -> Encoder:
    """Orders, written by Confluent's serializer for Avro."""
    schema = (HERE / f"order-{args.version}.avsc").read_text()
    serialize = AvroSerializer(SchemaRegistryClient({"url": args.registry}), schema)
    context = SerializationContext(args.topic, MessageField.VALUE)
    return lambda number: (serialize(order(number, args.version), context), {})


def protobuf(args: argparse.Namespace) -> Encoder:
    """Orders, written by Confluent's serializer for Protobuf."""
    compiled = (HERE / f"order-{args.version}.pb").read_bytes()
    files = descriptor_pb2.FileDescriptorSet.FromString(compiled).file
    message = message_factory.GetMessages(files)["shop.Order"]
    registry = SchemaRegistryClient({"url": args.registry})
    serialize = ProtobufSerializer(message, registry)
    context = SerializationContext(args.topic, MessageField.VALUE)
    return lambda n: (serialize(message(**order(n, args.version)), context), {})


FORMATS: dict[str, Callable[[argparse.Namespace], Encoder]] = {
    "binary": cloud_events,
    "structured": cloud_events,
    "avro": avro,
    "protobuf": protobuf,
}


def delivered(error: KafkaError | None, _: Message) -> None:
    """Ends the job if an event was not stored."""
    if error is not None:
        sys.exit(f"not stored: {error}")


def main() -> None:
    """Sends until standard input ends, and waits for all acknowledgements."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bootstrap")
    parser.add_argument("topic")
    parser.add_argument("format", choices=FORMATS)
    parser.add_argument("--registry", help="the URL of the schema registry")
    parser.add_argument("--version", type=int, choices=[1, 2], help="of the schema")
    args = parser.parse_args()

    encode = FORMATS[args.format](args)
    producer = Producer({"bootstrap.servers": args.bootstrap})
    for number in map(int, sys.stdin):
        value, headers = encode(number)
        producer.produce(
            args.topic,
            value,
            headers=[*headers.items(), ("number", str(number))],
            on_delivery=delivered,
        )
        producer.poll(0)
    producer.flush()


if __name__ == "__main__":
    main()
