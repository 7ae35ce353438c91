"""If rules read only the first ranks of `index`, a change is cheap, and no result differs."""

import random

import pytest

from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.plan import plan_types, top_k
from bloomish.runtime.evaluate.row_selection import Comparison, Selection
from tests.runtime.engine.test_work import assert_flat, evaluator, work
from tests.runtime.evaluate.test_agreement import needs_engine

pytestmark = needs_engine


def ranking(head, reader="ranking(g, k, n) & (n < 3)", columns="g=int, k=int, n=int"):
    return f"ranking = scratch({columns}); ranking({head}) <= a(k, g, v); out(g, k) <= {reader}"


PLAIN = "g, k, index(v, per=g)"
CUT = {
    "the first three": (3, ranking(PLAIN)),
    "the values": (3, ranking("g, v, index(0 - v, per=g)")),
    "no ties": (5, ranking("g, k, index((v, k), per=g)", "ranking(g, k, n) & (4 >= n)")),
    "the second": (2, ranking(PLAIN, "ranking(g, k, 1)")),
    "the last but the first": (1, ranking(PLAIN, "b(g, k) & notin(ranking(g, k, 0))")),
    "only the ranks": (9, ranking("g, 0, index(v, per=g)", "ranking(g, _, k) & (k < 9)")),
    "one group": (3, ranking("g, k, index(v)")),
    "a hidden group": (3, ranking("v, k, index(v, per=g)")),
    "the rank first": (3, ranking("index(v, per=g), k, g", "ranking(n, k, g) & (n < 3)")),
    "a key of the table": (
        3,
        ranking("k, g, index(v, per=g)", "ranking(k, g, n) & (n <= 2)", "k=Key(int), g=int, n=int"),
    ),
    "the rank as a key": (
        3,
        ranking(
            "g, index((v, k), per=g), k",
            "ranking(g, n, k) & (n < 3)",
            "g=Key(int), n=Key(int), k=int",
        ),
    ),
    "two readers": (41, ranking(PLAIN) + "; out(n, k) <= ranking(_, k, n) & (n == 40)"),
}
WHOLE = {
    "the last ranks": ranking(PLAIN, "ranking(g, k, n) & (n > 3)"),
    "a reader of all": ranking(PLAIN) + "; out(k, 0) <= ranking(_, k, _) & b(k, _)",
    "a limit from a table": ranking(PLAIN, "ranking(g, k, n) & b(g, x) & (n < x)"),
    "a conversion": ranking(PLAIN, columns="g=int, k=float, n=int"),
    "a key that ties break": ranking(
        "g, index(v, per=g), k", "ranking(g, n, k) & (n < 3)", "g=Key(int), n=Key(int), k=int"
    ),
    "a second rule": ranking(PLAIN) + "; ranking(g, k, 0) <= b(g, k)",
}


def cuts_in(node):
    return [node.plan.rules[one.rule].aggregate.cut for one in node.plan.cuts]


@pytest.mark.parametrize("name", CUT)
def test_a_change_at_the_top_costs_the_same_in_a_larger_group(tmp_path, name):
    def cost(size):
        node = evaluator(tmp_path, CUT[name][1])
        assert cuts_in(node) == [CUT[name][0]]
        work(node, put_a=[(n, n % 2, n) for n in range(size)], put_b=[(0, 0), (0, 2)])
        costs = []
        for n in range(1, 5):
            best, worst = (-n, 0, -n), (size + n, 0, size + n)
            costs += [work(node, put_a=[best, worst]), work(node, drop_a=[best, worst])]
        return max(costs[2:])

    assert_flat(cost)


@pytest.mark.parametrize("name", WHOLE)
def test_no_cut_is_made_where_a_rule_or_a_failure_would_show_it(tmp_path, name):
    assert not cuts_in(evaluator(tmp_path, WHOLE[name]))


def test_a_queue_is_read_in_full_only_twice(tmp_path):
    node, size = evaluator(tmp_path, ranking(PLAIN)), 1000
    work(node, put_a=[(n, 0, n) for n in range(size)])
    costs = [work(node, drop_a=[(n, 0, n)]) for n in range(size - 3)]
    assert sum(cost > 30 for cost in costs) == 2
    assert node.contents("out") == [(0, n) for n in range(size - 3, size)]


def test_a_row_that_ties_with_many_moves_no_other_row(tmp_path):
    def cost(size):
        node = evaluator(tmp_path, ranking(PLAIN))
        work(node, put_a=[(n, 0, n % 2) for n in range(size)])
        return [work(node, put_a=[(size + n, 0, 0)]) for n in range(3)][-1]

    assert_flat(cost)


def test_a_ranking_within_a_group_that_the_head_lacks_follows_the_change(tmp_path):
    def cost(size):
        node = evaluator(tmp_path, "out(k, index(v, per=g)) <= a(k, g, v)")
        work(node, put_a=[(n, n // 5, n) for n in range(size)])
        return work(node, put_a=[(-1, 3, -1)])

    assert_flat(cost)


def test_a_client_finds_the_rows_behind_the_cut(tmp_path):
    node = evaluator(tmp_path, ranking(PLAIN))
    work(node, put_a=[(n, 0, n) for n in range(100)])
    (steps,) = node.select([Selection("ranking", (Comparison(1, "==", 70),))])
    assert [row for rows in steps for row in rows] == [(0, 70, 70)]
    before = node.snapshot()
    work(node, drop_a=[(0, 0, 0)])
    assert node.count("ranking") == 99 and node.contents("ranking")[-1] == (0, 99, 98)
    node.restore(before)
    assert node.count("ranking") == 100
    assert node.fired() >= {rule.name for rule in node.program.rules if rule.head == "ranking"}


def asked(head, body="ask(x, g) & a(k, g, v)"):
    ranks = f"ranking = scratch(x=int, k=int, n=int); ranking({head}) <= {body}"
    return f"{ranks}; out(x, k) <= ranking(x, k, n) & (n < 3)"


CALLS = {
    "one group": asked("x, k, index(v, per=(x, g))"),
    "all rows": asked("x, k, index(0 - v, per=x)", "ask(x, _) & a(k, _, v) & (k > 2)"),
    "each group": asked("g, k, index(v, per=g)", "ask(_, _) & a(k, g, v)"),
}
OTHER_CALLS = {
    "several groups together": asked("x, k, index(v, per=x)"),
    "a test of the call": asked("x, k, index(v, per=(x, g))", "ask(x, g) & a(k, g, v) & (k > x)"),
}


@pytest.mark.parametrize("name", CALLS)
def test_a_call_does_not_rank_a_large_group_again(tmp_path, name):
    def cost(size):
        node = evaluator(tmp_path, CALLS[name])
        work(node, put_a=[(n, n % 2, n) for n in range(size)])
        return max([work(node, ask=[(0, 0)], put_a=[(-n, 0, -n)]) for n in range(1, 8)][4:])

    assert_flat(cost)


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("name", CALLS | OTHER_CALLS)
def test_calls_get_the_ranks_of_the_reference(tmp_path, monkeypatch, name):
    monkeypatch.setattr(plan_types, "FEW", 1)
    rules, chance = (CALLS | OTHER_CALLS)[name], random.Random(name)
    nodes = [evaluator(tmp_path, rules, which=one) for one in ("engine", "reference")]
    rows = [(key, key % 2, chance.randrange(60)) for key in range(140)]
    for node in nodes:
        work(node, put_a=rows[:100])
    for step in range(40):
        calls = [(chance.randrange(3), chance.randrange(2)) for _ in range(1 + step // 30)]
        for node in nodes:
            work(node, put_a=[rows[100 + step]], drop_a=rows[2 * step : 2 * step + 2])
            node.insert("ask", calls)
            node.tick()
        for collection in ("out", "ranking"):
            assert nodes[0].contents(collection) == nodes[1].contents(collection), step


def test_cuts_can_be_switched_off(tmp_path, monkeypatch):
    monkeypatch.setattr(top_k, "LARGEST_CUT", 0)
    assert not cuts_in(evaluator(tmp_path, ranking(PLAIN)))


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("few", [0, plan_types.FEW])
@pytest.mark.parametrize("name", [*CUT, "the last ranks"])
def test_results_are_those_of_the_reference(tmp_path, monkeypatch, name, few):
    monkeypatch.setattr(plan_types, "FEW", few)
    rules = CUT[name][1] if name in CUT else WHOLE[name]
    nodes = [evaluator(tmp_path, rules, which=one) for one in ("engine", "reference")]
    chance, stored = random.Random(f"{name} {few}"), {}
    for step in range(60):
        spread = (1000, 30, 3)[step // 20]  # ever more ties
        count = 150 if step % 20 == 0 else chance.choice([0, 1, 1, 6])
        new = {chance.randrange(10**6) for _ in range(count)} - stored.keys()
        rows = {
            "put_a": [(key, chance.randrange(2), chance.randrange(spread)) for key in new],
            "put_b": [stored[key][1::-1] for key in chance.sample(sorted(stored), bool(stored))],
        }
        # Rows mostly leave at one end, so that those from far behind move up.
        by_value = sorted(stored.values(), key=lambda row: row[2], reverse="values" in name)
        leaving = len(stored) - step // 20 if step % 20 == 19 else chance.choice([0, 1, 2, 15])
        rows["drop_a"] = (by_value if step % 3 else [*stored.values()])[:leaving]
        for node in nodes:
            work(node, **rows)
        if step % 4 == 0:
            assert nodes[0].contents("ranking") == nodes[1].contents("ranking"), step
        assert nodes[0].contents("out") == nodes[1].contents("out"), step
        stored = {key: row for key, row in stored.items() if row not in rows["drop_a"]}
        stored |= {row[0]: row for row in rows["put_a"]}
        nodes[0].save_memory(0, step % 5 == 0)  # frees the values that only the ranks have


def test_a_value_that_fails_behind_the_cut_still_fails_the_tick(tmp_path):
    node = evaluator(tmp_path, ranking("g, k, index(0 - 9000 // v, per=g)"))
    work(node, put_a=[(n, 0, n) for n in range(1, 100)])
    work(node, put_a=[(100, 0, 100)])
    with pytest.raises(TickFailed, match="by zero"):
        work(node, put_a=[(101, 0, 0)])
