"""The settings that only a Kafka source has, and warnings about those that have no effect."""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import TYPE_CHECKING, Any

from bloomish.ir.errors import BloomishError
from bloomish.runtime.input.time_parsing import TimeParser
from bloomish.runtime.operate.pipes.kafka_topic import CONSUMER_SETTINGS

if TYPE_CHECKING:
    from bloomish.runtime.operate.pipes.avro_decoding import AvroDecoder

BEGINNING = "beginning"
END = "end"
REGISTRY = "schema.registry."
OF_GROUPS = (
    "group.id",
    "group.instance.id",
    "group.protocol",
    "group.remote.assignor",
    "partition.assignment.strategy",
    "session.timeout.ms",
    "heartbeat.interval.ms",
    "max.poll.interval.ms",
    "auto.commit.interval.ms",
    "enable.auto.offset.store",
)
"""The settings for consumer groups and their offsets."""
WARNING = 4
"""The level of syslog at which librdkafka warns of settings."""
log = logging.getLogger("bloomish.kafka")


def parse_start(text: str) -> str | datetime:
    """Return where `start=` lets a new source begin: `BEGINNING`, `END`, or at a time."""
    if text in (BEGINNING, END):
        return text
    try:
        return TimeParser().read(text.replace(" ", "+"))  # a query turns the + of a zone into " "
    except ValueError:
        raise BloomishError(
            f"start={text} is neither an end of the topic, nor a time with a zone",
            fix="write start=beginning, start=end or start=2030-01-31T09:00:00Z",
        ) from None


def take_avro_decoder(settings: dict[str, Any]) -> AvroDecoder | None:
    """Remove the settings of the schema registry.  Return their decoder, if there are any."""
    names = [name for name in settings if name.startswith((REGISTRY, "basic.auth."))]
    if not names:
        return None
    try:
        from bloomish.runtime.operate.pipes.avro_decoding import AvroDecoder  # it needs an extra
    except ImportError as fault:
        raise BloomishError(
            f"Avro needs the package {fault.name}",
            fix="in the folder of bloomish, run `pip install '.[avro]'`",
        ) from None
    return AvroDecoder({name.removeprefix(REGISTRY): settings.pop(name) for name in names})


def find_ignored_settings(settings: Mapping[str, Any]) -> Iterator[str]:
    """Yield a warning for each setting that a source ignores, or that does less than it seems."""
    for name, value in settings.items():
        if name in OF_GROUPS:
            yield f"{name} is ignored: the source joins no group, and its node has the offsets"
        elif str(value).lower() != CONSUMER_SETTINGS.get(name, str(value).lower()):
            yield f"{name} is ignored: it is always {CONSUMER_SETTINGS[name]}"
        elif name == "auto.offset.reset" and value != "error":
            yield (
                f"{name} does not say where a new source begins; `start=` does. "
                "With this setting, the source goes on if Kafka has lost or deleted records"
            )


class DriverLog:
    """Gets the log of a consumer, where librdkafka says which settings it ignores."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        self._is_verbose = "debug" in settings or str(settings["log_level"]) > str(WARNING)
        self._said = set[str]()
        self.settings = {"logger": self} | ({} if self._is_verbose else {"log_level": WARNING})
        """What a consumer needs to send its log here."""

    def log(self, level: int, form: str, facility: str, client: str, text: str) -> None:
        """Print each warning about a setting once, and other lines only on request."""
        words = text.partition("]: ")[2] or text
        if facility == "CONFWARN" and words not in self._said:
            self._said.add(words)
            log.warning("warning: %s", words)
        elif self._is_verbose or level >= logging.CRITICAL:
            log.warning(form, facility, client, text)
