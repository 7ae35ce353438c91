"""Reads `.ops` files: which row must a client insert for an operation, and which row answers it?

The clients of a torture run think in operations such as "write 5 to key x".  A program has inputs
and outputs of its own.  An `.ops` file connects the two.  It has a section for each kind of object
(`linearizability/models.py`), and each section has keys of its own:

    model: register
    initial: ""
    read:  invoke(process, number, "get", key, "", "") -> answer(process, number, _, answer)
    write: invoke(process, number, "put", key, value, "") -> answer(process, number, true, _)

    model: register
    first: write
    ...

    model: lock
    acquire: ask(owner, key) -> granted(owner, key) = true | denied(owner, key) = false

Before the arrow is an input with the row to insert.  After it are outputs of the same node, with
the rows that answer the operation.  A row consists of JSON values, `_` for any value, and these
placeholders:

    process  the number of the client; after an unknown outcome it gets a new one
    number   the number of this operation among those of the process, from 1
    id       a number that no other operation has
    node     the address of the node that the client asks
    key, value, old and new (of a cas), owner (of a lock)
    answer   in an output, the column with the answer

If no column holds the answer, write it after the row: `= true`.  Otherwise the answer is null.

`first` names the operation that must come first on each key, if the others get no answer before it.
If a column has the type str, numbers are inserted as text.
"""

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.readers.text_decoding import read_text
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.linearizability.models import MODELS
from bloomish.targets.roles_and_nodes import Roles, TargetRole

NAMES = ("process", "number", "id", "node", "key", "value", "old", "new", "owner")
ANSWER = "answer"
ANYTHING = "_"
OWN_NAMES = {"cas": ("old", "new"), "acquire": ("owner", "value"), "release": ("owner", "value")}
"""Which of the placeholders value, old, new and owner each operation has.  A read has none, and
operations that are not listed have `value`."""


@dataclass(frozen=True)
class Placeholder:
    """A name in a row that is replaced by its value."""

    name: str


Term = Placeholder | str | int | float | bool | None
"""A placeholder, or a JSON value that is not an array."""


@dataclass(frozen=True)
class RowPattern:
    """A collection, and the form of its rows."""

    collection: str
    terms: tuple[Term, ...]
    answer: Any = None
    """The answer that such a row gives, if no column holds it."""

    def extract_answer(self, row: Row, values: Mapping[str, Any]) -> tuple[Any] | None:
        """Return `(answer,)` if `row` answers this operation, or else None.

        `values` are the values of the placeholders.
        """
        if len(row) != len(self.terms):
            return None
        answer = self.answer
        for term, value in zip(self.terms, row, strict=True):
            if not isinstance(term, Placeholder):
                if term != value or type(term) is not type(value):
                    return None
            elif term.name == ANSWER:
                answer = value
            elif term.name != ANYTHING and str(values[term.name]) != str(value):
                return None
        return (answer,)


@dataclass(frozen=True)
class OperationMapping:
    """The rows for one operation."""

    f: str
    asks: RowPattern
    answers: tuple[RowPattern, ...]
    line: int = 0
    """Its line in the file."""


@dataclass(frozen=True)
class OperationsSection:
    """One section of the file: a kind of object, and the role whose nodes clients ask."""

    model: str
    initial: Any
    mappings: Mapping[str, OperationMapping]
    """The rows for each operation."""
    role: TargetRole
    columns: Mapping[str, tuple[ir.Column, ...]] = field(default_factory=dict)
    """The columns of each input."""
    first: str = ""
    """The operation that must come first on each key; empty if any may."""

    def row(self, f: str, values: Mapping[str, Any]) -> Row:
        """Return the row to insert for an operation."""
        asks = self.mappings[f].asks
        return tuple(
            _number_to_column_text(
                column.type, values[term.name] if isinstance(term, Placeholder) else term
            )
            for term, column in zip(asks.terms, self.columns[asks.collection], strict=True)
        )

    @property
    def answer_outputs(self) -> tuple[str, ...]:
        """The outputs that hold the answers."""
        patterns = (pattern for mapping in self.mappings.values() for pattern in mapping.answers)
        return tuple(dict.fromkeys(pattern.collection for pattern in patterns))

    def value_type(self) -> type[int] | type[str]:
        """Return the type of the values that the inputs take."""
        for mapping in self.mappings.values():
            columns = self.columns[mapping.asks.collection]
            for term, column in zip(mapping.asks.terms, columns, strict=True):
                if isinstance(term, Placeholder) and term.name in ("value", "new", "owner"):
                    return int if column.type == ir.Plain("int") else str
        return str


def _number_to_column_text(type_: ir.Type, value: Any) -> Any:
    """Turn a number into text if the column has text."""
    if isinstance(type_, ir.Plain) and type_.name in ("str", "Address") and type(value) is int:
        return str(value)
    return value


# ----------------------------------------------------------------- reading


class InvalidOperations(BloomishError):
    """The file is wrong; the message says where and why."""


def read_operations(path: Path, declared: Roles) -> tuple[OperationsSection, ...]:
    """Read the sections of an `.ops` file.  The roles in `declared` have its inputs and outputs."""
    return parse_operations(read_text(path), declared, str(path))


def parse_operations(
    text: str, declared: Roles, name: str = "operations"
) -> tuple[OperationsSection, ...]:
    """Read the sections of a text."""
    sections: list[tuple[str, dict[str, Any], dict[str, OperationMapping]]] = []
    for number, line in enumerate(text.splitlines(), start=1):
        line = line.strip()
        if not line or line.startswith("#"):
            continue
        try:
            word, colon, rest = (piece.strip() for piece in line.partition(":"))
            if not colon:
                raise ValueError("there is no colon: write `model: register` or `read: ... -> ...`")
            if word == "model":
                if rest not in MODELS:
                    raise ValueError(f"there is no model {rest!r}; there are {', '.join(MODELS)}")
                if any(model == rest for model, _, _ in sections):
                    raise ValueError(
                        f"there is already a section for {rest}; their keys would clash"
                    )
                sections.append((rest, {"model": number}, {}))
            elif not sections:
                raise ValueError("a section must begin with `model: NAME`")
            elif word in sections[-1][1] or word in sections[-1][2]:
                raise ValueError(f"the section for {sections[-1][0]} already has `{word}`")
            elif word == "initial":
                sections[-1][1]["initial"] = _parse_initial_value(sections[-1][0], rest)
            elif word == "first":
                sections[-1][1]["first"] = rest
                sections[-1][1]["first line"] = number
            else:
                model, _, mappings = sections[-1]
                if word not in MODELS[model].operations:
                    known = ", ".join(MODELS[model].operations)
                    raise ValueError(f"a {model} has no operation {word!r}; it has: {known}")
                mappings[word] = _parse_mapping(word, rest, number)
        except ValueError as fault:
            raise InvalidOperations(f"{name}:{number}: {fault}") from None
    if not sections:
        raise InvalidOperations(f"{name}: there is no section; begin one with `model: NAME`")
    try:
        return tuple(
            _build_section(model, settings, mappings, declared)
            for model, settings, mappings in sections
        )
    except _LineMismatch as fault:
        raise InvalidOperations(f"{name}:{fault.line}: {fault}") from None


class _LineMismatch(ValueError):
    """A line does not fit the model or the cluster."""

    def __init__(self, line: int, text: str) -> None:
        super().__init__(text)
        self.line = line


def _parse_json(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        raise ValueError(f"{text!r} is not a JSON value") from None


def _parse_initial_value(model: str, text: str) -> Any:
    value = _parse_json(text)
    try:
        MODELS[model].first(value)
    except ValueError:
        raise ValueError(f"{text} cannot be the initial value of a {model}") from None
    return value


_PATTERN = re.compile(r"\s*([\w.]+)\((.*?)\)\s*(?:=\s*(.+?))?\s*")


_ALTERNATIVES = re.compile(r'\|(?=(?:[^"]*"[^"]*")*[^"]*$)')
"""A `|` that is not inside a string."""


def _parse_mapping(f: str, text: str, line: int) -> OperationMapping:
    left, arrow, right = text.partition("->")
    if not arrow:
        raise ValueError("write `->` between the input and the output")
    asks = _parse_pattern(left)
    if (
        asks.answer is not None
        or Placeholder(ANSWER) in asks.terms
        or Placeholder(ANYTHING) in asks.terms
    ):
        raise ValueError("`answer`, `_` and `=` are only for outputs, after the `->`")
    mapping = OperationMapping(
        f,
        asks,
        tuple(_parse_pattern(alternative) for alternative in _ALTERNATIVES.split(right)),
        line,
    )
    own_names = () if f == "read" else OWN_NAMES.get(f, ("value",))
    for pattern in (asks, *mapping.answers):
        for name in ("value", "old", "new", "owner"):
            if Placeholder(name) in pattern.terms and name not in own_names:
                known = (
                    " and ".join(f"`{known}`" for known in own_names) or "neither value nor owner"
                )
                raise ValueError(f"{f} has no `{name}`; it has {known}")
    needed = ("key",) if f in ("read", "acquire", "release") else ("key", *own_names)
    for name in needed:
        if Placeholder(name) not in asks.terms:
            raise ValueError(f"the row for {f} must contain `{name}`")
    if f == "read" and not any(
        Placeholder(ANSWER) in pattern.terms or pattern.answer is not None
        for pattern in mapping.answers
    ):
        raise ValueError("put `answer` into the output of read")
    return mapping


def _parse_pattern(text: str) -> RowPattern:
    found = _PATTERN.fullmatch(text)
    if found is None:
        raise ValueError(f"{text.strip()!r} does not have the form NAME(..., ...)")
    collection, inner, answer = found.groups()
    terms = tuple(_parse_terms(inner))
    return RowPattern(collection, terms, None if answer is None else _parse_json(answer))


_TERM = re.compile(r'\s*("(?:[^"\\]|\\.)*"|[^,"]+)\s*(?:,|$)')


def _parse_terms(text: str) -> Iterator[Term]:
    position = 0
    while position < len(text):
        found = _TERM.match(text, position)
        if found is None:
            raise ValueError(f"{text[position:].strip()!r} is neither a name nor a value")
        word = found[1].strip()
        position = found.end()
        if word in (*NAMES, ANSWER, ANYTHING):
            yield Placeholder(word)
            continue
        try:
            yield json.loads(word)
        except ValueError:
            known = ", ".join((*NAMES, ANSWER, ANYTHING))
            raise ValueError(f"{word!r} is neither a JSON value nor one of {known}") from None


def _build_section(
    model: str,
    settings: Mapping[str, Any],
    mappings: Mapping[str, OperationMapping],
    declared: Roles,
) -> OperationsSection:
    """Return the section, with the role that has its inputs and outputs."""
    if not mappings:
        raise _LineMismatch(settings["model"], f"the section for {model} has no operation")
    first = settings.get("first", "")
    if first and first not in mappings:
        raise _LineMismatch(
            settings["first line"],
            f"`first` names {first!r}, but the section has no such operation",
        )
    inputs = {mapping.asks.collection: mapping.line for mapping in mappings.values()}
    for role in declared.roles:
        kinds = {collection.name: collection for collection in role.program.collections}
        if all(name in kinds and kinds[name].kind == "input" for name in inputs):
            break
    else:
        raise _LineMismatch(*_unknown_inputs_error(inputs, declared))
    for mapping in mappings.values():
        for pattern in mapping.answers:
            name = pattern.collection
            if name not in kinds or kinds[name].kind != "output":
                raise _LineMismatch(mapping.line, f"the role {role.name} has no output {name}")
        for pattern in (mapping.asks, *mapping.answers):
            columns = kinds[pattern.collection].columns
            if len(columns) != len(pattern.terms):
                raise _LineMismatch(
                    mapping.line,
                    f"{pattern.collection} has {len(columns)} columns, not {len(pattern.terms)}",
                )
        for term, column in zip(
            mapping.asks.terms, kinds[mapping.asks.collection].columns, strict=True
        ):
            _check_term(mapping, term, column)
    taken = {name: kinds[name].columns for name in inputs}
    return OperationsSection(model, settings.get("initial"), mappings, role, taken, first)


COLUMN_TYPES = {
    "int": (int,),
    "float": (float,),
    "bool": (bool,),
    "str": (str, int),
    "Address": (str, int),
}
"""The Python types of values that can be inserted into a column."""
PLACEHOLDER_TYPES = {"key": str, "node": str, "process": int, "number": int, "id": int}


def _check_term(mapping: OperationMapping, term: Term, column: ir.Column) -> None:
    """Raise _Misplaced if the column of an input does not take this term."""
    if not isinstance(column.type, ir.Plain) or column.type.name not in COLUMN_TYPES:
        return
    if isinstance(term, Placeholder):
        if (
            term.name not in PLACEHOLDER_TYPES
            or PLACEHOLDER_TYPES[term.name] in COLUMN_TYPES[column.type.name]
        ):
            return
        shown = f"`{term.name}`"
    elif type(term) in COLUMN_TYPES[column.type.name]:
        return
    else:
        shown = json.dumps(term, ensure_ascii=False)
    where = f"{mapping.asks.collection}.{column.name}"
    raise _LineMismatch(
        mapping.line, f"{shown} does not have the type of {where}, {column.type.name}"
    )


def _unknown_inputs_error(inputs: Mapping[str, int], declared: Roles) -> tuple[int, str]:
    """Return the line number and the text of the error that no role has all of these `inputs`."""
    known = {
        collection.name for role in declared.roles for collection in role.program.collections
        if collection.kind == "input"
    }  # fmt: skip
    missing = [name for name in inputs if name not in known] or list(inputs)
    names = ", ".join(sorted(missing))
    return inputs[missing[0]], f"no role of {declared.name} has all of these inputs: {names}"
