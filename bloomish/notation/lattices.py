"""Lattices as the user writes them in column types: built-in ones and the user's own.

A built-in lattice is written with its parameters, `SetUnion(Address)`; `Bool`,
`VectorClock`, `GCounter` and `PNCounter` have none.  A user's lattice is a class:

    class Highest(Lattice):
        carrier = int
        bottom = 0

        def merge(a, b):
            return max(a, b)

        @morphism(Bool)
        def above(a, n):
            return a > n

Its methods take carriers, the plain values that represent the lattice's elements.
`bloomish check` tests the laws that `merge` and the marks claim.
"""

import inspect
import typing
from collections.abc import Callable
from typing import Any

from bloomish import ir
from bloomish.ir.errors import ProgramError
from bloomish.ir.text import type_text
from bloomish.lattices.builtin_lattice_types import ARITY
from bloomish.notation.column_types import column_type
from bloomish.notation.source_locations import definition_span, fail

_MARK = "__bloomish_mark__"
_RESULT = "__bloomish_result__"


class _TypeHook:
    """`__ir_type__`, both for a lattice class and for one with parameters."""

    def __get__(self, instance: Any, owner: type[Any]) -> Callable[[], ir.Lattice]:
        arguments = instance.parameters if instance is not None else ()
        return lambda: owner._type(arguments)


class LatticeAnnotation:
    """What `SetUnion(Address)` evaluates to: a lattice and its parameters.

    `__ir_args__` are the parameters as they are written; they may contain users' lattices.
    """

    __ir_type__ = _TypeHook()
    __ir_args__: tuple[Any, ...] = ()

    def __init__(self, *parameters: Any) -> None:
        self.parameters = parameters
        self.__ir_args__ = parameters

    @classmethod
    def _type(cls, parameters: tuple[Any, ...]) -> ir.Lattice:
        raise NotImplementedError

    def __repr__(self) -> str:
        shown = ", ".join(
            getattr(parameter, "__name__", repr(parameter)) for parameter in self.parameters
        )
        return f"{type(self).__name__}({shown})"


def _parameter_types(parameters: tuple[Any, ...]) -> tuple[ir.Type, ...]:
    return tuple(map(column_type, parameters))


# --------------------------------------------------------------- built in


class Shipped(LatticeAnnotation):
    """A built-in lattice; `bloomish.lattices` has its operations and methods."""

    @classmethod
    def _type(cls, parameters: tuple[Any, ...]) -> ir.Lattice:
        name = cls.__name__
        wanted = ARITY[cls.__name__]
        if len(parameters) != wanted:
            takes = "no parameters" if wanted == 0 else f"{wanted} type{'s' * (wanted > 1)}"
            fail(
                "LAT06",
                f"{name} takes {takes}, not {len(parameters)}",
                f"write `{_EXAMPLES[name]}`",
            )
        types = _parameter_types(parameters)
        lattices = _LATTICE_PARAMETERS.get(name, ())
        for place, type_ in enumerate(types):
            if place in lattices and not isinstance(type_, ir.Lattice):
                fail(
                    "LAT07",
                    f"parameter {place + 1} of {name} must be a lattice",
                    f"write `{_EXAMPLES[name]}`",
                )
            if place not in lattices and _holds_lattice(type_):
                fail(
                    "LAT07",
                    f"parameter {place + 1} of {name} must be a plain type, because {name} only "
                    "compares these values and never merges them",
                    f"write `{_EXAMPLES[name]}`",
                )
        if name == "Lex":
            chain = types[0]
            assert isinstance(chain, ir.Lattice)
            if chain.name not in ("Max", "Min"):
                fail(
                    "LAT07",
                    f"the first parameter of Lex must be Max or Min, not {chain.name}: if neither "
                    "of two versions is greater, their values cannot merge",
                    "use Max or Min, or an Antichain, which keeps both values",
                )
        return ir.Lattice(name, types)


def _holds_lattice(type_: ir.Type) -> bool:
    if isinstance(type_, ir.TupleOf):
        return any(map(_holds_lattice, type_.items))
    return isinstance(type_, ir.Lattice)


_LATTICE_PARAMETERS = {"MapUnion": (1,), "Pair": (0, 1), "Lex": (0, 1), "Antichain": (0,)}
_EXAMPLES = {
    "Max": "Max(int)",
    "Min": "Min(int)",
    "Bool": "Bool",
    "SetUnion": "SetUnion(str)",
    "MapUnion": "MapUnion(str, Max(int))",
    "Pair": "Pair(Max(int), SetUnion(str))",
    "Lex": "Lex(Max(int), SetUnion(str))",
    "Antichain": "Antichain(VectorClock, str)",
    "VectorClock": "VectorClock",
    "LWWRegister": "LWWRegister(str)",
    "MVRegister": "MVRegister(str)",
    "GCounter": "GCounter",
    "PNCounter": "PNCounter",
    "ORSet": "ORSet(str)",
}


class Max(Shipped):
    """The greatest value seen."""


class Min(Shipped):
    """The least value seen."""


class Bool(Shipped):
    """A bool that starts false and stays true once it is."""


class SetUnion(Shipped):
    """A set that grows."""


class MapUnion(Shipped):
    """A map whose keys grow and whose values merge, key by key."""


class Pair(Shipped):
    """Two lattices side by side."""


class Lex(Shipped):
    """A value under a version: the greater version wins, equal versions merge."""


class Antichain(Shipped):
    """Values under versions, none of which is greater than another."""


class VectorClock(Shipped):
    """How many events of each node have been seen (Fidge, Mattern, 1988)."""


class LWWRegister(Shipped):
    """The last writer wins: by time, then by the writer's address."""


class MVRegister(Shipped):
    """The last value written, or several if they were written concurrently (Dynamo, 2007)."""


class GCounter(Shipped):
    """A counter that only grows, with one count for each node."""


class PNCounter(Shipped):
    """A counter that goes up and down, made of two that only grow."""


class ORSet(Shipped):
    """A set from which elements can be removed; a removal covers the additions it has seen."""


# ------------------------------------------------------------ users' lattices

_NOT_METHODS = ("merge", "elements")


class Lattice(LatticeAnnotation):
    """Base class of users' lattices.

    `carrier` is the column type that represents the lattice's elements, `bottom` the least
    of them, and `merge(a, b)` the least upper bound of two.  `elements` are optional: values
    that the check of the laws tries besides its own.
    """

    carrier: Any = None
    bottom: Any = None
    elements: Any = ()

    @staticmethod
    def merge(a: Any, b: Any) -> Any:
        raise NotImplementedError

    def __init_subclass__(cls, **options: Any) -> None:
        super().__init_subclass__(**options)
        name = cls.__name__
        if name in ARITY:
            fail(
                "LAT08",
                f"there is a built-in lattice {name}",
                f"give yours another name, or use the built-in {name}",
            )
        for member, what in (
            ("carrier", "the column type of its elements, such as `carrier = int`"),
            ("bottom", "its least value, such as `bottom = 0`"),
            ("merge", "`def merge(a, b)`, the least upper bound of two elements"),
        ):
            if not any(member in base.__dict__ for base in cls.__mro__ if base is not Lattice):
                fail("LAT09", f"the lattice {name} has no `{member}`", f"add {what}")

    def __init__(self, *parameters: Any) -> None:
        super().__init__(*parameters)
        self.__ir_args__ = (type(self), *parameters)

    @classmethod
    def _type(cls, parameters: tuple[Any, ...]) -> ir.Lattice:
        return ir.Lattice(cls.__name__, _parameter_types(parameters))

    @classmethod
    def __ir_decl__(cls) -> ir.LatticeDecl:
        """Return the lattice as data."""
        methods = _declared_methods(cls)
        (carrier,) = _parameter_types((cls.carrier,))
        return ir.LatticeDecl(
            cls.__name__,
            f"{cls.__module__}:{cls.__qualname__}",
            carrier,
            tuple((name, kind) for name, kind, _ in methods),
            tuple((name, result) for name, _, result in methods),
            tuple(
                (name, _method_parameter_types(getattr(cls, name), carrier))
                for name, kind, _ in methods
                if kind != "plain"
            ),
            _class_span(cls),
        )


def _declared_methods(cls: type[Lattice]) -> list[tuple[str, ir.MethodClass, ir.Type]]:
    methods = []
    for name in sorted({name for base in _bases(cls) for name in vars(base)}):
        if name.startswith("_") or name in _NOT_METHODS:
            continue
        function = getattr(cls, name)
        if inspect.isroutine(function):
            kind: ir.MethodClass = getattr(function, _MARK, "plain")
            methods.append((name, kind, _method_result_type(cls, name, function, kind)))
    return methods


def _bases(cls: type[Lattice]) -> list[type[Any]]:
    return [base for base in cls.__mro__ if issubclass(base, Lattice) and base is not Lattice]


def _method_result_type(
    cls: type[Lattice], name: str, function: Callable[..., Any], kind: ir.MethodClass
) -> ir.Type:
    """Return the result type of a method, as given by its decorator or its annotation.

    A `@morphism` or `@monotone` method promises to preserve the order, so its result must be a
    lattice.  For these methods, a plain bool stands for Bool.
    """
    written = getattr(function, _RESULT, None)
    if written is None:
        written = typing.get_type_hints(function).get("return")
    if written is None:
        return cls._type(()) if kind == "morphism" else ir.Plain("Any")
    (type_,) = _parameter_types((written,))
    if kind == "plain" or isinstance(type_, ir.Lattice):
        return type_
    if type_ == ir.Plain("bool"):
        return ir.Lattice("Bool")
    raise ProgramError(
        definition_span(function.__code__),
        f"{cls.__name__}.{name} is marked @{kind}, but its result {type_text(type_)} is not a "
        "lattice",
        f"name the lattice of the result: `@{kind}(Max(int))`",
        code="LAT10",
    )


def _method_parameter_types(function: Callable[..., Any], carrier: ir.Type) -> tuple[ir.Type, ...]:
    """Return the types of a method's arguments; without an annotation it is the carrier's."""
    hints = typing.get_type_hints(function)
    names = list(inspect.signature(function).parameters)[1:]
    return tuple(column_type(hints[name]) if name in hints else carrier for name in names)


def _class_span(cls: type[Any]) -> ir.Span:
    try:
        file = inspect.getsourcefile(cls) or ""
        lines, line = inspect.getsourcelines(cls)
    except OSError, TypeError:
        return ir.Span()  # a class without a file, typed in a console
    return ir.Span(file, line, 1, lines[0].strip())


def _mark_method(kind: ir.MethodClass, method_or_result: Any) -> Any:
    def mark(function: Any) -> Any:
        plain = function.__func__ if isinstance(function, staticmethod) else function
        setattr(plain, _MARK, kind)
        return function

    if inspect.isroutine(method_or_result) or isinstance(method_or_result, staticmethod):
        return mark(method_or_result)

    def mark_with_result(function: Any) -> Any:
        plain = function.__func__ if isinstance(function, staticmethod) else function
        setattr(plain, _RESULT, method_or_result)
        return mark(function)

    return mark_with_result


@typing.overload
def morphism[F: Callable[..., Any]](method_or_result: F) -> F: ...
@typing.overload
def morphism[F: Callable[..., Any]](method_or_result: Any) -> Callable[[F], F]: ...
def morphism(method_or_result: Any) -> Any:
    """Mark a method f with f(bottom) = bottom and f(a | b) = f(a) | f(b).

    `@morphism(Bool)` names the lattice of the result.  Without a name it is the lattice
    itself, or Bool for a method that is annotated `-> bool`.
    """
    return _mark_method("morphism", method_or_result)


@typing.overload
def monotone[F: Callable[..., Any]](method_or_result: F) -> F: ...
@typing.overload
def monotone[F: Callable[..., Any]](method_or_result: Any) -> Callable[[F], F]: ...
def monotone(method_or_result: Any) -> Any:
    """Mark a method that keeps the order: if a <= b, then f(a) <= f(b).

    `@monotone(Max(int))` names the lattice of the result.
    """
    return _mark_method("monotone", method_or_result)
