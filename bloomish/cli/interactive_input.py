"""Rows that a user types while `bloomish run` is in the foreground of a terminal."""

import ast
import asyncio
import os
import re
import sys
from collections.abc import AsyncIterator, Iterator, Sequence

from bloomish import ir
from bloomish.analysis.shipped_programs import is_protocol_internal
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.lattices.values import Values, ValueTypeError
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.reference.relation import CollectionSchema
from bloomish.runtime.inspect.why.value_parsing import parse_constant
from bloomish.runtime.operate.file_input import parse_collection_target
from bloomish.targets.roles_and_nodes import Roles, TargetRole

_LINE = re.compile(r"(?:(?P<who>[\w*-]+)(?:\s*:\s*|\s+))?(?P<name>[\w.]+)\s*(?P<values>\(.*)")
NAMED = 8
"""The most inputs that the first message of a run names."""
BACKGROUND = 0.5
"""Seconds between two looks at the terminal, while another job has it."""


def user_inputs(declared: Roles) -> list[tuple[TargetRole, ir.Collection]]:
    """Return the inputs that the user has declared.  A service takes calls instead."""
    return [
        (role, collection)
        for role in declared.roles
        for collection in role.program.collections
        if collection.kind == "input"
        and not role.program.service
        and not is_protocol_internal(collection, role.program)
    ]


def input_hint_lines(declared: Roles, is_typed: bool) -> Iterator[str]:
    """Yield the lines that say how rows get into a running program."""
    services = (role.program.service for role in declared.roles if role.program.service)
    calls = (operation for service in services for operation in service.operations)
    if names := [
        *dict.fromkeys(
            operation.name for operation in calls if operation.kind in ("operation", "query")
        )
    ]:
        how = "make them over --api, or with --cluster FILE and `bloomish call`"
        yield f"calls: {_abbreviated_list(names)}; {how}"
    if not (inputs := user_inputs(declared)):
        yield from () if names else ["inputs: none, so there is nothing for --feed"]
        return
    role, first = inputs[0]
    is_shared = sum(collection.name == first.name for _, collection in inputs) > 1
    feed = f"{role.name}:{first.name}" if is_shared else first.name
    forms = [*dict.fromkeys(_input_signature(collection) for _, collection in inputs)]
    yield f"inputs: {_abbreviated_list(forms)}; insert a file of rows with --feed {feed}=FILE"
    if is_typed:
        yield (
            f"or type a row, with values as in Python: {first.name}(...), or "
            f"{role.nodes[-1]}: {first.name}(...)\n"
            "Enter shows the counters, and Ctrl-D ends the run"
        )


def _abbreviated_list(texts: Sequence[str]) -> str:
    more = f" and {len(texts) - NAMED} more" if len(texts) > NAMED else ""
    return ", ".join(texts[:NAMED]) + more


def _input_signature(collection: ir.Collection) -> str:
    return f"{collection.name}({', '.join(column.name for column in collection.columns)})"


def parse_input_line(line: str, declared: Roles) -> tuple[Sequence[str], str, Row]:
    """Return the nodes, the input and the row of a line.  Raise BloomishError if it is wrong.

    Without a node or a role before it, the row goes to the first node that has the input.
    """
    known = ", ".join(
        dict.fromkeys(_input_signature(collection) for _, collection in user_inputs(declared))
    )
    found = _LINE.fullmatch(line.strip())
    if found is None or all(
        collection.name != found["name"] for _, collection in user_inputs(declared)
    ):
        raise BloomishError("this is no row of an input", fix=f"write one of: {known}")
    to = parse_collection_target(
        ":".join(filter(None, (found["who"], found["name"]))), declared, ["input"], "input"
    )
    role = declared.role_of_node(to.nodes[0])
    (collection,) = (
        declaration for declaration in role.program.collections if declaration.name == to.collection
    )
    schema = CollectionSchema(collection, Values(role.program.lattices, role.externals.lattices))
    try:
        row = schema.row(_parse_values(found["values"], collection))
    except (
        ValueTypeError,
        SyntaxError,
        ValueError,
        TypeError,
        ArithmeticError,
        RecursionError,
    ) as fault:
        what = fault.msg if isinstance(fault, SyntaxError) else fault
        raise BloomishError(
            what, fix=f"write {_input_signature(collection)} as in Python, with texts in quotes"
        ) from None
    return to.nodes if to.every_node else to.nodes[:1], to.collection, row


def _parse_values(text: str, collection: ir.Collection) -> list[object]:
    """Return the values between two parentheses.  No code of the text is run."""
    call = ast.parse(f"row{text}", mode="eval").body
    if not (isinstance(call, ast.Call) and isinstance(call.func, ast.Name)):
        raise ValueError("a line has one row")
    names = [column.name for column in collection.columns]
    given = dict(zip(names, map(parse_constant, call.args), strict=False))
    named = {keyword.arg: parse_constant(keyword.value) for keyword in call.keywords}
    defaults = {column.name: column.default[0] for column in collection.columns if column.default}
    values = defaults | given | named
    if len(call.args) > len(names) or values.keys() != {*names} or given.keys() & named.keys():
        raise ValueError(f"{collection.name} has {pluralize(len(names), 'column')}")
    return [values[name] for name in names]


def is_terminal_foreground() -> bool:
    """Return whether standard input is a terminal, and this process is in its foreground."""
    try:
        return sys.stdin.isatty() and os.tcgetpgrp(sys.stdin.fileno()) == os.getpgrp()
    except OSError, ValueError, AttributeError:  # not our terminal, or no standard input
        return False


async def read_terminal_lines() -> AsyncIterator[str]:
    """Yield the lines that the user types, until Ctrl-D."""
    loop = asyncio.get_running_loop()
    terminal = sys.stdin.fileno()
    rest = b""
    while True:
        readable = asyncio.Event()
        loop.add_reader(terminal, readable.set)
        try:
            await readable.wait()
        finally:
            loop.remove_reader(terminal)
        if not is_terminal_foreground():  # a job that reads in the background is stopped
            await asyncio.sleep(BACKGROUND)
        elif data := os.read(terminal, 1 << 16):
            *lines, rest = (rest + data).split(b"\n")
            for line in lines:
                yield line.decode(errors="replace")
        else:
            return
