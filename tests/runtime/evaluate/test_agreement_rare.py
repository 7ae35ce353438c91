"""Changes that random programs seldom make: the engine and the reference agree on them, too."""
# ruff: noqa: B015 -- rules are expressions that stand alone
# fmt: off

from bloomish import (
    Any,
    Key,
    MapUnion,
    Max,
    Program,
    count,
    each,
    field,
    input,
    max_,
    min_,
    notin,
    scratch,
    sum_,
    table,
    variables,
)
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.runtime.evaluate.test_agreement_cases import differs

pytestmark = needs_engine

k, v, x, y = variables("k v x y")


def test_a_row_goes_if_two_literals_forbid_it_at_once() -> None:
    class Forbidden(Program):
        put = input(x=int)
        one = input(x=int)
        other = input(x=int)
        kept = table(x=int)
        ones = table(x=int)
        others = table(x=int)
        free = scratch(x=int)

        kept(x) <= put(x)
        ones(x) <= one(x)
        others(x) <= other(x)
        free(x) <= kept(x) & notin(ones(x)) & notin(others(x))

    assert differs(Forbidden, {"put": [(1,), (2,)]}, {"one": [(1,)], "other": [(1,)]}, {}) == ""


def test_what_stands_changes_the_rows_that_come_later() -> None:
    class Standing(Program):
        put = input(k=int, v=int)
        mark = input(k=int)
        marked = table(k=int)
        swept = table(k=int, v=int)
        reset = table(k=Key(int), v=Max(int))

        marked(k) <= mark(k)
        swept(k, v) <= put(k, v)
        swept(k, 5) <- marked(k)
        reset(k, v) <= put(k, v)
        reset(k, 0) <+- marked(k)

    assert differs(Standing, {"mark": [(1,)]}, {}, {"put": [(1, 5), (2, 5)]}, {}, {}) == ""


def test_a_value_that_rises_twice_in_a_tick_is_found_by_its_last_value() -> None:
    class Chosen(Program):
        put = input(k=int, v=int)
        choose = input(v=int)
        best = table(k=Key(int), v=Max(int))
        chosen = table(v=int)
        found = scratch(k=int)

        best(k, v) <= put(k, v)
        chosen(v) <= choose(v)
        found(k) <= chosen(v) & best(k, v)

    rising = {"put": [(1, 3), (1, 5)]}
    ticks = {"put": [(1, 1), (2, 1), (3, 1)]}, {"choose": [(9,)]}, rising, {"choose": [(5,)]}, {}
    assert differs(Chosen, *ticks) == ""


def test_a_sum_that_grows_too_large_fails_its_tick() -> None:
    class Summed(Program):
        put = input(x=int)
        kept = table(x=int)
        total = scratch(n=int)

        kept(x) <= put(x)
        total(sum_(x)) <= kept(x)

    assert differs(Summed, {"put": [(2**62,)]}, {"put": [(2**62 + 1,)]}, {"put": [(1,)]}) == ""


def test_equal_parts_of_a_tuple_are_one_match() -> None:
    class Parts(Program):
        put = input(x=Any)
        total = scratch(n=int)

        total(count()) <= put(x) & each(y, x)

    assert differs(Parts, {"put": [((1, 1, 2),)]}) == ""


def test_an_integer_comes_before_an_equal_float() -> None:
    class Ordered(Program):
        put = input(x=Any)
        ends = scratch(least=Any, greatest=Any)

        ends(min_(x), max_(x)) <= put(x)

    assert differs(Ordered, {"put": [(1,), (1.0,)]}, {"put": [(2.0,), (2,)]}) == ""


def test_equal_keys_of_a_map_are_merged() -> None:
    class Maps(Program):
        put = input(m=MapUnion(int, Max(int)))
        told = input(x=Any)
        made = table(k=Key(int), m=MapUnion(int, Max(int)))

        made(1, x) <= put(x)
        made(2, field(x, 0, MapUnion(int, Max(int)))) <= told(x)

    twice = ((1, 3), (2, 5), (1, 1))
    assert differs(Maps, {"put": [(twice,)]}, {"told": [((twice,),)]}) == ""


def test_a_row_gives_a_value_that_could_not_be_computed() -> None:
    """The product overflows, but no row has a value that is large enough."""
    class Large(Program):
        put = input(v=int)
        seen = table(v=int)
        found = scratch(v=int)
        seen <= [(2,), (7,)]

        found(v) <= put(v) & (x == v * 2**62) & seen(x) & (x > 9)

    assert differs(Large, {"put": [(3,)]}, {"put": [(0,)]}) == ""


def test_a_store_learns_what_a_rule_merges_into_a_replacement() -> None:
    class Floored(Program):
        put = input(k=int, v=int)
        floor = table(k=int, v=int)
        cell = table(k=Key(int), v=Max(int), durable=True)
        floor <= [(1, 5)]

        cell(k, v) <= floor(k, v)
        cell(k, v) <+- put(k, v)

    assert differs(Floored, {}, {"put": [(1, 2)]}, {}, {"put": [(1, 9)]}, {}) == ""


def test_a_view_that_stages_two_rows_with_one_key_fails_at_once() -> None:
    class Staged(Program):
        put = input(k=int, v=int)
        kept = table(k=int, v=int)
        later = scratch(k=Key(int), v=int)

        kept <= put
        later(k, v) <+ kept(k, v)

    assert differs(Staged, {"put": [(1, 1)]}, {"put": [(1, 2)]}, {}) == ""


def test_a_row_that_passes_between_an_event_and_a_view_asks_for_no_tick() -> None:
    class Passed(Program):
        busy = input(x=int)
        kept = table(x=int)
        later = scratch(x=int)
        kept <= [(1,)]

        later(x) <+ busy(x)
        later(x) <+ kept(x) & notin(busy(x))

    assert differs(Passed, {}, {}, {"busy": [(1,)]}, {}, {}) == ""
