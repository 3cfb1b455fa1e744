"""aiokafka; the contract is in clients.go."""

import asyncio
import sys

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition, __version__
from aiokafka.admin import AIOKafkaAdminClient
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType


async def produce(bootstrap, topic, client, idempotent, codec):
    producer = AIOKafkaProducer(
        bootstrap_servers=bootstrap,
        client_id=client,
        enable_idempotence=idempotent == "true",
        compression_type=None if codec == "none" else codec,
        acks="all",
        linger_ms=2,
        max_batch_size=260,  # bytes: five records of the test, as the others have
        retry_backoff_ms=20,
    )
    await producer.start()

    async def report(seq, future):
        try:
            m = await future
            print("ack", seq, m.partition, m.offset, flush=True)
        except Exception as e:  # noqa: BLE001 (each error is an answer)
            print("error", seq, repr(e), flush=True)

    lines = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    reports = []
    async for line in lines:
        partition, value = line.decode().split()
        future = await producer.send(topic, value.encode(), partition=int(partition))
        reports.append(asyncio.create_task(report(value.split(":")[1], future)))
    await asyncio.gather(*reports)
    await producer.stop()


async def consume(bootstrap, topic, count):
    consumer = AIOKafkaConsumer(bootstrap_servers=bootstrap, auto_offset_reset="earliest")
    await consumer.start()
    consumer.assign([TopicPartition(topic, 0)])
    for _ in range(int(count)):
        r = await consumer.getone()
        print("read", r.partition, r.offset, r.value.decode())
    await consumer.stop()


async def admin(bootstrap: str, topic: str) -> None:
    client = AIOKafkaAdminClient(bootstrap_servers=bootstrap)
    await client.start()
    print("listed", str(topic in await client.list_topics()).lower())
    print("brokers", len((await client.describe_cluster())["brokers"]))
    (response,) = await client.describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic)])
    *_, settings = response.resources[0]
    print("policy", next(value for name, value, *_ in settings if name == "cleanup.policy"))
    await client.close()


async def version():
    print(__version__)


asyncio.run({"produce": produce, "consume": consume, "admin": admin, "version": version}[sys.argv[1]](*sys.argv[2:]))
