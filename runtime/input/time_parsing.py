"""Reads times as databases, mail, web servers and spreadsheets write them.

Nothing is guessed.  A time without a zone needs an option, and so does a number.
"""

import re
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime, timedelta, tzinfo
from decimal import Decimal
from functools import cache
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from bloomish.ir.errors import Message
from bloomish.ir.scalars import BY_NAME, EPOCH, EXACT
from bloomish.lattices.values import truncated_repr
from bloomish.runtime.input.day_parsing import MONTHS, DayOrder, with_iso_day

UNITS = {"s": 6, "ms": 3, "us": 0, "ns": -3}
"""The length of each unit, as a power of ten of microseconds."""
_OF_MAIL = {"EST": -5, "EDT": -4, "CST": -6, "CDT": -5, "MST": -7, "MDT": -6, "PST": -8, "PDT": -7}
"""The hours of the zones that RFC 5322 names.  Outside mail, `CST` may also be China's time."""
_MIDNIGHT = re.compile(r"(?<=\d)[T ]0?0:00(:00(\.0+)?)?$")
_NUMBER = re.compile(r"-?\d{1,25}(\.\d{1,12})?", re.ASCII)
_OFFSET = r"(?:UTC|GMT)?([-+])(\d\d?)(?::?([0-5]\d))?"

_CLOCK = r"(?P<clock>\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?)(?:\s?(?P<half>[AP])\.?M\.?)?"
_ZONE = r"\s*(?P<zone>\S.*?)??"
_DAY = r"(?P<day>\d\d?)"
_MONTH = rf"(?P<month>{'|'.join(MONTHS)})"
_YEAR = r"(?P<year>\d{4})"
_WEEKDAY = r"(?:(?:mon|tue|wed|thu|fri|sat|sun),?\s+)?"


@cache
def _forms() -> list[re.Pattern[str]]:
    """Compile the forms of a time.  At import, that would delay the start of each node."""
    return [
        re.compile(form, re.ASCII | re.IGNORECASE)
        for form in (
            rf"{_YEAR}-(?P<month>\d\d)-{_DAY}(?:T|,?\s+){_CLOCK}{_ZONE}",
            rf"(?P<mail>){_WEEKDAY}{_DAY}\s+{_MONTH}\s+{_YEAR}\s+{_CLOCK}{_ZONE}",
            rf"\[?{_DAY}/{_MONTH}/{_YEAR}:{_CLOCK}{_ZONE}\]?",  # the logs of web servers
            rf"{_WEEKDAY}{_MONTH}\s+{_DAY}\s+{_CLOCK}{_ZONE}\s+{_YEAR}",  # the command `date`
            rf"{_WEEKDAY}{_MONTH}\s+{_DAY},?\s+{_YEAR},?\s+{_CLOCK}{_ZONE}",  # JavaScript
        )
    ]


def parse_time_zone(name: str) -> tzinfo:
    """Return the zone for `UTC`, `+01:00` or `Europe/Berlin`.  Raise ValueError."""
    if name.upper() in ("Z", "UT", "UTC", "GMT"):
        return UTC
    with suppress(ValueError, OSError, ZoneInfoNotFoundError):
        if found := re.fullmatch(_OFFSET, name, re.ASCII):
            sign, hours, minutes = found.groups("00")
            return datetime.strptime(f"{sign}{hours:0>2}{minutes}", "%z").tzinfo or UTC
        if "/" in name:
            return ZoneInfo(name)
    raise ValueError(
        Message(
            f"{truncated_repr(name)} is no zone, or may mean several",
            "write an offset such as +01:00, or a name such as Europe/Berlin",
        )
    )


@dataclass(frozen=True)
class TimeParser:
    """How to read times: the `zone` of those without one, and the `unit` of numbers."""

    zone: tzinfo | None = None
    unit: str | None = None
    day_order: DayOrder | None = None
    """What the cells of one column have shown.  Without it, each cell is read by itself."""

    def for_one_column(self) -> TimeParser:
        """Return a parser that learns from its cells whether the day or the month comes first."""
        return replace(self, day_order=DayOrder())

    def learn_day_order(self, cell: object) -> None:
        """Note the order of a cell that will be read later."""
        if self.day_order and isinstance(cell, str):
            self.day_order.learn(cell)

    def read_date(self, text: str) -> date:
        """Return the day that a text names, perhaps with the time 00:00.  Raise ValueError."""
        day: date = BY_NAME["date"].read(with_iso_day(_MIDNIGHT.sub("", text), self.day_order))
        return day

    def read(self, text: str) -> datetime:
        """Return the moment that a text names, in UTC.  Raise ValueError."""
        text = text.strip()
        try:
            moment = (
                self._parse_epoch_number(text)
                if _NUMBER.fullmatch(text)
                else _parse_known_formats(text, self.day_order)
            )
            if moment.tzinfo is None:
                moment = self._apply_default_zone(text, moment)
            return _require_unambiguous(text, moment).astimezone(UTC)
        except OverflowError:
            fix = "\n  help: check the unit that `--time-unit` names" * bool(self.unit)
            raise ValueError(f"{truncated_repr(text)}: it is out of range{fix}") from None

    def _parse_epoch_number(self, text: str) -> datetime:
        if self.unit is None:
            raise ValueError(
                Message(
                    f"{truncated_repr(text)} is not a datetime",
                    "if it counts seconds or "
                    "milliseconds since 1970, add `--time-unit s` or `--time-unit ms`",
                )
            )
        return EPOCH + timedelta(microseconds=int(EXACT.scaleb(Decimal(text), UNITS[self.unit])))

    def _apply_default_zone(self, text: str, moment: datetime) -> datetime:
        if self.zone is None:
            raise ValueError(
                Message(
                    f"{truncated_repr(text)}: it has no time zone",
                    "add `Z` or `+02:00` to the time, or name the zone with `--time-zone`",
                )
            )
        return moment.replace(tzinfo=self.zone)


def _require_unambiguous(text: str, moment: datetime) -> datetime:
    """Return a time, unless the clocks of its zone skip it or show it twice."""
    if moment.tzinfo is not UTC and moment.utcoffset() != moment.replace(fold=1).utcoffset():
        raise ValueError(
            Message(
                f"{truncated_repr(text)} is skipped or repeated when the clocks of {moment.tzinfo} "
                "change",
                "add the offset to this time, such as +02:00",
            )
        )
    return moment


def _parse_known_formats(text: str, day_order: DayOrder | None) -> datetime:
    with suppress(ValueError):
        return datetime.fromisoformat(text.upper())
    for found in filter(None, (form.fullmatch(text) for form in _forms() if len(text) < 100)):
        zone = _parse_zone(found)
        with suppress(ValueError):
            return _local_datetime(found).replace(tzinfo=zone)
    if (spelled := with_iso_day(text, day_order)) != text:
        return _parse_known_formats(spelled, None)
    example = BY_NAME["datetime"].text(BY_NAME["datetime"].example(1))
    raise ValueError(Message(f"{text[:100]!r} is not a datetime", f"write it like {example}"))


def _local_datetime(found: re.Match[str]) -> datetime:
    month = found["month"]
    hour, rest = found["clock"].split(":", 1)
    number = int(month) if month.isdecimal() else MONTHS[month.lower()]
    if half := found["half"]:
        if not 1 <= int(hour) <= 12:
            raise ValueError(hour)
        hour = str(int(hour) % 12 + 12 * (half in "Pp"))
    return datetime.fromisoformat(
        f"{found['year']}-{number:02}-{found['day']:0>2}T{hour:0>2}:{rest}"
    )


def _parse_zone(found: re.Match[str]) -> tzinfo | None:
    """Return the zone of a time.  An offset wins over a name, as in `+0100 (CET)`."""
    if not (name := found["zone"]):
        return None
    if "mail" in found.re.groupindex and name.upper() in _OF_MAIL:
        return parse_time_zone(str(_OF_MAIL[name.upper()]))
    if offset := re.fullmatch(rf"({_OFFSET}|Z)(\s*[(\[].*|\s+[A-Z]+)", name, re.ASCII):
        return parse_time_zone(offset[1])
    return parse_time_zone(name)
