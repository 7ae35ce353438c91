"""The column type `Json`, and how evaluators, frames and stores hold its values.

A *document* is a JSON value other than null, as bytes: `MARK`, and then its text in UTF-8.  The
text has no spaces and sorted keys, so equal values have one form, and `1`, `1.0` and `true` have
three.  null is None.  Stores hold these bytes, so the form never changes.

No JSON value is bytes.  So a document can be told from a value that still has to be encoded.
"""

import json
import math
from collections.abc import Callable, Mapping
from dataclasses import replace
from enum import Enum
from typing import Any, TypeGuard

from bloomish import ir

DOCUMENT = ir.Plain("Json")
JSON = ir.Plain("Optional", DOCUMENT)
"""The type that programs call `Json`."""
MARK = b"\xffjson:"
DEPTH = 200
"""The greatest depth of nested arrays and objects."""
TO_JSON = "to_json"
"""The method behind `Json(x)`.  Its receiver is the tuple `(x,)`."""
TO_JSON_OBJECT = "to_json_object"
"""The method behind `Json({key: x})`.  Its receiver is the tuple of the pairs."""

EXAMPLES = tuple(
    MARK + text for text in (b'{"a":1}', b"1", b"[]", b"{}", b"true", b"1.0", b'["a",{"b":null}]')
)
"""Some documents, for generated rows."""

_ENCODER = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), sort_keys=True)


def _finite_float(text: str) -> float:
    if not math.isfinite(number := float(text)):
        raise ValueError(f"JSON has no {text}")
    return number


_DECODER = json.JSONDecoder(parse_float=_finite_float, parse_constant=_finite_float)


def is_document(value: object) -> TypeGuard[bytes]:
    """Return whether a value is an encoded JSON value."""
    return type(value) is bytes and value.startswith(MARK)


def _refuse(value: object) -> Any:
    raise ValueError(f"JSON has no {type(value).__name__}")


def encode(value: object, convert: Callable[[object], Any] = _refuse) -> bytes | None:
    """Return a JSON value as a document, or None for null; raise ValueError.

    A tuple counts as an array.  `convert` gets each part that is no JSON value.
    """
    if value is None or is_document(value):
        return value
    try:
        return MARK + _ENCODER.encode(_validate_json_value(value, convert, DEPTH)).encode()
    except UnicodeEncodeError:
        raise ValueError("a text in it has no UTF-8 encoding") from None


def _validate_json_value(value: object, convert: Callable[[object], Any], levels: int) -> Any:
    """Return a value that Python's encoder writes without a change of its meaning."""
    if isinstance(value, Enum):
        value = value.value
    elif is_document(value):
        value = decode(value)
    if isinstance(value, float) and not math.isfinite(value):
        raise ValueError(f"JSON has no {value}")
    if value is None or isinstance(value, (str, int, float)):
        return value
    if not isinstance(value, (Mapping, list, tuple)):
        return convert(value)
    if levels == 0:
        raise ValueError(f"it is nested deeper than {DEPTH} levels")
    if not isinstance(value, Mapping):
        return [_validate_json_value(item, convert, levels - 1) for item in value]
    if not all(isinstance(key, str) for key in value):
        raise ValueError("the keys of a JSON object are texts")
    return {key: _validate_json_value(item, convert, levels - 1) for key, item in value.items()}


def decode(value: object) -> Any:
    """Return the JSON value of a document.  Return any other value as it is.

    The engine takes any bytes for a document, so a faulty client may have stored others.
    """
    if not is_document(value):
        return value
    try:
        return _DECODER.decode(value[len(MARK) :].decode())
    except ValueError, RecursionError:
        return value


def decode_all(value: Any) -> Any:
    """Return a row or a value with all its documents decoded."""
    return tuple(map(decode_all, value)) if type(value) is tuple else decode(value)


def has_json(type_: ir.Type) -> bool:
    """Return whether a type is `Json`, or has it as a part."""
    if isinstance(type_, ir.Plain):
        return has_json(type_.of) if type_.of else type_.name == DOCUMENT.name
    return any(map(has_json, type_.items if isinstance(type_, ir.TupleOf) else type_.args))


def with_documents_as_bytes(type_: ir.Type) -> ir.Type:
    """Return a type as the engine sees it, which takes any bytes for a document."""
    if not has_json(type_):
        return type_
    if isinstance(type_, ir.TupleOf):
        return replace(type_, items=tuple(map(with_documents_as_bytes, type_.items)))
    if isinstance(type_, ir.Lattice):
        return replace(type_, args=tuple(map(with_documents_as_bytes, type_.args)))
    return replace(type_, of=with_documents_as_bytes(type_.of)) if type_.of else ir.Plain("bytes")
