"""Translates a schema of Avro into the form in which Kafka Connect writes schemas in JSON."""

from collections.abc import Mapping, Sequence
from typing import Any

_CLASSES: dict[str, type] = {
    "int": int,
    "long": int,
    "float": float,
    "double": float,
    "string": str,
    "enum": str,
    "bytes": bytes,
    "array": list,
    "map": dict,
}
"""What the reader of Avro returns for each type, unless it knows a logical type of it."""


class AvroRecord(dict[str, Any]):
    """A decoded record of Avro, with its translated schema."""

    schema: Mapping[str, Any]


def translate_schema(avro: Any, named: dict[str, Any], namespace: str = "") -> dict[str, Any]:
    """Return a schema in the form of Kafka Connect.  `named` has the types so far, and gets more.

    A type may contain itself, and then the result does, too.
    """
    if isinstance(avro, str):
        return named.get(f"{namespace}.{avro}") or named.get(avro) or {"type": avro}
    if isinstance(avro, list):
        branches = [translate_schema(one, named, namespace) for one in avro if one != "null"]
        return branches[0] if len(branches) == 1 else {"type": "union", "branches": branches}
    kind = avro["type"]
    if not isinstance(kind, str) or kind in named or f"{namespace}.{kind}" in named:
        return translate_schema(kind, named, namespace)
    schema: dict[str, Any] = {"type": {"record": "struct", "fixed": "bytes"}.get(kind, kind)}
    if name := avro.get("connect.name") or avro.get("logicalType"):
        schema["name"] = name
    for key in ("parameters", "default"):
        if f"connect.{key}" in avro:
            schema[key] = avro[f"connect.{key}"]
    if "connect.type" in avro:  # Avro has no small ints
        schema["connect.type"] = avro["connect.type"]
    if kind in ("record", "enum", "fixed"):
        own, _, short = avro["name"].rpartition(".")
        namespace = own or avro.get("namespace", namespace) or ""
        named[f"{namespace}.{short}".removeprefix(".")] = schema
    if kind == "record":
        schema["fields"] = []  # a field that refers to this record shares the list
        for field in avro["fields"]:
            part = translate_schema(field["type"], named, namespace)
            schema["fields"].append(part | {"field": field["name"]})
    for key in ("items", "values"):
        if key in avro:
            schema[key] = translate_schema(avro[key], named, namespace)
    return schema


def choose_branch(schema: Mapping[str, Any], value: Any) -> Mapping[str, Any]:
    """Return the branch of a union that a value has, and any other schema unchanged."""
    branches: Sequence[Mapping[str, Any]] | None = schema.get("branches")
    if branches is None:
        return schema
    fitting = [branch for branch in branches if _fits(branch, value)]
    if len(fitting) == 1:
        return fitting[0]
    names = [one["name"] for one in fitting if "name" in one and one["type"] != "struct"]
    return {"name": f"union with {names[0]}"} if names else {}


def _fits(branch: Mapping[str, Any], value: Any) -> bool:
    if "fields" in branch and isinstance(value, dict):
        return value.keys() == {part["field"] for part in branch["fields"]}
    return _CLASSES.get(branch["type"]) is type(value)
