"""Sends payments with librdkafka; the contract is in payers_test.go."""

import os
import sys
import threading
import time
from functools import partial

from confluent_kafka import KafkaError, Message, Producer

PORTION = 300


class Payer:
    def __init__(self, topic: str, bootstrap: str, number: int) -> None:
        self.topic = topic
        self.name = f"librdkafka-{number}"
        self.producer = Producer(
            {
                "bootstrap.servers": bootstrap,
                "enable.idempotence": number % 2 == 0,
                "queue.buffering.max.messages": 0,
                "log_level": 0,
            }
        )
        self.rate = 0
        self.sent = 0
        self.failed = 0
        self.acknowledged: list[str] = []
        threading.Thread(target=self.run, daemon=True).start()

    def answered(self, payment: str, error: KafkaError | None, _: Message) -> None:
        if error:
            self.failed += 1
        else:
            self.acknowledged.append(payment)

    def send(self, count: int) -> None:
        for _ in range(count):
            self.sent += 1
            payment = f"{self.name}-{self.sent}"
            self.producer.produce(
                self.topic,
                key=f"k{self.sent % 1000}",
                value=f'{{"id":"{payment}","amount":5,"account":"a"}}',
                on_delivery=partial(self.answered, payment),
            )

    def run(self) -> None:
        due = time.monotonic()
        while True:
            rate = self.rate
            if rate < 0:
                self.send(PORTION)
                self.producer.flush()
                due = time.monotonic()
                continue
            self.send(rate // 10)
            self.producer.poll(0)
            due += 0.1
            time.sleep(max(0, due - time.monotonic()))


def main() -> None:
    payers = [Payer(sys.argv[1], addr, n) for n, addr in enumerate(sys.argv[2:])]
    for line in sys.stdin:
        for payer in payers:
            payer.rate = int(line)
        acknowledged = sum(len(p.acknowledged) for p in payers)
        failed = sum(p.failed for p in payers)
        print(sum(p.sent for p in payers), acknowledged, failed, flush=True)
    for payer in payers:
        print("\n".join(payer.acknowledged), flush=True)
    os._exit(0)  # a backlog may be left


if __name__ == "__main__":
    main()
