"""What a node tells each new client about its program."""

import json
from collections.abc import Mapping
from functools import cached_property
from typing import Any

from bloomish import ir
from bloomish.ir.json import encode_value
from bloomish.ir.service_structure import ANSWER, MAY_TAKE_LONG, boundary_input, page_input
from bloomish.runtime.node.replica.sender_sessions import sender_prefixes


class ProgramDescription:
    """A program described as plain data.  It is computed when the first client connects."""

    def __init__(self, program: ir.Program) -> None:
        self._program = program

    @cached_property
    def as_dict(self) -> dict[str, Any]:
        """The calls that may take long, the declared parameters, and the columns."""
        program = self._program
        carriers = {lattice.name: lattice.carrier for lattice in program.lattices}
        return {
            "forgets_commands": _forgets_commands(program),
            "long_calls": long_calls(program),
            "parameters": _declared_parameters(program),
            "collections": {
                collection.name: [
                    collection.kind,
                    [
                        [column.name, _encode_type(column.type, carriers), column.key]
                        for column in collection.columns
                    ],
                ]
                for collection in program.collections
            },
        }


def _forgets_commands(program: ir.Program) -> bool:
    """Return whether a restart loses commands that the node has not yet handed to a log."""
    entrances = {f"{prefix}submit" for prefix in sender_prefixes(program)}
    return any(rule.head in entrances for rule in program.rules)


def _declared_parameters(program: ir.Program) -> dict[str, dict[str, list[Any]]]:
    """Return the defaults and former names in the calls of a service, and in their answers."""
    source = program.service.source if program.service else None
    found: dict[str, dict[str, list[Any]]] = {}
    if not source:
        return found
    for collection in source.collections:
        if collection.kind == "input" or collection.name.endswith(f".{ANSWER}"):
            for column in collection.columns:
                if not column.default and not column.was:
                    continue
                default = [*map(encode_value, column.default)]
                found.setdefault(collection.name, {})[column.name] = [
                    json.dumps(default),
                    column.was,
                ]
    return found


def long_calls(program: ir.Program) -> dict[str, float]:
    """Return the calls that may keep the node busy, each with its time limit; 0 if it has none."""
    seconds = program.service.seconds if program.service else 0.0
    facts = (
        table_facts for table_facts in program.facts if table_facts.collection == MAY_TAKE_LONG
    )
    names = [str(name) for table_facts in facts for (name,) in table_facts.rows]
    return dict.fromkeys((*names, *map(page_input, names), *map(boundary_input, names)), seconds)


def _encode_type(type_: ir.Type, carriers: Mapping[str, ir.Type]) -> object:
    """Return a column's type as plain data, and a user's lattice as the type that carries it."""
    if isinstance(type_, ir.Plain):
        if type_.choices:
            return ["choices", type_.name, type_.choices, type_.python, type_.members]
        if type_.of is not None:
            return ["of", type_.name, _encode_type(type_.of, carriers), type_.python]
        return type_.name
    if isinstance(type_, ir.TupleOf):
        kind = ["record", type_.record, " ".join(type_.fields)] if type_.record else ["tuple"]
        return [*kind, *(_encode_type(item, carriers) for item in type_.items)]
    if type_.name in carriers:
        return _encode_type(carriers[type_.name], carriers)
    return [type_.name, *(_encode_type(arg, carriers) for arg in type_.args)]
