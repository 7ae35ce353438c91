"""What the URL of a Kafka topic says, and how a source or a sink connects to the topic.

librdkafka connects in the background, and tries again for ever.  It reports a refused password or
certificate only to a callback, and the request just times out.  So the last such report is kept.
"""

import logging
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicCollection
from confluent_kafka.admin import AdminClient

from bloomish.ir.errors import BloomishError
from bloomish.runtime.operate.pipes.driver_errors import KAFKA, is_permanent, translate
from bloomish.runtime.operate.pipes.source_sink_interface import Unreachable

TIMEOUT = 30.0
"""Seconds that a request may take."""
HANDSHAKE_GRACE = 3.0
"""A broker that goes down may fail a handshake, too.  It then refuses connections this soon."""
UNKNOWN_TOPIC = (KafkaError.UNKNOWN_TOPIC_OR_PART, KafkaError._UNKNOWN_TOPIC)
HANDSHAKE = (KafkaError._AUTHENTICATION, KafkaError._SSL)
CONSUMER_SETTINGS = {
    "enable.auto.commit": "false",
    "enable.partition.eof": "true",
    "isolation.level": "read_committed",
}
"""The settings that a URL cannot change."""
log = logging.getLogger("bloomish.kafka")


class TopicConfig:
    """What `kafka://HOST:PORT[,HOST:PORT]/TOPIC[?NAME=VALUE&...]` says."""

    def __init__(self, url: str) -> None:
        parts = urlsplit(url)
        self.name = parts.path.strip("/")
        self.settings = dict[str, Any](parse_qsl(parts.query))
        if not (parts.netloc and self.name) or "@" in parts.netloc + parts.path:
            raise BloomishError(
                "this is no URL of a topic", fix="write it like kafka://127.0.0.1:9092/clicks"
            )
        if file := self.settings.pop("settings", ""):
            self.settings = dict(_read_settings(file)) | self.settings
        self.partitions: str = self.settings.pop("partitions", "")
        if self.settings.get("bootstrap.servers", parts.netloc) != parts.netloc:
            log.warning("warning: bootstrap.servers is ignored, because the URL names the brokers")
        self.settings |= {"bootstrap.servers": parts.netloc, "enable.metrics.push": False}
        self.settings.setdefault("log_level", 2)  # errors come as events, too
        self.settings.setdefault("socket.keepalive.enable", True)
        self._connection_error: Any = None
        self._failed_at = 0.0

    def admin(self) -> Any:
        """Return a client for requests.  Wait for each of them with `result`."""
        self._connection_error = None
        settings: dict[str, Any] = self.settings | {"error_cb": self._note_connection_error}
        return AdminClient(settings)

    def _note_connection_error(self, error: Any) -> None:
        if error.code() == KafkaError._ALL_BROKERS_DOWN:  # this follows the error with the reason
            return
        if self._connection_error is None or self._connection_error.code() != error.code():
            self._failed_at = time.monotonic()
        self._connection_error = error

    def result(self, admin: Any, future: Any) -> Any:
        """Wait for a request of `admin`.  If no connection comes about, raise the reason."""
        while not future.done():
            admin.poll(0.01)
            error = self._connection_error
            if error is not None and error.code() in HANDSHAKE:
                if time.monotonic() - self._failed_at > HANDSHAKE_GRACE:
                    raise KafkaException(error)
        admin.poll(0)
        error = self._connection_error
        self._connection_error = None
        fault = future.exception()
        if error is not None and isinstance(fault, KafkaException):
            if fault.args[0].code() == KafkaError._TIMED_OUT and error.code() not in HANDSHAKE:
                raise KafkaException(error)
        return future.result()

    def consumer(self, **more: Any) -> Any:
        """Return a consumer that reads only committed records, and leaves no trace in Kafka."""
        defaults = {
            "auto.offset.reset": "error",
            "group.id": "bloomish",
            "fetch.queue.backoff.ms": 20,
            "check.crcs": True,
        }
        return Consumer(defaults | self.settings | CONSUMER_SETTINGS | more)

    @contextmanager
    def translate_errors(self) -> Iterator[None]:
        """Turn the errors of Kafka into `Unreachable`, or into another `BloomishError`."""
        try:
            yield
        except KafkaException as fault:
            error = fault.args[0]
            where = f"Kafka at {self.settings['bootstrap.servers']}"
            if error.code() in UNKNOWN_TOPIC:
                raise Unreachable(f"{where} has no topic {self.name}", fix="create it") from None
            raise translate(KAFKA, error, where, "change the topic or the settings") from None

    def ask(self, admin: Any) -> Any:
        """Return a future for the id and the partitions of the topic."""
        asked = admin.describe_topics(TopicCollection([self.name]), request_timeout=TIMEOUT)
        return asked[self.name]


def stops_a_consumer(error: Any) -> bool:
    """Return whether an error event ends the reading.  The client repairs the others by itself."""
    if error.code() == KafkaError.GROUP_AUTHORIZATION_FAILED:  # no consumer here uses its group
        return False
    return bool(error.fatal()) or is_permanent(KAFKA, error)


def _read_settings(file: str) -> Iterator[tuple[str, str]]:
    for number, line in enumerate(Path(file).read_text().splitlines(), 1):
        name, equals, value = map(str.strip, line.partition("="))
        if not name or name.startswith("#"):
            continue
        if equals:
            yield name, value
        else:
            log.warning("warning: %s:%s is ignored, because it is not NAME=VALUE", file, number)
