"""Decides which classes the printer must write for a program, and which it can import.

A program as data holds everything in one place, but it remembers the classes in which it was
written and the modules that it embeds. A module that has not been changed need not be written
again. One that has been changed, or that cannot be imported, is written out.
"""

import importlib
import keyword
import math
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from bloomish import ir
from bloomish.ir.embedding import embedded_program, merge_programs
from bloomish.ir.stored_names import present_path
from bloomish.ir.walk import walk_expressions
from bloomish.notation.channel_refusals import with_refusals_as_written, written_part_names
from bloomish.notation.elaborate import compiled

INSERTED = "coordination"
"""The prefix of the origin of the rules that the analysis inserted."""
Statement = ir.Guard | ir.Assume | ir.Intent | ir.Facts | ir.Rule
Item = ir.Collection | Statement


@dataclass
class PrintedClass:
    """One class that has to be written."""

    name: str
    doc: str = ""
    span: ir.Span = field(default_factory=ir.Span)
    bases: tuple[str, ...] = ()
    """The sources of this class's base classes."""
    paths: dict[str, tuple[ir.Module, ...]] = field(default_factory=dict)
    """The modules that the class embeds under each `use` path.  A path that only groups collections
    has none."""
    items: list[str | Item] = field(default_factory=list)
    """Paths, declarations and statements."""

    @cached_property
    def declared(self) -> frozenset[str]:
        """The collections that it declares, once all items are placed."""
        return frozenset(item.name for item in self.items if isinstance(item, ir.Collection))


@dataclass
class ClassLayout:
    """The classes to be written.  `parts` has them by source, with the program's own class last.

    `owners` maps each collection and `use` path to the class `Owner` through which rules refer to
    it, as in `Owner.name`.
    """

    parts: dict[str, PrintedClass]
    owners: dict[str, str]
    channel_parts: set[str] = field(default_factory=set)
    """Each `debit.refuse` and `debit.refused` that is written so, and therefore not declared."""

    def owner(self, name: str) -> str:
        """Return the source of the class `Owner` by which rules refer to `Owner.name`."""
        if name in self.channel_parts:
            name = name.rpartition(".")[0]
        return self.owners.get(name) or self.owners[name.partition(".")[0]]


def python_module(source: str) -> str:
    """Return the module that has the class "package.module:Name"."""
    return present_path(source)[0]


def import_program(source: str) -> ir.Program | None:
    """Return the program of a class, or None where the class cannot be imported."""
    name, qualified = present_path(source)
    if not source:
        return None
    try:
        found: Any = sys.modules.get(name) or importlib.import_module(name)
        for part in qualified.split("."):
            found = getattr(found, part)
    except ImportError, AttributeError:
        return None
    is_program = isinstance(found, type) and "_bloomish_scope" in vars(found)
    return compiled(found).program if is_program else None


def lay_out_program(program: ir.Program, own: frozenset[str]) -> ClassLayout:
    """Return the layout of a program; classes of the Python modules `own` are always written."""
    program = with_refusals_as_written(program)
    known = _program_items(program)
    rosters = {
        collection.name: collection.role
        for collection in program.collections
        if collection.kind == "roster"
    }
    covered: set[Item] = set()
    paths: dict[str, tuple[ir.Module, ...]] = {}
    for path in dict.fromkeys(module.path for module in program.modules):
        modules = tuple(
            _with_roles(module, rosters) for module in program.modules if module.path == path
        )
        contents = _program_items(_embedded_program(modules))
        if contents and contents <= known:
            paths[path] = modules
            covered |= contents
    inherited = _inherited_items(program, own, known)
    for contents in inherited.values():
        covered |= contents
    written = [cls for cls in program.classes[:-1] if cls.source not in inherited]
    main = program.classes[-1] if program.classes else ir.Class("")
    parts = {
        cls.source: PrintedClass(_class_name(cls), cls.doc, cls.span, cls.bases)
        for cls in (*written, main)
    }
    parts[main.source].name = program.name
    parts[main.source].doc = program.doc
    layout = ClassLayout(parts, {}, written_part_names(program))
    return _ItemPlacer(program, layout, paths, inherited, covered).layout


def _class_name(cls: ir.Class) -> str:
    return cls.source.rpartition(":")[2].rpartition(".")[2]


def _with_roles(module: ir.Module, rosters: Mapping[str, str]) -> ir.Module:
    """Return `module` with its roles updated from `rosters`, which maps rosters to roles."""
    program = import_program(module.source) or ir.Program("", (), ())
    names = {
        f"{module.path}.{collection.name}": collection.role
        for collection in program.collections
        if collection.kind == "roster"
    }
    roles = {role: rosters[name] for name, role in names.items() if name in rosters}
    return replace(module, roles=tuple(roles.items()))


def _embedded_program(modules: Iterable[ir.Module]) -> ir.Program:
    """Return what `use` puts under one path; an empty program if a module cannot be imported."""
    full_program = nothing = ir.Program("", (), ())
    for module in modules:
        program = import_program(module.source)
        if program is None:
            return nothing
        full_program = merge_programs(
            full_program, embedded_program(with_refusals_as_written(program), module)
        )
    return full_program


def _inherited_items(
    program: ir.Program, own: frozenset[str], known: set[Item]
) -> dict[str, set[Item]]:
    """Map each base class that can be imported to the items that it provides, the nearest first."""
    found: dict[str, set[Item]] = {}
    for cls in reversed(program.classes[:-1]):
        base = None if python_module(cls.source) in own else import_program(cls.source)
        if base and (contents := _program_items(with_refusals_as_written(base))) <= known:
            found[cls.source] = contents
    return found


def _program_items(program: ir.Program) -> set[Item]:
    return {
        *program.collections,
        *program.guards,
        *program.assumptions,
        *program.intents,
        *program.facts,
        *(_without_origin(rule) for rule in program.rules),
    }


def _without_origin(item: Item) -> Item:
    """Return an item without its origin, so that inserted rules compare equal to written ones."""
    return replace(item, origin="") if isinstance(item, ir.Rule) and item.origin else item


class _ItemPlacer:
    """Places everything that has to be written in a class, in the order of the source text."""

    def __init__(
        self,
        program: ir.Program,
        layout: ClassLayout,
        paths: dict[str, tuple[ir.Module, ...]],
        inherited: dict[str, set[Item]],
        covered: set[Item],
    ) -> None:
        self.layout = layout
        self.main = list(layout.parts)[-1]
        self.bases = {cls.source: cls.bases for cls in program.classes}
        layout.owners.update(self._inherited_owners(inherited))
        spans = {module.path: module.span for module in program.modules}
        channels = {one.name for one in program.collections if one.kind == "channel"}
        for collection in program.collections:
            if collection.name in layout.channel_parts:
                continue
            path = outermost_use_path(collection.name)
            path = "" if path in channels else path
            if path and path not in layout.owners:
                home = layout.owners[path] = self._enclosing_class(spans.get(path, ir.Span()))
                layout.parts[home].paths[path] = paths.get(path, ())
                layout.parts[home].items.append(path)
            if collection in covered:
                continue
            home = layout.owners[path] if path else self._enclosing_class(collection.span)
            # The path belongs to a class that is not printed, so declare the collection in the main
            # class.
            if home not in layout.parts:
                home = self.main
            if not path or path not in layout.parts[home].paths:
                layout.owners[collection.name] = home
            layout.parts[home].items.append(collection)
        promises = (program.guards, program.assumptions, program.intents)
        for statements in (*promises, program.facts, program.rules):
            for statement in statements:
                if _without_origin(statement) not in covered:
                    home = self._enclosing_class(statement.span, named_collections(statement))
                    layout.parts[home].items.append(statement)
        promised = [guard for guard in program.guards if guard in covered and not guard.sealed]
        for part in layout.parts.values():
            part.items = [*_in_declaration_order(part, spans), *_repeated_protocols(promised, part)]

    def _inherited_owners(self, inherited: dict[str, set[Item]]) -> dict[str, str]:
        """Map each inherited name to the nearest base class that all its printed heirs share."""
        providers: dict[str, list[str]] = {}
        for source, contents in inherited.items():
            for item in contents:
                if isinstance(item, ir.Collection):
                    name = outermost_use_path(item.name) or item.name
                    providers.setdefault(name, []).append(source)
        lineages = [set(self._ancestors(part)) for part in self.layout.parts]
        owners = {}
        for name, sources in providers.items():
            heirs = [lineage for lineage in lineages if not lineage.isdisjoint(sources)]
            shared = (source for source in sources if all(source in heir for heir in heirs))
            owners[name] = next(shared, sources[0])
        return owners

    def _enclosing_class(self, span: ir.Span, names: Iterable[str] = ()) -> str:
        """Return the class whose source text contains `span`.

        Return the main class instead if that class neither declares nor inherits one of the
        `names`.
        """
        home = self.main
        start = 0
        for source, part in self.layout.parts.items():
            if part.span.file == span.file and start < part.span.line <= span.line:
                home = source
                start = part.span.line
        ancestors = set(self._ancestors(home))
        return home if all(self.layout.owner(name) in ancestors for name in names) else self.main

    def _ancestors(self, source: str) -> Iterator[str]:
        yield source
        for base in self.bases.get(source, ()):
            yield from self._ancestors(base)


def _repeated_protocols(promised: Sequence[ir.Guard], part: PrintedClass) -> list[ir.Guard]:
    """Return the `protocol(...)` promises of embedded modules that a class must repeat.

    A class repeats a promise to extend it to its own rules under the module's path.
    """
    rules = [item for item in part.items if isinstance(item, ir.Rule)]
    found: dict[str, ir.Guard] = {}
    for guard in sorted(promised, key=lambda guard: len(guard.ordered + guard.regained)):
        for rule in rules:
            if not rule.head.startswith(f"{guard.scope}."):
                continue
            is_named = not {*guard.span.protocols}.isdisjoint(rule.span.protocols)
            if is_named or rule.origin.startswith(INSERTED):
                found.setdefault(guard.scope, replace(guard, span=ir.Span()))
    return [found[scope] for scope in sorted(found)]


def outermost_use_path(name: str) -> str:
    """Return the first name of a `use` path, "" for a collection without one."""
    path, dot, _ = name.partition(".")
    return path if dot and can_name_path(name) else ""


def _in_declaration_order(part: PrintedClass, paths: Mapping[str, ir.Span]) -> list[str | Item]:
    """Return the items in source order, but each after the declarations that it refers to.

    Inserted items may have no line. Inserted declarations then come first. Inserted rules that
    preceded all others come last.
    """
    lines: dict[str | Item, float] = {}
    latest: dict[type, float] = {}
    for item in part.items:
        span = paths.get(item, ir.Span()) if isinstance(item, str) else item.span
        line = span.line if span.file == part.span.file else 0
        inserted = isinstance(item, ir.Rule) and item.origin.startswith(INSERTED)
        if inserted and not line and ir.Rule not in latest:
            lines[item] = math.inf
            continue
        declared = isinstance(item, (str, ir.Collection))
        kind = str if declared else type(item)
        names = () if isinstance(item, (str, ir.Collection)) else named_collections(item)
        after = (lines.get(name) or lines.get(outermost_use_path(name), 0) for name in names)
        lines[item] = latest[kind] = max(line, latest.get(kind, 0), *after)
        if isinstance(item, ir.Collection):
            lines[item.name] = lines[item]
    return sorted(part.items, key=lines.__getitem__)


def named_collections(statement: Statement) -> Iterator[str]:
    """Yield the collections that a statement names."""
    match statement:
        case ir.Guard():
            yield from (*statement.ordered, *statement.regained, *statement.extensible)
            for pair in statement.sealed:
                yield from pair
        case ir.Intent():
            yield from statement.collections
        case ir.Rule():
            yield statement.head
            yield from (part.collection for part in statement.body if isinstance(part, ir.Atom))
            for part in walk_expressions(statement):
                if isinstance(part, ir.Size) and isinstance(part.of, str):
                    yield part.of
        case _:
            yield statement.collection


def can_name_collection(name: str) -> bool:
    """Return whether a class body may assign a collection to this name."""
    return (
        name.isidentifier()
        and not keyword.iskeyword(name)
        and not name.startswith("_")
        and not hasattr(object, name)
        and name not in ("ir", "mro")
    )


def can_name_path(name: str) -> bool:
    """Return whether each part of `name` before a dot could be the name of a `use`.

    For `inner.put`, that is true.  Any other name merely contains dots.
    """
    *path, last = name.split(".")
    return bool(last) and all(map(can_name_collection, path))
