"""kafka-python; the contract is in clients.go."""

import os
import sys
import threading
import time

from kafka import KafkaConsumer, KafkaProducer, TopicPartition, __version__, errors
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


def defaults(bootstrap: str, topic: str) -> None:
    producer = await_kafka(bootstrap)
    for line in sys.stdin:
        name, value = line.split()
        future = producer.send(topic, value.encode(), key=name.split("#")[0].encode())
        future.add_callback(lambda _, name=name: say(f"ack {name}"))
        future.add_errback(lambda e, name=name: say(f"error {name} {e!r}"))
    producer.close()


def await_kafka(bootstrap: str) -> KafkaProducer:
    """Returns a producer as soon as a broker is there."""
    idle = {"connections_max_idle_ms": int(os.environ["IDLE_MS"])} if "IDLE_MS" in os.environ else {}
    no_broker = getattr(errors, "NoBrokersAvailable", errors.KafkaTimeoutError)  # version 3 has only the second
    while True:
        try:
            return KafkaProducer(bootstrap_servers=bootstrap.split(","), **idle)
        except no_broker:
            time.sleep(1)


def group(bootstrap: str, topic: str) -> None:
    def end_with_input() -> None:
        os.read(0, 1)
        os._exit(0)

    threading.Thread(target=end_with_input, daemon=True).start()
    for r in KafkaConsumer(topic, bootstrap_servers=bootstrap.split(","), group_id=topic):
        say(f"read {r.partition} {r.offset} {(r.key or b'').decode()}")


def say(line: str) -> None:
    """Prints a line in one piece, even if other threads print too."""
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def admin(bootstrap: str, topic: str) -> None:
    client = KafkaAdminClient(bootstrap_servers=bootstrap)
    print("listed", str(topic in client.list_topics()).lower())
    print("brokers", len(client.describe_cluster()["brokers"]))
    settings = client.describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic)])
    print("policy", settings["topic"][topic]["cleanup.policy"]["value"])
    client.close()


commands = {"produce": produce, "consume": consume, "defaults": defaults, "group": group, "admin": admin, "version": lambda: print(__version__)}
commands[sys.argv[1]](*sys.argv[2:])
