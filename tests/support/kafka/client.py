"""A test's view of Apache Kafka, through librdkafka.

    client.py JARS shared FOLDER     uses the broker of the run with this folder
    client.py JARS own BROKERS       runs brokers until stdin ends

It prints the facts of the cluster. Then each line of stdin is `[method of Client, arguments]` in JSON, and gets a line with
the result. The names of topics get a prefix of this process.
"""

import json
import re
import secrets
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable
from concurrent.futures import Future
from functools import cached_property
from typing import Any

import servers
import tokens
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AclBinding, AclBindingFilter, AdminClient, NewPartitions, NewTopic, OffsetSpec
from servers import PATIENCE

Json = dict[str, Any]


def until(is_so: Callable[[], object]) -> None:
    """Brokers learn of a change a moment after it is confirmed."""
    end, error = time.monotonic() + PATIENCE, None
    while time.monotonic() < end:
        try:
            if is_so():
                return
        except KafkaException as raised:
            error = raised
        time.sleep(0.1)
    raise TimeoutError from error


def results(futures: dict[Any, Future[Any]]) -> list[Any]:
    return [it.result(PATIENCE) for it in futures.values()]


class Client:
    def __init__(self, facts: dict[str, str], cluster: servers.Cluster | None) -> None:
        self.facts, self.cluster = facts, cluster
        self.prefix = f"k{secrets.token_hex(4)}.t."
        self.settings: Json = {"bootstrap.servers": facts["PLAINTEXT"], "log_level": 0, "enable.metrics.push": False}
        if cluster:
            # These let it get past a frozen broker.
            self.settings |= {"socket.timeout.ms": 10_000, "socket.connection.setup.timeout.ms": 3000}
            self.settings |= {"topic.metadata.refresh.interval.ms": 2000}
        self.admin = AdminClient(self.settings)
        self.producers: dict[str, Producer] = {}
        self.sizes: dict[str, int] = {}
        self.issued: list[float] = []

    def partitions(self, topic: str, offset: int = -1001) -> list[TopicPartition]:
        return [TopicPartition(self.prefix + topic, at, offset) for at in range(self.sizes[topic])]

    def consumer(self, group: str, settings: Json) -> Consumer:
        return Consumer({**self.settings, "group.id": group, "enable.auto.commit": False, **settings})

    @cached_property
    def group(self) -> Consumer:
        return self.consumer("logs", {})

    def producer(self, settings: Json) -> Producer:
        if (name := json.dumps(settings)) not in self.producers:
            as_java = {"partitioner": "murmur2_random", "enable.idempotence": True, "max.in.flight": 1}
            self.producers[name] = Producer({**self.settings, **as_java, "linger.ms": 1000, **settings})
            self.producers[name].list_topics("__consumer_offsets", PATIENCE)
            if "transactional.id" in settings:
                self.producers[name].init_transactions(PATIENCE)
        return self.producers[name]

    def create(self, topic: str, partitions: int = 3, settings: Json | None = None, spread: bool = False) -> None:
        """Takes names between spaces. With `spread`, partition N has its only replica on broker N."""
        shape: Json = {"replica_assignment": [[at] for at in range(partitions)]} if spread else {}
        new = [NewTopic(self.prefix + it, partitions, config=settings or {}, **shape) for it in topic.split()]
        results(self.admin.create_topics(new, request_timeout=PATIENCE))
        self.sizes |= dict.fromkeys(topic.split(), partitions)

        def are_served() -> list[list[int]]:
            # librdkafka remembers for minutes that a topic had no leader, and only a listing asks the broker again.
            self.admin.list_topics(timeout=10)
            return [self.ends(name) for name in topic.split()]

        until(are_served)

    def delete(self, topic: str) -> None:
        results(self.admin.delete_topics([self.prefix + topic]))
        until(lambda: self.prefix + topic not in self.admin.list_topics(timeout=PATIENCE).topics)
        self.forget()

    def grow(self, topic: str, partitions: int) -> None:
        results(self.admin.create_partitions([NewPartitions(self.prefix + topic, partitions)]))
        self.sizes[topic] = partitions
        until(lambda: len(self.admin.list_topics(timeout=10).topics[self.prefix + topic].partitions) == partitions)
        self.forget()

    def forget(self) -> None:
        """Drops the clients, which remember the ids of topics and their own sequence numbers."""
        self.producers.clear()
        self.admin = AdminClient(self.settings)
        self.__dict__.pop("group", None)

    def delete_records(self, topic: str, partition: int, before: int) -> None:
        results(self.admin.delete_records([TopicPartition(self.prefix + topic, partition, before)]))

    def rule(self, operation: str, kind: str, name: str) -> tuple[str, ...]:
        name = self.prefix + name if kind == "topic" else name
        return kind, name, "literal", f"User:{servers.USER}", "*", operation, "allow"

    def allow(self, operation: str, names: str, kind: str = "topic") -> None:
        rules = [self.rule(operation, kind, name) for name in names.split()]
        results(self.admin.create_acls([AclBinding(*it) for it in rules], request_timeout=PATIENCE))

    def revoke(self, operation: str, topic: str) -> None:
        results(self.admin.delete_acls([AclBindingFilter(*self.rule(operation, "topic", topic))]))

    def ends(self, topic: str) -> list[int]:
        asked = dict.fromkeys(self.partitions(topic), OffsetSpec.latest())
        return [it.offset for it in results(self.admin.list_offsets(asked, request_timeout=10))]

    def committed(self, topic: str) -> list[int]:
        found: list[TopicPartition] = []
        until(lambda: found.extend(self.group.committed(self.partitions(topic), PATIENCE)) or found)
        return [it.offset for it in found]

    def metadata(self, topic: str) -> str:
        """What was committed with the group's offset in the first partition."""
        return str(self.group.committed(self.partitions(topic), PATIENCE)[0].metadata)

    def commit(self, topic: str, offsets: list[int], metadata: str = "") -> None:
        each = [TopicPartition(self.prefix + topic, at, offset, metadata) for at, offset in enumerate(offsets)]
        until(lambda: self.group.commit(offsets=each, asynchronous=False))

    def send(self, topic: str, records: list[Json], settings: Json | None = None) -> None:
        """A record has the arguments of `produce`. A key or a value may be a list of bytes."""
        producer = self.producer(settings or {})
        errors: list[KafkaError | None] = []
        producer.list_topics(self.prefix + topic, PATIENCE)
        for record in records:
            fields = {name: bytes(it) if isinstance(it, list) else it for name, it in record.items()}
            producer.produce(self.prefix + topic, **fields, on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(PATIENCE) == 0 and not any(errors), set(map(str, errors))

    def transaction(self, step: str, settings: Json) -> None:
        """The step is begin, commit or abort."""
        getattr(self.producer(settings), f"{step}_transaction")()

    def read(self, topic: str) -> list[Json]:
        consumer = self.consumer("onlooker", {"enable.partition.eof": True, "fetch.wait.max.ms": 10})
        consumer.assign(self.partitions(topic, -2))
        found, left = [], set(range(self.sizes[topic]))
        while left:
            message = consumer.poll(PATIENCE)
            assert message is not None, f"the partitions {left} of {topic} do not end"
            if not message.error():
                headers = {name: value.decode() for name, value in message.headers() or []}
                found.append({"headers": headers, "value": (message.value() or b"").decode()})
            elif message.error().code() == KafkaError._PARTITION_EOF:
                left.discard(message.partition())
        consumer.close()
        return found

    def signal(self, broker: int, name: str) -> None:
        assert self.cluster, "other tests use this broker"
        self.cluster.signal(broker, name)

    def start(self, broker: int) -> None:
        assert self.cluster, "other tests use this broker"
        self.cluster.start(broker)
        self.forget()

    def in_sync(self) -> None:
        """Waits until every replica has caught up."""

        def is_so() -> bool:
            each = [at for it in self.admin.list_topics(timeout=10).topics.values() for at in it.partitions.values()]
            return all(at.leader >= 0 and len(at.isrs) == len(at.replicas) for at in each)

        until(is_so)

    def token(self, seconds: int) -> str:
        return tokens.token(seconds)

    def token_url(self, seconds: int) -> str:
        return tokens.serve(f"{self.facts['folder']}/server.pem", seconds, self.issued)

    def outlive_tokens(self) -> None:
        """Waits until all tokens that were issued so far have expired."""
        last = max(self.issued)
        until(lambda: time.time() > last)

    def received(self, pid: int) -> int:
        """The bytes that the open connections of a process have received on SASL_PLAINTEXT."""
        peers = " or ".join(f"dst {it}" for it in self.facts["SASL_PLAINTEXT"].split(","))
        lines = subprocess.check_output(["ss", "-HtinpO", peers], text=True)
        return sum(map(int, re.findall(rf"pid={pid},.*bytes_received:(\d+)", lines)))

    def delays(self, topic: str, value: str, url: str, count: int) -> list[tuple[float, float]]:
        """Times in milliseconds how long messages take to reach librdkafka, and to change the response of the URL."""
        producer, beside = self.producer({"linger.ms": 0}), self.consumer("onlooker", {})
        beside.assign([TopicPartition(self.prefix + topic, *it) for it in enumerate(self.ends(topic))])
        http, delays = urllib.request.build_opener(urllib.request.ProxyHandler({})), []
        for number in range(count):
            # The messages meet the waiting fetches at all ages.
            time.sleep(0.05 + number * 0.137 % 0.5)
            before, start = http.open(url).read(), time.monotonic()
            producer.produce(self.prefix + topic, value, partition=number % self.sizes[topic])
            assert beside.poll(PATIENCE)
            reached = time.monotonic()
            while http.open(url).read() == before:
                assert time.monotonic() < start + PATIENCE, "a message has no effect"
                time.sleep(0.001)
            delays.append((1000 * (reached - start), 1000 * (time.monotonic() - start)))
        beside.close()
        return delays


def serve(client: Client) -> None:
    print(json.dumps({**client.facts, "prefix": client.prefix}), flush=True)
    for line in sys.stdin:
        method, arguments = json.loads(line)
        print(json.dumps(getattr(client, method)(**arguments)), flush=True)


def main(jars: str, kind: str, argument: str) -> None:
    if kind == "shared":
        with servers.shared(jars, argument) as facts:
            serve(Client(facts, None))
    else:
        with servers.running(jars, int(argument)) as cluster:
            serve(Client(cluster.facts(), cluster))


main(*sys.argv[1:])
