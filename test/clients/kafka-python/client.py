"""kafka-python; the contract is in clients.go."""

import os
import sys

from kafka import KafkaConsumer, KafkaProducer, TopicPartition, __version__
from kafka.admin import ConfigResource, ConfigResourceType, KafkaAdminClient


def produce(bootstrap, topic, client, idempotent, codec):
    producer = KafkaProducer(
        bootstrap_servers=bootstrap.split(","),
        client_id=client,
        enable_idempotence=idempotent == "true",
        compression_type=None if codec == "none" else codec,
        acks="all",
        linger_ms=2,
        batch_size=260,  # bytes: five records of the test, as the others have
        retry_backoff_ms=20,
        reconnect_backoff_ms=10,
        reconnect_backoff_max_ms=100,
    )

    def report(seq, future):
        future.add_callback(lambda m: print("ack", seq, m.partition, m.offset, flush=True))
        future.add_errback(lambda e: print("error", seq, repr(e), flush=True))

    key = os.environb.get(b"RECORD_KEY")
    for line in sys.stdin:
        partition, value = line.split()
        report(value.split(":")[1], producer.send(topic, value.encode(), key=key, partition=int(partition)))
    producer.flush()
    producer.close()


def consume(bootstrap, topic, count):
    consumer = KafkaConsumer(bootstrap_servers=bootstrap.split(","), auto_offset_reset="earliest", group_id=None)
    consumer.assign([TopicPartition(topic, 0)])
    for _ in range(int(count)):
        r = next(consumer)
        print("read", r.partition, r.offset, r.value.decode())
    consumer.close()


def admin(bootstrap: str, topic: str) -> None:
    client = KafkaAdminClient(bootstrap_servers=bootstrap)
    print("listed", str(topic in client.list_topics()).lower())
    print("brokers", len(client.describe_cluster()["brokers"]))
    settings = client.describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic)])
    print("policy", settings["topic"][topic]["cleanup.policy"]["value"])
    client.close()


{"produce": produce, "consume": consume, "admin": admin, "version": lambda: print(__version__)}[sys.argv[1]](*sys.argv[2:])
