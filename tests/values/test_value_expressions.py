"""Python's types in rules: both evaluators compute what Python does."""

# ruff: noqa: E711
import decimal
import operator
import random
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum, IntEnum
from typing import Any, Literal, NamedTuple
from uuid import UUID

import pytest

from bloomish import (
    Address,
    Key,
    MapUnion,
    Max,
    Program,
    ProgramError,
    SetUnion,
    _,
    avg,
    channel,
    collect,
    compile,
    each,
    field,
    formatted,
    function,
    greatest,
    input,
    max_,
    min_,
    notin,
    now,
    one_of,
    or_zero,
    output,
    scratch,
    size,
    sum_,
    table,
    variables,
    when,
)
from bloomish.ir import scalars
from bloomish.ir.json import from_json, to_json
from bloomish.notation.printer import program_text
from bloomish.runtime.evaluate.evaluator import RowRefused, TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator

a, b, k, x = variables("a b k x")
both = pytest.mark.parametrize("which", ["reference", "auto"])
BERLIN = timezone(timedelta(hours=2))


def node_of(program, which, name="node-0"):
    compiled = compile(program)
    return make_evaluator(compiled.program, compiled.externals, which=which, node=name)


def ticked(program, which, **inputs):
    node = node_of(program, which)
    for name, rows in inputs.items():
        node.insert(name, rows)
    node.tick(86400.5)
    return node


VALUES = {
    "int": [0, 3, -7, 2**63 - 1],
    "float": [0.0, 1.5, -1e-7, 1e300],
    "Decimal": [
        *map(Decimal, ["0", "19.90", "-0.1", "3", "1E-7", "144115188075.855871", "1E+99"]),
        *map(Decimal, ["9" * 38, "-0." + "3" * 28, "1E-100"]),
    ],
    "date": [date(2024, 2, 28), date(1969, 12, 31), date.min, date.max],
    "datetime": [
        datetime(2024, 2, 28, 23, 30, 0, 1, BERLIN),
        datetime.min.replace(tzinfo=UTC),
        datetime.max.replace(tzinfo=UTC),
    ],
    "timedelta": [timedelta(0), timedelta(hours=36), timedelta(hours=-1), timedelta.max],
    "UUID": [UUID(int=0), UUID(int=2**127), UUID(int=2**127 + 5), UUID(int=2**128 - 1)],
}
OPERATORS = {
    "+": operator.add, "-": operator.sub, "*": operator.mul, "/": operator.truediv,
    "//": operator.floordiv, "%": operator.mod,
}  # fmt: skip
TESTS = {"<": operator.lt, "<=": operator.le, "==": operator.eq, "!=": operator.ne}


class Calculator(Program):
    ask = input(op=str, a=Any, b=Any)
    result = output(x=Any)

    for op, python in (OPERATORS | TESTS).items():
        result(python(a, b)) <= ask(op, a, b)


def calculated(node, *row):
    node.insert("ask", [row])
    try:
        node.tick(0.0)
    except TickFailed as failed:
        node.set_arrivals([])
        return failed.message
    return node.contents("result")[0][0]


def in_python(op, left, right):
    """Return Python's result, or None if it has none that a row can hold."""
    try:
        with decimal.localcontext(prec=28 if op == "/" else 38):
            left, right = (v.astimezone(UTC) if type(v) is datetime else v for v in (left, right))
            found = OPERATORS[op](left, right)
    except ArithmeticError:
        return None
    if isinstance(found, Decimal) and found:
        last = found.normalize(decimal.Context(38)).as_tuple().exponent
        return found if found.adjusted() < 100 and last >= -100 else None
    return None if type(found) is int and not -(2**63) <= found < 2**63 else found


@pytest.mark.slow
def test_arithmetic_is_that_of_python_and_both_evaluators_fail_alike():
    reference, engine = (node_of(Calculator, which) for which in ("reference", "auto"))
    for (one, op, other), result in scalars.ARITHMETIC.items():
        for left in VALUES[one]:
            for right in VALUES[other]:
                found, wanted = calculated(engine, op, left, right), in_python(op, left, right)
                assert repr(found) == repr(calculated(reference, op, left, right))
                if wanted is None:
                    assert "overflow" in found or "division by zero" in found
                else:
                    assert (found, type(found).__name__) == (wanted, result), (left, op, right)


@both
def test_comparisons_are_those_of_python(which):
    node = node_of(Calculator, which)
    groups = [VALUES["int"] + VALUES["Decimal"], *(VALUES[one.name] for one in scalars.TABLE[1:])]
    for values in groups:
        for left in values:
            for right in values:
                for op, python in TESTS.items():
                    assert calculated(node, op, left, right) is python(left, right)


class Sums(Program):
    put = input(k=int, price=Decimal | None, time=timedelta)
    take = input(k=int)
    rows = table(k=Key(int), price=Decimal | None, time=timedelta)
    total = output(price=Decimal | None, least=Decimal | None, time=timedelta)
    mean = output(time=timedelta, prices=tuple[Decimal | None, ...])

    rows(k, a, b) <= put(k, a, b)
    rows(k, a, b) < -take(k) & rows(k, a, b)
    total(sum_(a), min_(a), sum_(b)) <= rows(_, a, b)
    mean(avg(b), collect(a)) <= rows(_, a, b)


@both
@pytest.mark.parametrize("rare", [[], [None, Decimal("1E-9"), Decimal("1E+20")]])
def test_sums_stay_exact_while_rows_come_and_go(which, rare):
    chance, node, rows = random.Random(1), node_of(Sums, which), {}
    for number in range(150):
        if len(rows) > chance.randrange(6):
            node.insert("take", [(gone := chance.choice(list(rows)),)])
            del rows[gone]
            node.tick(0.0)
        else:
            price = chance.choice([Decimal(chance.randrange(-3, 4)) / 10] * 3 + rare)
            rows[number] = (price, timedelta(seconds=chance.randrange(-2, 3)))
            node.insert("put", [(number, *rows[number])])
        node.tick(0.0)
        prices = [price for price, _time in rows.values() if price is not None]
        time = sum((time for _price, time in rows.values()), timedelta())
        with decimal.localcontext(prec=60):
            total = (sum(prices) if prices else None, min(prices, default=None), time)
        assert node.contents("total") == [total] * bool(rows)
        if rows:
            different = (None,) * (len(prices) < len(rows)) + tuple(sorted(set(prices)))
            assert node.contents("mean") == [(time / len(rows), different)]


class Status(Enum):
    OPEN = "open"
    PAID = "paid"


class Size(IntEnum):
    SMALL = 1
    LARGE = 2


@dataclass(frozen=True)
class Place:
    city: str
    since: date


@function
def described(status: Status, place: Place | None, sizes: list[Size]) -> Status | None:
    assert isinstance(status, Status) and isinstance(sizes, list)
    return (
        Status.PAID if place == Place("Ulm", date(2020, 1, 2)) and sizes[0] is Size.LARGE else None
    )


ORDER = {
    "price": Decimal, "day": date, "at": datetime, "status": Status, "note": str | None,
    "place": Place | None, "sizes": list[Size], "way": Literal["post", "air"],
}  # fmt: skip
price, day, at, status, note, place, sizes, way = variables(*ORDER)
FULL = (
    Decimal("-2.345"), date(2024, 2, 29), datetime(2024, 3, 1, 1, tzinfo=BERLIN), Status.OPEN,
    "ring", Place("Ulm", date(2020, 1, 2)), [Size.LARGE, Size.SMALL], "air",
)  # fmt: skip
BARE = (3, date(2024, 3, 3), datetime(1970, 1, 1, tzinfo=UTC), "paid", None, None, (), "post")
EVERYDAY = {
    "times": (lambda: price * 2, Decimal("-4.69"), Decimal("6.00")),
    "abs": (lambda: abs(price), Decimal("2.345"), Decimal("3.00")),
    "round": (lambda: round(price, 2), Decimal("-2.34"), Decimal("3.00")),
    "whole": (lambda: round(price), -2, 3),
    "half up": (
        lambda: price.quantize(Decimal("0.01"), decimal.ROUND_HALF_UP),
        Decimal("-2.35"),
        Decimal("3.00"),
    ),
    "greatest": (lambda: greatest(price, 0), Decimal("0.00"), Decimal("3.00")),
    "format": (lambda: formatted("{:.1f} {:%d.%m.}", price, day), "-2.3 29.02.", "3.0 03.03."),
    "parts": (lambda: (day.month, day.weekday(), at.hour), (2, 3, 23), (3, 6, 0)),
    "day": (lambda: at.date() == day, True, False),
    "days": (lambda: abs(date(2024, 3, 1) - day).days, 1, 2),
    "past": (lambda: at < now().to_datetime(), False, True),
    "now": (lambda: now().to_datetime(), *[datetime(1970, 1, 2, 0, 0, 0, 500_000, UTC)] * 2),
    "today": (lambda: now().to_date(), *[date(1970, 1, 2)] * 2),
    "status": (lambda: (status == Status.PAID, status.value), (False, "open"), (True, "paid")),
    "one of": (lambda: one_of(status, [Status.PAID]), False, True),
    "none": (lambda: note == None, False, True),
    "default": (lambda: when(note == None, "-", note).upper(), "RING", "-"),
    "to none": (lambda: when(price > 0, price, None), None, Decimal("3.00")),
    "of none": (lambda: (note + "!", size(note), note.title()), ("ring!", 4, "Ring"), (None,) * 3),
    "test of none": (lambda: note.startswith("r"), True, False),
    "field": (lambda: (place.city, place.since.year), ("Ulm", 2020), (None, None)),
    "list": (lambda: (size(sizes), one_of(Size.LARGE, sizes)), (2, True), (0, False)),
    "literal": (lambda: way.upper(), "AIR", "POST"),
    "function": (lambda: described(status, place, sizes), "paid", None),
}


class Everyday(Program):
    order = input(**ORDER)
    result = output(name=str, way=str, x=Any)
    noted = output(note=str, city=str)
    first = output(size=Size, all=list[Size])
    waited = scratch(time=timedelta, price=Decimal)
    latest = table(day=Max(date))
    limits = table(price=Decimal, at=datetime, id=UUID, status=Status, place=Place)

    limits <= [(5, FULL[2], UUID(int=1), Status.OPEN, FULL[5])]
    for name, (term, *_wanted) in EVERYDAY.items():
        result(name, way, term()) <= order(price, day, at, status, note, place, sizes, way)
    noted(note, x) <= order(note=note, place=Place(x, _)) & (note != None) & (x != None)
    first(max_(x), collect(x)) <= order(sizes=sizes) & each(x, sizes)
    waited(sum_(at - at), sum_(price)) <= or_zero(order(at=at, price=price) & (price > 100))
    latest(day + timedelta(weeks=1)) <= order(day=day)


@both
def test_everyday_expressions(which):
    node = ticked(Everyday, which, order=[FULL, BARE])
    found = {(name, way): repr(value) for name, way, value in node.contents("result")}
    assert found == {
        (name, way): repr(value)
        for name, (_term, *wanted) in EVERYDAY.items()
        for way, value in zip(("air", "post"), wanted, strict=True)
    }
    assert node.contents("noted") == [("ring", "Ulm")]
    assert node.contents("first") == [(2, (1, 2))]
    assert repr(node.contents("waited")) == repr([(timedelta(0), Decimal("0.00"))])
    assert node.contents("latest") == [(date(2024, 3, 10),)]


def test_the_types_survive_printing_and_json():
    loaded = {"__name__": "printed"}
    exec(text := program_text(Everyday.ir), loaded)
    assert loaded["Everyday"].ir == Everyday.ir == from_json(to_json(Everyday.ir))
    assert program_text(from_json(to_json(Everyday.ir))) == text


@both
@pytest.mark.parametrize(
    ("column", "value", "reason"),
    [
        ("price", 0.1, "is not of type Decimal"),
        ("price", Decimal(0.1), "at most 38 digits"),  # noqa: RUF032
        ("price", Decimal("NaN"), "NaN and Infinity"),
        ("price", Decimal("1E+100"), "out of range"),
        ("day", FULL[2], "is not of type date"),
        ("at", datetime(2024, 1, 1), "no time zone"),
        ("at", datetime.min.replace(tzinfo=BERLIN), "out of range"),
        ("status", "lost", 'is not one of "open", "paid"'),
        ("status", None, "is not one of"),
        ("note", 1, "is not of type str"),
        ("sizes", [True], "is not one of 1, 2"),
        ("sizes", "12", r"is not of type list\[Size\]"),
    ],
)
def test_a_value_that_does_not_fit_is_refused(which, column, value, reason):
    row = dict(zip(ORDER, FULL, strict=True)) | {column: value}
    with pytest.raises(RowRefused, match=f"order.{column}: .*{reason}"):
        node_of(Everyday, which).insert("order", [tuple(row.values())])


class Notes(Program):
    notes = table(k=Key(int), note=str | None, price=Decimal)
    banned = table(note=str | None)
    found = scratch(name=str, k=int)
    worth = scratch(note=Key(str | None), keys=Decimal, mean=Decimal)

    notes <= [(1, None, 1), (2, "a", 2), (3, None, Decimal("2.0")), (4, "", 4)]
    banned <= [(None,), ("",)]
    found("constant", k) <= notes(k, None, _)
    found("join", k) <= notes(k, x, _) & banned(x)
    found("notin", k) <= notes(k, x, _) & notin(banned(x))
    found("less", k) <= notes(k, x, _) & (x < "b")
    found("int", k) <= notes(k, _, 2)
    found("sum", k) <= notes(k, _, _) & notes(_, _, k + 1)
    found("equal", k) <= notes(k, _, a) & (a == k)
    worth(x, sum_(k), avg(a)) <= notes(k, x, a)


@both
def test_none_joins_like_a_value_and_an_int_finds_its_decimal(which):
    node = ticked(Notes, which)
    wanted = {"constant": "13", "join": "134", "notin": "2", "less": "24", "int": "23"}
    wanted |= {"sum": "13", "equal": "124"}
    assert set(node.contents("found")) == {
        (name, int(key)) for name, keys in wanted.items() for key in keys
    }
    assert repr(node.contents("worth")[0]) == repr((None, Decimal("4.00"), Decimal("1.50")))


class Relay(Program):
    put = input(x=Any)
    order = input(**ORDER)
    anything = channel(to=Address, x=Any)
    orders = channel(to=Address, **ORDER)

    anything("node-1", x) < ~put(x)
    orders("node-1", *variables(*ORDER)) < ~order(*variables(*ORDER))


@pytest.mark.slow
def test_both_evaluators_write_and_read_the_same_frames():
    values = [value for one in scalars.TABLE for value in VALUES[one.name]]
    sent = [
        ticked(Relay, which, put=[(value,) for value in values], order=[FULL, BARE]).frames()
        for which in ("reference", "auto")
    ]
    assert sent[0] == sent[1]
    ((_to, frame),) = sent[0]
    chance = random.Random(1)
    damaged = [bytearray(frame) for _number in range(300)]
    for one in damaged:
        one[chance.randrange(len(one))] = chance.choice([0, 2, 3, 9, 17, 127, 128, 255])
    nodes = [node_of(Relay, which, "node-1") for which in ("reference", "auto")]
    for one in (*map(bytes, damaged), frame):
        results = [(node.receive(one).rows, node.tick(0.0) and None) for node in nodes]
        rows = [repr([node.contents(name) for name in ("anything", "orders")]) for node in nodes]
        assert results[0] == results[1] and rows[0] == rows[1]
    assert [value for _to, value in nodes[1].contents("anything")] == [
        value for one in scalars.TABLE for value in sorted(VALUES[one.name])
    ]


class Mixed(Program):
    put = input(x=Any)
    seen = table(all=SetUnion(Any))
    element = output(x=Any, size=int)

    seen({x}) <= put(x)
    element(x, size(a)) <= seen(a) & each(x, a)


@both
@pytest.mark.parametrize("step", [1, -1])
def test_a_set_keeps_one_beside_its_equals(which, step):
    values = [True, 1, 1.0, (1, "a"), (1.0, "a"), Decimal("1.00")]
    node = node_of(Mixed, which)
    for value in values[::step] * 2:
        node.insert("put", [(value,)])
        node.tick(0.0)
    assert repr(node.contents("element")) == repr([(value, 6) for value in values])
    assert repr(list(node.contents("seen")[0][0])) == repr(values)


class Tree(NamedTuple):
    name: str
    children: "tuple[Tree, ...]"


def test_a_tuple_of_what_cannot_be_checked_takes_anything():
    class Loose(Program):
        rows = table(a=tuple[int | str, ...], b=Tree, c=tuple[int, ...])
        second = scratch(n=int)

        rows <= [((1, "a"), Tree("a", (Tree("b", ()),)), (1, 2))]
        second(field(x, 1, int)) <= rows(_, _, x)

    assert ticked(Loose, "auto").contents("second") == [(2,)]


@pytest.mark.parametrize(
    ("term", "type_", "message"),
    [
        (lambda: price * 1.19, Decimal, "TYP05.*\n.*a float is not exact"),
        (lambda: day + 3, date, "TYP05.*\n.*timedelta"),
        (lambda: at < now(), bool, r"TYP04.*\n.*now\(\).to_datetime\(\)"),
        (lambda: status == "payd", bool, 'TYP04.*Status has no value "payd"'),
        (lambda: "payd", Status, 'TYP01.*\n.*its values are "open", "paid"'),
        (lambda: way, Status, "TYP18.*may be another value"),
        (lambda: when(price > 0, status, "lost"), Status, "TYP18.*may be another value"),
        (lambda: note, str, "TYP18.*may be None"),
        (lambda: place.city + "!", str, "TYP18.*may be None"),
        (lambda: (note, 1), (str, int), "TYP18.*may be None"),
        (lambda: way.startswith(note), bool, "TYP18.*may be None"),
        (lambda: datetime(2024, 1, 1), datetime, "TYP15.*no time zone"),
        (lambda: sizes, list[str], "TYP01"),
        (lambda: sizes, list[Literal[1]], "TYP18.*may have other items"),
    ],
)
def test_mistakes_are_found_when_the_program_is_loaded(term, type_, message):
    with pytest.raises(ProgramError, match=f"(?s){message}"):

        class Wrong(Program):
            order = input(**ORDER)
            out = output(x=type_)
            out(term()) <= order(price, day, at, status, note, place, sizes, way)


@function
def keys_of(pairs: tuple[tuple[str, int], ...], more: tuple[str, ...]) -> tuple[str, ...]:
    return (*(key for key, _count in pairs), *sorted(more))


@both
def test_a_tuple_of_any_length_takes_what_an_any_column_has(which):
    class Paths(Program):
        put = input(x=Any, tags=SetUnion(str), counts=MapUnion(str, Max(int)))
        path = scratch(name=str, nodes=(str, ...))
        anything = scratch(name=str, x=Any)

        path("any", x) <= put(x, _, _)
        path("items", (k, "z")) <= put(x, _, _) & each(k, x) & (k == "b")
        path("plus", x + ("c",)) <= put(x, _, _)  # noqa: RUF005
        path("set", a) <= put(_, a, _)
        path("function", keys_of(b, a)) <= put(_, a, b)
        path("collect", collect(k)) <= put(x, _, _) & each(k, x)
        anything("field", field(x, 1, str)) <= path("any", x)
        anything("both", x + a) <= path("any", x) & path("set", a) & (x != a) & (size(x) == 2)

    node = ticked(Paths, which, put=[(("b", "a"), {"y", "x"}, {"k": 1})])
    assert {name: "".join(nodes) for name, nodes in node.contents("path")} == {
        "any": "ba", "items": "bz", "plus": "bac", "set": "xy", "function": "kxy", "collect": "ab",
    }  # fmt: skip
    assert dict(node.contents("anything")) == {"field": "a", "both": ("b", "a", "x", "y")}
