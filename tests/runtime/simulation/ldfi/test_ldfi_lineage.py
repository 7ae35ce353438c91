"""What the formulas know before any solver runs, and how a lineage explains a run."""

import pytest

from bloomish.ir.errors import BloomishError
from bloomish.runtime.simulation.ldfi.boolean_circuit import FALSE, TRUE, Circuit
from bloomish.runtime.simulation.ldfi.execution import run_all_ticks
from bloomish.runtime.simulation.ldfi.explanation import MissedGoalExplanation
from bloomish.runtime.simulation.ldfi.fault_model import Omission
from bloomish.runtime.simulation.ldfi.formatting import message_list
from bloomish.runtime.simulation.ldfi.lineage import DerivedFact
from bloomish.runtime.simulation.ldfi.trace_records import trace_records
from bloomish.runtime.trace.trace import TickRecord
from tests.runtime.simulation.ldfi.test_ldfi import attack

SENT = 'go("a", "b")@1; got(Y)@async :- go(X, Y); got(X)@next :- got(X);'
WATCHED = 'watch("b")@1; watch(X)@next :- watch(X); pre(X) :- watch(X);'
LOSS = frozenset((Omission("a", "b", 1),))


def test_formulas_with_a_known_value_are_constants_and_equal_ones_are_one() -> None:
    gates = Circuit()
    one, other = gates.new_variable(), gates.new_variable()
    assert gates.all_of((one, FALSE)) == gates.all_of((one, other, -one)) == FALSE
    assert gates.any_of((one, TRUE)) == TRUE
    assert gates.all_of((one, other)) == gates.all_of((other, TRUE, one))


@pytest.mark.parametrize(
    ("eff", "crashes", "idle"),
    [(1, 0, [("late", ()), ("alarm", ("late",)), ("rung", ("alarm",))]), (2, 0, []), (1, 1, [])],
)
def test_a_rule_is_idle_if_no_faults_within_the_bounds_make_it_fire(
    eff: int, crashes: int, idle: list[tuple[str, tuple[str, ...]]]
) -> None:
    text = f"""{SENT} {WATCHED} post(X) :- watch(X); now("b")@2;
        late(X) :- now(X), notin got(X); alarm(X)@async :- late(X); rung(X) :- alarm(X);
    """
    found = attack(text, "a,b", 3, eff, crashes).search().idle
    assert [(one.rule.head.removesuffix("@async"), one.missing) for one in found] == idle


def test_a_row_that_is_always_denied_derives_nothing() -> None:
    """Otherwise the numbers would never end, and the sum would meet a text."""
    text = """
        n("a", 1)@1; stop("a", 3)@1; n(X, N + 1) :- n(X, N), notin stop(X, N);
        part("a", 2)@1; part("a", "none")@1; odd("a", "none")@1;
        total(X, sum<N>) :- part(X, N), notin odd(X, N);
        pre(X, N) :- n(X, N); post(X, N) :- n(X, N), total(X, 2);
    """
    found = attack(text, "a", 1).search()
    assert (found.goals, found.counterexample) == ((("a", 1), ("a", 2), ("a", 3)), None)


def test_a_sum_is_refused_only_if_the_faults_can_give_it_too_many_values() -> None:
    parts = " ".join(f'part("a", "b", {2**tick})@{tick};' for tick in range(1, 15))
    text = f"""{parts} end("b")@15;
        got(Y, N)@async :- part(X, Y, N); got(X, N)@next :- got(X, N);
        post(X, sum<N>) :- end(X), got(X, N); pre(X, N) :- post(X, N);
    """
    assert attack(text, "a,b", 15).search().goals == (("b", 2**15 - 2),)
    with pytest.raises(BloomishError, match="sum can have more than 10,000 different values"):
        attack(text, "a,b", 15, eff=15).search()


# ----------------------------------------------------------------- explanations


def explained(text: str, eot: int = 2) -> list[str]:
    """Return why `post("b")` is missing if the first message from a to b is lost."""
    started = attack(f"{WATCHED} {text}", "a,b", eot)
    explanation = MissedGoalExplanation(
        started.good, run_all_ticks(started.code, started.bounds, LOSS)
    )
    explanation.explain_missing(DerivedFact("post", ("b",), eot))
    return [line.text for line in explanation.lines]


def why(text: str, eot: int = 2) -> list[str]:
    """Return the same lines without those that quote a rule."""
    return [line for line in explained(text, eot) if "<program>" not in line]


OTHER_ROWS = "the group has other rows than in the run without faults"


def test_an_aggregate_changes_if_its_group_gains_or_loses_rows() -> None:
    gains = f"""{SENT} n(X, 1) :- watch(X); n(X, 2) :- watch(X), notin got(X);
        size(X, count<N>) :- n(X, N); post(X) :- size(X, 1);
    """
    assert why(gains) == ['no post("b")@2', 'no size("b", 1)@2', OTHER_ROWS]
    loses = f"""{SENT} n(X, 1) :- watch(X); n(X, 2) :- got(X);
        size(X, count<N>) :- n(X, N); post(X) :- watch(X), notin size(X, 1);
    """
    assert why(loses) == ['no post("b")@2', 'but size("b", 1)@2', OTHER_ROWS]


def test_a_row_is_explained_by_the_message_that_arrived() -> None:
    """Both nodes send the alarm when they see the loss, but only that of node b arrives."""
    text = """go("a", "b")@1; go("b", "b")@1;
        alarm(Y)@async :- go(X, Y), X != Y, clock(X, Y, _, 99999);
        alarm(X)@async :- go(X, X), clock("a", X, _, 99999);
        post(X) :- watch(X), notin alarm(X);
    """
    assert "go(X, X)" in explained(text)[3]


@pytest.mark.parametrize(
    "rules",
    [
        "q(X) :- got(X); post(X) :- p(X);",
        "q(X) :- watch(X), notin got(X); post(X) :- watch(X), notin p(X);",
    ],
    ids=["missing", "present"],
)
def test_an_explanation_does_not_go_round_in_circles(rules: str) -> None:
    lines = why(f"{SENT} p(X) :- q(X); q(X) :- p(X); {rules}")
    assert len(set(lines)) == len(lines) > 2


def test_a_long_explanation_is_cut_off() -> None:
    assert 90 < len(why(f"{SENT} post(X) :- got(X);", eot=150)) < 110


def test_a_rule_without_a_node_sends_no_message() -> None:
    text = f'{WATCHED} go("a", "b")@1; post(Y)@async :- go(_, Y);'
    started = attack(text, "a,b", 2, eff=2)
    assert started.search().counterexample is None
    assert message_list(started.good) == []


def test_a_trace_shows_only_the_collections_of_the_user() -> None:
    text = """
        p("a", 1, 2)@1; total(X, sum<N>) :- p(X, N, _), clock(X, X, _, _);
        pre(X) :- total(X, _); post(X) :- total(X, _);
    """
    started = attack(text, "a", 1)
    (tick,) = (
        one for one in trace_records(started.good, started.bounds, "") if type(one) is TickRecord
    )
    assert tick.added.keys() == {"p", "total"}
