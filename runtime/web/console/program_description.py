"""Describes the program that a node runs: its tables, its channels, and what clients can call."""

import json
from typing import Any

from bloomish import ir
from bloomish.checks.ephemeral_collections import ephemeral_collections
from bloomish.ir.text import type_text, value_text
from bloomish.ir.walk import atoms_of
from bloomish.notation.printer_layout import INSERTED
from bloomish.runtime.inspect.query.row_source import RowSource
from bloomish.runtime.network.node_status import TrafficStatus
from bloomish.runtime.node.replica.inserted_mechanisms import stored_mechanisms
from bloomish.runtime.web.api.call_schemas import ApiCall, Parameter, callable_operations

Json = dict[str, Any]


def describe_program(source: RowSource, traffic: TrafficStatus | None) -> Json:
    """Return the program of a running node.  Its `traffic` has the classes of its operations."""
    assert source.remote is not None
    program = source.program
    service = source.program.service
    hidden = () if service else ephemeral_collections(program)
    calls = callable_operations(source.remote.collections) if service else {}
    tables = [
        collection
        for collection in source.user_collections()
        if collection.name not in hidden and collection.kind != "roster"
    ]
    operations = service.operations if service else ()
    return {
        "program": program.name,
        "is_service": service is not None,
        "tables": [*map(_describe_table, sorted(tables, key=lambda table: table.kind != "table"))],
        "channels": _channel_names(program, source.node),
        "operations": [
            {
                "name": operation.name,
                "kind": operation.kind,
                "doc": source.collections[operation.name].doc,
            }
            | {
                "class": _operation_class(operation, traffic),
                "parameters": _form_fields(calls.get(operation.name)),
            }
            for operation in operations
        ],
    }


def _channel_names(program: ir.Program, node: str) -> Json:
    """Return the author's channels, those whose rows a mechanism carries, and the inserted ones."""
    channels = [one.name for one in program.collections if one.kind == "channel"]
    written = [rule for rule in program.rules if not rule.origin.startswith(INSERTED)]
    used = {rule.head for rule in written}
    used |= {atom.collection for rule in written for atom in atoms_of(rule)}
    has_plan = len(written) < len(program.rules)
    inserted = [name for name in channels if has_plan and "." in name and name not in used]
    plan = stored_mechanisms(program, node)
    carried = (label.partition(".")[2] for label in plan.commands | plan.parts)
    return {
        "own": [name for name in channels if name not in inserted],
        "carried": sorted(name for name in carried if name.isidentifier()),
        "inserted": inserted,
    }


def _describe_table(collection: ir.Collection) -> Json:
    columns = [
        {"name": column.name, "type": type_text(column.type), "key": column.key}
        for column in collection.columns
    ]
    return {
        "name": collection.name,
        "kind": collection.kind,
        "doc": collection.doc,
        "columns": columns,
    }


def _operation_class(operation: ir.Operation, traffic: TrafficStatus | None) -> str | None:
    """Return the class with which the node runs an operation; None if its release does not say."""
    if operation.kind == "query":
        return "query"
    if not traffic:
        return None
    if operation.name in traffic["escrow"]:
        return "escrow"
    return "free" if operation.name in traffic["free"] else "ordered"


def _form_fields(call: ApiCall | None) -> list[Json] | None:
    """Return the fields of a form; None if only the service itself makes such a call."""
    return None if call is None else [*map(_form_field, call.parameters.values())]


def _form_field(parameter: Parameter) -> Json:
    schemas = (parameter.json_schema, *parameter.json_schema.get("anyOf", ()))
    values = [value for schema in schemas for value in schema.get("enum", ()) if value is not None]
    values += [True, False] * any(schema.get("type") == "boolean" for schema in schemas)
    hints = [f"like {example}" for schema in schemas for example in schema.get("examples", ())]
    hints += [f"a JSON {kind}" for kind in ("array", "object") if kind in parameter.json_types]
    defaults = [f"by default {value_text(value)}" for value in parameter.default]
    return {
        "name": parameter.name,
        "type": type_text(parameter.type),
        "is_text": parameter.is_text,
        "required": parameter.required,
        "choices": [value if isinstance(value, str) else json.dumps(value) for value in values],
        "hint": ", ".join(hints + (defaults or ["optional"] * parameter.is_optional)),
    }
