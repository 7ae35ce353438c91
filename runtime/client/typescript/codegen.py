"""Writes a TypeScript module with the operations and queries of a service as typed methods.

The names and texts of a service may contain any character.  So they appear in the module only as
JSON strings, in escaped comments, or as identifiers with all unsafe characters removed.
"""

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from importlib.resources import files
from typing import Any

from bloomish import ir
from bloomish.ir.service_structure import ANSWER, REFUSE, Written, part_name
from bloomish.lattices.builtin_lattice_types import is_optional
from bloomish.runtime.client.service.call_encoding import unshadowed_option_name
from bloomish.runtime.evaluate.reference.call_effects import REPEATED
from bloomish.runtime.input.json_values import json_shape

_PLAIN = {
    "int": "bigint",
    "float": "number",
    "bool": "boolean",
    "bytes": "Uint8Array",
    "Json": "JsonValue",
    **dict.fromkeys(("str", "Address", "UUID"), "string"),
    "Decimal": "Decimal",
    "date": "IsoDate",
    "datetime": "IsoDateTime",
    "timedelta": "IsoDuration",
}
_ALSO_GIVEN = {"int": "number", "datetime": "Date"}
"""What a caller may pass in place of a type's own values."""
_SAFE = 2**53
_RESERVED = """abstract any arguments as asserts async await bigint boolean break case catch class
const continue debugger declare default delete do else enum eval export exports extends false
finally for function global globalThis if implements import in infer instanceof interface keyof let
module namespace never new null number object package private protected public readonly require
return static string super switch symbol this throw true try type typeof undefined unique unknown
var void while with yield Infinity NaN Symbol WeakMap WeakSet Reflect __proto__"""
"""Words that cannot name a class, in addition to the names in `connection.ts`."""
_MEMBERS = ("connection", "constructor", "then", "__proto__", "toString", "toJSON", "valueOf")
"""Names that no method may have."""


def generate_typescript(program: ir.Program, command: str) -> str:
    """Return the module for a service.  `command` is the command line that generates it."""
    service = Written(program)
    shared = (files(__package__) / "connection.ts").read_text(encoding="utf-8")
    code = re.sub(r"/\*\*.*?\*/|// .*", "", shared)
    names = _UniqueNames((*re.findall(r"\w+", code), *_RESERVED.split()))
    client = names.unique_identifier(program.name)
    called = [
        operation
        for operation in service.operations.values()
        if operation.kind in ("operation", "query")
    ]
    members = _UniqueNames(_MEMBERS)
    methods = [members.unused_name(operation.name) for operation in called]
    calls = [_CallWriter(service, operation, names) for operation in called]
    lines = [
        '/// <reference lib="es2020" />',
        _doc_comment(f"A client of the service {program.name}. `{command}` has written this file."),
        "",
        "/** Why the service may refuse a call. */",
        f"export type RefusalReason = {' | '.join(_refusal_reason_types(service, called))};",
        *(line for call in calls for line in call.declaration_lines()),
        "",
        *[_doc_comment(program.doc)] * bool(program.doc),
        f"export class {client} {{",
        "  readonly connection: ServiceConnection;",
        "",
        "  constructor(options: ClientOptions) {",
        "    this.connection = new ServiceConnection(options);",
        "  }",
        *(
            f"  {line}".rstrip()
            for call, method in zip(calls, methods, strict=True)
            for line in call.method_lines(method, members)
        ),
        "}",
        "",
        "// --- The rest is the same for every service.",
        "",
        shared,
    ]
    return "\n".join(lines)


class _UniqueNames:
    """Hands out names that differ from each other, and from those that are `taken`."""

    def __init__(self, taken: Iterable[str]) -> None:
        self._taken = set(taken)

    def unused_name(self, name: str) -> str:
        while name in self._taken:
            name += "_"
        self._taken.add(name)
        return name

    def unique_identifier(self, name: str) -> str:
        name = re.sub(r"[^A-Za-z0-9_]", "_", name)
        return self.unused_name(name if re.match("[A-Za-z]", name) else f"N{name}")


class _CallWriter:
    """The types and the methods of one operation or query."""

    def __init__(self, service: Written, operation: ir.Operation, names: _UniqueNames) -> None:
        self._operation = operation
        self._declared = service.collections[operation.name]
        columns = self._declared.columns
        self._parameters = columns[: len(columns) - operation.has_caller]
        answer = service.collections.get(part_name(operation.name, ANSWER))
        self._columns = answer.columns if answer else ()
        self._has_pages = operation.kind == "query" and bool(operation.first)
        title = "".join(word[:1].upper() + word[1:] for word in operation.name.split("_"))
        self._arguments = names.unique_identifier(f"{title}Arguments")
        self._row = names.unique_identifier(f"{title}Row") if answer else "never"
        self._shape = names.unique_identifier(f"{operation.name}_call")

    def declaration_lines(self) -> Iterator[str]:
        yield from ("", f"export interface {self._arguments} {{")
        for column in self._parameters:
            yield (
                f"  {_property_key(column.name)}{'?' * _may_be_omitted(column)}: "
                f"{_typescript_type(column.type, True)};"
            )
        yield "}"
        if self._columns:
            yield f"export interface {self._row} {{"
            yield from (
                f"  {_property_key(column.name)}: {_typescript_type(column.type, False)};"
                for column in self._columns
            )
            yield "}"
        call = {"name": self._operation.name}
        call |= {"takes": _record_shape(self._parameters), "row": _record_shape(self._columns)}
        if self._has_pages:
            names = [column.name for column in self._parameters]
            call |= {
                option: unshadowed_option_name(names, option) for option in ("cursor", "limit")
            }
        yield f"const {self._shape}: CallShape = {json.dumps(call)};"

    def method_lines(self, name: str, members: _UniqueNames) -> Iterator[str]:
        kind = self._operation.kind
        row = self._row
        word = "Operation" if kind == "operation" else "Page" if self._has_pages else ""
        answer = f"{word}Answer<{row}>"
        options = f"options: {word or 'Query'}Options = {{}}"
        given = f"args: {self._arguments}"
        optional = given + " = {}" * all(map(_may_be_omitted, self._parameters))
        doc = self._declared.doc or f"Call the {kind}."
        yield from self._method_lines(
            name, doc, f"({optional}, {options}): Promise<{answer}>", kind
        )
        if kind == "query":
            doc = "Get the answer, and again after each change."
            signature = f"({given}, options: {word}WatchOptions<{answer}>): OpenWatch"
            yield from self._method_lines(
                members.unused_name(f"watch_{name}"), doc, signature, "watch"
            )
        if self._has_pages:
            doc = "Yield the rows of each page."
            signature = f"({optional}, {options}): AsyncGenerator<{row}[], void>"
            yield from self._method_lines(
                members.unused_name(f"pages_{name}"), doc, signature, "pages"
            )

    def _method_lines(self, name: str, doc: str, signature: str, way: str) -> Iterator[str]:
        yield from ("", _doc_comment(doc), f"{_property_key(name)}{signature} {{")
        yield from (f"  return this.connection.{way}({self._shape}, args, options);", "}")


def _may_be_omitted(parameter: ir.Column) -> bool:
    return bool(parameter.default) or is_optional(parameter.type)


def _refusal_reason_types(service: Written, called: Sequence[ir.Operation]) -> list[str]:
    """Return a TypeScript type for each reason with which these operations can be refused.

    A reason that a rule computes may be any string.
    """
    rules = [rule for operation in called for rule in service.operation_rules(operation.name)]
    heads = {part_name(operation.name, REFUSE) for operation in called}
    stated = [rule.args[0] for rule in rules if rule.head in heads]
    texts = [arg.value for arg in stated if isinstance(arg, ir.Const)]
    is_open = len(texts) < len(stated)
    texts += [*service.invariants, *service.tables, REPEATED]
    return [*map(json.dumps, dict.fromkeys(texts)), *["(string & {})"] * is_open]


def _typescript_type(type_: ir.Type, is_given: bool) -> str:
    """Return the type of a column's values.

    With `is_given`, return the type that a caller may pass.
    """
    kind, parts = json_shape(type_)
    inner = [_typescript_type(part_type, is_given) for part_type in parts]
    readonly = "readonly " * is_given
    if kind == "optional":
        return f"{inner[0]} | null"
    if kind == "list":
        return f"{readonly}{inner[0] if inner[0].isidentifier() else f'({inner[0]})'}[]"
    if kind == "object":
        return f"{{ [key: string]: {inner[0]} }}"
    if isinstance(type_, ir.TupleOf) and type_.fields:
        marks = ("?" * (is_given and is_optional(item_type)) for item_type in type_.items)
        properties = map("{}{}: {}".format, map(_property_key, type_.fields), marks, inner)
        return f"{{ {'; '.join(properties)} }}"
    if kind == "tuple" or isinstance(type_, ir.TupleOf):
        return f"{readonly}[{', '.join(inner)}]"
    if isinstance(type_, ir.Lattice):
        return "boolean" if type_.name == "Bool" else "AnyValue"
    if _has_literals(type_):
        return " | ".join(map(json.dumps, type_.choices))
    also = _ALSO_GIVEN.get(type_.name) if is_given else None
    return " | ".join(filter(None, (_PLAIN.get(type_.name, "AnyValue"), also)))


def _has_literals(type_: ir.Plain) -> bool:
    """Return whether a type has choices, and TypeScript can write each one exactly."""
    return bool(type_.choices) and all(
        isinstance(choice, str) or abs(choice) < _SAFE for choice in type_.choices
    )


def _value_shape(type_: ir.Type) -> Any:
    """Return a `ValueShape` of `connection.ts`."""
    kind, parts = json_shape(type_)
    if isinstance(type_, ir.TupleOf) and type_.fields:
        return _record_shape(map(ir.Column, type_.fields, type_.items))
    if kind == "tuple":
        return {"tuple": [*map(_value_shape, parts)]}
    if kind == "optional":
        return _value_shape(parts[0])
    if kind != "plain":
        return {
            "list" if kind == "list" else "map": _value_shape(parts[0 if kind == "list" else 1])
        }
    if not isinstance(type_, ir.Plain) or type_.name not in _PLAIN:
        return "any"
    if type_.name == "Json":
        return "json"
    return type_.name if type_.name in ("int", "float") and not _has_literals(type_) else "plain"


def _record_shape(columns: Iterable[ir.Column]) -> Any:
    return {"record": [[column.name, _value_shape(column.type)] for column in columns]}


def _property_key(name: str) -> str:
    """Return the name of a property or a method."""
    return name if re.fullmatch(r"[A-Za-z_][A-Za-z0-9_]*", name) else json.dumps(name)


def _doc_comment(text: str) -> str:
    """Return a text as a doc comment.  `*/` and `@` are escaped, so the text stays only text."""
    line = "".join(
        character if character.isprintable() else " " for character in " ".join(text.split())
    )
    return "/** {} */".format(line.replace("*/", "*\\/").replace("@", "\\@"))
