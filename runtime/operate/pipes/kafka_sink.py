"""A sink that writes to a Kafka topic.

The sink writes the results, and its cursors to a second topic, in one transaction.  Its
`transactional.id` is always the same, so a new sink fences the old one.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Sequence
from typing import Any

from confluent_kafka import (
    OFFSET_BEGINNING,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import (  # type: ignore[attr-defined]
    NewTopic,
)

from bloomish import ir
from bloomish.runtime.operate.pipes.file_sink import json_objects
from bloomish.runtime.operate.pipes.interface import (
    Cursor,
    Results,
    Sink,
    Unreachable,
)
from bloomish.runtime.operate.pipes.kafka_topic import PATIENCE, UNKNOWN_TOPIC, TopicConfig

TOPIC_ID = "topic_id"
"""The header of a record with cursors that names the topic which has got the results."""
log = logging.getLogger("bloomish.kafka")


class KafkaSink(Sink):
    """Writes each result as a JSON object.  Its key columns, if any, are the record's key."""

    def __init__(self, url: str) -> None:
        self._topic = TopicConfig(url)

    def open(self, output: str, columns: Sequence[ir.Column]) -> Sequence[Cursor]:
        topic = self._topic
        self._columns = columns
        self._cursor_topic = f"{topic.name}.{output}.cursors"
        with topic.translate_errors():
            admin = topic.admin()
            self._topic_id = str(topic.result(admin, topic.ask(admin)).topic_id).encode()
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
