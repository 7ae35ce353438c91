"""An invariant that joins a written table with itself reads only the rows that could violate it."""

import random
from contextlib import nullcontext
from unittest.mock import patch

import pytest

from bloomish.analysis.services.compiler import magic_sets
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.plan import plan_types
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.random_services import loaded
from tests.services.visits import Visits, notes_of

pytestmark = needs_engine

STAFF = """\
from bloomish import *
from bloomish import _

a, b, g, m, n, row, rows, s, t = variables("a b g m n row rows s t")


@function
def halved(n: int) -> int:
    return 1000 // n


class Staff(Service):
    staff = table(id=Key(int), team=int, mail=str, rank=int)
    wrong = invariant(one=int, other=int)

    put = operation(id=int, team=int, mail=str, rank=int)
    load = operation(rows=list[int])
    remove = operation(id=int)

    staff <+- put
    staff(a, 0, formatted("new{{}}", a), a * 9) <+- load(rows) & each(a, rows)
    staff(a) <- remove(a)
    wrong({head}) <= {body}
"""
PAIR = "staff(a, g, s, m) & staff(b, g, t, n) & (a != b)"
RULES = {
    "texts": (
        f"{PAIR} & (s.lower() == t.lower())",
        lambda one, other: one[2].lower() == other[2].lower(),
    ),
    "near": (f"{PAIR} & (m <= n) & (n < m + 2)", lambda one, other: 0 <= other[3] - one[3] < 2),
    "product": (f"{PAIR} & (m * 2 == n * 2)", lambda one, other: one[3] == other[3]),
    "no head": ("staff(_, g, _, _) & notin(staff(_, g, _, 0))", None),
}
"""The body of each rule, and for two members of a team whether they violate it."""


def staff(body):
    return loaded(STAFF.format(head="a, b" if "a != b" in body else "g, g", body=body), "Staff")


def violations(name, rows):
    _, clashes = RULES[name]
    if clashes is None:
        return {(row[1], row[1]) for row in rows} - {(r[1], r[1]) for r in rows if r[3] == 0}
    pairs = ((one, other) for one in rows for other in rows if one != other and one[1] == other[1])
    return {(one[0], other[0]) for one, other in pairs if clashes(one, other)}


def shown(visits, node, name, *args):
    """Return what a call violates, and the rows that it visits.  The call writes nothing."""
    watched = [one for one in visits.names if one.startswith(f"{visits.path(name)}violation")]
    work = node.run(visits.inputs([(name, args)], writes=False), watched)
    return [row for one in sorted(watched) for row in node.seen[1][one]], work.total()


def members(size):
    return [(n, 0, f"mail{n}", n * 9) for n in range(size)]


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("name", RULES)
def test_a_write_costs_the_same_in_a_larger_team(name):
    visits, costs = Visits(cls := staff(RULES[name][0])), []
    for size in (200, 2000):
        node = visits.start({"staff": members(size)})
        calls = [("put", 7, 0, "other", 63), ("put", -1, 0, "MAIL9", 81), ("remove", 7)] * 4
        costs.append(max([shown(visits, node, *call)[1] for call in calls][-3:]))
    assert 0 < costs[1] <= costs[0] and not any(one.is_likely for one in notes_of(cls))


@pytest.mark.slow
@pytest.mark.parametrize("name", RULES)
def test_a_call_with_many_rows_does_not_compare_each_with_each(name):
    visits, size = Visits(staff(RULES[name][0])), 1500
    node = visits.start({"staff": members(size)})
    found, work = shown(visits, node, "load", tuple(range(size // 2, 2 * size)))
    assert not found and work < 100 * size


@pytest.mark.slow
@pytest.mark.parametrize("name", RULES)
def test_a_call_is_refused_if_it_adds_a_violation(name):
    chance, refused = random.Random(name), 0

    def some_row(id_):
        return id_, chance.randrange(3), chance.choice("aAbBcde"), chance.randrange(6)

    with patch.object(plan_types, "FEW", 0):
        visits = Visits(staff(RULES[name][0]))
        for _ in range(60):
            rows, id_ = [*map(some_row, range(7))], chance.randrange(9)
            new = [some_row(id_)] * (chance.random() < 0.7)
            call = ("put", *new[0]) if new else ("remove", id_)
            after = [row for row in rows if row[0] != id_] + new
            found, _ = shown(visits, visits.start({"staff": rows}), *call)
            assert bool(found) == bool(violations(name, after) - violations(name, rows)), rows
            refused += bool(found)
    assert 3 < refused < 57


@pytest.mark.slow
@pytest.mark.parametrize("narrows", [True, False])
def test_a_test_fails_only_for_a_row_that_the_whole_rule_matches(narrows):
    plain = patch.object(magic_sets, "pushdown_conditions", lambda *_: [])
    with nullcontext() if narrows else plain:
        whole = Visits(staff(f"{PAIR} & (halved(m) == halved(n))"))
        guarded = Visits(staff(f"{PAIR} & (halved(m) == halved(n)) & notin(staff(_, 1, t, _))"))
    rows = [(1, 0, "failing", 0), (2, 1, "failing", 5)]
    assert not shown(whole, whole.start({"staff": rows}), "put", 3, 1, "", 7)[0]
    assert not shown(guarded, guarded.start({"staff": rows}), "put", 3, 0, "failing", 7)[0]
    with pytest.raises(TickFailed, match="halved"):
        shown(whole, whole.start({"staff": rows}), "put", 3, 0, "", 7)
