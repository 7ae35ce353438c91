"""A sink that writes to a Kafka topic.

The sink writes the results, and its cursors to a second topic, in one transaction.  Its
`transactional.id` is always the same, so a new sink fences the old one.

A producer is also fenced when its own transaction times out.  So each record with cursors has the
*epoch* of its sink, and a new sink first commits a greater one.  After an error, a sink reads that
epoch before it takes the `transactional.id` again.

The sink creates the topic of its cursors with as many replicas as the results have.  It also copies
their `min.insync.replicas`, if it may read that setting.  It warns if an existing topic of cursors
has fewer replicas.  If a managed broker refuses small segments, the sink takes larger ones.  If it
refuses the topic, the error says how to create it.

A topic's `max.message.bytes` applies to a whole batch of records.  If a batch exceeds it, the sink
sends smaller ones.  So only a single record that is too large is refused.
"""

import json
import logging
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from confluent_kafka import (
    OFFSET_BEGINNING,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import (  # type: ignore[attr-defined]
    ConfigResource,
    ConfigSource,
    NewTopic,
)

from bloomish import ir
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.runtime.operate.pipes.driver_errors import (
    KAFKA,
    ErrorClass,
    Transient,
    classify,
    is_permanent,
)
from bloomish.runtime.operate.pipes.file_sink import json_objects
from bloomish.runtime.operate.pipes.kafka_topic import TIMEOUT, TopicConfig, stops_a_consumer
from bloomish.runtime.operate.pipes.source_sink_interface import (
    Cursor,
    Replaced,
    Results,
    Unreachable,
)
from bloomish.runtime.operate.pipes.upserts import UpsertingSink

TOPIC_ID = "topic_id"
"""The header of a record with cursors that names the topic which has got the results."""
EPOCH = "epoch"
"""The header of such a record that tells a newer sink from an older one."""
PARTITIONER = "partitioner"
"""The header of such a record that names the partitioner of the results."""
JAVA_PARTITIONER = "murmur2_random"
EARLIER_PARTITIONER = "consistent_random"
"""The default of librdkafka.  A topic whose records have no such header was written with it."""
BATCH_BYTES = 1_000_000
"""The default of `batch.size`.  A topic's limit applies to a whole batch of records."""
SEGMENT_SIZES = 1 << 24, 1 << 26, None
"""The sizes of a segment that the sink asks for, in this order.  None is the broker's default.
Kafka compacts only full segments, so small ones shorten a start.  A managed broker may refuse them.
"""
REFUSED_SETTINGS = (
    KafkaError.POLICY_VIOLATION,
    KafkaError.INVALID_CONFIG,
    KafkaError.INVALID_REQUEST,
)
log = logging.getLogger("bloomish.kafka")


class _Stored(NamedTuple):
    """The last record of the topic with the cursors."""

    cursors: list[Cursor]
    topic_id: bytes
    epoch: int
    partitioner: str


class KafkaSink(UpsertingSink):
    """Writes each result as a JSON object.  Its key columns, if any, are the record's key."""

    def __init__(self, url: str) -> None:
        self._topic = TopicConfig(url)
        self._producer: Any = None
        self._epoch: int | None = None
        settings = self._topic.settings
        self._given_partitioner = settings.get("partitioner", settings.get("topic.partitioner"))
        self._partitioner: str = self._given_partitioner or JAVA_PARTITIONER
        self._batch_bytes = BATCH_BYTES
        self._delivery_errors: list[Any] = []

    def open(self, output: str, columns: Sequence[ir.Column]) -> Sequence[Cursor]:
        topic = self._topic
        self._columns = columns
        self._cursor_topic = f"{topic.name}.{output}.cursors"
        self.close()
        with topic.translate_errors():
            admin = topic.admin()
            self._topic_id = str(topic.result(admin, topic.ask(admin)).topic_id).encode()
            self._prepare_cursor_topic(admin)
            if self._epoch is not None:
                self._read_stored()  # a replaced sink must not fence its successor
            stored = self._take_over()
            epoch = self._epoch or stored.epoch + 1
            if epoch != stored.epoch:
                self._commit([], stored._replace(epoch=epoch))
        self._epoch = epoch
        if stored.topic_id != self._topic_id:
            log.warning(
                "warning: the topic %s was made anew, so it lacks the earlier results", topic.name
            )
        has_results = any(cursor.number for cursor in stored.cursors)
        if has_results and stored.partitioner not in ("", self._partitioner):
            log.warning(
                "warning: the earlier results in %s were placed by the partitioner %s, so a key "
                "may now go to another partition\n"
                "  help: to keep each key in its partition, remove the setting `partitioner`",
                topic.name,
                stored.partitioner,
            )
        return stored.cursors

    def _take_over(self) -> _Stored:
        """Start a producer with the partitioner that fits the cursors, and return these."""
        while True:
            self._producer = self._new_producer()
            # This ends the open transaction of an older sink, so the cursors can no longer change.
            self._producer.init_transactions(TIMEOUT)
            stored = self._read_stored()
            if (partitioner := self._choose_partitioner(stored)) == self._partitioner:
                return stored
            self._partitioner = partitioner

    def _new_producer(self) -> Any:
        errors = self._delivery_errors  # the producer must not keep the sink alive
        own = {
            "transactional.id": self._cursor_topic,
            "partitioner": self._partitioner,
            "queue.buffering.max.messages": 0,
            "allow.auto.create.topics": False,  # a deleted topic must not come back unnoticed
            "delivery.report.only.error": True,
            "on_delivery": lambda error, record: errors.append(error),
        }
        if self._batch_bytes < BATCH_BYTES:
            own["batch.size"] = self._batch_bytes
        return Producer(self._topic.settings | own)

    def _choose_partitioner(self, stored: _Stored) -> str:
        """Return the partitioner of the URL, or else the one that has placed earlier results."""
        has_written = any(cursor.number or cursor.since for cursor in stored.cursors)
        if not has_written:
            return self._given_partitioner or JAVA_PARTITIONER
        return self._given_partitioner or stored.partitioner or EARLIER_PARTITIONER

    def _prepare_cursor_topic(self, admin: Any) -> None:
        """Create the topic of the cursors, so that it outlasts the same faults as the results."""
        name = self._cursor_topic
        topics = admin.list_topics(timeout=TIMEOUT).topics
        replicas = _count_replicas(topics.get(self._topic.name))
        if not replicas:
            raise Transient(f"the broker does not know the replicas of {self._topic.name} yet")
        if name in topics:
            if 0 < (own := _count_replicas(topics[name])) < replicas and self._epoch is None:
                log.warning(
                    "warning: the topic %s has %s, but its cursors in %s have only %s. So the loss "
                    "of a broker may stop the sink\n"
                    "  help: give the cursors more replicas with `kafka-reassign-partitions.sh`",
                    self._topic.name,
                    pluralize(replicas, "replica"),
                    name,
                    own,
                )
            return
        settings = {"cleanup.policy": "compact"} | self._in_sync_setting(admin)
        for size in SEGMENT_SIZES:
            config = settings | ({"segment.bytes": str(size)} if size else {})
            refusal = self._create_topic(admin, NewTopic(name, 1, replicas, config=config))
            if refusal is None:
                return
            if refusal.code() not in REFUSED_SETTINGS:
                break
        raise BloomishError(
            f"Kafka refuses to create the topic for the cursors of the sink: {refusal.str()}",
            fix=f"create the topic {name} yourself, with one partition, "
            f"{pluralize(replicas, 'replica')} and `cleanup.policy=compact`",
        )

    def _create_topic(self, admin: Any, new: Any) -> Any:
        """Create a topic, unless it exists.  Return the error if the broker refuses it for good."""
        try:
            asked = admin.create_topics([new], request_timeout=TIMEOUT)
            self._topic.result(admin, asked[new.topic])
        except KafkaException as fault:
            error = fault.args[0]
            if error.code() == KafkaError.INVALID_REPLICATION_FACTOR:  # a broker is down
                raise Transient(f"cannot create {new.topic} yet: {error.str()}") from None
            if not is_permanent(KAFKA, error):
                raise
            return None if error.code() == KafkaError.TOPIC_ALREADY_EXISTS else error
        return None

    def _in_sync_setting(self, admin: Any) -> dict[str, str]:
        """Return `min.insync.replicas` of the results, if they have their own and may show it."""
        resource = ConfigResource(ConfigResource.Type.TOPIC, self._topic.name)
        try:
            asked = admin.describe_configs([resource], request_timeout=TIMEOUT)
            entry = self._topic.result(admin, asked[resource]).get("min.insync.replicas")
        except KafkaException as fault:
            if not is_permanent(KAFKA, fault.args[0]):
                raise
            return {}
        is_own = entry and ConfigSource(entry.source) is ConfigSource.DYNAMIC_TOPIC_CONFIG
        return {entry.name: entry.value} if is_own else {}

    def _read_stored(self) -> _Stored:
        """Return the last committed cursors.  Raise Replaced if a newer sink has written them."""
        last = self._last_record()
        if last is None:
            return _Stored([], self._topic_id, 0, "")
        headers = dict(last.headers() or ())
        epoch = int(headers.get(EPOCH, 0))
        if self._epoch is not None and epoch > self._epoch:
            raise Replaced(f"the topic {self._topic.name}")
        cursors = [Cursor(*fields) for fields in json.loads(last.value())]
        partitioner = (headers.get(PARTITIONER) or b"").decode()
        return _Stored(cursors, headers.get(TOPIC_ID, self._topic_id), epoch, partitioner)

    def _last_record(self) -> Any:
        consumer = self._topic.consumer()
        last = None
        try:
            consumer.assign([TopicPartition(self._cursor_topic, 0, OFFSET_BEGINNING)])
            while (record := consumer.poll(TIMEOUT)) is not None:
                if (error := record.error()) is None:
                    last = record
                elif error.code() == KafkaError._PARTITION_EOF:
                    return last
                elif stops_a_consumer(error):
                    raise KafkaException(error)
            raise Unreachable(f"Kafka does not deliver the topic {self._cursor_topic}")
        finally:
            consumer.close()

    def write(self, results: Results, cursors: Sequence[Cursor]) -> None:
        assert self._epoch is not None
        records = [*self._records(results)]
        with self._topic.translate_errors():
            try:
                stored = _Stored([*cursors], self._topic_id, self._epoch, self._partitioner)
                self._commit(records, stored)
            except KafkaException as fault:
                error = fault.args[0]
                largest = max(
                    (len(key or "") + len(value or "") for key, value in records), default=0
                )
                if (
                    classify(KAFKA, error) is ErrorClass.TOO_LARGE
                    and self._batch_bytes > largest > 0
                ):
                    self._batch_bytes = max(self._batch_bytes // 8, largest)
                    raise Transient(f"{error.str()}. The sink tries smaller batches") from None
                raise

    def _records(self, results: Results) -> Iterator[tuple[str | None, str | None]]:
        """Yield the key and the value for each result.  A result that deletes is a tombstone."""
        upsert = self.upsert
        keys = [column.name for column in self._columns if column.key]
        stored_columns = upsert.stored_columns if upsert else self._columns
        stored = [column.name for column in stored_columns]
        for row, cells in zip(results.rows, json_objects(self._columns, results), strict=True):
            key = json.dumps({name: cells[name] for name in keys}) if keys else None
            if upsert is None:
                yield key, json.dumps(cells)
            elif upsert.stored_row(row) is None:
                yield key, None
            else:
                yield key, json.dumps({name: cells[name] for name in stored})

    def _commit(self, records: Sequence[tuple[str | None, str | None]], stored: _Stored) -> None:
        producer = self._producer
        headers = {
            TOPIC_ID: stored.topic_id,
            EPOCH: str(stored.epoch),
            PARTITIONER: stored.partitioner,
        }
        self._delivery_errors.clear()
        try:
            producer.begin_transaction()
            for key, value in records:
                producer.produce(self._topic.name, value, key)
            cursors = json.dumps(stored.cursors)
            producer.produce(self._cursor_topic, cursors, "cursors", 0, headers=headers)
            producer.commit_transaction(TIMEOUT)
        except KafkaException as fault:
            producer.poll(0)
            # The error of the transaction may only say that some record has failed.
            errors = [*self._delivery_errors, fault.args[0]]
            refusal = next((error for error in errors if is_permanent(KAFKA, error)), errors[-1])
            if is_permanent(KAFKA, refusal):
                with suppress(KafkaException):  # an open transaction holds the readers back
                    producer.abort_transaction(TIMEOUT)
            raise KafkaException(refusal) from None

    def close(self) -> None:
        if self._producer is not None:
            self._producer.purge()
            self._producer = None


def _count_replicas(topic: Any) -> int:
    """Return how many replicas the partitions of a topic have at most, or 0 if that is unknown."""
    partitions = topic.partitions.values() if topic else ()
    return max((len(partition.replicas) for partition in partitions), default=0)
