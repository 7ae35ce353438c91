"""Test whether lattices keep their laws, on small and on random elements.

`merge` must be associative, commutative and idempotent, and `bottom` its identity.
Otherwise replicas that saw the same messages would differ.  A method that is marked
@morphism or @monotone must be one, because the analyzer relies on it.  "Logic and
Lattices" (Conway et al., 2012) leaves the laws to the programmer; Hydro and Flix check them.
"""

import inspect
import itertools
import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

from bloomish import ir
from bloomish.checks.lattice_test_values import ElementGenerator
from bloomish.ir.errors import ProgramError
from bloomish.ir.python_references import Externals
from bloomish.lattices.builtin_lattice_types import ARITY
from bloomish.lattices.lattice_methods import LatticeMethod, OutOfDomain, method_of, methods_of
from bloomish.lattices.merge_and_bottom import LatticeOperations, are_identical
from bloomish.lattices.values import Values

RANDOM_TRIALS = 300
ARGUMENT_TRIALS = 6


@dataclass(frozen=True)
class LawViolation:
    """A broken law, and the elements that break it."""

    lattice: str
    law: str
    what: str
    elements: tuple[Any, ...]
    fix: str
    span: ir.Span = field(default_factory=ir.Span)

    def as_program_error(self) -> ProgramError:
        """Return the broken law as an error with file and line."""
        what = f"in the lattice {self.lattice}, {self.what}"
        return ProgramError(self.span, what, self.fix, code="LAT12")

    def __str__(self) -> str:
        return str(self.as_program_error())


def law_violations(
    program: ir.Program, externals: Externals, seed: int = 0
) -> tuple[LawViolation, ...]:
    """Return the laws that a program's own lattices break."""
    values = Values(program.lattices, externals.lattices)
    broken: list[LawViolation] = []
    for decl in program.lattices:
        broken += check_laws(ir.Lattice(decl.name), values, seed)
    return tuple(broken)


def check_laws(type_: ir.Lattice, values: Values, seed: int = 0) -> list[LawViolation]:
    """Return the laws that one lattice breaks, each with the first elements that break it."""
    span = ir.Span() if type_.name in ARITY else values.lattice_declaration(type_).span
    try:
        operations = values.lattice_operations(type_)
        elements = ElementGenerator(values)
        elements.small_elements(type_)
        broken = list(_check_merge_laws(operations, elements, random.Random(seed), span))
    except ValueError as misfit:
        fix = f"`merge` and `bottom` of {type_.name} must return values of its carrier"
        return [LawViolation(type_.name, "carrier", str(misfit), (), fix, span)]
    if broken:
        return broken  # without a correct merge there is no order that methods could keep
    if type_.name in ARITY:
        methods = methods_of(type_).values()
    else:
        decl = values.lattice_declaration(type_)
        methods = {
            name: method_of(values.declared, type_, name) for name, _ in decl.methods
        }.values()
    for method in methods:
        if method.kind != "plain":
            rng = random.Random(seed)
            broken += _check_method_laws(type_, method, values, elements, rng, span)
    return broken


# ---------------------------------------------------------------------- merge

_MERGE_FIXES = {
    "idempotent": "a sum counts a repeated message twice: keep one count for each node (GCounter), "
    "or the set of what was counted (SetUnion)",
    "commutative": "the result must not depend on which value comes first: choose by value "
    "(Max, Min), or keep both (SetUnion, Antichain)",
    "associative": "merging in groups must give the same as merging one by one: keep the values "
    "that the result is computed from (SetUnion, MapUnion), and compute it in a method",
    "bottom": "`bottom` must be below every value of the carrier: choose another, or list the "
    "values that you use in `elements`",
}


def _check_merge_laws(
    operations: LatticeOperations, elements: ElementGenerator, rng: random.Random, span: ir.Span
) -> Iterator[LawViolation]:
    name = operations.type.name
    merge = operations.merge
    bottom = operations.bottom

    def law_violation(law: str, what: str, *used: Any) -> LawViolation:
        return LawViolation(name, law, what, used, _MERGE_FIXES[law], span)

    def check_idempotence(a: Any) -> LawViolation | None:
        if are_identical(merge(a, a), a):
            return None
        text = f"merge({a!r}, {a!r}) = {merge(a, a)!r}, not {a!r}"
        return law_violation("idempotent", f"merge is not idempotent: {text}", a)

    def has_bottom(a: Any) -> LawViolation | None:
        if are_identical(merge(bottom, a), a):
            return None
        text = f"merge(bottom, {a!r}) = merge({bottom!r}, {a!r}) = {merge(bottom, a)!r}"
        return law_violation("bottom", f"bottom is not neutral: {text}, not {a!r}", a)

    def check_commutativity(a: Any, b: Any) -> LawViolation | None:
        first, second = merge(a, b), merge(b, a)
        if are_identical(first, second):
            return None
        text = f"merge({a!r}, {b!r}) = {first!r}, but merge({b!r}, {a!r}) = {second!r}"
        return law_violation("commutative", f"merge is not commutative: {text}", a, b)

    def check_associativity(a: Any, b: Any, c: Any) -> LawViolation | None:
        first, second = merge(merge(a, b), c), merge(a, merge(b, c))
        if are_identical(first, second):
            return None
        text = (
            f"merge(merge({a!r}, {b!r}), {c!r}) = {first!r}, "
            f"but merge({a!r}, merge({b!r}, {c!r})) = {second!r}"
        )
        return law_violation("associative", f"merge is not associative: {text}", a, b, c)

    laws: tuple[tuple[int, Callable[..., LawViolation | None]], ...] = (
        (1, check_idempotence),
        (2, check_commutativity),
        (3, check_associativity),
        (1, has_bottom),
    )
    for count, law in laws:
        for used in _test_inputs(elements, operations.type, count, rng):
            found = law(*used)
            if found is not None:
                yield found
                break


def _test_inputs(
    elements: ElementGenerator, type_: ir.Lattice, count: int, rng: random.Random
) -> Iterator[tuple[Any, ...]]:
    """Yield every combination of the small elements, then random ones."""
    yield from itertools.product(elements.small_elements(type_), repeat=count)
    for _ in range(RANDOM_TRIALS):
        yield tuple(elements.random_element(type_, rng) for _ in range(count))


# -------------------------------------------------------------------- methods


class _MethodRaised(Exception):
    """A method that raised on an element."""


def _check_method_laws(
    type_: ir.Lattice,
    method: LatticeMethod,
    values: Values,
    elements: ElementGenerator,
    rng: random.Random,
    span: ir.Span,
) -> list[LawViolation]:
    operations = values.lattice_operations(type_)
    parameters = method.parameters(type_)
    result = method.result(type_, parameters)
    span = _method_span(type_, method, values, span)
    if not isinstance(result, ir.Lattice):
        what = f"{method.name} is marked @{method.kind}, but its result is not a lattice value"
        fix = f"name the lattice of the result: `@{method.kind}(Max(int))`"
        return [LawViolation(type_.name, method.kind, what, (), fix, span)]
    into = values.lattice_operations(result)
    conform = values.conform(result)
    function = method.bind(values, type_)

    def apply_method(a: Any, args: tuple[Any, ...]) -> Any:
        try:
            return conform(function(a, *args))
        except OutOfDomain:
            raise
        except Exception as error:
            text = f"{_call_text(method, a, args)} raised {type(error).__name__}: {error}"
            raise _MethodRaised(text) from error

    def broken(what: str, fix: str, *used: Any) -> list[LawViolation]:
        text = f"{method.name} is not {'monotone' if method.kind == 'monotone' else 'a morphism'}"
        return [LawViolation(type_.name, method.kind, f"{text}: {what}", used, fix, span)]

    def in_domain(args: tuple[Any, ...]) -> bool:
        try:
            for a in elements.small_elements(type_):
                apply_method(a, args)
        except OutOfDomain:
            return False
        return True

    try:
        tried = [args for args in _sample_arguments(parameters, elements, rng) if in_domain(args)]
        for args in tried:
            if method.kind == "morphism" and not into.is_bottom(
                apply_method(operations.bottom, args)
            ):
                given = _call_text(method, operations.bottom, args)
                value = apply_method(operations.bottom, args)
                return broken(
                    f"{given} = {value!r}, but for bottom it must return bottom, {into.bottom!r}",
                    "mark it @monotone",
                    operations.bottom,
                )
            for a, b in _test_inputs(elements, type_, 2, rng):
                top = operations.merge(a, b)
                low, high = apply_method(a, args), apply_method(top, args)
                if not into.leq(low, high):
                    return broken(
                        f"{a!r} is below {top!r}, but {_call_text(method, a, args)} = {low!r} "
                        f"is not below {_call_text(method, top, args)} = {high!r}",
                        "remove the mark: the result may shrink while the value grows",
                        a,
                        top,
                    )
                if method.kind == "morphism":
                    apart = into.merge(low, apply_method(b, args))
                    if not are_identical(apart, high):
                        return broken(
                            f"{_call_text(method, top, args)} = {high!r}, but merging the results "
                            f"for {a!r} and {b!r} gives {apart!r}",
                            "mark it @monotone: it needs the whole value, not parts of it",
                            a,
                            b,
                        )
        return _check_argument_laws(
            type_, method, parameters, tried, into, apply_method, values, elements
        )
    except _MethodRaised as raised:
        fix = "a marked method must return a value for every element"
        return [LawViolation(type_.name, method.kind, f"{method.name}: {raised}", (), fix, span)]


def _check_argument_laws(
    type_: ir.Lattice,
    method: LatticeMethod,
    parameters: tuple[ir.Type, ...],
    tried: list[tuple[Any, ...]],
    into: LatticeOperations,
    apply: Callable[[Any, tuple[Any, ...]], Any],
    values: Values,
    elements: ElementGenerator,
) -> list[LawViolation]:
    """Check how the result changes when a lattice argument grows.

    Only built-in methods declare this.  A user's mark is only about the receiver.
    """
    for place, (sign, parameter) in enumerate(zip(method.polarity[1:], parameters, strict=False)):
        if sign == "0" or not isinstance(parameter, ir.Lattice):
            continue
        inner = values.lattice_operations(parameter)
        for args in tried:
            for a, more in itertools.product(
                elements.small_elements(type_), elements.small_elements(parameter)
            ):
                risen = inner.merge(args[place], more)
                after = (*args[:place], risen, *args[place + 1 :])
                low, high = apply(a, args), apply(a, after)
                if sign == "-":
                    low, high = high, low
                if not into.leq(low, high):
                    what = (
                        f"{method.name}: argument {place + 1} does not have the polarity {sign!r}"
                    )
                    return [LawViolation(type_.name, "polarity", what, (a, args, after), "")]
    return []


def _sample_arguments(
    parameters: tuple[ir.Type, ...], elements: ElementGenerator, rng: random.Random
) -> list[tuple[Any, ...]]:
    """Return a few lists of arguments; for a method without parameters one empty list."""
    if not parameters:
        return [()]
    few = [
        tuple(
            elements.small_elements(type_)[attempt % len(elements.small_elements(type_))]
            for type_ in parameters
        )
        for attempt in range(3)
    ]
    many = [
        tuple(elements.random_element(type_, rng) for type_ in parameters)
        for _ in range(ARGUMENT_TRIALS - 3)
    ]
    return few + many


def _method_span(
    type_: ir.Lattice, method: LatticeMethod, values: Values, span: ir.Span
) -> ir.Span:
    """Return the place of a user's method."""
    if type_.name in ARITY:
        return span
    function = getattr(values.lattice_class(type_.name), method.name)
    try:
        lines, line = inspect.getsourcelines(function)
    except OSError, TypeError:
        return span  # typed in a console, where only the class has a place
    return ir.Span(span.file, line, 1, "".join(lines).rstrip())


def _call_text(method: LatticeMethod, a: Any, args: tuple[Any, ...]) -> str:
    return f"{method.name}({', '.join(map(repr, (a, *args)))})"
