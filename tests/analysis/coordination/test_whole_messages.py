"""Whether the rows of one message take one tick or take turns, and what the plan says about it."""

import pytest

from bloomish import coordinate, simulate
from tests.analysis.coordination.case_files import Case

pytestmark = pytest.mark.slow
TEXT = """\
  server * {servers}:
    {server}
  client:
    send = input(k=int, v=tuple[int, ...])
    {client}
"""
LIST = "a(x, k, v) <~ send(k, n) & each(v, n) & servers(x)"
NUMBERED = "a(x, k, v) <~ send(_, n) & each(v, n, position=k) & servers(x)"
POSTINGS = "a(x, k, 0 - k) <~ send(k, _) & servers(x); a(x, k, k) <~ send(k, _) & servers(x)"
SWAP = "b(x, k, 0) <~ send(k, _) & servers(x); " + LIST
SNAPSHOT = (
    "noted(k, v) <+ send(k, n) & each(v, n); a(x, k, v) <~ beat(_) & noted(k, v) & servers(x)"
)
REPLACING = "seen(k, v) <- a(_, k, _) & seen(k, v); seen(k, v) <+ a(_, k, v)"
COUNTING = "other <= [(4, 0)]; other(v, n + 1) <+- a(_, _, v) & other(v, n)"
ROWS = [(7, 4), (7, 5), (7, 6)]


def cluster(server, client, servers=1):
    text = TEXT.format(server=server, client=client, servers=servers)
    return Case("", text.replace("; ", "\n    "), {}).cluster()


def rows_after(program, table, *lists):
    """Return a table of the server after some inserts.  The simulator's judge sees the run."""
    found = []

    @simulate(program, coordinate=True, seeds=[0], faults="none")
    def play(run):
        for values in lists:
            run.insert("client-0", "send", (7, values))
            run.go(2.5)
        found.extend(run.rows("server-0", table))

    play()
    return sorted(found)


WHOLE = {
    "a list replaces another": (REPLACING, LIST, 1, ROWS),
    "the same, in a log": (f'{REPLACING}; assume("copies", seen)', LIST, 3, ROWS),
    "only the others are deleted": (
        "seen(k, v) <- a(_, k, _) & seen(k, v) & notin(a(_, k, v)); seen(k, v) <= a(_, k, v)",
        LIST,
        1,
        ROWS,
    ),
    "a list by position": (
        "seen = table(k=Key(int), v=int, durable=True); "
        "seen(k, v) <- a(_, _, _) & seen(k, v); seen(k, v) <+ a(_, k, v)",
        NUMBERED,
        1,
        [(0, 4), (1, 5), (2, 6)],
    ),
    "another channel clears the list": (
        "seen(k, v) <- b(_, k, _) & seen(k, v); seen(k, v) <+ a(_, k, v)",
        SWAP,
        1,
        ROWS,
    ),
    "two rules send a sum of zero": (
        "view(k, sum_(v)) <= a(_, k, v); seen(k, v) <+ a(_, k, v) & view(k, 0); "
        "gone(k, v) <+ view(k, v) & (v != 0)",
        POSTINGS,
        1,
        [(7, -7), (7, 7)],
    ),
    "a total must fit": (
        "seen = table(k=Key(int), v=int, durable=True); seen <= [(7, 12)]; "
        "view(k, sum_(v)) <= a(_, k, v); seen(k, n - v) <+- view(k, v) & seen(k, n) & (n >= v)",
        LIST,
        1,
        [(7, 9)],
    ),
}


@pytest.mark.parametrize("name", WHOLE)
def test_a_message_stays_whole_if_the_rules_need_that(name):
    server, client, servers, rows = WHOLE[name]
    program = cluster(server, client, servers)
    made = coordinate(program)
    assert made.strict_status == 0 and "Wire.a" in made.whole and not made.plan.warnings
    assert any(one.has_log for one in made.plan.insertions) == (servers > 1)
    assert rows_after(program, "seen", (1, 2), (4, 5, 6)) == rows


def test_no_row_comes_between_the_writes_of_one_insert():
    writes = "value(k, v) <+- a(_, k, v)"
    assert coordinate(cluster(writes, NUMBERED)).whole == {"Wire.a"}
    assert not coordinate(cluster(f'{writes}; assume("apart", a)', NUMBERED)).whole


def test_the_snapshot_of_a_timer_stays_whole_and_the_plan_says_that_it_piles_up():
    program = cluster(REPLACING, SNAPSHOT)
    (warning,) = coordinate(program).plan.warnings
    assert "pile up for a node that is down" in warning
    assert rows_after(program, "seen", (4, 5, 6)) == ROWS


TURNS = {
    "two rows for one key": (COUNTING, NUMBERED, (4, 4), [(4, 2)]),
    "two rules for one key": (
        "other <= [(7, 1)]; other(k, n * 2 + v) <+- a(_, k, v) & other(k, n)",
        POSTINGS,
        (),
        [(7, -3)],
    ),
    "the first row wins": (
        "other(k, v) <+ a(_, k, v) & notin(other(k, _))",
        LIST,
        (4, 5),
        [(7, 4)],
    ),
    "one row raises": ("other(k, 6 // v) <+- a(_, k, v)", NUMBERED, (0, 3), [(1, 2)]),
}


@pytest.mark.parametrize("name", TURNS)
def test_rows_that_may_meet_take_turns(name):
    server, client, values, rows = TURNS[name]
    program = cluster(server, client)
    made = coordinate(program)
    assert made.status == (name == "one row raises") and not made.whole
    if not made.status:
        assert rows_after(program, "other", values) == rows


@pytest.mark.parametrize(
    ("needing", "verb"),
    [
        ("seen(k, v) <- a(_, _, _) & seen(k, v); seen(k, v) <+ a(_, k, v)", "replaces server.seen"),
        ("seen(0, count()) <+ a(_, k, _)", "aggregates"),
    ],
)
def test_rows_that_meet_and_are_needed_together_are_a_question(needing, verb):
    made = coordinate(cluster(f"{COUNTING}; {needing}", NUMBERED))
    (question,) = made.plan.questions
    assert verb in question.text and "one row for each key" in question.fix
    assert made.runs and not made.whole


def test_a_delete_of_the_rows_that_a_list_names_replaces_no_table():
    naming = "seen(k, n) <- a(_, k, v) & each(n, (v, v + 1)) & seen(k, n); seen(k, v) <+ a(_, k, v)"
    assert not coordinate(cluster(f"{COUNTING}; {naming}", NUMBERED)).plan.questions


def test_a_forced_mechanism_asks_instead():
    made = coordinate(cluster(REPLACING, LIST), "fifo")
    (question,) = made.plan.questions
    assert "`fifo=True`" in question.fix and not made.whole


def test_a_message_stays_whole_if_nothing_proves_that_turns_cannot_show():
    flush = (
        "other(k, v) <+- send(_, n) & each(v, n, position=k); "
        "other(k, v) <- beat(_) & other(k, v); a(x, k, v) <~ beat(_) & other(k, v) & servers(x)"
    )
    writes = "value(k, v) <+- a(_, k, v)"
    made = coordinate(cluster(writes, flush))
    assert (made.status, made.whole) == (0, {"Wire.a"})
    apart = coordinate(cluster(f'{writes}; assume("apart", a)', flush))
    assert apart.status == 0 and not apart.whole


def test_the_plan_asks_if_no_row_of_a_message_may_be_taken():
    server = "view(k, 0) <= a(_, k, v) & seen(k, v); seen(k, v) <+ a(_, k, v) & notin(view(k, _))"
    (question,) = coordinate(cluster(server, LIST)).plan.questions
    assert "tests all rows of Wire.a" in question.text
    assert question.fix.endswith('write `assume("apart", a)`')
    assert not coordinate(cluster(f'{server}; assume("apart", a)', LIST)).plan.questions
    each = server.replace("view(k, 0)", "view(k, v)").replace("view(k, _)", "view(k, v)")
    assert not coordinate(cluster(each, LIST)).plan.questions
