"""Reads a question, such as `sold("gig", _)`, and answers it for one state."""

import ast
from collections.abc import Sequence
from difflib import get_close_matches
from itertools import chain
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.ir.service_structure import ANSWER, ID, REFUSE, part_name
from bloomish.ir.text import type_text
from bloomish.runtime.input.cell_parsing import json_to_typed_value
from bloomish.runtime.inspect.why.backward_matching import SourceRules
from bloomish.runtime.inspect.why.call_dry_run import CallState
from bloomish.runtime.inspect.why.explanation_builder import RowExplainer
from bloomish.runtime.inspect.why.explanation_tree import ExplanationNode
from bloomish.runtime.inspect.why.node_state import DerivableState
from bloomish.runtime.inspect.why.row_patterns import OPEN, Pattern, matches_pattern
from bloomish.runtime.inspect.why.value_parsing import parse_constant

_HELP = """\n  help: write a row as in 'sold("gig", _)', where `_` stands for any value"""


class UnknownCollection(BloomishError):
    """A question names a collection that the program does not have."""

    has_near_name = False
    """Whether the program has a collection with a similar name."""


class WhyQuestion(NamedTuple):
    """Asks about the rows of the collection `name` that match `pattern`.

    With `call`, the collection is evaluated within that call.  If `name` is empty, the question is
    about the call itself.
    """

    name: str
    pattern: Pattern
    call: tuple[str, Pattern] | None = None


class WhyAnswer(NamedTuple):
    """Whether the row is there, and why or why not.  For a call, `holds` is None."""

    holds: bool | None
    steps: Sequence[ExplanationNode]


def parse_question(text: str, rules: SourceRules) -> WhyQuestion:
    """Return the question that a text asks about a program; raise BloomishError."""
    try:
        tree = ast.parse(text.strip(), mode="eval").body
    except SyntaxError, ValueError, RecursionError, MemoryError:
        raise BloomishError(f"cannot read {text!r} as a row{_HELP}") from None
    call = None
    match tree:
        case ast.Call(ast.Attribute(ast.Call(operation) as inner, name)):
            call = _parse_collection_name(operation, rules), inner
            name = _resolve_collection(part_name(call[0], name), rules)
        case ast.Call(named) | named:
            name = _parse_collection_name(named, rules)
    owner, _, last = name.rpartition(".")
    if name in rules.operations:
        return WhyQuestion("", (), (name, _parse_arguments(name, tree, rules)))
    pattern = _parse_pattern(name, tree, rules)
    if call is not None and owner in rules.operations:
        return WhyQuestion(name, pattern, (owner, _parse_arguments(owner, call[1], rules)))
    if call is None and owner in rules.operations and last in (ANSWER, REFUSE, ID):
        if columns := [column.name for column in rules.schemas[owner].collection.columns]:
            example = rules.format_row(name, pattern).replace(
                owner, f"{owner}({', '.join(columns)})", 1
            )
            raise BloomishError(
                f"{name} has rows only for a call", fix=f"name the call, as in '{example}'"
            )
        return WhyQuestion(name, pattern, (owner, ()))
    return WhyQuestion(name, pattern)


def _parse_collection_name(node: ast.expr, rules: SourceRules) -> str:
    if not isinstance(node, ast.Name | ast.Attribute):
        raise BloomishError(f"`{ast.unparse(node)}` is not the name of a collection{_HELP}")
    return _resolve_collection(ast.unparse(node), rules)


def _resolve_collection(name: str, rules: SourceRules) -> str:
    """Return a collection's name, given either that name or its name in messages."""
    wires = {collection.wire: collection.name for collection in rules.program.collections}
    if name in rules.schemas or name in wires:
        return name if name in rules.schemas else wires[name]
    own = [collection for collection in rules.schemas if "." not in collection]
    close = get_close_matches(name, rules.schemas, 1)
    error = UnknownCollection(
        f"{rules.program.name} has no collection {name}",
        fix=f"did you mean {close[0]}?" if close else f"it has {', '.join(own)}",
    )
    error.has_near_name = bool(close)
    raise error


def _parse_arguments(name: str, node: ast.expr, rules: SourceRules) -> Pattern:
    if OPEN in (args := _parse_pattern(name, node, rules)):
        raise BloomishError("a call needs all of its arguments", fix=_usage_text(name, rules))
    return args


def _usage_text(name: str, rules: SourceRules) -> str:
    columns = rules.schemas[name].collection.columns
    return (
        "write "
        f"{name}({', '.join(f'{column.name}: {type_text(column.type)}' for column in columns)})"
    )


def _parse_pattern(name: str, node: ast.expr, rules: SourceRules) -> Pattern:
    """Return the pattern that a text such as `sold("gig", _)` stands for.

    Missing columns match anything, but only if the text uses keywords or has no arguments.
    """
    columns = rules.schemas[name].collection.columns
    args, keywords = (node.args, node.keywords) if isinstance(node, ast.Call) else ([], [])
    given = dict(zip((column.name for column in columns), args, strict=False))
    if len(args) > len(columns) or (args and not keywords and len(args) < len(columns)):
        raise BloomishError(
            f"{name} has {pluralize(len(columns), 'column')}, not {len(args)}",
            fix=f"{_usage_text(name, rules)}, with `_` for any value",
        )
    for keyword in keywords:
        if keyword.arg in given or keyword.arg not in [column.name for column in columns]:
            raise BloomishError(
                f"{name} has no further column {keyword.arg}", fix=_usage_text(name, rules)
            )
        given[keyword.arg] = keyword.value
    return tuple(_parse_value(name, column, given.get(column.name), rules) for column in columns)


def _parse_value(name: str, column: ir.Column, node: ast.expr | None, rules: SourceRules) -> object:
    if node is None or (isinstance(node, ast.Name) and node.id == "_"):
        return OPEN
    try:
        return rules.values.conform_value(
            json_to_typed_value(parse_constant(node), column.type), column.type
        )
    except (ValueError, TypeError, ArithmeticError) as error:
        fix = "put text in quotes, and write `_` for any value"
        fix = fix if isinstance(node, ast.Name) else _usage_text(name, rules)
        raise BloomishError(f"{name}.{column.name}: {error}", fix=fix) from None


def answer_question(
    asked: WhyQuestion, states: Sequence[DerivableState], explainer: RowExplainer
) -> WhyAnswer:
    """Explain the rows of the last state, or else why none of the states has any."""
    state = states[-1]
    name, pattern, call = asked
    if call is not None:
        state = state if isinstance(state, CallState) else CallState(state, *call)
        states = [state]
        if not name:
            return WhyAnswer(None, [explainer.explain_call(state)])
    rows = state.rows(name, pattern)
    if isinstance(state, CallState) and name == part_name(state.name, ANSWER):
        if state.failure_reason is not None:
            return WhyAnswer(False, [explainer.explain_call(state)])
        rows = (row for row in state.answer_rows() if matches_pattern(row, pattern))
    if (first := next(rows, None)) is not None:
        return WhyAnswer(True, list(explainer.explain_rows(state, name, chain([first], rows))))
    if isinstance(state, CallState) and (cut := state.first_row(name, pattern)) is not None:
        note = f"FAILS: derived, but not among the first {state.operation.first}"
        step = ExplanationNode(
            state.rules.format_row(name, cut), note, explainer.explain_row(state, name, cut).more
        )
        return WhyAnswer(False, [step])
    return WhyAnswer(False, [explainer.explain_missing(states, name, pattern)])
