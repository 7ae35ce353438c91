"""A source that reads the partitions of a Kafka topic, and a sink that writes to a topic.

The source joins no consumer group, and commits no offsets to Kafka: its node has them.  It reads
only committed records.  Offsets have gaps, where records were aborted or compacted, and where a
transaction has left its marker.  So only the broker's end-of-partition event says that a partition
has nothing more.  That event also comes at an open transaction.  So a source that ends its input
goes on to the high watermark, which is behind all records, committed or not.

A broker may lose the tail of its log, and give the same offsets to other records.  These have a
later leader epoch.  So a position has the epoch of its last record, and the broker says where that
epoch has ended (KIP-320).

The sink writes the results, and its cursors to a second topic, in one transaction.  Its
`transactional.id` is always the same, so a new sink fences the old one.
"""

from __future__ import annotations

import json
import logging
import math
import time
from collections import defaultdict, deque
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, urlsplit

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.runtime.input.stream_records import LONGEST
from bloomish.runtime.operate.pipes.file_pipes import json_objects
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
    from confluent_kafka.admin import (  # type: ignore[attr-defined]
        AdminClient,
        NewTopic,
        OffsetSpec,
    )
except ImportError:
    raise BloomishError(
        "Kafka needs the package confluent-kafka",
        cure="in the folder of bloomish, run `pip install '.[kafka]'`",
    ) from None

PATIENCE = 30.0
"""Seconds that a request may take."""
WAIT = 0.2
"""Seconds that a read waits for records."""
REFRESH = 2.0
"""Seconds between two looks for new partitions."""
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
TOPIC_ID = "topic_id"
"""The header of a record with cursors that names the topic which has got the results."""
log = logging.getLogger("bloomish.kafka")


class _TopicConfig:
    """What `kafka://HOST:PORT[,HOST:PORT]/TOPIC[?NAME=VALUE&...]` says."""

    def __init__(self, url: str) -> None:
        parts = urlsplit(url)
        self.name = parts.path.strip("/")
        self.settings = dict[str, Any](parse_qsl(parts.query))
        if not (parts.netloc and self.name) or "@" in parts.netloc:
            raise BloomishError(
                "this is no URL of a topic", cure="write it like kafka://127.0.0.1:9092/clicks"
            )
        if file := self.settings.pop("settings", ""):
            lines = (line.partition("=") for line in Path(file).read_text().splitlines())
            pairs = ((name.strip(), value.strip()) for name, equals, value in lines if equals)
            self.settings = {
                name: value for name, value in pairs if not name.startswith("#")
            } | self.settings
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
    def translate_errors(self) -> Iterator[None]:
        """Turn the errors of Kafka into `Unreachable`, or into another `BloomishError`."""
        try:
            yield
        except KafkaException as fault:
            error = fault.args[0]
            where = f"Kafka at {self.settings['bootstrap.servers']}"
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


class _Position(NamedTuple):
    """Where a partition goes on.  Positions of release 0.8.0 have only the first two fields."""

    offset: int | None
    topic_id: str
    epoch: int | None = None
    """The leader epoch of the last record that was read."""
    after_record: int | None = None
    """The offset after that record.  Markers and aborted records lie between it and `offset`."""


class KafkaSource(Source):
    """Reads the values of a topic as JSON.  If it `is_whole`, it waits for open transactions."""

    place_name = "offset"

    def __init__(self, url: str, is_whole: bool = False) -> None:
        self._topic = topic = _TopicConfig(url)
        self._is_whole = is_whole
        self.name = topic.name
        self._admin: Any = None
        self._consumer: Any = None
        if not all(map(str.isdecimal, topic.partitions.split(","))) and topic.partitions:
            raise BloomishError("`partitions` are numbers", cure="write ?partitions=0,2")

    def open(self, positions: Mapping[str, Any]) -> None:
        stored = {int(name): _Position(*fields) for name, fields in positions.items() if fields}
        self._positions: dict[int, _Position] = {}
        self._blocked_since: dict[int, float] = {}
        """Since when each partition waits for an open transaction."""
        self._at_end = set[int]()
        self._unread = deque[Any]()
        with self._topic.translate_errors():
            self._admin = AdminClient(self._topic.settings)
            described = self._topic.ask(self._admin).result()
            self._id = str(described.topic_id)
            if any(position.topic_id != self._id for position in stored.values()):
                raise BloomishError(
                    f"the topic {self._topic.name} was made anew, or is in another Kafka, so the "
                    "stored offsets mean nothing",
                    cure="read it with another --name, and declare "
                    "the partitions of the old source idle",
                )
            wanted = {*map(int, filter(None, self._topic.partitions.split(",")))}
            if missing := wanted - {partition.id for partition in described.partitions}:
                raise BloomishError(f"the topic {self._topic.name} has no partition {min(missing)}")
            for number in sorted(wanted or {partition.id for partition in described.partitions}):
                self._positions[number] = stored.get(number) or _Position(None, self._id)
            starts = [self._start(number) for number in self._positions]
            self._consumer = self._topic.consumer()
            self._consumer.assign(starts)
            for start in starts:
                if start.leader_epoch is not None:
                    self._consumer.seek(start)  # a seek always compares the epoch with the log
        self._asked: Any = None
        self._refreshed = time.monotonic()

    def _start(self, partition: int) -> Any:
        """Return where the consumer begins to read a partition."""
        offset, _, epoch, after_record = self._positions[partition]
        if offset is None:
            return TopicPartition(self._topic.name, partition, OFFSET_BEGINNING)
        if epoch is None or after_record is None:
            return TopicPartition(self._topic.name, partition, offset)
        # A marker may be of a later epoch than the last record, so the markers are read again,
        # unless retention has deleted them.
        if after_record < offset:
            offset = min(offset, max(after_record, self._first_offset(partition)))
        return TopicPartition(self._topic.name, partition, offset, leader_epoch=epoch)

    def _first_offset(self, partition: int) -> int:
        earliest = OffsetSpec.earliest()  # type: ignore[no-untyped-call]
        wanted = {TopicPartition(self._topic.name, partition): earliest}
        (answer,) = self._admin.list_offsets(wanted, request_timeout=PATIENCE).values()
        return int(answer.result().offset)

    def _refresh_partitions(self) -> None:
        """Ask for the partitions now and then.  After a change, the source is opened again."""
        if self._asked is not None and self._asked.done():
            asked = self._asked
            self._asked = None
            self._refreshed = time.monotonic()
            described = asked.result()
            if str(described.topic_id) != self._id:
                raise Unreachable(f"the topic {self._topic.name} was made anew")
            numbers = {partition.id for partition in described.partitions}
            if not self._topic.partitions and numbers - self._positions.keys():
                raise Unreachable(f"the topic {self._topic.name} has new partitions")
        elif self._asked is None and time.monotonic() - self._refreshed > REFRESH:
            self._asked = self._topic.ask(self._admin)

    def read(self) -> Sequence[Chunk]:
        values = defaultdict[int, list[Any]](list)
        places = defaultdict[int, list[int]](list)
        with self._topic.translate_errors():
            self._refresh_partitions()
            self._unread += () if self._unread else self._consumer.consume(RECORDS, WAIT)
            size = 0
            while self._unread and size < LONGEST:
                message = self._unread.popleft()
                number = message.partition()
                if (error := message.error()) is not None:
                    self._handle_error(error, number, message.offset())
                    continue
                offset = message.offset()
                values[number].append(message.value())
                places[number].append(offset)
                size += len(message)
                self._move(number, offset, message.leader_epoch())
            return [
                Chunk(values[number], position, self._lag(number), str(number), places[number])
                for number, position in self._positions.items()
            ]

    def _move(self, partition: int, offset: int, epoch: int | None) -> None:
        """Move a position behind a record."""
        if offset < (self._positions[partition].after_record or 0):
            log.warning(
                "%s. The source reads from the offset %s again, because of auto.offset.reset",
                self._lost_tail(partition),
                offset,
            )
        self._positions[partition] = _Position(offset + 1, self._id, epoch, offset + 1)
        self._at_end.discard(partition)
        self._blocked_since.pop(partition, None)

    def _lost_tail(self, partition: int) -> str:
        return (
            f"Kafka has lost the tail of partition {partition} of the topic {self._topic.name}, "
            f"which was read up to the offset {self._positions[partition].offset}"
        )

    def _handle_error(self, error: Any, partition: int, offset: int) -> None:
        if error.code() == KafkaError._PARTITION_EOF:
            position = self._positions[partition]
            if offset < (position.after_record or 0):  # `auto.offset.reset` has gone back
                log.warning("%s. It now ends at the offset %s", self._lost_tail(partition), offset)
                position = _Position(offset, self._id)
            self._positions[partition] = position._replace(offset=offset)
            self._at_end.add(partition)
        elif error.code() in (KafkaError._AUTO_OFFSET_RESET, KafkaError._LOG_TRUNCATION):
            raise self._lost_offset(partition, error)
        elif error.fatal() or error.code() in REFUSED:
            raise KafkaException(error)
        else:  # the client repairs this by itself
            log.info("%s", error.str())

    def _lost_offset(self, partition: int, error: Any) -> BloomishError:
        """Return why the log of a partition does not have the position."""
        position = self._positions[partition]
        if (position.offset or 0) < self._first_offset(partition):
            return BloomishError(
                f"partition {partition} of the topic {self._topic.name} no longer has the offset "
                f"{position.offset}: Kafka has deleted records that were not read",
                cure="to go on without them, add `?auto.offset.reset=earliest` to the URL, once",
            )
        rereads = "its start, so that records count twice"
        if position.epoch is not None:
            rereads = "where its log was cut"
        return BloomishError(
            f"{self._lost_tail(partition)}. Other records may have taken these offsets. "
            f"The driver says: {error.str()}",
            cure="the nodes keep the rows of the lost records. To go on, add "
            f"`?auto.offset.reset=earliest` to the URL, once. The source then reads the partition "
            f"from {rereads}. Or replay the topic into a new cluster",
        )

    def _lag(self, partition: int) -> int:
        is_at_end = partition in self._at_end
        if is_at_end and not self._is_whole:
            return 0
        _, high_watermark = self._consumer.get_watermark_offsets(
            TopicPartition(self._topic.name, partition), cached=True
        )
        offset = self._positions[partition].offset or 0
        lag = int(high_watermark) - offset
        if not is_at_end:
            return max(1, lag)
        # The high watermark may also be ahead because of records that are still on their way.
        if lag <= 0:
            self._blocked_since.pop(partition, None)
        elif (
            time.monotonic() - self._blocked_since.setdefault(partition, time.monotonic()) > REFRESH
        ):
            self._blocked_since[partition] = math.inf  # so that this is said once
            log.warning(
                "waiting: partition %s of the topic %s has an open transaction at the offset %s",
                partition,
                self._topic.name,
                offset,
            )
        return max(0, lag)

    def close(self) -> None:
        if self._consumer is not None:
            self._consumer.close()
        self._consumer = self._admin = self._asked = None


class KafkaSink(Sink):
    """Writes each result as a JSON object.  Its key columns, if any, are the record's key."""

    def __init__(self, url: str) -> None:
        self._topic = _TopicConfig(url)

    def open(self, output: str, columns: Sequence[ir.Column]) -> Sequence[Cursor]:
        topic = self._topic
        self._columns = columns
        self._cursor_topic = f"{topic.name}.{output}.cursors"
        with topic.translate_errors():
            admin = AdminClient(topic.settings)
            self._topic_id = str(topic.ask(admin).result().topic_id).encode()
            self._create_cursor_topic(admin)
            own = {
                "transactional.id": self._cursor_topic,
                "queue.buffering.max.messages": 0,
                "allow.auto.create.topics": False,  # a deleted topic must not come back unnoticed
            }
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
        consumer = self._topic.consumer()
        last = b"[]"
        headers: dict[str, bytes] = {}
        try:
            consumer.assign([TopicPartition(self._cursor_topic, 0, OFFSET_BEGINNING)])
            while (message := consumer.poll(PATIENCE)) is not None:
                if (error := message.error()) is None:
                    last = message.value()
                    headers = dict(message.headers() or ())
                elif error.code() == KafkaError._PARTITION_EOF:
                    if headers.get(TOPIC_ID, self._topic_id) != self._topic_id:
                        log.warning(
                            "warning: the topic %s was made anew, so it lacks the earlier results",
                            self._topic.name,
                        )
                    return [Cursor(*fields) for fields in json.loads(last)]
                elif error.code() not in (*UNKNOWN_TOPIC, KafkaError._UNKNOWN_PARTITION):
                    raise KafkaException(error)  # a topic that was just made may be unknown
            raise Unreachable(f"Kafka does not deliver the topic {self._cursor_topic}")
        finally:
            consumer.close()

    def write(self, results: Results, cursors: Sequence[Cursor]) -> None:
        producer = self._producer
        keys = [column.name for column in self._columns if column.key]
        with self._topic.translate_errors():
            producer.begin_transaction()
            for record in json_objects(self._columns, results):
                key = json.dumps({name: record[name] for name in keys}) if keys else None
                producer.produce(self._topic.name, json.dumps(record), key)
            headers: dict[str, Any] = {TOPIC_ID: self._topic_id}
            producer.produce(self._cursor_topic, json.dumps(cursors), "cursors", 0, headers=headers)
            producer.commit_transaction(PATIENCE)

    def close(self) -> None:
        self._producer.purge()
        del self._producer
