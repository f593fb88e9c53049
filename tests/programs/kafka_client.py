"""A Kafka producer and consumer group: kafka_client.py produce|consume BOOTSTRAP [ARGUMENT].

produce STOP-FILE  prints `PARTITION VALUE` for each acknowledged message until the file exists
consume            reads the topic with two group members; prints what each of them got, as JSON
"""

import json
import sys
from itertools import count
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, Message, Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

TOPIC = "orders"
PARTITIONS = 3


def produce(bootstrap: str, stop: Path) -> None:
    # Each broker leads one partition.
    replicas = [[(first + at) % 3 for at in range(3)] for first in range(PARTITIONS)]
    topic = NewTopic(TOPIC, PARTITIONS, replica_assignment=replicas)
    admin = AdminClient({"bootstrap.servers": bootstrap})
    admin.create_topics([topic], request_timeout=80, operation_timeout=60)[TOPIC].result()

    def acknowledged(error: KafkaError | None, message: Message) -> None:
        if error is None:
            print(message.partition(), (message.value() or b"").decode(), flush=True)

    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
    for number in count():
        if stop.exists():
            break
        producer.produce(TOPIC, str(number), partition=number % 3, on_delivery=acknowledged)
        producer.poll(0.05)
    sys.exit(producer.flush(80))


def consume(bootstrap: str) -> None:
    config: dict[str, str | int | float | bool] = {
        "bootstrap.servers": bootstrap,
        "group.id": "billing",
        "auto.offset.reset": "earliest",
        "enable.partition.eof": True,
    }
    members = [Consumer(config), Consumer(config)]
    received: list[list[int]] = [[], []]
    finished: set[int | None] = set()
    for member in members:
        member.subscribe([TOPIC])
    while len(finished) < PARTITIONS or not all(member.assignment() for member in members):
        for member, values in zip(members, received, strict=True):
            for message in member.consume(1000, 0.2):
                error = message.error()
                if error is None:
                    values.append(int(message.value() or b""))
                elif error.code() == KafkaError._PARTITION_EOF:
                    finished.add(message.partition())
    brokers = members[0].list_topics(TOPIC, timeout=60).brokers.values()
    print(json.dumps({"received": received, "brokers": sorted(it.host for it in brokers)}))
    for member in members:
        member.close()


if __name__ == "__main__":
    if sys.argv[1] == "produce":
        produce(sys.argv[2], Path(sys.argv[3]))
    else:
        consume(sys.argv[2])
