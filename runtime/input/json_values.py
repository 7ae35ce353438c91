"""Values as the JSON that users read, and the JSON Schema of each type.

`cells.json_to_typed_value` is the way back.
"""

import math
from typing import Any

from bloomish import ir
from bloomish.ir.json_documents import DOCUMENT, JSON, decode, is_document
from bloomish.ir.scalars import BY_NAME, scalar_type_of, to_tagged
from bloomish.ir.value_order import order_key, to_plain_value
from bloomish.lattices.builtin_lattice_types import ARITY, expand_named_lattice, is_optional
from bloomish.lattices.values import INT_MAX, INT_MIN

_ANY = ir.Plain("Any")
INFINITIES = {"Infinity": math.inf, "-Infinity": -math.inf}
"""JSON has no number for these floats."""
SET = "$set"
"""The tag of a set, where no type says what the value is."""
FLOAT = "$float"
"""The tag of an infinite float, where no type says what the value is."""
_SCHEMAS: dict[str, dict[str, Any]] = {
    "int": {"type": "integer", "minimum": INT_MIN, "maximum": INT_MAX},
    "float": {"anyOf": [{"type": "number"}, {"enum": [*INFINITIES]}]},
    "str": {"type": "string"},
    "Address": {"type": "string"},
    "bool": {"type": "boolean"},
    "bytes": {
        "type": "object",
        "properties": {"bytes": {"type": "string", "pattern": "^([0-9a-fA-F]{2})*$"}},
        "required": ["bytes"],
        "additionalProperties": False,
    },
}


def json_shape(type_: ir.Type | None) -> tuple[str, tuple[ir.Type, ...]]:
    """Return what the JSON of a type looks like, and the types of its parts.

    It is an "optional" value, a "list", a "tuple", an "object" with any keys, or "plain".
    """
    match expand_named_lattice(type_) if isinstance(type_, ir.Lattice) else type_:
        case ir.Plain(name, of) if of is not None:
            return name.lower(), (of,)
        case ir.TupleOf(items) | ir.Lattice("Pair", items):
            return "tuple", items
        case ir.Lattice("Max" | "Min", args):
            return "optional", args
        case ir.Lattice("Lex", args):
            return "optional", (ir.TupleOf(args),)
        case ir.Lattice("SetUnion", args):
            return "list", args
        case ir.Lattice("MapUnion", (ir.Plain("str" | "Address"), _) as args):
            return "object", args
        case ir.Lattice("MapUnion" | "Antichain", args):
            return "list", (ir.TupleOf(args),)
    return "plain", ()


def json_value(
    value: Any, type_: ir.Type | None = None, strict: bool = True, tagged: bool = False
) -> Any:
    """Return a value as JSON.  With its type, records and maps with text keys are objects.

    With `strict`, an infinite float becomes a text such as "Infinity".  With `tagged`, a value
    whose column type does not describe it gets a tag: `{"$date": "2030-01-31"}`.
    """
    if type_ in (JSON, DOCUMENT) or (is_document(value) and type_ in (None, _ANY) and not tagged):
        if not isinstance(decoded := decode(value), bytes):
            return decoded
    value = to_plain_value(value)
    kind, parts = json_shape(type_)
    if kind == "optional":
        return json_value(value, parts[0], strict, tagged)
    if tagged and kind == "plain" and (type_ == _ANY or isinstance(type_, ir.Lattice)):
        return _tagged_json(value)
    if isinstance(value, frozenset):
        value = tuple(sorted(value, key=order_key))
    if isinstance(value, tuple):
        if kind == "object":
            return {
                to_plain_value(key): json_value(item, parts[1], strict, tagged)
                for key, item in value
            }
        types = parts if kind == "tuple" else (parts or (_ANY,)) * len(value)
        items = [
            json_value(item, part, strict, tagged) for item, part in zip(value, types, strict=True)
        ]
        named = isinstance(type_, ir.TupleOf) and type_.fields
        return dict(zip(named, items, strict=True)) if named else items
    if isinstance(value, bytes):
        return {"bytes": value.hex()}
    if strict and isinstance(value, float) and math.isinf(value):
        return "Infinity" if value > 0 else "-Infinity"
    if value is None or isinstance(value, (str, int, float)):
        return value
    return scalar.text(value) if (scalar := scalar_type_of(value)) else value


def _tagged_json(value: Any) -> Any:
    if isinstance(value, frozenset):
        return {SET: [_tagged_json(item) for item in sorted(value, key=order_key)]}
    if isinstance(value, tuple):
        return [*map(_tagged_json, value)]
    if isinstance(value, float) and math.isinf(value):
        return {FLOAT: json_value(value)}
    return to_tagged(value) or json_value(value)


def json_schema(type_: ir.Type) -> dict[str, Any]:
    """Return the JSON Schema of what `json_value` writes and `json_to_typed_value` reads."""
    kind, parts = json_shape(type_)
    if type_ == JSON:
        return {"description": "Any JSON value."}
    inner = [*map(json_schema, parts)]
    if kind == "optional":
        return {"anyOf": [inner[0], {"type": "null"}]}
    if kind == "list":
        return {"type": "array", "items": inner[0]}
    if kind == "object":
        return {"type": "object", "propertyNames": inner[0], "additionalProperties": inner[1]}
    if isinstance(type_, ir.TupleOf) and type_.fields:
        fields = zip(type_.fields, type_.items, strict=True)
        return {
            "title": type_.record,
            "type": "object",
            "properties": dict(zip(type_.fields, inner, strict=True)),
            "required": [name for name, item in fields if not is_optional(item)],
            "additionalProperties": False,
        }
    if kind == "tuple" or isinstance(type_, ir.TupleOf):
        size = len(inner)
        return {"type": "array", "prefixItems": inner, "minItems": size, "maxItems": size}
    if isinstance(type_, ir.Lattice):
        return dict(_SCHEMAS["bool"]) if type_.name in ARITY else {}
    if type_.choices:
        title = {"title": type_.python} if type_.python else {}
        return {**title, "type": _SCHEMAS[type_.name]["type"], "enum": [*type_.choices]}
    if scalar := BY_NAME.get(type_.name):
        return {**scalar.schema, "examples": [scalar.text(scalar.example(1))]}
    return dict(_SCHEMAS.get(type_.name, {}))
