"""From class bodies to one `ir.Program`: inheritance and `use` resolved.

Base classes come first, in reverse resolution order, so that a rule keeps its
name (`elected_1`) when a subclass adds others.
"""

import inspect
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from bloomish import ir
from bloomish.checks.caller_identity import CALLER, CALLERS, READS_CALLER
from bloomish.ir.embedding import embedded_program, merge_programs
from bloomish.ir.errors import ProgramError, pluralize
from bloomish.ir.python_references import Externals
from bloomish.ir.rule_origins import EVERY_CALL
from bloomish.ir.stored_names import stored_path
from bloomish.ir.walk import walk_expressions
from bloomish.lattices.builtin_lattice_types import expand_named_lattice
from bloomish.lattices.values import Values, ValueTypeError
from bloomish.notation.aggregate_defaults import expand_or_zero
from bloomish.notation.builtins import CallerReference, LatticeReferences
from bloomish.notation.call_guards import (
    GuardRefusals,
    can_be_guarded,
    copies_for_calls,
    reject_guard_in_body,
)
from bloomish.notation.channel_refusals import with_refusals_as_written, with_refusals_rewritten
from bloomish.notation.class_body_records import (
    Reference,
    StatedAnnotation,
    StatedFacts,
    StatedRule,
)
from bloomish.notation.class_body_scope import Scope
from bloomish.notation.collections import ChannelPart, Collection
from bloomish.notation.column_types import lattice_classes
from bloomish.notation.embedding import Embedding
from bloomish.notation.field_access import needs_type_resolution, resolve_field_names
from bloomish.notation.mutual_bindings import with_mutual_bindings
from bloomish.notation.partial_heads import with_row_lookup
from bloomish.notation.terms import RecordReference
from bloomish.notation.tuple_patterns import without_patterns
from bloomish.notation.user_functions import Function


@dataclass(frozen=True, slots=True)
class Compiled:
    """A program as data, and the Python that it calls."""

    program: ir.Program
    externals: Externals


def class_path(cls: type[Any]) -> str:
    """Return where a class is found: "package.module:Name"."""
    return stored_path(cls)


def _class_metadata(cls: type[Any]) -> ir.Class:
    """Return the `ir.Class` that records a class's source, bases, docstring and position."""
    return ir.Class(
        class_path(cls),
        tuple(map(class_path, _program_bases(cls))),
        _class_docstring(cls),
        class_scope(cls).span,
    )


def _program_bases(cls: type[Any]) -> list[type[Any]]:
    """Return the classes that a class inherits from directly, without `Program` itself."""
    return [
        base
        for base in cls.__bases__
        if any("_bloomish_scope" in vars(ancestor) for ancestor in base.__mro__[1:])
    ]


def _class_docstring(cls: type[Any]) -> str:
    return inspect.cleandoc(vars(cls).get("__doc__") or "")


def _calls_caller(rule: ir.Rule, uses: frozenset[Reference], owner: type[Any]) -> bool:
    """Return whether a rule calls `caller()`.  In a service, no other variable has that name."""
    is_service = hasattr(owner, "_bloomish_service")
    may_call = is_service or any(isinstance(used, CallerReference) for used in uses)
    return may_call and CALLER in walk_expressions(rule)


def _with_protocol_owner[Statement: (ir.Rule, ir.Guard)](
    owner: type[Any], statements: Sequence[Statement]
) -> Sequence[Statement]:
    """If `owner` declares a protocol, record that class in the span of each statement."""
    scope = class_scope(owner)
    if not any(isinstance(boundary.value, ir.Guard) for boundary in scope.statements.boundaries):
        return statements
    name = f"{class_path(owner)}:{scope.span.line}"

    def named(span: ir.Span) -> ir.Span:
        return replace(span, protocols=(*span.protocols, name))

    return [replace(statement, span=named(statement.span)) for statement in statements]


def _reference_sort_key(used: Reference) -> str:
    """Sort key that makes the order of references independent of the hash seed."""
    return str(getattr(used, "name", "") or getattr(used, "__name__", type(used).__name__))


class _Elaborator:
    """Collects one program, class by class."""

    def __init__(self, cls: type[Any]) -> None:
        self.cls = cls
        self.classes = [base for base in reversed(cls.__mro__) if "_bloomish_scope" in vars(base)]
        self.scopes = {class_scope(base) for base in self.classes}
        self.collections: dict[str, ir.Collection] = {}
        self.rules: list[ir.Rule] = []
        self.new: list[ir.Rule] = []
        """Rules that were not checked as part of another class."""
        self.given: list[ir.Facts | StatedFacts] = []
        self.guards: list[ir.Guard] = []
        self.assumptions: list[ir.Assume] = []
        self.intents: list[ir.Intent] = []
        self.functions: dict[str, tuple[ir.FunctionDecl, Any]] = {}
        self.lattices: dict[str, tuple[ir.LatticeDecl, type[Any]]] = {}
        self.modules: list[ir.Module] = []
        self.ordinals: dict[str, int] = {}

    def build_program(self) -> Compiled:
        for base in self.classes:
            for declared in class_scope(base).statements.declared:
                if isinstance(declared, Embedding):
                    self.embed_program(declared, base)
                else:
                    self.declare_collection(declared, base)
        self.add_call_guards()
        for base in self.classes:
            statements = class_scope(base).statements
            for stated in statements.rules:
                if isinstance(stated.head, GuardRefusals):
                    continue
                self.add_rule(stated, base)
                if (zeros := expand_or_zero(stated, self.collections)) is not None:
                    scratch, matched, unmatched = zeros
                    self.add_collection(scratch)
                    self.add_rule(matched, base)
                    self.add_rule(unmatched, base)
            for given in statements.facts:
                self.resolve_references(given.span, frozenset({given.collection}))
                self.given.append(given)
            for boundary in statements.boundaries:
                self.add_annotation(boundary, base)
        classes = {name: cls for name, (_, cls) in self.lattices.items()}
        values = Values((decl for decl, _ in self.lattices.values()), classes)
        for decl, cls in self.lattices.values():
            _check_bottom(decl, cls, values)
        own = class_scope(self.cls)
        program = ir.Program(
            name=self.cls.__name__,
            collections=tuple(self.collections.values()),
            rules=tuple(self.rules),
            facts=tuple(self.build_facts(given, values) for given in self.given),
            lattices=tuple(decl for decl, _ in self.lattices.values()),
            functions=tuple(decl for decl, _ in self.functions.values()),
            guards=tuple(self.guards),
            assumptions=tuple(self.assumptions),
            intents=tuple(self.intents),
            doc=_class_docstring(self.cls),
            classes=tuple(map(_class_metadata, self.classes[1:])),  # the first is `Program` itself
            modules=tuple(self.modules),
            span=own.span,
        )
        functions = {name: python for name, (_, python) in self.functions.items()}
        return Compiled(program, Externals(functions, classes))

    # ------------------------------------------------------------- declarations

    def add_collection(self, collection: ir.Collection) -> None:
        known = self.collections.get(collection.name)
        if known is not None:
            raise ProgramError(
                class_scope(self.cls).span,
                f"two base classes declare `{collection.name}`: at {known.span.file}:"
                f"{known.span.line} and at {collection.span.file}:{collection.span.line}",
                "declare it once, in a class that both inherit from",
                code="USE05",
            )
        self.collections[collection.name] = collection

    def declare_collection(self, declared: Collection, owner: type[Any]) -> None:
        data = declared._data
        if data.kind == "channel" and not data.wire:
            data = replace(data, wire=f"{owner.__name__}.{data.name}")
        self.add_collection(data)
        self.add_lattice_classes(declared._lattices, data.span)

    def embed_program(self, embedding: Embedding, owner: type[Any]) -> None:
        if not embedding._programs:  # a name for collections of this class
            self.modules.append(ir.Module(embedding._name, "", span=embedding._span))
        for cls in embedding._programs:
            inner = compiled(cls)
            for decl in inner.program.functions:
                self.add_function(decl, inner.externals.functions[decl.name], embedding._span)
            for lattice in inner.program.lattices:
                self.add_lattice(lattice, inner.externals.lattices[lattice.name], embedding._span)
        program = _embedded_contents(embedding)
        for collection in program.collections:
            self.add_collection(collection)
        self.rules += _with_protocol_owner(owner, program.rules)
        if embedding._columns and "_bloomish_compiled" not in vars(owner):
            self.new += program.rules
        for rule in program.rules:
            self.ordinals[rule.head] = self.ordinals.get(rule.head, 0) + 1
        self.given += program.facts
        self.guards += program.guards
        self.assumptions += program.assumptions
        self.intents += program.intents
        self.modules += program.modules

    def add_function(self, decl: ir.FunctionDecl, python: Any, span: ir.Span) -> None:
        _check_unique_name(self.functions.setdefault(decl.name, (decl, python)), decl, python, span)

    def add_lattice(self, decl: ir.LatticeDecl, cls: type[Any], span: ir.Span) -> None:
        _check_unique_name(self.lattices.setdefault(decl.name, (decl, cls)), decl, cls, span)

    def add_lattice_classes(self, classes: frozenset[type[Any]], span: ir.Span) -> None:
        for cls in sorted(classes, key=lambda class_: (class_.__module__, class_.__qualname__)):
            self.add_lattice(cls.__ir_decl__(), cls, span)

    # --------------------------------------------------------------- statements

    def resolve_references(self, span: ir.Span, uses: frozenset[Reference]) -> None:
        """Check that the collections belong to this program, and add the functions to it."""
        for used in sorted(uses, key=_reference_sort_key):
            if isinstance(used, Function):
                self.add_function(used._decl, used.__wrapped__, span)
                self.add_lattice_classes(used._lattices, used._decl.span)
            elif isinstance(used, LatticeReferences):
                self.add_lattice_classes(used.classes, span)
            elif isinstance(used, RecordReference):
                self.add_lattice_classes(lattice_classes(used.cls), span)
            elif isinstance(used, Collection) and used._root not in self.scopes:
                raise _foreign_collection_error(span, used, self.cls)
            elif isinstance(used, ChannelPart):
                for part in used._pair:
                    self.collections.setdefault(part.name, part)

    def add_call_guards(self) -> None:
        """Add the rules of each `every_call`, before all other refusals."""
        bodies = [class_scope(base).statements for base in self.classes]
        guards = [
            rule for body in bodies for rule in body.rules if isinstance(rule.head, GuardRefusals)
        ]
        exempt = set()
        for exemption in (exemption for body in bodies for exemption in body.exemptions):
            self.resolve_references(exemption.span, frozenset({exemption.guard, exemption.call}))
            exempt.add((id(exemption.guard), exemption.call.name))
        for number, stated in enumerate(guards, 1):
            if not hasattr(self.cls, "_bloomish_service"):
                what = f"`{EVERY_CALL}` belongs in a service, but {self.cls.__name__} is a Program"
                fix = f"write `class {self.cls.__name__}(Service):`"
                raise ProgramError(stated.span, what, fix, code="SRV08")
            reject_guard_in_body(stated)
            self.resolve_references(stated.span, stated.uses)
            expand_or_zero(stated, self.collections)  # a reason is no count, so this only refuses
            calls = [call for body in bodies for call in body.declared if can_be_guarded(call)]
            names = tuple(call.name for call in calls if (id(stated.head), call.name) in exempt)
            for copy in copies_for_calls(stated, [one for one in calls if one.name not in names]):
                rule = replace(
                    self.build_rule(copy, self.cls),
                    name=f"{copy.head.name}_guard_{number}",
                    origin=EVERY_CALL,
                    exempt=names,
                )
                self.rules.append(rule)
                self.new.append(rule)

    def add_rule(self, stated: StatedRule, owner: type[Any]) -> None:
        reject_guard_in_body(stated)
        self.resolve_references(stated.span, stated.uses)
        head = stated.head.name
        ordinal = self.ordinals[head] = self.ordinals.get(head, 0) + 1
        if stated.rule is None:
            stated.rule = self.build_rule(stated, owner)
        (rule,) = _with_protocol_owner(owner, [replace(stated.rule, name=f"{head}_{ordinal}")])
        self.rules.append(rule)
        if READS_CALLER in rule.body:
            self.collections.setdefault(CALLER.name, replace(CALLERS, span=rule.span))
        if "_bloomish_compiled" not in vars(owner):
            self.new.append(rule)

    def build_rule(self, stated: StatedRule, owner: type[Any]) -> ir.Rule:
        """Return a stated rule as data, without its name."""
        args = tuple(
            arg if isinstance(arg, ir.Aggregate) else _lift_to_antichain(arg, column.type)
            for arg, column in zip(stated.args, stated.head.columns, strict=True)
        )
        rule = ir.Rule("", stated.head.name, args, stated.op, stated.body, span=stated.span)
        if _calls_caller(rule, stated.uses, owner):
            rule = replace(rule, body=(READS_CALLER, *rule.body))
            self.collections.setdefault(CALLER.name, replace(CALLERS, span=rule.span))
        built = (used for used in stated.uses if isinstance(used, RecordReference))
        records = {
            construction.expr: construction.cls
            for construction in sorted(built, key=lambda construction: construction.cls.__name__)
        }
        rule = with_mutual_bindings(without_patterns(rule, self.collections, records))
        rule = replace(rule, sets=stated.sets, status=stated.status, if_missing=stated.if_missing)
        rule = with_row_lookup(rule, stated.head.columns)
        functions = tuple(decl for decl, _ in self.functions.values())
        if not needs_type_resolution(rule, self.collections, functions):
            return rule
        declarations = ir.Program(
            "",
            tuple(self.collections.values()),
            (),
            lattices=tuple(decl for decl, _ in self.lattices.values()),
            functions=functions,
        )
        return resolve_field_names(rule, declarations, records)

    def add_annotation(self, boundary: StatedAnnotation, owner: type[Any]) -> None:
        self.resolve_references(boundary.span, boundary.uses)
        if isinstance(boundary.value, ir.Intent):
            self.intents.append(boundary.value)
            return
        if isinstance(boundary.value, ir.Assume):
            self.assumptions.append(boundary.value)
            return
        (guard,) = _with_protocol_owner(owner, [boundary.value])
        # The class repeats a module's `protocol(...)`, so that the promise covers its own rules
        # too.
        if guard.scope and guard in self.guards:
            known = self.guards[place := self.guards.index(guard)]
            classes = (*known.span.protocols, *guard.span.protocols)
            self.guards[place] = replace(known, span=replace(known.span, protocols=classes))
        else:
            self.guards.append(guard)

    def build_facts(self, given: ir.Facts | StatedFacts, values: Values) -> ir.Facts:
        if isinstance(given, ir.Facts):
            return given
        collection = self.collections[given.collection.name]
        rows = tuple(_conform_fact_row(collection, row, values, given.span) for row in given.rows)
        return ir.Facts(collection.name, rows, given.at, given.span)


def _embedded_contents(embedding: Embedding) -> ir.Program:
    """Return the collections and rules that an embedding adds.

    The result is cached, because each subclass of the embedding class needs it again.
    """
    if embedding._contents is None:
        program = ir.Program("", (), ())
        roles = tuple(embedding._roles.items())
        columns = tuple(embedding._columns.items())
        for cls in embedding._programs:
            module = ir.Module(embedding._name, class_path(cls), roles, columns, embedding._span)
            written = with_refusals_as_written(compiled(cls).program)
            program = merge_programs(program, embedded_program(written, module))
        embedding._contents = program
    return embedding._contents


def _lift_to_antichain(expr: ir.Expr, type_: ir.Type) -> ir.Expr:
    """Turn `(version, value)` into a one-element antichain, if the column is an `Antichain`.

    The user cannot write that antichain as a set if the version is a map or a set, because Python
    cannot hash them.
    """
    if not isinstance(type_, ir.Lattice):
        return expr
    core = expand_named_lattice(type_)
    match core.name, expr:
        case "Antichain", ir.TupleExpr((_, _)):
            return ir.SetExpr((expr,))
        case "Pair" | "Lex", ir.TupleExpr((first, second)):
            part_type, second_type = core.args
            return ir.TupleExpr(
                (_lift_to_antichain(first, part_type), _lift_to_antichain(second, second_type))
            )
        case "MapUnion", ir.MapExpr(items):
            return ir.MapExpr(
                tuple((key, _lift_to_antichain(value, core.args[1])) for key, value in items)
            )
    return expr


def _check_unique_name(
    known: tuple[ir.FunctionDecl | ir.LatticeDecl, Any],
    decl: ir.FunctionDecl | ir.LatticeDecl,
    python: Any,
    span: ir.Span,
) -> None:
    """Refuse two functions or lattices with one name, because the IR knows them by name."""
    if known[1] is not python:
        what = "functions" if isinstance(decl, ir.FunctionDecl) else "lattices"
        raise ProgramError(
            span,
            f"two {what} are called `{decl.name}`: {known[0].path} and {decl.path}",
            "rename one of them",
            code="FUN12" if isinstance(decl, ir.FunctionDecl) else "LAT13",
        )


def _check_bottom(decl: ir.LatticeDecl, cls: type[Any], values: Values) -> None:
    try:
        values.conform(decl.carrier)(cls.bottom)
    except ValueTypeError as misfit:
        raise ProgramError(
            decl.span,
            f"the `bottom` of the lattice {decl.name} does not fit its `carrier`: {misfit}",
            "choose another `bottom`, or another `carrier`",
            code="LAT11",
        ) from None


def _conform_fact_row(
    collection: ir.Collection, row: object, values: Values, span: ir.Span
) -> tuple[object, ...]:
    wanted = len(collection.columns)
    names = ", ".join(column.name for column in collection.columns)
    if wanted == 1 and not (isinstance(row, tuple) and len(row) == 1):
        row = (row,)  # `nodes <= ["a", "b"]`
    if not isinstance(row, (tuple, list)):
        raise ProgramError(
            span,
            f"the fact {row!r} is not a row of `{collection.name}`",
            f"a row is a tuple: ({names})",
            code="FAC03",
        )
    if row and all(column.default for column in collection.columns[len(row) :]):
        row = (*row, *(column.default[0] for column in collection.columns[len(row) :]))
    if len(row) != wanted:
        raise ProgramError(
            span,
            f"the fact {tuple(row)!r} has {pluralize(len(row), 'column')}, but "
            f"`{collection.name}` has {wanted}",
            f"a row is a tuple: ({names})",
            code="FAC04",
        )
    found = []
    for column, value in zip(collection.columns, row, strict=True):
        try:
            found.append(values.conform_value(value, column.type))
        except ValueTypeError as misfit:
            raise ProgramError(
                span,
                f"the fact {tuple(row)!r} does not fit the column `{column.name}` of "
                f"`{collection.name}`: {misfit}",
                "change the value, or the column's type",
                code="FAC05",
            ) from None
    return tuple(found)


def _foreign_collection_error(span: ir.Span, used: Collection, cls: type[Any]) -> ProgramError:
    """Return the error about a collection of a class that this one neither inherits nor uses."""
    if used._root is None:
        return ProgramError(
            span,
            f"`{used.name}` belongs to no Program",
            "assign it in the body of a Program class",
            code="DEC08",
        )
    owner = used._root.name
    return ProgramError(
        span,
        f"`{used.name}` belongs to {owner}, which {cls.__name__} neither inherits nor uses",
        f"inherit from it (`class {cls.__name__}({owner})`) and write `{owner}.{used.name}`, or "
        f"embed it (`inner = use({owner})`) and write `inner.{used.name}`",
        code="USE03",
    )


def class_scope(cls: type[Any]) -> Scope:
    """Return the recorded body of the class itself, without its bases."""
    found = vars(cls)["_bloomish_scope"]
    assert isinstance(found, Scope)
    return found


def elaborate(cls: type[Any]) -> tuple[Compiled, Sequence[ir.Rule]]:
    """Return the program of a class, and the rules that no other class has checked yet."""
    builder = _Elaborator(cls)
    made = builder.build_program()
    program = with_refusals_rewritten(made.program)
    if program is made.program:
        return made, builder.new
    checked = {rule.name for rule in made.program.rules} - {rule.name for rule in builder.new}
    new = [rule for rule in program.rules if rule.name not in checked]
    return replace(made, program=program), new


def compiled(cls: type[Any]) -> Compiled:
    """Return the program of a class, which is made only once."""
    if "_bloomish_compiled" not in vars(cls):
        cls._bloomish_build()
    found = vars(cls)["_bloomish_compiled"]
    assert isinstance(found, Compiled)
    return found


def inherited_names(bases: tuple[type, ...]) -> Mapping[str, str]:
    """Map each name that the base classes declare to the class that declares it."""
    found: dict[str, str] = {}
    for base in bases:
        for cls in base.__mro__:
            if "_bloomish_scope" in vars(cls):
                for declared in class_scope(cls).statements.declared:
                    name = declared._name if isinstance(declared, Embedding) else declared.name
                    found.setdefault(name, cls.__name__)
    return found
