"""Refuses values that would change their type on the way to the replicas and back.

Dicts and lists are packed as JSON.
"""

import json
from typing import Any

from bloomish.runtime.client.errors import RequestFailed

JSON = "\0json"
"""A dict or a list is stored as a pair of this tag and its JSON text."""


def validate_key(key: Any) -> Any:
    """Return a key or an item of a set, or raise RequestFailed.

    Replicas treat 1, True and 1.0 as three values, but Python's `dict` and `set` treat them as one.
    So bools and floats cannot be keys.
    """
    if isinstance(key, tuple):
        return tuple(map(validate_key, key))
    if isinstance(key, bool) or not isinstance(key, (str, bytes, int)):
        raise RequestFailed(
            f"{key!r} ({type(key).__name__}) cannot be a key",
            fix="use text, bytes, integers, or tuples of these",
        )
    return key


def validate_value(value: Any) -> Any:
    """Return a value as it is stored, or raise RequestFailed.  A set would come back as a tuple."""
    if value is None or isinstance(value, (str, bytes, int, float)):
        return value
    if isinstance(value, tuple) and value[:1] != (JSON,):
        return tuple(map(validate_value, value))
    if isinstance(value, (dict, list)):
        return JSON, _canonical_json_text(value)
    raise RequestFailed(
        f"{value!r} ({type(value).__name__}) cannot be shared",
        fix="use text, bytes, numbers, bools, tuples, or dicts and lists; "
        "store anything else as JSON text",
    )


def _canonical_json_text(value: Any) -> str:
    """Return the same text for dicts with the same items, so that replicas can compare them."""
    try:
        text = json.dumps(
            value, sort_keys=True, allow_nan=False, ensure_ascii=False, separators=(",", ":")
        )
        if json.loads(text) == value:
            return text
        why = "it would come back as something else"
    except (TypeError, ValueError, RecursionError) as fault:
        why = str(fault)
    raise RequestFailed(
        f"this {type(value).__name__} cannot be shared as JSON: {why}",
        fix="inside, use text, numbers, bools, None, lists, and dicts whose keys are text",
    )


def decode_value(value: Any) -> Any:
    """Convert a stored value back to the value that the client gave."""
    if not isinstance(value, tuple):
        return value
    if len(value) == 2 and value[0] == JSON:
        return json.loads(value[1])
    return tuple(map(decode_value, value))
