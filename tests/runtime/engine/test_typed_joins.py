"""Composed joins on numbers, times and texts give the results and the failures of the reference.

python -m tests.runtime.engine.test_typed_joins 0 500
"""

import random
import sys
from collections import Counter
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.runtime.engine.test_work import SCALES, WORDS, evaluator, outcome
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.growing import switched_off

pytestmark = needs_engine

OF_AMOUNTS = (
    "({0} <= {1}) & ({1} < {0} + {2})",
    "({1} > {0} - {2}) & ({0} + {2} >= {1})",
    "({0} + {2} <= {1}) & ({1} - {2} <= {0} + {2})",
    "({1} == {0} + {2})",
    "({0} - {2} == {1})",
    "(abs({0} - {1}) <= {2})",
    "({2} > abs({0} - {1}))",
    "({0} - {1} < {2}) & ({1} <= {0})",
    "({0} - {1} == {2})",
    "({0} - {1} >= {2})",
    "({0} + {2} < {1})",
    "({0} <= {1}) & notin(a(_, _, {0} + {2}))",
    "a(_, g, {0} - {2})",
    "({0} == {1})",
    "({0} < {1}) & ({0} - {2} <= {1}) & ({0} - {2} < {1} + {2})",
    "({0} + {2} + {2} == {1} + {2})",
    "({0} - {1} <= {1} - {0})",
    "(z == {0} + {2} + {2}) & (z > {1})",
    "(z == ({0}, k % 2)) & (z == ({1}, n % 2))",
)
OF_TYPES = {
    "int": (
        "({0} + k == {1})",
        "({0} + {1} == n)",
        "(k - {0} < {1})",
        "(abs({0} - {1}) < k)",
        "({0} * 2 == {1} * 3)",
        "(12 // {0} == {1})",
        "(12 // {0} == 12 // {1})",
        "({0} != 0) & (12 // {0} >= {1}) & (12 // {0} <= {1} + 2)",
        "a(_, _, {0} % 3)",
        "({0} / 2 < {1})",
        "(z == {0} % 3) & (z == {1} % 2)",
    ),
    "float": ("({0} * 10 == n)", "({0} // 0.3 == {1} // 0.3)", "({0} > n)", "a(_, _, k * 0.1)"),
    "Decimal": ("({0} * 10 == n)", "({0} * 2 <= {1})", "a(_, _, k - 3)"),
    "datetime": ("({0}.date() == {1}.date())", "({0}.date() < {1}.date())"),
    "timedelta": ("({0} * 2 == {1})",),
}
OF_TEXTS = (
    "({0} == {1}.lower())",
    "({0}.upper() == {1}.strip().upper())",
    "({0}.casefold() == {1})",
    "{0}.startswith({1})",
    "{0}.lower().startswith({1})",
    "{0}.startswith({1}.strip()) & ({0} != {1})",
)
LONG_WORDS = ("", "a\0", "a long w", "a long word", "a" * 256, "a" * 300)
FURTHER = (
    "c(g, x, _)",
    "c(g, x, y) & (y > 1)",
    "c(k % 3, x, _)",
    "c(g, y, _) & (x == y + k)",
    "h(g, y) & (y > 2) & c(g, x, _)",
    "c(x, _, _) & (k // 4 == x)",
    "notin(c(_, g, _)) & (x == k)",
)
HEADS = (
    "k, n",
    "k, x",
    "g, count()",
    "n, sum_(x)",
    "k // 5, max_(v)",
    "n, avg(x)",
    "x, count(v)",
    "k + n, x % 2",
    "k * n, min_(v)",
)
SWITCHES = ("", "kept state", "totals", "ranges", "offsets", "twins", "witnesses")


def composed(chance):
    """Return a type, its usual and its extreme values, and rules."""
    type_ = chance.choice([*SCALES, "int", "str"])
    if type_ == "str":
        values, extremes, step = WORDS + LONG_WORDS, [], None
    else:
        make, step, extremes = SCALES[type_]
        values = [*map(make, range(-4, 8))]
    pair = chance.sample(["v", "w"], 2)
    tests = (*(OF_AMOUNTS if step else OF_TEXTS), *OF_TYPES.get(type_, ()) * 2)
    test = chance.choice(tests).format(*pair, step)
    start = chance.choice(("a(n, g, w)", "a(n, _, w)", "put_a(n, g, w)", "put_a(n, _, w)"))
    body = [start, "a(k, g, v)", test, chance.choice(FURTHER)]
    if chance.random() < 0.3:  # only totals
        body = ["put_a(n, g, _)", "a(k, g, v)", body[-1]]
    chance.shuffle(body)
    helper = "h = scratch(g=int, n=int); h(g, count()) <= a(_, g, _)"
    rules = f"{helper}; out({chance.choice(HEADS)}) <= {' & '.join(body)}"
    if chance.random() < 0.3:  # this rule only asks whether a row exists
        rules += f"; out(n, None) <= put_a(n, g, w) & a(k, g, v) & {test}"
    return type_, values, extremes, rules


def history(node, seed, values, extremes, errors):
    """Return the result after each tick, or None if it fails.  A failed step is undone.

    Add the messages to `errors`.
    """
    chance, stored, results = random.Random(seed), [], []
    for step in range(24):
        drawn = chance.choice([*values, *extremes * 2 * (step > 14)])
        new, old = (step, chance.randrange(2), drawn), chance.sample(stored, len(stored) // 7)
        before = node.snapshot()
        node.insert("put_a", [new])
        node.insert("drop_a", old)
        node.insert("put_c", [(chance.randrange(3), chance.randrange(2), chance.randrange(4))])
        results += (
            first := outcome(node, errors),
            None if first is None else outcome(node, errors),
        )
        if results[-1] is None:
            node.restore(before)
        else:
            stored = [one for one in (*stored, new) if one not in old]
    return results


def compare(folder, seed, counts):
    chance = random.Random(f"typed joins/{seed}")
    type_, values, extremes, rules = composed(chance)
    reference, errors = evaluator(folder, rules, type_, which="reference"), ([], [])
    wanted = history(reference, seed, values, extremes, [])
    counts.update({"with rows": any(wanted), "failing": None in wanted})
    for switch, own in zip(("", chance.choice(SWITCHES[1:])), errors, strict=True):
        with switched_off(switch):
            node = evaluator(folder, rules, type_)
        found = history(node, seed, values, extremes, own)
        assert repr(found) == repr(wanted), (type_, rules, switch)
        if not switch:
            counts.update(shortcuts(node.plan))
    assert errors[0] == errors[1], (type_, rules, switch)


def shortcuts(plan):
    """Return the names of the optimisations that a plan uses."""
    deltas = [delta for rule in plan.rules for delta in rule.deltas]
    paths = [*(rule.full for rule in plan.rules), *(delta.steps for delta in deltas)]
    orders = [step.order for path in paths for step in path if getattr(step, "order", None)]
    used = {
        "shifts": any(order.safe for order in orders),
        "one bound": any(bool(order.least) != bool(order.most) for order in orders),
        "two bounds on one side": any(
            max(len(order.least), len(order.most)) > 1 for order in orders
        ),
        "computed": any(not one.is_hashed for spec in plan.relations for one in spec.computed),
        "prefixes": any(bound.is_prefix for order in orders for bound in order.least),
        "witnesses": any(order.witness_tests for order in orders),
        "twins": any(delta.twins for delta in deltas),
        "hashes": any(order.equal for order in orders),
        "totals of joins": any(rule.is_optional and len(rule.reads) > 1 for rule in plan.rules),
    }
    return Counter({name: int(is_used) for name, is_used in used.items()})


@pytest.mark.slow
def test_composed_joins_agree_with_the_reference(tmp_path):
    counts = Counter()
    for seed in range(80):
        compare(tmp_path, seed, counts)
    assert all(counts.values()), counts


@pytest.mark.campaign
def test_many_composed_joins_agree(tmp_path, many_seeds):
    for seed in many_seeds:
        compare(tmp_path, seed, Counter())


if __name__ == "__main__":
    found = Counter()
    with TemporaryDirectory() as name:
        for number in range(*map(int, sys.argv[1:])):
            compare(Path(name), number, found)
    print(dict(found))
