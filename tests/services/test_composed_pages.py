"""Composed queries with `first` give the pages of a service that has no ordered index."""

import random
from datetime import date
from itertools import product

import pytest

from bloomish.programs.serving.records import Boundary
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.growing import switched_off
from tests.services.random_services import loaded
from tests.services.visits import Visits

pytestmark = needs_engine

SOURCE = """\
import datetime
from datetime import date
from bloomish import *

a, b, given, i, j, k = variables("a b given i j k")

class Pages(Service):
    rows = table(k=Key(int), a={a}, b={b})
    totals = scratch(a=Key({a}), b=Key({b}), k=int)
    totals(a, b, {total}) <= rows(k, a, b)
    marks = table(k=int, j=int)
    last, big = scratch(k=int, j=int), scratch(k=int)
    last(k, max_(j)) <= marks(k, j)
    big(k) <= marks(k, j) & (j > 1)
"""
QUERY = """
    {name} = query(given={given}).returns(a={a}, b={b}, k=int).first(2, by={by})
"""
OWN = """\
    {name}_own = scratch(k=int)
    {name}_own(k) <= {name}(given) & marks(k, j) & rows(j, given, _)
"""
HALVES = (
    *(("marks(k, j)", "marks(k, _)"), ("last(k, j)", "marks(k, _)"), ("last(k, j)", "last(k, _)")),
    *(("marks(k, j) & (j > 1)", "big(k)"), ("big(k)", "big(k)"), ("marks(j, k)", "marks(_, k)")),
    *(("marks(k, k)", "marks(k, k)"), ("marks(k, 1)", "marks(k, 1)")),
    *(("{name}_own(k)", "{name}_own(k)"), ("marks(k, _)", "{name}_own(k)")),
)
"""What one rule of a left join matches, and what the other one negates."""
VALUES = {
    "int": [-(2**63), 0, 1, 2, 2**60, 2**60 + 1],
    "str": ["", "\0", "customer", "customer 1", "customer 12", "é", "x" * 300, "x" * 300 + "y"],
    "date": [date.min, date(2030, 1, 1), date(2030, 1, 2)],
    "bool": [False, True],
}


def some_union(chance, name, body, tests, values):
    """Return the heads and bodies of several rules: those of left joins, or nearly so."""
    joins = []
    for variable in "ji"[: chance.choice((0, 1, 1, 1, 2))]:
        match, absent = chance.choice(HALVES)
        if chance.random() < 0.3:  # the halves may leave a gap
            absent = chance.choice(HALVES)[1]
        halves = [f" & {match}".replace("j", variable), f" & notin({absent})"]
        joins.append(chance.sample(halves, 2))
    joins = joins or [chance.choices(tests, k=chance.choice((2, 3)))]
    has_constants = chance.random() < 0.5
    for parts in product(*joins):
        own = body + "".join(parts).format(name=name) + chance.choice([""] * 20 + tests)
        head = ["a", "b", chance.choice(["k"] * 5 + ["0", "count()", "j" if "j" in own else "k"])]
        if has_constants and (place := chance.randrange(3)) < 2:
            head[place] = chance.choice([*map(repr, values[place]), *["given"] * (place == 0)])
        yield ", ".join(head), own


def composed(chance):
    """Return a service, the values of the columns `a` and `b`, and the order of each query."""
    plain = {column: chance.choice([*VALUES]) for column in "ab"}
    optional = chance.choice(("a", "ab", "ab", "b"))
    types = {column: plain[column] + " | None" * (column in optional) for column in plain}
    values = [VALUES[plain[column]] + [None, None] * (column in optional) for column in plain]
    tests = ["", "", " & (k != 3)", *(f" & ({column} != None)" for column in optional)]
    tests += [" & (a < given)", " & (a >= given)"] * (plain["a"] != "bool")
    tests += [" & a.startswith(given)"] * 3 * (plain["a"] == "str")
    text = SOURCE.format(total=chance.choice(("count()", "sum_(k % 3)")), **types)
    orders = {}
    for name in map("page{}".format, range(8)):
        columns = chance.choice(("a", "a", "b", "ab", "ba", "ak", "ka", "abk"))
        by = tuple(chance.choice(("", "-")) + column for column in columns)
        body = chance.choice(["rows(k, a, b)"] * 2 + ["totals(a, b, k)"]) + chance.choice(tests)
        rules = [(f"a, b, {chance.choice(('k', 'k', 'count()'))}", body)]
        if len(orders) % 2:
            rules = [*some_union(chance, name, body, tests, values)]
        text += QUERY.format(name=name, given=plain["a"], by=by, **types)
        text += OWN.format(name=name) * any("_own" in body for _, body in rules)
        for head, body in rules:
            text += f"    {name}.answer({head}) <= {name}(given) & {body}\n"
        orders[name] = ["abk".index(column) for column in dict.fromkeys(columns + "abk")], len(by)
    return text, values, orders


def page(visits, node, name, *args):
    """Return the rows of a page, and the next one."""
    ranks = f"{visits.path(name)}ranks"
    node.run({"serving.local.call": [("id", name, args)]}, [ranks])
    return [row for _, rank, row in node.seen[1][ranks] if rank <= 2]


def compare(seed):
    chance = random.Random(f"pages/{seed}")
    text, values, orders = composed(chance)
    tables = {"rows": [(k, *map(chance.choice, values)) for k in range(24)]}
    tables["marks"] = sorted({(chance.randrange(24), chance.randrange(4)) for _ in range(16)})
    with switched_off(""):
        indexed = Visits(loaded(text, "Pages"))
        node = indexed.start(tables)
    with switched_off("ordered indexes"), switched_off("ranges"):
        plain = Visits(loaded(text, "Pages"))
        plain_node = plain.start(tables)
    for name, (places, declared) in [*orders.items()] * 2:
        given = chance.choice([value for value in values[0] if value is not None])
        start = (None, None)
        for _ in range(16):
            wanted = page(plain, plain_node, name, given, *start)
            assert page(indexed, node, name, given, *start) == wanted, (text, name, given, start)
            if not wanted:
                break
            prefix = tuple(wanted[-1][place] for place in places[: chance.choice((1, 2, 3, 3, 3))])
            boundary = Boundary(prefix, chance.random() < 0.2).for_rows_of(3)
            of_older_client = wanted[-1] if declared == 1 else ((wanted[-1],), None)
            start = (prefix[0], chance.choice((boundary, boundary, of_older_client)))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_an_index_changes_no_page(seed):
    compare(seed)


@pytest.mark.campaign
def test_an_index_changes_no_page_of_many_services(many_seeds):
    for seed in many_seeds:
        compare(seed)
