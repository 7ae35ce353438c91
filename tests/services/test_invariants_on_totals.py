"""An invariant on an aggregate costs the changes of a call, and sees the totals after that call."""

import random
from contextlib import ExitStack
from decimal import Decimal
from unittest.mock import patch

import pytest

from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.plan import plan_types
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.growing import OF_THE_COMPILER, switched_off
from tests.services.random_services import loaded
from tests.services.visits import Visits, notes_of

pytestmark = [needs_engine]

LEDGER = """\
from decimal import Decimal
from typing import Any
from bloomish import *
from bloomish import _

a, b, id, ids, m, n, v = variables("a b id ids m n v")


class Ledger(Service):
    entries = table(id=Key(int), account=int, n={type})
    voided = table(id=int)
    accounts = table(account=Key(int), rate=int)
    valid = scratch(id=int, account=int, n={type})
    doubled = scratch(id=int, account=int, n={type})
    total = scratch(account=int, v={result})
    shown = invariant(account=int, v={result})

    post = operation(id=int, account=int, n={type})
    amend = operation(id=int, account=int, n={type})
    move = operation(id=int, account=int, other=int, n={type})
    remove = operation(ids=list[int])
    void = operation(id=int)
    restore = operation(id=int)
    open = operation(id=int, account=int, n={type})

    entries(id, a, n) <+ post(id, a, n)
    entries(id, a, n) <+- amend(id, a, n)
    entries(id, a, n) <+- move(id, a, _, n)
    entries(id + 1, b, n) <+ move(id, _, b, n)
    entries(id, a, n) <- remove(ids) & each(id, ids) & entries(id, a, n)
    voided <+ void
    voided <- restore
    accounts(a, id % 3) <+- open(id, a, _)
    entries(id, a, n) <+- open(id, a, n)

    valid(id, a, n) <= entries(id, a, n) & notin(voided(id))
    doubled(id, a, {doubled}) <= entries(id, a, n)
    {head} <= {body}
    shown(a, v) <= total(a, v)
"""
"""Each total that a call changes is a violation.  So the evidence shows its value."""
ENTRIES = "entries(_, a, n)"
VALUES = {
    "int": (0, 1, -1, 5, 7, -40, 3, 2**62),
    "int | None": (None, None, None, 0, 1, -1),
    "float": (0.1, 0.2, -0.3, 1e16, -1e16, 1.0, 1e-9, 1e308),
    "Decimal": tuple(map(Decimal, ("0.10", "-0.1", "19.999", "1E+20", "1E-9", "7", "9E+37"))),
}
"""The last value of each type is rare, because it lets sums fail."""
SHAPES = [
    ("int", "sum_(n)", ENTRIES),
    ("float", "sum_(n)", ENTRIES),
    ("Decimal", "sum_(n)", ENTRIES),
    ("int | None", "sum_(n)", ENTRIES),
    ("int", "count()", ENTRIES),
    ("int", "count(n)", ENTRIES),
    ("float", "avg(n)", ENTRIES),
    ("Decimal", "avg(n)", ENTRIES),
    ("int", "min_(n)", ENTRIES),
    ("Decimal", "max_(n)", ENTRIES),
    ("int", "argmax(n, by=id)", "entries(id, a, n)"),
    ("int", "sum_(n * 2)", f"{ENTRIES} & (n != 5)"),
    ("int", "sum_(n)", "valid(_, a, n)"),
    ("int", "sum_(n)", "doubled(_, a, n)"),
    ("float", "max_(n)", "doubled(_, a, n)"),
    ("int", "count()", "doubled(_, a, _)"),
    ("int", "count()", "entries(id, a, _) & notin(voided(id))"),
    ("int", "sum_(n)", f"accounts(a, _) & or_zero({ENTRIES})"),
    ("int", "sum_(n)", f"accounts(a, 1) & {ENTRIES}"),
]
VARIANTS = [
    ("int", "sum_(n)", ENTRIES),
    ("Decimal", "sum_(n)", ENTRIES),
    ("int", "count()", ENTRIES),
    ("int", "count(n)", ENTRIES),
    ("float", "avg(n)", ENTRIES),
    ("Decimal", "max_(n)", ENTRIES),
    ("int", "sum_(n)", f"accounts(a, 1) & {ENTRIES}"),
]
"""Shapes that differ little from another one."""


def ledger(type_, aggregate, body):
    result = "int" if "count" in aggregate else type_
    head, doubled = f"total(a, {aggregate})", "n * 2" if "doubled" in body else "n"
    text = LEDGER.format(type=type_, result=result, head=head, body=body, doubled=doubled)
    return loaded(text, "Ledger")


def some_call(chance, values, size):
    id_, account = chance.randrange(size + 4), chance.randrange(3)
    value = chance.choice(values if chance.random() < 0.6 else values[:-1])
    return chance.choice(
        [
            ("post", (id_, account, value)),
            ("post", (size + chance.randrange(99), account, value)),
            ("amend", (id_, account, value)),
            ("move", (id_, account, chance.randrange(4), value)),
            ("remove", (tuple(chance.sample(range(size), chance.choice((1, 1, 5)))),)),
            ("void", (id_ % 4,)),
            ("restore", (id_ % 4,)),
            ("open", (id_, account, value)),
        ]
    )


def rows_of(values, size):
    entries = [(n, n % 2, values[n % (len(values) - 1)]) for n in range(size)]
    return {"entries": entries, "accounts": [(0, 1), (1, 1), (2, 0)], "voided": [(1,)]}


def history(visits, values, which):
    """Return what some calls find.  Two calls share a tick, and then one of them writes."""
    chance, tables, found = random.Random(1), rows_of(values, 12), []
    node = visits.start(tables, which)
    for _ in range(70):
        calls = [some_call(chance, values, 12) for _ in range(2)]
        ends = ("violation", "conflict")
        watched = sorted({visits.path(name) + end for name, _ in calls for end in ends})
        watched = [name for name in watched if name in visits.names]
        try:
            node.run(visits.inputs(calls, writes=False), watched)
        except TickFailed as failure:
            found.append(failure.message)
            node = visits.start(tables, which)
            continue
        found.append(repr(node.seen[1]))
        if not any(rows for name, rows in node.seen[1].items() if name.endswith("conflict")):
            node.run(visits.inputs(calls[:1]))
        tables = {name: node.evaluator.contents(name) for name in tables}
    return found


@pytest.mark.slow
@pytest.mark.sample(*("-".join(shape) for shape in SHAPES if shape not in VARIANTS))
@pytest.mark.parametrize(("type_", "aggregate", "body"), SHAPES)
def test_the_totals_are_those_of_the_whole_group_after_the_call(type_, aggregate, body):
    cls, values = ledger(type_, aggregate, body), VALUES[type_]
    with ExitStack() as stack:
        for name in OF_THE_COMPILER:
            stack.enter_context(switched_off(name))
        wanted = history(Visits(cls), values, "reference")
    assert sum("'shown'" in one for one in wanted) >= 8
    visits = Visits(cls)
    assert history(visits, values, "reference") == wanted
    for name in ("", "kept state"):
        with switched_off(name):
            visits.plan_anew()
            assert history(visits, values, "engine") == wanted


@pytest.mark.slow
@pytest.mark.parametrize(("type_", "aggregate", "body"), SHAPES)
def test_a_call_reads_as_few_rows_in_a_large_group_as_in_a_small_one(type_, aggregate, body):
    cls, make = ledger(type_, aggregate, body), type(VALUES[type_][-1])
    one, values = make(-1), [*map(make, range(6, 600))]
    calls = [("post", (-1, 0, one)), ("amend", (2, 1, one)), ("move", (-3, 0, 1, one))]
    calls += [("remove", ((0, 2, 3),)), ("void", (4,)), ("restore", (1,)), ("open", (6, 0, one))]
    with patch.object(plan_types, "FEW", 2):
        visits, costs = Visits(cls), []
        for size in (56, 560):
            node = visits.start(rows_of(values, size))
            for call in calls:
                work = [node.run(visits.inputs([call], writes=False)).total() for _ in range(5)]
                costs.append(work[-1])
    assert costs[: len(calls)] == costs[len(calls) :] and any(costs)
    assert not [one.text for one in notes_of(cls) if one.is_likely]
