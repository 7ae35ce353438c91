"""A node does not sleep while an empty tick would derive more."""

import pytest

from bloomish import Key, Max, Program, _, count, input, notin, scratch, table, variables
from bloomish.checks.empty_tick_detection import rules_needing_empty_tick
from bloomish.runtime.evaluate.evaluators import make_evaluator

k, n = variables("k n")


class Late(Program):
    put = input(k=int)
    seen = table(k=int)
    late = table(k=int)
    seen(k) <= put(k)
    late(k) <= seen(k) & notin(put(k))


class ThroughAStep(Program):
    put = input(k=int)
    seen = table(k=int)
    step = scratch(k=int)
    late = table(k=int)
    seen(k) < +put(k)
    step(k) < +put(k)
    late(k) <= seen(k) & notin(step(k))


class Total(Program):
    put = input(k=int)
    seen = table(k=int)
    both = scratch(k=int)
    total = scratch(n=int)
    late = table(k=int)
    seen(k) <= put(k)
    both(k + 1) <= put(k)
    both(k) <= seen(k)
    total(count()) <= both(_)
    late(n) <= total(n) & (n == 1)


class Prompted(Program):
    put = input(k=int)
    other = input(k=int)
    alone = table(k=int)
    alone(k) <= put(k) & notin(other(k))


@pytest.mark.parametrize("which", ["auto", "reference"])
@pytest.mark.parametrize("program", [Late, ThroughAStep, Total])
def test_a_node_takes_the_empty_tick_that_a_rule_waits_for(program, which):
    node = make_evaluator(program.ir, which=which)
    node.insert("put", [(1,)])
    assert not node.series(0.0, 10, 60.0).again
    assert node.contents("late") == [(1,)]


def test_a_rule_that_needs_a_message_costs_no_tick():
    assert not rules_needing_empty_tick(Prompted.ir)
    node = make_evaluator(Prompted.ir)
    node.insert("other", [(1,)])
    assert not node.tick(0.0).again


class Debounce(Program):
    put = input(k=int)
    step = scratch(k=int)
    late = table(k=int)
    step(k) < +put(k)
    late(k) <= step(k) & notin(put(k))


class TwoSteps(Program):
    put = input(k=int)
    step, later = scratch(k=int), scratch(k=int)
    late = table(k=int)
    step(k) < +put(k)
    later(k) < +step(k)
    late(k) <= later(k) & notin(step(k))


class Lowered(Program):
    put = input(k=int)
    step = scratch(k=Key(int), n=Max(int))
    late = table(k=int)
    step(k, 0) < +put(k)
    step(k, 1) <= put(k)
    late(k) <= step(k, n) & (n < 1)


@pytest.mark.parametrize("which", ["auto", "reference"])
@pytest.mark.parametrize("program", [Debounce, TwoSteps, Lowered])
def test_a_row_that_comes_in_every_tick_does_not_hide_the_tick_without_it(program, which):
    node = make_evaluator(program.ir, which=which)
    for _tick in range(3):
        node.insert("put", [(1,)])
        again = node.tick(0.0).again
    assert again and not node.series(0.0, 10, 60.0).again
    assert node.contents("late") == [(1,)]
