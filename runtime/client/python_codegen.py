"""Writes a Python class with the inputs and outputs of a program as typed methods.

An editor cannot know what `node.ask("buy", 12)` returns.  The class declares these types, so a type
checker finds mistakes before anything runs.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from keyword import iskeyword
from unicodedata import normalize

from bloomish import ir
from bloomish.ir.scalars import BY_NAME, defining_module
from bloomish.ir.service_structure import ANSWER, Written, part_name
from bloomish.ir.text import plain_type_text, value_text
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import variables_of
from bloomish.lattices.builtin_lattice_types import expand_fully, is_optional
from bloomish.runtime.client.codegen_name_clashes import alias_shadowed_types
from bloomish.runtime.client.service.call_encoding import unshadowed_option_name
from bloomish.runtime.network.framing import REQUEST

PLAIN = {"Address": "str", "Any": "Any", "Json": "Any"}
"""Types of columns that have another name in Python."""
_TAKEN = (
    *("Any", "NamedTuple", "RemoteNode", "Watch", "AsyncIterator", "Iterator", "TypedDict"),
    *(
        "Acting",
        "EllipsisType",
        "Unpack",
        "Ok",
        "CallOptions",
        "QueryOptions",
        "Literal",
        "IntEnum",
        "StrEnum",
        *BY_NAME,
    ),
    *("bool", "bytes", "cast", "dict", "float", "frozenset", "int", "list", "set", "str", "tuple"),
)
_OPTIONS = {
    "CallOptions": {"idempotency_key": "str | None", "session": "str | None", "timeout": "float"},
    "QueryOptions": {
        "cursor": "str | None",
        "latest": "bool",
        "limit": "int | None",
        "session": "str | None",
        "timeout": "float",
    },
}


def generate_python_client(program: ir.Program, target: str, blocking: bool) -> str:
    """Return the module.  With `blocking`, it is for programs without an event loop."""
    types = _TypeWriter(program)
    if program.service is not None:
        return _module_source(
            program, types, _service_lines(program, types, blocking), target, blocking
        )
    inputs = [collection for collection in program.collections if collection.kind == "input"]
    outputs = [collection for collection in program.collections if collection.kind == "output"]
    watched = [output for output in outputs if not _is_question_or_answer(output)]
    (client,) = _unique_identifiers([program.name], _TAKEN)
    class_names = _unique_identifiers(map(_class_name, outputs), (*_TAKEN, client))
    classes = {output.name: name for output, name in zip(outputs, class_names, strict=True)}
    served = [*inputs, *watched]
    names = _unique_identifiers(
        (collection.name for collection in served), ("node", "self", "timeout")
    )
    lines = [line for output in outputs for line in _row_class(output, classes[output.name], types)]
    lines += _client_class(client, program, blocking)
    for collection, name in zip(served, names, strict=True):
        if collection.kind == "input":
            answers = [
                (declaration, classes[declaration.name])
                for declaration in answering_outputs(program, collection.name)
            ]
            lines += _input_method(collection, name, answers, types, blocking)
        else:
            lines += _output_method(collection, name, classes[collection.name], types)
    return _module_source(program, types, lines, target, blocking)


def _options_class(name: str, options: Mapping[str, str]) -> list[str]:
    fields = (f"    {option}: {type_}" for option, type_ in options.items())
    return ["", "", f"class {name}(TypedDict, total=False):", *fields]


def _client_class(name: str, program: ir.Program, blocking: bool) -> list[str]:
    has_callers = program.service and any(
        operation.has_caller for operation in program.service.operations
    )
    return [
        "",
        "",
        f"class {name}:",
        f"    {_docstring(f'A node that runs {program.name}.')}",
        "",
        f"    def __init__(self, node: RemoteNode{' | Acting' * bool(has_callers)}) -> None:",
        # For a blocking client the node is `Any`, because `RemoteNode` is typed as async.
        f"        self.node{': Any' * blocking} = node",
    ]


def _service_lines(program: ir.Program, types: _TypeWriter, blocking: bool) -> list[str]:
    """Return a method for each operation and query of a service, and one to watch each query."""
    service = Written(program)
    called = [
        operation
        for operation in service.operations.values()
        if operation.kind in ("operation", "query")
    ]
    (client,) = _unique_identifiers([program.name], _TAKEN)
    answers = {
        operation.name: service.collections.get(part_name(operation.name, ANSWER))
        for operation in called
    }
    row_names = _unique_identifiers(
        (f"{_class_name(service.collections[name])}Row" for name in answers), (*_TAKEN, client)
    )
    rows = dict(zip(answers, row_names, strict=True))
    lines = [line for options in _OPTIONS.items() for line in _options_class(*options)]
    for name, answer in answers.items():
        lines += _row_class(answer, rows[name], types, dialogue=False) if answer else ()
    lines += _client_class(client, program, blocking)
    names = _unique_identifiers(answers, ("node", "self"))
    watches = _unique_identifiers((f"watch_{name}" for name in names), names)
    define, wait, each = ("def", "", "for") if blocking else ("async def", "await ", "async for")
    for operation, name, watch in zip(called, names, watches, strict=True):
        declared = service.collections[operation.name]
        row = rows[operation.name] if answers[operation.name] else ""
        columns = declared.columns[: len(declared.columns) - operation.has_caller]
        labels = _unique_identifiers(
            (column.name for column in columns), ("self", "options", "ok", row)
        )
        annotations = [types.column_annotation(column.type, given=True) for column in columns]
        for place in reversed(range(len(columns))):  # Python wants defaults last
            if columns[place].default:
                annotations[place] += " | EllipsisType = ..."
                types.imports.add(("types", "EllipsisType"))
            elif is_optional(columns[place].type):
                annotations[place] += " = None"
            else:
                break
        parameters = "".join(
            f"{label}: {type_}, " for label, type_ in zip(labels, annotations, strict=True)
        )
        options = "QueryOptions" if operation.kind == "query" else "CallOptions"
        if not _OPTIONS[options].keys().isdisjoint(labels):
            options = types.options_class_name(options, labels)
        signature = f"        self, {parameters}**options: Unpack[{options}]"
        arguments = ", ".join((value_text(operation.name), *labels, "**options"))
        typed = "Ok(*ok)"
        if answer := answers[operation.name]:
            made = types.row_constructor_expression(row, answer.columns, "row")
            # A later version may add columns.
            made = made.replace("(*row)", f"(*row[:{len(answer.columns)}])")
            typed = f"ok.with_rows([{made} for row in ok.rows])"
        result = f"Ok[{row or 'None'}]"
        lines += ["", f"    {define} {name}(", signature, f"    ) -> {result}:"]
        lines.append(f"        {_summary_docstring(declared, f'Call the {operation.kind}')}")
        lines += [
            f"        ok: Ok[Any] = {wait}self.node.ask({arguments})",
            f"        return {typed}",
        ]
        if operation.kind == "query":
            iterator = "Iterator" if blocking else "AsyncIterator"
            lines += ["", f"    {define} {watch}(", signature, f"    ) -> {iterator}[{result}]:"]
            lines.append(f"        {_docstring('Yield the answer whenever it has changed.')}")
            lines += [
                "        ok: Ok[Any]",
                f"        {each} ok in self.node.watch({arguments}):",
                f"            yield {typed}",
            ]
    return lines


def _module_source(
    program: ir.Program, types: _TypeWriter, lines: Sequence[str], target: str, blocking: bool
) -> str:
    body = "\n".join([*types.lines, *lines, ""])
    words = set(re.findall(r"\w+", body))
    modules = {
        "collections.abc": words & {"AsyncIterator", "Iterator"},
        "typing": words & {"Any", "NamedTuple", "TypedDict", "Unpack"},
    }
    for module, name in types.imports:
        modules.setdefault(module, set()).add(name)
    command = f"bloomish client {target}{' --blocking' * blocking}"
    source = "\n".join(
        [
            f'"""Typed methods for a node that runs {_escape_string(program.name)}.',
            "",
            f"`{_escape_string(command)}` has written this file.",
            '"""',
            "",
            "from __future__ import annotations",
            "",
            *(
                line
                for module in sorted(modules)
                for line in _import_lines(module, modules[module])
            ),
            "",
            *_import_lines("bloomish", words & {"Acting", "Ok", "RemoteNode", "Watch"}),
            body,
        ]
    )
    return alias_shadowed_types(source)


def _import_lines(module: str, names: set[str]) -> Iterator[str]:
    if names:
        yield f"from {module} import {', '.join(sorted(names))}"


def _is_question_or_answer(collection: ir.Collection) -> bool:
    """Return whether a collection carries questions or answers: its first column is `request`."""
    return bool(collection.columns) and collection.columns[0].name == REQUEST


def _column_annotations(
    collection: ir.Collection, types: _TypeWriter, taken: Iterable[str] = (), dialogue: bool = True
) -> dict[str, str]:
    """Return the names and annotations of the columns that a client sees."""
    columns = collection.columns[dialogue and _is_question_or_answer(collection) :]
    names = _unique_identifiers((column.name for column in columns), ("self", "timeout", *taken))
    return {
        name: types.column_annotation(column.type)
        for name, column in zip(names, columns, strict=True)
    }


def _row_class(
    output: ir.Collection, name: str, types: _TypeWriter, dialogue: bool = True
) -> Iterator[str]:
    yield from ("", "", f"class {name}(NamedTuple):")
    yield f"    {_docstring(f'A row of `{output.name}`.')}"
    fields = _column_annotations(output, types, dialogue=dialogue)
    names = _valid_field_names(fields)
    columns = [f"    {line}" for line in map(_field_line, names, fields.values())]
    yield from ("", *columns) if columns else ()


def _input_method(
    collection: ir.Collection,
    name: str,
    answers: Sequence[tuple[ir.Collection, str]],
    types: _TypeWriter,
    blocking: bool,
) -> Iterator[str]:
    """Yield the source lines of the method for the input `collection`.

    `answers` has the outputs that can answer this input, each with the name of its class.
    """
    define, wait = ("def", "") if blocking else ("async def", "await ")
    classes = [class_name for _, class_name in answers]
    columns = _column_annotations(collection, types, classes)
    parameters = "".join(f", {column}: {type_}" for column, type_ in columns.items())
    values = "".join(f", {column}" for column in columns)
    if not _is_question_or_answer(collection):
        yield from ("", f"    {define} {name}(self{parameters}) -> None:")
        yield f"        {_summary_docstring(collection, 'Insert a row')}"
        row = f"({values[2:]},)" if columns else "()"
        yield f"        {wait}self.node.insert({value_text(collection.name)}, [{row}])"
        return
    answer = _unique_identifiers(["answer"], columns)[0]
    yield ""
    yield f"    {define} {name}("
    yield f"        self{parameters}, *, timeout: float | None = 10.0"
    yield f"    ) -> {' | '.join(classes) or 'None'}:"
    yield f"        {_summary_docstring(collection, 'Ask, and return the answer')}"
    yield (
        f"        {answer} = {wait}self.node.ask({value_text(collection.name)}{values}, "
        "timeout=timeout)"
    )
    rows = [
        types.row_constructor_expression(class_name, output.columns[1:], answer)
        for output, class_name in answers
    ]
    for (output, _), row in zip(answers[:-1], rows, strict=False):
        yield f"        if {answer}.collection == {value_text(output.name)}:"
        yield f"            return {row}"
    yield f"        return {rows[-1] if rows else None}"


def _output_method(output: ir.Collection, name: str, row: str, types: _TypeWriter) -> Iterator[str]:
    yield from ("", f"    def {name}(self) -> Watch[{row}]:")
    yield f"        {_summary_docstring(output, 'Watch the rows')}"
    made = types.row_constructor_expression(row, output.columns, "row")
    make = row if made == f"{row}(*row)" else f"lambda *row: {made}"
    yield f"        rows: Watch[{row}] = self.node.watch({value_text(output.name)}, row={make})"
    yield "        return rows"


def _summary_docstring(collection: ir.Collection, otherwise: str) -> str:
    return _docstring(collection.doc.partition("\n")[0] or f"{otherwise}.")


def _docstring(text: str) -> str:
    return f'"""{_escape_string(text)}"""'


def _escape_string(text: str) -> str:
    """Escape a text for use between double quotes."""
    return "".join('\\"' if character == '"' else repr(character)[1:-1] for character in text)


def _unique_identifiers(names: Iterable[str], taken: Iterable[str] = ()) -> list[str]:
    """Return a different Python name for each name.  SQL allows any text as a name."""
    used = set(taken)
    found = []
    for name in names:
        name = "".join(
            character if f"_{character}".isidentifier() else "_"
            for character in normalize("NFKC", name)
        )
        if not name.isidentifier() or name.startswith("__"):
            name = f"n{name}"
        while iskeyword(name) or name in used:
            name += "_"
        used.add(name)
        found.append(name)
    return found


def _class_name(collection: ir.Collection) -> str:
    return "".join(word[:1].upper() + word[1:] for word in re.split(r"[\W_]", collection.name))


class _TypeWriter:
    """Writes the types of columns.  The module gets its own class for each Enum and record."""

    def __init__(self, program: ir.Program) -> None:
        self.lines: list[str] = []
        self.imports: set[tuple[str, str]] = set()
        self._classes: dict[tuple[str, ...], str] = {}
        rows = [_class_name(collection) for collection in program.collections]
        self._taken = {*_TAKEN, program.name, *(f"{row}Row" for row in rows)}
        self._taken |= {
            _class_name(collection)
            for collection in program.collections
            if collection.kind == "output"
        }

    def column_annotation(self, type_: ir.Type, given: bool = False) -> str:
        """Return the annotation for a column's values.

        With `given`, return the annotation for the values that a caller may pass.
        """
        if isinstance(type_, ir.Plain):
            return self._plain_annotation(type_)
        if isinstance(type_, ir.TupleOf):
            items = [*map(self.column_annotation, type_.items)]
            if not type_.record:
                return f"tuple[{', '.join(items)}]"
            body = map(_field_line, _valid_field_names(type_.fields), items)
            return self._define_class(type_.record, "typing", "NamedTuple", body)
        core = expand_fully(type_)
        arguments = ", ".join(map(self.column_annotation, core.args))
        match core.name:
            case "SetUnion" if given:
                return f"set[{arguments}] | frozenset[{arguments}]"
            case "MapUnion" if given:
                return f"dict[{arguments}]"
            case "SetUnion" | "Antichain":
                return f"frozenset[{arguments}]"
            case "MapUnion":
                return f"tuple[tuple[{arguments}], ...]"
            case "Max" | "Min":
                return arguments
            case "Bool":
                return "bool"
            case _:
                return "Any"

    def _plain_annotation(self, type_: ir.Plain) -> str:
        if type_.members:
            names = _unique_identifiers(type_.members)
            pairs = zip(names, type_.choices, strict=True)
            body = (
                f"{name} = {value_text(value)}{_override_comment(name, type(value))}"
                for name, value in pairs
            )
            return self._define_class(type_.python, "enum", f"{type_.name.title()}Enum", body)
        if type_.choices:
            self.imports.add(("typing", "Literal"))
        elif type_.name in BY_NAME:
            self.imports.add((defining_module(type_.name), type_.name))
        return PLAIN.get(type_.name) or plain_type_text(type_, self.column_annotation)

    def _define_class(self, name: str, module: str, base: str, body: Iterable[str]) -> str:
        key = (name, *body)
        if key not in self._classes:
            (self._classes[key],) = _unique_identifiers(
                [name], (*self._taken, *self._classes.values())
            )
            self.imports.add((module, base))
            self.lines += ["", "", f"class {self._classes[key]}({base}):"]
            self.lines += [f"    {line}" for line in key[1:]]
        return self._classes[key]

    def options_class_name(self, usual: str, parameters: Sequence[str]) -> str:
        """Return the name of a generated class with the call options of the class `usual`.

        An option is left out if one of the `parameters` has its name.  Those of pages are renamed.
        """
        renamed = {name: unshadowed_option_name(parameters, name) for name in ("cursor", "limit")}
        options = {renamed.get(name, name): type_ for name, type_ in _OPTIONS[usual].items()}
        options = {name: type_ for name, type_ in options.items() if name not in parameters}
        key = (usual, *options)
        if key not in self._classes:
            (self._classes[key],) = _unique_identifiers(
                [usual], (*self._taken, *self._classes.values())
            )
            self.lines += _options_class(self._classes[key], options)
        return self._classes[key]

    def row_constructor_expression(self, name: str, columns: Sequence[ir.Column], row: str) -> str:
        """Return the expression that builds an instance of the class `name` from `row`."""
        cells = [f"{row}[{place}]" for place in range(len(columns))]
        own = [
            self._conversion_expression(column.type, cell)
            for column, cell in zip(columns, cells, strict=True)
        ]
        return f"{name}(*{row})" if own == cells else f"{name}({', '.join(own)})"

    def _conversion_expression(self, type_: ir.Type, value: str) -> str:
        """Return the expression that converts a received value to the generated classes."""
        match expand_fully(type_) if isinstance(type_, ir.Lattice) else type_:
            case ir.Plain(members=members) if members:
                return f"{self.column_annotation(type_)}({value}.value)"
            case ir.TupleOf(items, record, fields) if record:
                parts = map(
                    self._conversion_expression, items, (f"{value}.{field}" for field in fields)
                )
                return f"{self.column_annotation(type_)}({', '.join(parts)})"
            case ir.TupleOf(items):
                cells = [f"{value}[{place}]" for place in range(len(items))]
                own = [*map(self._conversion_expression, items, cells)]
                return value if own == cells else f"({', '.join(own)},)"
            case ir.Plain("Optional", ir.Plain() | ir.TupleOf() as inner) | ir.Lattice(
                "Max" | "Min", (inner,)
            ):
                made = self._conversion_expression(inner, value)
                if made == value:
                    return value
                made = f"None if {value} is None else {made}"
                if isinstance(type_, ir.Plain):
                    return made
                # The annotation leaves out None, the lattice's bottom.
                self.imports.add(("typing", "cast"))
                return f"cast(Any, {made})"
            case ir.Plain(_, ir.Plain() | ir.TupleOf() as item, python=python):
                return self._item_conversion(python or "tuple", item, value)
            case ir.Lattice("SetUnion", (element,)):
                return self._item_conversion("frozenset", element, value)
            case ir.Lattice("MapUnion", pair):
                return self._item_conversion("tuple", ir.TupleOf(pair), value)
        return value

    def _item_conversion(self, container: str, item: ir.Type, value: str) -> str:
        made = self._conversion_expression(item, "one")
        return value if made == "one" else f"{container}({made} for one in {value})"


def _field_line(name: str, type_: str) -> str:
    """Return the line of a NamedTuple's field."""
    return f"{name}: {type_}{_override_comment(name, tuple)}"


def _override_comment(name: str, base: type) -> str:
    """Return the `type: ignore` comment for a member that hides an attribute of `base`, or ""."""
    is_hiding = hasattr(base, name) or (base is not tuple and name in ("name", "value"))
    return "  # type: ignore[assignment, unused-ignore]" * is_hiding


def _valid_field_names(names: Iterable[str]) -> list[str]:
    """Convert `names` to valid field names of a NamedTuple."""
    return _unique_identifiers(f"field{name}" if name[0] == "_" else name for name in names)


def answering_outputs(program: ir.Program, question: str) -> Iterator[ir.Collection]:
    """Yield the outputs that can answer a question.

    An output can answer if the rules copy the question's `request` into its own column `request`.
    """
    reached: set[tuple[str, int]] = set()
    found = {(question, 0)}
    while not found <= reached:
        reached |= found
        for rule in program.rules:
            passed = {
                value.name
                for literal in filter(is_positive, rule.body)
                for column, value in enumerate(literal.args)
                if (literal.collection, column) in reached and isinstance(value, ir.Var)
            }
            found |= {
                (rule.head, column)
                for column, value in enumerate(rule.args)
                if not passed.isdisjoint(variables_of(value))
            }
    for collection in program.collections:
        if (
            collection.kind == "output"
            and _is_question_or_answer(collection)
            and (collection.name, 0) in reached
        ):
            yield collection
