"""Values as a question writes them, and as a trace holds them."""

import ast
from collections.abc import Sequence
from typing import Any

from bloomish.ir.errors import BloomishError
from bloomish.ir.json_documents import encode, with_documents_as_bytes
from bloomish.ir.scalars import NAMES
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.reference.relation import CollectionSchema
from bloomish.runtime.input.cell_parsing import json_to_typed_value

_CALLABLE: dict[str, Any] = {**NAMES, "frozenset": frozenset, "set": frozenset, "float": float}
_CALLABLE["Json"] = encode


def parse_constant(node: ast.expr) -> Any:
    """Return the value of a constant, such as `date(2026, 1, 2)`; raise ValueError.

    No code of the text is run.
    """
    match node:
        case ast.Tuple(items) | ast.List(items):
            return [parse_constant(item) for item in items]
        case ast.Set(items):
            return frozenset(_to_hashable(parse_constant(item)) for item in items)
        case ast.Dict(keys, values) if None not in keys:
            pairs = zip(filter(None, keys), values, strict=True)
            return {
                _to_hashable(parse_constant(key)): parse_constant(value) for key, value in pairs
            }
        case ast.Name(name) if name in NAMES and not callable(NAMES[name]):
            return NAMES[name]
        case ast.Call(ast.Name(name), args, keywords) if name in _CALLABLE:
            named = {str(keyword.arg): parse_constant(keyword.value) for keyword in keywords}
            return _CALLABLE[name](*map(parse_constant, args), **named)
        case ast.Constant() | ast.UnaryOp(operand=ast.Constant()):
            return ast.literal_eval(node)
    raise ValueError(f"`{ast.unparse(node)}` is not a value")


def _to_hashable(value: Any) -> Any:
    return tuple(map(_to_hashable, value)) if isinstance(value, list) else value


def decode_trace_row(schema: CollectionSchema, row: Sequence[object], node: str) -> Row:
    """Convert a row of a trace to its column types.

    A trace of `ldfi` omits the first column, the node, so that is added.
    """
    cells = (node, *row) if len(row) == len(schema.types) - 1 else row
    try:
        return schema.row(
            [
                json_to_typed_value(cell, with_documents_as_bytes(type_))
                for cell, type_ in zip(cells, schema.types, strict=True)
            ]
        )
    except ValueError:
        raise BloomishError(
            f"the trace has rows of {schema.name} that do not fit its columns",
            fix="record the run again, or name the program that ran with --program",
        ) from None
