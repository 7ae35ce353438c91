"""Programs in the style of today's Python."""

import runpy
import sysconfig
from decimal import Decimal
from typing import Annotated, Literal, NamedTuple, NewType

import pytest

from bloomish import (
    Default,
    Key,
    Lattice,
    Max,
    Program,
    ProgramError,
    SetUnion,
    compile,
    function,
    input,
    output,
    variables,
)  # fmt: skip
from bloomish.notation.column_types import annotated_type, lattice_classes, parse_column
from bloomish.runtime.evaluate.evaluators import make_evaluator
from tests.pages import ROOT

type Money = Decimal
type State = Literal["open", "paid"]
type Pair[A, B] = tuple[B, A]
type Same[T] = T
type Maybe[T] = T | None
type Tags = frozenset[str]
type Id = Key[int]
type Best = Max(Money)
type Longest = Widest
type Tree = tuple[int, Tree | None]
type Sets = frozenset[Sets]
type Loop = Loop
type Unknown = Missing  # noqa: F821
User = NewType("User", str)
Admin = NewType("Admin", User)
n, item = variables("n item")


class Widest(Lattice):
    carrier = int
    bottom = 0

    @staticmethod
    def merge(a: int, b: int) -> int:
        return max(a, b)


@pytest.mark.parametrize(
    ("written", "plain"),
    [
        (Money, Decimal),
        (State, Literal["open", "paid"]),
        (Money | None, Decimal | None),
        (Maybe[Maybe[Money]], Decimal | None),
        (tuple[Money, ...], tuple[Decimal, ...]),
        (list[Admin], list[str]),
        (User | None, str | None),
        ((User, Money), (str, Decimal)),
        (Pair[int, Money], tuple[Decimal, int]),
        (Same[Same[int]], int),
        (Annotated[Money, "euros"], Decimal),
        (tuple[Annotated[int, "cents"], ...], tuple[int, ...]),
        (Key(User), Key(str)),
        (Id, Key(int)),
        (Default(Money, Decimal(1)), Default(Decimal, Decimal(1))),
        (SetUnion(User), SetUnion(str)),
        (Best, Max(Decimal)),
        (Longest, Widest),
    ],
)
def test_an_alias_is_the_column_type_that_it_names(written, plain):
    assert parse_column("a", written) == parse_column("a", plain)
    assert lattice_classes(written) == lattice_classes(plain)


@pytest.mark.parametrize(
    ("written", "words"),
    [
        (Tree, "Tree contains itself"),
        (Sets, "Sets contains itself"),
        (Loop, "Loop stands for itself"),
        (Unknown, "name 'Missing' is not defined"),
        (tuple[Unknown, ...], "name 'Missing' is not defined"),
        (Pair, r"write `Pair\[int, int\]`"),
    ],
)
def test_an_alias_without_a_type_is_refused(written, words):
    with pytest.raises(ProgramError, match=words):
        annotated_type(written)


@function
def doubled(item: User, tags: Tags) -> Line:
    return Line(item, Price(Decimal(2 * len(tags))))


class Line(NamedTuple):
    item: User
    price: Price


class Price(NamedTuple):
    amount: Money


def test_a_function_names_a_record_that_is_defined_further_down():
    class Shop(Program):
        order = input(item=User)
        line = output(line=Line)
        line(doubled(item, {"a", "b"})) <= order(item)

    evaluator = make_evaluator(Shop.ir, compile(Shop).externals)
    evaluator.insert("order", [("tea",)])
    assert [*evaluator.tick().events["line"]] == [(("tea", (Decimal(4),)),)]


def test_a_free_threaded_python_gets_a_clear_message(monkeypatch):
    monkeypatch.setitem(sysconfig.get_config_vars(), "Py_GIL_DISABLED", 1)
    with pytest.raises(SystemExit, match="free-threaded Python.*\n  help: install it with"):
        runpy.run_path(str(ROOT / "setup.py"))
