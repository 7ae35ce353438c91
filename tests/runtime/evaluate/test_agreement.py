"""Random programs: the engine and the reference agree, and the order of the text never matters."""

import random
from dataclasses import replace

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from bloomish.runtime.evaluate.evaluators import is_engine_built, make_evaluator
from tests.runtime.evaluate import playing
from tests.runtime.evaluate.playing import difference, permuted, play
from tests.runtime.evaluate.randomprograms import Case, Features, case, cases
from tests.runtime.evaluate.shrinking import shrunk, text

needs_engine = pytest.mark.skipif(
    not is_engine_built(), reason="the engine (bloomish._engine) was not built here"
)
SEEDS = 240
SLOW_TO_DRAW = [HealthCheck.too_slow, HealthCheck.data_too_large, HealthCheck.large_base_example]

ALONE = {
    "negation": Features(negation=False),
    "aggregates": Features(aggregates=False),
    "lattices": Features(lattices=False),
    "next tick": Features(next_tick=False),
}


def disagreement(case: Case) -> str:
    """Return the first difference.

    The engine plays twice, because a snapshot leaves out what it has only computed to save time.
    A probe changes that, too, so the second play has neither.
    """
    expected = play(case, "reference", rewind=False)
    return difference(expected, play(case, "engine")) or difference(
        expected, play(case, "engine", rewind=False)
    )


def agree(case: Case) -> None:
    """Fail with the smallest case found that differs, and its difference."""
    if disagreement(case):
        smallest = shrunk(case, lambda smaller: bool(disagreement(smaller)))
        found = disagreement(smallest)
        pytest.fail(f"{text(smallest)}\n{found}\n(first the reference, then the engine)")


@pytest.mark.slow
@pytest.mark.sample(4)
@needs_engine
@pytest.mark.parametrize("batch", range(8))
def test_engine_and_reference_agree(batch: int) -> None:
    for seed in range(batch * SEEDS // 8, (batch + 1) * SEEDS // 8):
        agree(case(seed))


@pytest.mark.slow(quick=1)
@needs_engine
@pytest.mark.parametrize("without", ALONE)
def test_engine_and_reference_agree_without(without: str) -> None:
    for seed in range(5000, 5020):
        agree(case(seed, ALONE[without]))


@pytest.mark.slow
@pytest.mark.sample(2)
@needs_engine
@pytest.mark.parametrize("batch", range(4))
def test_views_of_tables_that_grow_and_shrink(batch: int) -> None:
    for seed in range(20 * batch, 20 * batch + 20):
        agree(case(seed, Features(views=True)))


@pytest.mark.slow
@needs_engine
@settings(max_examples=50, deadline=None, suppress_health_check=SLOW_TO_DRAW)
@given(drawn=cases())
def test_engine_and_reference_agree_as_hypothesis_draws(drawn: Case) -> None:
    assert disagreement(drawn) == ""


@pytest.mark.slow
@pytest.mark.parametrize("batch", range(4))
def test_permuting_rules_facts_and_literals_changes_nothing(batch: int) -> None:
    for seed in range(1000 + 20 * batch, 1020 + 20 * batch):
        one = case(seed)
        other = permuted(one, seed)
        found = difference(play(one, "reference"), play(other, "reference", rewind=False))
        assert found == "", f"{text(one)}\n{found}"


@pytest.mark.slow
@settings(max_examples=25, deadline=None, suppress_health_check=SLOW_TO_DRAW)
@given(drawn=cases(), seed=st.integers(0, 1000))
def test_permuting_changes_nothing_as_hypothesis_draws(drawn: Case, seed: int) -> None:
    other = permuted(drawn, seed)
    found = difference(play(drawn, "reference"), play(other, "reference", rewind=False))
    assert found == ""


@pytest.mark.slow
def test_more_ticks_without_arrivals_change_nothing_once_the_node_is_quiet() -> None:
    """`again` is correct: a quiet program without clock or random numbers stays quiet."""
    features = Features(chance=False, failures=False, sends=False)
    quiet = 0
    for seed in range(2000, 2040):
        made = case(seed, features)
        steps = made.steps + tuple(replace(made.steps[-1], rows=()) for _ in range(6))
        seen = play(replace(made, steps=steps), "reference", rewind=False)
        for one, two in zip(seen[len(made.steps) :], seen[len(made.steps) + 1 :], strict=False):
            if one.tick is not None and not one.tick.again and not one.arrivals:
                assert two.tick is not None
                assert two.tick.durable == {}, text(made)
                tables = [c.name for c in made.program.collections if c.kind == "table"]
                for name in tables:
                    assert one.contents[name] == two.contents[name], text(made)
                quiet += 1
    assert quiet > 50


@pytest.mark.slow
def test_the_generator_makes_every_kind_of_rule_and_event() -> None:
    seen: set[str] = set()
    rng = random.Random(0)
    for seed in rng.sample(range(10_000), 60):
        made = case(seed)
        seen.update(rule.op for rule in made.program.rules)
        for one in play(made, "reference", rewind=False):
            seen.add("failed" if one.failed else "done")
            if one.tick is not None:
                for name in ("events", "added", "removed", "durable", "again"):
                    if getattr(one.tick, name):
                        seen.add(name)
                if one.frames:
                    seen.add("frames")
    assert seen >= {
        "<=", "<+", "<-", "<+-", "<~",
        "failed", "done", "events", "added", "removed", "durable", "again", "frames",
    }  # fmt: skip


@pytest.mark.slow
@needs_engine
def test_an_engine_that_saves_memory_at_each_tick_derives_the_same(monkeypatch) -> None:
    def thrifty(*given, **options):
        node = make_evaluator(*given, **options)
        tick = node.tick
        node.tick = lambda *now: node.save_memory(5, True) or tick(*now)
        return node

    monkeypatch.setattr(playing, "make_evaluator", thrifty)
    for seed in range(20):
        agree(case(seed, Features(views=True)))
