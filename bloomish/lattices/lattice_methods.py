"""The methods of lattices: what each computes, and whether it is monotone.

The table is Bud's ("Logic and Lattices", Conway et al., SoCC 2012, table 1), extended to the
composed lattices.  A method has one of three kinds:

- A *morphism* f has f(bottom) = bottom and f(a | b) = f(a) | f(b).  It can be evaluated on the
  changes alone.
- A *monotone* method only keeps the order.  It needs the whole value.
- A *plain* method may return less for a greater value.

The kind is about the receiver.  A morphism is also a morphism in each lattice argument of polarity
"+".

The polarity has a sign for the receiver and for each argument.  "+" means that the result grows
with it, "-" that the result shrinks, "0" neither.  A lattice argument grows in the order of its
lattice, and a plain one in the order of values.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Literal, Protocol

from bloomish import ir
from bloomish.ir.sets import set_of, union
from bloomish.ir.value_order import order_key
from bloomish.lattices.builtin_lattice_types import (
    ADDRESS,
    ANY,
    ARITY,
    BOOL,
    FLOAT,
    INT,
    expand_named_lattice,
    lattice_type,
)
from bloomish.lattices.merge_and_bottom import (
    LatticeOperations,
    is_greater,
    merge_all,
    sorted_pairs,
)
from bloomish.lattices.records_and_enums import wrap_with_record_conversion

Polarity = Literal["+", "-", "0"]
Function = Callable[..., Any]


class Domain(Protocol):
    """The part of `Values` that implementations of methods use."""

    def lattice_operations(self, type_: ir.Lattice) -> LatticeOperations: ...

    def lattice_class(self, name: str) -> type[Any]: ...


@dataclass(frozen=True, slots=True)
class LatticeMethod:
    """One method: its kind, polarity and types, and the Python function on carriers.

    `parameters` returns the types of the arguments after the receiver, `result` the type of the
    value, and `bind` the function (receiver, *arguments) -> value.  `applies` says whether a
    lattice with these type arguments has the method.
    """

    name: str
    kind: ir.MethodClass
    polarity: tuple[Polarity, ...]
    parameters: Callable[[ir.Lattice], tuple[ir.Type, ...]]
    result: Callable[[ir.Lattice, tuple[ir.Type, ...]], ir.Type]
    bind: Callable[[Domain, ir.Lattice], Function]
    applies: Callable[[ir.Lattice], bool] = lambda type_: True


class OutOfDomain(ValueError):
    """An argument that the method does not accept; it fails the tick."""


class NoSuchMethod(LookupError):
    """A method that the lattice does not have: what is wrong, and which methods it has."""

    def __init__(self, what: str, fix: str = "") -> None:
        super().__init__(what)
        self.what = what
        self.fix = fix


TRUTH = lattice_type("Bool")
NUMBER_OF = lattice_type("Max", INT)

METHODS: dict[str, dict[str, LatticeMethod]] = {name: {} for name in ARITY}
"""Lattice name -> method name -> method.  `methods_of` adds the methods that follow from a
lattice's structure."""


def methods_of(type_: ir.Lattice) -> dict[str, LatticeMethod]:
    """Return all methods of a built-in lattice."""
    core = expand_named_lattice(type_)
    inherited = {}
    if core != type_:
        inherited = {
            name: _adapt_to_composed_lattice(method) for name, method in METHODS[core.name].items()
        }
    methods = inherited | METHODS[type_.name]
    return {name: method for name, method in methods.items() if method.applies(type_)}


def method_of(
    declared: Mapping[str, ir.LatticeDecl], type_: ir.Lattice, name: str
) -> LatticeMethod:
    """Return a method of a built-in or declared lattice; raise NoSuchMethod."""
    if type_.name in ARITY:
        methods = methods_of(type_)
    elif type_.name in declared:
        methods = _declared_methods(declared[type_.name])
    else:
        raise NoSuchMethod(f"no lattice {type_.name!r} is declared")
    if name not in methods:
        known = ", ".join(sorted(methods)) or "none"
        raise NoSuchMethod(f"{type_.name} has no method {name!r}", f"its methods are {known}")
    return methods[name]


def _adapt_to_composed_lattice(method: LatticeMethod) -> LatticeMethod:
    """Adapt a method of the underlying primitive lattice to a composed one, such as GCounter."""
    return LatticeMethod(
        method.name,
        method.kind,
        method.polarity,
        lambda type_: method.parameters(expand_named_lattice(type_)),
        lambda type_, args: method.result(expand_named_lattice(type_), args),
        lambda domain, type_: method.bind(domain, expand_named_lattice(type_)),
        lambda type_: method.applies(expand_named_lattice(type_)),
    )


def _declared_methods(decl: ir.LatticeDecl) -> dict[str, LatticeMethod]:
    results = dict(decl.results)
    parameters = dict(decl.parameters)

    def method(name: str, kind: ir.MethodClass) -> LatticeMethod:
        def bind(domain: Domain, type_: ir.Lattice) -> Function:
            function: Function = getattr(domain.lattice_class(type_.name), name)
            return wrap_with_record_conversion(
                function, (type_, *parameters.get(name, ())), {decl.name: decl}
            )

        return LatticeMethod(
            name,
            kind,
            ("0",) if kind == "plain" else ("+",),
            lambda type_: parameters.get(name, ()),
            lambda type_, args: results.get(name, ANY),
            bind,
        )

    return {name: method(name, kind) for name, kind in decl.methods}


# ------------------------------------------------------------- the registry

_Type = ir.Type | Callable[..., ir.Type]


def _register_method(
    of: str,
    name: str,
    kind: ir.MethodClass,
    polarity: str,
    parameters: tuple[_Type, ...],
    result: _Type,
    applies: Callable[..., bool] = lambda *args: True,
) -> Callable[[Callable[..., Function]], Callable[..., Function]]:
    """Register `make(domain, receiver's type) -> function` as a method.

    Types are given as types, or as functions of the lattice's type arguments.
    """

    def settle(type_: _Type, args: tuple[Any, ...]) -> ir.Type:
        return type_(*args) if callable(type_) else type_

    def register(make: Callable[..., Function]) -> Callable[..., Function]:
        def parameter_types(type_: ir.Lattice) -> tuple[ir.Type, ...]:
            return tuple(settle(parameter, type_.args) for parameter in parameters)

        def result_type(type_: ir.Lattice, args: tuple[ir.Type, ...]) -> ir.Type:
            if result is _PRODUCT:
                (mine,) = type_.args
                other = args[0] if args else ANY
                theirs = other.args[0] if isinstance(other, ir.Lattice) and other.args else ANY
                return lattice_type("SetUnion", ir.TupleOf((mine, theirs)))
            return settle(result, type_.args)

        METHODS[of][name] = LatticeMethod(
            name,
            kind,
            tuple(polarity),  # type: ignore[arg-type]
            parameter_types,
            result_type,
            make,
            lambda type_: applies(*type_.args),
        )
        return make

    return register


def _type_independent(function: Function) -> Callable[[Domain, ir.Lattice], Function]:
    return lambda domain, type_: function


def _is_number(a: ir.Type) -> bool:
    return a in (INT, FLOAT)


def _is_tuple(a: ir.Type) -> bool:
    return isinstance(a, ir.TupleOf)


def _first_parameter_type(a: ir.Type, *rest: ir.Type) -> ir.Type:
    return a


def _second_parameter_type(a: ir.Type, b: ir.Type) -> ir.Type:
    return b


def _PRODUCT(*args: ir.Type) -> ir.Type:
    """Mark a result whose type depends on the type of the method's argument."""
    return ANY


def _max_of_first(a: ir.Type) -> ir.Type:
    return lattice_type("Max", a)


def _min_of_first(a: ir.Type) -> ir.Type:
    return lattice_type("Min", a)


def _set_of_first(a: ir.Type, *rest: ir.Type) -> ir.Type:
    return lattice_type("SetUnion", a)


def _map_of_both(k: ir.Type, v: ir.Type) -> ir.Type:
    return lattice_type("MapUnion", k, v)


def _false_on_bottom(compare: Callable[[Any, Any], bool]) -> Function:
    """Wrap a comparison so that it is false if either side is None, the lattice's bottom."""
    return lambda a, n: a is not None and n is not None and compare(a, n)


def _shift_by(sign: int) -> Function:
    return lambda a, n: None if a is None or n is None else a + sign * n


# Max, Min: a threshold in the direction of growth is a morphism
_GREATER = _type_independent(_false_on_bottom(is_greater))
_GREATER_EQ = _type_independent(_false_on_bottom(lambda a, n: not is_greater(n, a)))
_LESS = _type_independent(_false_on_bottom(lambda a, n: is_greater(n, a)))
_LESS_EQ = _type_independent(_false_on_bottom(lambda a, n: not is_greater(a, n)))
for _of, _up, _itself in (("Max", True, _max_of_first), ("Min", False, _min_of_first)):
    _toward: ir.MethodClass = "morphism" if _up else "plain"
    _away: ir.MethodClass = "plain" if _up else "morphism"
    _register_method(
        _of, "gt", _toward, "+-" if _up else "-+", (_first_parameter_type,), TRUTH if _up else BOOL
    )(_GREATER)
    _register_method(
        _of,
        "gt_eq",
        _toward,
        "+-" if _up else "-+",
        (_first_parameter_type,),
        TRUTH if _up else BOOL,
    )(_GREATER_EQ)
    _register_method(
        _of, "lt", _away, "-+" if _up else "++", (_first_parameter_type,), BOOL if _up else TRUTH
    )(_LESS)
    _register_method(
        _of, "lt_eq", _away, "-+" if _up else "++", (_first_parameter_type,), BOOL if _up else TRUTH
    )(_LESS_EQ)
    for _name, _sign in (("plus", 1), ("minus", -1)):
        _with = "++" if _up == (_sign == 1) else "+-"
        _register_method(
            _of, _name, "morphism", _with, (_first_parameter_type,), _itself, _is_number
        )(_type_independent(_shift_by(_sign)))
    _register_method(_of, "value", "plain", "+" if _up else "-", (), _first_parameter_type)(
        _type_independent(lambda a: a)
    )


@_register_method("Max", "min_of", "morphism", "++", (_first_parameter_type,), _max_of_first)
def _min_of(domain: Domain, type_: ir.Lattice) -> Function:
    return lambda a, n: None if a is None or n is None else (n if is_greater(a, n) else a)


@_register_method("Min", "max_of", "morphism", "+-", (_first_parameter_type,), _min_of_first)
def _max_of(domain: Domain, type_: ir.Lattice) -> Function:
    return lambda a, n: None if a is None or n is None else (n if is_greater(n, a) else a)


# Bool
_register_method("Bool", "when_true", "morphism", "+", (), TRUTH)(_type_independent(lambda a: a))
_register_method("Bool", "both", "morphism", "++", (TRUTH,), TRUTH)(
    _type_independent(lambda a, b: a and b)
)
_register_method("Bool", "value", "plain", "+", (), BOOL)(_type_independent(lambda a: a))

# SetUnion
_register_method("SetUnion", "contains", "morphism", "+0", (_first_parameter_type,), TRUTH)(
    _type_independent(lambda a, x: x in a)
)
_register_method("SetUnion", "intersect", "morphism", "++", (_set_of_first,), _set_of_first)(
    _type_independent(lambda a, b: a & b)
)
_register_method("SetUnion", "difference", "morphism", "+-", (_set_of_first,), _set_of_first)(
    _type_independent(lambda a, b: a - b)
)
_register_method("SetUnion", "union", "monotone", "++", (_set_of_first,), _set_of_first)(
    _type_independent(union)
)
_register_method("SetUnion", "add", "monotone", "+0", (_first_parameter_type,), _set_of_first)(
    _type_independent(lambda a, x: union(a, frozenset({x})))
)
_register_method("SetUnion", "contains_all", "monotone", "+-", (_set_of_first,), TRUTH)(
    _type_independent(lambda a, b: a >= b)
)
_register_method("SetUnion", "size", "monotone", "+", (), NUMBER_OF)(_type_independent(len))
_register_method("SetUnion", "is_empty", "plain", "-", (), BOOL)(_type_independent(lambda a: not a))
_register_method("SetUnion", "elements", "plain", "0", (), ANY)(
    _type_independent(lambda a: tuple(sorted(a, key=order_key)))
)


ANY_SET = lattice_type("SetUnion", ANY)


@_register_method("SetUnion", "product", "morphism", "++", (ANY_SET,), _PRODUCT)
def _product(domain: Domain, type_: ir.Lattice) -> Function:
    return lambda a, b: set_of((x, y) for x in a for y in b)


def _tuple_item(x: Any, i: int) -> Any:
    if not isinstance(x, tuple) or not 0 <= i < len(x):
        raise OutOfDomain(f"{x!r} has no place {i}")
    return x[i]


@_register_method(
    "SetUnion", "eqjoin", "morphism", "++00", (ANY_SET, INT, INT), _PRODUCT, _is_tuple
)
def _eqjoin(domain: Domain, type_: ir.Lattice) -> Function:
    """Join two sets of tuples where item i of one equals item j of the other."""

    def eqjoin(a: Any, b: Any, i: int, j: int) -> Any:
        theirs: dict[Any, list[Any]] = {}
        for y in b:
            theirs.setdefault(order_key(_tuple_item(y, j)), []).append(y)
        return set_of((x, y) for x in a for y in theirs.get(order_key(_tuple_item(x, i)), ()))

    return eqjoin


@_register_method("SetUnion", "project", "morphism", "+0", (INT,), ANY_SET, _is_tuple)
def _project(domain: Domain, type_: ir.Lattice) -> Function:
    return lambda a, i: set_of(_tuple_item(x, i) for x in a)


@_register_method(
    "SetUnion",
    "group_count",
    "monotone",
    "+0",
    (INT,),
    lattice_type("MapUnion", ANY, NUMBER_OF),
    _is_tuple,
)
def _group_count(domain: Domain, type_: ir.Lattice) -> Function:
    """Count the tuples by their item i."""

    def group_count(a: Any, i: int) -> Any:
        counts: dict[Any, int] = {}
        for x in a:
            counts[_tuple_item(x, i)] = counts.get(x[i], 0) + 1
        return sorted_pairs(counts)

    return group_count


@_register_method("SetUnion", "positive_sum", "monotone", "+", (), _max_of_first, _is_number)
def _positive_sum(domain: Domain, type_: ir.Lattice) -> Function:
    """Add up the different numbers above zero (Bud's LPSet)."""
    return lambda a: sum(sorted(x for x in a if x > 0))


# MapUnion
def _lookup(pairs: Any, key: Any, absent: Any) -> Any:
    sought = order_key(key)
    return next((value for entry_key, value in pairs if order_key(entry_key) == sought), absent)


@_register_method(
    "MapUnion", "at", "morphism", "+0", (_first_parameter_type,), _second_parameter_type
)
def _at(domain: Domain, type_: ir.Lattice) -> Function:
    bottom = _component_operations(domain, type_, 1).bottom
    return lambda a, key: _lookup(a, key, bottom)


_ABSENT = object()
_register_method("MapUnion", "contains_key", "morphism", "+0", (_first_parameter_type,), TRUTH)(
    _type_independent(lambda a, key: _lookup(a, key, _ABSENT) is not _ABSENT)
)
_register_method("MapUnion", "key_set", "morphism", "+", (), _set_of_first)(
    _type_independent(lambda a: set_of(key for key, _ in a))
)
_register_method("MapUnion", "size", "monotone", "+", (), NUMBER_OF)(_type_independent(len))
_register_method("MapUnion", "items", "plain", "0", (), ANY)(_type_independent(lambda a: a))


@_register_method("MapUnion", "filter", "morphism", "+", (), _set_of_first, lambda k, v: v == TRUTH)
def _filter(domain: Domain, type_: ir.Lattice) -> Function:
    """Return the keys whose value, a Bool, is true."""
    return lambda a: set_of(key for key, value in a if value is True)


@_register_method("MapUnion", "merged", "morphism", "+", (), _second_parameter_type)
def _merged(domain: Domain, type_: ir.Lattice) -> Function:
    """Merge all values into one."""
    inner = _component_operations(domain, type_, 1)
    return lambda a: merge_all(inner.merge, [inner.bottom, *(value for _, value in a)])


@_register_method("MapUnion", "intersect", "morphism", "++", (_map_of_both,), _map_of_both)
def _intersect(domain: Domain, type_: ir.Lattice) -> Function:
    """Return the keys that both maps have, with merged values."""
    inner = _component_operations(domain, type_, 1)

    def intersect(a: Any, b: Any) -> Any:
        theirs = dict(b)
        return tuple((key, inner.merge(value, theirs[key])) for key, value in a if key in theirs)

    return intersect


@_register_method("MapUnion", "restrict", "morphism", "++", (_set_of_first,), _map_of_both)
def _restrict(domain: Domain, type_: ir.Lattice) -> Function:
    """Return the entries whose keys are in a set."""
    return lambda a, keys: tuple((key, value) for key, value in a if key in keys)


# Pair, Lex, Antichain
_register_method("Pair", "first", "morphism", "+", (), _first_parameter_type)(
    _type_independent(lambda a: a[0])
)
_register_method("Pair", "second", "morphism", "+", (), _second_parameter_type)(
    _type_independent(lambda a: a[1])
)


@_register_method("Lex", "version", "morphism", "+", (), _first_parameter_type)
def _version(domain: Domain, type_: ir.Lattice) -> Function:
    return lambda a: None if a is None else a[0]


@_register_method("Lex", "value", "plain", "0", (), _second_parameter_type)
def _lex_value(domain: Domain, type_: ir.Lattice) -> Function:
    bottom = _component_operations(domain, type_, 1).bottom
    return lambda a: bottom if a is None else a[1]


@_register_method("Antichain", "top", "morphism", "+", (), _first_parameter_type)
def _top(domain: Domain, type_: ir.Lattice) -> Function:
    """Merge all versions into one, which covers everything that has been seen."""
    versions = _component_operations(domain, type_, 0)
    return lambda a: merge_all(versions.merge, [versions.bottom, *(version for version, _ in a)])


_register_method("Antichain", "values", "plain", "0", (), lambda v, t: lattice_type("SetUnion", t))(
    _type_independent(lambda a: set_of(value for _, value in a))
)
_register_method(
    "Antichain", "versions", "plain", "0", (), lambda v, t: lattice_type("SetUnion", v)
)(_type_independent(lambda a: frozenset(version for version, _ in a)))
_register_method("Antichain", "size", "plain", "0", (), INT)(_type_independent(len))

# VectorClock, GCounter, PNCounter
CLOCK = lattice_type("VectorClock")
COUNTER = lattice_type("GCounter")


@_register_method("VectorClock", "dominates", "monotone", "+-", (CLOCK,), TRUTH)
def _dominates(domain: Domain, type_: ir.Lattice) -> Function:
    """Return whether this clock has seen everything that the other has seen."""
    leq = domain.lattice_operations(type_).leq
    return lambda a, b: leq(b, a)


@_register_method("VectorClock", "before", "plain", "-+", (CLOCK,), BOOL)
def _before(domain: Domain, type_: ir.Lattice) -> Function:
    leq = domain.lattice_operations(type_).leq
    return lambda a, b: leq(a, b) and not leq(b, a)


@_register_method("VectorClock", "concurrent", "plain", "00", (CLOCK,), BOOL)
def _concurrent(domain: Domain, type_: ir.Lattice) -> Function:
    leq = domain.lattice_operations(type_).leq
    return lambda a, b: not leq(a, b) and not leq(b, a)


def _increment_count(a: Any, key: Any, n: int) -> Any:
    if n < 0:
        raise OutOfDomain(f"a count never falls, and {n} is below zero")
    counts = dict(a)
    counts[key] = max(counts.get(key, 0), 0) + n
    return sorted_pairs(counts)


_register_method("VectorClock", "tick", "monotone", "+0", (ADDRESS,), CLOCK)(
    _type_independent(lambda a, key: _increment_count(a, key, 1))
)
_register_method("GCounter", "increment", "monotone", "+0+", (ADDRESS, INT), COUNTER)(
    _type_independent(_increment_count)
)


def _sum_counts(a: Any) -> int:
    """Add up the counts of all nodes; a count below zero is ignored."""
    return sum(n for _, n in a if n > 0)


_register_method("GCounter", "value", "monotone", "+", (), NUMBER_OF)(
    _type_independent(_sum_counts)
)
_register_method("PNCounter", "value", "plain", "0", (), INT)(
    _type_independent(lambda a: _sum_counts(a[0]) - _sum_counts(a[1]))
)
_register_method("PNCounter", "increments", "morphism", "+", (), COUNTER)(
    _type_independent(lambda a: a[0])
)
_register_method("PNCounter", "decrements", "morphism", "+", (), COUNTER)(
    _type_independent(lambda a: a[1])
)

# LWWRegister, MVRegister, ORSet
_register_method("LWWRegister", "value", "plain", "0", (), _first_parameter_type)(
    _type_independent(lambda a: None if a is None else a[1])
)
_register_method(
    "LWWRegister",
    "stamp",
    "morphism",
    "+",
    (),
    lattice_type("Max", ir.TupleOf((ANY, ADDRESS))),
)(_type_independent(lambda a: None if a is None else a[0]))
_register_method("MVRegister", "clock", "morphism", "+", (), CLOCK)(
    lambda domain, type_: _top(domain, expand_named_lattice(type_))
)


def _tagged_set_type(element: ir.Type) -> ir.Type:
    return lattice_type("SetUnion", ir.TupleOf((element, ANY)))


_register_method("ORSet", "contains", "plain", "00", (_first_parameter_type,), BOOL)(
    _type_independent(lambda a, x: any(order_key(y) == order_key(x) for y, _ in a[0] - a[1]))
)
_register_method("ORSet", "elements", "plain", "0", (), _set_of_first)(
    _type_independent(lambda a: set_of(x for x, _ in a[0] - a[1]))
)
_register_method("ORSet", "size", "plain", "0", (), INT)(
    _type_independent(lambda a: len({order_key(x) for x, _ in a[0] - a[1]}))
)
_register_method("ORSet", "adds", "morphism", "+", (), _tagged_set_type)(
    _type_independent(lambda a: a[0])
)
_register_method("ORSet", "removes", "morphism", "+", (), _tagged_set_type)(
    _type_independent(lambda a: a[1])
)
_register_method("ORSet", "tags", "morphism", "+0", (_first_parameter_type,), _tagged_set_type)(
    _type_independent(
        lambda a, x: set_of(pair for pair in a[0] if order_key(pair[0]) == order_key(x))
    )
)


def _component_operations(domain: Domain, type_: ir.Lattice, place: int) -> LatticeOperations:
    part = expand_named_lattice(type_).args[place]
    assert isinstance(part, ir.Lattice)
    return domain.lattice_operations(part)
