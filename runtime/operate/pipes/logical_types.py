"""The logical types of Kafka Connect, Debezium and Avro: what the values of each one mean."""

import re
from base64 import b64decode
from collections.abc import Callable, Mapping
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import partial
from typing import Any

from bloomish.ir.scalars import EPOCH, EXACT
from bloomish.runtime.input.time_parsing import UNITS

CONNECT = "org.apache.kafka.connect.data."
TIME = "io.debezium.time."
DATA = "io.debezium.data."
JSON = f"{DATA}Json"
BITS = f"{DATA}Bits"
DECIMALS = {f"{CONNECT}Decimal", f"{DATA}VariableScaleDecimal", "decimal"}
SELF_DESCRIBING = {
    *(f"{TIME}{name}" for name in ("ZonedTimestamp", "ZonedTime", "IsoTimestamp", "Year")),
    *(f"{DATA}{name}" for name in ("Enum", "EnumSet", "Uuid", "Xml", "Ltree", "Tsvector")),
    *(f"{DATA}{name}" for name in ("FloatVector", "DoubleVector")),
    "uuid",
}
"""The types whose values need no conversion."""
_INTERVAL = re.compile(r"P(-?\d+)Y(-?\d+)M(-?\d+)DT(-?\d+)H(-?\d+)M(-?[\d.]+)S", re.ASCII)


def duration_of(number: float, unit: str) -> timedelta:
    """Return a number of some unit as a duration.  Parts of a microsecond are cut off."""
    if type(number) is int and UNITS[unit] >= 0:
        return timedelta(microseconds=number * 10 ** UNITS[unit])
    return timedelta(microseconds=int(EXACT.scaleb(Decimal(number), UNITS[unit])))


def moment_of(number: float, unit: str) -> datetime:
    """Return the moment that is a number of some unit after the start of 1970."""
    return EPOCH + duration_of(number, unit)


def day_of(days: int) -> date:
    """Return the day that is some days after the start of 1970."""
    return EPOCH.date() + timedelta(days=days)


def since_midnight(clock: time) -> timedelta:
    """Return a time of day as a duration."""
    return datetime.combine(date.min, clock, None) - datetime.min


def bytes_of(value: str | bytes) -> bytes:
    """Return bytes, which JSON has in base64.  Raise ValueError."""
    return b64decode(value, validate=True) if isinstance(value, str) else value


def decimal_of(value: Any, schema: Mapping[str, Any]) -> Any:
    """Return a decimal that is given by its unscaled bytes, and any other value unchanged."""
    if isinstance(value, dict):
        value, scale = value["value"], value["scale"]
    elif isinstance(value, str | bytes):
        scale = schema["parameters"]["scale"]
    else:
        return value
    return EXACT.scaleb(Decimal(int.from_bytes(bytes_of(value), signed=True)), -int(scale))


def _parse_interval(text: str) -> timedelta:
    if not (found := _INTERVAL.fullmatch(text)):
        raise ValueError("it is no interval")
    years, months, days, hours, minutes = map(int, found.groups()[:5])
    if 12 * years + months:
        raise ValueError("a month has no fixed length, so declare the column as str")
    seconds = timedelta(microseconds=int(EXACT.scaleb(Decimal(found[6]), 6)))
    return timedelta(days=days, hours=hours, minutes=minutes) + seconds


def _parse_clock(text: str) -> timedelta:
    return since_midnight(time.fromisoformat(text))


def _parse_day(text: str) -> date:
    return date.fromisoformat(text.removesuffix("Z"))


TIMES: dict[str, Callable[[Any], date | timedelta]] = {
    f"{CONNECT}Date": day_of,
    f"{CONNECT}Time": partial(duration_of, unit="ms"),
    f"{CONNECT}Timestamp": partial(moment_of, unit="ms"),
    f"{TIME}Date": day_of,
    f"{TIME}Time": partial(duration_of, unit="ms"),
    f"{TIME}MicroTime": partial(duration_of, unit="us"),
    f"{TIME}NanoTime": partial(duration_of, unit="ns"),
    f"{TIME}Timestamp": partial(moment_of, unit="ms"),
    f"{TIME}MicroTimestamp": partial(moment_of, unit="us"),
    f"{TIME}NanoTimestamp": partial(moment_of, unit="ns"),
    f"{TIME}MicroDuration": partial(duration_of, unit="us"),
    f"{TIME}NanoDuration": partial(duration_of, unit="ns"),
    f"{TIME}Interval": _parse_interval,
    f"{TIME}IsoDate": _parse_day,
    f"{TIME}IsoTime": _parse_clock,
    "date": day_of,
    "time-millis": partial(duration_of, unit="ms"),
    "time-micros": partial(duration_of, unit="us"),
    "timestamp-millis": partial(moment_of, unit="ms"),
    "timestamp-micros": partial(moment_of, unit="us"),
    "timestamp-nanos": partial(moment_of, unit="ns"),
}
"""For each type of a time: the function that reads its numbers or texts."""
