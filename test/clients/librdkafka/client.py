"""Confluent's client, which is librdkafka; the contract is in clients.go."""

import os
import sys
import threading
from functools import partial

from confluent_kafka import (
    Consumer,
    KafkaError,
    Message,
    Producer,
    TopicPartition,
    libversion,
    version,
)
from confluent_kafka.admin import AdminClient, ConfigResource


def connection(bootstrap):
    settings = {"bootstrap.servers": bootstrap}
    if "SASL_USER" in os.environ:
        settings["security.protocol"] = "SASL_PLAINTEXT"
        settings["sasl.mechanism"] = "PLAIN"
        settings["sasl.username"] = os.environ["SASL_USER"]
        settings["sasl.password"] = os.environ["SASL_PASSWORD"]
    return settings


def produce(bootstrap, topic, client, idempotent, codec):
    producer = Producer(
        {
            **connection(bootstrap),
            "client.id": client,
            "enable.idempotence": idempotent,
            "compression.type": codec,
            "linger.ms": 2,
            "batch.num.messages": 5,
            "reconnect.backoff.ms": 10,
            "reconnect.backoff.max.ms": 100,
            "retry.backoff.ms": 20,
            "message.timeout.ms": 180000,
            "log_level": 0,
        }
    )

    def report(seq):
        def answer(err, msg):
            if err is None:
                print("ack", seq, msg.partition(), -1 if msg.offset() is None else msg.offset(), flush=True)
            else:
                print("error", seq, err, flush=True)

        return answer

    ended = threading.Event()

    def serve():
        while not ended.is_set():
            producer.poll(0.1)

    server = threading.Thread(target=serve)
    server.start()
    timestamp = int(os.environ.get("TIMESTAMP", "0"))  # 0 means now
    key = os.environ.get("RECORD_KEY")
    for line in sys.stdin:
        partition, value = line.split()
        on_delivery = report(value.split(":")[1])
        producer.produce(topic, key=key, value=value, partition=int(partition), timestamp=timestamp, on_delivery=on_delivery)
    ended.set()
    server.join()
    producer.flush(180)


def defaults(bootstrap: str, topic: str) -> None:
    producer = Producer(connection(bootstrap))

    def answer(name: str, err: KafkaError | None, _: Message) -> None:
        say(f"ack {name}" if err is None else f"error {name} {err}")

    def serve() -> None:
        while True:
            producer.poll(1)

    threading.Thread(target=serve, daemon=True).start()
    for line in sys.stdin:
        name, value = line.split()
        producer.produce(topic, key=name.split("#")[0], value=value, on_delivery=partial(answer, name))
    producer.flush()


def group(bootstrap: str, topic: str) -> None:
    consumer = Consumer({**connection(bootstrap), "group.id": topic})
    consumer.subscribe([topic])
    waiting = threading.Thread(target=sys.stdin.read)
    waiting.start()
    while waiting.is_alive():
        msg = consumer.poll(1)
        if msg is not None and not msg.error():
            say(f"read {msg.partition()} {msg.offset()} {(msg.key() or b'').decode()}")
    consumer.close()


def admin(bootstrap: str, topic: str) -> None:
    client = AdminClient(connection(bootstrap))
    say(f"listed {str(topic in client.list_topics().topics).lower()}")
    say(f"brokers {len(client.describe_cluster().result().nodes)}")
    (settings,) = client.describe_configs([ConfigResource("topic", topic)]).values()
    say(f"policy {settings.result()['cleanup.policy'].value}")


def click(bootstrap, topic, workers):
    ended = threading.Event()

    def answer(err, msg):
        if err is None:
            say(f"ack 0 {msg.partition()} {-1 if msg.offset() is None else msg.offset()}")
        else:
            say(f"error 0 {err}")

    def work():
        while not ended.is_set():
            producer = Producer({**connection(bootstrap), "log_level": 0})
            say("sent")
            producer.produce(topic, value="click", on_delivery=answer)
            producer.flush()
            del producer

    threads = [threading.Thread(target=work) for _ in range(int(workers))]
    for t in threads:
        t.start()
    sys.stdin.read()
    ended.set()
    for t in threads:
        t.join()


def say(line):
    """Prints a line in one piece, even if other threads print too."""
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def consume(bootstrap, topic, count):
    consumer = Consumer({**connection(bootstrap), "group.id": topic, "enable.auto.commit": False, "log_level": 0})
    consumer.assign([TopicPartition(topic, 0, 0)])
    left = int(count)
    while left > 0:
        for msg in consumer.consume(100, 0.2):
            if not msg.error():
                print("read", msg.partition(), msg.offset(), msg.value().decode())
                left -= 1
    consumer.close()


def tell_version():
    print(f"{version() if isinstance(version(), str) else version()[0]}, librdkafka {libversion()[0]}")


commands = {"produce": produce, "consume": consume, "click": click, "defaults": defaults, "group": group, "admin": admin, "version": tell_version}
commands[sys.argv[1]](*sys.argv[2:])
