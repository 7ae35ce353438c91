"""Print a program as a Python file that compiles to an equal program.

Each class is written under its own name. Modules are imported, not written again:
`printer_layout.py` finds out which of them the program still has as they are.
"""

import inspect
import linecache
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path

from bloomish import ir
from bloomish.ir.stored_names import present_path
from bloomish.ir.text import role_text, value_text
from bloomish.notation.printed_digest import has_facts, rules_digest
from bloomish.notation.printer_layout import (
    INSERTED,
    ClassLayout,
    Item,
    PrintedClass,
    import_program,
    lay_out_program,
    outermost_use_path,
    python_module,
)
from bloomish.notation.printer_names import WIDTH, NameAllocator


def program_text(program: ir.Program) -> str:
    """Return a program as a file."""
    file = _SourceFileWriter([program])
    file.add_program(program)
    return file.text()


def deployment_text(deployment: ir.Deployment) -> str:
    """Return a cluster, and the programs of its roles, as a file."""
    file = _SourceFileWriter([role.program for role in deployment.roles])
    roles = []
    for role in deployment.roles:
        text = role_text(file.add_program(role.program), role.size, role.members)
        if role.members:
            text = file.word("replicated") + text.removeprefix("replicated")
        roles.append(f"{role.name}={text}")
    file.blocks.append(f"{deployment.name} = {file.word('Cluster')}({', '.join(roles)})")
    return file.text()


class _SourceFileWriter(NameAllocator):
    """One file: the names that it uses, and its blocks of text."""

    def __init__(self, programs: Sequence[ir.Program]) -> None:
        sources = {program.classes[-1].source for program in programs if program.classes}
        self.own = frozenset(map(python_module, sources))
        """The Python modules of the printed programs.  The file contains their classes."""
        self.blocks: list[str] = []
        self.classes: dict[str, str] = {}
        """Maps the name of each class in this file to its text."""
        self.options: list[str] = []
        """Keyword arguments of the class that is being written."""
        self.layouts: dict[ir.Program, ClassLayout] = {}
        self.sources: dict[str, str] = {}
        """Maps the name of each function or lattice to the place from which it is imported."""
        for program in programs:
            self._choose_classes(program)
        super().__init__(list(self.layouts.values()), self.sources)
        # The class that is being written, and how it refers to others.
        self.layout = ClassLayout({}, {})
        self.here = ""
        self.references = _ClassReferences(self.import_name)

    def _choose_classes(self, program: ir.Program) -> None:
        """Decide which classes to write for a program, and for its modules in this file."""
        if program in self.layouts:
            return
        self.layouts[program] = layout = lay_out_program(program, self.own)
        self.sources |= {decl.name: decl.path for decl in program.functions}
        self.sources |= {decl.name: decl.path for decl in program.lattices}
        for module in _embedded_modules(layout):
            if python_module(module.source) in self.own:
                inner = import_program(module.source)
                assert inner is not None, "the layout refers to what can be imported"
                self._choose_classes(inner)

    # ---------------------------------------------------------------- names

    def collection_text(self, name: str) -> str:
        """Name a collection in the class that is being written."""
        if name in self.layout.channel_parts:
            channel, _, word = name.rpartition(".")
            return f"{self.collection_text(channel)}.{word}"
        owner = self.layout.owner(name)
        part = self.layout.parts.get(owner)
        path = outermost_use_path(name)
        if path and name not in self.layout.owners:
            rest = name.removeprefix(f"{path}.")
            written = part is not None and (not part.paths[path] or name in part.declared)
            steps = [path, *([rest] if written else rest.split("."))]
        else:
            steps = [name]
        text = ".".join(map(self.attribute_name, steps))
        return text if owner == self.here else f"{self.references[owner]}.{text}"

    # -------------------------------------------------------------- the whole

    def text(self) -> str:
        """Return the file."""
        declared = self.declared_variables()
        records = self.declared_records()
        blocks = ["\n".join(_import_statement(*entry) for entry in sorted(self.imports.items()))]
        if folders := _import_folders(self.imports):
            lines = (f"sys.path.insert(0, {folder!r})" for folder in folders)
            blocks.insert(0, "\n".join(["import sys", "", *lines]))
        if docs := {_module_doc(name) for name in self.own} - {""}:
            blocks.insert(0, "\n".join(_docstring_lines("\n\n".join(sorted(docs)))))
        blocks += ["\n".join(declared)] if declared else []
        return "\n\n\n".join(["\n\n".join(blocks), *records, *self.blocks]) + "\n"

    def add_program(self, program: ir.Program) -> str:
        """Write the classes of a program, and return the name of the program's own class."""
        layout = self.layouts[program]
        references = _ClassReferences(self.import_name)
        for module in _embedded_modules(layout):
            if python_module(module.source) in self.own:
                inner = import_program(module.source)
                assert inner is not None
                references[module.source] = self.add_program(inner)
        self.layout = layout
        self.references = references
        self.options = ['notation="dedalus"'] if program.notation == "dedalus" else []
        items = (item for part in layout.parts.values() for item in part.items)
        written = [item for item in items if isinstance(item, ir.Rule)]
        for source, part in layout.parts.items():
            self.here = source
            if source == next(reversed(layout.parts)) and has_facts(program, written):
                self.options.append(f'digest="{rules_digest(program)}"')
            references[source] = self._write_class_once(part)
        return references[source]

    def _write_class_once(self, part: PrintedClass) -> str:
        """Write a class, unless the file has an equal one.  Return its name in this file."""
        name = part.name
        number = 1
        while True:
            text = self._class_text(part, name)
            if self.classes.get(name) == text:
                return name
            if name not in self.classes:
                self.classes[name] = text
                self.blocks.append(text)
                return name
            number += 1
            name = f"{part.name}_{number}"

    # -------------------------------------------------------------- one class

    def _class_text(self, part: PrintedClass, name: str) -> str:
        bases = [self.references[source] for source in part.bases] or [self.word("Program")]
        lines = [f"class {name}({', '.join([*bases, *self.options])}):"]
        body = self._class_body_lines(part, name)
        if part.doc:
            body = [*_docstring_lines(part.doc), *(["", *body] if body else [])]
        return "\n".join([*lines, *(f"    {line}" if line else "" for line in body or ["pass"])])

    def _class_body_lines(self, part: PrintedClass, owner: str) -> list[str]:
        """Return declarations and statements with the comments that the source text has."""
        lines: list[str] = []
        before = ""
        last = ir.Span()
        for item in part.items:
            span = _span(part, item)
            comments, apart = _comment_and_gap_above(last, span)
            about = _item_category(item)
            if about != before and (not span.line or INSERTED in about + before):
                apart = True
                comments = [f"# {about}", *comments] if about.startswith(INSERTED) else comments
            apart |= isinstance(item, ir.Guard) and not span.line
            before = about
            last = span if span.line else last
            if apart and lines:
                lines.append("")
            lines += [*comments, *self._item_lines(part, item, owner)]
        return lines

    def _item_lines(self, part: PrintedClass, item: str | Item, owner: str) -> list[str]:
        match item:
            case str():
                return self._use_lines(part, item)
            case ir.Collection():
                return self._declaration_lines(item, owner)
            case ir.Guard():
                return self._protocol_lines(item)
            case ir.Intent(answer, collections):
                written = ", ".join(map(self.collection_text, collections))
                written += f", reason={value_text(item.reason)}" if item.reason else ""
                if item.per is not None:
                    written += f", per={value_text(' '.join(item.per) or ())}"
                return [f'{self.word("assume")}("{answer}", {written})']
            case ir.Assume("converged" | "ghost" as word, collection):
                return [f"{self.word(word)}({self.collection_text(collection)})"]
            case ir.Assume("watermark", collection, (below,)):
                written = f'"ends", {self.collection_text(collection)}, below={self.value(below)}'
                return [f"{self.word('assume')}({written})"]
            case ir.Assume(kind, collection, key, value):
                written = f'"{kind}", {self.collection_text(collection)}'
                written += f', key="{" ".join(key)}"' if key else ""
                written += f', value="{" ".join(value)}"' if value else ""
                return [f"{self.word('assume')}({written})"]
            case ir.Facts(collection, rows, at):
                name = self.collection_text(collection)
                if at is not None:
                    name = f"{self.word('at')}({at}, {name})"
                return _wrap_call(f"{name} <= [", [self.value(row) for row in rows], "]")
            case ir.Rule():
                return self._rule_lines(item)
        raise TypeError(f"not an item of a class: {item!r}")

    def _use_lines(self, part: PrintedClass, path: str) -> list[str]:
        modules = part.paths[path]
        declared = (item for item in part.items if isinstance(item, ir.Collection))
        added = any(outermost_use_path(collection.name) == path for collection in declared)
        inside = [self.references[module.source] for module in modules]
        pairs = (pair for module in modules for pair in module.roles)
        # Type checkers allow added collections under the path only if `use` has a keyword argument.
        # So in that case, unchanged roles are written too.
        roles = {old: new for old, new in pairs if old != new or added}
        inside += [f"{old}={value_text(new)}" for old, new in roles.items()]
        for name, columns in dict(pair for module in modules for pair in module.columns).items():
            types = ", ".join(
                f'"{column.name}": {self.format_type(column.type)}' for column in columns
            )
            inside.append(f"{name}={{{types}}}")
        return _wrap_call(f"{path} = {self.word('use')}(", inside, ")")

    def _declaration_lines(self, collection: ir.Collection, owner: str) -> list[str]:
        inside = []
        if collection.kind == "periodic":
            inside.append(value_text(_int_if_integral(collection.period)))
        elif collection.kind == "roster":
            inside.append(value_text(collection.role))
        else:
            for column in collection.columns:
                written = self._column_type(column)
                inside.append(
                    f"{column.name}={self.word('Key')}({written})"
                    if column.key and not _has_implicit_key(collection)
                    else f"{column.name}={written}"
                )
        if collection.durable:
            inside.append("fifo=True" if collection.fifo else "durable=True")
        if collection.was:
            inside.append(f"renamed={value_text(collection.was)}")
        if collection.final:
            inside.append("sink=True" if collection.sink else "final=True")
        if collection.upsert:
            inside.append(f"upsert={value_text(' '.join(collection.upsert))}")
        if collection.delete_if:
            inside.append(f"delete_if={value_text(collection.delete_if)}")
        if collection.skip_failing:
            inside.append("skip_failing=True")
        target = self.collection_text(collection.name)
        start, end = f"{self.word(collection.kind)}(", ")"
        if collection.for_reads:
            start, end = f"{self.word('for_reads')}({start}", f"{end})"
        if collection.loss:
            start = f"{self.word('with_loss')}({value_text(collection.loss)}, {start}"
            end += ")"
        wire = f"{owner}.{collection.name}" if collection.kind == "channel" else ""
        if target != collection.name or wire != collection.wire:
            name = value_text(collection.name)
            start = f"{self.word('named')}({name}, {start}"
            end += f", {value_text(collection.wire)})" if wire != collection.wire else ")"
        comment = f"  # {collection.doc}" if collection.doc else ""
        return _wrap_call(f"{target} = {start}", inside, end + comment)

    def _column_type(self, column: ir.Column) -> str:
        """Return a column's type as source text, including its name or default in older data."""
        written = self.format_type(column.type)
        if column.default:
            return f"{self.word('Default')}({written}, {self.value(column.default[0])})"
        if column.was:
            return f"{self.word('Renamed')}({written}, {value_text(column.was)})"
        return written

    def _protocol_lines(self, guard: ir.Guard) -> list[str]:
        inside = [f"by={value_text(guard.by[0] if len(guard.by) == 1 else guard.by)}"]
        for what in ("ordered", "regained", "extensible"):
            names = getattr(guard, what)
            if names:
                several = ", ".join(map(self.collection_text, names))
                inside.append(f"{what}=({several})" if len(names) > 1 else f"{what}={several}")
        if guard.sealed:
            pairs = (
                f"{self.collection_text(a)}: {self.collection_text(b)}" for a, b in guard.sealed
            )
            inside.append(f"sealed={{{', '.join(pairs)}}}")
        inside += [f"path={value_text(guard.scope)}"] if guard.scope else []
        return _wrap_call(f"{self.word('protocol')}(", inside, ")")

    def _rule_lines(self, rule: ir.Rule) -> list[str]:
        """Return a rule on one line if that fits; else break its body, and its head if need be."""
        line = self.rule(rule)
        if len(line) + 4 <= WIDTH:
            return [line]
        written, op, literals = self.format_rule_parts(rule)
        first, *others = map(self.format_literal, literals)
        body = [first, *(f"& {literal}" for literal in others)]
        body = [piece for literal in body for piece in _pieces_that_fit(literal)]
        head = f"{written} {op} ("
        if len(head) + 4 <= WIDTH or rule.sets or rule.status:
            return [head, *_fill_lines(body), ")"]
        args = _fill_lines(f"{self.expr(arg)}," for arg in rule.args)
        start, end = f"{self.collection_text(rule.head)}(", f") {rule.op} "
        if len(end) + len(" ".join(body)) + 4 <= WIDTH:
            return [start, *args, end + " ".join(body)]
        return [start, *args, f"{end}(", *_fill_lines(body), ")"]


class _ClassReferences(dict[str, str]):
    """How a class refers to other classes, given their sources.

    Classes of other files are imported.
    """

    def __init__(self, imported: Callable[[str, str], str]) -> None:
        super().__init__()
        self.imported = imported

    def __missing__(self, source: str) -> str:
        module, name = present_path(source)
        first, dot, rest = name.partition(".")
        return f"{self.imported(module, first)}{dot}{rest}"


# ------------------------------------------------------------------ what is in use


def _embedded_modules(layout: ClassLayout) -> Iterator[ir.Module]:
    for part in layout.parts.values():
        for modules in part.paths.values():
            yield from modules


def _item_category(item: str | Item) -> str:
    """Return the origin of an inserted rule, and "declared" or "stated" for anything else."""
    if isinstance(item, ir.Rule) and item.origin.startswith(INSERTED):
        return item.origin
    return "declared" if isinstance(item, (str, ir.Collection)) else "stated"


def _has_implicit_key(collection: ir.Collection) -> bool:
    """Return whether a channel's key follows from its lattice columns, without `Key`."""
    return collection.kind == "channel" and all(
        column.key != isinstance(column.type, ir.Lattice) for column in collection.columns
    )


def _int_if_integral(seconds: float) -> float | int:
    return int(seconds) if seconds == int(seconds) else seconds


# ------------------------------------------------------------------ the source text


def _span(part: PrintedClass, item: str | Item) -> ir.Span:
    if not isinstance(item, str):
        return item.span
    return next((module.span for module in part.paths[item]), ir.Span())


def _comment_and_gap_above(last: ir.Span, span: ir.Span) -> tuple[list[str], bool]:
    """Return the comment above a statement, and whether a blank line separates it from `last`."""
    if not span.line or (last.file, last.line) == (span.file, span.line):
        return [], False
    lines = [line.strip() for line in linecache.getlines(span.file)[: span.line - 1]]
    start = len(lines)
    while start and lines[start - 1].startswith("#"):
        start -= 1
    follows = last.file == span.file and last.line < span.line
    gap = lines[last.line if follows else start - 1 : start]
    return lines[start:], "" in gap


def _module_doc(name: str) -> str:
    return inspect.cleandoc(getattr(sys.modules.get(name), "__doc__", None) or "")


def _import_folders(modules: Iterable[str]) -> list[str]:
    """Return the folders of the imported modules that lie beside the target, outside any package.

    With these on its path, the printed program works in any folder.
    """
    everywhere = {"bloomish", *sys.stdlib_module_names}
    plain = (name for name in modules if "." not in name and name not in everywhere)
    files = [getattr(sys.modules.get(name), "__file__", None) for name in plain]
    return sorted({str(Path(file).resolve().parent) for file in files if file is not None})


# ------------------------------------------------------------------ lines


def _import_statement(module: str, names: dict[str, str]) -> str:
    inside = [
        name if name == known else f"{name} as {known}" for name, known in sorted(names.items())
    ]
    line = f"from {module} import {', '.join(inside)}"
    if len(line) <= WIDTH:
        return line
    body = "\n".join(_fill_lines([f"{item}," for item in inside], 0))
    return f"from {module} import (\n{body}\n)"


def _wrap_call(start: str, items: Sequence[str], end: str) -> list[str]:
    """Return a call on one line if that fits, else its arguments on lines of their own."""
    line = start + ", ".join(items) + end
    if len(line) + 4 <= WIDTH or len(items) < 2:
        return [line]
    return [start, *_fill_lines([f"{item}," for item in items]), end]


def _pieces_that_fit(literal: str) -> list[str]:
    """Split a literal after its commas if it is too long for a line of a rule's body.

    A literal with quotes stays whole, because a comma may be a part of a string.
    """
    if len(literal) + 8 <= WIDTH or '"' in literal or "'" in literal:
        return [literal]
    *pieces, last = literal.split(", ")
    return [*(f"{piece}," for piece in pieces), last]


def _fill_lines(words: Iterable[str], around: int = 4) -> list[str]:
    """Return indented lines, each with as many words as it has room for."""
    lines: list[str] = []
    for word in words:
        if lines and around + len(lines[-1]) + 1 + len(word) <= WIDTH:
            lines[-1] += f" {word}"
        else:
            lines.append(f"    {word}")
    return lines


def _docstring_lines(doc: str) -> list[str]:
    text = doc.replace("\\", "\\\\").replace('"""', '\\"\\"\\"')
    if text.endswith('"'):
        text = text[:-1] + '\\"'
    lines = text.split("\n")
    if len(lines) == 1:
        return [f'"""{text}"""']
    return [f'"""{lines[0]}', *lines[1:], '"""']
