"""A source that reads the partitions of a Kafka topic, and a sink that writes to a topic.

The source joins no consumer group, and commits no offsets to Kafka: its node has them.  It reads
only committed records.  Offsets have gaps, where records were aborted or compacted, and where a
transaction has left its marker.  So only the broker's end-of-partition event says that a partition
has nothing more.

The sink writes the results, and its cursors to a second topic, in one transaction.  Its
`transactional.id` is always the same, so a new sink fences the old one.
"""

from __future__ import annotations

import json
import logging
import time
from collections import defaultdict, deque
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.runtime.input.stream_records import LONGEST
from bloomish.runtime.operate.pipes.files import json_objects
from bloomish.runtime.operate.pipes.interface import (
    Chunk,
    Cursor,
    Results,
    Sink,
    Source,
    Unreachable,
)

try:
    from confluent_kafka import (
        OFFSET_BEGINNING,
        Consumer,
        KafkaError,
        KafkaException,
        Producer,
        TopicCollection,
        TopicPartition,
    )
    from confluent_kafka.admin import AdminClient, NewTopic  # type: ignore[attr-defined]
except ImportError:
    raise BloomishError(
        "Kafka needs the package confluent-kafka",
        cure="in the folder of bloomish, run `pip install '.[kafka]'`",
    ) from None

PATIENCE, WAIT, REFRESH = 30.0, 0.2, 2.0
"""Seconds that a request may take, that a read waits for records, and between two looks for new
partitions."""
RECORDS = 10_000
"""How many records one read takes at most."""
UNKNOWN_TOPIC = (KafkaError.UNKNOWN_TOPIC_OR_PART, KafkaError._UNKNOWN_TOPIC)
FENCED = (KafkaError._FENCED, KafkaError.PRODUCER_FENCED)
REFUSED = (
    KafkaError._INVALID_ARG,
    KafkaError.MSG_SIZE_TOO_LARGE,
    KafkaError.INVALID_RECORD,
    KafkaError.TOPIC_EXCEPTION,
    KafkaError.TOPIC_AUTHORIZATION_FAILED,
    KafkaError.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
)
"""The errors that another attempt would only repeat."""
log = logging.getLogger("bloomish.kafka")


class _Topic:
    """What `kafka://HOST:PORT[,HOST:PORT]/TOPIC[?NAME=VALUE&...]` says."""

    def __init__(self, url: str) -> None:
        parts = urlsplit(url)
        self.name, self.settings = parts.path.strip("/"), dict[str, Any](parse_qsl(parts.query))
        if not (parts.netloc and self.name) or "@" in parts.netloc:
            raise BloomishError(
                "this is no URL of a topic", cure="write it like kafka://127.0.0.1:9092/clicks"
            )
        if file := self.settings.pop("settings", ""):
            lines = (line.partition("=") for line in Path(file).read_text().splitlines())
            pairs = ((name.strip(), value.strip()) for name, equals, value in lines if equals)
            self.settings = {n: v for n, v in pairs if not n.startswith("#")} | self.settings
        self.partitions: str = self.settings.pop("partitions", "")
        self.settings |= {"bootstrap.servers": parts.netloc, "enable.metrics.push": False}
        self.settings.setdefault("log_level", 2)  # errors come as events, too

    def consumer(self) -> Any:
        """Return a consumer that reads only committed records, and leaves no trace in Kafka."""
        defaults = {
            "auto.offset.reset": "error",
            "group.id": "bloomish",
            "fetch.queue.backoff.ms": 20,
        }
        own = {"enable.auto.commit": False, "enable.partition.eof": True}
        return Consumer(defaults | self.settings | own | {"isolation.level": "read_committed"})

    @contextmanager
    def errors(self) -> Iterator[None]:
        """Turn the errors of Kafka into `Unreachable`, or into another `BloomishError`."""
        try:
            yield
        except KafkaException as fault:
            error, where = fault.args[0], f"Kafka at {self.settings['bootstrap.servers']}"
            if error.code() in FENCED:
                raise BloomishError(
                    f"a newer sink writes to the topic {self.name}, so this one stops"
                ) from None
            if error.code() in REFUSED:
                raise BloomishError(
                    f"{where} refuses: {error.str()}", cure="change the topic or the settings"
                ) from None
            if error.code() in UNKNOWN_TOPIC:
                raise Unreachable(f"{where} has no topic {self.name}", cure="create it") from None
            raise Unreachable(f"{where}: {error.str()}") from None

    def ask(self, admin: Any) -> Any:
        """Return a future for the id and the partitions of the topic."""
        asked = admin.describe_topics(TopicCollection([self.name]), request_timeout=PATIENCE)
        return asked[self.name]


class KafkaSource(Source):
    """Reads the values of a topic as JSON.  A position is an offset and the topic's id."""

    place_name = "offset"

    def __init__(self, url: str) -> None:
        self._topic = topic = _Topic(url)
        self.name = topic.name
        self._admin: Any = None
        self._consumer: Any = None
        if not all(map(str.isdecimal, topic.partitions.split(","))) and topic.partitions:
            raise BloomishError("`partitions` are numbers", cure="write ?partitions=0,2")

    def open(self, positions: Mapping[str, Any]) -> None:
        stored = {int(name): one for name, one in positions.items() if one}
        self._offsets: dict[int, int | None] = {}
        """For each partition: the next offset, if that is known."""
        self._at_end, self._unread = set[int](), deque[Any]()
        with self._topic.errors():
            self._admin = AdminClient(self._topic.settings)
            described = self._topic.ask(self._admin).result()
            self._id = str(described.topic_id)
            if any(topic_id != self._id for _, topic_id in stored.values()):
                raise BloomishError(
                    f"the topic {self._topic.name} was made anew, or is in another Kafka, so the "
                    "stored offsets mean nothing",
                    cure="read it with another --name, and declare "
                    "the partitions of the old source idle",
                )
            wanted = {*map(int, filter(None, self._topic.partitions.split(",")))}
            if missing := wanted - {one.id for one in described.partitions}:
                raise BloomishError(f"the topic {self._topic.name} has no partition {min(missing)}")
            for number in sorted(wanted or {one.id for one in described.partitions}):
                self._offsets[number] = stored[number][0] if number in stored else None
            starts = (
                (n, OFFSET_BEGINNING if at is None else at) for n, at in self._offsets.items()
            )
            self._consumer = self._topic.consumer()
            self._consumer.assign([TopicPartition(self._topic.name, *one) for one in starts])
        self._asked: Any = None
        self._refreshed = time.monotonic()

    def _look_for_partitions(self) -> None:
        """Ask for the partitions now and then.  After a change, the source is opened again."""
        if self._asked is not None and self._asked.done():
            asked, self._asked, self._refreshed = self._asked, None, time.monotonic()
            described = asked.result()
            if str(described.topic_id) != self._id:
                raise Unreachable(f"the topic {self._topic.name} was made anew")
            numbers = {one.id for one in described.partitions}
            if not self._topic.partitions and numbers - self._offsets.keys():
                raise Unreachable(f"the topic {self._topic.name} has new partitions")
        elif self._asked is None and time.monotonic() - self._refreshed > REFRESH:
            self._asked = self._topic.ask(self._admin)

    def read(self) -> Sequence[Chunk]:
        values, places = defaultdict[int, list[Any]](list), defaultdict[int, list[int]](list)
        with self._topic.errors():
            self._look_for_partitions()
            self._unread += () if self._unread else self._consumer.consume(RECORDS, WAIT)
            size = 0
            while self._unread and size < LONGEST:
                message = self._unread.popleft()
                number = message.partition()
                if (error := message.error()) is not None:
                    self._handle(error, number, message.offset())
                    continue
                values[number].append(message.value())
                places[number].append(offset := message.offset())
                self._offsets[number], size = offset + 1, size + len(message)
                self._at_end.discard(number)
            return [
                Chunk(values[n], (offset, self._id), self._lag(n), str(n), places[n])
                for n, offset in self._offsets.items()
            ]

    def _handle(self, error: Any, partition: int, offset: int) -> None:
        if error.code() == KafkaError._PARTITION_EOF:
            self._offsets[partition] = offset
            self._at_end.add(partition)
        elif error.code() == KafkaError._AUTO_OFFSET_RESET:
            raise BloomishError(
                f"partition {partition} of the topic {self._topic.name} no longer has the offset "
                f"{self._offsets.get(partition)}: Kafka has deleted records that were not read",
                cure="to go on without them, add `?auto.offset.reset=earliest` to the URL, once",
            )
        elif error.fatal() or error.code() in REFUSED:
            raise KafkaException(error)
        else:  # the client repairs this by itself
            log.info("%s", error.str())

    def _lag(self, partition: int) -> int:
        if partition in self._at_end:
            return 0
        ends = self._consumer.get_watermark_offsets(
            TopicPartition(self._topic.name, partition), cached=True
        )
        return max(1, int(ends[1]) - (self._offsets[partition] or 0))

    def close(self) -> None:
        if self._consumer is not None:
            self._consumer.close()
        self._consumer = self._admin = self._asked = None


class KafkaSink(Sink):
    """Writes each result as a JSON object.  Its key columns, if any, are the record's key."""

    def __init__(self, url: str) -> None:
        self._topic = _Topic(url)

    def open(self, output: str, columns: Sequence[ir.Column]) -> Sequence[Cursor]:
        topic, self._columns = self._topic, columns
        self._cursor_topic = f"{topic.name}.{output}.cursors"
        with topic.errors():
            admin = AdminClient(topic.settings)
            topic.ask(admin).result()
            self._create_cursor_topic(admin)
            own = {"transactional.id": self._cursor_topic, "queue.buffering.max.messages": 0}
            self._producer = Producer(topic.settings | own)
            # This ends the open transaction of an older sink, so the cursors can no longer change.
            self._producer.init_transactions(PATIENCE)
            return self._stored_cursors()

    def _create_cursor_topic(self, admin: Any) -> None:
        if self._cursor_topic not in admin.list_topics(timeout=PATIENCE).topics:
            settings = {"cleanup.policy": "compact", "segment.bytes": str(1 << 24)}
            new = NewTopic(self._cursor_topic, 1, config=settings)
            try:
                admin.create_topics([new], request_timeout=PATIENCE)[self._cursor_topic].result()
            except KafkaException as fault:
                if fault.args[0].code() != KafkaError.TOPIC_ALREADY_EXISTS:
                    raise

    def _stored_cursors(self) -> list[Cursor]:
        consumer, last = self._topic.consumer(), b"[]"
        try:
            consumer.assign([TopicPartition(self._cursor_topic, 0, OFFSET_BEGINNING)])
            while (message := consumer.poll(PATIENCE)) is not None:
                if (error := message.error()) is None:
                    last = message.value()
                elif error.code() == KafkaError._PARTITION_EOF:
                    return [Cursor(*one) for one in json.loads(last)]
                elif error.code() not in (*UNKNOWN_TOPIC, KafkaError._UNKNOWN_PARTITION):
                    raise KafkaException(error)  # a topic that was just made may be unknown
            raise Unreachable(f"Kafka does not deliver the topic {self._cursor_topic}")
        finally:
            consumer.close()

    def write(self, results: Results, cursors: Sequence[Cursor]) -> None:
        producer, keys = self._producer, [one.name for one in self._columns if one.key]
        with self._topic.errors():
            producer.begin_transaction()
            for one in json_objects(self._columns, results):
                key = json.dumps({name: one[name] for name in keys}) if keys else None
                producer.produce(self._topic.name, json.dumps(one), key)
            producer.produce(self._cursor_topic, json.dumps(cursors), "cursors", 0)
            producer.commit_transaction(PATIENCE)

    def close(self) -> None:
        self._producer.purge()
        del self._producer
