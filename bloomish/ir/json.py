"""The IR as JSON and back; the same IR always gives the same text.

A node becomes an object of its fields, with its class under "is".  Fields with their default values
are left out.  Values of the language keep their kind: a tuple is {"tuple": [...]}, a set
{"set": [...]} in the order of values, bytes {"bytes": hex}, an infinite float {"float": "inf"}, a
date {"$date": "2030-01-31"}, a value of type Json {"json": value}; 1 is an int and 1.0 a float.

The `StopAfter` of a rule is written into the `order` of its atom, as "first" and "start".  Stores
have that form, and the text of a stored program must not change, because it names the version.
"""

import dataclasses
import json
import marshal
import math
from functools import lru_cache
from typing import Any

from bloomish import ir
from bloomish.ir import json_documents
from bloomish.ir.aggregates import AGGREGATES
from bloomish.ir.early_termination import stopping_atom_index
from bloomish.ir.errors import BloomishError
from bloomish.ir.memoization import RULES, once_per_program, once_per_rule
from bloomish.ir.scalars import from_tagged, to_tagged
from bloomish.ir.sets import set_of
from bloomish.ir.value_order import order_key

FORMAT = 1

CLASSES: dict[str, type[Any]] = {
    name: cls
    for name, cls in vars(ir).items()
    if isinstance(cls, type) and dataclasses.is_dataclass(cls)
}
_FIELDS = {
    name: {field.name: field for field in dataclasses.fields(cls)} for name, cls in CLASSES.items()
}
_UNSTORED = ("span", "extensible", "intents", "inserted_by", "exempt", "reason")
"""Fields that never change how a program runs, and so are no part of its version."""
_DEFAULTS = {
    cls: [(field.name, field.default) for field in dataclasses.fields(cls)]
    for cls in CLASSES.values()
}
_SHARED = (ir.Rule, ir.Collection)
"""Programs share most of these parts, because protocols bring them.  So each part is written and
read only once in a process."""
_UNSHARED_FORMAT = 2
"""The format of `marshal` that writes equal data alike, whichever of their objects are shared."""
_CONTAINERS = (ir.Deployment, ir.Role, ir.Program)
_dumps = json.JSONEncoder(ensure_ascii=False, allow_nan=False, check_circular=False).encode


def to_json(value: Any, *, spans: bool = True, indent: int | None = None) -> str:
    """Return a node as JSON text; without `spans`, leave out where it was written."""
    text = _text(value, spans)
    if type(value) in _DEFAULTS:
        text = f'{{"bloomish_ir": {FORMAT}, {text[1:]}'
    if indent is not None:
        text = json.dumps(json.loads(text), indent=indent, ensure_ascii=False)
    return text


def _text(value: Any, spans: bool) -> str:
    kind = type(value)
    if kind in _SHARED:
        return _text_with_spans(value) if spans else stored_text(value)
    if kind is tuple:
        return f"[{', '.join([_text(item, spans) for item in value])}]"
    if kind not in _CONTAINERS:
        return _dumps(_encode(value, spans))
    written = [f'"is": "{kind.__name__}"']
    for name, default in _DEFAULTS[kind]:
        if (part := getattr(value, name)) != default and (spans or name not in _UNSTORED):
            written.append(f'"{name}": {_text(part, spans)}')
    return f"{{{', '.join(written)}}}"


@once_per_rule
def stored_text(part: ir.Rule | ir.Collection | ir.FunctionDecl) -> str:
    """Return a part of a program as a store keeps it.  Unlike `==`, it tells 1 from 1.0."""
    return _dumps(_encode(part, spans=False))


@once_per_rule
def _text_with_spans(part: ir.Rule | ir.Collection) -> str:
    return _dumps(_encode(part, spans=True))


@once_per_program
def serialize_program(program: ir.Program) -> str:
    """Return a program as a store keeps it.  An edit of an `assume` line makes no new version."""
    return to_json(dataclasses.replace(program, intents=()), spans=False)


@lru_cache(4)  # cached: a start asks several times for each version in its store
def parse_stored_program(text: str) -> Any:
    """Return what `serialize_program` wrote; raise BloomishError for any other text."""
    return from_json(text)


def from_json(text: str) -> Any:
    """Return the node that `to_json` wrote; raise BloomishError for any other text."""
    try:
        read = json.loads(text, parse_constant=_reject_json_constant)
    except json.JSONDecodeError as error:
        raise BloomishError(f"not JSON: {error}") from None
    except RecursionError:
        raise BloomishError("not an IR: nested too deeply") from None
    if not isinstance(read, dict) or "is" not in read:
        raise BloomishError('not an IR: an object with "is" was expected')
    version = read.pop("bloomish_ir", None)
    if version != FORMAT:
        raise BloomishError(f"not an IR of format {FORMAT}: bloomish_ir is {version!r}")
    return _decode(read)


def _reject_json_constant(name: str) -> Any:
    raise BloomishError(f"not an IR: {name} is not a value")


def _encode(value: Any, spans: bool) -> Any:
    kind = type(value)
    if kind is ir.Const:
        return {"is": "Const", "value": encode_value(value.value)}
    if (defaults := _DEFAULTS.get(kind)) is None:  # a tuple, str, int, float, bool or None
        return [_encode(item, spans) for item in value] if isinstance(value, tuple) else value
    encoded: dict[str, Any] = {"is": kind.__name__}
    for name, default in defaults:
        part = getattr(value, name)
        if part is default or (name in _UNSTORED and not spans) or part == default:
            continue
        if type(part) is str:
            encoded[name] = part
        elif name == "rows" and kind is ir.Facts:
            encoded[name] = [[encode_value(cell) for cell in row] for row in part]
        elif name == "default" and kind is ir.Column:
            encoded[name] = [encode_value(cell) for cell in part]
        elif name == "stop_after":
            order = encoded["body"][stopping_atom_index(value)]["order"]
            order |= {"first": part.rows} | ({"start": part.start} if part.start else {})
        else:
            encoded[name] = _encode(part, spans)
    return encoded


def encode_value(value: object) -> Any:
    """Return a value of the language as JSON data."""
    if isinstance(value, tuple):
        return {"tuple": [encode_value(item) for item in value]}
    if isinstance(value, frozenset):
        return {"set": [encode_value(item) for item in sorted(value, key=order_key)]}
    if isinstance(value, bytes):
        decoded = json_documents.decode(value)
        return {"bytes": value.hex()} if decoded is value else {"json": decoded}
    if isinstance(value, float) and math.isinf(value):
        return {"float": "inf" if value > 0 else "-inf"}
    return to_tagged(value) or value


def decode_value(data: Any) -> object:
    """Return the value that `encode_value` wrote."""
    if isinstance(data, dict) and len(data) == 1:
        ((kind, inside),) = data.items()
        if kind == "tuple" and isinstance(inside, list):
            return tuple(map(decode_value, inside))
        if kind == "set" and isinstance(inside, list):
            return set_of(map(decode_value, inside))
        if kind == "bytes" and isinstance(inside, str):
            try:
                return bytes.fromhex(inside)
            except ValueError:
                raise BloomishError(f"not an IR: bytes {inside!r} are not hexadecimal") from None
        if kind == "float" and inside in ("inf", "-inf"):
            return float(inside)
        try:
            if kind == "json":
                return json_documents.encode(inside)
            if (scalar := from_tagged(data)) is not None:
                return scalar
        except ValueError as fault:
            raise BloomishError(str(fault)) from None
    if isinstance(data, (dict, list)):
        raise BloomishError(f"not an IR: {data!r} is not a value")
    return float(data) if isinstance(data, float) else data  # a parser may give a subclass


def _decode(data: Any) -> Any:
    if isinstance(data, list):
        return tuple(map(_decode, data))
    if not isinstance(data, dict):
        return data
    name = data.get("is")
    cls = CLASSES.get(name) if isinstance(name, str) else None
    if cls is None:
        raise BloomishError(f"not an IR: no class {name!r}")
    if cls not in _SHARED:
        return _decode_node(cls, data)
    if not (known := _known_parts(marshal.dumps(data, _UNSHARED_FORMAT))):
        known.append(_decode_node(cls, data))
    return known[0]


@lru_cache(2 * RULES)
def _known_parts(data: bytes) -> list[Any]:
    """Return the list that holds the part with these data, once this process has read it."""
    return []


def _decode_node(cls: type[Any], data: dict[str, Any]) -> Any:
    name = cls.__name__
    fields = _FIELDS[name]
    decoded: dict[str, Any] = {}
    if cls is ir.Rule:
        decoded["stop_after"] = _pop_legacy_stop_after(data)
    for key, part in data.items():
        if key == "is":
            continue
        if key not in fields:
            raise BloomishError(f"not an IR: {name} has no field {key!r}")
        if cls is ir.Const:
            decoded[key] = decode_value(part)
        elif cls is ir.Facts and key == "rows":
            decoded[key] = _decode_rows(part)
        elif cls is ir.Column and key == "default":
            (decoded[key],) = _decode_rows([part])
        else:
            decoded[key] = _decode(part)
    if cls is ir.Aggregate and decoded.get("name") not in [*AGGREGATES]:
        raise BloomishError(f"not an IR: no aggregate {decoded.get('name')!r}")
    try:
        return cls(**decoded)
    except TypeError as error:
        raise BloomishError(f"not an IR: {name}: {error}") from None


def _pop_legacy_stop_after(rule: dict[str, Any]) -> ir.StopAfter | None:
    """Remove "first" and "start" from the sorted atom of a rule, and return what they say."""
    body = rule.get("body")
    if not isinstance(body, list):
        return None
    for literal in body:
        order = literal.get("order") if isinstance(literal, dict) else None
        if isinstance(order, dict) and "first" in order:
            return ir.StopAfter(rule.get("head", ""), order.pop("first"), order.pop("start", ""))
    return None


def _decode_rows(part: Any) -> tuple[tuple[object, ...], ...]:
    if not isinstance(part, list) or not all(isinstance(row, list) for row in part):
        raise BloomishError("not an IR: rows are lists of values")
    return tuple(tuple(map(decode_value, row)) for row in part)
