"""Turns requests of Maelstrom's clients into rows, and rows into answers.

The request `{"type": "add", "msg_id": 1, "element": 3}` of the client `c7` is the row
`add("c7", 1, 3)` of the input `add(client, msg_id, element)`.  The row `add_ok("c7", 1)` of an
output is its answer.  So is a row of an output `error(client, msg_id, code, text)`.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.lattices.builtin_lattice_types import ARITY, expand_named_lattice
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.input.cell_parsing import from_json
from bloomish.runtime.trace.trace import plain_value

# The columns that say which request a row belongs to.
CLIENT = "client"
MSG_ID = "msg_id"


class BadRequest(ValueError):
    """A request does not fit the program.  `code` is one of Maelstrom's error codes."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code = code


# Error codes.  They promise that the request has no effect.
NOT_SUPPORTED = 10
MALFORMED = 12
ABORTED = 14


class BodyCodec:
    """The inputs of a program that take requests, and the outputs that answer them."""

    def __init__(self, program: ir.Program) -> None:
        self._carriers = {lattice.name: lattice.carrier for lattice in program.lattices}
        self.inputs = _client_collections(program, "input")
        self.outputs = _client_collections(program, "output")
        if not self.inputs or not self.outputs:
            raise BloomishError(
                f"{program.name} has no request that a client of Maelstrom could make",
                fix="declare one, such as `read = input(client=str, msg_id=int)`, and its "
                "answer, `read_ok = output(client=str, msg_id=int, value=int)`",
            )

    def request_to_row(self, client: str, body: Mapping[str, Any]) -> tuple[str, Row]:
        """Return the input and the row that a request stands for.  Raise BadRequest."""
        columns = self.inputs.get(body["type"])
        if columns is None:
            known = ", ".join(self.inputs)
            raise BadRequest(NOT_SUPPORTED, f"no input {body['type']!r}; there are: {known}")
        given = {**body, CLIENT: client}
        missing = [column.name for column in columns if _field_name(column) not in given]
        if missing:
            raise BadRequest(MALFORMED, f"{body['type']} needs {', '.join(missing)}")
        return body["type"], tuple(from_json(given[_field_name(column)]) for column in columns)

    def decode_answer_row(self, output: str, row: Row) -> tuple[str, dict[str, Any]]:
        """Return the client and the body that a row of an output stands for."""
        columns = self.outputs[output]
        body: dict[str, Any] = {
            _field_name(column): self._to_json(value, column.type)
            for column, value in zip(columns, row, strict=True)
        }
        return body.pop(CLIENT), {"type": output, "in_reply_to": body.pop(MSG_ID), **body}

    def _to_json(self, value: Any, type_: ir.Type) -> object:
        """Return a value as JSON.  Unlike in rows, a map becomes an object."""
        if isinstance(type_, ir.TupleOf):
            return [
                self._to_json(item, item_type)
                for item, item_type in zip(value, type_.items, strict=True)
            ]
        if isinstance(type_, ir.Lattice):
            if type_.name not in ARITY:
                return self._to_json(value, self._carriers[type_.name])
            core = expand_named_lattice(type_)
            if core.name == "MapUnion":
                return {str(key): self._to_json(item, core.args[1]) for key, item in value}
            if core.name == "SetUnion":
                return [self._to_json(item, core.args[0]) for item in value]
        return plain_value(value)


def _client_collections(program: ir.Program, kind: str) -> dict[str, Sequence[ir.Column]]:
    """Return the columns of each collection that has a client and the number of its request."""
    return {
        collection.name: collection.columns
        for collection in program.collections
        if collection.kind == kind
        and {CLIENT, MSG_ID} <= {column.name for column in collection.columns}
    }


def _field_name(column: ir.Column) -> str:
    """Return the field of a column: `from_` is `from`, which cannot name a column in Python."""
    return column.name.removesuffix("_")
