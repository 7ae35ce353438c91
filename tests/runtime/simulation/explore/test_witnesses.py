"""What a search for a witness finds, what it says about itself, and how it is drawn."""
# fmt: off

from dataclasses import replace

from bloomish import Address, Any, Key, Program, _, channel, input, notin, table, variables
from bloomish.runtime.simulation.explore.counterexample_page import (
    first_difference,
    render_counterexample_page,
)
from bloomish.runtime.simulation.explore.counterexamples import (
    CounterexampleSearchResult,
    OutcomeDifference,
    RaceCounterexample,
    ScheduledTick,
    TickSchedule,
    differences,
    find_counterexample,
)
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.workload import Insert
from tests.runtime.simulation.small import nodes

x = variables("x")


class Together(Program):
    """Notes which rows come with the first tick that has any."""

    put = input(x=int)
    first = table(x=int)

    first(x) <+ put(x) & notin(first(_))


def test_a_search_for_a_witness_says_how_far_it_went() -> None:
    rows = [Insert(0, "a", "put", ((number,),)) for number in (1, 2)]
    limits = ExplorationLimits(losses=1, crashes=2)
    whole = find_counterexample(nodes(Together, "a"), ["put"], limits, rows)
    assert (whole.witness, whole.outcomes, whole.complete) == (None, 4, True)
    assert whole.bounds == (
        "1 input of at most 5 rows, 200,000 states each, 1 duplicate, 1 lost message, 2 crashes"
    )
    cut = find_counterexample(nodes(Together, "a"), None, ExplorationLimits(states=1), rows)
    assert cut.witness is not None and cut.witness.inserts == tuple(rows) and not cut.complete
    (difference,) = cut.witness.differences
    assert (difference.first, difference.second) == (((1,),), ((2,),))


class Overwriting(Program):
    put = channel(to=Address, x=Any)
    other = input(x=int)
    kept = table(x=int)
    last = table(one=Key(int), x=Any)

    kept(x) <= other(x)
    last(0, x) <+- put(_, x)


def test_a_witness_has_only_the_made_up_rows_that_it_needs_and_no_duplicate() -> None:
    search = find_counterexample(nodes(Overwriting, "a"), ["kept", "last"])
    assert search.witness is not None
    assert [one.rows for one in search.witness.inserts] == [(("a", 1),), (("a", 2),)]
    assert search.bounds.endswith("states each, 1 duplicate")


def test_a_witness_keeps_the_given_rows_and_tells_1_from_true() -> None:
    rows = [Insert(0, "a", "put", (("a", value),)) for value in (1, True)]
    rows.append(Insert(0, "a", "other", ((1,),)))
    witness = find_counterexample(nodes(Overwriting, "a"), ["last"], inserts=rows).witness
    assert witness is not None and witness.inserts == tuple(rows)
    shown = {repr(rows) for one in witness.differences for rows in (one.first, one.second)}
    assert {"((0, 1),)", "((0, True),)"} <= shown


class Greeting(Program):
    greet = input(who=Key(Address), x=int)


def test_a_search_is_incomplete_if_any_input_had_too_many_states() -> None:
    """One of the first inputs also greets a stranger, and has four states. The last has two."""
    search = find_counterexample(nodes(Greeting, "a"), limits=ExplorationLimits(states=2))
    assert search.witness is None and not search.complete


def test_a_difference_leaves_out_the_rows_that_both_have() -> None:
    first, second = ((("a", "t", ((1,), (n,))),) for n in (2, 3))
    assert list(differences(first, second)) == [OutcomeDifference("a", "t", ((2,),), ((3,),))]


TELLS = ScheduledTick("b", (), (), (("a", "tell", (1,)), ("c", "tell", (1,))))
HEARS = ScheduledTick("a", (("tell", (1,)),), (), ())
AT_A, AT_C = (OutcomeDifference(node, "heard", ((41,),), ()) for node in "ac")
WITNESS = RaceCounterexample(
    (), TickSchedule((TELLS, HEARS), ()), TickSchedule((TELLS,), ()), (AT_A, AT_C)
)


def test_a_witness_for_one_node_leaves_out_what_concerns_only_others() -> None:
    witness = WITNESS.restricted_to_node("a")
    assert witness.differences == (AT_A,)
    assert witness.first.ticks == (replace(TELLS, sent=TELLS.sent[:1]), HEARS)
    assert witness.second.ticks == ()


def test_the_page_marks_where_the_schedules_part() -> None:
    assert first_difference(WITNESS) == 1
    found, none = (CounterexampleSearchResult(one, 5, 2, "few", True) for one in (WITNESS, None))
    page = render_counterexample_page("title", [("found", found), ("none", none)])
    assert page.count("<rect") == 1  # the second schedule has ended before
    assert "<td>heard(41)</td><td>nothing</td>" in page and page.count("Not confirmed") == 1
