"""Programs on which the evaluators once differed, made as small as possible."""
# ruff: noqa: B015 -- rules are expressions that stand alone
# fmt: off

from dataclasses import replace
from typing import Any

import pytest

from bloomish import (
    Address,
    Key,
    Lex,
    MapUnion,
    Max,
    Program,
    SetUnion,
    _,
    count,
    each,
    field,
    function,
    here,
    input,
    ir,
    max_,
    notin,
    roster,
    scratch,
    size,
    sum_,
    table,
    variables,
)
from bloomish import Any as AnyValue
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from tests.runtime.evaluate.playing import difference, play
from tests.runtime.evaluate.randomprograms import Case, Step
from tests.runtime.evaluate.test_agreement import disagreement, needs_engine

pytestmark = needs_engine

a, b, k, v, w, x, y, z = variables("a b k v w x y z")


def differs(program: Any, *ticks: dict[str, list[Any]]) -> str:
    """Return how the two evaluators differ when these rows arrive, one dict per tick."""
    made = compile(program)
    steps = tuple(
        Step(tuple((name, tuple(rows)) for name, rows in rows_of.items()), float(number))
        for number, rows_of in enumerate(ticks)
    )
    return disagreement(Case(made.program, steps, externals=made.externals))


def test_whether_a_tick_fails_does_not_depend_on_the_order_of_equalities() -> None:
    """The product overflows, but the other equality shows that the row does not match anyway."""
    class Twice(Program):
        put = input(v=int)
        seen = table(v=int)
        found = scratch(v=int)
        seen <= [(2,)]

    big, two = (x == v * 2**62), (x == field((2, v), 0, int))

    class First(Twice):
        Twice.found(v) <= Twice.put(v) & big & two & notin(Twice.seen(x))

    class Last(Twice):
        Twice.found(v) <= Twice.put(v) & two & big & notin(Twice.seen(x))

    for program in (First, Last):
        assert differs(program, {"put": [(3,)]}) == ""
        node = make_evaluator(compile(program).program)
        node.insert("put", [(3,)])
        node.tick()


def test_a_row_deleted_at_every_tick_goes_once_nothing_replaces_it_any_more() -> None:
    class Replaced(Program):
        put = input(k=int)
        kept = table(k=Key(int), v=str)
        kept(k, "a") <+- put(k)
        kept(k, v) <- kept(k, v)

    assert differs(Replaced, {"put": [(3,)]}, {"put": [(3,)]}, {}, {}) == ""


def test_a_replacement_that_stands_alone_again_once_its_rival_of_a_tick_lapses() -> None:
    class Rivals(Program):
        put = input(v=int)
        source = table(v=int)
        source <= [(1,)]
        kept = table(k=Key(int), v=Max(int))
        kept(0, v) <+- put(v)
        kept(0, v) <+- source(v)

    assert differs(Rivals, {"put": [(2,)]}, {"put": [(2,)]}, {}, {}) == ""


def test_a_row_that_is_always_deleted_and_put_back_keeps_no_node_busy() -> None:
    class PutBack(Program):
        put = input(k=int)
        kept = table(k=Key(int))
        kept(k) <= put(k)
        kept(k) <- kept(k)
        kept(k) <+- kept(k)

    assert differs(PutBack, {"put": [(3,)]}, {}) == ""


def test_a_condition_that_fails_beside_chance_fails_the_tick() -> None:
    class Chancy(Program):
        peers = roster("peer")
        put = input(x=int)
        kept = table(x=int)
        view = scratch(x=int)
        kept(x) <= put(x)
        view(x) <= kept(x)
        view(y) <= view(_) & (y == 1 // (size(peers) - size(peers)))

    made = compile(Chancy)
    *others, last = made.program.rules
    chance = ir.Binary("<", ir.Random(), ir.Const(1.0))
    unknown = ir.Binary("==", ir.Const(0), ir.Var("y"))
    both = ir.Condition(ir.Binary("and", chance, unknown))
    rules = (*others, replace(last, body=(*last.body, both)))
    steps = (Step((("put", ((3,),)),)), Step())
    case = Case(replace(made.program, rules=rules), steps)
    assert [seen.failed for seen in play(case, "reference")] == [True, False]
    assert difference(play(case, "reference"), play(case, "engine")) == ""


def test_a_field_fails_the_tick_unless_another_literal_rules_the_row_out() -> None:
    class Commands(Program):
        command = input(command=Any)
        stock = table(key=Key(str), amount=int)
        names = table(key=Key(str), names=SetUnion(str))
        counts = table(key=Key(str), counts=MapUnion(str, Max(int)))
        best = table(best=Max((int, str)))
        whose = scratch(name=str)
        seen = scratch(key=str, amount=int)
        got = scratch(key=str, amount=int)
        ready = scratch(key=str)

        stock(field(x, 1, str), field(x, 2, int)) <+- command(x) & (field(x, 0, str) == "put")
        names(field(x, 1, str), field(x, 2, SetUnion(str))) <= (
            command(x) & (field(x, 0, str) == "names")
        )
        counts(field(x, 1, str), field(x, 2, MapUnion(str, Max(int)))) <= (
            command(x) & (field(x, 0, str) == "counts")
        )
        best(field(x, 1, (int, str))) <= command(x) & (field(x, 0, str) == "best")
        whose(field(y, 1, str)) <= best(y)
        seen(k, v) <= command(x) & (field(x, 0, str) == "get") & stock(k, v) & (
            k == field(x, 1, str)
        )
        got(k, v) <= command(x) & stock(field(x, 1, str), v) & (field(x, 0, str) == "get") & (
            k == field(x, 1, str)
        )
        ready(y) <= command(x) & (field(x, 0, str) == "all") & each(y, field(x, 1, SetUnion(str)))
        ready(y) <= command(x) & (field(x, 0, str) == "if") & field(x, 1, bool) & (
            y == field(x, 2, str)
        )

    good: list[Any] = [
        (("put", "a", 1),), (("put", "b", 2),), (("names", "a", ("z", "y", "z")),), (("get", "b"),),
        (("counts", "a", (("n", 2), ("m", 1))),), (("best", (2, "who")),), (("all", ("q", "p")),),
        (("if", False, "no"),), (("if", True, "yes"),), (("other",),),
    ]
    bad: list[Any] = [
        (("put", "a"),), (("put", 3, "a"),), (7,), ((),), ("text",), ((None,),), (("all", 3),),
        (("names", "a", "z"),), (("counts", "a", ((1, 2),)),), (("best", (2, "a", 3)),),
        (("if", 1, "x"),), (("get", 0),),
    ]
    assert differs(Commands, {}, {"command": good}, {"command": good[3:4]}) == ""
    for one in bad:
        assert differs(Commands, {}, {"command": [*good, one]}, {"command": [one]}) == "", one


def test_each_over_what_cannot_be_computed_waits_for_the_other_literals() -> None:
    class Ranging(Program):
        put = input(x=int, y=int)
        kept = table(key=(int, int), value=int)
        few = table(x=int)
        few <= [(2,)]
        kept <= [((1, 1), 5), ((2, 2), 6)]
        one = scratch(x=int, y=int)
        two = scratch(x=int, v=int)

        one(x, y) <= put(x, z) & (w == (z // x, 1)) & each(y, w) & few(x) & (y < 9)
        two(x, v) <= put(x, z) & (w == z // x) & kept((w, 1), v) & few(x)

    for x_, y_ in ((0, 1), (2, 2), (2, 5), (1, 1)):
        assert differs(Ranging, {}, {"put": [(x_, y_)]}) == ""
    assert differs(Ranging, {}, {"put": [(0, 1), (2, 2)]}) == ""


def test_each_that_fails_fails_the_tick_if_all_else_agrees() -> None:
    class Ranging(Program):
        put = input(x=int, y=int)
        few = table(x=int)
        few <= [(0,)]
        one = scratch(x=int, y=int)
        two = scratch(x=int, v=int)
        kept = table(key=(int, int), value=int)
        kept <= [((1, 1), 5), ((2, 2), 6)]

        one(x, y) <= put(x, z) & (w == (z // x, 1)) & each(y, w) & few(y) & few(x)
        two(x, v) <= put(x, z) & (w == z // x) & kept((w, 1), v) & few(x) & (v > 5)

    for x_, y_ in ((0, 1), (2, 2), (1, 0), (1, 1)):
        assert differs(Ranging, {}, {"put": [(x_, y_)]}) == ""


def test_a_row_is_found_by_a_sum_and_an_overflow_counts_where_all_else_agrees() -> None:
    class Found(Program):
        put = input(x=int, y=int)
        kept = table(x=Key(int), y=int)
        kept <= [(0, 1), (1, 2), (2, 3)]
        next_ = scratch(x=int, y=int)
        ring = scratch(x=int, y=int)
        few = scratch(x=int)

        next_(x, y) <= put(x, _) & kept(x + 1, y)
        ring(x, y) <= put(x, _) & kept((x - 1) % 3, y) & kept(x * 2, _)
        few(x) <= put(x, y) & kept(x * y, _) & (y < 3)

    most = 2**63 - 1
    assert differs(Found, {}, {"put": [(0, 1), (1, 2), (-1, 9), (5, 0)]}) == ""
    for one in ((most, 1), (most, 9), (-most, 2), (-most, 3)):
        assert differs(Found, {}, {"put": [(0, 1), one]}, {"put": [one]}) == "", one


def test_the_parts_of_a_lex() -> None:
    class Parts(Program):
        put = input(k=str, version=int, value=Any)
        drop = input(k=str)
        kept = table(k=Key(str), vote=Lex(Max(int), Max(Any)))
        sets = table(k=Key(str), vote=Lex(Max((int, str)), SetUnion(int)))
        read = scratch(k=str, version=int, value=Any)
        new = scratch(k=str, vote=Lex(Max(int), Max(Any)))
        seen = scratch(k=str, values=SetUnion(int))

        kept(k, (v, x)) <= put(k, v, x)
        sets(k, ((v, k), {v})) <= put(k, v, _)
        kept(k, y) <- drop(k) & kept(k, y)
        read(k, y.version(), y.value()) <= kept(k, y) & (y.version() >= 2)
        new(k, y) <= kept(k, y) & (y.value() == "new")
        seen(k, y.value()) <= sets(k, y) & (y.version() > (1, ""))

    rows: list[Any] = [
        ("a", 1, "old"), ("a", 2, ("x", 1)), ("b", 2, "new"), ("b", 2, 3), ("c", 0, ()),
    ]  # fmt: skip
    assert differs(Parts, {}, {"put": rows[:3]}, {"put": rows[3:]}, {"drop": [("a",)]}) == ""


def test_sums_that_find_rows_fail_the_tick_if_all_else_agrees() -> None:
    class Next(Program):
        put = input(x=int, y=int)
        kept = table(key=Key(int), value=int)
        kept <= [(1, 5), (2, 6), (3, 7)]
        real = table(key=Key(float), value=int)
        real <= [(1.0, 5), (2.5, 6)]
        few = table(x=int)
        few <= [(2**62,)]
        top = table(top=Max(int))
        one = scratch(x=int, v=int)
        two = scratch(x=int, v=int)
        three = scratch(x=int, v=int)
        four = scratch(x=int, v=int)

        one(x, v) <= put(x, y) & kept(x + y, v)
        two(x, v) <= put(x, y) & kept(k, v) & (k == x * y)
        three(x, v) <= put(x, y) & kept(k, v) & (k == x * y) & few(k)
        four(x, v) <= put(x, y) & real(x - y, v) & top(y)
        four(x, v) <= put(x, _) & top(y) & kept(y - x, v)
        top(x) <= put(x, 0)

    wide = 2**62
    for rows in ([(1, 1)], [(1, 2), (2, 1)], [(wide, wide)], [(wide, 2)], [(wide, 1)], [(2, 0)]):
        later = [(1, 0), (0, 2)]
        assert differs(Next, {}, {"put": rows}, {"put": rows}, {"put": later}) == "", rows


def test_facts_of_one_tick() -> None:
    class Timed(Program):
        put = input(x=int)
        event = scratch(x=int)
        kept = table(x=int)
        view = scratch(x=int)
        met = scratch(x=int, y=int)

        event(x) <= put(x)
        view(x) <= kept(x)
        met(x, y) <= view(x) & event(y)

    made = compile(Timed)
    facts = tuple(
        ir.Facts(name, ((at,), (10 * at + place,)), at)
        for place, name in enumerate(("event", "kept", "view", "put"))
        for at in (1, 2, 3, 5)
    ) + (ir.Facts("put", ((99,),)),)
    steps = tuple(Step((("put", ((number,),)),), float(number)) for number in range(8))
    case = Case(replace(made.program, facts=facts), steps)
    assert difference(play(case, "reference"), play(case, "engine")) == ""


def test_facts_of_one_tick_lapse_though_they_were_merged() -> None:
    class Timed(Program):
        view = scratch(k=Key(int), v=SetUnion(int))

    facts = ir.Facts("view", ((1, frozenset({1})), (1, frozenset({2}))), 2)
    assert disagreement(Case(replace(compile(Timed).program, facts=(facts,)), (Step(),) * 3)) == ""


def test_matches_that_come_and_go_within_a_tick_leave_no_trace_in_aggregates() -> None:
    """One side of a join changes first. What the changed side then finds may even fail."""

    class Joined(Program):
        amounts = input(k=int, x=int)
        divisors = input(k=int, y=int)
        without_amount = input(k=int)
        without_divisor = input(k=int)
        amount = table(k=int, x=int)
        divisor = table(k=int, y=int)
        share = scratch(k=int, total=int)
        greatest = scratch(x=int)

        amount(k, x) <+ amounts(k, x)
        amount(k, x) <- without_amount(k) & amount(k, x)
        divisor(k, y) <+ divisors(k, y)
        divisor(k, y) <- without_divisor(k) & divisor(k, y)
        share(k, sum_(x // y)) <= amount(k, x) & divisor(k, y)
        greatest(max_(x)) <= amount(k, x) & divisor(k, _)

    failing: list[dict[str, list[Any]]] = [
        {"amounts": [(1, 5), (2, 6), (3, 7), (4, 8)], "divisors": [(1, 1), (2, 2), (3, 1), (4, 1)]},
        {"without_amount": [(1,), (2,)], "without_divisor": [(1,)], "divisors": [(1, 0)]},
        {"amounts": [(1, 7)], "divisors": [(1, 3)], "without_amount": [(3,)],
         "without_divisor": [(1,)]},
        {},
    ]
    passing: list[dict[str, list[Any]]] = [
        {"amounts": [(1, 3)], "divisors": [(1, 1), (2, 1)]},
        {"amounts": [(2, 9)], "without_divisor": [(2,)]},
        {"divisors": [(2, 1)], "without_amount": [(2,)]},
        {},
    ]
    assert differs(Joined, *failing) == ""
    assert differs(Joined, *passing) == ""


def test_an_aggregate_without_a_row_has_not_fired() -> None:
    """The rule has a match, but one column is not known yet."""

    class Unknown(Program):
        kept = table(k=Key(int), marks=MapUnion(str, Max(int)))
        found = scratch(n=int, mark=int)

        kept <= [(0, ())]
        found(count(), v.at("a")) <= kept(_, v)

    assert differs(Unknown, {}) == ""


def test_a_rule_that_derives_rows_without_end_fails_its_tick(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    class Counter(Program):
        bump = input(x=int)
        total = table(n=int)
        total <= [(0,)]
        total(x + 1) <= total(x) & bump(_)

    monkeypatch.setattr("bloomish.ir.limits.ROUNDS", 60)
    assert differs(Counter, {"bump": [(1,)]}) == ""
    counter = compile(Counter)
    for which in ("engine", "reference"):
        node = make_evaluator(counter.program, counter.externals, which=which)
        node.insert("bump", [(1,)])
        with pytest.raises(TickFailed, match=r"total_1: its rows derive further rows .*\n.* bound"):
            node.tick()


def test_a_long_chain_of_rows_is_no_endless_one(monkeypatch: pytest.MonkeyPatch) -> None:
    class Chain(Program):
        link = input(x=int, y=int)
        reached = scratch(x=int, node=Address)
        reached(0, here) <= link(0, _)
        reached(y, here) <= reached(x, _) & link(x, y) & (y > x)

    monkeypatch.setattr("bloomish.ir.limits.ROUNDS", 60)
    assert differs(Chain, {"link": [(n, n + 1) for n in range(80)]}) == ""


def test_a_view_of_a_table_that_it_feeds_follows_deletions() -> None:
    class Fed(Program):
        begin = input(x=int)
        end = input(x=int)
        link = input(x=int, y=int)
        known = table(x=int)
        seen = scratch(x=int)

        known <= begin
        seen(x) <= known(x)
        known(y) <= seen(x) & link(x, y)
        known(x) <- end(x)

    times = [{"begin": [(1,), (4,)]}, {"link": [(1, 2)]}, {"end": [(4,), (2,)]}, {}, {}]
    assert differs(Fed, *times) == ""


def test_many_wide_rows_with_a_key() -> None:
    class Wide(Program):
        put = input(k=int, x=int)
        wide = scratch(k=Key(int), a=int, b=int, c=int, d=int)

        wide(k, x, x, x, x) <= put(k, x)

    assert differs(Wide, {"put": [(number, number % 7) for number in range(40)]}) == ""


def test_a_sum_of_floats_goes_on_with_ints() -> None:
    class Mixed(Program):
        put = input(x=AnyValue)
        kept = table(x=AnyValue)
        total = scratch(x=AnyValue)
        kept <= put
        total(sum_(x)) <= kept(x)

    assert differs(Mixed, {"put": [(0.5,)]}, {"put": [(2,)]}) == ""


@pytest.mark.parametrize("which", ["engine", "reference"])
@pytest.mark.parametrize(
    ("arrivals", "named"),
    [
        ([("one", (7,)), ("later", (7,))], "kept_1, kept_3"),
        ([("one", (7,)), ("two", (7,))], "kept_1, kept_2"),
        ([("later", (0,))], "kept_3"),
        ([("two", (0,))], "kept_2"),
    ],
)
def test_a_conflict_names_only_rules_of_this_tick(which: str, arrivals: Any, named: str) -> None:
    class Rivals(Program):
        one = input(k=int)
        two = input(k=int)
        later = input(k=int)
        kept = table(k=Key(int), v=int)
        kept(k, 1) <= one(k)
        kept(k, 2) <= two(k)
        kept(k, 3) <+ later(k)

    node = make_evaluator(compile(Rivals).program, which=which)
    node.insert("one", [(0,)])
    node.tick()
    node.set_arrivals(arrivals)
    with pytest.raises(TickFailed) as failed:
        node.tick()
    assert failed.value.rule == named


@pytest.mark.parametrize("evaluator", ["reference", "engine"])
@pytest.mark.parametrize(
    ("row", "cause"),
    [
        ((2**62, 1, ("",)), "an overflow"),
        ((1, 0, ("",)), "a division by zero"),
        ((1, 1, "overflow by zero"), ""),
    ],
)
def test_a_failure_has_its_cause_whatever_the_texts_of_its_row(evaluator, row, cause) -> None:
    class Failing(Program):
        put = input(a=int, b=int, v=AnyValue)
        found = scratch(x=int, y=str)
        found(a * 4 // b, field(v, 0, str)) <= put(a, b, v)

    made = compile(Failing)
    node = make_evaluator(made.program, which=evaluator)
    node.insert("put", [row])
    with pytest.raises(TickFailed) as failed:
        node.tick(0.0)
    assert failed.value.cause == cause


def month_of(crop):
    return {"kale": 4}[crop]


@function
def sowing_month(crop: str) -> int:
    return month_of(crop)


@pytest.mark.parametrize("evaluator", ["reference", "engine"])
def test_the_cause_names_a_function_that_raises_and_its_lines_but_no_value(evaluator) -> None:
    class Garden(Program):
        put = input(a=str)
        found = scratch(month=int)
        found(sowing_month(a)) <= put(a)

    made = compile(Garden)
    node = make_evaluator(made.program, made.externals, which=evaluator)
    node.insert("put", [("leek",)])
    with pytest.raises(TickFailed) as failed:
        node.tick(0.0)
    inner = month_of.__code__.co_firstlineno + 1
    places = (f"test_agreement_cases.py:{line}" for line in (inner + 5, inner))
    assert failed.value.cause == f"KeyError in the function `sowing_month`, at {' > '.join(places)}"
