"""Decides whether a result may be cached although it ran the user's Python functions.

It may if each function is *self-contained*: it reads only its arguments, constants that cannot
change, other such functions and classes of its own module, and pure parts of Python's library.  The
fingerprint then covers all that the result can depend on.
"""

import builtins
import dis
import inspect
import re
import sys
from collections.abc import Iterable, Iterator
from datetime import date, time, timedelta
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from hashlib import blake2b
from types import CodeType, FunctionType, GenericAlias, UnionType
from typing import Any
from uuid import UUID

from bloomish import ir
from bloomish.ir.python_references import Externals
from bloomish.ir.walk import walk_expressions

PURE_MODULES = frozenset(
    "base64 binascii bisect calendar collections datetime decimal enum fractions functools hashlib "
    "heapq hmac itertools json math operator re statistics string struct textwrap typing "
    "unicodedata zlib".split()
)
IMPURE_BUILTINS = frozenset(
    "__import__ eval exec getattr globals hash id input locals open setattr vars".split()
)
IMPURE_ATTRIBUTES = frozenset(
    "now utcnow today astimezone fromtimestamp timestamp getcontext sys __globals__".split()
)
"""These read the clock, the time zone, or the state of the process."""
_CONSTANTS = (type(None), bool, int, float, complex, str, bytes, range, type(...))
_VALUES = (Decimal, Fraction, date, time, timedelta, UUID, GenericAlias, UnionType)
_WRITES = ("STORE_GLOBAL", "DELETE_GLOBAL", "IMPORT_NAME")


class _NotSelfContained(Exception):
    """A function reads something that may be different the next time."""


def fingerprint_functions(
    programs: Iterable[tuple[ir.Program, Externals | None]], with_lines: bool = True
) -> str | None:
    """Return a digest of the Python that rules call, or None if some is not self-contained.

    The function of a task does not count, because no check runs it.  `with_lines` is for a result
    that may name the line at which a function has raised.
    """
    parts = [sys.version]
    try:
        for program, externals in programs:
            for name, external in _called_externals(program, externals or Externals()):
                reader = _Fingerprinter(getattr(external, "__module__", ""), with_lines)
                parts += (name, *reader.describe_value(external))
    except _NotSelfContained:
        return None
    return blake2b(repr(parts).encode(), digest_size=16).hexdigest()


def _called_externals(program: ir.Program, externals: Externals) -> Iterator[tuple[str, object]]:
    parts = (
        (part for rule in program.rules for part in walk_expressions(rule))
        if program.functions
        else ()
    )
    names = {part.function for part in parts if isinstance(part, ir.Call)}
    yield from ((name, externals.functions.get(name)) for name in sorted(names))
    yield from (
        (lattice.name, externals.lattices.get(lattice.name)) for lattice in program.lattices
    )


class _Fingerprinter:
    """Describes the values that a function of one module can reach."""

    def __init__(self, module: str, with_lines: bool) -> None:
        self._module = module
        self._with_lines = with_lines
        self._seen: set[int] = set()

    def describe_value(self, value: Any) -> Iterator[str]:
        """Yield texts that determine how a value behaves."""
        if isinstance(value, Enum):
            yield value.name
            yield from self.describe_value(type(value))
        elif type(value) in _CONSTANTS or isinstance(value, _VALUES):
            yield repr(value)
        elif isinstance(value, re.Pattern):
            yield repr((value.pattern, value.flags))
        elif isinstance(value, (tuple, frozenset)):
            items = sorted(value, key=repr) if isinstance(value, frozenset) else value
            yield from (*self.describe_value(type(value)), "(")
            yield from (text for item in items for text in self.describe_value(item))
            yield ")"
        elif inspect.ismodule(value):
            yield _pure_library_name(value.__name__, "")
        elif isinstance(value, CodeType):
            yield from self._describe_code(value)
        else:
            yield from self._describe_definition(value)

    def _describe_definition(self, value: Any) -> Iterator[str]:
        """Describe a function or a class."""
        module = getattr(value, "__module__", None)
        name = getattr(value, "__qualname__", None)
        if not isinstance(module, str) or not isinstance(name, str):
            raise _NotSelfContained
        if module.startswith("bloomish."):  # the name of a cached file covers bloomish itself
            yield f"{module}.{name}"
        elif module != self._module:
            owner = getattr(value, "__self__", None)
            if not (owner is None or inspect.ismodule(owner)):  # such as `RATES.get`
                raise _NotSelfContained
            yield _pure_library_name(module, name)
        elif id(value) in self._seen:
            yield name
        else:
            self._seen.add(id(value))
            yield name
            yield from (
                self._describe_class(value)
                if inspect.isclass(value)
                else self._describe_function(value)
            )

    def _describe_function(self, function: Any) -> Iterator[str]:
        if hasattr(function, "__wrapped__"):
            yield from self.describe_value(function.__wrapped__)
        if not isinstance(function, FunctionType) or not _is_own_code(function):
            # A wrapper of bloomish, or of `functools.cache`, adds nothing to what it wraps.
            if not _is_known_wrapper(function):
                raise _NotSelfContained
            return
        yield from self._describe_code(function.__code__)
        for name in _global_names_read(function.__code__):
            found = function.__globals__.get(name, vars(builtins).get(name, _NotSelfContained))
            if found is _NotSelfContained:
                raise _NotSelfContained
            yield from (name, *self.describe_value(found))
        attributes = {
            key: attribute for key, attribute in vars(function).items() if not key.startswith("__")
        }
        given = (*(function.__kwdefaults__ or {}).items(), *attributes.items())
        try:
            enclosed = tuple(cell.cell_contents for cell in function.__closure__ or ())
        except ValueError:  # a cell has no value yet
            raise _NotSelfContained from None
        yield from self.describe_value((function.__defaults__, given, enclosed))

    def _describe_code(self, code: CodeType) -> Iterator[str]:
        is_writing = any(
            instruction.opname in _WRITES for instruction in dis.get_instructions(code)
        )
        if is_writing or not IMPURE_ATTRIBUTES.isdisjoint(code.co_names):
            raise _NotSelfContained
        yield repr((code.co_code, code.co_names, code.co_varnames, code.co_exceptiontable))
        if self._with_lines:
            yield repr((code.co_firstlineno, code.co_linetable))
        yield from self.describe_value(code.co_consts)

    def _describe_class(self, cls: type) -> Iterator[str]:
        yield from self.describe_value(cls.__bases__)
        if issubclass(cls, Enum):
            yield from self.describe_value(tuple((member.name, member.value) for member in cls))
        if issubclass(cls, tuple):
            yield from self.describe_value(tuple(getattr(cls, "_field_defaults", {}).items()))
        is_generated = issubclass(cls, (Enum, tuple))
        for name, member in vars(cls).items():
            member = member.fget if isinstance(member, property) else member
            member = getattr(member, "__func__", member)
            if getattr(member, "__module__", None) == self._module or name == "_fields":
                yield from (name, *self.describe_value(member))
            elif not (name.startswith("__") or (is_generated and _is_made_by_python(name, member))):
                yield from (name, *self.describe_value(member))


def _is_made_by_python(name: str, member: object) -> bool:
    """Return whether Python has put a member into an Enum or a NamedTuple."""
    return name.startswith("_") or type(member).__name__ in ("_tuplegetter", "property")


def _is_own_code(function: FunctionType) -> bool:
    """Return whether a function is written in the module that it names, unlike most wrappers."""
    return function.__globals__.get("__name__") == function.__module__


def _is_known_wrapper(function: Any) -> bool:
    is_function = isinstance(function, FunctionType)
    maker = function.__globals__.get("__name__", "") if is_function else type(function).__module__
    return hasattr(function, "__wrapped__") and maker.partition(".")[0] in ("bloomish", "functools")


def _global_names_read(code: CodeType) -> list[str]:
    """Return the global names that a function reads, also in its inner functions."""
    loads = (
        instruction
        for instruction in dis.get_instructions(code)
        if instruction.opname in ("LOAD_GLOBAL", "LOAD_NAME")
    )
    inner = (
        _global_names_read(constant)
        for constant in code.co_consts
        if isinstance(constant, CodeType)
    )
    return sorted({instruction.argval for instruction in loads}.union(*inner))


def _pure_library_name(module: str, name: str) -> str:
    """Return the full name of a pure part of Python's library."""
    is_builtin = module == "builtins" and bool(name) and name not in IMPURE_BUILTINS
    is_pure = module.lstrip("_").partition(".")[0] in PURE_MODULES or name == "UUID"
    if not (is_builtin or is_pure) or name in IMPURE_ATTRIBUTES:
        raise _NotSelfContained
    return f"{module}.{name}"
