"""Finds the columns that the call at the cursor still lacks, and the methods that may follow a dot.

The text is being typed, so it is seldom valid Python.  Each declaration is read by itself, and
nothing runs.  The last successful load adds the collections of other files.
"""

import ast
import re
import warnings
from dataclasses import dataclass, field

from bloomish.editor.diagnostics_and_hovers import Columns, Schema

_TOKEN = re.compile(
    r"""(?P<comment>\#.*)
    | (?P<string>\"\"\"[\s\S]*?(?:\"\"\"|\Z) | '''[\s\S]*?(?:'''|\Z)
        | "(?:\\.|[^"\\\n])*"? | '(?:\\.|[^'\\\n])*'?)
    | ^(?P<indent>[ \t]*)(?=[^\s\#)\]}])
    | (?P<callee>[\w.]*)(?P<opening>[(\[{])
    | (?P<closing>[)\]}])
    | (?P<keyword>\w+)[ ]*=(?!=)
    | (?P<comma>,)
    | [\w.]+""",
    re.VERBOSE | re.MULTILINE,
)
_CLASS = re.compile(r"^[ \t]*class[ \t]+(\w+)", re.MULTILINE)
_ASSIGNED_CALL = re.compile(r"^[ \t]+(\w+)[ \t]*=[ \t]*(?=[\w.(]+\()", re.MULTILINE)
_ARGUMENT_START = re.compile(r"[(,](?:\s|#.*\n)*\w*\Z")
_METHOD_START = re.compile(r"(?:(?<![\w.])(?P<owner>\w[\w.]*)|\))\.\w*\Z")
_KEY = re.compile(r"\bKey\(")
_CALLS = ("operation", "query", "timer", "task")
_COLLECTIONS = "table scratch channel input output const invariant eventually counter".split()
_MOST_LINES = 60
"""The longest declaration that is read."""


@dataclass
class _Bracket:
    """An open bracket, with the arguments that stand in it so far."""

    callee: str
    indent: int
    commas: int = 0
    keywords: list[str] = field(default_factory=list)


def missing_columns(text: str, cursor: int, loaded: Schema) -> Columns:
    """Return the columns that may be named at an offset in a text."""
    before = text[:cursor]
    call = _open_bracket(before)
    if call is None or not _ARGUMENT_START.search(before):
        return {}
    name, collections = _look_up(call.callee, text, before, loaded)
    remaining = list(collections.get(name, {}).items())[call.commas - len(call.keywords) :]
    return {column: type_ for column, type_ in remaining if column not in call.keywords}


def methods(text: str, cursor: int, loaded: Schema) -> dict[str, Columns]:
    """Return what may follow `transfer.` or `accounts(name).` at an offset, with its columns."""
    before = text[:cursor]
    dot = _METHOD_START.search(before)
    if dot is None or _open_bracket(f"{before}(") is None:  # in a comment or a text
        return {}
    row = None if dot["owner"] else _open_bracket(before[: dot.start()] + " ")
    name, collections = _look_up(row.callee if row else dot["owner"] or "", text, before, loaded)
    parts = ((*part.rpartition("."), columns) for part, columns in collections.items())
    found = {
        method: columns
        for owner, _, method, columns in parts
        if name and owner == name and (method == "set") == (row is not None)
    }
    if row is not None and f"{name.removesuffix('.set')}.set" in collections:
        found["or_refuse"] = {"reason": "str"}
    return found


def _look_up(name: str, text: str, before: str, loaded: Schema) -> tuple[str, dict[str, Columns]]:
    """Return a name without the class that it may begin with, and the collections of its class."""
    declared = _declared_schema(text)
    class_name = ["", *_CLASS.findall(before)][-1]
    prefix, _, rest = name.partition(".")
    if prefix in declared or prefix in loaded:
        class_name = prefix
        name = rest
    return name, loaded.get(class_name, {}) | declared.get(class_name, {})


def _open_bracket(before: str) -> _Bracket | None:
    """Return the innermost bracket that is open at the end of a text, outside any comment."""
    brackets: list[_Bracket] = []
    indent = 0
    last_closed = ""
    for token in _TOKEN.finditer(before):
        if token["comment"] or token["string"]:
            if token.end() == len(before):
                return None
        elif token["indent"] is not None:
            indent = len(token["indent"])
            # A line that is not indented further ends a statement that lacks its `)`.
            brackets = [bracket for bracket in brackets if bracket.indent < indent]
        elif token["opening"]:
            callee = token["callee"] if token["opening"] == "(" else ""
            brackets.append(_Bracket(last_closed + callee if callee == ".set" else callee, indent))
        elif brackets and token["closing"]:
            last_closed = brackets.pop().callee
        elif brackets and token["keyword"]:
            brackets[-1].keywords.append(token["keyword"])
        elif brackets and token["comma"]:
            brackets[-1].commas += 1
    return brackets[-1] if brackets else None


def _declared_schema(text: str) -> Schema:
    """Return the collections of all declarations that are valid by themselves."""
    schema: Schema = {}
    _, *names_and_bodies = _CLASS.split(text)
    for class_name, body in zip(names_and_bodies[::2], names_and_bodies[1::2], strict=True):
        collections = schema.setdefault(class_name, {})
        for assignment in _ASSIGNED_CALL.finditer(body):
            value = _first_expression(body[assignment.end() :])
            collections |= _declared_collections(assignment[1], value)
    return schema


def _first_expression(text: str) -> ast.expr | None:
    lines = text.split("\n", _MOST_LINES)
    for length in range(1, len(lines) + 1):
        try:
            with warnings.catch_warnings(action="ignore"):
                return ast.parse("\n".join(lines[:length]), mode="eval").body
        except SyntaxError, ValueError:
            continue
    return None


def _declared_collections(name: str, value: ast.expr | None) -> dict[str, Columns]:
    """Return the collection that a chain such as `query(...).returns(...)` declares, with parts."""
    chain: dict[str, Columns] = {}
    while isinstance(value, ast.Call):
        chain[ast.unparse(value.func).rpartition(".")[2]] = {
            keyword.arg: ast.unparse(keyword.value)
            for keyword in value.keywords
            if keyword.arg and not isinstance(keyword.value, ast.Constant)  # as `durable=True`
        }
        value = value.func.value if isinstance(value.func, ast.Attribute) else None
    kind = next(reversed(chain), "")
    if kind not in (*_CALLS, *_COLLECTIONS):
        return {}
    columns = chain[kind]
    collections = {name: columns}
    values = {column: type_ for column, type_ in columns.items() if not _KEY.search(type_)}
    if kind == "table" and values != columns:
        collections[f"{name}.set"] = values
    if kind in (*_CALLS, "channel"):
        collections[f"{name}.refuse"] = {"reason": "str"}
    if kind == "channel":
        collections[f"{name}.refused"] = _with_last_column(columns, "reason", "str")
    if kind in _CALLS and kind != "query":
        collections |= {f"{name}.{part}": {part: "str"} for part in ("id", "secret")}
    if "returns" in chain:
        collections[f"{name}.answer"] = chain["returns"]
    if kind in ("timer", "task"):
        collections[f"{name}.due"] = columns
    if kind == "task":
        collections[name] = _with_last_column(columns, "result", "")
    if kind == "counter":
        collections[name] = collections[f"{name}.add"] = _with_last_column(columns, "value", "int")
    return collections


def _with_last_column(columns: Columns, name: str, type_: str) -> Columns:
    while name in columns:
        name += "_"
    return columns | {name: type_}
