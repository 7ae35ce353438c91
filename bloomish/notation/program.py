"""Program: a class whose body declares collections and states rules.

The metaclass gives the body a scope.  When the body ends, it builds the program, checks
it, and keeps it with the class (`Server.ir`).
"""

from __future__ import annotations

import ast
import difflib
import keyword
import sys
from dataclasses import dataclass, replace
from types import FrameType, FunctionType
from typing import TYPE_CHECKING, Any, NoReturn

from bloomish import ir
from bloomish.checks.check_passes import check
from bloomish.checks.type_narrowing import check_narrowing
from bloomish.ir.errors import BloomishError, ProgramError
from bloomish.lattices.values import Values
from bloomish.notation.body_literals import Body, RecordedRule
from bloomish.notation.call_guards import CallGuard
from bloomish.notation.class_body_scope import Scope, current_scope
from bloomish.notation.collections import Collection
from bloomish.notation.elaborate import Compiled, compiled, elaborate, inherited_names
from bloomish.notation.embedding import Embedding, collection_named, declared_names
from bloomish.notation.foreign_keys import ForeignKey
from bloomish.notation.lint import lint_rules, lint_source, record_warnings
from bloomish.notation.printed_digest import without_stale_facts
from bloomish.notation.service import with_service
from bloomish.notation.source_locations import (
    fail,
    invalidate_if_changed,
    is_annotated,
    span_of_frame,
    statement_of_frame,
    user_frame,
)
from bloomish.notation.terms import Term
from bloomish.notation.unique_columns import UniqueConstraint


class ClassBody(Scope):
    """The scope of a Program's class body, which names collections when they are assigned."""

    def __init__(self, name: str, bases: tuple[type, ...], span: ir.Span) -> None:
        super().__init__(name, bases, span)
        self.inherited = inherited_names(bases)
        self._declared: dict[str, Collection | Embedding] = {}
        """The declared names.  An alias, such as the variable of a loop, may be assigned again."""

    def declare(self, name: str, value: Any) -> None:
        known = self._declared.get(name)
        fresh = isinstance(value, (Collection, Embedding)) and value._root is None
        if not fresh:
            if value is self.get(name):
                return
            if known is not None:
                if isinstance(value, (Body, RecordedRule)):
                    fail(
                        "RUL04",
                        f"`=` after the collection `{name}`",
                        "write rules with `<=`: `head(x) <= body(x)`",
                    )
                fix = "use another name"
                if isinstance(value, FunctionType) and value.__code__.co_varnames[:1] == ("self",):
                    fix = f"a program has no methods; write rules that read `{name}(...)` instead"
                fail("DEC02", f"`{name}` is already declared, and this would hide it", fix)
            if name in self.inherited and getattr(value, "name", None) != name:
                self._reject_redeclaration(name)
            return
        if name in self.inherited:
            self._reject_redeclaration(name)
        if known is not None:
            fail(
                "DEC02",
                f"`{name}` is declared twice",
                "use another name, or add the columns to the first declaration",
            )
        self._check_name(name)
        if isinstance(value, Embedding):
            value._name = name
            value._root = self
        else:
            value._data = replace(value._data, name=value._data.name or name)
            value._root = self
        self._declared[name] = value
        self.statements.declared.append(value)
        if isinstance(value, Collection):
            self.statements.declared += value._name_parts(self)
        if isinstance(value, ForeignKey):
            self.statements.rules.append(value._dangling_reference_rule())
        if isinstance(value, UniqueConstraint):
            self.statements.rules += value._duplicate_rules()

    def __delitem__(self, name: str) -> None:
        self._declared.pop(name, None)
        super().__delitem__(name)

    def _reject_redeclaration(self, name: str) -> NoReturn:
        owner = self.inherited[name]
        fail(
            "USE02",
            f"`{name}` is inherited from {owner}, and declaring it again would hide it",
            f"to use it write `{owner}.{name}`; give a new collection another name",
        )

    def _check_name(self, name: str) -> None:
        bare = name.strip("_") or "rows"
        fix = f"use another name, such as `{bare}_`"
        if keyword.iskeyword(name) or not name.isidentifier():
            fail("DEC03", f"`{name}` cannot name a collection: it is a Python keyword", fix)
        if name.startswith("_"):
            fail(
                "DEC03",
                f"`{name}` cannot name a collection: Python reserves leading underscores",
                f"use another name, such as `{bare}`",
            )
        if hasattr(object, name) or name in _RESERVED:
            fail(
                "DEC03", f"`{name}` cannot name a collection: every Program has that attribute", fix
            )

    def unknown(self, name: str) -> Any:
        frame = sys._getframe(2)
        if (
            (name.startswith("__") and name.endswith("__"))
            or name in frame.f_code.co_freevars
            or name in frame.f_globals
            or name in frame.f_builtins
        ):
            raise KeyError(name)
        self._reject_unknown_name(name, frame)

    def _reject_unknown_name(self, name: str, frame: FrameType) -> NoReturn:
        """Say why the body does not know this name, and what the user may have meant."""
        ancestors = (cls for base in self.bases for cls in base.__mro__)
        guarding = (cls.__name__ for cls in ancestors if isinstance(vars(cls).get(name), CallGuard))
        if owner := self.inherited.get(name) or next(guarding, ""):
            fail(
                "USE01",
                f"`{name}` is inherited from {owner}, whose name Python needs here",
                f"write `{owner}.{name}`",
            )
        if name in self.get("__annotations__", {}) or is_annotated(frame, name):
            fail(
                "DEC05", f"`{name}` has an annotation but no value", f"write `{name} = table(...)`"
            )
        if name == self.name:
            fail(
                "DEC06",
                f"Python does not know the class `{name}` inside its own body",
                f"write the collection's name without `{name}.`",
            )
        import bloomish

        if name in bloomish.LANGUAGE:
            fail("DEC04", f"`{name}` is not imported", f"write `from bloomish import {name}`")
        node = statement_of_frame(frame)
        parts = [*ast.walk(node)] if node else []
        called = any(isinstance(part, ast.Call) and _is_name(part.func, name) for part in parts)
        values = {**frame.f_globals, **self}
        known = [known_name for known_name in values if not known_name.startswith("__")]
        if called:
            known = [known_name for known_name in known if not isinstance(values[known_name], Term)]
        elif any(_is_column_of_a_literal(part, name, values) for part in parts):
            known = [known_name for known_name in known if _can_be_a_value(values[known_name])]
        near = [known_name for known_name in known if known_name.lower() == name.lower()]
        near = near or difflib.get_close_matches(name, known, 1, cutoff=0.75)
        meant = f"write `{near[0]}` if you mean that; otherwise " if near else ""
        declare = f"{name} = table(...)" if called else f'{name} = variables("{name}")'
        fail(
            "DEC01",
            f"`{name}` is not declared",
            f"{meant}declare it before you use it: `{declare}`",
        )


def _is_name(node: ast.expr, name: str) -> bool:
    return isinstance(node, ast.Name) and node.id == name


def _is_column_of_a_literal(node: ast.AST, name: str, values: dict[str, Any]) -> bool:
    """Return whether a node calls a collection, with this name as one of its arguments."""
    match node:
        case ast.Call(ast.Name(called) | ast.Attribute(ast.Name(called)), arguments, keywords):
            given = (*arguments, *(keyword.value for keyword in keywords))
            is_literal = isinstance(values.get(called), (Collection, Embedding))
            return is_literal and any(_is_name(argument, name) for argument in given)
    return False


def _can_be_a_value(value: object) -> bool:
    return isinstance(value, Term) or not (callable(value) or isinstance(value, Embedding))


_RESERVED = frozenset({"ir", "mro"})  # attributes that only the metaclass adds


@dataclass(frozen=True, slots=True)
class RoleNodes:
    """`Client * 2`: a program, and the number of nodes that run it."""

    program: type[Program]
    size: int
    members: int = 0
    """How many processes run each node, if it is `replicated`."""

    def __mul__(self, size: int) -> RoleNodes:
        return RoleNodes(self.program, self.size * RoleNodes(self.program, size).size, self.members)

    __rmul__ = __mul__

    def __post_init__(self) -> None:
        if isinstance(self.size, bool) or not isinstance(self.size, int) or self.size < 1:
            fail(
                "NET06",
                f"`{self.program.__name__} * {self.size!r}`: this is not a number of nodes",
                f"write `{self.program.__name__} * 3`",
            )


DEDALUS = {"notation": "dedalus"}
"""The option of a class that `bloomish show` prints for a `.ded` file.

Its nodes share one database, and the first column of a row says which node holds it.
"""

ON_DEMAND = ("bloomish.programs.log.", "bloomish.programs.serving.", "bloomish.programs.state.")
"""The packages whose classes are built at their first use.  Most of them are only base classes."""


class ProgramMeta(type):
    """Builds, checks and keeps the program of a class."""

    _bloomish_compiled: Compiled

    @classmethod
    def __prepare__(metacls, name: str, bases: tuple[type, ...], /, **options: Any) -> Scope:
        frame = user_frame()
        invalidate_if_changed(frame.f_code.co_filename)
        options.pop("digest", None)  # of a printed plan
        if any(hasattr(base, "_bloomish_service") for base in bases):
            if not isinstance(options.pop("offline", False), bool) or options:
                fix = f"write `class {name}(Service):`, or `class {name}(Service, offline=True):`"
                fail("DEC10", f"`class {name}` takes only the option `offline=True`", fix)
        elif options not in ({}, DEDALUS):
            fail("DEC10", f"`class {name}` takes no options", f"write `class {name}(Program):`")
        return ClassBody(name, bases, span_of_frame(frame))

    def __new__(
        metacls, name: str, bases: tuple[type, ...], namespace: dict[str, Any], /, **options: Any
    ) -> ProgramMeta:
        assert isinstance(namespace, ClassBody)
        for literal, place in namespace.statements.loose.values():
            raise ProgramError(
                replace(place, text=repr(literal)),
                f"`{literal!r}` is not part of a rule",
                "join literals with `&`, not with a comma; write facts as `link <= [(...)]`",
                code="RUL03",
            )
        for constraint in namespace.statements.constraints:
            if constraint._root is None:
                raise ProgramError(
                    constraint._data.span,
                    "this `unique` has no name, which a refusal would give as its reason",
                    "assign it: `taken = unique(...)`",
                    code="KEY08",
                )
        cls = super().__new__(metacls, name, bases, dict(namespace))
        type.__setattr__(cls, "_bloomish_scope", namespace)
        for option in options.keys() & {"digest", "offline"}:
            type.__setattr__(cls, f"_bloomish_{option}", options.pop(option))
        lint_source(cls, user_frame())
        if not cls.__module__.startswith(ON_DEMAND):
            cls._bloomish_build(options == DEDALUS)
        return cls

    def _bloomish_build(cls, is_dedalus: bool = False) -> None:
        result, new = elaborate(cls)
        if is_dedalus:
            result = replace(result, program=replace(result.program, notation="dedalus"))
        check(result.program, Values(result.program.lattices, result.externals.lattices), new)
        check_narrowing(result.program, new)
        if (digest := getattr(cls, "_bloomish_digest", None)) is not None:
            program, warnings = without_stale_facts(result.program, digest)
            result = replace(result, program=program)
            record_warnings(cls, warnings)
        stated = result.program
        result = with_service(cls, result)
        lint_rules(cls, stated, result.program, new)
        type.__setattr__(cls, "_bloomish_compiled", result)

    def __call__(cls, *args: Any, **kwargs: Any) -> NoReturn:
        fail(
            "USE07",
            f"{cls.__name__} is a program, and a program has no instances",
            f"use the class itself: `Cluster(node={cls.__name__})`, `inner = use({cls.__name__})`",
        )

    if not TYPE_CHECKING:  # so that editors still mark attributes that do not exist

        def __getattr__(cls, name: str) -> Any:
            if not name.startswith("_") and current_scope() is not None:
                if (found := collection_named(name, map(vars, cls.__mro__))) is not None:
                    return found
                known = (
                    ", ".join(f"`{collection_name}`" for collection_name in declared_names(cls))
                    or "none"
                )
                fail("USE04", f"`{cls.__name__}` has no collection `{name}`", f"it has {known}")
            raise AttributeError(f"program {cls.__name__!r} has no attribute {name!r}", name=name)

    def __mul__(cls, size: int) -> RoleNodes:
        return RoleNodes(cls, size)  # type: ignore[arg-type]

    __rmul__ = __mul__

    @property
    def ir(cls) -> ir.Program:
        """The program as data."""
        return compiled(cls).program


class Program(metaclass=ProgramMeta):
    """The base of every program."""


class Service(Program):
    """The base of every service: tables, operations, queries and invariants for one machine.

    With `class Till(Service, offline=True)`, a replica answers all queries and all free operations
    alone.
    """

    _bloomish_service = True

    if TYPE_CHECKING:

        def __init_subclass__(cls, *, offline: bool = False) -> None: ...


def compile(program: type[Program]) -> Compiled:
    """Return a Program class as data, with the Python functions and lattices behind it."""
    if not (isinstance(program, ProgramMeta)):
        raise BloomishError(f"{program!r} is not a Program class")
    return compiled(program)
