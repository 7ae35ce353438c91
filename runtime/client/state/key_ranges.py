"""Ranges of keys.  Keys are sorted like all values: numbers, text, bytes, and then tuples."""

import sys
from typing import Any, NamedTuple

from bloomish.ir.value_order import order_key
from bloomish.runtime.client.errors import RequestFailed
from bloomish.runtime.client.state.value_validation import validate_key

GREATEST_INT = (1 << 63) - 1
SURROGATES = range(0xD800, 0xE000)


class KeyRange(NamedTuple):
    """The keys from `start` on, and before `end`.  None leaves that side open."""

    start: Any = None
    end: Any = None

    @classmethod
    def of(
        cls,
        *,
        key: Any = None,
        prefix: Any = None,
        start: Any = None,
        end: Any = None,
        after: Any = None,
    ) -> KeyRange:
        """Return the keys that meet all conditions that are given."""
        for bound in (key, prefix, start, end, after):
            if bound is not None:
                validate_key(bound)
        starts = [bound for bound in (key, prefix, start, _next_key(after)) if bound is not None]
        ends = [
            bound
            for bound in (_next_key(key), _prefix_upper_bound(prefix), end)
            if bound is not None
        ]
        return cls(max(starts, key=order_key, default=None), min(ends, key=order_key, default=None))


def _next_key(key: Any) -> Any:
    """Return the `start` of a range that has all keys greater than `key`, and no others."""
    match key:
        case int():
            return key + 1 if key < GREATEST_INT else ""
        case str():
            return key + "\0"
        case bytes():
            return key + b"\0"
        case tuple():
            return (*key, None)
    return None


def _prefix_upper_bound(prefix: Any) -> Any:
    """Return the least value above all keys with a prefix; None if there is none."""
    match prefix:
        case int():
            raise RequestFailed(
                f"{prefix} cannot be a prefix",
                fix="use text, bytes or a tuple; for numbers, give `start` and `end`",
            )
        case str():
            if not (text := prefix.rstrip(chr(sys.maxunicode))):
                return b""
            code = ord(text[-1]) + 1
            return text[:-1] + chr(SURROGATES.stop if code in SURROGATES else code)
        case bytes():
            data = prefix.rstrip(b"\xff")
            return data[:-1] + bytes([data[-1] + 1]) if data else ()
        case (*first, last):
            return (*first, _next_key(last))
    return None
