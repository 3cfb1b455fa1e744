"""Prints confluent.json: what Confluent's serializers write for three orders.

    pip install 'confluent-kafka[avro,protobuf,schemaregistry,json]'
    python confluent.py >confluent.json

The registry is the library's own mock. The file has the answers that it would give over HTTP.
"""

import base64
import json
from collections.abc import Callable
from typing import Any

from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

CLIENT = SchemaRegistryClient.new_client({"url": "mock://"})
ANSWERS: dict[str, dict[str, Any]] = {}
SERIES: list[dict[str, Any]] = []
BY_TOPIC = {"subject.name.strategy": lambda context, _: f"{context.topic}-value"}


def guid_in_prefix(payload: bytes, _: SerializationContext, schema_id: Any) -> bytes:
    return bytes(schema_id.guid_to_bytes()) + payload


def encode(data: bytes) -> str:
    return base64.b64encode(data).decode()


def write(name: str, rule: str, serializer: Any, order: Callable[[str], Any]) -> None:
    records = []
    for i in range(3):
        context = SerializationContext(name, MessageField.VALUE, [])
        value = serializer(order(f"order-{i}"), context)
        headers = [
            {"name": encode(key.encode()), "value": encode(data)}
            for key, data in context.headers
        ]
        records.append({"value": encode(value), "headers": headers})
    SERIES.append({"name": name, "identity": rule, "records": records})
    if rule.startswith("avro:"):
        known = CLIENT.get_latest_version(f"{name}-value")
        body = json.dumps(known.schema.to_dict())
        for path in (
            f"/schemas/guids/{known.guid}",
            f"/schemas/ids/{known.schema_id}?subject={name}-value",
        ):
            ANSWERS[path] = {"status": 200, "body": body}


def record(name: str, **fields: Any) -> str:
    listed = [{"name": field, "type": of} for field, of in fields.items()]
    return json.dumps({"type": "record", "name": name, "fields": listed})


def register(name: str, text: str, *references: SchemaReference) -> SchemaReference:
    schema = Schema(text, "AVRO", list(references))
    CLIENT.register_schema(name, schema)
    version = CLIENT.lookup_schema(name, schema).version
    body = json.dumps(schema.to_dict())
    ANSWERS[f"/subjects/{name}/versions/{version}?deleted=true"] = {
        "status": 200,
        "body": body,
    }
    return SchemaReference(name, name, version)


def write_two_versions() -> None:
    """Order and Line refer to different versions of Money."""
    older = register("Money", record("Money", cents="long"))
    newer = register("Money", record("Money", cents="long", currency="string"))
    line = register("Line", record("Line", price="Money"), older)
    order = record("Order", total="Money", line="Line", id="string")
    money = {"cents": 5, "currency": "EUR"}
    for last, references in {"older": [newer, line], "newer": [line, newer]}.items():
        schema = Schema(order, "AVRO", references)
        write(
            f"avro-{last}-version-last",
            "avro:id",
            AvroSerializer(CLIENT, schema, conf=BY_TOPIC),
            lambda text: {"total": money, "line": {"price": money}, "id": text},
        )


def protobuf_type() -> Any:
    file = descriptor_pb2.FileDescriptorProto(name="shop.proto", syntax="proto3")
    for name in ("Refund", "Order"):
        file.message_type.add(name=name).field.add(name="id", number=1, type=9, label=1)
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("Order"))


def main() -> None:
    # Without a note, a value begins with a zero, as a prefix does.
    avro = record("Order", note=["null", "string"], id="string")
    order = protobuf_type()
    places: dict[str, dict[str, Any]] = {
        "default": {},
        "header": {"schema.id.serializer": header_schema_id_serializer},
        "guid": {"schema.id.serializer": guid_in_prefix},
    }
    for place, own in places.items():
        conf = {**BY_TOPIC, **own}
        write(
            f"avro-{place}",
            "avro:id",
            AvroSerializer(CLIENT, avro, conf=conf),
            lambda text: {"note": None, "id": text},
        )
        write(
            f"json-{place}",
            "json:id",
            JSONSerializer('{"title":"Order"}', CLIENT, conf=conf),
            lambda text: {"id": text},
        )
        write(
            f"protobuf-{place}",
            "protobuf:1",
            ProtobufSerializer(order, CLIENT, conf),
            lambda text: order(id=text),
        )
    write_two_versions()
    odd = [float("nan"), float("inf"), float("-inf")]
    write(
        "json-dumps",
        "json:id",
        lambda value, _: json.dumps(value).encode(),
        lambda text: {"rates": odd, "id": text, "rate": odd[0]},
    )
    print(json.dumps({"series": SERIES, "answers": ANSWERS}, separators=(",", ":")))


if __name__ == "__main__":
    main()
