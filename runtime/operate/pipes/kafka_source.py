"""A source that reads the partitions of a Kafka topic.

The source joins no consumer group, and commits no offsets to Kafka: its node has them.  It reads
only committed records.  Offsets have gaps, where records were aborted or compacted, and where a
transaction has left its marker.  So only the broker's end-of-partition event says that a partition
has nothing more.  That event also comes at an open transaction.  So a source that ends its input
goes on to the high watermark, which is behind all records, committed or not.

A broker may lose the tail of its log, and give the same offsets to other records.  These have a
later leader epoch.  So a position has the epoch of its last record, and the broker says where that
epoch has ended (KIP-320).

A stored position without an epoch gets it with the next record.  Until then, the
source notices only a log that ends before the position.
"""

import logging
import math
import time
from collections import defaultdict, deque
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from confluent_kafka import (
    OFFSET_BEGINNING,
    IsolationLevel,
    KafkaError,
    KafkaException,
    TopicPartition,
)
from confluent_kafka.admin import (  # type: ignore[attr-defined]
    OffsetSpec,
)

from bloomish.ir.errors import BloomishError
from bloomish.ir.scalars import EPOCH
from bloomish.runtime.input.record_parsing import LONGEST, UnreadableRecord
from bloomish.runtime.operate.pipes import kafka_settings
from bloomish.runtime.operate.pipes.kafka_topic import TIMEOUT, TopicConfig, stops_a_consumer
from bloomish.runtime.operate.pipes.source_sink_interface import (
    Chunk,
    Record,
    Source,
    Unreachable,
)

WAIT = 0.2
"""Seconds that a read waits for records."""
REFRESH = 2.0
"""Seconds between two looks for new partitions."""
RECORDS = 10_000
"""How many records one read takes at most."""
EXPANSION = 8
"""A read takes this many times fewer bytes if it is decoded, so that its rows fit one message."""
MILLISECOND = timedelta(milliseconds=1)
log = logging.getLogger("bloomish.kafka")


class _Position(NamedTuple):
    """Where a partition goes on.  A stored position may have only the first two fields."""

    offset: int | None
    topic_id: str
    epoch: int | None = None
    """The leader epoch of the last record that was read."""
    after_record: int | None = None
    """The offset after that record.  Markers and aborted records lie between it and `offset`."""


class KafkaSource(Source):
    """Reads a topic of JSON or Avro.  If it `is_whole`, it waits for open transactions."""

    place_name = "offset"

    def __init__(self, url: str, is_whole: bool = False) -> None:
        self._topic = topic = TopicConfig(url)
        self._is_whole = is_whole
        self.name = topic.name
        self._admin: Any = None
        self._consumer: Any = None
        if not all(map(str.isdecimal, topic.partitions.split(","))) and topic.partitions:
            raise BloomishError("`partitions` are numbers", fix="write ?partitions=0,2")
        self._begin = kafka_settings.parse_start(
            topic.settings.pop("start", kafka_settings.BEGINNING)
        )
        self._avro = kafka_settings.take_avro_decoder(topic.settings)
        self._is_first_open = True
        self._driver_log = kafka_settings.DriverLog(topic.settings)
        for warning in kafka_settings.find_ignored_settings(topic.settings):
            log.warning("warning: %s", warning)

    def open(self, positions: Mapping[str, Any]) -> None:
        stored = {int(name): _Position(*fields) for name, fields in positions.items() if fields}
        self._positions: dict[int, _Position] = {}
        self._blocked_since: dict[int, float] = {}
        """Since when each partition waits for an open transaction."""
        self._at_end = set[int]()
        self._unread = deque[Any]()
        with self._topic.translate_errors():
            self._admin = self._topic.admin()
            described = self._topic.result(self._admin, self._topic.ask(self._admin))
            self._id = str(described.topic_id)
            if any(position.topic_id != self._id for position in stored.values()):
                raise BloomishError(
                    f"the topic {self._topic.name} was made anew, or is in another Kafka, so the "
                    "stored offsets mean nothing",
                    fix="read it with another --name. Then run `bloomish admin idle NAME` for "
                    "each partition of the old source, or they hold all results back",
                )
            wanted = {*map(int, filter(None, self._topic.partitions.split(",")))}
            if missing := wanted - {partition.id for partition in described.partitions}:
                raise BloomishError(f"the topic {self._topic.name} has no partition {min(missing)}")
            for number in sorted(wanted or {partition.id for partition in described.partitions}):
                self._positions[number] = stored.get(number) or _Position(None, self._id)
            self._apply_start(is_new=not stored)
            self._leaderless = _partitions_without_leader(described)
            starts = [self._start(number) for number in self._positions]
            self._consumer = self._topic.consumer(**self._driver_log.settings)
            self._consumer.assign(starts)
            for start in starts:
                if start.leader_epoch is not None:
                    self._consumer.seek(start)  # a seek always compares the epoch with the log
        self._asked: Any = None
        self._refreshed = time.monotonic()

    def _apply_start(self, is_new: bool) -> None:
        """Move a new source to the end of the topic, or to a time, if the URL asks for that."""
        is_first_open, self._is_first_open = self._is_first_open, False
        if self._begin == kafka_settings.BEGINNING:
            return
        if not is_new:
            if is_first_open:
                log.warning("warning: start is ignored: the source goes on at its stored offsets")
            return
        offsets = self._list_offsets(OffsetSpec.latest(), [*self._positions])  # type: ignore[no-untyped-call]
        if isinstance(self._begin, datetime):
            milliseconds = max(0, (self._begin - EPOCH) // MILLISECOND)
            found = self._list_offsets(OffsetSpec.for_timestamp(milliseconds), [*offsets])
            offsets |= {number: offset for number, offset in found.items() if offset >= 0}
        self._positions = {
            number: _Position(offsets[number], self._id) for number in self._positions
        }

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
        return self._list_offsets(OffsetSpec.earliest(), [partition])[partition]  # type: ignore[no-untyped-call]

    def _list_offsets(self, which: Any, partitions: Sequence[int]) -> dict[int, int]:
        wanted = {TopicPartition(self._topic.name, number): which for number in partitions}
        answers = self._admin.list_offsets(
            wanted, isolation_level=IsolationLevel.READ_COMMITTED, request_timeout=TIMEOUT
        )
        return {
            asked.partition: int(self._topic.result(self._admin, answer).offset)
            for asked, answer in answers.items()
        }

    def _refresh_partitions(self) -> None:
        """Ask for the partitions now and then.  After a change, the source is opened again."""
        if self._asked is not None and self._asked.done():
            asked = self._asked
            self._asked = None
            self._refreshed = time.monotonic()
            described = self._topic.result(self._admin, asked)
            self._leaderless = _partitions_without_leader(described)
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
            is_decoded = self.needs_metadata or self._avro is not None
            most = LONGEST // EXPANSION if is_decoded else LONGEST
            while self._unread and size < most:
                message = self._unread.popleft()
                number = message.partition()
                if (error := message.error()) is not None:
                    self._handle_error(error, number, message.offset())
                    continue
                offset = message.offset()
                values[number].append(self._decode(message) if is_decoded else message.value())
                places[number].append(offset)
                size += len(message)
                self._move(number, offset, message.leader_epoch())
            chunks = [
                Chunk(values[number], position, self._lag(number), str(number), places[number])
                for number, position in self._positions.items()
            ]
        blocked = (number for number, since in self._blocked_since.items() if since == math.inf)
        self.open_transactions = [*map(str, blocked)]
        return chunks

    def _decode(self, message: Any) -> Any:
        """Return the value of a message, or its `Record` if that is needed."""
        value = self._avro.decode_value(message.value()) if self._avro else message.value()
        if not self.needs_metadata:
            return value
        key = self._avro.decode_key(message.key()) if self._avro else message.key()
        moment = None
        with suppress(OverflowError):  # a producer may write any number
            if (milliseconds := message.timestamp()[1]) >= 0:
                moment = EPOCH + milliseconds * MILLISECOND
        try:
            headers = dict(message.headers() or ())
        except UnicodeDecodeError, SystemError:
            headers = {}
            value = UnreadableRecord("the name of a header is not UTF-8", value)
        return Record(key, value, headers, moment, message.partition(), message.offset())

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
        elif stops_a_consumer(error):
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
                fix="to go on without them, add `?auto.offset.reset=earliest` to the URL, once",
            )
        rereads = "its start, so that records count twice"
        if position.epoch is not None:
            rereads = "where its log was cut"
        return BloomishError(
            f"{self._lost_tail(partition)}. Other records may have taken these offsets. "
            f"The driver says: {error.str()}",
            fix="the nodes keep the rows of the lost records. To go on, add "
            f"`?auto.offset.reset=earliest` to the URL, once. The source then reads the partition "
            f"from {rereads}. Or replay the topic into a new cluster",
        )

    def _lag(self, partition: int) -> int:
        is_at_end = partition in self._at_end
        if self.may_become_idle:  # a partition is not known to be empty while its broker is silent
            is_silent = time.monotonic() - self._refreshed > 2 * REFRESH
            is_at_end &= not (is_silent or partition in self._leaderless)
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
        return max(0, lag) if self.may_become_idle or self._is_whole else 0

    def close(self) -> None:
        if self._consumer is not None:
            self._consumer.close()
        self._consumer = self._admin = self._asked = None


def _partitions_without_leader(described: Any) -> set[int]:
    return {
        partition.id
        for partition in described.partitions
        if partition.leader is None or partition.leader.id < 0
    }
