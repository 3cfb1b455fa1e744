"""Sends records with librdkafka's default settings; the contract is in pacer.go."""

import json
import sys
import threading
import time
from functools import partial

from confluent_kafka import KafkaError, Message, Producer

Target = tuple[Producer, str]


def connect(codec: str, name: str) -> Target:
    bootstrap, topic = name.split("/")
    producer = Producer({"bootstrap.servers": bootstrap, "compression.type": codec})
    producer.list_topics(topic, 30)
    return producer, topic


def answered(
    waits: list[float], index: int, error: KafkaError | None, message: Message
) -> None:
    if error:
        print(error, file=sys.stderr)
    else:
        waits[index] = (message.latency() or 0) * 1e3


def serve(producer: Producer, ended: threading.Event) -> None:
    """Takes each answer at once. A message's latency runs until then."""
    while not ended.is_set():
        producer.poll(0.1)


def send(
    targets: list[Target], first: int, count: int, rate: int, patience: int
) -> None:
    waits = [[0.0] * count for _ in targets]
    ended = threading.Event()
    servers = [threading.Thread(target=serve, args=(p, ended)) for p, _ in targets]
    for server in servers:
        server.start()
    start = time.monotonic()
    for i in range(count):
        if rate:
            time.sleep(max(0, start + i / rate - time.monotonic()))
        number = first + i
        for turn in range(len(targets)):
            t = (i + turn) % len(targets)
            producer, topic = targets[t]
            producer.produce(
                topic,
                key=f"k{number % 10000}",
                value=f"{number:<100}",
                headers=[("id", str(number))],
                on_delivery=partial(answered, waits[t], i),
            )
    deadline = time.monotonic() + patience
    while any(len(p) for p, _ in targets) and time.monotonic() < deadline:
        time.sleep(0.01)
    ended.set()
    for server in servers:
        server.join()
    print(json.dumps(waits), flush=True)


def main() -> None:
    targets: list[Target] = []
    for line in sys.stdin:
        command, *words = line.split()
        if command == "send":
            send(targets, *map(int, words))
        else:
            targets = [connect(words[0], name) for name in words[1:]]
            print("open", flush=True)


if __name__ == "__main__":
    main()
