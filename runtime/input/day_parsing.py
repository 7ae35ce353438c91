"""Spells a day, as people and spreadsheets write it, in ISO 8601.

`01/02/2030` is read only if another cell of its column shows whether the day comes first.
"""

import re
from functools import cache
from typing import Literal

from bloomish.ir.errors import Message

_MONTH_NAMES = (
    "january february march april may june july august september october november december"
).split()
MONTHS = {
    name[:length]: number
    for number, name in enumerate(_MONTH_NAMES, 1)
    for length in (3, len(name))
} | {"sept": 9}
"""The number of each month, by its English name and the abbreviations of that name."""

_ISO = re.compile(r"\d{4}-\d\d-\d\d", re.ASCII)
_IN_NUMBERS = re.compile(
    r"(\d{4}|\d\d?)([-./]) ?(\d\d?)\2 ?(\d{4}|\d\d?)((?:,?[ T].*)?)", re.ASCII | re.DOTALL
)
_WEEKDAY = r"(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*\.?,?\s+)?"
_DAY = r"(?P<day>\d\d?)(?:st|nd|rd|th|\.)?"
_MONTH = rf"(?P<month>{'|'.join(MONTHS)})\.?"
_YEAR = r"(?P<year>\d{4})"
_TIME = r"(?:,?\s+(?:at\s+)?(?P<time>.+))?"
_HELP = "write dates like 2030-01-31"
First = Literal["day", "month"]


@cache
def _forms_in_words() -> list[re.Pattern[str]]:
    """Compile the forms of a day.  At import, that would delay the start of each node."""
    return [
        re.compile(rf"{_WEEKDAY}{form}{_TIME}", re.ASCII | re.IGNORECASE)
        for form in (
            rf"{_DAY}[-/ ]?{_MONTH},?[-/ ]?{_YEAR}",
            rf"{_MONTH}[-/ ]{_DAY},?[-/ ]{_YEAR}",
            rf"{_YEAR}[-/ ]{_MONTH}[-/ ]{_DAY}",
        )
    ]


class AmbiguousCell(ValueError):
    """A cell has two readings, as `1,234` and `01/02/2030` have."""


class DayOrder:
    """Whether the cells of one column have the day or the month first, as far as they show it."""

    def __init__(self) -> None:
        self._examples: dict[First, str] = {}
        """For each order that was seen, the first cell that can only be read in that order."""
        self._dependent = ""
        """The first cell that was read only because of such an example."""

    def learn(self, cell: str) -> None:
        """Note the order of a cell, if it shows one."""
        if (found := _IN_NUMBERS.fullmatch(cell.strip())) and _may_have_either_order(found):
            if first := _evident_order(int(found[1]), int(found[3])):
                self._examples.setdefault(first, cell)

    def order_of(self, cell: str, evident: First | None) -> First:
        """Return the order of a cell, which may be `evident`.  Raise ValueError."""
        if evident is None:
            if len(self._examples) != 1:
                raise self._ambiguity(cell)
            self._dependent = self._dependent or cell
            return next(iter(self._examples))
        if self._dependent and evident not in self._examples:
            ((first, example),) = self._examples.items()
            what = (
                f"{cell!r} has the {evident} first, but {self._dependent!r} was read with the "
                f"{first} first, like {example!r}"
            )
            raise ValueError(Message(what, _HELP))
        self._examples.setdefault(evident, cell)
        return evident

    def _ambiguity(self, cell: str) -> AmbiguousCell:
        what = f"{cell!r} is ambiguous: the day or the month can come first"
        if self._examples:
            what += f", and the column has both {' and '.join(map(repr, self._examples.values()))}"
        return AmbiguousCell(Message(what, _HELP))


def with_iso_day(cell: str, order: DayOrder | None = None) -> str:
    """Return a date or a time with its day in ISO 8601.  Raise ValueError if it is ambiguous.

    A cell that begins with no known form of a day is returned as it is.
    """
    if _ISO.match(cell) or len(cell) > 100:
        return cell
    text = " ".join(cell.split())
    if found := _IN_NUMBERS.fullmatch(text):
        return _from_numbers(found, order or DayOrder()) or cell
    for form in _forms_in_words():
        if found := form.fullmatch(text):
            day = f"{found['year']}-{MONTHS[found['month'].lower()]:02}-{found['day']:0>2}"
            return f"{day} {found['time']}" if found["time"] else day
    return cell


def _from_numbers(found: re.Match[str], order: DayOrder) -> str:
    """Return a day of three numbers in ISO 8601, or "" if no month has such a number."""
    first, _, second, last, time = found.groups()
    if len(first) == 4:
        return f"{first}-{second:0>2}-{last:0>2}{time}"
    if len(last) < 4:
        fix = "save the years with four digits, or write dates like 2030-01-31"
        raise ValueError(Message(f"{found[0]!r} is not a date: its century is not known", fix))
    has_day_first = True
    if _may_have_either_order(found):
        evident = _evident_order(int(first), int(second))
        if evident is None and max(int(first), int(second)) > 12:
            return ""
        has_day_first = order.order_of(found[0], evident) == "day"
    day, month = (first, second) if has_day_first else (second, first)
    return f"{last}-{month:0>2}-{day:0>2}{time}"


def _may_have_either_order(found: re.Match[str]) -> bool:
    """Return whether the order of day and month matters.  With points, the day is always first."""
    first, mark, second, last, _ = found.groups()
    return len(first) < 4 and len(last) == 4 and mark != "." and int(first) != int(second)


def _evident_order(first: int, second: int) -> First | None:
    if 1 <= second <= 12 < first <= 31:
        return "day"
    return "month" if 1 <= first <= 12 < second <= 31 else None
