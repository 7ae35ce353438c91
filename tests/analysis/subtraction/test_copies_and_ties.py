"""Programs in which a second copy, or the order of two rows, matters in a hidden way."""

import pytest

from bloomish import coordinate
from bloomish.runtime.simulation.world.fault_schedule import SECOND, MessageFault
from tests.analysis.coordination.case_files import Case
from tests.analysis.subtraction.test_ledger import (
    ADDING,
    DELETING,
    RELAY,
    TRANSFER,
    WRITER,
    entries,
    planned,
    played,
)

pytestmark = pytest.mark.slow
DROPS_THE_ID = "a(x, 0, 1) <~ put(_, _) & servers(x)"
TWO_ROWS = [(0.1, "client-0", "put", (0, 1)), (0.1, "client-0", "put", (1, 0))]
EACH_ROW_COUNTS = {
    "a toggle": (
        "value <= [(0, 0)]; value(k, 1) <+- a(_, k, _) & value(k, 0);"
        " value(k, 0) <+- a(_, k, _) & value(k, 1)",
        DROPS_THE_ID,
        ("value", [(0, 0)]),
    ),
    "the least row is taken": (
        "seen <= [(0, 1), (0, 2), (0, 3)]; view(k, min_(v)) <= seen(k, v);"
        " seen(k, v) <- a(_, k, _) & seen(k, v) & view(k, v)",
        DROPS_THE_ID,
        ("seen", [(0, 3)]),
    ),
    "the next stage": (
        "after = const(k=Key(int), v=int); after <= [(0, 5), (5, 9)]; value <= [(0, 0)];"
        " value(k, v) <+- a(_, k, _) & value(k, n) & after(n, v)",
        DROPS_THE_ID,
        ("value", [(0, 9)]),
    ),
    "the second copy sends": (
        "seen(k, v) <+ a(_, k, v); b(here, k, v) <~ a(_, k, v) & seen(k, v);"
        " noted(k, v) <= b(_, k, v)",
        DROPS_THE_ID,
        ("noted", [(0, 1)]),
    ),
    "an insert that differs from its update": (
        "value(k, 0) <+ a(_, k, _) & notin(value(k, _)); value(k, v) <+- a(_, k, v) & value(k, _)",
        DROPS_THE_ID,
        ("value", [(0, 1)]),
    ),
    "two rules with swapped columns": (
        ADDING,
        "a(x, k, v) <~ put(k, v) & servers(x); a(x, v, k) <~ put(k, v) & servers(x)",
        ("value", [(0, 2)]),
    ),
    "two rules for two constants": (
        ADDING,
        "a(x, 0, 1) <~ put(0, 1) & servers(x); a(x, 0, 1) <~ put(1, 0) & servers(x)",
        ("value", [(0, 2)]),
    ),
}


def cluster(server, client):
    return planned(f"  server:\n    {server}\n  client:\n    {client}\n")


@pytest.mark.parametrize("name", EACH_ROW_COUNTS)
def test_two_rows_of_one_tick_do_not_become_one(name):
    server, client, (table, rows) = EACH_ROW_COUNTS[name]
    assert played(cluster(server, client), TWO_ROWS).rows("server-0", table) == rows


def test_a_read_sees_what_a_standing_rule_derives_from_an_earlier_write():
    made = cluster(
        "seen(k, v) <+ a(_, k, v); noted(k, v) <+ seen(k, v);"
        " done(k, v) <= b(_, k, v) & noted(k, v)",
        "a(x, k, v) <~ put(k, v) & servers(x); b(x, k, v) <~ drop(k, v) & servers(x)",
    )
    inserts = [(0.1, "client-0", "put", (1, 1)), (0.2, "client-0", "drop", (1, 1))]
    late = [MessageFault("delay", "client-0", "server-0", number, SECOND) for number in (1, 3)]
    assert played(made, inserts, late).outputs("server-0", "done") == [(1, 1)]


def test_a_timer_that_looks_for_missing_rows_gets_them_in_order():
    made = planned("""  wire:
    a = channel(to=Address, k=int, v=int, durable=True)
  server:
    seen(k, v) <+ a(_, k, v); noted(k, v) <+ beat(_) & seen(k, v) & notin(seen(v, _))
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
""")
    assert entries(made, "Wire.a") == [("FIFO", "full")]


BEFORE_A_LOG = {
    "value(k, greatest(n, v)) <+- a(_, k, v) & value(k, n)": False,
    "value(k, v) <+- a(_, k, v) & value(k, n) & (v > n)": False,
    "value(k, greatest(n, v)) <+- a(_, k, v) & value(k, n);"
    " value(k, least(n, v)) <+- b(_, k, v) & value(k, n)": True,
    "value(k, v) <+- a(_, k, v) & value(k, n) & (v > n);"
    " value(k, v) <+- b(_, k, v) & value(k, n) & (v < n)": True,
    "seen(k, 0) <+ a(_, k, _); value(k, v) <+- a(_, k, v) & notin(seen(k, _))": True,
    # One row serves all keys, so this log is not split.
    'best = table(id=Key(int), k=int, v=int); assume("copies", best); best <= [(0, 0, 0)];'
    " best(0, k, v) <+- a(_, k, v) & best(0, _, n) & (v > n)": False,
}


@pytest.mark.parametrize(("rules", "depends_on_order"), BEFORE_A_LOG.items())
def test_a_plan_says_so_if_the_order_before_a_sharded_log_matters(rules, depends_on_order):
    text = f"""  server * 3:
    assume("copies", value); value <= [(0, 0)]
    {rules}
  client:
    a(x, k, v) <~ put(k, v) & servers(x); b(x, k, v) <~ drop(k, v) & servers(x)
"""
    made = coordinate(Case("", text, {}).cluster(), shards=2)
    assert any(one.kind == "unordered" for one in made.plan.questions) == depends_on_order


@pytest.mark.parametrize("option", ["", ", fifo=True"])
def test_a_sum_over_rows_that_are_sent_together_needs_one_tick(option):
    made = planned(f"""  wire:
    a = channel(to=Address, k=int, v=int{option})
  server:
    view(k, sum_(v)) <= a(_, k, v); value(k, v) <+- view(k, v)
  client:
    lines = const(k=int, v=int); lines <= [(1, 3), (1, 4)]
    a(x, k, v) <~ put(k, _) & lines(k, v) & servers(x)
""")
    assert made.status == 0
    assert played(made, TWO_ROWS).rows("server-0", "value") == [(1, 7)]


@pytest.mark.parametrize(
    "server",
    [
        "noted(k, v) <+ a(_, k, v); noted(k, v) <- drop(k, _) & noted(k, v)",
        "cache = table(k=int, v=int); cache(k, v) <= a(_, k, v); assume('forgets', cache)",
    ],
)
def test_a_standing_row_that_its_receiver_may_forget_is_not_sent_once_in_silence(server):
    sends = "a(x, k, v) <~ put(k, v) & servers(x); a(x, k, v) <~ seen(k, v) & servers(x)"
    made = cluster(server, f"seen(k, v) <+ put(k, v); {sends}")
    assert [question.kind for question in made.plan.questions] == ["standing rule"]


def test_a_vote_on_a_computed_value_is_printed():
    debit = "value(k, n - when(v > 5, 0, v)) <+- a(_, k, v) & value(k, n) & (n >= v)"
    votes = planned(TRANSFER.format(debit)).plan.ledger
    assert any("whatever a function or a `when` computes" in vote.reason for vote in votes)


def test_rows_that_merge_in_a_lattice_column_are_a_named_exception():
    made = planned("""  wire:
    a = channel(to=Address, k=int, v=Max(int))
  server:
    value <= [(0, 0)]; value(k, n + 1) <+- a(_, k, _) & value(k, n)
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
""")
    assert ("FIFO", "lattice") in entries(made, "Wire.a")


REGISTERING = (
    "b(x, k, 0) <~ put(k, _) & servers(x); seen(k, v) <+ drop(k, v);"
    " a(x, k, v) <~ beat(_) & seen(k, v) & servers(x)"
)


@pytest.mark.parametrize(
    ("observer", "mechanism"),
    [
        ("done(k, v) <= noted(k, v) & seen(k, _)", "plain"),
        ("gone(k, v) <+ noted(k, v) & notin(seen(k, _))", "lossy"),
        ("gone(k, v) <+ beat(_) & noted(k, v) & notin(seen(k, _))", "lossy"),
        ("done(k, v) <= a(_, k, v) & notin(seen(k, _))", "lossy"),
        ("done(k, v) <= a(_, k, v); done(k, v) <= b(_, k, v)", "lossy"),
        ("early = invariant(k=int); early(k) <= a(_, k, _) & notin(seen(k, _))", "lossy"),
    ],
)
def test_gossip_overtakes_no_kept_row_if_a_rule_could_tell(observer, mechanism):
    made = cluster(f"seen(k, v) <+ b(_, k, v); noted(k, v) <+ a(_, k, v); {observer}", REGISTERING)
    assert entries(made, "Wire.a")[0][0] == mechanism


TWO_TIMERS = "slow = periodic(5.0); a(x, 0, 0) <~ slow(_) & servers(x); "
LATE_COPIES = {
    "a timer uses the row up": (
        "value <= [(0, 0)]; seen(k, v) <+ a(_, k, v); seen(k, v) <- beat(_) & seen(k, v);"
        " value(k, n + v) <+- beat(_) & seen(k, v) & value(k, n)",
        "",
    ),
    "a set of times": (
        "times = table(k=Key(int), at=SetUnion(float)); times(k, {now()}) <= a(_, k, _)",
        "",
    ),
    "a history of time stamps": (
        "last = table(k=Key(int), at=float); history = table(k=int, at=float);"
        " last(k, now()) <+- a(_, k, _); history(k, v) <= last(k, v)",
        "",
    ),
    "another timer undoes it": ("value(k, v) <+- a(_, k, v)", TWO_TIMERS),
}


@pytest.mark.parametrize("name", LATE_COPIES)
def test_a_channel_is_not_plain_if_a_late_copy_matters(name):
    server, client = LATE_COPIES[name]
    made = cluster(server, f"{client}a(x, 0, 1) <~ beat(_) & servers(x)")
    assert entries(made, "Wire.a")[0][0] != "plain"


@pytest.mark.parametrize(
    ("observer", "entry"),
    [
        ("done(k, v) <= noted(k, v) & seen(k, _)", ("durable", "any order")),
        ("done(k, v) <= noted(k, v) & notin(seen(k, _))", ("FIFO", "full")),
        ("done(k, sum_(v)) <= noted(k, v) & seen(k, _)", ("FIFO", "full")),
        (
            "loose = invariant(k=int); loose(k) <= noted(k, _) & notin(seen(k, _))",
            ("FIFO", "full"),
        ),
    ],
)
def test_rows_keep_their_order_if_a_view_could_show_a_gap(observer, entry):
    made = cluster(
        f"seen(k, v) <+ b(_, k, v); noted(k, v) <+ a(_, k, v); {observer}",
        "b(x, k, v) <~ put(k, v) & servers(x); a(x, k, v) <~ drop(k, v) & servers(x)",
    )
    assert entries(made, "Wire.a") == [entry]


def test_a_second_row_that_only_changes_an_output_is_not_merged_with_the_first():
    made = cluster("seen(k, v) <+ a(_, k, v); done(k, v) <= a(_, k, v) & seen(k, v)", DROPS_THE_ID)
    assert played(made, TWO_ROWS).outputs("server-0", "done") == [(0, 1)]


FROM_B = "value(k, n + v) <+- b(_, k, v) & value(k, n)"
FROM_C = "value(k, n - v) <+- c(_, k, v) & value(k, n)"


@pytest.mark.parametrize(
    "rules",
    [
        "seen(k, v) <+ c(_, k, v); noted(k, v) <+ b(_, k, v);"
        " gone(k, v) <+ noted(k, v) & notin(seen(k, _))",
        f"value <= [(0, 0)]; {FROM_B}; {FROM_C}; gone(k, n) <+ value(k, n) & (n < 0)",
        f"value(k, v) <+ b(_, k, v) & notin(value(k, _)); {FROM_B}; {FROM_C}",
    ],
)
def test_two_routes_are_a_question_if_a_state_between_their_rows_lasts(rules):
    made = planned(f"  store:\n    {rules}\n" + RELAY + WRITER.format("relays(x)", DELETING))
    assert {question.kind for question in made.plan.questions} == {"two routes"}


def test_the_elements_of_a_difference_are_not_sent_for_ever():
    made = cluster(
        "noted(k, v) <+ a(_, k, v)",
        "ins = table(k=Key(int), s=SetUnion(int)); outs = table(k=Key(int), s=SetUnion(int));"
        " ins(k, {v}) <= put(k, v); outs(k, {v}) <= drop(k, v);"
        " a(x, k, v) <~ beat(_) & ins(k, n) & outs(k, y) & each(v, n.difference(y)) & servers(x)",
    )
    assert entries(made, "Wire.a")[0][0] != "plain"


def test_a_row_that_an_invariant_compares_does_not_overtake_queued_ones():
    made = cluster(
        f"{ADDING}; seen(k, v) <+ b(_, k, v); short = invariant(k=int);"
        " short(k) <= seen(k, v) & value(k, n) & (n < v)",
        "a(x, k, v) <~ put(k, v) & servers(x); b(x, k, v) <~ drop(k, v) & servers(x)",
    )
    assert entries(made, "Wire.b", "arrival") == [("queue", "full")]
