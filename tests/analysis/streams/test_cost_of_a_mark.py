"""A mark costs as much as the windows that it closes, however many rows are open."""

from dataclasses import replace

import pytest

from bloomish import (
    Cluster,
    Program,
    _,
    assume,
    coordinate,
    count,
    each,
    function,
    input,
    ir,
    output,
    table,
    variables,
)
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import variables_of
from bloomish.runtime.evaluate.evaluators import make_evaluator

back, i, t = variables("back i t")
VISITS = []


@function
def visit(value: int) -> bool:
    VISITS.append(value)
    return True


class Hopping(Program):
    given = input(id=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    rows = table(id=int, time=int)
    result = output(window=int, rows=int, final=True)

    rows(i, t) <= given(i, t) & visit(i)
    result(t // 10_000 - back, count()) <= rows(_, t) & each(back, (0, 1))


class Scanning(Hopping):
    """Looks at all rows for each mark, which shows that the count would notice."""

    old = output(id=int)
    old(i) <= Hopping.watermark(back) & Hopping.rows(i, t) & (t < back - 50_000)


def counting(rule):
    """Return a rule that notes each row that an atom finds, and each comparison."""
    body = []
    for number, one in enumerate(rule.body):
        if is_positive(one):
            names = (f"any_{number}_{place}" for place in range(len(one.args)))
            pairs = zip(one.args, names, strict=True)
            one = replace(one, args=tuple(ir.Var(n) if x == ir.Wild() else x for x, n in pairs))
        values = ir.TupleExpr(tuple(map(ir.Var, sorted(variables_of(one)))))
        noted = ir.Call("visit", (ir.Size(values),))
        if is_positive(one):
            body += (one, ir.Condition(noted))
        elif isinstance(one, ir.Condition) and getattr(one.test, "op", "==") != "==":
            body.append(ir.Condition(ir.When(noted, one.test, ir.Const(False))))
        else:
            body.append(one)
    return replace(rule, body=tuple(body))


def visits(program, open_rows):
    """Count the visits of a mark that closes nothing, and of one that closes 20 rows."""
    deployed = coordinate(Cluster(node=program)).deployed
    rules = deployed.deployment.roles[0].program
    rules = replace(rules, rules=tuple(map(counting, rules.rules)))
    node = make_evaluator(rules, deployed.externals["node"], node="node-0", which="engine")

    def after(name, rows):
        VISITS.clear()
        node.insert(name, rows)
        while node.tick().again:
            pass
        return len(VISITS)

    after("given", [(n, n) for n in range(20)] + [(n, 40_000 + n) for n in range(open_rows)])
    after("watermark", [(1,)])
    counts = after("watermark", [(2,)]), after("watermark", [(20_000,)])
    assert node.contents("result") == [(-1, 20), (0, 20)]
    return counts, node.count("rows")


@pytest.mark.slow
def test_a_mark_visits_the_same_rows_at_two_sizes_of_the_open_windows():
    pytest.importorskip("bloomish._engine")
    (few, left), (many, more_left) = visits(Hopping, 50), visits(Hopping, 5_000)
    assert few == many and few[0] < 50 < few[1] and (left, more_left) == (50, 5_000)
    assert visits(Scanning, 5_000)[0][0] > 5_000
