"""The built-in lattices keep the laws, and the check finds lattices that do not."""

import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from bloomish import Bool, Lattice, Max, SetUnion, ir, monotone, morphism
from bloomish.checks.lattice_laws import LawViolation, check_laws, law_violations
from bloomish.checks.lattice_test_values import ElementGenerator
from bloomish.ir.python_references import Externals
from bloomish.lattices import methods_of
from bloomish.lattices.builtin_lattice_types import ARITY, expand_fully, lattice_type
from bloomish.lattices.merge_and_bottom import are_identical
from bloomish.lattices.values import Values

INT, STR, ANY = ir.Plain("int"), ir.Plain("str"), ir.Plain("Any")
PAIR = ir.TupleOf((INT, STR))
SETS = lattice_type("SetUnion", STR)

SHIPPED = [
    lattice_type("Max", INT),
    lattice_type("Max", STR),
    lattice_type("Max", PAIR),
    lattice_type("Max", ANY),
    lattice_type("Min", INT),
    lattice_type("Min", ir.Plain("float")),
    lattice_type("Bool"),
    SETS,
    lattice_type("SetUnion", INT),
    lattice_type("MapUnion", STR, lattice_type("Max", INT)),
    lattice_type("MapUnion", INT, SETS),
    lattice_type("MapUnion", STR, lattice_type("Bool")),
    lattice_type("MapUnion", STR, lattice_type("MapUnion", INT, lattice_type("Min", INT))),
    lattice_type("Pair", lattice_type("Max", INT), SETS),
    lattice_type("Lex", lattice_type("Max", INT), SETS),
    lattice_type("Lex", lattice_type("Min", INT), lattice_type("Max", STR)),
    lattice_type("Antichain", SETS, INT),
    lattice_type("Antichain", lattice_type("VectorClock"), STR),
    lattice_type("VectorClock"),
    lattice_type("LWWRegister", STR),
    lattice_type("MVRegister", STR),
    lattice_type("GCounter"),
    lattice_type("PNCounter"),
    lattice_type("ORSet", STR),
]
VALUES = Values()
ELEMENTS = ElementGenerator(VALUES)


def test_every_shipped_lattice_is_among_those_tried() -> None:
    assert {type_.name for type_ in SHIPPED} == set(ARITY)


@pytest.mark.slow
@pytest.mark.parametrize("type_", SHIPPED, ids=str)
def test_shipped_lattices_keep_every_law_and_mark(type_: ir.Lattice) -> None:
    assert [str(broken) for broken in check_laws(type_, VALUES)] == []


@pytest.mark.slow(quick=5)
@pytest.mark.parametrize("type_", SHIPPED, ids=str)
@settings(max_examples=40, deadline=None)
@given(seed=st.integers(0, 2**32))
def test_merge_is_the_least_upper_bound_of_the_order_that_it_defines(
    type_: ir.Lattice, seed: int
) -> None:
    rng = random.Random(seed)
    a, b, c = (ELEMENTS.random_element(type_, rng) for _ in range(3))
    operations = VALUES.lattice_operations(type_)
    merge, leq = operations.merge, operations.leq
    top = merge(a, b)
    assert leq(a, a)
    assert leq(operations.bottom, a)
    assert leq(a, top) and leq(b, top)
    if leq(a, b) and leq(b, a):
        assert are_identical(a, b)
    if leq(a, b) and leq(b, c):
        assert leq(a, c)
    upper = merge(top, c)  # any upper bound of a and b; their merge is never above it
    assert leq(top, upper)
    # a carrier is a normal form: conform changes nothing, and merge gives conformed values
    assert are_identical(VALUES.conform_value(top, type_), top)


@pytest.mark.parametrize("type_", SHIPPED, ids=str)
def test_named_lattices_are_their_structure(type_: ir.Lattice) -> None:
    core = expand_fully(type_)
    assert expand_fully(core) == core
    rng = random.Random(1)
    for _ in range(30):
        a, b = ELEMENTS.random_element(type_, rng), ELEMENTS.random_element(type_, rng)
        assert are_identical(
            VALUES.lattice_operations(type_).merge(a, b),
            VALUES.lattice_operations(core).merge(a, b),
        )


@pytest.mark.parametrize("type_", SHIPPED, ids=str)
def test_methods_have_a_polarity_for_each_argument_and_types(type_: ir.Lattice) -> None:
    for name, method in methods_of(type_).items():
        parameters = method.parameters(type_)
        assert len(method.polarity) == 1 + len(parameters), name
        result = method.result(type_, parameters)
        assert method.kind == "plain" or isinstance(result, ir.Lattice), name


# ------------------------------------------------------------------------ teeth


def broken(cls: type[Lattice]) -> dict[str, LawViolation]:
    program = ir.Program("Test", (), (), lattices=(cls.__ir_decl__(),))
    found = law_violations(program, Externals(lattices={cls.__name__: cls}))
    return {law.law: law for law in found}


class Highest(Lattice):
    carrier = int
    bottom = 0
    elements = range(5)

    @staticmethod
    def merge(a: int, b: int) -> int:
        return max(a, b)

    @morphism(Bool)
    @staticmethod
    def above(a: int, n: int) -> bool:
        return a > n and a > 0

    @monotone(Max(int))
    @staticmethod
    def doubled(a: int) -> int:
        return 2 * a

    @staticmethod
    def parity(a: int) -> int:
        return a % 2


def test_a_good_lattice_passes() -> None:
    assert broken(Highest) == {}


class Sum(Lattice):
    """A plain sum, which counts a repeated message twice."""

    carrier = int
    bottom = 0

    @staticmethod
    def merge(a: int, b: int) -> int:
        return a + b


def test_a_raw_counter_is_not_idempotent() -> None:
    found = broken(Sum)
    assert set(found) == {"idempotent"}
    (element,) = found["idempotent"].elements
    assert element + element != element
    text = str(found["idempotent"])
    assert "test_lattice_laws.py:" in text
    assert "in the lattice Sum, merge is not idempotent: merge(1, 1) = 2, not 1" in text
    assert "help:" in text and "GCounter" in text


class Average(Lattice):
    carrier = float
    bottom = 0.0

    @staticmethod
    def merge(a: float, b: float) -> float:
        return (a + b) / 2


def test_an_average_is_not_associative() -> None:
    found = broken(Average)
    a, b, c = found["associative"].elements
    merge = Average.merge
    assert merge(merge(a, b), c) != merge(a, merge(b, c))
    assert "bottom" in found


class First(Lattice):
    carrier = int
    bottom = 0
    elements = (0, 1, 2)

    @staticmethod
    def merge(a: int, b: int) -> int:
        return a or b


def test_first_come_is_not_commutative() -> None:
    assert broken(First)["commutative"].elements == (1, 2)


class LowBottom(Lattice):
    carrier = int
    bottom = 0

    @staticmethod
    def merge(a: int, b: int) -> int:
        return max(a, b)


def test_a_bottom_must_be_below_all_that_the_carrier_has() -> None:
    assert set(broken(LowBottom)) == {"bottom"}
    assert broken(LowBottom)["bottom"].elements == (-1,)


class Group(Lattice):
    carrier = SetUnion(int)
    bottom: frozenset[int] = frozenset()

    @staticmethod
    def merge(a: frozenset[int], b: frozenset[int]) -> frozenset[int]:
        return a | b

    @monotone
    @staticmethod
    def complete(a: frozenset[int]) -> bool:
        return len(a) == 3


def test_size_equal_3_is_not_monotone() -> None:
    found = broken(Group)["monotone"]
    low, high = found.elements
    assert len(low) == 3 and low < high
    assert "def complete" in found.span.text
    assert found.span.line


class Counted(Lattice):
    carrier = SetUnion(int)
    bottom: frozenset[int] = frozenset()

    @staticmethod
    def merge(a: frozenset[int], b: frozenset[int]) -> frozenset[int]:
        return a | b

    @morphism(Max(int))
    @staticmethod
    def size(a: frozenset[int]) -> int:
        return len(a)


def test_size_is_monotone_and_no_morphism() -> None:
    assert "morphism" in broken(Counted)


class Foreign(Lattice):
    carrier = int
    bottom = 0

    @staticmethod
    def merge(a: int, b: int) -> str:
        return "many"


def test_a_merge_must_give_carriers() -> None:
    assert "'many'" in str(broken(Foreign)["carrier"])


class Raising(Lattice):
    carrier = SetUnion(int)
    bottom: frozenset[int] = frozenset()

    @staticmethod
    def merge(a: frozenset[int], b: frozenset[int]) -> frozenset[int]:
        return a | b

    @monotone(Max(int))
    @staticmethod
    def greatest(a: frozenset[int]) -> int:
        return max(a)


def test_a_marked_method_must_give_a_value_for_every_element() -> None:
    assert "raised ValueError" in str(broken(Raising)["monotone"])
